//! The queue of reads that wait for a round: one read index request to the leader, shared by all
//! reads that arrived before it (decision 3). `calls/read.rs` runs the rounds.

use std::sync::Mutex;

use nexus_rt::lock;
use tokio::sync::oneshot;

/// A round that a quorum has confirmed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    /// The index that a read must wait for.
    pub(crate) index: u64,
}

/// The result of a round, as its waiters receive it.
pub(crate) type Outcome = Result<Round, ()>;

/// The rounds of this node.
#[derive(Debug, Default)]
pub(crate) struct Rounds(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    running: bool,
    waiting: Vec<oneshot::Sender<Outcome>>,
}

impl Rounds {
    /// Joins the next round. If the flag is true, the caller must start running the rounds.
    pub(crate) fn join(&self) -> (oneshot::Receiver<Outcome>, bool) {
        let (done, wait) = oneshot::channel();
        let mut queue = lock(&self.0);
        queue.waiting.push(done);
        let was_running = std::mem::replace(&mut queue.running, true);
        (wait, !was_running)
    }

    /// Returns the waiters of the round that begins now; `None` if there are none, which ends the
    /// rounds.
    pub(crate) fn begin(&self) -> Option<Vec<oneshot::Sender<Outcome>>> {
        let mut queue = lock(&self.0);
        queue.running = !queue.waiting.is_empty();
        queue.running.then(|| std::mem::take(&mut queue.waiting))
    }
}
