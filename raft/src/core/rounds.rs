//! The queue of reads that wait for a round: one read index request to the leader, shared by all
//! reads that arrived before it (decision 3). `calls/read.rs` runs the rounds.

use std::sync::Mutex;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::lock;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A round that a quorum has confirmed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    /// The index that a read must wait for.
    pub(crate) index: u64,
}

/// The result of a round, as its waiters receive it.
pub(crate) type Outcome = Result<Round, ()>;

/// The results of this leader's latest attempts to confirm a round by the voters' durable votes.
#[derive(Debug, Default)]
struct VoteChecks {
    /// The voters that confirmed the last round. They are asked first.
    preferred: Vec<NodeId>,
    /// The time of the last attempt that found no majority.
    failed: Option<Instant>,
}

/// The rounds of this node.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    queue: Mutex<Queue>,
    vote_checks: Mutex<VoteChecks>,
}

#[derive(Debug, Default)]
struct Queue {
    running: bool,
    waiting: Vec<oneshot::Sender<Outcome>>,
}

impl Rounds {
    /// Joins the next round, never the one in flight: that may have got its index before a write
    /// that this read must see. If the returned flag is true, the caller must start the job that
    /// runs the rounds.
    pub(crate) fn join(&self) -> (oneshot::Receiver<Outcome>, bool) {
        let (done, wait) = oneshot::channel();
        let mut queue = lock(&self.queue);
        queue.waiting.push(done);
        let was_running = std::mem::replace(&mut queue.running, true);
        (wait, !was_running)
    }

    /// Returns the waiters of the round that begins now; `None` if there are none, which ends the
    /// rounds.
    pub(crate) fn begin(&self) -> Option<Vec<oneshot::Sender<Outcome>>> {
        let mut queue = lock(&self.queue);
        queue.running = !queue.waiting.is_empty();
        queue.running.then(|| std::mem::take(&mut queue.waiting))
    }

    /// Returns a guard for the job that runs the rounds.
    pub(crate) fn panic_guard(&self) -> PanicGuard<'_> {
        PanicGuard(self)
    }

    /// Moves the voters that confirmed the last round to the front.
    pub(crate) fn sort_preferred_first(&self, voters: &mut [NodeId]) {
        let checks = lock(&self.vote_checks);
        voters.sort_by_key(|voter| !checks.preferred.contains(voter));
    }

    /// Records the voters whose durable votes have confirmed a round.
    pub(crate) fn record_majority(&self, voters: Vec<NodeId>) {
        lock(&self.vote_checks).preferred = voters;
    }

    /// Records that the durable votes gave no majority.
    pub(crate) fn record_no_majority(&self) {
        lock(&self.vote_checks).failed = Some(Instant::now());
    }

    /// Returns whether the durable votes gave no majority within this time.
    pub(crate) fn lacked_majority_within(&self, time: Duration) -> bool {
        lock(&self.vote_checks).failed.is_some_and(|at| at.elapsed() < time)
    }

    /// Returns the voters that confirmed the last round.
    #[cfg(test)]
    pub(crate) fn preferred_voters(&self) -> Vec<NodeId> {
        lock(&self.vote_checks).preferred.clone()
    }

    /// Makes the next round ask for the durable votes, even right after a failure.
    #[cfg(test)]
    pub(crate) fn forget_no_majority(&self) {
        lock(&self.vote_checks).failed = None;
    }
}

/// Fails the waiting reads if the job that runs the rounds panics. Their retry starts another job.
#[derive(Debug)]
pub(crate) struct PanicGuard<'a>(&'a Rounds);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            *lock(&self.0.queue) = Queue::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn rounds_start_again_after_a_panic() {
        let rounds = Rounds::default();
        let (mut waiting, is_first) = rounds.join();
        assert!(is_first);
        drop(rounds.panic_guard());
        assert!(!rounds.join().1, "the job is still running");
        let job = AssertUnwindSafe(|| {
            let _guard = rounds.panic_guard();
            panic!("a bug in a round");
        });
        assert!(catch_unwind(job).is_err());
        assert_eq!(waiting.try_recv().unwrap_err(), TryRecvError::Closed);
        assert!(rounds.join().1);
    }
}
