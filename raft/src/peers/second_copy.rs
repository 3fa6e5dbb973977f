//! The second copy (decision 105): a leader that is the only voter applies an entry only once
//! another machine has it on disk too.
//!
//! Replies, repeated ids, reads and wake-ups all follow from the applied state, so one rule covers
//! them. The leader waits only for members that keep up: a silent member is excluded after a
//! moment, and is included again once it has answered steadily for a while.
//!
//! # Rationale (decision 105)
//!
//! With one voter, a single disk is the majority, and acknowledged writes would be lost with it. If
//! only the reply waited, a read or retry would reveal the entry. `nexus status` warns if no member
//! keeps up.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::lock;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftMetrics;
use tokio::time::{Instant, timeout};

use crate::peers::raft_view::RaftView;
use crate::types::TypeConfig;

/// The maximum time that an entry is held. A member that has not stored it by then is excluded: its
/// disk hangs, or it needs a snapshot, which waits for the same worker.
const HOLD_MAX: Duration = Duration::from_secs(1);
/// A member may be silent for two heartbeats, and at least for this long.
const SILENCE_MIN: Duration = Duration::from_millis(500);
/// The interval between checks for silent members while an entry is held.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum lag, in entries, at which the leader starts to wait for a member.
const BEHIND_MAX: u64 = 1_024;
/// The time that an excluded member must answer steadily before it is included again.
const READMISSION_DELAY: Duration = Duration::from_millis(if cfg!(test) { 300 } else { 10_000 });

/// A member's status as a holder of the second copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CopyStatus {
    /// The member has never kept up under this leader.
    New,
    /// The leader waits for the member.
    Included,
    /// The member was excluded at this log index, and has answered steadily since this time.
    Excluded(u64, Instant),
}

/// A member's observed replication progress.
#[derive(Clone, Copy, Debug)]
struct MemberProgress {
    /// The last index on the member's disk.
    stored: u64,
    /// The last index of the log.
    last: u64,
    /// True if the member has answered recently.
    is_responsive: bool,
    /// True if the member can catch up from the log, and is only slightly behind.
    is_near: bool,
    /// True if the entries that the member lacks have been purged.
    needs_snapshot: bool,
}

impl CopyStatus {
    /// Returns the status after another observation of the member.
    fn after(self, progress: MemberProgress, now: Instant) -> Self {
        match self {
            Self::New if progress.is_responsive && progress.is_near => Self::Included,
            Self::New => Self::New,
            Self::Included if progress.is_responsive && !progress.needs_snapshot => Self::Included,
            Self::Included => Self::Excluded(progress.last, now),
            Self::Excluded(end, _) if !progress.is_responsive => Self::Excluded(end, now),
            // The entries that it has stored since then show that its disk works.
            Self::Excluded(end, since)
                if progress.is_near
                    && progress.stored >= end
                    && now - since >= READMISSION_DELAY =>
            {
                Self::Included
            }
            Self::Excluded(end, since) => Self::Excluded(end, since),
        }
    }
}

/// Holds entries until a second machine has them.
pub(crate) struct SecondCopy {
    node: NodeId,
    /// The maximum silence of a member.
    silence: Duration,
    raft: RaftView,
    members: Mutex<BTreeMap<NodeId, CopyStatus>>,
}

impl std::fmt::Debug for SecondCopy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SecondCopy").field("members", &self.members).finish_non_exhaustive()
    }
}

impl SecondCopy {
    /// Creates the tracker. No entry is held until Raft's metrics are available.
    pub(crate) fn new(node: NodeId, heartbeat: Duration, raft: RaftView) -> Self {
        let silence = heartbeat.saturating_mul(2).max(SILENCE_MIN);
        Self { node, silence, raft, members: Mutex::default() }
    }

    /// Waits until another machine has the log up to an index on its disk, if any keeps up.
    pub(crate) async fn wait(&self, index: u64) {
        let Some(mut metrics) = self.raft.changes() else { return };
        let begun = Instant::now();
        loop {
            let included = self.included(&metrics.borrow_and_update());
            if included.is_empty() || included.iter().any(|(_, stored)| *stored >= index) {
                return;
            }
            if begun.elapsed() >= HOLD_MAX {
                return self.exclude(&included, index);
            }
            // The sender is dropped only when Raft stops.
            if let Ok(Err(_)) = timeout(POLL_INTERVAL, metrics.changed()).await {
                return;
            }
        }
    }

    /// Returns whether new writes are only on this machine's disk although there are other members:
    /// this node leads as the only voter, and no member keeps up.
    pub(crate) fn is_missing(&self) -> bool {
        let is_missing = self.raft.with_metrics(|metrics| {
            let others = metrics.replication.as_ref().is_some_and(|all| all.len() > 1);
            others && self.is_sole_voter(metrics) && self.included(metrics).is_empty()
        });
        is_missing.unwrap_or(false)
    }

    /// Returns the members that keep up with this node, the only voter, most advanced first.
    pub(crate) fn keeping_up(&self) -> Vec<NodeId> {
        let mut included =
            self.raft.with_metrics(|metrics| self.included(metrics)).unwrap_or_default();
        included.sort_by_key(|(_, stored)| std::cmp::Reverse(*stored));
        included.into_iter().map(|(node, _)| node).collect()
    }

    /// Returns whether this node leads as the only voter.
    fn is_sole_voter(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        metrics.current_leader == Some(self.node)
            && metrics.membership_config.voter_ids().eq([self.node])
    }

    /// Returns the members that are waited for, each with the last index on its disk.
    fn included(&self, metrics: &RaftMetrics<TypeConfig>) -> Vec<(NodeId, u64)> {
        let mut members = lock(&self.members);
        let replication =
            if self.is_sole_voter(metrics) { metrics.replication.as_ref() } else { None };
        let Some(replication) = replication else {
            members.clear();
            return Vec::new();
        };
        members.retain(|node, _| replication.contains_key(node));

        let last = metrics.last_log_index.unwrap_or(0);
        let purged = metrics.purged.map_or(0, |id| id.index);
        let mut included = Vec::new();
        for (&node, matched) in replication.iter().filter(|(node, _)| **node != self.node) {
            let stored = matched.map_or(0, |id| id.index);
            let heard = metrics.heartbeat.as_ref().and_then(|all| *all.get(&node)?);
            let needs_snapshot = stored < purged;
            let progress = MemberProgress {
                stored,
                last,
                is_responsive: heard.is_some_and(|at| at.into_inner().elapsed() < self.silence),
                is_near: !needs_snapshot && last.saturating_sub(stored) <= BEHIND_MAX,
                needs_snapshot,
            };

            let copy_status = members.entry(node).or_insert(CopyStatus::New);
            let before =
                std::mem::replace(copy_status, copy_status.after(progress, Instant::now()));
            match (before, *copy_status) {
                (CopyStatus::Included, CopyStatus::Excluded(..)) => log_exclusion(node),
                (CopyStatus::Excluded(..), CopyStatus::Included) => {
                    tracing::info!(node = node.0, "second copy: writes wait for this member again");
                }
                (CopyStatus::New | CopyStatus::Included | CopyStatus::Excluded(..), _) => {}
            }

            if *copy_status == CopyStatus::Included {
                included.push((node, progress.stored));
            }
        }
        included
    }

    /// Stops waiting for members that have not stored the entry at `index` in time.
    fn exclude(&self, included: &[(NodeId, u64)], index: u64) {
        let mut members = lock(&self.members);
        for (node, _) in included {
            members.insert(*node, CopyStatus::Excluded(index, Instant::now()));
            log_exclusion(*node);
        }
    }
}

fn log_exclusion(node: NodeId) {
    tracing::warn!(
        node = node.0,
        "second copy: the member is not keeping up, so writes stop waiting for it"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_member_is_excluded_until_steady_again() {
        let begun = Instant::now();
        let progress = |is_responsive, is_near, needs_snapshot| MemberProgress {
            stored: 7,
            last: 7,
            is_responsive,
            is_near,
            needs_snapshot,
        };
        let well = progress(true, true, false);
        let far = progress(true, false, false);
        let silent = progress(false, true, false);
        let lost = progress(true, false, true);
        let hangs = MemberProgress { stored: 6, ..well };
        let mut copy_status = CopyStatus::New;
        let mut step = |at: Duration, progress| {
            copy_status = copy_status.after(progress, begun + at);
            copy_status == CopyStatus::Included
        };
        let moment = Duration::from_millis(1);
        for (what, at, progress, counts) in [
            ("it catches up", moment, far, false),
            ("it has caught up", moment, well, true),
            ("a burst", moment, far, true),
            ("it is silent", moment, silent, false),
            ("it answers again", moment, well, false),
            ("not for long enough", READMISSION_DELAY, well, false),
            ("steadily, but its disk hangs", READMISSION_DELAY + moment, hangs, false),
            ("steadily", READMISSION_DELAY + moment, well, true),
            ("its log is gone", READMISSION_DELAY + moment, lost, false),
            ("silent in between", 2 * READMISSION_DELAY, silent, false),
            ("which counts from there", 2 * READMISSION_DELAY + 2 * moment, well, false),
            ("at last", 3 * READMISSION_DELAY, well, true),
        ] {
            assert_eq!(step(at, progress), counts, "{what}");
        }
    }
}
