//! The size of the log after any index, the same before and after a restart.
//!
//! Whenever another [`STEP_BYTES`] of entries are complete, the append also writes, in its own
//! batch, how many bytes have ever been appended up to there: key `k` + index. A start reads these
//! rows, and counts only what follows the last one, so the count is right however often a node
//! restarts.
//!
//! An answer is accurate to one step, and too high rather than too low.
//!
//! RocksDB's own sizes are no substitute: they are compressed, and include purged entries.

use std::collections::BTreeMap;

use nexus_domain::{Direction, KeyRange};
use rocksdb::{DB, WriteBatch};

use super::LogRowError;
use super::log::entry_key;
use super::rocks::{bounded, mode};
use crate::wire::{seal, unseal};

/// The bytes of entries between two rows, and so the most that a start has to recount. A log of the
/// maximum size has about 2,000 rows.
const STEP_BYTES: u64 = 256 << 10;
/// The first byte of each key.
const PREFIX: u8 = b'k';

/// The rows, as they are in the database, and the present count.
#[derive(Debug, Default)]
pub(super) struct Milestones {
    /// Index → bytes that were appended up to and including its entry.
    rows: BTreeMap<u64, u64>,
    total: u64,
}

/// The milestones that an append adds.
#[derive(Debug)]
pub(super) struct NewMilestones {
    rows: Vec<(u64, u64)>,
    total: u64,
}

impl Milestones {
    /// Reads the rows, and counts the entries after the last one. A log without rows is counted
    /// completely.
    ///
    /// # Errors
    /// Fails if the database cannot be read, or a row is damaged.
    pub(super) fn read(db: &DB) -> Result<Self, LogRowError> {
        let mut found = Self::default();
        let rows = db.iterator_opt(mode(Direction::Forward), bounded(&KeyRange::prefix(&[PREFIX])));
        for row in rows {
            let (key, value) = row?;
            let index = key.get(1..).and_then(|rest| rest.try_into().ok()).map(u64::from_be_bytes);
            let index = index.ok_or(LogRowError::MilestoneKey)?;
            found.rows.insert(index, unseal(&value)?);
        }
        found.recount(db)?;
        Ok(found)
    }

    /// Counts the entries after the last row.
    fn recount(&mut self, db: &DB) -> Result<(), LogRowError> {
        let last = self.rows.last_key_value().map(|(index, bytes)| (*index, *bytes));
        let (after, total) = last.map_or((0, 0), |(index, bytes)| (index.saturating_add(1), bytes));
        self.total = total;
        let range = KeyRange { start: entry_key(after), ..KeyRange::prefix(b"e") };
        for row in db.iterator_opt(mode(Direction::Forward), bounded(&range)) {
            let (_, value) = row?;
            self.total = self.total.saturating_add(length(&value));
        }
        Ok(())
    }

    /// Adds the rows for new entries to the batch that writes those entries.
    pub(super) fn put(&self, batch: &mut WriteBatch, entries: &[(u64, Vec<u8>)]) -> NewMilestones {
        let mut added = NewMilestones { rows: Vec::new(), total: self.total };
        for (index, value) in entries {
            let before = added.total;
            added.total = before.saturating_add(length(value));
            if before / STEP_BYTES != added.total / STEP_BYTES {
                batch.put(row_key(*index), seal(&added.total));
                added.rows.push((*index, added.total));
            }
        }
        added
    }

    /// Records the milestones that an append has written.
    pub(super) fn add(&mut self, added: NewMilestones) {
        self.total = added.total;
        self.rows.extend(added.rows);
    }

    /// Deletes the rows from `start` on, in the batch that deletes their entries.
    pub(super) fn truncate(&self, batch: &mut WriteBatch, start: u64) {
        for index in self.rows.range(start..).map(|(index, _)| *index) {
            batch.delete(row_key(index));
        }
    }

    /// Forgets the rows that [`Self::truncate`] has deleted, and the bytes of their entries.
    ///
    /// # Errors
    /// Fails if the entries that remain after the last row cannot be read.
    pub(super) fn truncated(&mut self, db: &DB, start: u64) -> Result<(), LogRowError> {
        drop(self.rows.split_off(&start));
        self.recount(db)
    }

    /// Deletes all rows up to `upto` except the newest. If the purge includes `last`, writes a row
    /// with the exact total.
    pub(super) fn purge(&self, batch: &mut WriteBatch, upto: u64, last: u64) {
        let newest = self.rows.range(..=upto).next_back().map(|(index, _)| *index);
        if let Some(newest) = newest {
            batch.delete_range(row_key(0), row_key(newest));
        }
        if last <= upto {
            batch.put(row_key(upto), seal(&self.total));
        }
    }

    /// Forgets what [`Self::purge`] has deleted.
    pub(super) fn purged(&mut self, upto: u64, last: u64) {
        let newest = self.rows.range(..=upto).next_back().map(|(index, _)| *index);
        if let Some(newest) = newest {
            self.rows = self.rows.split_off(&newest);
        }
        if last <= upto {
            self.rows.insert(upto, self.total);
        }
    }

    /// Returns the bytes of everything that was ever appended and counted.
    pub(super) fn total(&self) -> u64 {
        self.total
    }

    /// Returns the size in bytes of the entries after an index.
    pub(super) fn bytes_after(&self, index: u64) -> u64 {
        let before = self.rows.range(..=index).next_back().map_or(0, |(_, bytes)| *bytes);
        self.total.saturating_sub(before)
    }

    /// Returns the last index that is followed by at least `bytes` of entries; 0 if there is none.
    pub(super) fn last_followed_by(&self, bytes: u64) -> u64 {
        let far = |before: u64| self.total.saturating_sub(before) >= bytes;
        let row = self.rows.iter().rev().find(|(_, before)| far(**before));
        row.map_or(0, |(index, _)| *index)
    }
}

fn row_key(index: u64) -> Vec<u8> {
    let mut key = vec![PREFIX];
    key.extend_from_slice(&index.to_be_bytes());
    key
}

fn length(value: &[u8]) -> u64 {
    u64::try_from(value.len()).unwrap_or(u64::MAX)
}
