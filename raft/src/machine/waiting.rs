//! The state machine of a node that cannot apply its next entry, because its cluster is being
//! converted (`conversion.rs`).
//!
//! openraft is told that the entries are applied, so that it continues to store entries, vote and
//! install snapshots. They stay in the log, which is purged only behind a snapshot of the state.

use std::io;

use openraft::RaftLogReader as _;

use super::{BATCH_ENTRIES, BatchItem, Machine, Rules, write_entries};
use crate::conversion::EntryKind;
use crate::progress::{Hint, Waiting};
use crate::snapshot::SnapshotFolder;
use crate::store::log::LogStore;
use crate::store::rocks::io_error;
use crate::store::state::Generation;
use crate::types::{LogEntry, Outcome, StoredMembership};

impl Machine {
    /// Passes over a committed entry. If it makes this node the source, converts the state.
    pub(super) async fn defer(&mut self, (entry, responder): BatchItem) -> io::Result<()> {
        let id = entry.log_id;
        let is_convert = EntryKind::of(&entry, self.state.version()) == EntryKind::Convert;
        if is_convert && id.leader_id.node_id == self.node {
            self.catch_up(id.index, Rules::Tail).await?;
            tracing::info!(index = id.index, "state: converted");
        } else {
            self.progress.waiting.send_if_modified(|waiting| {
                let is_news = is_convert || waiting.is_none();
                let waiting = waiting.get_or_insert_default();
                waiting.committed = Some(id);
                if is_convert {
                    waiting.convert = Some(id.index);
                }
                is_news
            });
        }

        if let Some(responder) = responder {
            responder.send(Outcome::Deferred);
        }
        Ok(())
    }

    /// Replaces the state with another member's converted one, and applies the entries after it.
    /// Ignores a snapshot that is not between the last Convert entry and the last committed one.
    ///
    /// A failure stops the node.
    pub(crate) async fn install_copy(&mut self, copy: SnapshotFolder) {
        let waiting = *self.progress.waiting.borrow();
        let Some(Waiting { committed: Some(last), convert: Some(convert) }) = waiting else {
            return;
        };
        if !(convert..=last.index).contains(&copy.manifest().index()) {
            return;
        }

        let installing = async {
            // The state must not get ahead of the log on this disk.
            self.log.flusher().entry_on_disk(last.index).await?;
            let meta = copy.manifest().meta()?;
            self.snapshots.install(self.state.clone(), meta, copy).await?;
            self.catch_up(last.index, Rules::Current).await
        };
        match installing.await {
            Ok(()) => tracing::info!(index = last.index, "state: the converted one is installed"),
            Err(error) => {
                tracing::error!("state: stopped at the converted state: {error}");
                self.progress.stop_node(&error.to_string());
            }
        }
    }

    /// Applies the log up to an index, and ends the wait.
    async fn catch_up(&mut self, last: u64, rules: Rules) -> io::Result<()> {
        // As for any entry, the second copy comes before the effect is visible.
        self.copies.wait(last).await;
        self.log.flusher().entry_on_disk(last).await?;

        let generation = self.state.current();
        let version = self.state.version();
        let replayed = replay(&mut self.log, &generation, last, rules, version, |_| {}).await;
        let stop = |error: &io::Error| self.progress.stop_node(&error.to_string());
        self.membership = replayed.inspect_err(stop)?;
        if rules == Rules::Tail {
            // After a power failure, a part of the tail would be applied like any other entries.
            generation.flush().map_err(io_error).inspect_err(stop)?;
        }

        // The entries brought no events, so every listener has to read the state again.
        let (applied, _membership) = generation.position()?;
        self.publish_applied(applied).map_err(|fault| self.fault_error(&fault))?;
        self.progress.waiting.send_replace(None);
        self.progress.publish(Hint::Reset);
        Ok(())
    }
}

/// Applies the log's entries after a state's position, up to the index `last`, and shows each to
/// `applied`. Returns the membership after them.
///
/// # Errors
/// Fails if an entry is missing or cannot be decoded, or the state cannot be read or written.
pub(crate) async fn replay(
    log: &mut LogStore,
    generation: &Generation,
    last: u64,
    rules: Rules,
    version: u32,
    mut applied: impl FnMut(&LogEntry),
) -> io::Result<StoredMembership> {
    let (position, mut membership) = generation.position()?;
    let mut next = position.map_or(0, |id| id.index.saturating_add(1));

    while next <= last {
        // A batch never crosses a multiple of 64, where the digests are kept.
        let end = next.next_multiple_of(BATCH_ENTRIES).min(last).saturating_add(1);
        let entries = log.try_get_log_entries(next..end).await?;
        if entries.first().map(|entry| entry.log_id.index) != Some(next) {
            return Err(io::Error::other(format!("log entry {next} is missing on this disk")));
        }
        let events = &mut Vec::new();
        write_entries(generation, entries.iter(), rules, version, &mut membership, events)?;
        entries.iter().for_each(&mut applied);
        next = end;

        // The tail of a machine that has waited for days takes seconds.
        tokio::task::yield_now().await;
    }
    Ok(membership)
}
