//! Counts of the work on a state database, which tests compare with a budget.

use std::sync::atomic::{AtomicU64, Ordering};

/// The work on a state database since it was opened.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Rows that were asked for by key, whether they were cached or not.
    pub(crate) reads: Counter,
    /// The reads that reached RocksDB.
    pub(crate) lookups: Counter,
    /// Scans, all of which reach RocksDB.
    pub(crate) scans: Counter,
    /// Rows that were written or deleted.
    pub(crate) rows: Counter,
}

/// A count, which stays at zero without the feature `testing`.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(super) fn add_one(&self) {
        if cfg!(feature = "testing") {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the count.
    #[cfg(feature = "testing")]
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
