//! The steps by which a node leaves the others able to continue, before it sleeps or stops.
//!
//! The network may disappear at any step. Each is an ordinary Raft operation, so an interruption
//! loses nothing. Between the two entries that move a sole vote, neither machine can write alone;
//! the planner finishes that change when they meet again.

use std::time::Duration;

use nexus_rt::boxed;
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::core::LeaveStage;
use crate::messages::Call;

/// The interval between checks whether the leader or the voters have changed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Cluster {
    /// Hands over leadership and the sole vote, as the first step before a sleep. The node still
    /// accepts writes, but declines to take the vote back.
    #[boxed]
    pub async fn hand_over_before_sleep(&self, timeout: Duration) {
        let begun = Instant::now();
        self.core.begin_leaving(LeaveStage::HandingOver);
        if tokio::time::timeout(timeout, self.hand_over_duties(timeout)).await.is_err() {
            tracing::warn!("leadership: not handed over in time");
        }
        let leads = self.core.leads();
        tracing::info!(took = ?begun.elapsed(), leads, "handover before sleep ended");
    }

    /// Announces a sleep, which moves this machine's tasks, and flushes the log. The node accepts
    /// no writes until it wakes, since their answers might not get out.
    #[boxed]
    pub async fn announce_sleep(&self, timeout: Duration) {
        let (core, begun) = (&self.core, Instant::now());
        let left = || timeout.saturating_sub(begun.elapsed());
        core.begin_leaving(LeaveStage::Sleeping);
        let ready = async {
            loop {
                self.hand_over_duties(left()).await;
                if core.leads() {
                    break;
                }
                match self.announce_leaving(&Call::Sleep, left()).await {
                    Ok(()) => self.wait_for_demotion(left() / 2).await,
                    Err(error) => tracing::debug!("the sleep is not announced: {error}"),
                }
                // Another sleeping machine may have chosen this one just before its own signal.
                if !core.leads() || !core.is_about_to_sleep() || left() < timeout / 2 {
                    break;
                }
            }
            core.log.flusher().all_on_disk().await
        };
        match tokio::time::timeout(timeout, ready).await {
            Ok(Ok(())) => tracing::info!(took = ?begun.elapsed(), "ready for sleep"),
            Ok(Err(error)) => tracing::error!("log: {error}"),
            Err(_elapsed) => tracing::warn!("the sleep was not announced in time"),
        }
    }

    /// Records that this machine is awake again, so that it accepts writes and can be given a vote.
    pub fn wake_up(&self) {
        self.core.end_leaving();
    }

    /// Redials the other members. After a sleep, connections look alive here but were closed by the
    /// peers long ago.
    pub fn reconnect(&self) {
        let core = &self.core;
        core.end_leaving();
        core.peers.others().into_iter().for_each(|node| core.transport.redial(node));
        // No majority would stop the only voter, if a copy of it has run during the sleep.
        if core.voters() == [core.node] {
            core.conflicts().begin_check(core.peers.others());
        }
        core.probe_leader();
    }

    /// If this node leads, finishes any change of voters and then steps down.
    pub(super) async fn hand_over_duties(&self, timeout: Duration) {
        if self.core.leads() {
            self.core.finish_voter_change(timeout / 2).await;
            self.core.step_down(timeout).await;
        }
    }

    /// Waits until the leader has taken this node's vote. If two of three voters go to sleep
    /// together, the third needs one of them to commit that change.
    async fn wait_for_demotion(&self, timeout: Duration) {
        let (core, begun) = (&self.core, Instant::now());
        let is_due = || !core.keeps_votes && !core.leads() && core.voters().contains(&core.node);
        while is_due() && begun.elapsed() < timeout {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Tells the leader that this node is leaving. A node that has just taken over may not know yet
    /// that it leads, so the call is retried for half of the timeout.
    pub(super) async fn announce_leaving(
        &self,
        call: &Call,
        timeout: Duration,
    ) -> Result<(), String> {
        let until = Instant::now() + timeout / 2;
        loop {
            let told = self.core.ask_leader(call, timeout).await.map(drop);
            if told.is_ok() || self.core.leads() || Instant::now() >= until {
                return told;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
