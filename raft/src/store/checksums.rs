//! Checksums of the applied entries, by which two members compare their histories (decision 60).
//!
//! Log ids cannot do that, because a copy of the only voter writes other entries under the same
//! ids. The checksums are rows of the state, so they outlast the log and travel with snapshots. A
//! row has those of 64 entries, and is in no digest: early releases recorded none.

use nexus_domain::{Fault, Read};
use openraft::EntryPayload;

use super::row_cache::Changes;
use crate::types::LogEntry;

const KEY_PREFIX: [u8; 2] = [0x00, b'h'];
const ROW_ENTRIES: u64 = 64;
/// The number of rows that are kept: a million entries, in 4 MiB.
const ROWS_MAX: u64 = 16_384;
/// The number of entries that are compared. One would not do, since the blank entries of two
/// histories can be equal.
const TAIL_ENTRIES: usize = 16;
/// The value for an entry whose checksum was not recorded.
pub(crate) const UNKNOWN: u32 = 0;

/// Returns the checksum of an entry, which is never [`UNKNOWN`].
pub(crate) fn of(entry: &LogEntry) -> u32 {
    let leader = entry.log_id.leader_id;
    let id = crc32c::crc32c([leader.term, leader.node_id.0].map(u64::to_be_bytes).as_flattened());
    let content: &[u8] = match &entry.payload {
        EntryPayload::Normal(data) => &data.0,
        EntryPayload::Blank => b"blank",
        EntryPayload::Membership(_) => b"membership",
    };
    crc32c::crc32c_append(id, content).max(1)
}

fn row_key(row: u64) -> Vec<u8> {
    [&KEY_PREFIX[..], &row.to_be_bytes()].concat()
}

fn offset(index: u64) -> usize {
    usize::try_from(index % ROW_ENTRIES).unwrap_or(0) * size_of::<u32>()
}

/// Adds the checksums of consecutive entries, each with its index, to the batch that applies them.
///
/// # Errors
/// A fault if the state cannot be read.
pub(crate) fn record(
    state: &dyn Read,
    checksums: &[(u64, u32)],
    batch: &mut Changes,
) -> Result<(), Fault> {
    for part in checksums.chunk_by(|one, next| one.0 / ROW_ENTRIES == next.0 / ROW_ENTRIES) {
        let Some((first, _)) = part.first() else { continue };
        let row = first / ROW_ENTRIES;
        let key = row_key(row);
        let mut value = state.get(&key)?.unwrap_or_default();
        if let Some(oldest) = row.checked_sub(ROWS_MAX)
            && value.is_empty()
        {
            batch.insert(row_key(oldest), None);
        }
        value.resize(offset(*first), 0);
        value.extend(part.iter().flat_map(|(_, checksum)| checksum.to_be_bytes()));
        batch.insert(key, Some(value));
    }
    Ok(())
}

/// Returns the checksum of the applied entry at an index.
///
/// # Errors
/// A fault if the state cannot be read.
pub(crate) fn at(state: &dyn Read, index: u64) -> Result<u32, Fault> {
    let row = state.get(&row_key(index / ROW_ENTRIES))?.unwrap_or_default();
    let bytes = row.get(offset(index)..).and_then(<[u8]>::first_chunk);
    Ok(bytes.map_or(UNKNOWN, |bytes| u32::from_be_bytes(*bytes)))
}

/// Returns the checksums of the entries that end at `last`, newest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub(crate) fn tail(state: &dyn Read, last: u64) -> Result<Vec<u32>, Fault> {
    (0..=last).rev().take(TAIL_ENTRIES).map(|index| at(state, index)).collect()
}

/// Returns whether two checksums prove that their entries differ.
pub(crate) fn differ(one: u32, other: u32) -> bool {
    one != other && one != UNKNOWN && other != UNKNOWN
}

/// Returns whether a state has applied other entries than those of another state's [`tail`].
///
/// # Errors
/// A fault if the state cannot be read.
pub(crate) fn contradict(state: &dyn Read, last: u64, theirs: &[u32]) -> Result<bool, Fault> {
    Ok(tail(state, last)?.into_iter().zip(theirs).any(|(ours, theirs)| differ(ours, *theirs)))
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use nexus_domain::NodeId;

    use super::*;
    use crate::store::rocks;
    use crate::store::state::{Generation, StateStore};
    use crate::types::{StoredMembership, log_id};

    fn apply(state: &Generation, indexes: RangeInclusive<u64>) {
        let last = log_id(1, NodeId(1), *indexes.end());
        let checksums: Vec<_> = indexes.map(|it| (it, u32::try_from(it).unwrap())).collect();
        let mut batch = Changes::new();
        record(state, &checksums, &mut batch).unwrap();
        state.write(batch, last, &StoredMembership::default()).unwrap();
    }

    #[test]
    fn only_entries_that_both_sides_have_recorded_are_compared() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateStore::open(folder.path(), &rocks::cache()).unwrap().current();
        // An older binary has applied the entries before and between these.
        apply(&state, 60..=66);
        apply(&state, 69..=70);
        assert_eq!(tail(&*state, 71).unwrap()[..10], [0, 70, 69, 0, 0, 66, 65, 64, 63, 62]);
        for (last, theirs, expected) in [
            (70, &[70, 69, 5, 5, 66][..], false),
            (72, &[5, 5, 70, UNKNOWN], false),
            (72, &[72, 71, 5], true),
            (64, &[64, 5], true),
            (u64::MAX, &[5], false),
            (0, &[], false),
        ] {
            assert_eq!(contradict(&*state, last, theirs).unwrap(), expected, "{last} {theirs:?}");
        }
        apply(&state, ROWS_MAX * ROW_ENTRIES..=ROWS_MAX * ROW_ENTRIES);
        assert_eq!(tail(&*state, 64).unwrap()[..2], [64, UNKNOWN], "the oldest row is deleted");
    }
}
