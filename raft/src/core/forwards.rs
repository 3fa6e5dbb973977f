//! The queue of proposals that wait to be forwarded together. `calls/forward.rs` sends them.

use std::sync::{Mutex, OnceLock};

use bytes::Bytes;
use nexus_domain::NodeId;
use nexus_rt::lock;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot};

use crate::messages::Answer;

/// The number of proposals that are forwarded singly at a time, before others are queued.
const SINGLE_MAX: usize = 2;

/// An encoded proposal, and the channel for the leader's answer.
pub(crate) type Queued = (Bytes, oneshot::Sender<Answer>);

/// The proposals that this node forwards to the leader.
#[derive(Debug)]
pub(crate) struct Forwards {
    /// Permits for proposals that bypass the queue.
    single: Semaphore,
    /// The leader that has answered the latest single proposal.
    batch_leader: Mutex<Option<NodeId>>,
    /// Set when the job that sends the batches starts. The limit of pending proposals bounds it.
    queue: OnceLock<mpsc::UnboundedSender<Queued>>,
}

impl Forwards {
    /// Creates the state of a node that has forwarded nothing yet.
    pub(crate) fn new() -> Self {
        let single = Semaphore::new(SINGLE_MAX);
        Self { single, batch_leader: Mutex::default(), queue: OnceLock::new() }
    }

    /// Creates the queue, and returns its receiving end; `None` if the queue exists already.
    pub(crate) fn open_queue(&self) -> Option<mpsc::UnboundedReceiver<Queued>> {
        let (queue, queued) = mpsc::unbounded_channel();
        self.queue.set(queue).ok()?;
        Some(queued)
    }

    /// Returns a permit to bypass the queue; `None` while [`SINGLE_MAX`] proposals have one.
    pub(crate) fn permit_single(&self) -> Option<SemaphorePermit<'_>> {
        self.single.try_acquire().ok()
    }

    /// Returns the queue, if it is open and batches go to `leader`.
    pub(crate) fn queue_for(&self, leader: NodeId) -> Option<&mpsc::UnboundedSender<Queued>> {
        if self.batch_leader() == Some(leader) { self.queue.get() } else { None }
    }

    /// Returns the leader to which batches go.
    pub(crate) fn batch_leader(&self) -> Option<NodeId> {
        *lock(&self.batch_leader)
    }

    /// Records the leader to which batches go. With `None`, proposals are forwarded singly.
    pub(crate) fn set_batch_leader(&self, leader: Option<NodeId>) {
        *lock(&self.batch_leader) = leader;
    }

    /// Takes all permits, so that every proposal is queued.
    #[cfg(test)]
    pub(crate) async fn take_all_permits(&self) -> SemaphorePermit<'_> {
        self.single.acquire_many(u32::try_from(SINGLE_MAX).unwrap()).await.unwrap()
    }
}
