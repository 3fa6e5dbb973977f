//! Proposing: from any node to the leader and back, with one request id for all retries.
//!
//! A write is applied, rejected, or has an unknown outcome. A write that was certainly not proposed
//! waits for a leader, and finally reports that there is none. A write that may have been proposed
//! is retried with the same id when an error ends the attempt or the leader changes, never on a
//! timer (decision 107). After the write timeout its outcome is *unknown*.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use nexus_domain::command::{ClusterCommand, Origin};
use nexus_domain::{
    Actor, Answered, Command, NodeId, Proposal, Rejection, Reply, RequestId, STATE_VERSION, Stamp,
    clock, codec,
};
use nexus_rt::{Backoff, KnownBug};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::calls::removal::Removal;
use crate::calls::request_ids::{expired_id_message, format_request_id, parse_request_id};
use crate::core::Core;
use crate::core::requests::OpenRequest;
use crate::messages::{Answer, WireOutcome, failed, failed_permanently};
use crate::peers::reachability::Leader;
use crate::store::is_disk_full;
use crate::types::{LogData, Outcome, TypeConfig, WriteError};

/// After this long without an answer, the outcome of a write is unknown.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The retry delay that a busy node suggests.
const BUSY_RETRY: Duration = Duration::from_millis(200);
/// The placeholder index of a proposal that the leader declined before it was in the log.
const DECLINED: u64 = 0;
/// The retry delay suggested when there is no quorum.
const NO_QUORUM_RETRY: Duration = Duration::from_secs(2);

/// A request to propose a command.
#[derive(Clone, Debug)]
pub struct Request {
    /// The caller.
    pub actor: Actor,
    /// The caller's own request id; without one, this node makes it.
    pub id: Option<String>,
    /// The command to apply.
    pub command: Command,
}

/// A proposal that was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The state machine's reply.
    pub reply: Reply,
    /// The log index. A read at or after it sees the effect.
    pub index: u64,
    /// True if this node has applied the entry.
    pub applied_here: bool,
    /// The request id.
    pub request: RequestId,
}

/// A proposal that failed, or whose outcome is unknown.
#[derive(Debug, thiserror::Error)]
pub enum ProposeError {
    /// The state machine refused it, and would do so on every node.
    #[error(transparent)]
    Rejected(Rejection),
    /// The write was certainly not proposed: no leader was found in time.
    #[error("no quorum: {missing}; nothing was written, try again in {} s", retry_after.as_secs())]
    NoQuorum {
        /// The missing members, and how to restore the quorum.
        missing: String,
        /// The suggested retry delay.
        retry_after: Duration,
    },
    /// The write may or may not have been applied.
    #[error(
        "outcome unknown: no response, but the write may have been applied: retry with request id \
         {request}, which never applies it twice{}",
        missing.as_deref().map(missing_text).unwrap_or_default()
    )]
    Unknown {
        /// The request id to retry with.
        request: String,
        /// If no leader with a quorum is known: the members that are missing or reject this node,
        /// and the fix. Retrying is pointless until then.
        missing: Option<String>,
    },
    /// The write may have been applied, so long ago that a retry could apply it twice.
    #[error(
        "a long sleep of this machine interrupted the call, so it may or may not have been done, \
         and its request id may have expired"
    )]
    Abandoned {
        /// The id of the request.
        request: String,
    },
    /// Too many writes are pending.
    #[error(
        "busy: too many writes are waiting on this node; try again in {} ms",
        retry_after.as_millis()
    )]
    Busy {
        /// The suggested retry delay.
        retry_after: Duration,
    },
    /// The command does not fit into a log entry.
    #[error("request: {text}")]
    TooLarge {
        /// The oversized value and its limit.
        text: String,
    },
    /// The node is stopping, or its machine is about to sleep.
    #[error("node: is about to stop or to sleep; use another node, or retry when this one is back")]
    Stopping,
    /// The disk is full, and the node stops. The outcome of this write is unknown.
    #[error(
        "the disk is full: this node stops; free space under its data folder and start it again, \
         then {}",
        after_restart(request)
    )]
    DiskFull {
        /// The id of the request.
        request: String,
    },
    /// The node has failed and is stopping.
    #[error("node: has stopped working: {0}")]
    Fatal(String),
}

fn missing_text(missing: &str) -> String {
    format!("; currently {missing}")
}

/// Returns advice on retrying a call after its node has restarted. Node-generated ids expire with
/// the boot, so only a caller-supplied id can be retried then.
fn after_restart(request: &str) -> String {
    if parse_request_id(request).is_some() {
        format!("check whether the call (request id {request}) was applied before you retry it")
    } else {
        format!("retry with request id {request}, which never applies it twice")
    }
}

/// The result of writing an entry through openraft.
type Written = Result<ClientWriteResponse<TypeConfig>, WriteError>;

/// The result of one attempt with one leader.
pub(super) enum Attempt {
    /// The entry was applied on the leader, where the state machine may have rejected it.
    Applied { index: u64, outcome: Result<Reply, Rejection> },
    /// The write was not proposed. Holds the leader, if the target knows it.
    NotLeader(Option<NodeId>),
    /// The entry may be in the log. Only a retry with the same request id can tell.
    MaybeWritten,
    /// Not written, because the leader does not allow it into the log now.
    Declined(Rejection),
    /// Not written, because the proposal is malformed or not allowed. A retry would not help.
    Refused(String),
    /// This node's Raft has stopped, perhaps after the write.
    Fatal(String),
}

impl Core {
    /// Proposes a command, and waits until it is applied on this node.
    ///
    /// # Errors
    /// See [`ProposeError`]. Only `Unknown`, `Abandoned` and `DiskFull` leave the outcome open.
    pub(crate) async fn propose(&self, request: Request) -> Result<Committed, ProposeError> {
        self.propose_until(request, u64::MAX).await
    }

    /// Like [`Self::propose`], but the command is not applied after `last_tick`.
    ///
    /// # Errors
    /// As for [`Self::propose`]. A command that arrives too late is rejected.
    pub(crate) async fn propose_until(
        &self,
        request: Request,
        last_tick: u64,
    ) -> Result<Committed, ProposeError> {
        // Just before a sleep, a caller's answer might not get out. The node's own writes are still
        // needed, to hand over its duties.
        let is_own = request.actor == Actor::Node;
        if self.condition.is_stopping() || (!is_own && self.condition.is_about_to_sleep()) {
            return Err(ProposeError::Stopping);
        }

        // The permits and the open id are held until this call returns, or its caller drops it.
        let busy = |_full| ProposeError::Busy { retry_after: BUSY_RETRY };
        let _slot = self.requests.reserve_slot().map_err(busy)?;
        let mut open = None;
        let this_node = self.peers.this_node();
        let id = match request.id {
            // An id that was reported with an unknown outcome comes back as it was given.
            Some(text) => self.parse_given_id(text)?,
            None => {
                let counter = open.insert(OpenRequest::new(&self.requests)).counter();
                RequestId::Node { node: self.node, boot: this_node.boot, counter }
            }
        };

        // `answered` lets the state forget the results of this node's earlier requests.
        let proposal = Proposal {
            version: STATE_VERSION,
            request: id.clone(),
            actor: request.actor,
            answered: Answered { boot: this_node.boot, below: self.requests.below() },
            not_after: last_tick,
            command: request.command,
        };

        // An entry that `apply` cannot decode would stop every node. Decoding checks the size
        // limits, so it is tried here first.
        let bytes: Bytes = codec::encode_proposal(&proposal).into();
        if let Err(error) = codec::decode_proposal(&bytes) {
            return Err(ProposeError::TooLarge { text: error.to_string() });
        }
        let _bytes = self.requests.reserve_bytes(bytes.len()).map_err(busy)?;

        let begun = Instant::now();
        metrics::counter!("nexus_proposals_total").increment(1);
        let result = {
            let driven = pin!(self.drive(&bytes, &proposal, begun));
            match &id {
                RequestId::Client(_) => self.unless_suspended(driven).await,
                // This needs no guard against a suspend: the state refuses a node's id that it has
                // forgotten, whereas it takes a forgotten client id for a new one.
                RequestId::Node { .. } => Some(driven.await),
            }
        };
        let abandoned = || ProposeError::Abandoned { request: format_request_id(&id) };
        let result = result.unwrap_or_else(|| Err(abandoned()));
        metrics::histogram!("nexus_commit_seconds").record(begun.elapsed());

        // The caller may retry with this id, so the state must keep its result. A retry does not
        // close the id, since the retry's answer may be lost too.
        if let (Err(ProposeError::Unknown { .. }), Some(open)) = (&result, &mut open) {
            open.park();
        }
        let (index, outcome) = result?;

        // A commit proves a quorum: reads need no longer assume that there is none.
        self.freshness.clear_failures();
        let reply = outcome.map_err(ProposeError::Rejected)?;

        // Wait until the caller can see its write in the local state. The write has succeeded even
        // if that times out. With a hanging disk the wait is pointless, because an entry is applied
        // only after it is on this disk.
        let hangs = self.condition.disk_hangs();
        let left = WRITE_TIMEOUT.saturating_sub(begun.elapsed());
        let applied_here = !hangs && self.wait_applied(index, left).await;
        Ok(Committed { reply, index, applied_here, request: id })
    }

    /// Parses an id that a caller gave: its own, or one that was reported with an unknown outcome.
    fn parse_given_id(&self, text: String) -> Result<RequestId, ProposeError> {
        let Some(id) = parse_request_id(&text) else { return Ok(RequestId::Client(text)) };
        let RequestId::Node { node, boot, counter } = id else {
            return Ok(RequestId::Client(text));
        };

        let ours = node == self.node && boot == self.peers.this_node().boot;
        if ours && self.requests.is_parked(counter) {
            return Ok(id);
        }

        // Treating it as a new id could apply the command twice.
        let rule = expired_id_message(&text, node, self.node);
        Err(ProposeError::Rejected(Rejection::Invalid { field: "requestId".to_owned(), rule }))
    }

    /// Tries leaders until one answers or the time is up. Returns the log index and the outcome.
    async fn drive(
        &self,
        bytes: &Bytes,
        proposal: &Proposal,
        begun: Instant,
    ) -> Result<(u64, Result<Reply, Rejection>), ProposeError> {
        // Once true, this stays true: no later failure proves that nothing was written.
        let mut maybe_written = false;
        let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(250));
        let mut own_backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(50));
        let mut suggested: Option<NodeId> = None;
        loop {
            let timeout =
                if maybe_written { WRITE_TIMEOUT } else { self.profile().quorum_timeout() };
            let left = timeout.saturating_sub(begun.elapsed());
            if left.is_zero() {
                return Err(self.give_up(maybe_written, proposal));
            }

            // Read before the attempt, so that a change of leader during it ends the pauses below.
            let known = self.leader();
            let Some(leader) = self.find_leader(suggested.take()).await else {
                self.leader_change(known, backoff.next().min(left)).await;
                continue;
            };

            // An attempt may write the entry, so it gets the longer timeout.
            let attempt_timeout = WRITE_TIMEOUT.saturating_sub(begun.elapsed());
            let renames = maybe_written && KnownBug::RetryWithNewId.is_on();
            let bytes = if renames { &under_new_id(proposal) } else { bytes };
            match self.try_leader(leader, bytes, proposal, attempt_timeout).await {
                Attempt::Applied { index, outcome } => return Ok((index, outcome)),
                // This node has just won the election, and accepts writes shortly.
                Attempt::NotLeader(_) if self.leads() => {
                    tokio::time::sleep(own_backoff.next().min(left)).await;
                }
                Attempt::NotLeader(other) => {
                    suggested = other.filter(|other| *other != leader.id(self.node));
                    if suggested.is_none() {
                        self.leader_change(known, backoff.next().min(left)).await;
                    }
                }
                Attempt::MaybeWritten => {
                    maybe_written = true;
                    self.leader_change(known, backoff.next()).await;
                }
                // An earlier attempt may have been written, so this answer is not final.
                Attempt::Declined(_) if maybe_written => {
                    self.leader_change(known, backoff.next().min(left)).await;
                }
                Attempt::Declined(rejection) => return Err(ProposeError::Rejected(rejection)),
                Attempt::Refused(what) => {
                    return Err(ProposeError::Rejected(Rejection::Forbidden { what }));
                }
                Attempt::Fatal(text) if is_disk_full(&text) => {
                    let request = format_request_id(&proposal.request);
                    return Err(ProposeError::DiskFull { request });
                }
                Attempt::Fatal(text) => return Err(stopped_error(&text, proposal)),
            }
        }
    }

    /// Returns the error for a write whose time is up.
    fn give_up(&self, maybe_written: bool, proposal: &Proposal) -> ProposeError {
        if maybe_written {
            let hangs = self.condition.disk_hangs();
            let blocked = hangs || !self.has_live_quorum() || self.reach.refusal().is_some();
            let missing = blocked.then(|| self.outage_reason());
            return ProposeError::Unknown {
                request: format_request_id(&proposal.request),
                missing,
            };
        }
        ProposeError::NoQuorum { missing: self.outage_reason(), retry_after: NO_QUORUM_RETRY }
    }

    /// Makes one attempt: writes the proposal if this node leads, and otherwise forwards it.
    async fn try_leader(
        &self,
        leader: Leader,
        bytes: &Bytes,
        proposal: &Proposal,
        timeout: Duration,
    ) -> Attempt {
        let answer = match leader {
            Leader::ThisNode => {
                let written = self.write_as_leader(self.node, proposal, bytes);
                let mut hangs = self.condition.watch_disk_hangs();
                // If the wait is dropped, the entry stays in the log and may still be applied.
                return tokio::select! {
                    biased;
                    written = tokio::time::timeout(timeout, written) => {
                        written.unwrap_or(Attempt::MaybeWritten)
                    }
                    _ = hangs.wait_for(|hangs| *hangs) => Attempt::MaybeWritten,
                };
            }
            // A removal may wait on the leader, and would delay its whole batch.
            Leader::Other(leader) if proposal.command.removed_member().is_some() => {
                self.forward_singly(leader, bytes, timeout).await
            }
            Leader::Other(leader) => self.forward(leader, bytes, timeout).await,
        };
        attempt_from_answer(answer)
    }

    /// The leader's part: stamps a proposal that `from` sent, and writes it.
    ///
    /// `bytes` must have been decoded strictly: an entry that `apply` cannot read stops every node.
    async fn write_as_leader(&self, from: NodeId, proposal: &Proposal, bytes: &[u8]) -> Attempt {
        if from != self.node && proposal.command.origin() == Origin::Leader {
            return Attempt::Refused("command: only the leader itself may propose it".to_owned());
        }

        // A stamp needs the cluster's clock, which a waiting node does not know.
        if self.progress.is_waiting() {
            return Attempt::NotLeader(self.leader().filter(|leader| *leader != self.node));
        }

        // After a start or a sleep, this node's folder may be an outdated copy. An entry would then
        // fork the log, so the members are asked first.
        if self.leads() {
            self.conflicts().checked().await;
        }
        // Removing the other side's members is the way to end a conflict.
        if proposal.command.removed_member().is_none() && self.conflicts().blocks_writes() {
            return Attempt::NotLeader(self.leader().filter(|leader| *leader != self.node));
        }

        if let Some(refusal) = self.refuse_outdated_keys(proposal) {
            return refusal;
        }

        // The time is part of the entry, so that every node applies it with the same time.
        let (tick, at) = self.stamp();
        let stamp = Stamp { tick, at, node: from };
        let data = match codec::stamp_proposal(&stamp, bytes) {
            Ok(entry) => LogData(entry.into()),
            Err(error) => return Attempt::Refused(error.to_string()),
        };

        if let Some(node) = proposal.command.removed_member() {
            let is_lost =
                matches!(proposal.command, Command::Cluster(ClusterCommand::RemoveLost { .. }));
            return self.write_removal(Removal { node, by: from, is_lost }, data).await;
        }

        // `client_write` returns once the entry is committed, and applied on this node.
        let attempt = attempt_from_write(self.raft().client_write(data).await);
        // If a conflict was found meanwhile, the member that was to keep the second copy may have
        // refused the entry. The write must not be acknowledged then.
        if self.conflicts().blocks_writes() { Attempt::MaybeWritten } else { attempt }
    }

    /// Writes the removal of a member, if the others keep a quorum without it.
    async fn write_removal(&self, removal: Removal, data: LogData) -> Attempt {
        let guard = match Box::pin(self.permit_removal(removal)).await {
            Ok(guard) => guard,
            // The new leader decides that for itself.
            Err(_) if !self.leads() => return Attempt::NotLeader(self.leader()),
            Err(rejection) => return Attempt::Declined(rejection),
        };

        let raft = self.raft().clone();
        let (done, tried) = oneshot::channel();
        // A job, because the caller may give up, and the next removal must still wait for this one.
        self.jobs.spawn("removal", async move {
            let tried = attempt_from_write(raft.client_write(data).await);
            drop(guard);
            let _gone = done.send(tried);
        });
        tried.await.unwrap_or(Attempt::MaybeWritten)
    }

    /// Returns the tick and the time that the leader gives an entry now (decision 104).
    pub(crate) fn stamp(&self) -> (u64, u64) {
        let now = self.clock.steady_millis();
        let applied = *self.progress.applied.borrow();
        let term = self.raft().server_metrics().borrow_watched().vote.leader_id.term;

        let tick = self.ticks.tick_at(now, term, &applied);
        let elapsed = tick.saturating_sub(applied.clock.tick);
        clock::stamp(applied.clock, elapsed, self.clock.wall_millis())
    }

    /// Answers a member that forwarded a proposal: one hop, never forwarded again.
    pub(crate) async fn propose_forwarded(&self, from: NodeId, bytes: &[u8]) -> Answer {
        let proposal = match codec::decode_proposal(bytes) {
            Ok(proposal) => proposal,
            Err(error) => return failed_permanently(error.to_string()),
        };

        match self.write_as_leader(from, &proposal, bytes).await {
            Attempt::Applied { index, outcome } => {
                // The forwarding node answers its caller only after it learns of the commit.
                self.followers.send_commit_now(from);
                Answer::Proposed { index, outcome: outcome.into() }
            }
            Attempt::NotLeader(leader) => {
                Answer::NotLeader { leader: leader.unwrap_or(NodeId(0)), maybe_written: false }
            }
            Attempt::MaybeWritten => Answer::NotLeader { leader: NodeId(0), maybe_written: true },
            Attempt::Declined(rejection) => {
                let outcome = Err(rejection).into();
                Answer::Proposed { index: DECLINED, outcome }
            }
            Attempt::Refused(text) => failed_permanently(text),
            Attempt::Fatal(text) => failed(text),
        }
    }
}

/// Encodes a proposal under another request id. Only [`KnownBug::RetryWithNewId`] does that, to
/// check that the simulator finds a write that is applied twice.
fn under_new_id(proposal: &Proposal) -> Bytes {
    let request = RequestId::Client(format!("retry-{}", format_request_id(&proposal.request)));
    codec::encode_proposal(&Proposal { request, ..proposal.clone() }).into()
}

/// Converts the result of a write on this node.
fn attempt_from_write(written: Written) -> Attempt {
    match written {
        Ok(written) => match written.data {
            Outcome::Done(outcome) => Attempt::Applied { index: written.log_id.index, outcome },
            Outcome::Deferred => Attempt::MaybeWritten,
            Outcome::Nothing => Attempt::Fatal("a command was applied as a blank entry".into()),
        },
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
            Attempt::NotLeader(forward.leader_id)
        }
        Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => Attempt::MaybeWritten,
        Err(RaftError::APIError(error)) => Attempt::Fatal(error.to_string()),
        Err(RaftError::Fatal(error)) => Attempt::Fatal(error.to_string()),
    }
}

/// Returns the result of a call that was under way when this node's Raft stopped.
fn stopped_error(why: &str, proposal: &Proposal) -> ProposeError {
    let request = format_request_id(&proposal.request);
    let remedy = after_restart(&request);
    let missing = format!("this node has stopped working ({why}): start it again, then {remedy}");
    ProposeError::Unknown { request, missing: Some(missing) }
}

/// Converts the leader's answer to a forwarded proposal. In doubt, the entry may have been written.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "each call expects one kind of answer; any other is a protocol error"
)]
fn attempt_from_answer(answer: Answer) -> Attempt {
    match answer {
        Answer::Proposed { index: DECLINED, outcome: WireOutcome::Rejection(rejection) } => {
            Attempt::Declined(rejection)
        }
        Answer::Proposed { index, outcome } => Attempt::Applied { index, outcome: outcome.into() },
        Answer::NotLeader { maybe_written: true, .. } => Attempt::MaybeWritten,
        Answer::NotLeader { leader, .. } => {
            Attempt::NotLeader((leader > NodeId(0)).then_some(leader))
        }
        Answer::Failed { text, retryable: false, .. } => Attempt::Refused(text),
        Answer::Failed { text, .. } => {
            tracing::warn!("proposal: the leader could not do it: {text}");
            Attempt::MaybeWritten
        }
        _ => Attempt::MaybeWritten,
    }
}
