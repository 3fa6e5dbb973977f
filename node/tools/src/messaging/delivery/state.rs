//! The in-memory delivery state of a conversation: its announcement marks and its waiter.
//!
//! A conversation has one waiter, and a monitor takes priority: it lives as long as the client, and
//! works after an interrupted turn, when no hook runs.

use std::collections::BTreeMap;

use nexus_contract::hook::WaitKind;
use nexus_domain::limits::MAIL_SHOWN_MAX;
use nexus_node_core::presence::Marks;

/// The time for which unconfirmed news that a waiter received counts as announced.
const OFFER_TTL_MILLIS: u64 = 30 * 1_000;
/// The time for which a monitor's output is offered to the next monitor if no turn follows. A
/// client that is moving to the background no longer shows it.
const SHOWN_TTL_MILLIS: u64 = 10 * 1_000;
/// The longest gap between two requests of a waiter.
const WAITER_TIMEOUT_MILLIS: u64 = 5 * 1_000;
/// The time after a wake in which a prompt counts as automatic, if the client does not say.
const AUTO_PROMPT_MILLIS: u64 = 60 * 1_000;
/// The maximum number of dismissed waiters to remember. Each sends at most one more request.
const DISMISSED_MAX: usize = 8;

/// News that was given to a waiter, but is not yet known to have reached the model. If its delivery
/// fails, the offer is cancelled and the news is announced again.
#[derive(Debug, Clone)]
struct Offer {
    number: u64,
    /// The waiter that received it.
    waiter: Option<String>,
    marks: Marks,
    at: u64,
    counts: bool,
    /// The time at which a monitor printed it.
    shown_at: Option<u64>,
    /// True if the monitor printed only a headline, so that a hook still has to deliver the news.
    is_headline: bool,
}

/// The terms of a new offer.
#[derive(Debug, Clone, Copy)]
pub(super) struct OfferTerms {
    pub(super) number: u64,
    /// True if the turn counts towards the automatic turn limit.
    pub(super) counts: bool,
    pub(super) is_headline: bool,
}

/// A process that long-polls for news.
#[derive(Debug, Clone)]
struct Waiter {
    id: String,
    kind: WaitKind,
    /// Set while it has an open request.
    is_open: bool,
    last_seen: u64,
}

/// The delivery state of one conversation. Times are in milliseconds since the machine booted.
#[derive(Debug, Default)]
pub(super) struct DeliveryState {
    announced: Marks,
    /// The ids of the messages that notices have quoted whole, by their numbers in the inbox.
    quoted: BTreeMap<u64, u64>,
    offer: Option<Offer>,
    waiter: Option<Waiter>,
    /// Waiters that must exit at their next request.
    dismissed: Vec<String>,
    working: bool,
    /// Set if the model has not been given its introduction.
    pub(super) needs_introduction: bool,
    /// Set once a pause has held a waiting read, until the next prompt.
    pub(super) is_held_by_pause: bool,
    /// Turns that nexus began since the user's last input.
    turns: u32,
    auto_turn_at: Option<u64>,
    /// Counts changes, so that news can be computed without a lock and discarded if another
    /// announcement came first.
    revision: u64,
}

impl DeliveryState {
    /// Returns the marks that count as announced, and their revision.
    pub(super) fn announced(&mut self, now: u64) -> (Marks, u64) {
        self.drop_old_offer(now);
        let mut announced = self.announced.clone();
        if let Some(offer) = &self.offer {
            announced.advance(&offer.marks);
        }
        (announced, self.revision)
    }

    /// Like [`Self::announced`], but excludes news for which a monitor printed only a headline.
    pub(super) fn delivered(&mut self, now: u64) -> (Marks, u64) {
        if self.has_headline() {
            (self.announced.clone(), self.revision)
        } else {
            self.announced(now)
        }
    }

    /// Returns the number of the last message that is known to have reached the model.
    pub(super) fn confirmed_mail(&self) -> u64 {
        self.announced.mail
    }

    /// Records the messages that a notice quotes whole, each as its number and its id.
    pub(super) fn note_quoted(&mut self, messages: Vec<(u64, u64)>) {
        self.quoted.extend(messages);
        while self.quoted.len() > MAIL_SHOWN_MAX {
            self.quoted.pop_first();
        }
    }

    /// Removes and returns the quoted messages that are known to have reached the model.
    pub(super) fn take_quoted(&mut self) -> BTreeMap<u64, u64> {
        let unconfirmed = self.quoted.split_off(&self.announced.mail.saturating_add(1));
        std::mem::replace(&mut self.quoted, unconfirmed)
    }

    /// Returns whether the next hook has to deliver the news behind a monitor's headline.
    pub(super) fn has_headline(&self) -> bool {
        self.offer.as_ref().is_some_and(|offer| offer.is_headline)
    }

    fn drop_old_offer(&mut self, now: u64) {
        let is_lost = |offer: &Offer| {
            offer.shown_at.is_none() && now.saturating_sub(offer.at) > OFFER_TTL_MILLIS
        };
        if self.offer.as_ref().is_some_and(is_lost) {
            self.cancel_offer();
        }
    }

    fn cancel_offer(&mut self) {
        if let Some(offer) = self.offer.take() {
            // A later notice may list these messages without their texts.
            self.quoted.retain(|number, _| *number <= self.announced.mail);
            self.revision = self.revision.saturating_add(1);
            self.turns = self.turns.saturating_sub(u32::from(offer.counts));
        }
    }

    /// Records an announcement. Returns `false` if `revision` is outdated.
    pub(super) fn announce(&mut self, marks: &Marks, revision: u64) -> bool {
        if self.revision != revision {
            return false;
        }
        self.revision = self.revision.saturating_add(1);
        self.announced.advance(marks);
        self.offer.take_if(|offer| offer.is_headline);
        true
    }

    /// Records that a waiter received news. Returns `false` if `revision` is outdated.
    pub(super) fn offer(
        &mut self,
        mut marks: Marks,
        revision: u64,
        OfferTerms { number, counts, is_headline }: OfferTerms,
        now: u64,
    ) -> bool {
        if self.revision != revision {
            return false;
        }
        self.revision = self.revision.saturating_add(1);

        if let Some(earlier) = self.offer.take() {
            if !earlier.is_headline {
                self.announced.advance(&earlier.marks);
            }
            marks.advance(&earlier.marks);
        }

        let waiter = self.waiter.as_ref().map(|waiter| waiter.id.clone());
        self.offer =
            Some(Offer { number, waiter, marks, at: now, counts, shown_at: None, is_headline });
        self.note_turn(counts, now);
        true
    }

    /// Counts a turn that nexus starts or continues.
    pub(super) fn note_turn(&mut self, counts: bool, now: u64) {
        self.auto_turn_at = Some(now);
        self.turns = self.turns.saturating_add(u32::from(counts));
    }

    /// Confirms that the model received this offer, and returns the marks for the log.
    pub(super) fn confirm(&mut self, number: Option<u64>) -> Option<Marks> {
        let is_match = |offer: &mut Offer| {
            !offer.is_headline && number.is_none_or(|number| offer.number == number)
        };
        let offer = self.offer.take_if(is_match)?;
        self.announced.advance(&offer.marks);
        Some(offer.marks)
    }

    /// Records that a monitor has printed the news with this number. It is confirmed when a turn
    /// begins, or by [`Self::settle`].
    pub(super) fn show(&mut self, number: u64, now: u64) {
        if let Some(offer) = self.offer.as_mut().filter(|offer| offer.number == number) {
            offer.shown_at.get_or_insert(now);
        }
    }

    /// Confirms an offer that a monitor printed a while ago, and returns the marks for the log.
    pub(super) fn settle(&mut self, now: u64) -> Option<Marks> {
        let is_old = |at: u64| now.saturating_sub(at) >= SHOWN_TTL_MILLIS;
        let number = self.offer.as_ref().filter(|offer| offer.shown_at.is_some_and(is_old))?.number;
        self.confirm(Some(number))
    }

    /// Records that the news with this number could not be delivered to the model.
    pub(super) fn fail(&mut self, number: u64) {
        if self.offer.as_ref().is_some_and(|offer| offer.number == number) {
            self.cancel_offer();
        }
    }

    /// Returns how many turns nexus began since the user's last input.
    pub(super) fn turns(&self) -> u32 {
        self.turns
    }

    /// Returns whether a turn is in progress.
    pub(super) fn is_working(&self) -> bool {
        self.working
    }

    /// Records whether a turn is in progress.
    pub(super) fn set_working(&mut self, working: bool) {
        self.working = working;
    }

    /// Records a prompt, and returns whether the user wrote it. `automatic` is the client's own
    /// report of that, if any.
    pub(super) fn note_prompt(&mut self, automatic: Option<bool>, now: u64) -> bool {
        self.working = true;
        let follows_wake =
            || self.auto_turn_at.is_some_and(|at| now.saturating_sub(at) < AUTO_PROMPT_MILLIS);
        let is_from_user = !automatic.unwrap_or_else(follows_wake);
        if is_from_user {
            self.turns = 0;
            self.auto_turn_at = None;
        }
        // A new turn ends all waiters except a monitor.
        if self.waiter.as_ref().is_some_and(|waiter| waiter.kind != WaitKind::Monitor) {
            self.dismiss();
        }
        is_from_user
    }

    /// Dismisses the current waiter.
    pub(super) fn dismiss(&mut self) {
        let Some(waiter) = self.waiter.take() else { return };
        if self.dismissed.len() >= DISMISSED_MAX {
            self.dismissed.remove(0);
        }
        self.dismissed.push(waiter.id);
    }

    /// Dismisses the waiter of an ended session. A monitor serves its client's next session.
    pub(super) fn dismiss_unless_monitor(&mut self) {
        if self.waiter.as_ref().is_some_and(|waiter| waiter.kind != WaitKind::Monitor) {
            self.dismiss();
        }
    }

    /// Starts or resumes a wait, which may predate this node's restart. Returns whether the waiter
    /// is accepted: a new waiter replaces the old one, but only a monitor replaces a monitor.
    pub(super) fn attach(&mut self, id: &str, kind: WaitKind, now: u64) -> bool {
        if self.dismissed.iter().any(|dismissed| dismissed == id) {
            return false;
        }
        if !self.is_waiting(id) {
            if kind != WaitKind::Monitor && self.has_monitor(now) {
                return false;
            }
            // With a new monitor, another process of the client runs the conversation.
            let is_others = |offer: &Offer| offer.waiter.as_deref() != Some(id);
            if kind == WaitKind::Monitor && self.offer.as_ref().is_some_and(is_others) {
                self.cancel_offer();
            }
            self.dismiss();
        }
        self.waiter = Some(Waiter { id: id.to_owned(), kind, is_open: true, last_seen: now });
        true
    }

    /// Records that a waiter's request has ended. Returns whether another waiter has an open one.
    pub(super) fn pause(&mut self, id: &str, now: u64) -> bool {
        if let Some(waiter) = self.waiter.as_mut().filter(|waiter| waiter.id == id) {
            waiter.is_open = false;
            waiter.last_seen = now;
        }
        self.waiter.as_ref().is_some_and(|waiter| waiter.is_open)
    }

    /// Ends a wait. Returns whether this was the current waiter.
    pub(super) fn detach(&mut self, id: &str) -> bool {
        self.waiter.take_if(|waiter| waiter.id == id).is_some()
    }

    /// Returns whether this is the current waiter.
    pub(super) fn is_waiting(&self, id: &str) -> bool {
        self.waiter.as_ref().is_some_and(|waiter| waiter.id == id)
    }

    /// Returns whether there is a live waiter, so that news is delivered at once.
    pub(super) fn has_waiter(&self, now: u64) -> bool {
        self.waiter.as_ref().is_some_and(|waiter| {
            waiter.is_open || now.saturating_sub(waiter.last_seen) < WAITER_TIMEOUT_MILLIS
        })
    }

    /// Returns whether a monitor prints the news of this conversation.
    pub(super) fn has_monitor(&self, now: u64) -> bool {
        let is_monitor = |waiter: &Waiter| waiter.kind == WaitKind::Monitor;
        self.waiter.as_ref().is_some_and(is_monitor) && self.has_waiter(now)
    }

    /// Returns the kind of the live waiter, if any.
    pub(super) fn waits(&self, now: u64) -> Option<WaitKind> {
        if self.has_waiter(now) { self.waiter.as_ref().map(|waiter| waiter.kind) } else { None }
    }

    /// Removes a waiter that has timed out. Returns whether there was one.
    pub(super) fn drop_lost_waiter(&mut self, now: u64) -> bool {
        let is_lost = self.waiter.is_some() && !self.has_waiter(now);
        if is_lost {
            self.waiter = None;
        }
        is_lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mail(upto: u64) -> Marks {
        Marks { mail: upto, ..Marks::default() }
    }

    fn whole(number: u64) -> OfferTerms {
        OfferTerms { number, counts: true, is_headline: false }
    }

    #[test]
    fn news_behind_a_headline_counts_only_once_a_hook_has_delivered_it() {
        let mut state = DeliveryState::default();
        assert!(state.offer(mail(5), 0, OfferTerms { is_headline: true, ..whole(9) }, 0));
        state.show(9, 0);
        assert_eq!((state.confirm(None), state.settle(OFFER_TTL_MILLIS)), (None, None));
        assert_eq!(state.announced(0).0.mail, 5, "the monitor does not repeat it");
        let (delivered, revision) = state.delivered(0);
        assert_eq!(delivered.mail, 0);
        assert!(state.announce(&mail(5), revision) && !state.has_headline());
    }

    #[test]
    fn only_one_concurrent_hook_announces() {
        let mut state = DeliveryState::default();
        let (_, revision) = state.announced(0);
        assert!(state.announce(&mail(3), revision), "the first hook");
        assert!(!state.announce(&mail(3), revision), "a concurrent hook");
        let (announced, revision) = state.announced(0);
        assert_eq!(announced.mail, 3);
        assert!(state.offer(mail(5), revision, whole(9), 0));
        assert_eq!((state.announced(0).0.mail, state.turns()), (5, 1), "the offer is in flight");
        assert_eq!(state.confirm(Some(8)), None);
        assert_eq!(state.confirm(Some(9)), Some(mail(5)));
        assert_eq!(state.confirm(Some(9)), None, "it is confirmed once");
    }

    #[test]
    fn failed_offer_is_announced_again() {
        let mut state = DeliveryState::default();
        for is_lost in [false, true] {
            let (_, revision) = state.announced(0);
            assert!(state.offer(mail(5), revision, whole(9), 0));
            if !is_lost {
                state.fail(9);
            }
            let later = OFFER_TTL_MILLIS + u64::from(is_lost);
            assert_eq!((state.announced(later).0.mail, state.turns()), (0, 0), "{is_lost}");
        }
    }

    #[test]
    fn recent_monitor_output_is_offered_to_the_next_monitor() {
        for (pause, expected) in [(SHOWN_TTL_MILLIS - 1, 3), (SHOWN_TTL_MILLIS, 5)] {
            let mut state = DeliveryState::default();
            assert!(state.attach("a", WaitKind::Monitor, 0));
            for (number, upto) in [(8, 3), (9, 5)] {
                let (_, revision) = state.announced(0);
                assert!(state.offer(mail(upto), revision, whole(number), 0));
                state.show(number, 0);
            }
            let settled = state.settle(pause);
            assert_eq!(settled, (expected == 5).then(|| mail(5)));
            assert!(state.attach("b", WaitKind::Monitor, pause));
            assert_eq!(state.announced(pause).0.mail, expected, "after {pause} ms");
        }
    }

    #[test]
    fn user_prompt_resets_the_turn_count() {
        let mut state = DeliveryState::default();
        for (automatic, wait, is_from_user) in [
            (None, 0, false),
            (None, AUTO_PROMPT_MILLIS, true),
            (Some(true), AUTO_PROMPT_MILLIS, false),
            (Some(false), 0, true),
        ] {
            state.note_turn(true, 7);
            assert_eq!(
                state.note_prompt(automatic, 7 + wait),
                is_from_user,
                "{automatic:?} {wait}"
            );
            assert_eq!(state.turns() == 0, is_from_user);
            state.turns = 0;
        }
    }

    #[test]
    fn one_waiter_at_a_time_and_monitors_take_priority() {
        use WaitKind::{Idle, Listen, Monitor};
        let mut state = DeliveryState::default();
        assert!(state.attach("a", Idle, 0) && state.attach("a", Idle, 1));
        assert!(state.attach("b", Listen, 2), "a new one ends the old one");
        assert!(!state.attach("a", Idle, 3) && state.is_waiting("b"));
        state.note_prompt(Some(false), 4);
        assert!(!state.attach("b", Listen, 5), "a prompt dismissed it");
        assert!(state.attach("m", Monitor, 6) && !state.attach("c", Idle, 7));
        state.note_prompt(Some(false), 8);
        assert!(state.has_monitor(9), "a monitor stays during a turn");
        state.pause("m", 10);
        assert!(state.has_monitor(10 + WAITER_TIMEOUT_MILLIS - 1));
        assert!(
            state.drop_lost_waiter(10 + WAITER_TIMEOUT_MILLIS) && state.attach("c", Idle, 99_999)
        );
    }
}
