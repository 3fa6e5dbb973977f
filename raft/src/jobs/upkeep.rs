//! The job that takes snapshots, purges the log (decision 4) and saves the peer records.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use nexus_rt::next_aligned_tick;
use openraft::EntryPayload;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::Instant;

use crate::core::Core;
use crate::jobs::retention::{self, KEEP_BYTES_MAX, KEEP_TICKS, PurgeInput};
use crate::machine::gauge;
use crate::peers::freshness::min_replicated_index;
use crate::snapshot::SnapshotFolder;
use crate::store::log::LogStore;

/// The interval between upkeep runs.
const CHECK_INTERVAL: Duration =
    if cfg!(test) { Duration::from_millis(100) } else { Duration::from_secs(2) };
/// The interval between checks of the log's age, each of which reads about twenty entries.
const AGE_CHECK_INTERVAL: Duration = Duration::from_secs(if cfg!(test) { 0 } else { 60 });
/// The maximum number of consecutive entries without a timestamp; each election adds one.
const UNTIMED_ENTRIES_MAX: u64 = 64;
/// The timeout for a snapshot, including the wait for an earlier backup that is still being read.
pub(crate) const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval between snapshot requests.
const TRIGGER_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between checks of the newest snapshot.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The state that upkeep keeps between runs.
#[derive(Debug)]
struct UpkeepState {
    /// The index of the newest snapshot.
    newest: u64,
    /// The time of the last snapshot or snapshot attempt; `None` if there was none since the start.
    quiet_since: Option<Instant>,
    /// The last entry that is too old to be kept for any member, and the time of that check.
    aged: u64,
    aged_at: Option<Instant>,
}

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let newest = core.newest_snapshot();
    let mut state = UpkeepState { newest, quiet_since: None, aged: 0, aged_at: None };
    loop {
        tokio::time::sleep_until(next_aligned_tick(CHECK_INTERVAL)).await;

        core.peers.record_applied(core.applied());
        core.record_acknowledgements();
        core.record_gauges();
        let saver = core.clone();
        if let Err(error) = core.jobs.blocking("save peers", move || saver.peers.save()).await {
            tracing::debug!("peers: {error}");
        }

        let newest = core.newest_snapshot();
        if newest > state.newest {
            state.newest = newest;
            state.quiet_since = Some(Instant::now());
        }
        let quiet = state.quiet_since.map(|since| since.elapsed());
        if retention::snapshot_due(core.log.bytes_after(state.newest), quiet) {
            // openraft may postpone the snapshot, so only the newest snapshot shows the result.
            state.quiet_since = Some(Instant::now());
            core.snapshot().await;
        }

        core.purge(&mut state).await;
    }
}

impl Core {
    /// Returns the index of the newest snapshot on this disk, 0 without one.
    fn newest_snapshot(&self) -> u64 {
        self.snapshots.newest_folder().map_or(0, |folder| folder.manifest().index())
    }

    /// Requests a snapshot, after a flush in the background, so that the checkpoint's own flush is
    /// small.
    ///
    /// The snapshot may be postponed or fail; only the newest snapshot shows the result.
    pub(crate) async fn snapshot(&self) {
        let generation = self.state.current();
        let flushed = self.jobs.blocking("state flush", move || generation.flush()).await;
        let failed = match flushed {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.into_string()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(text) = failed {
            // The checkpoint would flush in the worker, block all writes, and fail there.
            tracing::warn!("state: flush failed: {text}; the snapshot is postponed");
            return;
        }

        if let Err(error) = self.raft().trigger().snapshot().await {
            tracing::warn!("snapshot: {error}");
        }
    }

    /// Returns a snapshot that reaches at least up to an index, and makes one if there is none.
    pub(crate) async fn snapshot_from(&self, index: u64) -> Option<SnapshotFolder> {
        let newest = || {
            let folder = self.snapshots.newest_folder();
            folder.filter(|folder| folder.manifest().index() >= index)
        };
        let begun = Instant::now();
        while begun.elapsed() < SNAPSHOT_TIMEOUT {
            if let Some(folder) = newest() {
                return Some(folder);
            }
            self.snapshot().await;
            let asked = Instant::now();
            while asked.elapsed() < TRIGGER_INTERVAL && newest().is_none() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        newest()
    }

    /// Purges the part of the log that a snapshot durably covers and no known member needs any
    /// more.
    async fn purge(&self, state: &mut UpkeepState) {
        let purged = self.log.purged().map_or(0, |id| id.index);
        let checked_recently = state.aged_at.is_some_and(|at| at.elapsed() < AGE_CHECK_INTERVAL);
        if purged < state.newest && !checked_recently {
            state.aged_at = Some(Instant::now());
            match self.aged_log(purged.max(state.aged), state.newest).await {
                Ok(aged) => state.aged = aged,
                Err(error) => tracing::warn!("log: its age cannot be determined: {error}"),
            }
        }

        let input = PurgeInput {
            purged,
            newest_snapshot: state.newest,
            slowest_member: self.slowest_matched(),
            over_size: self.log.last_followed_by(KEEP_BYTES_MAX),
            over_age: state.aged,
        };
        let Some(upto) = retention::purge_upto(&input) else { return };
        tracing::debug!(upto, ?input, "log: purged");
        if let Err(error) = self.raft().trigger().purge_log(upto).await {
            tracing::warn!("log: purge failed: {error}");
        }
    }

    /// Returns the last entry of `(after, upto]` that is too old to be kept.
    ///
    /// The cluster's clock runs even when nothing is written, so the log of an idle cluster ages
    /// too.
    pub(crate) async fn aged_log(&self, after: u64, upto: u64) -> io::Result<u64> {
        let now = self.progress.applied.borrow().tick_now(self.clock.steady_millis());
        let Some(limit) = now.checked_sub(KEEP_TICKS) else { return Ok(after) };
        let log = self.log.clone();
        let probe = move || retention::last_older(after, upto, limit, |index| tick_at(&log, index));
        self.jobs.blocking("log age", probe).await.map_err(io::Error::other)?
    }

    /// Returns the last index that the slowest member has, as seen by this leader or reported by
    /// the last one.
    fn slowest_matched(&self) -> Option<u64> {
        min_replicated_index(&self.raft().metrics().borrow_watched())
            .or_else(|| self.freshness.min_replicated())
    }

    /// Records what members have acknowledged to this node as leader (decision 60).
    fn record_acknowledgements(&self) {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        for (node, matched) in metrics.replication.iter().flatten() {
            if let Some(id) = matched
                && *node != self.node
            {
                self.peers.record_acknowledged(*node, id.leader_id.term, id.index);
            }
        }
    }

    fn record_gauges(&self) {
        let status = self.local_status();
        metrics::gauge!("nexus_term").set(gauge(status.term));
        metrics::gauge!("nexus_tolerance").set(gauge(status.tolerance));
        for member in &status.members {
            let node = member.id.to_string();
            metrics::gauge!("nexus_member_lag_entries", "node" => node).set(gauge(member.lag));
        }
    }
}

/// Returns the tick of an entry, or of the next one that has a tick. Blank, membership and Convert
/// entries have none, and a command of an older release may not be readable.
fn tick_at(log: &LogStore, index: u64) -> io::Result<Option<u64>> {
    for index in index..index.saturating_add(UNTIMED_ENTRIES_MAX) {
        let Some(entry) = log.entry(index)? else { return Ok(None) };
        if let EntryPayload::Normal(data) = &entry.payload
            && let Ok(entry) = nexus_domain::codec::decode_entry(index, &data.0)
        {
            return Ok(Some(entry.stamp.tick));
        }
    }
    Ok(None)
}
