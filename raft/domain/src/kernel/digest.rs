//! Two digests of the state, updated with every batch, so that nodes can compare theirs
//! (decision 122).
//!
//! A digest is the sum modulo 2^256 of the SHA-256 of each row (length of the key, key, value). So
//! an update costs only as much as it changes, and the order of changes does not matter. `content`
//! covers the families' rows; `bookkeeping` covers clock, versions, request records and timers. The
//! rows of the Raft layer (table `00`) and the digests themselves are in neither. The record of a
//! refusal counts by its code and not by its text, which two versions of the binary may word
//! differently.
//!
//! # Rationale (decision 122)
//!
//! A digest on demand would scan the whole state, and busy nodes are never at the same index. The
//! sums are therefore kept at every 64th index. Every minute, a member that differs from the
//! majority stops. The sums do not show where two states differ, or damage to a row that nothing
//! has changed since.

use alloc::vec::Vec;

use crate::kernel::store::{Direction, Fault, KeyRange, Overlay, Read, Store};
use crate::kernel::{codec, requests, tables};
use crate::protocol::limits::{DIGEST_MARKS_MAX, DIGEST_STRIDE};

/// The format byte of the stored sums.
const FORMAT: u8 = 1;

/// Both digests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digests {
    /// The digest of the families' rows. A refusal or a repeated request does not change it.
    pub content: [u8; 32],
    /// The digest of the clock, versions, request records and timers.
    pub bookkeeping: [u8; 32],
}

/// The digests at an index of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The index, a multiple of 64.
    pub index: u64,
    /// The digests after the entry at it.
    pub digests: Digests,
}

/// Updates the digests for a batch of changes. Call it once, when the batch is complete.
///
/// `last_index` is the index of its last entry. A batch never crosses a multiple of 64, where the
/// digests are kept for comparison.
///
/// # Errors
/// A fault if the state below the batch cannot be read.
pub fn seal<R: Read>(batch: &mut Overlay<R>, last_index: u64) -> Result<(), Fault> {
    let mut sums = load(batch)?;
    for (key, change) in batch.changes() {
        let Some(sum) = sums.of(key) else { continue };
        let before = value_before(batch, key, change.is_some())?;
        if before == *change {
            continue;
        }
        if let Some(value) = before {
            sum.subtract(row(key, &value));
        }
        if let Some(value) = change {
            sum.add(row(key, value));
        }
    }

    let digests = sums.digests();
    batch.put(&[tables::DIGESTS], encode(&digests))?;

    // There is nothing to compare at index 0: that entry is internal to the Raft layer.
    if last_index > 0 && last_index.checked_rem(DIGEST_STRIDE) == Some(0) {
        batch.put(&mark_key(last_index), encode(&digests))?;
        let kept = DIGEST_STRIDE.saturating_mul(DIGEST_MARKS_MAX);
        if let Some(old) = last_index.checked_sub(kept) {
            batch.delete(&mark_key(old))?;
        }
    }
    Ok(())
}

/// Returns the value that a changed row had before the batch.
fn value_before<R: Read>(
    batch: &Overlay<R>,
    key: &[u8],
    is_put: bool,
) -> Result<Option<Vec<u8>>, Fault> {
    // Looking for a row that does not exist is the most expensive lookup: no cache has it.
    let is_new = is_put && tables::is_write_once(key) && !batch.has_reused_key();
    if is_new { Ok(None) } else { batch.base().get(key) }
}

/// Returns the digests after the last batch.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn read(state: &dyn Read) -> Result<Digests, Fault> {
    Ok(load(state)?.digests())
}

/// Returns the digests kept for an index; `None` if it is not a multiple of 64, not applied yet, or
/// too old.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn kept(state: &dyn Read, index: u64) -> Result<Option<Digests>, Fault> {
    let key = mark_key(index);
    state.get(&key)?.map(|value| decode(&key, &value)).transpose()
}

/// Returns the digests at the last 1,024 multiples of 64, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn history(state: &dyn Read) -> Result<Vec<Mark>, Fault> {
    let rows = state.scan(KeyRange::prefix(&[tables::DIGEST_MARKS]), Direction::Forward);
    rows.map(|row| {
        let (key, value) = row?;
        let index = key.get(1..).and_then(|rest| rest.try_into().ok()).map(u64::from_be_bytes);
        let index = index.ok_or_else(|| Fault::at(&key, "the key is damaged"))?;
        Ok(Mark { index, digests: decode(&key, &value)? })
    })
    .collect()
}

/// Computes the digests from all rows. A difference from [`read`] means that the disk is damaged.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn recompute(state: &dyn Read) -> Result<Digests, Fault> {
    let mut sums = Sums::default();
    for found in state.scan(KeyRange::prefix(&[]), Direction::Forward) {
        let (key, value) = found?;
        if let Some(sum) = sums.of(&key) {
            sum.add(row(&key, &value));
        }
    }
    Ok(sums.digests())
}

/// A number modulo 2^256, least significant limb first.
#[derive(Clone, Copy, Debug, Default)]
struct Sum([u64; 4]);

impl Sum {
    fn from_bytes(bytes: [u8; 32]) -> Self {
        let mut limbs = [0; 4];
        for (limb, chunk) in limbs.iter_mut().zip(bytes.rchunks_exact(8)) {
            *limb = chunk.try_into().map_or(0, u64::from_be_bytes);
        }
        Self(limbs)
    }

    fn to_bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        for (limb, chunk) in self.0.iter().zip(bytes.rchunks_exact_mut(8)) {
            chunk.copy_from_slice(&limb.to_be_bytes());
        }
        bytes
    }

    fn add(&mut self, other: Self) {
        let mut carry = false;
        for (limb, more) in self.0.iter_mut().zip(other.0) {
            let (sum, over) = limb.overflowing_add(more);
            let (sum, over_again) = sum.overflowing_add(u64::from(carry));
            *limb = sum;
            carry = over || over_again;
        }
    }

    fn subtract(&mut self, other: Self) {
        let mut borrow = false;
        for (limb, less) in self.0.iter_mut().zip(other.0) {
            let (rest, under) = limb.overflowing_sub(less);
            let (rest, under_again) = rest.overflowing_sub(u64::from(borrow));
            *limb = rest;
            borrow = under || under_again;
        }
    }
}

/// The two sums.
#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    content: Sum,
    bookkeeping: Sum,
}

impl Sums {
    /// Returns the sum that a key counts towards; `None` for the Raft layer and the digests.
    fn of(&mut self, key: &[u8]) -> Option<&mut Sum> {
        match key.first() {
            None | Some(0x00 | &tables::DIGESTS | &tables::DIGEST_MARKS) => None,
            Some(table) if *table >= tables::CONTENT => Some(&mut self.content),
            Some(_) => Some(&mut self.bookkeeping),
        }
    }

    fn digests(&self) -> Digests {
        Digests { content: self.content.to_bytes(), bookkeeping: self.bookkeeping.to_bytes() }
    }
}

/// Hashes a row.
fn row(key: &[u8], value: &[u8]) -> Sum {
    let refused = requests::refused_code(key, value);
    let value = refused.as_deref().unwrap_or(value);
    let length = u64::try_from(key.len()).unwrap_or(u64::MAX);
    Sum::from_bytes(codec::sha256(&[&length.to_be_bytes(), key, value].concat()))
}

fn mark_key(index: u64) -> [u8; 9] {
    let mut key = [tables::DIGEST_MARKS; 9];
    if let Some((_, rest)) = key.split_first_mut() {
        rest.copy_from_slice(&index.to_be_bytes());
    }
    key
}

fn load(state: &dyn Read) -> Result<Sums, Fault> {
    let key = [tables::DIGESTS];
    let Some(value) = state.get(&key)? else { return Ok(Sums::default()) };
    let digests = decode(&key, &value)?;
    Ok(Sums {
        content: Sum::from_bytes(digests.content),
        bookkeeping: Sum::from_bytes(digests.bookkeeping),
    })
}

fn encode(digests: &Digests) -> Vec<u8> {
    let mut out = Vec::with_capacity(65);
    out.push(FORMAT);
    out.extend_from_slice(&digests.content);
    out.extend_from_slice(&digests.bookkeeping);
    out
}

fn decode(key: &[u8], value: &[u8]) -> Result<Digests, Fault> {
    let parts = value.strip_prefix(&[FORMAT]).and_then(|rest| rest.split_first_chunk::<32>());
    let digests = parts.and_then(|(content, bookkeeping)| {
        Some(Digests { content: *content, bookkeeping: bookkeeping.try_into().ok()? })
    });
    digests.ok_or_else(|| Fault::at(key, "the digests are damaged"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_and_removing_a_row_cancels_out() {
        let mut sum = Sum::default();
        let rows: [(&[u8], &[u8]); 3] = [(b"a", b"1"), (b"b", b""), (b"", b"b")];
        for (key, value) in rows {
            sum.add(row(key, value));
        }
        let mut other = Sum::from_bytes(sum.to_bytes());
        assert_eq!(other.0, sum.0);
        for (key, value) in rows {
            other.subtract(row(key, value));
        }
        assert_eq!(other.0, [0; 4]);
        other.subtract(Sum([1, 0, 0, 0]));
        assert_eq!(other.0, [u64::MAX; 4]);
        other.add(Sum([1, 0, 0, 0]));
        assert_eq!(other.0, [0; 4]);
    }

    #[test]
    fn write_once_key_that_a_batch_reuses_loses_its_old_row() {
        let key = [tables::TableId::ClientRecords as u8, 7];
        let mut state = crate::MemoryStore::default();
        for (index, value) in [(1, b"old"), (2, b"new")] {
            let mut batch = Overlay::new(&state);
            batch.delete(&key).unwrap();
            batch.put(&key, value.to_vec()).unwrap();
            seal(&mut batch, index).unwrap();
            state.absorb(batch.into_changes());
        }
        assert_eq!(read(&state), recompute(&state));
    }

    #[test]
    fn key_value_boundary_affects_the_digest() {
        assert_ne!(row(b"ab", b"c").0, row(b"a", b"bc").0);
    }
}
