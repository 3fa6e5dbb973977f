//! This node's pending writes: their limits, and the request ids that are still open.
//!
//! The state keeps 10,000 ids per node, including all above the oldest open one. So no id may stay
//! open for long while others are made.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use nexus_rt::lock;
use tokio::sync::{Semaphore, SemaphorePermit, TryAcquireError};
use tokio::time::Instant;

/// The maximum number of pending proposals in one node.
pub(crate) const WAITING_MAX: u64 = 4096;
/// The maximum total size of pending proposals in one node.
const WAITING_BYTES_MAX: u32 = 16 << 20;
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
    next_counter: AtomicU64,
    /// The open requests, by their counters.
    open: Mutex<BTreeMap<u64, Unanswered>>,
    /// One permit for each proposal that may be pending.
    slots: Semaphore,
    /// One permit for each byte that may be pending.
    bytes: Semaphore,
}

/// The state of an open request.
#[derive(Debug)]
struct Unanswered {
    /// The time at which the request began, or was parked.
    since: Instant,
    /// True if the request ended with an unknown outcome, and may be retried.
    is_parked: bool,
}

impl Requests {
    /// Creates an empty set of requests.
    pub(crate) fn new() -> Self {
        let waiting = usize::try_from(WAITING_MAX).unwrap_or(usize::MAX);
        let bytes = usize::try_from(WAITING_BYTES_MAX).unwrap_or(usize::MAX);
        Self {
            next_counter: AtomicU64::new(1),
            open: Mutex::default(),
            slots: Semaphore::new(waiting),
            bytes: Semaphore::new(bytes),
        }
    }

    /// Counts a proposal as pending, until the permit is dropped.
    ///
    /// # Errors
    /// Fails if [`WAITING_MAX`] proposals are pending.
    pub(crate) fn reserve_slot(&self) -> Result<SemaphorePermit<'_>, TryAcquireError> {
        self.slots.try_acquire()
    }

    /// Counts a proposal's size as pending, until the permit is dropped.
    ///
    /// # Errors
    /// Fails if the total would exceed [`WAITING_BYTES_MAX`].
    pub(crate) fn reserve_bytes(
        &self,
        bytes: usize,
    ) -> Result<SemaphorePermit<'_>, TryAcquireError> {
        self.bytes.try_acquire_many(u32::try_from(bytes).unwrap_or(u32::MAX))
    }

    /// Returns whether a request ended with an unknown outcome, and may still be retried.
    pub(crate) fn is_parked(&self, counter: u64) -> bool {
        self.open_requests().get(&counter).is_some_and(|it| it.is_parked)
    }

    /// Returns the counter below which all requests have been answered.
    pub(crate) fn below(&self) -> u64 {
        let open = self.open_requests();
        let next = self.next_counter.load(Ordering::Relaxed);
        open.first_key_value().map_or(next, |(counter, _)| *counter)
    }

    /// Locks the open requests, and abandons the oldest ones if they have been open for too long.
    fn open_requests(&self) -> MutexGuard<'_, BTreeMap<u64, Unanswered>> {
        let mut open = lock(&self.open);
        let newest = self.next_counter.load(Ordering::Relaxed).saturating_sub(1);
        while open.first_key_value().is_some_and(|(oldest, it)| {
            is_abandoned(it.is_parked, it.since.elapsed(), newest.saturating_sub(*oldest))
        }) {
            open.pop_first();
        }
        open
    }
}

/// A request id of this boot, open until it is dropped.
pub(crate) struct OpenRequest<'a> {
    requests: &'a Requests,
    counter: u64,
    /// True if the id stays open because the outcome is unknown and the write may be retried.
    parked: bool,
}

impl<'a> OpenRequest<'a> {
    /// Opens the next id.
    pub(crate) fn new(requests: &'a Requests) -> Self {
        // The counter is drawn under the lock. Otherwise a later request could report this one as
        // answered before it is in the table, and the state would refuse its id.
        let mut open = lock(&requests.open);
        let counter = requests.next_counter.fetch_add(1, Ordering::Relaxed);
        open.insert(counter, Unanswered { since: Instant::now(), is_parked: false });
        Self { requests, counter, parked: false }
    }

    /// Returns the id's counter, which is unique within this boot.
    pub(crate) fn counter(&self) -> u64 {
        self.counter
    }

    /// Keeps the id open after this value is dropped, so that the caller can retry with it.
    pub(crate) fn park(&mut self) {
        self.parked = true;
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

/// Returns whether an open request is given up, so that the state can forget it and the ids after
/// it. `distance` counts the newer requests.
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
        unknown.park();
        drop(unknown);
        for _ in 0..DISTANCE_MAX {
            let _open = OpenRequest::new(&requests);
            assert_eq!(requests.below(), first);
        }
        let next = OpenRequest::new(&requests);
        assert_eq!(requests.below(), next.counter);
    }

    #[test]
    fn all_ids_count_as_answered_while_none_is_open() {
        let requests = Requests::new();
        let counter = OpenRequest::new(&requests).counter;
        assert_eq!([requests.below(), requests.below()], [counter + 1; 2]);
        assert_eq!(OpenRequest::new(&requests).counter, counter + 1);
    }
}
