//! The last activity of each local conversation, by a clock that keeps running while the machine
//! sleeps.

use std::collections::BTreeMap;

use nexus_domain::limits;

/// The silence after which a conversation is offline. Clients do not always report an end.
pub(super) const SILENCE_MILLIS_MAX: u64 = 30 * 60 * 1_000;
/// The maximum age of an active conversation's last activity in the log.
const REPORT_INTERVAL_MILLIS: u64 = limits::TOUCH_TICKS;
/// The maximum number of watched conversations, the same as in the state. Beyond it, the least
/// recently active one is dropped.
const WATCHED_MAX: usize = 100_000;

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The time of its last activity.
    last_active: u64,
    /// Set while it has a waiter, which keeps it online even after the machine has slept.
    has_waiter: bool,
    /// True if a user is at its terminal; `None` until a hook has reported that.
    is_attended: Option<bool>,
    /// The tick of its last activity in the state, and when this node first saw that tick there.
    recorded: Option<(u64, u64)>,
    /// The time at which a report of one of its calls was last queued.
    reported_call: Option<u64>,
    /// The process that made the latest call in this run. Later events of the run confirm the
    /// messages that were delivered to this process.
    caller: Option<u64>,
    /// The id of the latest run that a hook reported. It replaces the process if calls do not name
    /// one.
    run: Option<u64>,
    /// A unique number for the latest result that did not reach it; 0 if there was none.
    last_loss: u64,
}

impl Entry {
    fn is_silent(&self, now: u64) -> bool {
        !self.has_waiter && now.saturating_sub(self.last_active) >= SILENCE_MILLIS_MAX
    }
}

/// The conversations that are watched. Times are in milliseconds since the machine booted.
#[derive(Debug, Default)]
pub(super) struct Liveness(BTreeMap<String, Entry>);

impl Liveness {
    /// Records activity of a conversation, and starts watching it.
    pub(super) fn touch(&mut self, id: &str, now: u64) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.last_active = now;
            return;
        }
        if self.0.len() >= WATCHED_MAX {
            let least_recent = self.0.iter().min_by_key(|(_, entry)| entry.last_active);
            if let Some(least_recent) = least_recent.map(|(id, _)| id.clone()) {
                self.0.remove(&least_recent);
            }
        }
        let entry = Entry {
            last_active: now,
            has_waiter: false,
            is_attended: None,
            recorded: None,
            reported_call: None,
            caller: None,
            run: None,
            last_loss: 0,
        };
        self.0.insert(id.to_owned(), entry);
    }

    /// Watches a conversation from now on, if it is not watched yet.
    pub(super) fn watch(&mut self, id: &str, now: u64) {
        if !self.is_watched(id) {
            self.touch(id, now);
        }
    }

    /// Records activity of a conversation, if it is watched. Returns whether it is.
    pub(super) fn touch_if_watched(&mut self, id: &str, now: u64) -> bool {
        self.0.get_mut(id).is_some_and(|entry| {
            entry.last_active = now;
            true
        })
    }

    /// Records whether a watched conversation has a waiter.
    pub(super) fn note_wait(&mut self, id: &str, has_waiter: bool, now: u64) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.last_active = now;
            entry.has_waiter = has_waiter;
        }
    }

    /// Returns whether a conversation has a waiter.
    pub(super) fn has_waiter(&self, id: &str) -> bool {
        self.0.get(id).is_some_and(|entry| entry.has_waiter)
    }

    /// Records whether a user is at the terminal of a conversation, and starts watching it.
    pub(super) fn note_attendance(&mut self, id: &str, is_attended: bool, now: u64) {
        self.touch(id, now);
        if let Some(entry) = self.0.get_mut(id) {
            entry.is_attended = Some(is_attended);
        }
    }

    /// Returns whether a user is at the terminal of a conversation, if that is known.
    pub(super) fn is_attended(&self, id: &str) -> Option<bool> {
        self.0.get(id)?.is_attended
    }

    /// Returns whether a conversation is watched.
    pub(super) fn is_watched(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    /// Records that a client starts or resumes a conversation, under a unique run id. Messages that
    /// were delivered to an earlier run may have been lost.
    pub(super) fn start_run(&mut self, id: &str, run: u64) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.caller = None;
            entry.run = Some(run);
        }
    }

    /// Returns the id of a conversation's current run, if a hook reported its start.
    pub(super) fn run_id(&self, id: &str) -> Option<u64> {
        self.0.get(id).and_then(|entry| entry.run)
    }

    /// Returns whether the current run of a conversation has not made a call yet.
    pub(super) fn has_no_calls(&self, id: &str) -> bool {
        self.0.get(id).is_some_and(|entry| entry.run.is_some() && entry.caller.is_none())
    }

    /// Records the process that made a call for a conversation.
    pub(super) fn note_call(&mut self, id: &str, incarnation: u64) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.caller = Some(incarnation);
        }
    }

    /// Returns whether an event of a conversation confirms the messages delivered to this process.
    pub(super) fn confirms_delivery(&self, id: &str, incarnation: u64) -> bool {
        self.0.get(id).is_some_and(|entry| entry.caller == Some(incarnation))
    }

    /// Records that a result did not reach a conversation, so that no event confirms it.
    pub(super) fn note_loss(&mut self, id: &str, unique: u64) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.caller = None;
            entry.last_loss = unique;
        }
    }

    /// Returns the number of a conversation's latest loss; 0 if there was none.
    pub(super) fn last_loss(&self, id: &str) -> u64 {
        self.0.get(id).map_or(0, |entry| entry.last_loss)
    }

    /// Stops watching a conversation.
    pub(super) fn forget(&mut self, id: &str) {
        self.0.remove(id);
    }

    /// Returns the conversations that have been silent for 30 minutes.
    pub(super) fn silent(&self, now: u64) -> Vec<String> {
        self.0.iter().filter(|(_, entry)| entry.is_silent(now)).map(|(id, _)| id.clone()).collect()
    }

    /// Returns whether a conversation is watched and has been silent for 30 minutes.
    pub(super) fn is_silent(&self, id: &str, now: u64) -> bool {
        self.0.get(id).is_some_and(|entry| entry.is_silent(now))
    }

    /// Returns whether to queue a report of a conversation's call, which is due once a minute. The
    /// report is skipped later if the state already shows recent activity.
    pub(super) fn should_report_call(&mut self, id: &str, now: u64) -> bool {
        self.0.get_mut(id).is_some_and(|entry| {
            let is_due = entry
                .reported_call
                .is_none_or(|then| now.saturating_sub(then) >= REPORT_INTERVAL_MILLIS);
            if is_due {
                entry.reported_call = Some(now);
            }
            is_due
        })
    }

    /// Counts a call as reported, so that [`Self::should_report_call`] declines it.
    pub(super) fn skip_report(&mut self, id: &str, now: u64) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.reported_call = Some(now);
        }
    }

    /// Returns whether a watched conversation's last activity in the state, `tick`, has not changed
    /// for a minute. The conversation's own commands update it too.
    pub(super) fn is_activity_stale(&mut self, id: &str, now: u64, tick: u64) -> bool {
        let Some(entry) = self.0.get_mut(id) else { return false };
        match entry.recorded {
            Some((then, since)) if then == tick => {
                now.saturating_sub(since) >= REPORT_INTERVAL_MILLIS
            }
            Some(_) | None => {
                entry.recorded = Some((tick, now));
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_counts_from_the_last_activity() {
        let mut liveness = Liveness::default();
        liveness.touch("a", 0);
        liveness.touch("b", 1);
        assert!(!liveness.touch_if_watched("c", 1));
        assert_eq!(liveness.silent(SILENCE_MILLIS_MAX - 1), [""; 0]);
        assert_eq!(liveness.silent(SILENCE_MILLIS_MAX), ["a"]);
        assert!(
            liveness.is_silent("a", SILENCE_MILLIS_MAX)
                && !liveness.is_silent("b", SILENCE_MILLIS_MAX)
        );
        assert!(!liveness.is_silent("c", SILENCE_MILLIS_MAX), "it is not watched");
        assert!(liveness.touch_if_watched("a", SILENCE_MILLIS_MAX));
        assert_eq!(liveness.silent(SILENCE_MILLIS_MAX + 1), ["b"]);
        liveness.forget("b");
        assert!(liveness.is_watched("a") && !liveness.is_watched("b"));
        assert_eq!(liveness.silent(u64::MAX), ["a"]);
        liveness.watch("a", 2 * SILENCE_MILLIS_MAX);
        liveness.watch("b", 2 * SILENCE_MILLIS_MAX);
        assert_eq!(
            liveness.silent(2 * SILENCE_MILLIS_MAX),
            ["a"],
            "watching does not reset the silence"
        );
    }

    #[test]
    fn waiter_keeps_a_conversation_online() {
        let mut liveness = Liveness::default();
        liveness.note_wait("a", true, 0);
        assert!(!liveness.is_watched("a"), "it has ended");
        liveness.touch("a", 0);
        liveness.note_wait("a", true, 0);
        assert!(liveness.silent(u64::MAX).is_empty());
        liveness.note_wait("a", false, SILENCE_MILLIS_MAX);
        assert!(!liveness.is_silent("a", 2 * SILENCE_MILLIS_MAX - 1));
        assert!(liveness.is_silent("a", 2 * SILENCE_MILLIS_MAX));
    }

    #[test]
    fn activity_is_written_once_a_minute_unless_something_else_wrote_it() {
        let mut liveness = Liveness::default();
        assert!(
            !liveness.is_activity_stale("a", u64::MAX, 0) && !liveness.should_report_call("a", 0),
            "it is not watched"
        );
        liveness.touch("a", 0);
        assert!(!liveness.is_activity_stale("a", 0, 5), "the tick is seen for the first time");
        assert!(!liveness.is_activity_stale("a", REPORT_INTERVAL_MILLIS - 1, 5));
        assert!(liveness.is_activity_stale("a", REPORT_INTERVAL_MILLIS, 5));
        assert!(
            !liveness.is_activity_stale("a", REPORT_INTERVAL_MILLIS, 6),
            "its own command moved the tick"
        );
        assert!(liveness.is_activity_stale("a", 2 * REPORT_INTERVAL_MILLIS, 6));
        assert!(
            liveness.should_report_call("a", 7)
                && !liveness.should_report_call("a", 6 + REPORT_INTERVAL_MILLIS)
        );
        assert!(liveness.should_report_call("a", 7 + REPORT_INTERVAL_MILLIS));
    }

    #[test]
    fn events_confirm_delivery_only_in_the_same_run() {
        let mut liveness = Liveness::default();
        liveness.note_call("a", 7);
        assert!(!liveness.confirms_delivery("a", 7), "it is not watched");
        liveness.touch("a", 0);
        assert!(!liveness.confirms_delivery("a", 7), "no process has called yet");
        liveness.note_call("a", 7);
        assert!(liveness.confirms_delivery("a", 7) && !liveness.confirms_delivery("a", 8));
        liveness.start_run("a", 1);
        assert!(!liveness.confirms_delivery("a", 7) && liveness.has_no_calls("a"));
        assert_eq!((liveness.run_id("a"), liveness.run_id("b")), (Some(1), None));
        liveness.note_call("a", 8);
        assert!(!liveness.has_no_calls("a"));
        assert!(!liveness.confirms_delivery("a", 7) && liveness.confirms_delivery("a", 8));
    }

    #[test]
    fn least_active_conversation_is_evicted() {
        let mut liveness = Liveness::default();
        for number in 0..WATCHED_MAX {
            liveness.touch(&number.to_string(), u64::try_from(number).unwrap());
        }
        liveness.touch("new", 0);
        assert!(liveness.touch_if_watched("new", 0) && liveness.touch_if_watched("1", 0));
        assert!(!liveness.touch_if_watched("0", 0));
    }
}
