//! Follows openraft's server metrics: passes their changes on to other jobs, counts changes of
//! leader, and reports when Raft stops by itself.
//!
//! On a follower, these metrics change with every append, because they include the last contact
//! with the leader. Other jobs wait for `Core::raft_status`, so that a write wakes only this one.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::Instant;

use crate::core::Core;

/// The minimum interval at which a mere contact with the leader is passed on. It is shorter than
/// the interval of heartbeats.
const CONTACT_INTERVAL: Duration = Duration::from_millis(100);

/// Runs until Raft or the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut metrics = core.raft().server_metrics();
    let mut leaders = Leaders::default();
    let mut signalled = None;
    let mut signalled_at = Instant::now();
    loop {
        let (leader, status) = {
            let now = metrics.borrow_and_update();
            let status = (now.vote, now.state, now.current_leader, *now.membership_config.log_id());
            (now.current_leader, Some(status))
        };
        leaders.observe(&core, leader);
        if status != signalled || signalled_at.elapsed() >= CONTACT_INTERVAL {
            core.raft_status.send_replace(());
            signalled = status;
            signalled_at = Instant::now();
        }

        if metrics.changed().await.is_err() {
            break;
        }
    }

    // The server metrics have closed, and the full metrics hold the reason.
    let state = core.raft().metrics().borrow_watched().running_state.clone();
    let why = state.map_or_else(|error| error.to_string(), |()| "without a reason".to_owned());
    core.progress.stop_node(&format!("raft has stopped: {why}"));
}

/// The leaders that this node has seen.
#[derive(Debug, Default)]
struct Leaders {
    current: Option<NodeId>,
    has_seen_any: bool,
}

impl Leaders {
    /// Records the leader that Raft reports now.
    fn observe(&mut self, core: &Core, now: Option<NodeId>) {
        let before = std::mem::replace(&mut self.current, now);
        let Some(leader) = now.filter(|leader| before != Some(*leader)) else { return };

        core.reach.leader_changed(leader);
        metrics::counter!("nexus_leader_changes_total").increment(1);
        // The first leader that this node learns of is not a change.
        if std::mem::replace(&mut self.has_seen_any, true) {
            tracing::info!(leader = leader.0, "leader changed");
        } else {
            tracing::debug!(leader = leader.0, "leader known");
        }
        core.freshness.clear_failures();
    }
}
