//! The steps by which a node leaves the others able to continue, before it sleeps or stops.
//!
//! The network may disappear at any step. Each is an ordinary Raft operation, so an interruption
//! loses nothing. Between the two entries that move a sole vote, neither machine can write alone;
//! the planner finishes that change when they meet again.
//!
//! A sleeping Mac runs its processes periodically, with the network, and announces neither this
//! *dark wake* nor its end. So only the system's wake notice ends a sleep. Until then the node
//! replicates, but takes no vote, and the log has it as asleep, so that it gets no task.

use std::time::Duration;

use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::node_state;
use nexus_rt::{KnownBug, boxed};
use tokio::time::Instant;

use crate::calls::reach::AskLeaderError;
use crate::cluster::Cluster;
use crate::core::condition::LeaveStage;
use crate::membership::signers::SignerError;
use crate::messages::Call;

/// The interval between checks whether the leader or the voters have changed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The interval between checks whether a new signer has fetched the key.
const KEY_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval at which a node in a dark wake checks that the others do not count on it.
const DARK_WAKE_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of each step of a handover in a dark wake.
const DARK_WAKE_TIMEOUT: Duration = Duration::from_millis(1_600);

impl Cluster {
    /// Hands over leadership, and the vote if the others need it, as the first step before a sleep.
    /// The node still accepts writes, but declines to take the vote back.
    #[boxed]
    pub async fn hand_over_before_sleep(&self, timeout: Duration) {
        let begun = Instant::now();
        self.core.condition.begin_leaving(LeaveStage::HandingOver);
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
        let core = &self.core;
        let begun = Instant::now();
        let left = || timeout.saturating_sub(begun.elapsed());
        core.condition.begin_leaving(LeaveStage::Sleeping);

        let ready = async {
            loop {
                self.stop_leading(left()).await;
                if core.leads() {
                    break;
                }
                if let Err(error) = self.announce_leaving(&Call::Sleep, left()).await {
                    tracing::debug!("the sleep is not announced: {error}");
                }
                // Another sleeping machine may have chosen this one just before its own signal.
                if !core.leads() || !core.condition.is_about_to_sleep() || left() < timeout / 2 {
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

    /// Makes this machine count as asleep until [`Self::wake_up`], however long its node runs.
    pub fn stay_asleep(&self) {
        self.core.condition.set_asleep(!KnownBug::AwakeInDarkWake.is_on());
    }

    /// Returns whether this machine counts as asleep, although its node runs.
    #[must_use]
    pub fn is_asleep(&self) -> bool {
        self.core.condition.is_asleep()
    }

    /// Records that this machine is awake again, so that it accepts writes and can be given a vote.
    pub fn wake_up(&self) {
        self.core.condition.set_asleep(false);
        self.core.condition.end_leaving();
    }

    /// Makes up for a missed handover whenever the node runs while its machine counts as asleep.
    /// No other machine may have been reachable before the sleep, or the node has started since.
    pub(super) async fn hand_over_in_dark_wakes(self) {
        let mut asleep = self.core.condition.watch_asleep();
        while asleep.wait_for(|is_asleep| *is_asleep).await.is_ok() {
            let repeating = async {
                loop {
                    tokio::time::sleep(DARK_WAKE_INTERVAL).await;
                    Box::pin(self.repeat_handover()).await;
                }
            };
            tokio::select! {
                biased;
                _ = asleep.wait_for(|is_asleep| !is_asleep) => {}
                () = repeating => {}
            }
        }
    }

    /// Gives up the leadership, and has the log record the sleep, as far as that is still needed.
    async fn repeat_handover(&self) {
        let core = &self.core;
        // A successor may never hear of a conflict, and would accept the writes that it blocks.
        if core.progress.is_waiting() || core.conflicts().blocks_writes() {
            return;
        }
        self.stop_leading(DARK_WAKE_TIMEOUT).await;

        let recorded = core.state.view(|view| node_state(view, core.node));
        if matches!(recorded, Ok(NodeState::Asleep)) {
            return;
        }
        if core.leads() {
            core.record_leave(core.node, NodeState::Asleep).await;
        } else if let Err(error) = self.announce_leaving(&Call::Sleep, DARK_WAKE_TIMEOUT).await {
            tracing::debug!("the sleep is not announced: {error}");
        }
    }

    /// Redials the other members. After a sleep, connections look alive here but were closed by the
    /// peers long ago. This does not end [`Self::stay_asleep`], because the wake may be a dark one.
    pub fn reconnect(&self) {
        let core = &self.core;
        core.condition.end_leaving();
        core.peers.others().into_iter().for_each(|node| core.transport.redial(node));
        // A copy of this machine may have run during the sleep. The only voter needs no majority,
        // so nothing else would stop it from forking the log: its writes wait until the members are
        // asked.
        if core.voters() == [core.node] {
            core.conflicts().begin_check(core.peers.others());
        }
        core.probe_leader();
    }

    /// Makes sure that another machine holds the authority's key, before this one leaves the
    /// cluster. Returns whether one does.
    #[boxed]
    pub async fn share_key(&self, timeout: Duration) -> bool {
        let core = &self.core;
        let is_shared = || {
            let signers = core.state.view(|view| nexus_domain::cluster::signers(view));
            signers.is_ok_and(|signers| signers.holders != [core.node])
        };

        let sharing = async {
            while !is_shared() {
                let asked = if core.leads() {
                    core.appoint_successor().await
                } else {
                    let answer = core.ask_leader(&Call::AppointSigner, timeout).await;
                    answer.map(drop).map_err(SignerError::Leader)
                };
                if let Err(error) = asked {
                    tracing::debug!("no signer is appointed: {error}");
                }
                tokio::time::sleep(KEY_POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(timeout, sharing).await.is_ok()
    }

    /// Gives up this node's vote and its leadership, as far as the other machines need that to
    /// write.
    pub(super) async fn hand_over_duties(&self, timeout: Duration) {
        let core = &self.core;
        let begun = Instant::now();
        if !core.leads() && core.voters().contains(&core.node) {
            let asked = tokio::time::timeout(timeout, core.ask_leader(&Call::HandOver, timeout));
            if let Ok(Err(error)) = asked.await {
                tracing::debug!("the leader has not taken this node's vote: {error}");
            }
        }

        // Another leaving machine may just have made this one the leader.
        self.stop_leading(timeout.saturating_sub(begun.elapsed())).await;
    }

    /// If this node leads, finishes any change of voters and then steps down.
    async fn stop_leading(&self, timeout: Duration) {
        if self.core.leads() {
            self.core.finish_voter_change(timeout / 2).await;
            self.core.step_down(timeout).await;
        }
    }

    /// Tells the leader that this node is leaving. A node that has just taken over may not know yet
    /// that it leads, so the call is retried for half of the timeout.
    pub(super) async fn announce_leaving(
        &self,
        call: &Call,
        timeout: Duration,
    ) -> Result<(), AskLeaderError> {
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
