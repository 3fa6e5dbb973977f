//! SHA-256 of a body that arrives in chunks, with 32 bytes of state between two of them.
//!
//! Between chunks of whole blocks, the hash depends only on the standard's intermediate value (FIPS
//! 180-4, 6.2.2). That value is part of the replicated state, so it must not be the internal format
//! of a library: every version of this binary has to write the same bytes.

use alloc::vec::Vec;

use sha2::block_api::compress256;

/// The initial hash value (FIPS 180-4, 5.3.3).
const INITIAL_HASH: [u32; 8] = [
    0x6a09_e667,
    0xbb67_ae85,
    0x3c6e_f372,
    0xa54f_f53a,
    0x510e_527f,
    0x9b05_688c,
    0x1f83_d9ab,
    0x5be0_cd19,
];

/// Returns the state before the first byte.
pub(super) fn start() -> [u8; 32] {
    to_bytes(INITIAL_HASH)
}

/// Adds a chunk of whole blocks.
pub(super) fn update(hash_state: [u8; 32], chunk: &[u8]) -> [u8; 32] {
    let mut words = from_bytes(hash_state);
    let (blocks, _) = chunk.as_chunks::<64>();
    compress256(&mut words, blocks);
    to_bytes(words)
}

/// Adds the last chunk, of any length, and returns the hash of all `size` bytes.
pub(super) fn finish(hash_state: [u8; 32], chunk: &[u8], size: u64) -> [u8; 32] {
    let (_, rest) = chunk.as_chunks::<64>();
    // The remainder, a one bit, zeros, and the number of bits: whole blocks again.
    let mut end = Vec::with_capacity(128);
    end.extend_from_slice(rest);
    end.push(0x80);
    end.resize(if rest.len() < 56 { 56 } else { 120 }, 0);
    end.extend_from_slice(&size.saturating_mul(8).to_be_bytes());
    update(update(hash_state, chunk), &end)
}

fn to_bytes(words: [u32; 8]) -> [u8; 32] {
    let mut bytes = [0; 32];
    for (slot, word) in bytes.chunks_exact_mut(4).zip(words) {
        slot.copy_from_slice(&word.to_be_bytes());
    }
    bytes
}

fn from_bytes(bytes: [u8; 32]) -> [u32; 8] {
    let mut words = [0; 8];
    for (word, slot) in words.iter_mut().zip(bytes.chunks_exact(4)) {
        *word = slot.try_into().map_or(0, u32::from_be_bytes);
    }
    words
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use sha2::{Digest as _, Sha256};

    use super::*;

    #[test]
    fn chunked_hash_equals_whole_hash() {
        for length in (0..200).chain([640, 64 * 1024, 64 * 1024 + 55, 64 * 1024 + 56]) {
            let mut bytes = vec![0; length];
            for (byte, number) in bytes.iter_mut().zip(0u64..) {
                *byte = number.wrapping_mul(167).to_le_bytes()[0];
            }
            let expected: [u8; 32] = Sha256::digest(&bytes).into();
            for chunk in [64, 128, 64 * 1024] {
                let size = u64::try_from(bytes.len()).unwrap();
                let mut rest = bytes.as_slice();
                let mut hash_state = start();
                while rest.len() > chunk {
                    let (front, following) = rest.split_at(chunk);
                    hash_state = update(hash_state, front);
                    rest = following;
                }
                assert_eq!(finish(hash_state, rest, size), expected, "{length} in {chunk}");
            }
        }
    }
}
