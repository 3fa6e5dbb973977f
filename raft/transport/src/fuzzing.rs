//! Access to the private decoders, for the fuzz targets in `tests/fuzz` (feature `testing`).

use bytes::Bytes;

use crate::frame::{Decoder, StreamError, pieces};
use crate::{Hello, Lane, hello};

/// Returns the bytes of a stream with these frames.
pub fn write_frames(frames: &[Bytes]) -> Vec<u8> {
    pieces(&[], frames).concat()
}

/// Decodes a stream that arrives in pieces, and returns its frames up to the first error.
pub fn read_frames(
    stream: &[u8],
    piece_bytes: usize,
    limit: usize,
) -> (Vec<Bytes>, Option<StreamError>) {
    let mut decoder = Decoder::new(limit);
    let mut frames = Vec::new();
    for piece in stream.chunks(piece_bytes) {
        decoder.push(Bytes::copy_from_slice(piece));
        loop {
            match decoder.next() {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(error) => return (frames, Some(error)),
            }
        }
    }
    (frames, decoder.is_within_frame().then_some(StreamError::Truncated))
}

/// Decodes a frame as each message of the handshake, and asserts that it survives a round trip.
/// Returns true for a greeting.
pub fn check_handshake(frame: &[u8]) -> bool {
    let refusal = hello::decode_refusal(frame);
    assert_eq!(hello::decode_refusal(&hello::encode_refusal(refusal.clone())), refusal);
    if let Ok(peer) = hello::decode_hello(frame) {
        assert_eq!(hello::decode_hello(&hello::encode_hello(&peer)), Ok(peer));
    }
    let Ok((lane, peer)) = hello::decode_greeting(frame) else { return false };
    let again = hello::decode_greeting(&hello::encode_greeting(lane, peer.clone()));
    assert_eq!(again, Ok((lane, peer)));
    true
}

/// Returns a valid greeting.
pub fn sample_greeting() -> Bytes {
    let hello = Hello { last_log: Some((1, 2)), starts: vec![(1, 7)], ..Hello::default() };
    hello::encode_greeting(Lane::Rpc, hello)
}
