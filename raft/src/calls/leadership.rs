//! Hands leadership over, before a sleep, a shutdown or a removal, or when the disk hangs.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::NodeId;
use openraft::async_runtime::WatchReceiver as _;

use super::reach::Intent;
use crate::core::Core;

/// The interval between checks whether a successor has caught up.
const SUCCESSOR_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Core {
    /// Returns the most up-to-date voter among those that acknowledged recently.
    pub(crate) fn successor(&self) -> Option<NodeId> {
        let heard = self.acknowledged_within(self.profile().silence_timeout);
        let voters = self.voters();
        let others = voters.into_iter().filter(|id| *id != self.node);
        let up = others.filter(|id| heard.get(id).is_some_and(|heard| *heard));
        up.min_by_key(|id| self.lag(*id).unwrap_or(u64::MAX))
    }

    /// Hands over leadership, if this node has it. If the others need this node's vote, it first
    /// gives one of them the only vote.
    pub(crate) async fn step_down(&self, timeout: Duration) {
        self.continue_without(self.node, timeout).await;

        // A transfer cannot be withdrawn, and is useless while every quorum needs this node.
        if !self.leads() || self.is_sole_voter_of_a_set() {
            return;
        }

        let voters = self.voters();
        // With one voter, that voter is the successor, and has just confirmed that it stays online.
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

    /// Asks the other candidates concurrently, and returns the first that can take over.
    pub(crate) async fn find_successor(
        &self,
        candidates: Vec<NodeId>,
        timeout: Duration,
    ) -> Option<NodeId> {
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
                Intent::Stays => self.followers.record_contact(node),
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
