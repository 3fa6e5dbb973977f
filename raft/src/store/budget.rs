//! The time limit of a query, which leaves out the time for which the process did not run.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

/// The most that the time between two reads counts. A longer gap means that the process was
/// stopped or its machine was suspended, which says nothing about the query.
const GAP_MAX: Duration = Duration::from_millis(500);

/// The time that a query has left.
#[derive(Debug)]
pub(super) struct Budget {
    left: Cell<Duration>,
    last_read: Cell<Instant>,
}

impl Budget {
    pub(super) fn new(limit: Duration, now: Instant) -> Self {
        Self { left: Cell::new(limit), last_read: Cell::new(now) }
    }

    /// Charges the time since the last read, and returns whether any is left.
    pub(super) fn allows_read(&self, now: Instant) -> bool {
        let gap = now.saturating_duration_since(self.last_read.replace(now));
        self.left.set(self.left.get().saturating_sub(gap.min(GAP_MAX)));
        !self.left.get().is_zero()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(5);

    #[test]
    fn busy_query_ends_at_its_limit() {
        let start = Instant::now();
        let budget = Budget::new(LIMIT, start);
        let allowed = |millis: &u64| budget.allows_read(start + Duration::from_millis(*millis));
        assert_eq!((1..10_000).find(|millis| !allowed(millis)), Some(5_000));
    }

    #[test]
    fn query_survives_a_suspended_process() {
        let start = Instant::now();
        let budget = Budget::new(LIMIT, start);
        assert!(budget.allows_read(start + Duration::from_secs(12 * 3600)));
    }
}
