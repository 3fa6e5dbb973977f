//! Frames, and the messages and log entries inside them.
//!
//! The first part names the layer: `stream` (raw bytes), `handshake` or `message` (one frame, to
//! which the target adds the header), or `log` (entries, which are applied to an empty state).

use std::path::Path;

use nexus_domain::{MemoryStore, codec, testing};
use nexus_raft::fuzzing::{check_message, sample_messages};
use nexus_transport::fuzzing::{check_handshake, read_frames, sample_greeting, write_frames};

use super::backups::golden_manifest;
use crate::input::join;

/// The number of generated logs among the seeds.
const SEED_LOGS: u64 = 16;
/// The length of each of those logs.
const SEED_ENTRIES: usize = 100;

const FRAME_BYTES_MAX: usize = 1 << 20;

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    match parts {
        [b"stream", stream] => check_stream(stream),
        [b"handshake", frame] => transmit(frame) && check_handshake(frame),
        [b"message", frame] => transmit(frame) && check_message(frame),
        [b"log", entries @ ..] => check_log(entries),
        _ => false,
    }
}

/// Asserts that the frames do not depend on how the stream is cut, and that none is invented.
fn check_stream(stream: &[u8]) -> bool {
    let whole = read_frames(stream, usize::MAX, FRAME_BYTES_MAX);
    assert_eq!(read_frames(stream, piece_bytes(stream), FRAME_BYTES_MAX), whole);
    let written = write_frames(&whole.0);
    let is_complete = whole.1.is_none();
    assert!(stream.starts_with(&written));
    assert_eq!(written.len() == stream.len(), is_complete);
    is_complete
}

/// Asserts that a frame arrives unchanged. Returns false if it is too large.
fn transmit(frame: &[u8]) -> bool {
    let frames = vec![frame.to_vec().into(); 2];
    let (received, error) =
        read_frames(&write_frames(&frames), piece_bytes(frame), FRAME_BYTES_MAX);
    assert_eq!(received == frames, frame.len() <= FRAME_BYTES_MAX);
    error.is_none()
}

fn piece_bytes(input: &[u8]) -> usize {
    usize::from(input.last().copied().unwrap_or_default()) + 1
}

/// Asserts that an entry has one encoding only, and that applying it does not panic.
fn check_log(entries: &[&[u8]]) -> bool {
    let mut store = MemoryStore::default();
    entries.iter().zip(1..).all(|(bytes, index)| {
        let Ok(entry) = codec::decode_entry(index, bytes) else { return false };
        assert_eq!(codec::encode_entry(&entry.stamp, &entry.proposal), *bytes);
        testing::apply_batch(&mut store, &[entry]).is_ok()
    })
}

pub(crate) fn seeds(_root: &Path) -> Vec<Vec<u8>> {
    let log = |seed| {
        let entries = testing::Sequence::new(seed).take(SEED_ENTRIES);
        entries.map(|entry| codec::encode_entry(&entry.stamp, &entry.proposal)).collect()
    };
    let logs: Vec<Vec<_>> = (1..=SEED_LOGS).map(log).collect();
    let first = logs.iter().flatten().next().expect("the logs have entries");
    let messages = sample_messages(first, &golden_manifest());
    let mut seeds = vec![
        join(&[b"handshake", &sample_greeting()]),
        join(&[b"stream", &write_frames(&messages)]),
    ];
    seeds.extend(messages.iter().map(|message| join(&[b"message", message])));
    for log in &logs {
        let entries: Vec<_> = log.iter().map(Vec::as_slice).collect();
        seeds.push(join(&[b"log", &join(&entries)]));
    }
    seeds
}
