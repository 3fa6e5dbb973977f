//! Finds the logged pushes that no merger can make any more, although origin has not moved.
//!
//! The log refuses a push once one of its tasks has left the queue, and a merger stops pushing
//! [`PUSH_MILLIS_MAX`] after it began to log the push. So a later fetch shows the final outcome.

use std::collections::BTreeMap;

use nexus_domain::repos::Target;
use nexus_domain::{CommitId, Fault, Read, tasks};

/// The timeout of a push, including its preparation.
pub(super) const PUSH_MILLIS_MAX: u64 = 600_000;
/// The time that origin may take to finish a push whose client has gone.
const MARGIN_MILLIS: u64 = 60_000;

/// A push's tip, and the last update of a task that has left the queue. The latter shows
/// if the task was queued again between two polls.
type Key = (CommitId, Option<u64>);

/// For each abandoned push, the boot time at which this machine first saw that.
#[derive(Debug, Default)]
pub(super) struct Abandoned(BTreeMap<Key, u64>);

impl Abandoned {
    /// Notes the pushes that are abandoned now, and returns those that had ended before a fetch.
    pub(super) fn ended(&mut self, pushes: Vec<Key>, now: u64, fetch_began: u64) -> Vec<CommitId> {
        self.0.retain(|key, _| pushes.contains(key));
        let has_ended = |key: &Key| {
            let since = *self.0.entry(key.clone()).or_insert(now);
            fetch_began.saturating_sub(since) >= PUSH_MILLIS_MAX + MARGIN_MILLIS
        };
        pushes.into_iter().filter(has_ended).map(|(tip, _)| tip).collect()
    }
}

/// Returns the pending pushes with a task that has left the queue.
pub(super) fn find(state: &dyn Read, target: &Target) -> Result<Vec<Key>, Fault> {
    let mut found = Vec::new();
    for push in target.pushes.iter() {
        if let Some(left) = push.candidates.iter().find(|it| !target.queue.contains(&it.task)) {
            let updated_at = tasks::task(state, left.task)?.map(|task| task.updated_at);
            found.push((push.tip.commit.clone(), updated_at));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn push_is_lost_only_by_a_fetch_that_begins_after_its_timeout() {
        let mut abandoned = Abandoned::default();
        let end = PUSH_MILLIS_MAX + MARGIN_MILLIS;
        let pushes = || vec![(CommitId::from("tip"), None)];
        assert!(abandoned.ended(pushes(), 0, 0).is_empty());
        assert!(abandoned.ended(pushes(), end, end - 1).is_empty());
        assert_eq!(abandoned.ended(pushes(), end, end), [CommitId::from("tip")]);
        assert!(abandoned.ended(Vec::new(), end, end).is_empty(), "its task is queued again");
        assert!(abandoned.ended(pushes(), end, end).is_empty());
    }
}
