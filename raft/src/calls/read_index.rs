//! The leader's part of a read: its read index, and the proof that no later leader was elected.
//!
//! openraft proves that with a heartbeat to every member, through each member's Raft task. A
//! *settled* leader only reads the durable votes of a majority, which costs much less:
//!
//! - For its own rounds, it asks as many voters as it needs (`Call::DurableVote`), first those that
//!   answered last time. It asks the others if one of them fails or is slow.
//! - A follower sends its vote with its request. If the two are a majority, no other call is made.
//!
//! A leader is settled if it has committed an entry of its own, and is a voter of a membership that
//! is committed and not joint. Every other leader uses openraft's round. So does a leader that
//! gets no majority.
//!
//! # Why such a read is linearizable
//!
//! Let T be the start of the round. After T, the leader takes its vote, membership and commit index
//! from one state of Raft's task. Also after T, a majority is seen to have voted for this leader.
//!
//! 1. Suppose that later leaders were elected before T, and take the one that was elected first.
//!    "Later" compares term and node id, as votes do, because one term can have two leaders.
//! 2. Its log has all entries that this leader has committed, among them the membership and an
//!    entry of this leader. Whatever follows them is from this leader too, which has written no
//!    newer membership. So a majority of this same membership elected it.
//! 3. A voter stores its vote before it grants it, and a vote never goes back. A leader transfer is
//!    an election like any other. The two majorities share a voter, which therefore cannot have
//!    named this leader after T. So there was no later leader at T.
//! 4. Every entry that any node had applied at T was thus committed by this leader or an earlier
//!    one. The commit index covers both, because it is at an entry of this leader.
//!
//! The argument uses no clock, and T is also the time that `asOf` reports for the round. The index
//! is the one that openraft's round returns, and the reader waits until it is *applied*. So a read
//! never shows an entry that is held for its second copy.

use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::NodeId;
use nexus_rt::KnownBug;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{RaftState, ReadPolicy, ServerState};
use tokio::sync::oneshot;

use crate::calls::reach::AskLeaderError;
use crate::core::Core;
use crate::messages::{Answer, Call, failed};
use crate::transport::Lane;
use crate::types::{LeaderId, TypeConfig, Vote};
use crate::wire::{WireVote, decode, encode};

/// The time after which the remaining voters are asked too.
const SLOW_ANSWER: Duration = Duration::from_millis(10);
/// The time for which only openraft's rounds are used after the votes gave no majority.
const FALLBACK_DURATION: Duration = Duration::from_secs(1);

/// A round that has not confirmed a read index.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error("another member has writes that this node lacks")]
    Conflict,
    /// openraft's round has failed on this node.
    #[error(transparent)]
    Raft(#[from] Box<RaftError<TypeConfig, LinearizableReadError<TypeConfig>>>),
    #[error(transparent)]
    Leader(#[from] AskLeaderError),
    #[error("the leader sent an unexpected answer")]
    UnexpectedAnswer,
    #[error("no answer in time")]
    TimedOut,
}

/// The state of a settled leader at one moment.
#[derive(Debug)]
struct Settled {
    leader: LeaderId,
    commit: u64,
    other_voters: Vec<NodeId>,
}

impl Settled {
    /// Returns `None` unless `node` is a settled leader in this state.
    fn new(node: NodeId, state: &RaftState<TypeConfig>) -> Option<Self> {
        let leader = state.vote_ref().leader_id;
        let commit = *state.local_committed()?;
        let membership = state.membership_state.effective();
        let [voters] = membership.get_joint_config().as_slice() else { return None };

        let is_settled = state.server_state == ServerState::Leader
            && leader.node_id == node
            && commit.leader_id == leader
            && *membership.log_id() <= Some(commit)
            && voters.contains(&node);
        let other_voters = voters.iter().copied().filter(|voter| *voter != node).collect();
        is_settled.then_some(Self { leader, commit: commit.index, other_voters })
    }

    /// Returns the number of other voters that make a majority with the leader.
    fn votes_needed(&self) -> usize {
        self.other_voters.len().div_ceil(2)
    }

    /// Returns whether a vote is for this leader.
    fn is_chosen_by(&self, vote: WireVote) -> bool {
        Vote::from(vote).leader_id == self.leader
    }
}

impl Core {
    /// Confirms this node's leadership with a quorum, and returns its read index.
    ///
    /// # Errors
    /// Fails if this node does not lead, or no quorum confirms that in time.
    pub(super) async fn leader_read_index(&self) -> Result<u64, RoundError> {
        if KnownBug::ReadWithoutQuorum.is_on() {
            return Ok(self.applied());
        }
        if self.conflicts().blocks_writes() {
            return Err(RoundError::Conflict);
        }

        // The durable votes are the cheap proof. openraft's round covers every other case.
        if let Some(index) = self.read_index_from_votes().await {
            return Ok(index);
        }
        let linearizer = self.raft().get_read_linearizer(ReadPolicy::ReadIndex).await;
        let linearizer = linearizer.map_err(Box::new)?;
        Ok(linearizer.read_log_id().index())
    }

    /// Answers a member's request for a read index. `vote` is the member's durable vote.
    pub(crate) async fn answer_read_index(
        self: &std::sync::Arc<Self>,
        from: NodeId,
        vote: Option<WireVote>,
    ) -> Answer {
        if !self.leads() || self.conflicts().blocks_writes() {
            return failed("this node is not the leader");
        }

        let index = match self.read_index_from_vote(from, vote).await {
            Some(index) => index,
            // Joins this node's own rounds, so that many members cost only one confirmation.
            None => match self.join_round().await {
                Ok(round) => round.index,
                Err(()) => return failed("no quorum has confirmed this leader"),
            },
        };

        // The member's read waits until the index is applied there, so the member must learn of the
        // commit without delay.
        self.followers.send_commit_now(from);
        Answer::ReadIndex { index }
    }

    /// Returns the vote that is on this node's disk.
    pub(crate) fn durable_vote(&self) -> Option<WireVote> {
        self.log.vote().map(Into::into)
    }

    /// Returns the read index for a member whose own vote completes this leader's majority.
    async fn read_index_from_vote(&self, from: NodeId, vote: Option<WireVote>) -> Option<u64> {
        let vote = vote?;
        let settled = self.settled().await?;
        let is_majority = settled.votes_needed() <= 1
            && settled.other_voters.contains(&from)
            && settled.is_chosen_by(vote);
        is_majority.then_some(settled.commit)
    }

    /// Returns the read index if this is a settled leader, and a majority's votes confirm it.
    pub(crate) async fn read_index_from_votes(&self) -> Option<u64> {
        if self.rounds.lacked_majority_within(FALLBACK_DURATION) {
            return None;
        }
        let settled = self.settled().await?;
        let Some(voters) = self.collect_votes(&settled).await else {
            self.rounds.record_no_majority();
            return None;
        };
        self.rounds.record_majority(voters);
        Some(settled.commit)
    }

    /// Asks Raft's task for its state. Its metrics would not do: they can lag behind a commit that
    /// a follower has already applied.
    async fn settled(&self) -> Option<Settled> {
        let node = self.node;
        let (done, settled) = oneshot::channel();
        let request = move |state: &RaftState<TypeConfig>| {
            // The round may have timed out.
            let _gone = done.send(Settled::new(node, state));
        };
        self.raft().external_request(request).await.ok()?;
        settled.await.ok()?
    }

    /// Returns other voters that make a majority for this leader, or `None` if there are too few.
    async fn collect_votes(&self, settled: &Settled) -> Option<Vec<NodeId>> {
        // Only as many voters as needed are asked at first. The spare ones are all asked as soon as
        // one of those fails, or is slow.
        let needed = settled.votes_needed();
        let mut voters = settled.other_voters.clone();
        self.rounds.sort_preferred_first(&mut voters);
        let mut spare = voters.split_off(needed);

        let mut asking = FuturesUnordered::new();
        let mut confirmed = Vec::new();
        let mut slow = pin!(tokio::time::sleep(SLOW_ANSWER));
        while confirmed.len() < needed {
            for voter in std::mem::take(&mut voters) {
                asking.push(self.confirming_voter(voter, settled));
            }
            tokio::select! {
                biased;
                answer = asking.next() => match answer? {
                    Some(voter) => confirmed.push(voter),
                    None => voters.append(&mut spare),
                },
                () = &mut slow, if !spare.is_empty() => voters.append(&mut spare),
            }
        }
        Some(confirmed)
    }

    /// Asks a voter for its durable vote, and returns the voter if that vote is for this leader.
    async fn confirming_voter(&self, voter: NodeId, settled: &Settled) -> Option<NodeId> {
        let request = encode(&Call::DurableVote);
        let timeout = self.profile().heartbeat();
        // A leader keeps this lane open anyway.
        let answer = self.transport.call(voter, Lane::Heartbeat, request, timeout).await.ok()?;
        let Answer::DurableVote(vote) = decode::<Answer>(&answer).ok()? else { return None };
        settled.is_chosen_by(vote?).then_some(voter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settled(voters: u64) -> Settled {
        let leader = LeaderId { term: 3, node_id: NodeId(1) };
        Settled { leader, commit: 9, other_voters: (2..=voters).map(NodeId).collect() }
    }

    #[test]
    fn leader_and_needed_votes_are_a_majority() {
        let needed = [1, 2, 3, 4, 5].map(|voters| settled(voters).votes_needed());
        assert_eq!(needed, [0, 1, 1, 2, 2]);
    }

    #[test]
    fn vote_for_another_node_of_the_same_term_confirms_nothing() {
        let chosen = |term, node| settled(3).is_chosen_by(WireVote { term, node, committed: true });
        assert_eq!(
            [chosen(3, NodeId(1)), chosen(3, NodeId(2)), chosen(4, NodeId(1))],
            [true, false, false]
        );
    }
}
