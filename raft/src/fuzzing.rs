//! Checks of the private parsers, for the fuzz targets in `tests/fuzz` (feature `testing`).
//!
//! A check panics if a property is violated, and returns true if the parser accepted the input.

mod snapshots;

use std::path::Path;

use bytes::Bytes;
use minicbor::{Decode, Encode};
use nexus_domain::{NodeId, codec};
use openraft::entry::RaftEntry as _;
use openraft::raft::AppendEntriesRequest;
use sha2::{Digest as _, Sha256};
pub use snapshots::check_receiver;

use crate::BackupError;
use crate::messages::{
    Answer, Call, JoinAnswer, JoinRequest, WireAppend, WireStreamAnswer, failed,
};
use crate::snapshot::manifest::{FileEntry, Manifest};
use crate::types::{LogData, LogEntry, Payload, Vote, log_id};
use crate::wire::{decode, encode, seal};

/// Decodes a frame as each message between members, and asserts that it survives a round trip.
pub fn check_message(frame: &[u8]) -> bool {
    let call = round_trip::<Call>(frame);
    let append = round_trip::<WireAppend>(frame);
    let decoded = [
        call.is_some(),
        append.is_some(),
        round_trip::<Answer>(frame).is_some(),
        round_trip::<WireStreamAnswer>(frame).is_some(),
        round_trip::<JoinRequest>(frame).is_some(),
        round_trip::<JoinAnswer>(frame).is_some(),
    ];

    if let Some(Call::Offer { manifest, .. }) = &call {
        assert!(manifest.check().is_err() || manifest.meta().is_ok());
    }
    if let Some(Call::Propose(proposal)) = &call {
        check_proposal(proposal);
    }
    if let Some(Call::Append(append)) = call {
        check_append(append);
    }
    if let Some(append) = append {
        check_append(append);
    }
    decoded.contains(&true)
}

fn round_trip<T: Encode<()> + for<'b> Decode<'b, ()>>(frame: &[u8]) -> Option<T> {
    let message: T = decode(frame).ok()?;
    let bytes = encode(&message);
    assert_eq!(decode::<T>(&bytes).ok().map(|again| encode(&again)), Some(bytes));
    Some(message)
}

/// Asserts that a proposal has one encoding only.
fn check_proposal(bytes: &[u8]) {
    if let Ok(proposal) = codec::decode_proposal(bytes) {
        assert_eq!(codec::encode_proposal(&proposal), bytes);
    }
}

/// Asserts that a follower that becomes the leader sends the entries that it received.
fn check_append(append: WireAppend) {
    let Ok(request) = append.into_request() else { return };
    let again = WireAppend::new(&request, None).into_request();
    assert_eq!(again.map(|again| again.entries), Ok(request.entries));
}

/// Returns valid messages that carry a log entry of the domain and an encoded manifest.
pub fn sample_messages(entry: &[u8], manifest: &[u8]) -> Vec<Bytes> {
    let proposal = codec::decode_entry(1, entry).expect("the sample is an entry").proposal;
    let manifest: Manifest = decode(manifest).expect("the sample is a manifest");
    let meta = manifest.meta().expect("the sample has a membership");

    let vote = Vote::new_committed(1, NodeId(1));
    let bytes = Bytes::copy_from_slice(entry);
    let entries = vec![
        LogEntry::new(log_id(1, NodeId(1), 2), Payload::Normal(LogData(bytes.clone()))),
        LogEntry::new(
            log_id(1, NodeId(1), 3),
            Payload::Membership(meta.last_membership.membership().clone()),
        ),
    ];
    let last = Some(log_id(1, NodeId(1), 1));
    let request = AppendEntriesRequest { vote, prev_log_id: last, entries, leader_commit: last };

    vec![
        encode(&WireAppend::new(&request, None)),
        encode(&Call::Append(WireAppend::new(&request, None))),
        encode(&Call::Propose(codec::encode_proposal(&proposal).into())),
        encode(&Call::Offer { vote: vote.into(), manifest }),
        encode(&Call::Chunk { id: "id".to_owned(), file: 0, offset: 0, bytes }),
        encode(&failed("no leader")),
        encode(&Answer::Joined(JoinAnswer::Later("no leader".to_owned()))),
    ]
}

/// Adds the checksum to an encoded manifest. Returns it with the names of its files.
pub fn seal_manifest(manifest: &[u8]) -> Option<(Vec<u8>, Vec<String>)> {
    let manifest: Manifest = decode(manifest).ok()?;
    Some((manifest.to_bytes(), manifest.files.into_iter().map(|file| file.name).collect()))
}

/// Returns a backup's list of attachments, for files with these names and contents.
pub fn attachment_list(files: &[(String, &[u8])]) -> Vec<u8> {
    seal(&files.iter().map(|(name, content)| file_entry(name, content)).collect::<Vec<_>>())
}

fn file_entry(name: &str, content: &[u8]) -> FileEntry {
    let sha256 = Sha256::digest(content).to_vec();
    FileEntry { name: name.to_owned(), bytes: content.len() as u64, sha256 }
}

/// Unpacks a backup as [`crate::restore`] does, without creating a cluster.
///
/// # Errors
/// Fails on any damage, also in an attachment.
pub fn unpack_backup(path: &Path, state: &Path, attachments: &Path) -> Result<(), BackupError> {
    crate::recovery::unpack::unpack(path, state, Some(attachments), &|_, _| {})?.map_or(Ok(()), Err)
}
