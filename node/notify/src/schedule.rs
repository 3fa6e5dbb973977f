//! Decides when the items of one target are sent: after a grace period, within a rate limit, and
//! again after a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nexus_contract::inbox::Item;
use nexus_domain::limits::notifications::KEYS_MAX;
use nexus_rt::Backoff;
use tokio::time::Instant;

use crate::attempt::Failure;

/// The time in which an open page can report that the person has seen a new item.
const GRACE: Duration = Duration::from_millis(400);
/// The number of attempts that may follow each other at once.
const BURST: u32 = 10;
/// The interval between attempts after a burst.
const RATE_INTERVAL: Duration = Duration::from_secs(6);
/// The number of waiting items that are sent one by one. More become one summary.
const SEPARATE_MAX: usize = 3;
/// The number of attempts for an item, which take about five minutes.
const ATTEMPTS_MAX: u32 = 12;
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// The longest pause that a receiver can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// The state of one target's items.
#[derive(Debug)]
pub(crate) struct Schedule {
    /// The items of the Inbox that may still be sent.
    waiting: BTreeMap<String, Waiting>,
    /// The keys of its other items.
    dismissed: BTreeSet<String>,
    /// The time at which a whole burst is available again.
    refilled_at: Instant,
    /// The end of the pause after a failure.
    paused_until: Instant,
    backoff: Backoff,
}

#[derive(Debug)]
struct Waiting {
    due: Instant,
    attempts: u32,
}

/// The next step for a target.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Wait for a change.
    Idle,
    /// Wait for a change, but no longer than this.
    WaitUntil(Instant),
    /// Send one notification for these items.
    Send(Vec<Item>),
}

impl Schedule {
    /// Creates the schedule of an empty Inbox.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            waiting: BTreeMap::new(),
            dismissed: BTreeSet::new(),
            refilled_at: now,
            paused_until: now,
            backoff: Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX),
        }
    }

    /// Starts the grace period of new items, and forgets those that have left the Inbox.
    pub(crate) fn update(&mut self, items: &[Item], now: Instant) {
        let keys: BTreeSet<&str> = items.iter().map(|item| item.key.as_str()).collect();
        self.waiting.retain(|key, _| keys.contains(key.as_str()));
        self.dismissed.retain(|key| keys.contains(key.as_str()));
        for key in keys {
            if !self.dismissed.contains(key) && !self.waiting.contains_key(key) {
                self.waiting.insert(key.to_owned(), Waiting { due: now + GRACE, attempts: 0 });
            }
        }
    }

    /// Returns whether an item may still be sent.
    pub(crate) fn is_waiting(&self, key: &str) -> bool {
        self.waiting.contains_key(key)
    }

    /// Keeps an item from being sent.
    pub(crate) fn dismiss(&mut self, key: &str) {
        self.dismissed.extend(self.waiting.remove_entry(key).map(|(key, _)| key));
    }

    /// Returns the next step for the items that this node is to send, which are worst first.
    pub(crate) fn next(&self, mut items: Vec<Item>, now: Instant) -> Next {
        let due = |item: &Item| self.waiting.get(&item.key).map(|waiting| waiting.due);
        let Some(first) = items.iter().filter_map(due).min() else { return Next::Idle };
        let debt = self.refilled_at.saturating_duration_since(now);
        let allowed = now + debt.saturating_sub(RATE_INTERVAL * (BURST - 1));
        let start = first.max(allowed).max(self.paused_until);
        if start > now {
            return Next::WaitUntil(start);
        }
        items.retain(|item| due(item).is_some_and(|due| due <= now));
        let is_last_of_burst = debt > RATE_INTERVAL * (BURST - 2);
        items.truncate(if items.len() > SEPARATE_MAX || is_last_of_burst { KEYS_MAX } else { 1 });
        Next::Send(items)
    }

    /// Records an attempt to send items. Returns whether they are to be sent again.
    pub(crate) fn record(
        &mut self,
        items: &[Item],
        failure: Option<&Failure>,
        now: Instant,
    ) -> bool {
        self.refilled_at = self.refilled_at.max(now) + RATE_INTERVAL;
        let mut has_attempts_left = false;
        for item in items {
            if let Some(waiting) = self.waiting.get_mut(&item.key) {
                waiting.attempts += 1;
                has_attempts_left |= waiting.attempts < ATTEMPTS_MAX;
            }
        }
        let will_retry = has_attempts_left && failure.is_some_and(|failure| failure.is_transient);
        if will_retry {
            self.paused_until = now + self.backoff.next();
        } else {
            self.backoff.reset();
            items.iter().for_each(|item| self.dismiss(&item.key));
        }
        if let Some(failure) = failure {
            let asked = now + failure.retry_after.min(RETRY_AFTER_MAX);
            self.paused_until = self.paused_until.max(asked);
        }
        will_retry
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notice::tests::item;

    fn items(count: usize) -> Vec<Item> {
        (0..count).map(|number| item(&format!("item-{number}"), "hello")).collect()
    }

    /// Makes attempts with this result until nothing waits. Returns the size of each, and the end.
    fn drain(inbox: &[Item], failure: Option<&Failure>, mut now: Instant) -> (Vec<usize>, Instant) {
        let mut schedule = Schedule::new(now);
        let mut sizes = Vec::new();
        loop {
            schedule.update(inbox, now);
            match schedule.next(inbox.to_vec(), now) {
                Next::Idle => return (sizes, now),
                Next::WaitUntil(time) => now = time,
                Next::Send(sent) => {
                    sizes.push(sent.len());
                    schedule.record(&sent, failure, now);
                }
            }
        }
    }

    #[test]
    fn few_items_are_sent_separately_and_many_as_a_summary() {
        let now = Instant::now();
        assert_eq!(drain(&items(3), None, now), (vec![1, 1, 1], now + GRACE));
        assert_eq!(drain(&items(40), None, now), (vec![40], now + GRACE));
    }

    #[test]
    fn only_transient_failures_are_retried() {
        let now = Instant::now();
        assert_eq!(drain(&items(1), Some(&Failure::permanent("no")), now).0, [1]);
        let (sizes, end) = drain(&items(1), Some(&Failure::timed_out()), now);
        assert_eq!(sizes, [1; 12]);
        assert!(end - now > Duration::from_secs(180));
    }

    #[test]
    fn retry_waits_as_long_as_the_receiver_asks_within_a_limit() {
        let now = Instant::now();
        let minutes = Duration::from_secs(120);
        for (retry_after, pause) in [(minutes, minutes), (Duration::MAX, RETRY_AFTER_MAX)] {
            let failure = Failure { retry_after, ..Failure::timed_out() };
            assert_eq!(drain(&items(1), Some(&failure), now).1, now + GRACE + pause * 11);
        }
    }

    #[test]
    fn dismissed_and_settled_items_are_not_sent() {
        let now = Instant::now();
        let inbox = items(2);
        let mut schedule = Schedule::new(now);
        schedule.update(&inbox, now);
        schedule.dismiss("item-0");
        assert!(schedule.record(&inbox[1..], Some(&Failure::timed_out()), now));
        schedule.update(&inbox[..1], now);
        assert_eq!(schedule.next(inbox, now + RETRY_DELAY_MAX), Next::Idle);
    }

    #[test]
    fn steady_stream_is_limited_and_loses_no_item() {
        let start = Instant::now();
        let inbox = items(120);
        let mut schedule = Schedule::new(start);
        let mut sizes = Vec::new();
        for (step, count) in (0..140).zip(1_usize..) {
            let now = start + Duration::from_millis(500) * step;
            let inbox = &inbox[..count.min(120)];
            schedule.update(inbox, now);
            while let Next::Send(sent) = schedule.next(inbox.to_vec(), now) {
                sizes.push(sent.len());
                schedule.record(&sent, None, now);
            }
        }
        assert!(sizes.len() <= 22 && sizes.iter().sum::<usize>() == 120, "{sizes:?}");
    }
}
