//! Forwarding proposals to the leader: singly while there are few, and in batches under load.
//!
//! A batch needs one call and usually one append, however many proposals it has. Batches go to
//! the leader that has answered the latest single proposal.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use minicbor::bytes::ByteVec;
use nexus_domain::NodeId;
use tokio::sync::oneshot;

use crate::calls::propose::WRITE_TIMEOUT;
use crate::core::Core;
use crate::core::forwards::Queued;
use crate::messages::{Answer, Call, failed_permanently};
use crate::wire::{decode, encode};

/// The maximum number of proposals in a batch.
const BATCH_MAX: usize = 256;
/// The size of the largest proposal that joins a batch, so that a full batch fits into a frame.
const BATCHED_BYTES_MAX: usize = 8 << 10;
/// The number of batches in flight: one can travel while the other is being committed.
const IN_FLIGHT_MAX: usize = 2;

/// Sends the queued proposals in batches, until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let Some(mut queued) = core.forwards.open_queue() else { return };
    let mut in_flight = FuturesUnordered::new();
    let mut batch = Vec::new();

    loop {
        // While the batches in flight are at their limit, proposals collect in the queue. So the
        // batches grow with the load, and no timer delays a proposal.
        let has_room = in_flight.len() < IN_FLIGHT_MAX;
        tokio::select! {
            biased;
            Some(()) = in_flight.next() => {}
            _count = queued.recv_many(&mut batch, BATCH_MAX), if has_room => {}
        }
        if !batch.is_empty() {
            in_flight.push(core.forward_batch(std::mem::take(&mut batch)));
        }
    }
}

impl Core {
    /// Forwards a proposal, in a batch if others are under way.
    pub(super) async fn forward(&self, leader: NodeId, bytes: &Bytes, timeout: Duration) -> Answer {
        // The permit is held until the answer arrives, so it counts the calls in flight.
        let permit = self.forwards.permit_single();
        let may_batch = permit.is_none() && bytes.len() <= BATCHED_BYTES_MAX;
        let queue = if may_batch { self.forwards.queue_for(leader) } else { None };
        let Some(queue) = queue else {
            return self.forward_singly(leader, bytes, timeout).await;
        };

        let (done, answer) = oneshot::channel();
        if queue.send((bytes.clone(), done)).is_err() {
            return unanswered(false);
        }
        let answer = tokio::time::timeout(timeout, answer).await;
        answer.ok().and_then(Result::ok).unwrap_or_else(|| unanswered(true))
    }

    /// Forwards a proposal in a call of its own.
    pub(super) async fn forward_singly(
        &self,
        leader: NodeId,
        bytes: &Bytes,
        timeout: Duration,
    ) -> Answer {
        let answer = self.ask_leader_at(leader, &Call::Propose(bytes.clone()), timeout).await;
        let answer = answer.unwrap_or_else(|error| unanswered(error.sent));
        let has_written = matches!(answer, Answer::Proposed { .. });
        self.forwards.set_batch_leader(has_written.then_some(leader));
        answer
    }

    /// Sends a batch, and passes each answer to its caller.
    async fn forward_batch(&self, mut batch: Vec<Queued>) {
        // Callers that have stopped waiting need no entry.
        batch.retain(|(_, done)| !done.is_closed());
        let proposals = batch.iter().map(|(bytes, _)| ByteVec::from(bytes.to_vec())).collect();
        let (answers, sent) = match self.send_batch(proposals).await {
            Ok(answers) => (answers, true),
            Err(sent) => (Vec::new(), sent),
        };

        // The answers are in the order of the proposals.
        let mut answers = answers.iter();
        for (_, done) in batch {
            let answer = answers.next().and_then(|answer| decode::<Answer>(answer).ok());
            // The caller may have stopped waiting.
            let _gone = done.send(answer.unwrap_or_else(|| unanswered(sent)));
        }
    }

    /// Returns the leader's encoded answers. An error says whether the batch may have arrived.
    async fn send_batch(&self, proposals: Vec<ByteVec>) -> Result<Vec<ByteVec>, bool> {
        let Some(leader) = self.forwards.batch_leader() else { return Err(false) };
        if proposals.is_empty() {
            return Err(false);
        }

        let call = Call::ProposeBatch(proposals);
        let asked = pin!(self.ask_leader_at(leader, &call, WRITE_TIMEOUT));
        let sent = match self.unless_suspended(asked).await {
            Some(Ok(Answer::ProposedBatch(answers))) => return Ok(answers),
            Some(Ok(_)) | None => true,
            Some(Err(error)) => error.sent,
        };

        // Proposals go singly until a leader answers again.
        self.forwards.set_batch_leader(None);
        Err(sent)
    }

    /// Answers a member that forwarded a batch.
    pub(crate) async fn propose_batch(&self, from: NodeId, proposals: &[ByteVec]) -> Answer {
        if proposals.len() > BATCH_MAX {
            return failed_permanently(format!("batch: has more than {BATCH_MAX} proposals"));
        }

        // All writes start before any is waited for, so that they can share an append and a sync.
        let mut writes = Vec::with_capacity(proposals.len());
        for bytes in proposals {
            writes.push(self.propose_forwarded(from, bytes));
        }
        let answers = futures::future::join_all(writes).await;
        Answer::ProposedBatch(answers.iter().map(|it| ByteVec::from(encode(it).to_vec())).collect())
    }
}

/// Returns a substitute for a missing answer, which makes the caller retry the proposal.
fn unanswered(maybe_written: bool) -> Answer {
    Answer::NotLeader { leader: NodeId(0), maybe_written }
}
