//! The queue of proposals that wait to be forwarded together. `calls/forward.rs` sends them.

use std::sync::{Mutex, OnceLock};

use bytes::Bytes;
use nexus_domain::NodeId;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::messages::Answer;

/// The number of proposals that are forwarded singly at a time, before others are queued.
const SINGLE_MAX: usize = 2;

/// An encoded proposal, and the channel for the leader's answer.
pub(crate) type Queued = (Bytes, oneshot::Sender<Answer>);

/// The proposals that this node forwards to the leader.
#[derive(Debug)]
pub(crate) struct Forwards {
    /// Permits for proposals that bypass the queue.
    pub(crate) single: Semaphore,
    /// The leader whose latest answer said that it accepts batches.
    pub(crate) batch_leader: Mutex<Option<NodeId>>,
    /// Set when the job that sends the batches starts. The limit of pending proposals bounds it.
    pub(crate) queue: OnceLock<mpsc::UnboundedSender<Queued>>,
}

impl Forwards {
    /// Creates the state of a node that has forwarded nothing yet.
    pub(crate) fn new() -> Self {
        let single = Semaphore::new(SINGLE_MAX);
        Self { single, batch_leader: Mutex::default(), queue: OnceLock::new() }
    }
}
