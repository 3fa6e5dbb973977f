//! The facts about a conversation's earlier reads that its next one depends on.
//!
//! Some clients give up a call without telling the node. Their abandoned wait must take nothing,
//! and the next one should end before their time limit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nexus_contract::limits::{CLIENT_PATIENCE_MIN, READ_WAIT_SECONDS_ADVISED};
use nexus_node_core::hook::{Kind, ParsedHook};

use super::Delivery;

/// The time limit of a client that gives up its calls in silence. Its next call comes later than
/// its limit by an unknown time, so this is the shortest limit of the known clients.
const SILENT_LIMIT_MILLIS: u64 = 5_000;
/// The part of a client's time limit that is left for the read after the wait.
const MARGIN_MILLIS: u64 = 600;
/// The time for which a limit is remembered. A person or a broken link may have cancelled the call.
const LIMIT_KEPT_MILLIS: u64 = 10 * 60 * 1_000;
/// The number of different waits that are advised in turn.
const ADVISED_WAITS: u32 = 10;

/// The number of waits that remind a reader of announced posts which it does not read.
const REMINDERS_MAX: u32 = 3;
/// The number of messages that are remembered as fetched by their id.
const FETCHED_MAX: usize = 200;

/// A meeting's id, and the message that asks for a turn in it.
pub(super) type TurnKey = (String, u64);

/// The record of one conversation's reads. Times are in milliseconds since the machine booted.
#[derive(Debug, Default)]
pub(super) struct ReadHistory {
    /// The number of the only read that may still take messages.
    newest: u64,
    /// The start of the newest wait, until it ends by itself.
    waits_since: Option<u64>,
    /// The time after which the client has cancelled a wait, and when it did.
    time_limit: Option<(u64, u64)>,
    /// The number of waits in a row that have brought nothing.
    empty_waits: u32,
    /// True from a wait that has brought messages until a hook shows that the turn continues.
    has_open_result: bool,
    /// The turns that the last waiting read has returned, and those that it has repeated.
    returned_turns: Vec<TurnKey>,
    repeated_turns: Vec<TurnKey>,
    /// The rooms whose news a wait has announced, with the number of reminders that are left.
    announced_rooms: BTreeMap<String, u32>,
    /// True if that announcement is known to be lost.
    has_lost_rooms: bool,
    /// The log's last message that the reader has confirmed.
    named: u64,
    /// The last message from the outbox that ended a result, and the log's message before it.
    queued: Option<(String, u64)>,
    /// The newest messages that it has fetched by their id. The log has no record of that.
    fetched: BTreeSet<String>,
}

impl ReadHistory {
    /// Begins a read, and returns its number.
    pub(super) fn begin(&mut self) -> u64 {
        self.newest += 1;
        self.newest
    }

    /// Returns whether a later read or a new prompt shows that nobody may wait for this read.
    pub(super) fn is_overtaken(&self, read: u64) -> bool {
        self.newest != read
    }

    /// Begins a wait, and returns how long it may last.
    pub(super) fn begin_wait(&mut self, wanted: Duration, now: u64) -> Duration {
        self.waits_since = Some(now);
        self.time_limit.take_if(|(_, at)| now.saturating_sub(*at) >= LIMIT_KEPT_MILLIS);
        let longest =
            self.time_limit.map(|(limit, _)| Duration::from_millis(limit - MARGIN_MILLIS));
        longest.map_or(wanted, |longest| longest.min(wanted))
    }

    /// Ends the newest wait.
    pub(super) fn end_wait(&mut self, has_messages: bool) {
        self.waits_since = None;
        self.has_open_result = has_messages;
        self.empty_waits = if has_messages { 0 } else { self.empty_waits.saturating_add(1) };
    }

    /// Takes the moment at which a client cancels its wait for the client's time limit.
    fn note_cancellation(&mut self, now: u64) {
        self.learn_limit(now, u64::MAX);
    }

    /// Like [`Self::note_cancellation`], for a wait that its client has left behind.
    pub(super) fn note_silent_timeout(&mut self, now: u64) {
        self.learn_limit(now, SILENT_LIMIT_MILLIS);
    }

    fn learn_limit(&mut self, now: u64, most: u64) {
        // An earlier end has another cause.
        let is_believed = |waited: &u64| Duration::from_millis(*waited) >= CLIENT_PATIENCE_MIN;
        let waited = self.waits_since.take().map(|since| now.saturating_sub(since));
        if let Some(waited) = waited.filter(is_believed) {
            self.time_limit = Some((waited.min(most), now));
        }
    }

    /// Records the rooms that a result announces, and returns the earlier ones to remind of.
    pub(super) fn note_rooms(
        &mut self,
        announced: Vec<String>,
        is_unread: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        self.has_lost_rooms = false;
        self.announced_rooms.retain(|room, left| {
            let is_due = *left > 0 && !announced.contains(room) && is_unread(room);
            *left = left.saturating_sub(1);
            is_due
        });

        let earlier = self.announced_rooms.keys().cloned().collect();
        self.announced_rooms.extend(announced.into_iter().map(|room| (room, REMINDERS_MAX)));
        earlier
    }

    /// Returns whether a wait should end at once, because the news of a room was lost.
    pub(super) fn has_lost_rooms(&self) -> bool {
        self.has_lost_rooms
    }

    /// Returns the client's time limit in whole seconds, if one is known.
    pub(super) fn limit_seconds(&self) -> Option<u64> {
        self.time_limit.map(|(millis, _)| (millis + 500) / 1_000)
    }

    /// Returns the wait to advise. Gemini CLI takes the fifth identical call for a loop.
    pub(super) fn advised_seconds(&self) -> u32 {
        READ_WAIT_SECONDS_ADVISED - self.empty_waits.saturating_sub(2) % ADVISED_WAITS
    }

    /// Returns whether a turn ends a wait. Without hooks, the first result may have been lost.
    pub(super) fn is_news(&self, turn: &TurnKey, has_hooks: bool) -> bool {
        let known = if has_hooks { &self.returned_turns } else { &self.repeated_turns };
        !known.contains(turn)
    }

    /// Records the turns in a result, and returns those that were in the previous one too.
    pub(super) fn note_turns(&mut self, turns: Vec<TurnKey>) -> Vec<TurnKey> {
        self.repeated_turns = std::mem::replace(&mut self.returned_turns, turns);
        self.repeated_turns.retain(|turn| self.returned_turns.contains(turn));
        self.repeated_turns.clone()
    }

    fn note_loss(&mut self) {
        self.has_open_result = false;
        self.has_lost_rooms = self.announced_rooms.values().any(|left| *left == REMINDERS_MAX);
        self.returned_turns.clear();
        self.repeated_turns.clear();
    }
}

impl Delivery {
    /// Updates the history of a conversation's reads.
    pub(super) fn with_reads<T>(&self, id: &str, change: impl FnOnce(&mut ReadHistory) -> T) -> T {
        self.with_conversation(id, |conversation| change(&mut conversation.reads))
    }

    /// Records the id of the log's message that a reader has confirmed.
    pub(crate) fn note_named(&self, id: &str, message: u64) {
        self.with_reads(id, |reads| reads.named = message);
    }

    /// Records that a reader has fetched a message by its id.
    pub(crate) fn note_fetched(&self, id: &str, message: &str) {
        self.with_reads(id, |reads| {
            reads.fetched.insert(message.to_owned());
            if reads.fetched.len() > FETCHED_MAX {
                reads.fetched.pop_first();
            }
        });
    }

    /// Returns whether a reader has fetched a message by its id.
    pub(crate) fn has_fetched(&self, id: &str, message: &str) -> bool {
        self.with_reads(id, |reads| reads.fetched.contains(message))
    }

    /// Records a result that ends with a message from the outbox. Of several results that end with
    /// one message, the reader may have only the first.
    pub(crate) fn note_queued_result(&self, id: &str, queued: &str, logged: u64) {
        self.with_reads(id, |reads| {
            if reads.queued.as_ref().is_none_or(|(known, _)| known != queued) {
                reads.queued = Some((queued.to_owned(), logged));
            }
        });
    }

    /// Returns the log's last message that a reader confirms by naming one from the outbox.
    pub(crate) fn last_logged_before(&self, id: &str, queued: &str) -> u64 {
        self.with_reads(id, |reads| {
            let result = reads.queued.as_ref().filter(|(known, _)| known == queued);
            result.map_or(0, |(_, logged)| *logged).max(reads.named)
        })
    }

    /// Records that the result of a read did not reach its reader, who gets the messages again.
    pub(crate) fn note_undelivered(&self, id: &str) {
        self.with_reads(id, ReadHistory::note_loss);
        self.presence.record_undelivered(id);
    }

    /// Like [`Self::note_undelivered`], for a read that its client has cancelled. The cancellation
    /// of an agent with hooks comes from its person, and shows no time limit.
    pub(crate) fn note_cancelled(&self, id: &str) {
        if !nexus_node_core::clients::has_hooks(id) {
            let now = self.clock.boot_millis();
            self.with_reads(id, |reads| reads.note_cancellation(now));
        }
        self.note_undelivered(id);
    }

    /// Judges by a hook event whether the model has got the result of its last wait. If it has not,
    /// returns the advice to read again.
    pub(super) fn judge_last_wait(&self, event: &ParsedHook) -> Option<String> {
        let is_turn_over = matches!(event.kind(), Kind::Prompt | Kind::Interrupted);
        let continues = matches!(event.kind(), Kind::AfterTool | Kind::AfterTools | Kind::Stop);
        let is_lost = self.with_reads(&event.id, |reads| {
            if is_turn_over {
                reads.begin();
            }
            let was_open =
                (is_turn_over || continues) && std::mem::take(&mut reads.has_open_result);
            was_open && (is_turn_over || event.is_failure())
        });

        is_lost.then(|| {
            self.note_undelivered(&event.id);
            "[nexus] Messages have arrived during a read that was interrupted: call read."
                .to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WANTED: Duration = Duration::from_secs(45);

    #[test]
    fn waits_end_before_the_time_at_which_one_was_cancelled() {
        let mut reads = ReadHistory::default();
        assert_eq!(reads.begin_wait(WANTED, 0), WANTED);
        reads.note_cancellation(4_990);
        assert_eq!(reads.begin_wait(WANTED, 5_000), Duration::from_millis(4_390));
        assert_eq!(reads.limit_seconds(), Some(5));
        assert_eq!(reads.begin_wait(WANTED, 4_990 + LIMIT_KEPT_MILLIS), WANTED);
    }

    #[test]
    fn early_or_late_cancellation_shows_no_limit() {
        let mut reads = ReadHistory::default();
        reads.begin_wait(WANTED, 0);
        reads.note_cancellation(2_499);
        reads.begin_wait(WANTED, 3_000);
        reads.end_wait(true);
        reads.note_cancellation(9_000);
        assert_eq!(reads.limit_seconds(), None);
    }

    #[test]
    fn no_five_advised_waits_in_a_row_are_the_same() {
        let mut reads = ReadHistory::default();
        let mut advised = vec![reads.advised_seconds()];
        for _ in 0..40 {
            reads.end_wait(false);
            advised.push(reads.advised_seconds());
        }
        assert!(advised.windows(5).all(|five| five.iter().any(|one| *one != five[0])));
    }
}
