//! The progress of a node that reaches its cluster, but has not applied all of the log yet.
//!
//! Its reads are stale and its writes are slow, as in an outage, but no other machine is to blame.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;

use crate::core::Core;

/// The time for which a status waits for this node to apply what the leader has applied.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The progress of a node that is catching up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CatchUp {
    /// The index that it has applied.
    pub applied: u64,
    /// The index that the cluster has committed.
    pub target: u64,
}

impl Core {
    /// Returns this node's progress if it is catching up. It uses only local knowledge.
    pub(crate) fn catching_up(&self) -> Option<CatchUp> {
        if !self.has_live_quorum() || self.quorum_lost() {
            return None;
        }
        if !self.leads() {
            return self.progress_towards(self.freshness.catch_up_target()?);
        }

        // A leader answers a write only after applying it, so it can be behind only at first.
        if self.first_entry_applied() {
            return None;
        }
        let committed = self.raft().metrics().borrow_watched().local_committed?;
        self.progress_towards(committed.index)
    }

    /// Waits a moment for the state to reach the leader's index. If it does not, returns the
    /// progress.
    pub(crate) async fn catch_up_to(&self, index: u64) -> Option<CatchUp> {
        let known = self.catching_up().map_or(0, |progress| progress.target);
        let target = self.progress_towards(index.max(known))?.target;
        self.wait_applied(target, STATUS_TIMEOUT).await;
        self.progress_towards(target)
    }

    /// Returns the progress towards an index; `None` if it is reached, or out of reach until an
    /// upgrade.
    fn progress_towards(&self, target: u64) -> Option<CatchUp> {
        let applied = self.applied();
        let is_behind = applied < target && !self.progress.is_waiting();
        (is_behind && self.version_obstacle().is_none()).then_some(CatchUp { applied, target })
    }
}
