//! In-memory records of recent callers. Losing them in a restart is harmless.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

/// The maximum number of callers. The least recently used one is evicted.
const CALLERS_MAX: usize = 4_096;

/// The last writes of recent callers.
#[derive(Debug, Default)]
pub struct RecentCallers(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// The number of updates, used as the clock of `last_used`.
    updates: u64,
    callers: BTreeMap<String, CallerRecord>,
}

#[derive(Debug, Default)]
struct CallerRecord {
    /// The value of [`Inner::updates`] at its last use.
    last_used: u64,
    /// The log index of its newest acknowledged write; 0 if there was none.
    last_write: u64,
}

impl RecentCallers {
    /// Notes that a write of the caller's was acknowledged.
    pub(crate) fn note_write(&self, id: &str, index: u64) {
        self.update(id, |caller| caller.last_write = caller.last_write.max(index));
    }

    /// Returns the log index of the caller's newest acknowledged write, if there was one.
    pub(crate) fn last_write(&self, id: &str) -> Option<u64> {
        let inner = self.lock();
        inner.callers.get(id).map(|caller| caller.last_write).filter(|index| *index > 0)
    }

    fn update(&self, id: &str, change: impl FnOnce(&mut CallerRecord)) {
        let mut inner = self.lock();
        inner.updates = inner.updates.saturating_add(1);
        let now = inner.updates;
        if !inner.callers.contains_key(id) && inner.callers.len() >= CALLERS_MAX {
            let least_recent = inner.callers.iter().min_by_key(|(_, caller)| caller.last_used);
            if let Some(least_recent) = least_recent.map(|(id, _)| id.clone()) {
                inner.callers.remove(&least_recent);
            }
        }
        let caller = inner.callers.entry(id.to_owned()).or_default();
        caller.last_used = now;
        change(caller);
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // Nothing panics halfway through an update, so what a poisoned lock holds is still
        // consistent.
        nexus_rt::lock(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_write_is_tracked_per_caller() {
        let recent = RecentCallers::default();
        assert_eq!(recent.last_write("a"), None);
        recent.note_write("a", 9);
        recent.note_write("a", 5);
        assert_eq!(recent.last_write("a"), Some(9));
    }

    #[test]
    fn least_recently_used_caller_is_evicted() {
        let recent = RecentCallers::default();
        for number in 0..CALLERS_MAX {
            recent.note_write(&number.to_string(), 1);
        }
        recent.note_write("0", 2);
        recent.note_write("new", 1);
        assert_eq!(recent.last_write("1"), None);
        assert_eq!((recent.last_write("0"), recent.last_write("new")), (Some(2), Some(1)));
    }
}
