//! The conversion of a cluster to the rules of a new release.
//!
//! A binary applies entries under one set of rules, which its *state version* names. Members stop
//! at different entries, so they would diverge if each converted its own state. Instead, one
//! converts, and the others copy the result:
//!
//! 1. **Migrate.** A node that starts on an older state keeps that generation, and brings the rows
//!    of a copy into today's shapes (`migration`). The copy is *pending*.
//! 2. **Wait.** The node stores entries and votes, but applies nothing (`machine/waiting.rs`). So
//!    an older majority keeps working. If the node is elected, it passes the leadership on.
//! 3. **Elect.** Once a majority of the voters has its version, the node refuses older leaders
//!    (`jobs/conversion.rs`). Raft's election gives the next leader every acknowledged entry.
//! 4. **Convert.** The leadership goes to the voter that has applied most, and so has the shortest
//!    *tail* of unapplied entries. That *source* appends a Convert entry. When the entry is
//!    committed, the source applies its tail under today's rules, and accepts writes.
//! 5. **Copy.** The other members stop at the Convert entry, fetch a snapshot that reaches beyond
//!    it (`jobs/conversion/copying.rs`), and continue from there.
//!
//! Older members never get a Convert entry, and so nothing after it (`network.rs`).
//!
//! Nothing but the state and the log records these steps, so a restart repeats the one that was
//! interrupted. If the source disappears before anybody has its state, the next leader appends
//! another Convert entry. The last one counts: an earlier source stops at it like every other
//! member, and replaces its state too.
//!
//! # Rationale
//!
//! Rules that depend on a version would be exact, but every fix would have to keep the old
//! behaviour for ever. The price of a conversion is that the tail runs under the new rules. An
//! entry that they refuse is saved, and reported in the Inbox.

pub(crate) mod migration;

use nexus_domain::{Fault, Read, Store, migrate};
use openraft::EntryPayload;

use crate::types::{LogData, LogEntry};

/// The first byte of a Convert entry, which the new state version follows. Commands begin with
/// their format, which is never 0. Every later release has to recognise this encoding.
const CONVERT_TAG: u8 = 0;

/// The relation of a log entry to the rules of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind {
    /// The entry is for these rules, or needs none.
    Current,
    /// The entry was written for older rules.
    Old,
    /// The entry converts the cluster to these rules. The leader that wrote it is the source.
    Convert,
}

impl EntryKind {
    /// Classifies an entry for a node with the state version `own`.
    pub(crate) fn of(entry: &LogEntry, own: u32) -> Self {
        let EntryPayload::Normal(data) = &entry.payload else { return Self::Current };
        let is_old = |version| version < nexus_domain::STATE_VERSION;
        match converts_to(entry) {
            Some(to) if to == own => Self::Convert,
            Some(to) if to < own => Self::Old,
            None if migrate::entry_version(&data.0).is_some_and(is_old) => Self::Old,
            // An entry that is newer, or damaged, stops the node when it is decoded.
            Some(_) | None => Self::Current,
        }
    }
}

/// Returns the entry that converts a cluster to a state version.
pub(crate) fn convert_entry(to: u32) -> LogData {
    LogData([&[CONVERT_TAG], to.to_be_bytes().as_slice()].concat().into())
}

/// Returns the state version that an entry converts to, if it is a Convert entry.
pub(crate) fn converts_to(entry: &LogEntry) -> Option<u32> {
    let EntryPayload::Normal(data) = &entry.payload else { return None };
    let version = data.0.strip_prefix(&[CONVERT_TAG])?;
    version.try_into().ok().map(u32::from_be_bytes)
}

/// Returns whether a state was migrated, and not converted yet.
///
/// # Errors
/// A fault if the state cannot be read.
pub(crate) fn is_pending(state: &dyn Read) -> Result<bool, Fault> {
    Ok(migrate::pending(state)?.is_some())
}

/// Applies an entry of the tail, for a node with the state version `own`.
///
/// # Errors
/// A fault if the state cannot be read or written.
pub(crate) fn apply_tail(store: &mut dyn Store, entry: &LogEntry, own: u32) -> Result<(), Fault> {
    let EntryPayload::Normal(data) = &entry.payload else { return Ok(()) };
    let index = entry.log_id.index;
    match converts_to(entry) {
        Some(to) if to == own => finish(store, index),
        Some(_) => Ok(()),
        None => migrate::apply_old(store, index, &data.0),
    }
}

/// Completes the conversion of a state at a log index, if it is pending.
///
/// # Errors
/// A fault if the state cannot be read or written.
pub(crate) fn finish(store: &mut dyn Store, index: u64) -> Result<(), Fault> {
    if is_pending(&*store)? { migrate::finish(store, index) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use nexus_domain::NodeId;
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::types::{Payload, log_id};

    fn entry(data: LogData) -> LogEntry {
        LogEntry::new(log_id(1, NodeId(1), 5), Payload::Normal(data))
    }

    #[test]
    fn convert_entry_keeps_its_bytes() {
        assert_eq!(convert_entry(29).0.as_ref(), [0, 0, 0, 0, 29]);
    }

    #[test]
    fn only_the_own_version_is_converted_to() {
        let kinds = [29, 30, 31].map(|to| EntryKind::of(&entry(convert_entry(to)), 30));
        assert_eq!(kinds, [EntryKind::Old, EntryKind::Convert, EntryKind::Current]);
        for damaged in [&[0_u8][..], &[0, 0, 0, 30], &[0, 0, 0, 0, 30, 0], &[1, 0, 0, 0, 30]] {
            assert_eq!(converts_to(&entry(LogData(damaged.to_vec().into()))), None, "{damaged:?}");
        }
    }
}
