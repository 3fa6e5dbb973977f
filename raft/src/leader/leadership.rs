//! Handover of leadership and of the sole vote, before a sleep or shutdown, or when the disk hangs.
//!
//! A leader whose disk hangs still sends heartbeats, but applies nothing (decision 15), so no write
//! would be answered. The sole vote moves in one change, never through a pair of voters of which
//! one is about to sleep.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::NodeId;
use nexus_domain::command::Role;
use nexus_rt::next_aligned_tick;
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;

use crate::calls::reach::Intent;
use crate::core::Core;

/// The interval between checks whether a successor has caught up.
const SUCCESSOR_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The interval between checks whether the disk responds.
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Notices when the log's disk hangs, and then hands leadership over.
///
/// Raft would keep this leader, because the followers' disks are a majority and entries still
/// commit. But this node applies only entries that are on its own disk, so it would answer no
/// write.
pub(crate) async fn watch_disk(core: Arc<Core>) {
    loop {
        tokio::time::sleep_until(next_aligned_tick(DISK_CHECK_INTERVAL)).await;
        let timeout = core.profile().failover;
        let hangs = core.log.flusher().busy_for().is_some_and(|busy| busy >= timeout);
        let changed =
            core.disk_hangs.send_if_modified(|hung| std::mem::replace(hung, hangs) != hangs);
        if changed && hangs {
            tracing::error!("log: the disk has not responded for {} ms", timeout.as_millis());
        } else if changed {
            tracing::info!("log: the disk responds again");
        }
        if hangs
            && core.leads()
            && let Some(to) = core.successor()
        {
            tracing::warn!(to = to.0, "leadership: handed over, because the disk hangs");
            core.hand_over(to, timeout).await;
        }
    }
}

impl Core {
    /// Returns the most up-to-date voter among those that acknowledged recently.
    pub(crate) fn successor(&self) -> Option<NodeId> {
        let heard = self.acknowledged_within(self.profile().silence_timeout);
        let voters = self.voters();
        let others = voters.into_iter().filter(|id| *id != self.node);
        let up = others.filter(|id| heard.get(id).is_some_and(|heard| *heard));
        up.min_by_key(|id| self.lag(*id).unwrap_or(u64::MAX))
    }

    /// Hands over leadership and the sole vote, if this node has them and is on no trip.
    pub(crate) async fn step_down(&self, timeout: Duration) {
        if self.leads() && self.voters() == [self.node] && self.own_trip().is_none() {
            self.transfer_sole_vote(timeout).await;
        }
        // A transfer cannot be withdrawn, and is useless while every quorum needs this node.
        if !self.leads() || self.is_sole_voter_of_a_set() {
            return;
        }
        let voters = self.voters();
        // A sole voter has just confirmed that it stays online.
        let confirmed =
            if voters.len() > 1 { self.find_successor(voters, timeout / 4).await } else { None };
        if let Some(to) = confirmed.or_else(|| self.successor()) {
            let handed = self.hand_over(to, timeout).await;
            tracing::info!(handed, "leadership: handed over");
        }
    }

    /// Returns whether this node is the only voter, on either side of a change that is under way.
    fn is_sole_voter_of_a_set(&self) -> bool {
        let metrics = self.raft().server_metrics();
        let membership = metrics.borrow_watched().membership_config.clone();
        let sets = membership.membership().get_joint_config();
        sets.iter().any(|set| set.len() == 1 && set.contains(&self.node))
    }

    /// Gives the only vote to a member that keeps up, so that the remaining machine can continue
    /// alone. Does nothing if there is no such member.
    async fn transfer_sole_vote(&self, timeout: Duration) {
        let members = self.state.view(|view| nexus_domain::cluster::members(view));
        let mut members = members.unwrap_or_default();
        members.retain(|member| member.role != Role::Learner);
        let may_vote: Vec<NodeId> = members.iter().map(|member| member.id).collect();
        let passing = async {
            // The lock excludes other membership changes.
            let _guard = self.membership.lock().await;
            let Some(to) = self.find_successor(may_vote, timeout / 2).await else {
                tracing::info!("membership: no other machine could take the vote");
                return;
            };
            // A single joint change: never a pair of voters of which one sleeps.
            let change = ChangeMembers::ReplaceAllVoters([to].into());
            match self.raft().change_membership(change, true).await {
                Ok(_) => tracing::info!(to = to.0, "membership: the vote was passed on"),
                Err(error) => tracing::warn!(to = to.0, "membership: the vote stays here: {error}"),
            }
        };
        if tokio::time::timeout(timeout, passing).await.is_err() {
            tracing::warn!("membership: the vote could not be passed on in time");
        }
    }

    /// Asks the other candidates concurrently, and returns the first that can take over.
    async fn find_successor(&self, candidates: Vec<NodeId>, timeout: Duration) -> Option<NodeId> {
        let last = self.raft().metrics().borrow_watched().last_log_index.unwrap_or(0);
        let mut asking: FuturesUnordered<_> = candidates
            .into_iter()
            .filter(|node| *node != self.node)
            .map(|node| async move { self.can_take_over(node, last).await.then_some(node) })
            .collect();
        let first = async {
            loop {
                if let Some(node) = asking.next().await? {
                    return Some(node);
                }
            }
        };
        tokio::time::timeout(timeout, first).await.ok().flatten()
    }

    /// Waits until a member has stored the log up to `index`. Returns false if it goes offline.
    ///
    /// The member must confirm that it stays online: a membership change that it does not store
    /// would leave two voters, and neither machine could continue alone.
    async fn can_take_over(&self, node: NodeId, index: u64) -> bool {
        let heard = self.acknowledged_within(self.profile().silence_timeout);
        loop {
            match self.ask_intent(node).await {
                Intent::Stays if self.matched(node) >= Some(index) => return true,
                // A member that has just reconnected gets a moment to catch up.
                Intent::Stays => self.reconnects.record_contact(node),
                Intent::Unknown if heard.get(&node) == Some(&true) => {}
                Intent::Unknown | Intent::Leaves => return false,
            }
            tokio::time::sleep(SUCCESSOR_POLL_INTERVAL).await;
        }
    }

    /// Hands leadership to another voter, and returns whether it took over in time.
    pub(crate) async fn hand_over(&self, to: NodeId, timeout: Duration) -> bool {
        let raft = self.raft();
        let handing = async {
            if let Err(error) = raft.trigger().transfer_leader(to).await {
                tracing::warn!("leadership: cannot be handed over: {error}");
                return false;
            }
            self.leader_change(Some(self.node), timeout).await;
            !self.leads()
        };
        tokio::time::timeout(timeout, handing).await.unwrap_or(false)
    }
}
