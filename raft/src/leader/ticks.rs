//! Sends a leader's heartbeats, and notices on a follower that they have stopped.
//!
//! Heartbeats are aligned with the process's other timers, which openraft's own timer would not be,
//! so that an idle laptop wakes less often. A follower whose leader has been silent for the longest
//! election timeout checks whether that leader has crashed.

use std::sync::Arc;
use std::time::Duration;

use nexus_rt::next_aligned_tick;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep_until};

use crate::core::Core;
use crate::leader::crashes::replace_if_crashed;

/// The interval between checks whether the leader is heard again.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut raft = core.raft().server_metrics();
    let mut had_leader = false;
    loop {
        let (leads, followed) = {
            let now = raft.borrow_and_update();
            let mut voters = now.membership_config.voter_ids();
            let leader = now.current_leader.filter(|leader| *leader != core.node);
            let followed = leader.filter(|leader| voters.any(|voter| voter == *leader));
            (now.state == ServerState::Leader, followed)
        };
        let profile = core.profile();
        let quiet = Duration::from_millis(profile.election_max_millis);
        let until = if leads {
            Some(next_aligned_tick(profile.heartbeat()))
        } else {
            let rest = followed.and(quiet.checked_sub(core.reach.leader_silent_for()));
            rest.filter(|rest| !rest.is_zero()).map(|rest| Instant::now() + rest)
        };
        if let Some(leader) = followed.filter(|_| had_leader && until.is_none()) {
            core.jobs.spawn("leader probe", replace_if_crashed(core.clone(), leader));
        }
        had_leader = until.is_some();
        if leads && core.raft().trigger().heartbeat().await.is_err() {
            return;
        }
        tokio::select! {
            () = sleep_until(until.unwrap_or_else(|| Instant::now() + POLL_INTERVAL)) => {}
            // Postpone the timer while the process is awake anyway, so that it never fires.
            () = core.reach.idle_append(), if !leads => {}
            changed = raft.changed() => if changed.is_err() { return },
        }
    }
}
