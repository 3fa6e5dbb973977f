//! This node's pending writes: their limits, and the request ids that are still open.
//!
//! The state keeps 10,000 ids per node, including all above the oldest open one. So no id may stay
//! open for long while others are made.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_rt::lock;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// The maximum number of pending proposals in one node.
pub(crate) const WAITING_MAX: u64 = 4096;
/// The maximum total size of pending proposals in one node.
pub(crate) const WAITING_BYTES_MAX: u32 = 16 << 20;
/// The time during which a write with an unknown outcome can be retried.
const PARKED_MAX: Duration = Duration::from_secs(3600);
/// The number of newer requests after which an unknown outcome or a stalled write is abandoned.
const DISTANCE_MAX: u64 = 5_000;
/// The age at which a running write is stalled: it is past all its timeouts, so its caller no
/// longer polls it. When it continues, it reports an unknown outcome.
const STALLED_AGE: Duration = Duration::from_secs(60);

/// Requests of this node's boot that have not been answered yet, and their limits.
#[derive(Debug)]
pub(crate) struct Requests {
    pub(crate) next: AtomicU64,
    /// The open requests, by their counters.
    pub(crate) open: Mutex<BTreeMap<u64, Unanswered>>,
    pub(crate) slots: Arc<Semaphore>,
    pub(crate) bytes: Arc<Semaphore>,
    /// A state version that the cluster is known to have reached. The version never falls.
    pub(crate) state_version: AtomicU32,
}

/// The state of an open request.
#[derive(Debug)]
pub(crate) struct Unanswered {
    /// The time at which it began, or was parked.
    pub(crate) since: Instant,
    /// True if it was left with an unknown outcome, and may be retried.
    pub(crate) is_parked: bool,
}

impl Requests {
    /// Creates an empty set of requests.
    pub(crate) fn new() -> Self {
        let waiting = usize::try_from(WAITING_MAX).unwrap_or(usize::MAX);
        let bytes = usize::try_from(WAITING_BYTES_MAX).unwrap_or(usize::MAX);
        Self {
            next: AtomicU64::new(1),
            open: Mutex::default(),
            slots: Arc::new(Semaphore::new(waiting)),
            bytes: Arc::new(Semaphore::new(bytes)),
            state_version: AtomicU32::new(0),
        }
    }
}

/// A request id of this boot, open until it is dropped.
pub(crate) struct OpenRequest<'a> {
    requests: &'a Requests,
    pub(crate) counter: u64,
    /// True if the id stays open because the outcome is unknown and the write may be retried.
    pub(crate) parked: bool,
}

impl<'a> OpenRequest<'a> {
    pub(crate) fn new(requests: &'a Requests) -> Self {
        let mut open = lock(&requests.open);
        let counter = requests.next.fetch_add(1, Ordering::Relaxed);
        open.insert(counter, Unanswered { since: Instant::now(), is_parked: false });
        while open.first_key_value().is_some_and(|(oldest, it)| {
            is_abandoned(it.is_parked, it.since.elapsed(), counter.saturating_sub(*oldest))
        }) {
            open.pop_first();
        }
        Self { requests, counter, parked: false }
    }

    /// Returns the counter below which all requests have been answered.
    pub(crate) fn below(&self) -> u64 {
        let open = lock(&self.requests.open);
        open.first_key_value().map_or(self.counter, |(counter, _)| *counter)
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        let mut open = lock(&self.requests.open);
        if self.parked {
            open.insert(self.counter, Unanswered { since: Instant::now(), is_parked: true });
        } else {
            open.remove(&self.counter);
        }
    }
}

/// Returns whether an open request has to make room. `distance` counts the newer requests.
fn is_abandoned(is_parked: bool, age: Duration, distance: u64) -> bool {
    if is_parked {
        age > PARKED_MAX || distance > DISTANCE_MAX
    } else {
        age > STALLED_AGE && distance > DISTANCE_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stalled_write_is_abandoned_while_it_runs() {
        let late = 2 * STALLED_AGE;
        let far = DISTANCE_MAX + 1;
        assert!(is_abandoned(false, late, far));
        assert!(!is_abandoned(false, Duration::from_secs(10), far), "it is only slow");
        assert!(!is_abandoned(false, 2 * PARKED_MAX, 1), "it is in nobody's way");
    }

    #[test]
    fn unknown_outcome_holds_back_a_bounded_number_of_ids() {
        let requests = Requests::new();
        let mut unknown = OpenRequest::new(&requests);
        let first = unknown.counter;
        unknown.parked = true;
        drop(unknown);
        for _ in 0..DISTANCE_MAX {
            assert_eq!(OpenRequest::new(&requests).below(), first);
        }
        let next = OpenRequest::new(&requests);
        assert_eq!(next.below(), next.counter);
    }
}
