//! Holds a `read` until there is a message or other waking news, or until its time is up.
//!
//! The wait looks only at the local state and moves no cursor, so it survives a change of leader
//! and can be cancelled at any moment. One read follows it, under the call's request id.

use std::time::Duration;

use nexus_contract::hook::WaitKind;
use nexus_contract::mail::{MeetingTurn, ReadInput, TurnStep};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::{Confirmation, Room, Status};
use nexus_domain::conversations::{self, caller_row};
use nexus_domain::meetings::{self, Step, Turn};
use nexus_domain::questions::{self, Question};
use nexus_domain::reply::IdRange;
use nexus_domain::{Fault, Read, chat, mail, people};
use nexus_node_core::caller::Caller;
use nexus_node_core::outbox::Address;
use nexus_node_core::presence::Position;
use nexus_node_core::{Call, Context, ToolOutput, ToolResult, clients, errors, with_note};
use nexus_node_format::time;
use nexus_raft::View;
use serde_json::json;
use tokio::time::Instant;

use super::quoted::plain;
use super::read_history::ReadHistory;
use super::state::DeliveryState;
use super::text::FormatOptions;
use super::waits::WaitGuard;
use super::{Delivery, joined};
use crate::messaging::local_mail::LocalInbox;
use crate::messaging::mail::reading;
use crate::messaging::meetings::guidance;
use crate::messaging::{unread, waiting};

/// The waiter that stands for all waiting reads of a conversation without hooks.
const WAITER: &str = "read";
/// The note of a wait that has nothing else to say.
const NOTHING: &str = "Nothing has arrived.";

impl Delivery {
    /// Begins a read, and returns its number.
    pub(crate) fn begin_read(&self, id: &str) -> u64 {
        self.with_reads(id, ReadHistory::begin)
    }

    /// Begins the wait of a read, and returns the time at which it has to end.
    pub(crate) fn begin_wait(&self, id: &str, wanted: Duration, follows_lost: bool) -> Instant {
        let now = self.clock.boot_millis();
        let allowed = self.with_reads(id, |reads| {
            if follows_lost && clients::confirms_itself(id) {
                reads.note_silent_timeout(now);
            }
            reads.begin_wait(wanted, now)
        });
        Instant::now() + allowed
    }

    /// Returns whether the read with this number must take no messages any more.
    pub(crate) fn is_overtaken(&self, id: &str, read: u64) -> bool {
        self.with_reads(id, |reads| reads.is_overtaken(read))
    }

    /// Waits until a read has something to return, but not beyond `until`. Returns true if that has
    /// arrived during the wait.
    pub(crate) async fn wait_for_read(
        &self,
        context: &Context,
        call: &Call<'_>,
        input: &ReadInput,
        until: Instant,
    ) -> Result<bool, ApiError> {
        let caller = call.require_caller()?;
        // Others can address only a registered caller, and a new process may have missed messages.
        match context.ensure_registered(call, caller).await {
            Ok(()) => {}
            Err(error) if error.code == ErrorCode::NoQuorum => {}
            Err(error) => return Err(error),
        }

        let id = &caller.id;
        let mut held = None;
        let mut is_woken = false;
        loop {
            let news = self.news_of(id);
            let mut arrival = std::pin::pin!(news.notified());
            // Subscribe before checking, or a message that arrives in between would not end the
            // wait.
            arrival.as_mut().enable();
            if has_messages(context, call, caller, input)?
                || self.has_new_turn(id)
                || self.has_other_news(id)
            {
                break;
            }

            if held.is_none() {
                held = self.begin_listening(id);
            }
            tokio::select! {
                () = arrival => is_woken = true,
                () = tokio::time::sleep_until(until) => {
                    is_woken = false;
                    self.presence.skip_activity_report(id);
                    break;
                }
                () = self.stopping.cancelled() => {
                    let text = "the node is stopping; nothing was read, so call again";
                    return Err(ApiError::new(ErrorCode::Stopping, text).with_retry_after(1));
                }
            }
        }

        if let Some(held) = held {
            held.finish();
        }
        Ok(is_woken)
    }

    /// Adds to the result of a waiting read the other news, the caller's turns and its next step.
    pub(crate) fn complete_read(&self, id: &str, mut output: ToolOutput) -> ToolResult {
        let pending = self.cluster.read_local(|view| Pending::load(view, id));
        let mut pending = pending.map_err(errors::read_failed)?;
        pending.turns.retain(|(meeting, _)| !self.has_queued_post(id, meeting));
        let has_messages = output.get("messages").and_then(|all| all.get(0)).is_some();
        let keys = pending.turns.iter().map(|(meeting, turn)| (meeting.clone(), turn.asked));
        let (repeated, seconds, limit) = self.with_reads(id, |reads| {
            reads.end_wait(has_messages && !output.contains_key("cursorMoved"));
            (reads.note_turns(keys.collect()), reads.advised_seconds(), reads.limit_seconds())
        });

        if !pending.turns.is_empty() {
            let list = |(meeting, turn): &(String, Turn)| {
                listed(meeting, turn, repeated.contains(&(meeting.clone(), turn.asked)))
            };
            output
                .insert("turns".to_owned(), json!(Vec::from_iter(pending.turns.iter().map(list))));
        }

        // New messages may fill the result. The other news then ends the next wait at once.
        if has_messages && !output.contains_key("cursorMoved") {
            return Ok(output);
        }
        let reminder = self.remind_of_rooms(id);
        let news = joined(self.announce(id, FormatOptions::default()), reminder);
        let advice = pending.advice(news.as_deref(), seconds);
        let advice =
            advice.or_else(|| (!has_messages && news.is_none()).then(|| NOTHING.to_owned()));
        let limit = limit.map(|seconds| {
            format!("Your client has ended a call after {seconds} s, so waits end before that.")
        });
        Ok(with_note(output, joined(joined(news, advice), limit)))
    }

    /// Returns a reminder of the rooms whose news an earlier wait has announced, if their posts are
    /// still unread. That result may be lost. Call it before the next announcement.
    fn remind_of_rooms(&self, id: &str) -> Option<String> {
        if !clients::confirms_itself(id) {
            return None;
        }
        // A moderated meeting repeats the turn instead.
        let news = self.load_news(id, DeliveryState::delivered).map(|(news, ..)| news.meetings);
        let waking = news.into_iter().flatten().filter(|news| news.wakes && news.turn.is_none());
        let announced = waking.map(|news| news.meeting.id).collect();

        let is_unread = |room: &str| {
            let room = Room::Meeting(room.to_owned());
            self.cluster.read_local(|view| chat::unread(view, &room, id)).unwrap_or(false)
        };
        let rooms = self.with_reads(id, |reads| reads.note_rooms(announced, is_unread));
        (!rooms.is_empty()).then(|| {
            format!(
                "Posts are still unread: call read_messages with meetingId {}.",
                rooms.join(", ")
            )
        })
    }

    /// Gives the reads that were waiting before this node's restart the usual time to call again.
    /// Conversations that do not are then no longer shown as listening.
    pub(super) fn expect_interrupted_reads(&self) {
        let all = self.cluster.read_local(|view| conversations::peers(view, None, usize::MAX));
        for row in all.unwrap_or_default() {
            if row.home == self.cluster.node()
                && row.status == Status::Listening
                && let Some(held) = self.begin_listening(&row.id)
            {
                self.presence.record_status(&row.id, Status::Listening);
                held.finish();
            }
        }
    }

    /// Returns whether a conversation has a turn that it may not know of. A program reads only
    /// `turns`, so it does not matter whether the note of another result has announced it.
    fn has_new_turn(&self, id: &str) -> bool {
        let owed = self.cluster.read_local(|view| meetings::owed_by(view, id)).unwrap_or_default();
        let has_hooks = !clients::confirms_itself(id);
        owed.into_iter().any(|(meeting, turn)| {
            !self.has_queued_post(id, &meeting)
                && self.with_reads(id, |reads| reads.is_news(&(meeting, turn.asked), has_hooks))
        })
    }

    /// Returns whether a post to a meeting waits in the outbox. It takes its sender's turn there.
    fn has_queued_post(&self, id: &str, meeting: &str) -> bool {
        let room = Address::Meeting(meeting.to_owned());
        self.outbox.of(id).iter().any(|post| post.is_queued() && post.to == room)
    }

    /// Returns whether a meeting or a notice would wake a conversation.
    fn has_other_news(&self, id: &str) -> bool {
        self.with_reads(id, |reads| reads.has_lost_rooms())
            || self.load_waking_news(id).is_some_and(|(news, ..)| news.wakes_without_mail())
    }

    /// Shows a conversation as listening, unless something else reports its status.
    pub(super) fn begin_listening(&self, id: &str) -> Option<WaitGuard<'_>> {
        if !clients::confirms_itself(id) {
            return None;
        }
        let now = self.clock.boot_millis();
        self.with_state(id, |state| state.attach(WAITER, WaitKind::Listen, now));

        // A client that waits again at once must cause no write.
        let row = self.cluster.read_local(|view| caller_row(view, id)).ok().flatten();
        if row.is_none_or(|row| row.status != Status::Listening) {
            self.presence.record_status(id, Status::Listening);
        }
        Some(WaitGuard::new(self, id, WAITER))
    }
}

/// Returns whether a read would return messages that its caller may not have.
fn has_messages(
    context: &Context,
    call: &Call<'_>,
    caller: &Caller,
    input: &ReadInput,
) -> Result<bool, ApiError> {
    let key = unread::key(&caller.id, "");
    let is_cut_off = context.cluster.unavailable_reason().is_some();
    let previewed = context.presence.previewed(&key).unwrap_or_default();
    let is_open = context.presence.open_read(&key, call.request_id).is_some();

    let query = |view: &View<'_>| {
        let inbox = LocalInbox::load(view, &context.outbox, context.cluster.node(), &caller.id)?;
        if inbox.has_message_for(call) {
            return Ok(true);
        }
        // Without a quorum, each read returns the same messages, which must end only one wait.
        if is_cut_off {
            let next = reading::preview(view, &context.outbox, call, &caller.id, input.count)?;
            let newest = newest_of(view, &caller.id, next)?;
            return Ok(newest.is_some_and(|newest| !previewed.covers(&newest)));
        }
        // An earlier attempt may have taken messages, and its response may have been lost.
        if is_open || context.is_repeated(view, call, caller)? {
            return Ok(true);
        }
        // A locked message ends no wait, and neither do those behind it.
        if mail::is_next_locked(view, &caller.id)? {
            return Ok(false);
        }
        if call.confirmation.is_none() {
            return Ok(inbox.unread(view)? > 0);
        }
        if call.confirmation == Some(Confirmation::Missing) && has_just_asked(view, &caller.id)? {
            return Ok(false);
        }
        let readable = mail::read_position(view, &caller.id, call.confirmation)?.readable;
        Ok(readable.after < readable.upto)
    };
    context.cluster.read_local(query).map_err(errors::read_failed)
}

/// Returns whether a reader has sent a request since the last message that it was offered. If a
/// repeat ended its wait, a program that asks and waits once would miss its answer.
fn has_just_asked(state: &dyn Read, reader: &str) -> Result<bool, Fault> {
    if mail::unread(state, reader)? > 0 {
        return Ok(false);
    }
    let Some(sent) = mail::sent(state, reader, None, 1)?.pop() else { return Ok(false) };
    let is_request = |(_, it): (_, mail::Envelope)| it.expects_reply && it.reply_to.is_none();
    if !mail::envelope(state, sent.id)?.is_some_and(is_request) {
        return Ok(false);
    }

    // The asker of a question among the repeats may be waiting too.
    let repeats = mail::read_position(state, reader, Some(Confirmation::Missing))?.readable;
    let can_wait = |mail::Message { envelope, .. }: &mail::Message| {
        envelope.id < sent.id && (!envelope.is_question || envelope.answered_by.is_some())
    };
    Ok(mail::load(state, reader, repeats, usize::MAX)?.iter().all(can_wait))
}

/// Returns the position of the last message of an offer.
fn newest_of(
    state: &dyn Read,
    reader: &str,
    next: mail::NextMessages,
) -> Result<Option<Position>, Fault> {
    let offered = IdRange { after: next.again.after, upto: next.fresh.upto };
    if offered.after >= offered.upto {
        return Ok(None);
    }
    let newest = mail::load(state, reader, offered, usize::MAX)?.pop();
    Ok(newest.map(|it| Position { id: it.envelope.id, at: time::text(it.envelope.at) }))
}

/// The things that a conversation owes or awaits.
struct Pending {
    /// Its turns, each with the id of its meeting.
    turns: Vec<(String, Turn)>,
    /// Its open questions, each with the name of its recipient.
    questions: Vec<(Question, String)>,
    /// True if it is a member of a moderated meeting that has not ended.
    is_in_meeting: bool,
}

impl Pending {
    fn load(state: &dyn Read, id: &str) -> Result<Self, Fault> {
        let mut questions = Vec::new();
        for question in questions::asked_by(state, id)? {
            let name = people::address_of(state, &question.recipient)?;
            questions.push((question, name));
        }
        let turns = meetings::owed_by(state, id)?;
        Ok(Self { turns, questions, is_in_meeting: meetings::is_in_moderated(state, id)? })
    }

    /// Returns the next step after a wait that has brought no message, besides what `news` says.
    fn advice(&self, news: Option<&str>, wait_seconds: u32) -> Option<String> {
        // A member that has asked in a meeting may need the answer for its turn.
        let is_blocked = |meeting: &str| {
            let room = Room::Meeting(meeting.to_owned());
            self.questions.iter().any(|(question, _)| question.is_in(&room))
        };
        if let Some((meeting, turn)) = self.turns.iter().find(|(meeting, _)| !is_blocked(meeting)) {
            let request = guidance::turn(meeting, &turn.step);
            let is_announced = news.is_some_and(|news| news.contains(&request));
            return (!is_announced && !turn.is_only_answer).then_some(request);
        }

        let again = waiting::call_read_for(wait_seconds);
        if let Some((_, name)) = self.questions.first() {
            let name = plain(name);
            Some(format!(
                "{name} has not answered yet: {again} again. nexus says if no answer comes."
            ))
        } else {
            self.is_in_meeting.then(|| format!("The meeting continues: {again} again."))
        }
    }
}

fn listed(meeting: &str, turn: &Turn, again: bool) -> MeetingTurn {
    let step = match turn.step {
        _ if turn.is_only_answer => TurnStep::Answer,
        Step::Positions => TurnStep::Position,
        Step::Drafting { .. } => TurnStep::Draft,
        Step::Stances { .. } => TurnStep::Stance,
    };
    let draft_id = Some(turn.step.draft()).filter(|draft| *draft != 0);
    MeetingTurn { meeting_id: meeting.to_owned(), step, draft_id, again }
}
