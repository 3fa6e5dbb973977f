//! Handover of leadership and of the sole vote, before a shutdown or when this node's disk hangs.
//!
//! A leader whose disk hangs still sends heartbeats, but applies nothing (decision 15), so no write
//! would be answered. The sole vote moves in one change, never through a pair of voters of which
//! one is about to sleep.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_domain::command::Role;
use nexus_rt::next_aligned_tick;
use openraft::ChangeMembers;
use tokio::time::Instant;

use crate::core::Core;

/// The interval between checks whether a successor has caught up.
const SUCCESSOR_POLL_INTERVAL: Duration = Duration::from_millis(20);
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

    /// Gives the only vote, if this node has it, to a member that keeps up, so that the remaining
    /// machine can continue alone. Does nothing if there is no such member, or on timeout.
    pub(crate) async fn transfer_sole_vote(&self, timeout: Duration) {
        let passing = async {
            // The lock excludes other membership changes.
            let _guard = self.membership.lock().await;
            let Some(to) = self.find_successor(timeout / 2).await else {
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

    /// Returns the member that should have the only vote after this node.
    ///
    /// A member that has just reconnected gets a moment to catch up. It must first confirm that it
    /// stays online: a membership change that it does not store would leave two voters, and neither
    /// machine could continue alone.
    async fn find_successor(&self, timeout: Duration) -> Option<NodeId> {
        let members = self.state.view(|view| nexus_domain::cluster::members(view)).ok()?;
        let may_vote = members.iter().filter(|member| member.role != Role::Learner);
        let may_vote: Vec<NodeId> =
            may_vote.map(|member| member.id).filter(|id| *id != self.node).collect();
        let begun = Instant::now();
        let heard = self.acknowledged_within(self.profile().silence_timeout);
        let is_heard = |id: &NodeId| heard.get(id).is_some_and(|heard| *heard);
        let mut there: Vec<NodeId> = may_vote.iter().copied().filter(is_heard).collect();
        if there.is_empty() {
            there = self.staying_members(&may_vote).await;
        }
        while !there.is_empty() && begun.elapsed() < timeout {
            for node in there.iter().copied().filter(|node| self.lag(*node) == Some(0)) {
                if self.stays_online(node).await {
                    return Some(node);
                }
            }
            tokio::time::sleep(SUCCESSOR_POLL_INTERVAL).await;
        }
        None
    }

    /// Asks the nodes concurrently, and returns those that stay online.
    async fn staying_members(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let asking = nodes.iter().map(async |node| self.stays_online(*node).await.then_some(*node));
        futures::future::join_all(asking).await.into_iter().flatten().collect()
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
