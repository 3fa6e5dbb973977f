//! Sends a leader's heartbeats, and notices on a follower that they have stopped.
//!
//! Heartbeats are aligned with the process's other timers, which openraft's own timer would not be,
//! so that an idle laptop wakes less often. A follower whose leader has been silent for the longest
//! election timeout checks whether that leader has crashed.
//!
//! # Rationale
//!
//! A leader's lease is shorter than two heartbeat intervals, and openraft stops sending when it
//! ends. One lost or late heartbeat would thus cause an election. So a heartbeat is repeated until
//! a majority has acknowledged it.

use std::sync::Arc;
use std::time::Duration;

use nexus_rt::next_aligned_tick;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::core::Core;
use crate::leader::crashes::replace_if_crashed;

/// The interval between checks whether the leader is heard again.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The wait for a majority before a heartbeat is repeated. The shortest lease ends 116 ms after a
/// heartbeat that is lost.
const REPEAT_DELAY: Duration = Duration::from_millis(64);
/// The time by which the lease must outlast the next heartbeat, whose timer may fire late.
const LEASE_MARGIN: Duration = Duration::from_millis(80);

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let metrics = core.raft().server_metrics();
    let mut raft = core.raft_status.subscribe();
    let mut had_leader = false;
    loop {
        raft.mark_unchanged();
        let (leads, followed) = {
            let now = metrics.borrow_watched();
            let mut voters = now.membership_config.voter_ids();
            let leader = now.current_leader.filter(|leader| *leader != core.node);
            let followed = leader.filter(|leader| voters.any(|voter| voter == *leader));
            (now.state == ServerState::Leader, followed)
        };

        // A leader waits until its next heartbeat, and a follower until its leader has been silent
        // for too long. `None` means that this time has passed, or that no voter leads.
        let profile = core.profile();
        let quiet = Duration::from_millis(profile.election_max_millis);
        let until = if leads {
            Some(next_aligned_tick(profile.heartbeat()))
        } else {
            let rest = followed.and(quiet.checked_sub(core.reach.leader_silent_for()));
            rest.filter(|rest| !rest.is_zero()).map(|rest| Instant::now() + rest)
        };

        // `had_leader` limits the probe to once for each silence.
        if let Some(leader) = followed
            && had_leader
            && until.is_none()
        {
            core.jobs.spawn("leader probe", replace_if_crashed(core.clone(), leader));
        }
        had_leader = until.is_some();
        if leads && core.raft().trigger().heartbeat().await.is_err() {
            return;
        }

        let until = until.unwrap_or_else(|| Instant::now() + POLL_INTERVAL);
        let wait = async {
            if leads {
                // openraft's lease is as long as the longest election timeout.
                keep_lease(&core, quiet, until).await;
            }
            sleep_until(until).await;
        };
        tokio::select! {
            () = wait => {}
            // Postpone the timer while the process is awake anyway, so that it never fires.
            () = core.reach.idle_append(), if !leads => {}
            Ok(()) = raft.changed() => {}
        }
    }
}

/// Repeats the heartbeat until the leader's lease lasts beyond the next one, or that one is due.
async fn keep_lease(core: &Core, lease: Duration, next_heartbeat: Instant) {
    let mut metrics = core.raft().data_metrics();
    let own_leader_id = core.raft().server_metrics().borrow_watched().vote.leader_id;
    let mut sent_at = Instant::now();
    loop {
        let acknowledged = metrics.borrow_and_update().last_quorum_acked;
        let age = acknowledged.map(|time| time.elapsed());
        let left = age.and_then(|age| lease.checked_sub(age));
        if let Some(at) = age.and_then(|age| Instant::now().checked_sub(age)) {
            core.reach.pauses().record_leader(own_leader_id, at);
        }

        let lease_end = left.map(|left| Instant::now() + left);
        if lease_end.is_some_and(|end| end > next_heartbeat + LEASE_MARGIN) {
            return;
        }

        // openraft sends nothing after the lease, but a late answer may still renew it.
        let repeat_at = if lease_end.is_some() { sent_at + REPEAT_DELAY } else { next_heartbeat };
        match timeout_at(repeat_at.min(next_heartbeat), metrics.changed()).await {
            Ok(Ok(())) => continue,
            Err(_elapsed) if repeat_at < next_heartbeat => {}
            Ok(Err(_)) | Err(_) => return,
        }

        sent_at = Instant::now();
        if core.raft().trigger().heartbeat().await.is_err() {
            return;
        }
    }
}
