//! Finding and calling the leader, using what this node and other members know.
//!
//! `transport/detour.rs` chooses the route of a call. A call is never resent on a timer (decision
//! 107). Pings distinguish a dead leader from a slow one.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::NodeId;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::Instant;

use crate::core::Core;
use crate::messages::{Answer, Call, failed};
use crate::peers::conflicts::Finding;
use crate::peers::reachability::{Leader, Search};
use crate::transport::{CallError, Lane, Refusal, code};
use crate::wire::{decode, encode};

/// The number of members asked for the leader at once: all voters, and some others in turn.
const ASKED_MAX: usize = 8;
/// The maximum attempts of a call to the leader, including those that follow a redirect.
const ATTEMPTS_MAX: usize = 4;

/// The timeout for a member to confirm that it is not about to leave.
const LEAVING_CHECK_TIMEOUT: Duration = Duration::from_millis(300);

/// A call to a presumed leader that got no answer.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub(crate) struct NoAnswer {
    /// True if the call may have been handled anyway.
    pub(crate) sent: bool,
    cause: NoAnswerCause,
}

/// The reason for a [`NoAnswer`].
#[derive(Debug, thiserror::Error)]
enum NoAnswerCause {
    /// This node stopped waiting, because it learned of another leader.
    #[error("the leader has changed")]
    Replaced,
    #[error("the leader runs another version of nexus")]
    OtherVersion,
    #[error(transparent)]
    Call(CallError),
}

/// A failure to find the leader and get its answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AskLeaderError {
    #[error("no leader is known")]
    NoLeader,
    #[error("this node is the leader")]
    ThisNodeLeads,
    /// The member that was asked does not lead.
    #[error("the leader has just changed")]
    Redirected,
    /// The leader's own text for a call that failed there.
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    NoAnswer(NoAnswer),
}

/// A member's answer to the question whether it stays online.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    Stays,
    /// The member is about to stop or sleep, or is in a dark wake.
    Leaves,
    /// The member did not answer in time.
    Unknown,
}

impl Core {
    /// Calls a member on the rpc lane, and records its reachability.
    ///
    /// # Errors
    /// Returns the transport's error. An undecodable answer becomes `Answer::Failed`.
    pub(crate) async fn ask(
        &self,
        node: NodeId,
        call: &Call,
        timeout: Duration,
    ) -> Result<Answer, CallError> {
        if node == self.node {
            // This node would refuse itself, which would look like a refusal by another member.
            let cause = "it is the local node".to_owned();
            return Err(CallError::Unreachable { node, cause });
        }

        let answered = self.transport.call(node, Lane::Rpc, encode(call), timeout).await;
        match &answered {
            // A member that answers has accepted this node, so earlier refusals are over.
            Ok(_) => {
                self.reach.answered(node);
                self.reach.clear_refusal();
                for finding in [Finding::OutdatedHere, Finding::Recovered, Finding::Separated] {
                    self.conflicts().clear(node, finding);
                }
            }
            Err(CallError::Refused { code: code::MOVED_ON, .. }) => self.record_moved_on(node),
            Err(CallError::Refused { text, code, sent, .. }) if !sent || *code >= code::OWNER => {
                if *sent {
                    self.conflicts().record_refusal(node, *code);
                }
                // A dial also fails with this node's own refusal of the other's history.
                if Finding::of_refusal(*code).is_none() || self.conflicts().is_outdated() {
                    let refusal = Refusal::new(*code, text.as_str());
                    self.reach.record_refusal(refusal, Instant::now());
                }
            }
            Err(_) => {}
        }

        answered.map(|bytes| {
            decode(&bytes).unwrap_or_else(|error| {
                failed(format!("the answer of node {node} cannot be read: {error}"))
            })
        })
    }

    /// Records that a member has founded another cluster. That blocks this node's writes only if
    /// this machine trusts the member.
    fn record_moved_on(&self, node: NodeId) {
        if self.conflicts().moved_on().contains(&node) {
            return;
        }
        tracing::warn!(node = node.0, "a member has founded another cluster");

        let trusts = self.state.view(|view| nexus_domain::consent::trusts(view, self.node, node));
        let finding = if trusts.unwrap_or(true) { Finding::Recovered } else { Finding::Separated };
        self.conflicts().record(node, finding);
    }

    /// Finds the leader and calls it.
    ///
    /// # Errors
    /// Returns the reason if no leader answered, or if this node is the leader.
    pub(crate) async fn ask_leader(
        &self,
        call: &Call,
        timeout: Duration,
    ) -> Result<Answer, AskLeaderError> {
        let mut suggested = None;
        let mut last = AskLeaderError::NoLeader;
        for _ in 0..ATTEMPTS_MAX {
            let leader = match self.find_leader(suggested.take()).await {
                None => return Err(last),
                Some(Leader::ThisNode) => return Err(AskLeaderError::ThisNodeLeads),
                Some(Leader::Other(leader)) => leader,
            };

            match self.ask_leader_at(leader, call, timeout).await {
                Ok(Answer::NotLeader { leader, maybe_written }) => {
                    suggested = (leader > NodeId(0) && leader != self.node).then_some(leader);
                    last = AskLeaderError::Redirected;
                    if maybe_written && !is_repeatable(call) {
                        return Err(last);
                    }
                }
                Ok(Answer::Failed { text, .. }) => return Err(AskLeaderError::Failed(text)),
                Ok(answer) => return Ok(answer),
                Err(error) => {
                    let sent = error.sent;
                    last = AskLeaderError::NoAnswer(error);
                    if sent && !is_repeatable(call) {
                        return Err(last);
                    }
                }
            }
        }
        Err(last)
    }

    /// Calls a presumed leader, and gives up if it stops responding or is replaced.
    ///
    /// # Errors
    /// Returns the reason for the missing answer, and whether the call may have been handled.
    pub(crate) async fn ask_leader_at(
        &self,
        leader: NodeId,
        call: &Call,
        timeout: Duration,
    ) -> Result<Answer, NoAnswer> {
        let silence = self.profile().silence_timeout;
        // A leader without a recent sign of life is pinged first. If the ping fails, the call was
        // certainly not sent, and a write can report that nothing was written.
        let is_alive = if is_repeatable(call) {
            self.reach.seen_within(leader, silence)
        } else {
            // For a call that must not be repeated, only an answer counts: incoming heartbeats do
            // not prove that this node can reach the leader.
            self.reach.has_answered(leader, silence)
        };
        if !is_alive {
            let answered = tokio::select! {
                biased;
                answered = self.ping(leader, (silence / 2).min(timeout)) => answered,
                () = self.leader_replaced(leader) => {
                    return Err(NoAnswer { sent: false, cause: NoAnswerCause::Replaced });
                }
            };
            if let Err(error) = answered {
                self.record_failed_call(leader, &error);
                return Err(NoAnswer { sent: false, cause: NoAnswerCause::Call(error) });
            }
        }

        // The leader has connected by now, so its version is known.
        if call.needs_same_rules() && self.peers.versions().differs(leader) {
            return Err(NoAnswer { sent: false, cause: NoAnswerCause::OtherVersion });
        }

        // From here on, the call may have been handled even if no answer arrives.
        let answered = tokio::select! {
            biased;
            answered = self.ask(leader, call, timeout) => answered,
            () = self.leader_replaced(leader) => {
                return Err(NoAnswer { sent: true, cause: NoAnswerCause::Replaced });
            }
            () = self.wait_for_silence(leader) => {
                Err(CallError::TimedOut { node: leader, sent: true })
            }
        };
        answered.map_err(|error| {
            self.record_failed_call(leader, &error);
            NoAnswer { sent: !error.certainly_not_sent(), cause: NoAnswerCause::Call(error) }
        })
    }

    /// Pings a member. Concurrent callers share one ping.
    async fn ping(&self, node: NodeId, timeout: Duration) -> Result<(), CallError> {
        let begun = Instant::now();
        loop {
            let left = timeout.saturating_sub(begun.elapsed());
            if self.reach.last_answer(node).is_some_and(|at| at >= begun) {
                return Ok(());
            }
            if left.is_zero() {
                return Err(CallError::TimedOut { node, sent: false });
            }

            // If another caller's ping is in flight, its answer shows up in `last_answer`.
            if let Some(_pinging) = self.reach.begin_ping(node) {
                return self.ask(node, &Call::Ping, left).await.map(drop);
            }
            tokio::time::sleep(left.min(timeout / 16)).await;
        }
    }

    /// Asks a member whether it stays online, with the short timeout that a handover needs.
    pub(crate) async fn ask_intent(&self, node: NodeId) -> Intent {
        self.ask_intent_within(node, LEAVING_CHECK_TIMEOUT).await
    }

    /// Asks a member whether it stays online.
    ///
    /// A leader's heartbeat lane is already connected, which saves the two round trips of a dial.
    pub(crate) async fn ask_intent_within(&self, node: NodeId, timeout: Duration) -> Intent {
        for lane in [Lane::Heartbeat, Lane::Rpc] {
            let call = self.transport.call(node, lane, encode(&Call::Ping), timeout);
            match call.await.ok().and_then(|bytes| decode::<Answer>(&bytes).ok()) {
                Some(Answer::Pong { .. }) => return Intent::Stays,
                Some(Answer::Failed { retryable: true, .. }) => return Intent::Leaves,
                // Early releases answer only on the rpc lane, and a waiting leader yields to them.
                Some(_) => {}
                None => break,
            }
        }
        Intent::Unknown
    }

    /// Marks the leader as lost if a failed call shows that it is unreachable.
    fn record_failed_call(&self, leader: NodeId, error: &CallError) {
        tracing::debug!(leader = leader.0, "{error}");
        let unreached = match error {
            CallError::Unreachable { .. } => true,
            // A node that is merely slow still answers pings.
            CallError::TimedOut { .. } => {
                !self.reach.has_answered(leader, self.profile().silence_timeout)
            }
            // A refusal is an answer, and a broken connection is dialled again by the next call.
            CallError::Refused { .. } | CallError::TooLarge { .. } | CallError::Broken { .. } => {
                false
            }
        };
        if unreached {
            self.reach.mark_lost(leader);
        }
    }

    /// Waits until a member has answered nothing, not even pings, for as long as a follower waits
    /// for a heartbeat.
    async fn wait_for_silence(&self, node: NodeId) {
        let begun = Instant::now();
        let timeout = self.profile().silence_timeout;
        loop {
            let since = self.reach.last_answer(node).map_or(begun, |at| at.max(begun));
            let left = timeout.saturating_sub(since.elapsed());
            if left.is_zero() {
                return;
            }

            // Half of the time has passed in silence. A ping tells a slow call from a dead member.
            if left <= timeout / 2
                && let Some(_pinging) = self.reach.begin_ping(node)
                && self.ask(node, &Call::Ping, left).await.is_ok()
            {
                continue;
            }
            tokio::time::sleep(left.min(timeout / 8)).await;
        }
    }

    /// Waits until this node learns that a node other than `leader` leads.
    ///
    /// The leader that this node currently knows is ignored: the caller may have better
    /// information.
    async fn leader_replaced(&self, leader: NodeId) {
        let mut metrics = self.raft().server_metrics();
        let before = metrics.borrow_and_update().current_leader;
        loop {
            let now = metrics.borrow_and_update().current_leader;
            if now != before && now.is_some_and(|now| now != leader) {
                return;
            }
            if metrics.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns the leader to ask; `suggested` is the one that another member named.
    pub(crate) async fn find_leader(&self, suggested: Option<NodeId>) -> Option<Leader> {
        let known = suggested.or_else(|| self.leader());
        // This node cannot serve as leader while its disk hangs.
        let serves = !self.condition.disk_hangs();
        match known {
            Some(leader) if leader == self.node && serves => return Some(Leader::ThisNode),
            Some(leader) if leader != self.node && self.reach.lost_leader() != known => {
                return Some(Leader::Other(leader));
            }
            // Raft still names a leader that has died: others may know a newer one.
            Some(_) | None => {}
        }

        // Ask the other members, unless Raft learns of a leader first.
        let found = tokio::select! {
            biased;
            found = self.shared_search() => found,
            () = self.leader_change(self.leader(), self.profile().silence_timeout) => None,
        };

        // Without better information, try the lost leader again. This node may also lead by now.
        let leader =
            found.or_else(|| suggested.or_else(|| self.leader()).map(|it| self.leader_at(it)));
        leader.filter(|leader| serves || *leader != Leader::ThisNode)
    }

    fn leader_at(&self, leader: NodeId) -> Leader {
        if leader == self.node { Leader::ThisNode } else { Leader::Other(leader) }
    }

    /// Runs [`Core::search_for_leader`] once for all concurrent callers.
    async fn shared_search(&self) -> Option<Leader> {
        loop {
            match self.reach.begin_search() {
                Search::Run(done) => {
                    let found = self.search_for_leader().await;
                    done.send_replace(Some(found));
                    return found;
                }
                Search::Join(mut found) => {
                    // The caller that was searching may have given up. In that case the search
                    // restarts.
                    if let Ok(found) = found.wait_for(Option::is_some).await {
                        return found.flatten();
                    }
                }
            }
        }
    }

    /// Asks other members for the leader, and returns the first usable answer.
    async fn search_for_leader(&self) -> Option<Leader> {
        let timeout = self.profile().silence_timeout / 2;
        let asking = self
            .members_to_ask()
            .into_iter()
            .map(|node| async move { self.ask(node, &Call::Ping, timeout).await });
        let mut asking: FuturesUnordered<_> = asking.collect();
        while let Some(answer) = asking.next().await {
            let Ok(Answer::Pong { leader }) = answer else { continue };
            let is_new = leader > NodeId(0)
                && leader != self.node
                && self.reach.lost_leader() != Some(leader);
            if is_new {
                return Some(Leader::Other(leader));
            }
        }
        None
    }

    /// Returns the members to ask for the leader: the voters, and others in turn.
    fn members_to_ask(&self) -> Vec<NodeId> {
        let voters = self.voters();
        let (mut chosen, mut others): (Vec<NodeId>, Vec<NodeId>) =
            self.peers.others().into_iter().partition(|node| voters.contains(node));
        chosen.truncate(ASKED_MAX);

        // The other places go to members without a vote, to different ones in each search.
        let turn = self.reach.next_turn(ASKED_MAX);
        let begin = turn.checked_rem(others.len()).unwrap_or(0);
        others.rotate_left(begin);
        chosen.extend(others.into_iter().take(ASKED_MAX.saturating_sub(chosen.len())));
        chosen
    }

    /// Answers a ping. A leaving node answers with a failure, which [`Self::ask_intent`] reads as
    /// [`Intent::Leaves`].
    pub(crate) fn answer_ping(&self) -> Answer {
        if self.condition.is_leaving() {
            return failed("this node is about to stop or to sleep");
        }
        Answer::Pong { leader: self.leader().unwrap_or(NodeId(0)) }
    }

    /// Returns whether this node leads, or has received an append within the failover time.
    pub(crate) fn has_leader_contact(&self) -> bool {
        self.leads() || self.reach.leader_seen_within(self.profile().failover)
    }

    /// Returns whether a leader with a quorum was active a moment ago, as far as this node knows.
    pub(crate) fn has_live_quorum(&self) -> bool {
        if self.leads() {
            return self.leads_quorum();
        }
        self.reach.leader_seen_within(self.profile().failover)
    }
}

/// Returns whether a call may be sent again although it may have been handled. A join may not,
/// because wrong secrets are counted.
fn is_repeatable(call: &Call) -> bool {
    !matches!(call, Call::Admit(_))
}
