//! openraft's state machine over the domain: decode, apply, write one batch, answer, publish.
//!
//! An entry is applied only once it is on this disk (decision 15). A batch ends at an index that is
//! a multiple of 64 (digests are compared there, decision 122), at 4 MiB, or when no further entry
//! is ready. A fault discards the batch and stops the node (decision 10).
//!
//! While the cluster is converted to this node's rules, its entries are deferred: see `waiting`.

pub(crate) mod waiting;

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures::{FutureExt as _, Stream, StreamExt as _};
use nexus_domain::{Event, NodeId, Overlay};
use nexus_rt::{Clock, KnownBug};
use openraft::entry::RaftEntry as _;
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};

use crate::conversion::{self, EntryKind};
use crate::peers::second_copy::SecondCopy;
use crate::progress::{Applied, Hint, Progress, Waiting};
use crate::snapshot::{Builder, SnapshotFolder, Snapshots};
use crate::store::log::LogStore;
use crate::store::state::{Generation, StateStore};
use crate::store::{StoreError, checksums};
use crate::types::{LogEntry, LogId, Outcome, SnapshotMeta, StoredMembership, TypeConfig};

/// A write batch ends at multiples of this index, where digests are taken.
pub(crate) const BATCH_ENTRIES: u64 = 64;
/// The size in bytes at which a write batch ends.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// The Raft instance.
pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;

/// openraft's state machine.
#[derive(Debug)]
pub(crate) struct Machine {
    node: NodeId,
    state: Arc<StateStore>,
    log: LogStore,
    snapshots: Arc<Snapshots>,
    progress: Arc<Progress>,
    copies: Arc<SecondCopy>,
    clock: Arc<dyn Clock>,
    membership: StoredMembership,
}

/// An entry of a batch, and the responder for its result.
type BatchItem = (LogEntry, Option<ApplyResponder<TypeConfig>>);

/// The rules for which entries were written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rules {
    /// Those of this binary, unless an entry says otherwise.
    Current,
    /// Any: the entries are the tail of a conversion, and one that is refused is saved.
    Tail,
}

impl Machine {
    /// Creates the state machine over open stores.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] when the state cannot be read or does not fit the log: then this
    /// member must be replaced.
    pub(crate) fn new(
        node: NodeId,
        state: Arc<StateStore>,
        log: LogStore,
        snapshots: Arc<Snapshots>,
        progress: Arc<Progress>,
        copies: Arc<SecondCopy>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, StoreError> {
        let generation = state.current();
        let path = generation.path();
        let (applied, membership) =
            generation.position().map_err(|error| StoreError::damaged(path, error))?;

        let snapshot = snapshots.newest_folder().map(|folder| folder.manifest().index());
        check_log(path, applied.map(|id| id.index), &log, snapshot)?;
        if let Some(id) = applied {
            // An installed snapshot may be ahead of the log.
            log.flusher().record_on_disk(id);
        }

        let machine = Self { node, state, log, snapshots, progress, copies, clock, membership };
        machine.begin_at(applied).map_err(|fault| StoreError::damaged(path, fault))?;
        Ok(machine)
    }

    /// Publishes the position of a state that was opened or installed, and whether it is pending.
    fn begin_at(&self, applied: Option<LogId>) -> Result<(), nexus_domain::Fault> {
        let is_pending = conversion::is_pending(&*self.state.current())?;
        self.publish_applied(applied)?;
        self.progress.waiting.send_replace(is_pending.then(Waiting::default));
        Ok(())
    }

    /// Publishes the applied position and the state's clock.
    fn publish_applied(&self, id: Option<LogId>) -> Result<(), nexus_domain::Fault> {
        let clock = nexus_domain::clock::clock(&*self.state.current())?;
        let before = *self.progress.applied.borrow();
        // Blank entries carry no time: the tick counts on from the last entry that did.
        let same = before.id.is_some() && before.clock == clock;
        let steady_millis = if same { before.steady_millis } else { self.clock.steady_millis() };
        self.progress.applied.send_replace(Applied { id, steady_millis, clock });
        Ok(())
    }

    fn fault_error(&self, fault: &nexus_domain::Fault) -> io::Error {
        fault_error(&self.state.current(), fault)
    }

    /// Applies one batch, and answers the clients that wait for it.
    async fn apply_batch(&mut self, batch: Vec<BatchItem>) -> io::Result<()> {
        let Some((first, last)) = batch
            .first()
            .zip(batch.last())
            .map(|((first, _), (last, _))| (first.log_id.index, last.log_id))
        else {
            return Ok(());
        };

        // openraft passes on committed entries that may not be on this disk yet. If the state got
        // ahead of the log, a crash would leave a node that cannot start.
        self.log.flusher().entry_on_disk(last.index).await?;
        #[cfg(any(test, feature = "testing"))]
        drop(self.progress.stalled.subscribe().wait_for(|stalled| !stalled).await);

        // Wait for the second copy before any of the batch becomes visible. Holding back only the
        // answer would not do, because a read or a retry would reveal the entry.
        self.copies.wait(last.index).await;

        let mut events = Vec::new();
        let entries = batch.iter().map(|(entry, _)| entry);
        let generation = self.state.current();
        let version = self.state.version();
        let membership = &mut self.membership;
        let written =
            write_entries(&generation, entries, Rules::Current, version, membership, &mut events);
        let outcomes = match written {
            Ok(outcomes) => outcomes,
            Err(error) => {
                tracing::error!("state: stopped at entry {}: {error}", last.index);
                self.progress.stop_node(&error.to_string());
                return Err(error);
            }
        };

        // The batch is in the state before anybody hears of it, so a woken caller or listener finds
        // it there. The position goes first, because an answered write waits for it next.
        metrics::gauge!("nexus_applied_index").set(gauge(last.index));
        self.publish_applied(Some(last)).map_err(|fault| self.fault_error(&fault))?;
        for ((_, responder), outcome) in batch.into_iter().zip(outcomes) {
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        self.progress.publish(Hint::Applied { first, last: last.index, events: events.into() });
        Ok(())
    }
}

/// Applies entries to a state, and writes the changes and the new position in one batch. Updates
/// `membership` along the way. `version` is the state version of this node.
///
/// # Errors
/// Fails if an entry cannot be decoded, or the state cannot be read or written.
pub(crate) fn write_entries<'a>(
    generation: &Generation,
    entries: impl Iterator<Item = &'a LogEntry>,
    rules: Rules,
    version: u32,
    membership: &mut StoredMembership,
    events: &mut Vec<Event>,
) -> io::Result<Vec<Outcome>> {
    // The overlay collects the changes, so each entry sees those of the entries before it.
    let mut overlay = Overlay::new(generation);
    let mut outcomes = Vec::new();
    let mut sums = Vec::new();
    let mut last = None;
    for entry in entries {
        sums.push((entry.log_id.index, checksums::of(entry)));
        last = Some(entry.log_id);
        let outcome = match &entry.payload {
            EntryPayload::Blank => Outcome::Nothing,
            EntryPayload::Membership(new) => {
                *membership = StoredMembership::new(last, new.clone());
                Outcome::Nothing
            }
            EntryPayload::Normal(_)
                if rules == Rules::Tail || EntryKind::of(entry, version) != EntryKind::Current =>
            {
                conversion::apply_tail(&mut overlay, entry, version)
                    .map_err(|fault| fault_error(generation, &fault))?;
                Outcome::Nothing
            }
            EntryPayload::Normal(data) => {
                let mut entry = nexus_domain::codec::decode_entry(entry.log_id.index, &data.0)
                    .map_err(|error| undecodable(entry.log_id, &error))?;
                if KnownBug::ReusedNodeId.is_on() {
                    reuse_node_id(&overlay, &mut entry);
                }
                let outcome = nexus_domain::apply(&mut overlay, &entry, events)
                    .map_err(|fault| fault_error(generation, &fault))?;
                Outcome::Done(outcome)
            }
        };
        outcomes.push(outcome);
    }

    // The changes, their digests, the checksums and the position are one atomic write. Otherwise a
    // crash could leave changes that the log would then apply a second time.
    let Some(last) = last else { return Ok(outcomes) };
    nexus_domain::digest::seal(&mut overlay, last.index)
        .map_err(|fault| fault_error(generation, &fault))?;
    let mut changes = overlay.into_changes();
    checksums::record(generation, &sums, &mut changes)
        .map_err(|fault| fault_error(generation, &fault))?;
    generation.write(changes, last, membership)?;
    Ok(outcomes)
}

/// Gives an admission the highest member's id plus one. Only [`KnownBug::ReusedNodeId`] does that,
/// to check that the simulator finds a reused id.
fn reuse_node_id(state: &dyn nexus_domain::Read, entry: &mut nexus_domain::Entry) {
    use nexus_domain::command::{ClusterCommand, Command};
    if matches!(entry.proposal.command, Command::Cluster(ClusterCommand::Admit { .. }))
        && let Some(highest) = nexus_domain::cluster::members(state).unwrap_or_default().last()
    {
        entry.index = highest.id.0.saturating_add(1);
    }
}

/// Checks for states that the order of writes rules out: a state ahead of its log, or entries
/// missing between the two (decision 15). `path` is the state's folder.
fn check_log(
    path: &Path,
    applied: Option<u64>,
    log: &LogStore,
    snapshot: Option<u64>,
) -> Result<(), StoreError> {
    let purged = log.purged().map(|id| id.index);
    let last = log.last().map(|id| id.index);
    let text = if purged > applied {
        "the log begins after the end of the state"
    } else if applied > last && applied > snapshot {
        // An installed snapshot may be ahead: the log is purged up to it only afterwards.
        "the state is ahead of the log"
    } else {
        return Ok(());
    };

    let shown = |index: Option<u64>| index.map_or("none".to_owned(), |index| index.to_string());
    let [applied, purged, last, snapshot] = [applied, purged, last, snapshot].map(shown);
    let positions =
        format!("applied {applied}, log after {purged} up to {last}, snapshot {snapshot}");
    Err(StoreError::damaged(path, format!("{text}: {positions}")))
}

/// Converts an index to a metric's value. Metrics are floats, and exact below 2^53.
#[expect(clippy::cast_precision_loss, reason = "a gauge is a float by definition")]
pub(crate) fn gauge(value: u64) -> f64 {
    value as f64
}

fn undecodable(id: LogId, error: &nexus_domain::codec::DecodeError) -> io::Error {
    io::Error::other(format!("log entry {}: {error}", id.index))
}

fn fault_error(generation: &Generation, fault: &nexus_domain::Fault) -> io::Error {
    io::Error::other(format!(
        "{}: {fault}; replace this member: remove it from another node, then join again",
        generation.path().display()
    ))
}

/// Returns whether a batch must end with this entry.
fn ends_batch(index: u64, bytes: usize) -> bool {
    index.is_multiple_of(BATCH_ENTRIES) || bytes >= BATCH_BYTES_MAX
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotFolder;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        self.state.current().position()
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batch: Vec<BatchItem> = Vec::new();
        let mut bytes = 0_usize;
        loop {
            // Wait for an entry only while the batch is empty. A batch takes the entries that are
            // ready, so it grows with the load and delays no write.
            let next = if batch.is_empty() {
                entries.next().await
            } else if let Some(ready) = entries.next().now_or_never() {
                ready
            } else {
                self.apply_batch(std::mem::take(&mut batch)).await?;
                bytes = 0;
                continue;
            };
            let Some(item) = next else {
                return self.apply_batch(batch).await;
            };

            let (entry, responder) = item?;
            let is_current = EntryKind::of(&entry, self.state.version()) == EntryKind::Current;
            if !is_current || self.progress.is_waiting() {
                self.apply_batch(std::mem::take(&mut batch)).await?;
                bytes = 0;
                self.defer((entry, responder)).await?;
                continue;
            }

            let index = entry.log_id().index;
            if let EntryPayload::Normal(data) = &entry.payload {
                bytes = bytes.saturating_add(data.0.len());
            }
            batch.push((entry, responder));
            if ends_batch(index, bytes) {
                self.apply_batch(std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
        }
    }

    /// Postpones a snapshot while an earlier one is still being sent, so that there is never a
    /// third folder.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        if !force && self.snapshots.previous_in_use() {
            tracing::info!("snapshot: postponed, the previous one is still being sent");
            #[cfg(test)]
            self.progress.postponed.send_modify(|count| *count += 1);
            return None;
        }
        Some(self.get_snapshot_builder().await)
    }

    /// Takes the checkpoint here, in the worker: nothing is applied in the meantime, so it has a
    /// definite position.
    async fn get_snapshot_builder(&mut self) -> Builder {
        self.snapshots.checkpoint(self.state.current())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFolder,
    ) -> Result<(), io::Error> {
        // As for a batch, the log's pending writes reach the disk before the state changes.
        self.log.flusher().all_on_disk().await?;

        let state = self.state.clone();
        if let Err(error) = self.snapshots.install(state, meta.clone(), snapshot).await {
            tracing::error!("state: stopped at a snapshot: {error}");
            self.progress.stop_node(&error.to_string());
            return Err(error);
        }

        if let Some(id) = meta.last_log_id {
            self.log.flusher().record_on_disk(id);
        }
        self.membership = meta.last_membership.clone();

        // A snapshot brings no events, so every listener has to read the state again.
        self.begin_at(meta.last_log_id).map_err(|fault| self.fault_error(&fault))?;
        self.progress.publish(Hint::Reset);
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<crate::snapshot::Snapshot>, io::Error> {
        self.snapshots.newest()
    }
}
