//! Encoding of proposals, entries and stored values. The bytes are fixed by `tests/golden/`.
//!
//! Each begins with a version byte. Proposals and entries are strict: they are decoded, encoded
//! again and compared, because a field that one binary ignores and another applies would produce
//! different states from the same log (decision 14). Stored values are lenient: unknown fields are
//! ignored.
//!
//! An entry is the version byte, the stamp, and the proposal as it was received. So a leader can
//! stamp the bytes that a member sent without encoding them again.
//!
//! # Rationale (decision 14)
//!
//! Entries, stored values and frames are CBOR (minicbor), with numbered fields and a leading
//! version byte. A command that changes when it is encoded again stops the node with "too old for
//! the cluster". Commands have no `Option` of an enum, because minicbor reads an unknown variant
//! there as `None`.

use alloc::vec::Vec;

use minicbor::decode::Decoder;
use minicbor::encode::Write;
use minicbor::{Decode, Encode};

use crate::kernel::store::Fault;
use crate::protocol::STATE_VERSION;
use crate::protocol::command::Command;
use crate::protocol::entry::{Actor, Entry, Proposal, Stamp};
use crate::protocol::limits::ENTRY_BYTES_MAX;

/// The version byte of proposals and entries.
const LOG_FORMAT: u8 = 1;

/// The version byte of stored values.
const VALUE_FORMAT: u8 = 1;

/// The initial size of a buffer for encoding. A typical message fits without a reallocation.
const INITIAL_CAPACITY: usize = 512;

/// A failure to decode a proposal or entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// A newer binary wrote the entry. Applying it here could give a different state than on the
    /// other nodes.
    #[error("entry: needs a newer program, this node is too old for the cluster: upgrade")]
    TooNew,
    /// The bytes are not an entry, or not in canonical form.
    #[error("entry: is damaged or not in canonical form")]
    Malformed,
    /// The bytes exceed the maximum size of an entry.
    #[error("entry: is longer than {ENTRY_BYTES_MAX} bytes, send less at once")]
    TooLarge,
}

/// Encodes a proposal.
#[must_use]
pub fn encode_proposal(proposal: &Proposal) -> Vec<u8> {
    let mut out = Vec::with_capacity(INITIAL_CAPACITY);
    out.push(LOG_FORMAT);
    append(proposal, &mut out);
    out
}

/// Decodes a proposal strictly.
///
/// # Errors
/// If it is too large, from a newer binary, damaged, or not in canonical form.
pub fn decode_proposal(bytes: &[u8]) -> Result<Proposal, DecodeError> {
    let mut decoder = begin(bytes)?;
    proposal(&mut decoder)
}

/// Encodes an entry.
#[must_use]
pub fn encode_entry(stamp: &Stamp, proposal: &Proposal) -> Vec<u8> {
    let mut out = Vec::with_capacity(INITIAL_CAPACITY);
    out.push(LOG_FORMAT);
    append(stamp, &mut out);
    append(proposal, &mut out);
    out
}

/// Builds an entry from bytes that [`decode_proposal`] has accepted, without encoding them again.
///
/// # Errors
/// If the entry is too large with its stamp.
pub fn stamp_proposal(stamp: &Stamp, proposal: &[u8]) -> Result<Vec<u8>, DecodeError> {
    const STAMP_BYTES_MAX: usize = 32;
    let (format, body) = proposal.split_first().ok_or(DecodeError::Malformed)?;
    let mut out = Vec::with_capacity(proposal.len().saturating_add(STAMP_BYTES_MAX));
    out.push(*format);
    append(stamp, &mut out);
    out.extend_from_slice(body);
    begin(&out)?;
    Ok(out)
}

/// Decodes the entry at a log index strictly.
///
/// # Errors
/// If it is too large, from a newer binary, damaged, or not in canonical form.
pub fn decode_entry(index: u64, bytes: &[u8]) -> Result<Entry, DecodeError> {
    let mut decoder = begin(bytes)?;
    let stamp: Stamp = strict(&mut decoder)?;
    Ok(Entry { index, stamp, proposal: proposal(&mut decoder)? })
}

/// Checks the length and the version byte.
fn begin(bytes: &[u8]) -> Result<Decoder<'_>, DecodeError> {
    if bytes.len() > ENTRY_BYTES_MAX {
        return Err(DecodeError::TooLarge);
    }
    match bytes.split_first() {
        Some((&LOG_FORMAT, rest)) => Ok(Decoder::new(rest)),
        Some((format, _)) if *format > LOG_FORMAT => Err(DecodeError::TooNew),
        _ => Err(DecodeError::Malformed),
    }
}

/// Decodes a proposal up to the end of the input.
fn proposal(decoder: &mut Decoder<'_>) -> Result<Proposal, DecodeError> {
    // The version comes first, to tell a newer command from a damaged one.
    let mut ahead = decoder.clone();
    let needs = ahead.array().and_then(|_| ahead.u32());
    if needs.is_ok_and(|needs| needs > STATE_VERSION) {
        return Err(DecodeError::TooNew);
    }
    let proposal: Proposal = strict(decoder)?;
    if decoder.position() == decoder.input().len() {
        Ok(proposal)
    } else {
        Err(DecodeError::Malformed)
    }
}

/// Decodes a value, and checks that the bytes read are its canonical form.
fn strict<'b, T: Encode<()> + Decode<'b, ()>>(decoder: &mut Decoder<'b>) -> Result<T, DecodeError> {
    let from = decoder.position();
    let value: T = decoder.decode().map_err(|_damage| DecodeError::Malformed)?;
    let read = decoder.input().get(from..decoder.position()).unwrap_or_default();
    let mut rest = Comparison { rest: read };
    match minicbor::encode(&value, &mut rest) {
        Ok(()) if rest.rest.is_empty() => Ok(value),
        _ => Err(DecodeError::Malformed),
    }
}

/// A writer that compares instead of writing.
struct Comparison<'a> {
    rest: &'a [u8],
}

/// The bytes written are not the expected ones.
#[derive(Debug)]
struct Differs;

impl Write for Comparison<'_> {
    type Error = Differs;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Differs> {
        self.rest = self.rest.strip_prefix(bytes).ok_or(Differs)?;
        Ok(())
    }
}

/// Encodes a stored value.
#[must_use]
pub fn encode_value<T: Encode<()>>(value: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(INITIAL_CAPACITY);
    out.push(VALUE_FORMAT);
    append(value, &mut out);
    out
}

/// Decodes a stored value; fields that this binary does not know are ignored.
///
/// # Errors
/// A fault that names the key, if the value does not decode.
pub fn decode_value<'b, T: Decode<'b, ()>>(key: &[u8], bytes: &'b [u8]) -> Result<T, Fault> {
    match bytes.split_first() {
        Some((&VALUE_FORMAT, rest)) => minicbor::decode(rest)
            .map_err(|damage| Fault::at(key, alloc::format!("the value is damaged: {damage}"))),
        Some(_) => Err(Fault::at(key, "the value is in a format of a newer program")),
        None => Err(Fault::at(key, "the value is empty")),
    }
}

/// Returns the hash that distinguishes calls with the same request id: half a SHA-256 of the actor
/// and of the command as given.
pub(crate) fn call_hash(actor: &Actor, command: &Command) -> [u8; 16] {
    let mut call = Vec::with_capacity(INITIAL_CAPACITY);
    append(actor, &mut call);
    append(&*command.as_given(), &mut call);
    sha256(&call).first_chunk().copied().unwrap_or_default()
}

/// Hashes bytes with `ring`, which is twice as fast as `sha2` on a processor without SHA
/// instructions.
pub(crate) fn sha256(bytes: &[u8]) -> [u8; 32] {
    let hash = ring::digest::digest(&ring::digest::SHA256, bytes);
    hash.as_ref().try_into().unwrap_or_default()
}

pub(crate) fn append<T: Encode<()>>(value: &T, out: &mut Vec<u8>) {
    // Our types have no encoding errors of their own, and writing into memory never fails.
    let _encoded = minicbor::encode(value, out);
}
