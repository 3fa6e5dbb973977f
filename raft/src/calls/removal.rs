//! The safety check for removing a member: the remaining members must keep a quorum.
//!
//! A removed member is disconnected at once, but its vote counts until the planner has taken it out
//! of Raft's membership. A second removal before that, or one while another voter is down, can lose
//! the quorum permanently. So the leader appends a removal only if the remaining responsive voters
//! are a majority of every voter set, and no other removal or membership change is in progress.
//!
//! If the others need the vote of a member that is online, one of them first gets the only vote.
//!
//! The leader also checks that a lost member is silent. The state cannot tell, because it records
//! no absence while two histories conflict.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::{NodeId, Rejection, senders};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, TokioInstant};
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::core::Core;
use crate::core::condition::LeaveStage;

/// The maximum wait for a removal to become safe. The planner needs milliseconds for an earlier
/// removal, and a new leader needs a few heartbeats to hear from the voters.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The silence after which a member may be removed as lost. It is below [`REMOVAL_TIMEOUT`].
const LOST_SILENCE: Duration = Duration::from_millis(1_500);
/// The interval between safety checks while a removal waits.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The interval between checks whether the other members refuse this one.
const REFUSAL_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A request to remove a member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Removal {
    pub(crate) node: NodeId,
    /// The member that asks.
    pub(crate) by: NodeId,
    /// True if the member is said to be gone for good.
    pub(crate) is_lost: bool,
}

/// The inputs of the safety check.
#[derive(Debug, Default)]
struct RemovalInput {
    /// Raft's voters; two sets while a change is under way.
    voters: Vec<BTreeSet<NodeId>>,
    /// The voters that the state records; it may lag behind Raft.
    recorded: Vec<NodeId>,
    /// The members that the state records.
    members: BTreeSet<NodeId>,
    /// The members that have answered the leader since the removal was requested.
    answering: BTreeSet<NodeId>,
}

/// A condition that blocks a removal.
#[derive(Debug, PartialEq, Eq)]
enum Obstacle {
    /// The set of voters is about to change.
    Unsettled,
    /// These voters would be needed, but do not answer.
    Silent(Vec<NodeId>),
}

impl RemovalInput {
    /// Returns the condition that blocks the removal of `node`, if any.
    fn obstacle(&self, node: NodeId) -> Option<Obstacle> {
        let votes = self.voters.iter().any(|set| set.contains(&node));
        let is_only_voter = self.voters == [BTreeSet::from([node])] && self.recorded == [node];
        // The state machine would refuse, until the leader has recorded where the vote went.
        if !votes && self.recorded == [node] {
            return Some(Obstacle::Unsettled);
        }
        // The state machine itself refuses to remove a non-member, the last member or the only
        // voter.
        if !votes || !self.members.contains(&node) || self.members.len() == 1 || is_only_voter {
            return None;
        }
        self.voters.iter().find_map(|set| self.obstacle_in(set, node))
    }

    /// Checks that the voters of one set who stay and answer are a majority of the whole set.
    fn obstacle_in(&self, set: &BTreeSet<NodeId>, node: NodeId) -> Option<Obstacle> {
        let majority = set.len() / 2 + 1;
        let staying = set.intersection(&self.members).copied().filter(|id| *id != node);
        let (answering, silent): (Vec<NodeId>, Vec<NodeId>) =
            staying.partition(|id| self.answering.contains(id));
        if answering.len() >= majority {
            return None;
        }
        let is_settled = set.is_subset(&self.members) && !silent.is_empty();
        Some(if is_settled { Obstacle::Silent(silent) } else { Obstacle::Unsettled })
    }
}

impl Core {
    /// Waits until a member may be removed.
    ///
    /// Until the guard is dropped, no other member is removed, and Raft's membership does not
    /// change. It has to be held until the removal is applied.
    ///
    /// # Errors
    /// Returns a rejection that names the obstacle. Fails immediately if this node is not the
    /// leader.
    pub(crate) async fn permit_removal(
        &self,
        removal: Removal,
    ) -> Result<OwnedMutexGuard<()>, Rejection> {
        let Removal { node, is_lost, .. } = removal;
        let may_take_vote = self.may_take_vote(removal);
        if may_take_vote && node == self.node {
            self.give_up_vote().await;
        }

        // Only answers to heartbeats that are sent from now on count, so one is sent at once.
        let begun = TokioInstant::now();
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        if let Err(error) = self.raft().trigger().heartbeat().await {
            tracing::debug!("removal: {error}");
        }
        loop {
            let guard = tokio::time::timeout_at(deadline, self.membership.lock_owned());
            let Ok(guard) = guard.await else { return Err(unsettled(node)) };

            // Under the same lock, or the planner would give the member its vote back.
            if may_take_vote && node != self.node {
                let taking = self.continue_without_locked(node, REMOVAL_TIMEOUT);
                tokio::time::timeout_at(deadline, taking).await.ok();
            }

            let is_online = || is_lost.then(|| self.refuse_if_online(node, begun))?;
            match self.obstacle(node, begun).or_else(is_online) {
                None => return Ok(guard),
                Some(rejection) if !self.leads() || Instant::now() >= deadline => {
                    return Err(rejection);
                }
                Some(_) => {}
            }

            // The planner needs the lock to finish the earlier change.
            drop(guard);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until another member refuses this node, because it is no longer a member.
    pub(crate) async fn refused_as_removed(self: &Arc<Self>) {
        loop {
            tokio::time::sleep(REFUSAL_POLL_INTERVAL).await;
            if self.status().await.is_removed {
                return;
            }
        }
    }

    /// Returns whether a removal may change the voters before the state machine has judged it.
    fn may_take_vote(&self, Removal { node, by, is_lost }: Removal) -> bool {
        let timeout = self.profile().silence_timeout;
        let is_online = self.silence_of(node).is_some_and(|silence| silence < timeout);
        let (_tick, at) = self.stamp();
        let is_allowed = self.state.view(|view| senders::may_remove(view, node, by, at));
        !is_lost && is_online && is_allowed.unwrap_or(false) && self.leads_quorum()
    }

    /// Prepares this leader's own removal: if the others need its vote, gives one of them the only
    /// vote, and steps down. The successor then writes the removal.
    async fn give_up_vote(&self) {
        self.condition.begin_leaving(LeaveStage::HandingOver);
        self.continue_without(self.node, REMOVAL_TIMEOUT).await;
        if self.voters().contains(&self.node) {
            self.condition.end_leaving();
        } else {
            self.step_down(REMOVAL_TIMEOUT).await;
        }
    }

    /// Returns a rejection if a supposedly lost member still answers, unless most machines have
    /// denied it access.
    fn refuse_if_online(&self, node: NodeId, begun: TokioInstant) -> Option<Rejection> {
        if self.silence_of(node).unwrap_or_else(|| begun.elapsed()) >= LOST_SILENCE {
            return None;
        }
        let name = self.state.view(|view| {
            let is_denied = senders::is_denied_by_most(view, node)?;
            let member = nexus_domain::cluster::member(view, node)?;
            if is_denied {
                return Ok(None);
            }
            Ok(member.map(|it| it.name))
        });
        Some(match name {
            Ok(name) => Rejection::Forbidden {
                what: format!(
                    "{0} is online, so it is not lost; ask its owner to remove it. If it was \
                     stolen, first run `nexus access deny {0}` on more than half of the machines, \
                     or leave it behind with `nexus recover`",
                    name?
                ),
            },
            Err(fault) => Rejection::Impossible { what: fault.to_string() },
        })
    }

    /// Returns the rejection of a removal that could cost the quorum now.
    fn obstacle(&self, node: NodeId, begun: TokioInstant) -> Option<Rejection> {
        // Until its own first entry is applied, a leader may not know about the latest removal.
        if !self.leads() || !self.first_entry_applied() {
            return Some(unsettled(node));
        }

        let known = self.state.view(|view| {
            Ok((nexus_domain::cluster::members(view)?, nexus_domain::cluster::voters(view)?))
        });
        let (members, recorded) = match known {
            Ok(known) => known,
            Err(fault) => return Some(Rejection::Impossible { what: fault.to_string() }),
        };

        let metrics = self.raft().server_metrics();
        let voters =
            metrics.borrow_watched().membership_config.membership().get_joint_config().clone();
        let situation = RemovalInput {
            voters,
            recorded,
            members: members.iter().map(|member| member.id).collect(),
            answering: self.answering_since(begun),
        };

        Some(match situation.obstacle(node)? {
            Obstacle::Unsettled => unsettled(node),
            Obstacle::Silent(silent) => {
                let names = members.iter().filter(|member| silent.contains(&member.id));
                let names: Vec<&str> = names.map(|member| member.name.as_str()).collect();
                let what = format!(
                    "node {node}: its vote is needed while other voters are offline ({}); bring \
                     them online first, or remove those that are permanently lost",
                    names.join(", ")
                );
                Rejection::Conflict { what }
            }
        })
    }

    /// Returns this node and the members that acknowledged a heartbeat that it sent as leader after
    /// `begun`.
    fn answering_since(&self, begun: TokioInstant) -> BTreeSet<NodeId> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let heartbeats = metrics.heartbeat.iter().flatten();
        let answered =
            heartbeats.filter(|(_, sent)| sent.is_some_and(|at| at.into_inner() >= begun));
        answered.map(|(id, _)| *id).chain([self.node]).collect()
    }
}

fn unsettled(node: NodeId) -> Rejection {
    let what = format!(
        "node {node}: cannot be removed before the last removal or change of voters is finished; \
         try again in a moment"
    );
    Rejection::Busy { what }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn situation(voters: &[&[u64]], members: &[u64], answering: &[u64]) -> RemovalInput {
        RemovalInput {
            voters: voters.iter().map(|set| set.iter().copied().map(NodeId).collect()).collect(),
            recorded: voters.last().unwrap().iter().copied().map(NodeId).collect(),
            members: members.iter().copied().map(NodeId).collect(),
            answering: answering.iter().copied().map(NodeId).collect(),
        }
    }

    #[test]
    fn remaining_voters_must_form_a_responsive_majority() {
        let silent =
            |nodes: &[u64]| Some(Obstacle::Silent(nodes.iter().copied().map(NodeId).collect()));
        let unsettled = Some(Obstacle::Unsettled);
        for (what, situation, node, expected) in [
            ("one of three", situation(&[&[1, 2, 3]], &[1, 2, 3], &[1, 2, 3]), 2, None),
            ("the leader", situation(&[&[1, 2, 3]], &[1, 2, 3], &[1, 2, 3]), 1, None),
            ("one that is down", situation(&[&[1, 2, 3]], &[1, 2, 3], &[1, 3]), 2, None),
            (
                "beside one that is down",
                situation(&[&[1, 2, 3]], &[1, 2, 3], &[1, 3]),
                3,
                silent(&[2]),
            ),
            ("right after another one", situation(&[&[1, 2, 3]], &[1, 3], &[1, 3]), 3, unsettled),
            ("the same once more", situation(&[&[1, 2, 3]], &[1, 3], &[1, 3]), 2, None),
            ("a learner", situation(&[&[1, 2, 3]], &[1, 2, 3, 4], &[1]), 4, None),
            ("after the change", situation(&[&[1]], &[1, 3], &[1, 3]), 3, None),
            ("the only voter", situation(&[&[1]], &[1, 3], &[1, 3]), 1, None),
            ("the last member", situation(&[&[1]], &[1], &[1]), 1, None),
        ] {
            assert_eq!(situation.obstacle(NodeId(node)), expected, "{what}");
        }
        // Both sets of a change that is under way count.
        let changing = situation(&[&[1, 2, 3], &[1]], &[1, 3], &[1, 3]);
        assert_eq!(changing.obstacle(NodeId(3)), Some(Obstacle::Unsettled));
        let growing = situation(&[&[1], &[1, 2, 3]], &[1, 2, 3], &[1, 2]);
        assert_eq!(growing.obstacle(NodeId(2)), silent(&[3]));
        // The state does not record it as the only voter yet, and would allow the removal.
        let unrecorded = RemovalInput {
            recorded: [1, 2, 3].map(NodeId).into(),
            ..situation(&[&[1]], &[1, 3], &[1, 3])
        };
        assert_eq!(unrecorded.obstacle(NodeId(1)), Some(Obstacle::Unsettled));
        // The state still records the member that has just given its vote away.
        let passed_on =
            RemovalInput { recorded: vec![NodeId(1)], ..situation(&[&[3]], &[1, 3], &[1, 3]) };
        assert_eq!(passed_on.obstacle(NodeId(1)), Some(Obstacle::Unsettled));
    }
}
