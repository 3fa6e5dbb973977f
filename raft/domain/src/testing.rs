//! Command sequences for tests, in this crate and wherever its state is stored.
//!
//! [`entries`] makes a log from a seed: the life of a cluster (boots, invites, members that come
//! and go, conversations that move, chat, timers), with retries of everything, and with commands
//! that must be refused. [`batches`] splits it at random, and [`apply_batch`] applies a batch in
//! memory as a node does on its database. The same seed always gives the same log, until this code
//! changes.

mod sequence;

use alloc::vec::Vec;

use crate::apply::apply;
use crate::kernel::digest;
use crate::kernel::store::{Fault, MemoryStore, Overlay};
use crate::protocol::entry::Entry;
use crate::protocol::limits::DIGEST_STRIDE;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
pub use crate::testing::sequence::{Random, Sequence};

/// Returns the first entries of a seed's log, with consecutive indexes.
#[must_use]
pub fn entries(seed: u64, count: usize) -> Vec<Entry> {
    Sequence::new(seed).take(count).collect()
}

/// Splits entries into batches at random, and always after a multiple of 64.
#[must_use]
pub fn batches(entries: &[Entry], seed: u64) -> Vec<&[Entry]> {
    let mut random = Random::new(seed);
    let mut rest = entries;
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let mut length: usize = 0;
        let wanted = random.below(40).saturating_add(1);
        for entry in rest {
            length = length.saturating_add(1);
            let full = u64::try_from(length).is_ok_and(|length| length >= wanted);
            if full || entry.index.checked_rem(DIGEST_STRIDE) == Some(0) {
                break;
            }
        }
        let (batch, following) = rest.split_at_checked(length).unwrap_or((rest, &[]));
        batches.push(batch);
        rest = following;
    }
    batches
}

/// Applies a batch, seals it, and writes it to the store; returns the answers.
///
/// # Errors
/// A fault of the state; the store is unchanged then.
pub fn apply_batch(
    store: &mut MemoryStore,
    batch: &[Entry],
) -> Result<Vec<Result<Reply, Rejection>>, Fault> {
    let mut overlay = Overlay::new(&*store);
    let mut events = Vec::new();
    let mut outcomes = Vec::with_capacity(batch.len());
    for entry in batch {
        outcomes.push(apply(&mut overlay, entry, &mut events)?);
    }
    if let Some(last) = batch.last() {
        digest::seal(&mut overlay, last.index)?;
    }
    store.absorb(overlay.into_changes());
    Ok(outcomes)
}
