//! The counters from which the Inbox warns of a store that is nearly full, before the store refuses
//! a write.
//!
//! To add a store:
//!
//! 1. Add a [`StoreKind`].
//! 2. If the cluster has one such store, list its counter in `storage/capacity.rs`. `add` and
//!    `subtract` keep a counter for a store that has none. If each project or task has one,
//!    call `track` wherever its size changes. In both cases, let `migrate` count the old rows.
//! 3. Write its warning in `node/tools/src/inbox/storage.rs`, and translate that.

use alloc::string::String;

use minicbor::{Decode, Encode};

use crate::kernel::store::{Fault, Read, Store};
use crate::kernel::tables::{Table, TableId};

/// The share of its limit from which a store is nearly full.
pub(crate) const NEARLY_FULL_PERCENT: u64 = 90;

/// The sizes of the stores that have no counter of their own, by kind. Zero has no row.
pub(crate) const COUNTS: Table<u8, u64> = Table::new(TableId::Counts);
/// The nearly full stores of single projects, tasks and so on: kind, subject.
pub(crate) const NEARLY_FULL: Table<(u8, String), Fill> = Table::new(TableId::NearlyFull);

/// A kind of store. The numbers are in keys and rows, so they never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
#[repr(u8)]
pub enum StoreKind {
    /// All tasks.
    #[n(0)]
    Tasks = 0,
    /// The steps of one unfinished task.
    #[n(1)]
    TaskHistory = 1,
    /// The schedules that were not cancelled.
    #[n(2)]
    Schedules = 2,
    /// The lessons that were not retired.
    #[n(3)]
    Lessons = 3,
    /// All meetings and named rooms.
    #[n(4)]
    Meetings = 4,
    /// The named rooms.
    #[n(5)]
    Rooms = 5,
    /// All decisions.
    #[n(6)]
    Votes = 6,
    /// All documents.
    #[n(7)]
    Documents = 7,
    /// The bytes of documents, notes and the strategy.
    #[n(8)]
    Texts = 8,
    /// The bytes of their earlier revisions.
    #[n(9)]
    Revisions = 9,
    /// All projects.
    #[n(10)]
    Projects = 10,
    /// The files of all projects.
    #[n(11)]
    Files = 11,
    /// The bytes of those files.
    #[n(12)]
    FileBytes = 12,
    /// The files of one project.
    #[n(13)]
    ProjectFiles = 13,
    /// All agents and people.
    #[n(14)]
    Agents = 14,
    /// The direct messages to one agent or person, in percent of the nearer limit.
    #[n(15)]
    Inbox = 15,
    /// All direct messages, likewise.
    #[n(16)]
    Messages = 16,
    /// The posts of one room or meeting.
    #[n(17)]
    Posts = 17,
}

/// The size and the limit of a store.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Fill {
    /// The kind of store.
    #[n(0)]
    pub kind: StoreKind,
    /// The id of the project, task, room or reader that has this store; empty for the cluster.
    #[n(1)]
    pub subject: String,
    /// The number of items or bytes in the store.
    #[n(2)]
    pub used: u64,
    /// The number at which the store refuses further ones.
    #[n(3)]
    pub limit: u64,
}

/// Returns whether a store of this size deserves a warning.
pub(crate) fn is_nearly_full(used: u64, limit: u64) -> bool {
    used > 0 && used.saturating_mul(100) >= limit.saturating_mul(NEARLY_FULL_PERCENT)
}

/// Returns the size of a store that this module counts.
pub(crate) fn count(state: &dyn Read, kind: StoreKind) -> Result<u64, Fault> {
    Ok(COUNTS.get(state, kind as u8)?.unwrap_or_default())
}

/// Counts a new item.
pub(crate) fn add(state: &mut dyn Store, kind: StoreKind) -> Result<(), Fault> {
    let count = count(state, kind)?.saturating_add(1);
    COUNTS.put(state, kind as u8, &count)
}

/// Counts a deleted item.
pub(crate) fn subtract(state: &mut dyn Store, kind: StoreKind) -> Result<(), Fault> {
    match count(state, kind)?.saturating_sub(1) {
        0 => COUNTS.delete(state, kind as u8),
        count => COUNTS.put(state, kind as u8, &count),
    }
}

/// Records the size of one subject's store. Pass 0 if the subject is gone.
pub(crate) fn track(
    state: &mut dyn Store,
    kind: StoreKind,
    subject: &str,
    used: u64,
    limit: u64,
) -> Result<(), Fault> {
    let key = (kind as u8, subject);
    if is_nearly_full(used, limit) {
        NEARLY_FULL.put(state, key, &Fill { kind, subject: subject.into(), used, limit })
    } else {
        NEARLY_FULL.delete_if_present(state, key)
    }
}
