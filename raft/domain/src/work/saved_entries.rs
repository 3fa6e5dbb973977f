//! The log entries that an upgrade could not apply, because the new rules refuse them.
//!
//! The old rules may have accepted such an entry, so it is kept for good. It is in a person's Inbox
//! until they have seen it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::kernel::tables::{Table, TableId};
use crate::work::notifications;

/// The entries that one query returns at most. Each can be as long as a log entry.
pub const PAGE_MAX: usize = 100;

/// The saved entries, by log index. Only an upgrade adds to them.
pub(crate) const SAVED_ENTRIES: Table<u64, SavedEntry> = Table::new(TableId::SavedEntries);

/// An entry that was not applied.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SavedEntry {
    /// Its log index.
    #[n(0)]
    pub index: u64,
    /// Its time, in milliseconds since 1970.
    #[n(1)]
    pub at: u64,
    /// The machine that sent it.
    #[n(2)]
    pub node: NodeId,
    /// The id of the person or agent who sent it; `None` for the machine itself.
    #[n(3)]
    pub caller: Option<String>,
    /// The name of its command, such as `chat_send`.
    #[n(4)]
    pub kind: String,
    /// The texts in its command, each on a line of its own.
    #[n(5)]
    pub text: String,
    /// The reason why it was refused.
    #[n(6)]
    pub refusal: String,
    /// The entry as the log had it.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

impl SavedEntry {
    /// Returns the key of its Inbox item.
    #[must_use]
    pub fn key(&self) -> String {
        key_of(self.index)
    }
}

fn key_of(index: u64) -> String {
    format!("saved-{index}")
}

/// Returns the saved entry with a log index.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn entry(state: &dyn Read, index: u64) -> Result<Option<SavedEntry>, Fault> {
    SAVED_ENTRIES.get(state, index)
}

/// Returns the saved entries after a log index, oldest first: at most `limit` and [`PAGE_MAX`].
///
/// # Errors
/// A fault if the state cannot be read.
pub fn list(state: &dyn Read, after: u64, limit: usize) -> Result<Vec<SavedEntry>, Fault> {
    let start = SAVED_ENTRIES.key(after.saturating_add(1));
    let range = KeyRange { start, ..SAVED_ENTRIES.all() };
    let rows = SAVED_ENTRIES.rows(state, range, Direction::Forward);
    rows.take(limit.min(PAGE_MAX)).map(|row| Ok(row?.1)).collect()
}

/// Returns the saved entries that a person has not dismissed, oldest first: at most `limit` and
/// [`PAGE_MAX`].
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unseen(state: &dyn Read, person: &str, limit: usize) -> Result<Vec<SavedEntry>, Fault> {
    let mut found = Vec::new();
    for row in SAVED_ENTRIES.rows(state, SAVED_ENTRIES.all(), Direction::Forward) {
        if found.len() >= limit.min(PAGE_MAX) {
            break;
        }
        let (_, entry) = row?;
        if !notifications::is_dismissed(state, person, &entry.key())? {
            found.push(entry);
        }
    }
    Ok(found)
}
