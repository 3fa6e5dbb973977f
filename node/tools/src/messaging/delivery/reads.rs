//! Holds a `read` until there is a message or other waking news, or until its time is up.
//!
//! The wait looks only at the local state and moves no cursor, so it survives a change of leader
//! and can be cancelled at any moment. One read follows it, under the call's request id.

use nexus_contract::hook::WaitKind;
use nexus_contract::mail::{MeetingTurn, ReadInput, TurnStep};
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::command::{Room, Status};
use nexus_domain::conversations::{self, caller_row};
use nexus_domain::meetings::{self, Step, Turn};
use nexus_domain::questions::{self, Question};
use nexus_domain::reply::IdRange;
use nexus_domain::{Fault, Read, mail, people};
use nexus_node_core::caller::Caller;
use nexus_node_core::presence::Position;
use nexus_node_core::{Call, Context, ToolOutput, ToolResult, clients, errors, with_note};
use nexus_node_format::time;
use nexus_raft::View;
use serde_json::json;
use tokio::time::Instant;

use super::quoted::plain;
use super::text::FormatOptions;
use super::waits::WaitGuard;
use super::{Delivery, joined};
use crate::messaging::local_mail::LocalInbox;
use crate::messaging::meetings::guidance;
use crate::messaging::{unread, waiting};

/// The waiter that stands for all waiting reads of a conversation without hooks.
const WAITER: &str = "read";

impl Delivery {
    /// Waits until a read has something to return, for at most `waitSeconds`.
    pub(crate) async fn wait_for_read(
        &self,
        context: &Context,
        call: &Call<'_>,
        caller: &Caller,
        input: &ReadInput,
    ) -> Result<(), ApiError> {
        let until = Instant::now() + input.wait();
        // Others can address only a registered caller, and a new process may have missed messages.
        match context.ensure_registered(call, caller).await {
            Ok(()) => {}
            Err(error) if error.code == ErrorCode::NoQuorum => {}
            Err(error) => return Err(error),
        }

        let id = &caller.id;
        let mut held = None;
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
                () = arrival => {}
                () = tokio::time::sleep_until(until) => {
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
        Ok(())
    }

    /// Adds to the result of a waiting read the other news, the caller's turns and its next step.
    pub(crate) fn complete_read(&self, id: &str, mut output: ToolOutput) -> ToolResult {
        let pending = self.cluster.read_local(|view| Pending::load(view, id));
        let pending = pending.map_err(errors::read_failed)?;
        if let Some(conversation) = self.lock().conversations.get_mut(id) {
            let turns = pending.turns.iter().map(|(meeting, turn)| (meeting.clone(), turn.asked));
            conversation.returned_turns = turns.collect();
        }
        if !pending.turns.is_empty() {
            let turns: Vec<_> = pending.turns.iter().map(|(id, turn)| listed(id, turn)).collect();
            output.insert("turns".to_owned(), json!(turns));
        }

        // New messages may fill the result. The other news then ends the next wait at once.
        let has_messages = output.get("messages").and_then(|all| all.get(0)).is_some();
        if has_messages && !output.contains_key("cursorMoved") {
            return Ok(output);
        }
        let news = self.announce(id, FormatOptions::default());
        let advice = pending.advice(news.as_deref());
        Ok(with_note(output, joined(news, advice)))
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

    /// Returns whether a conversation has a turn that no wait has returned. A program reads only
    /// `turns`, so it does not matter whether the note of another result has announced it.
    fn has_new_turn(&self, id: &str) -> bool {
        let owed = self.cluster.read_local(|view| meetings::owed_by(view, id)).unwrap_or_default();
        let inner = self.lock();
        let Some(conversation) = inner.conversations.get(id) else { return !owed.is_empty() };
        let mut owed = owed.into_iter().map(|(meeting, turn)| (meeting, turn.asked));
        owed.any(|turn| !conversation.returned_turns.contains(&turn))
    }

    /// Returns whether a meeting or a notice would wake a conversation.
    fn has_other_news(&self, id: &str) -> bool {
        self.load_waking_news(id).is_some_and(|(news, ..)| news.wakes_without_mail())
    }

    /// Shows a conversation as listening, unless something else reports its status.
    pub(super) fn begin_listening(&self, id: &str) -> Option<WaitGuard<'_>> {
        if clients::has_hooks(id) || people::is_person(id) || id.caller_kind().is_bus() {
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
            let newest = newest_offered(view, &caller.id, input.count)?;
            return Ok(newest.is_some_and(|newest| !previewed.covers(&newest)));
        }
        // An earlier attempt may have taken messages, and its response may have been lost.
        Ok(is_open || context.is_repeated(view, call, caller)? || inbox.unread(view)? > 0)
    };
    context.cluster.read_local(query).map_err(errors::read_failed)
}

/// Returns the position of the last message that a read of `count` messages would get from the log.
fn newest_offered(state: &dyn Read, reader: &str, count: u32) -> Result<Option<Position>, Fault> {
    let next = mail::next(state, reader, count)?;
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
    fn advice(&self, news: Option<&str>) -> Option<String> {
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

        let again = waiting::call_read();
        if let Some((_, name)) = self.questions.first() {
            let name = plain(name);
            Some(format!(
                "{name} has not answered yet: {again} again. nexus says if no answer comes."
            ))
        } else if self.is_in_meeting {
            Some(format!("The meeting continues: {again} again."))
        } else {
            news.is_none().then(|| "Nothing has arrived.".to_owned())
        }
    }
}

fn listed(meeting: &str, turn: &Turn) -> MeetingTurn {
    let step = match turn.step {
        _ if turn.is_only_answer => TurnStep::Answer,
        Step::Positions => TurnStep::Position,
        Step::Drafting { .. } => TurnStep::Draft,
        Step::Stances { .. } => TurnStep::Stance,
    };
    let draft_id = Some(turn.step.draft()).filter(|draft| *draft != 0);
    MeetingTurn { meeting_id: meeting.to_owned(), step, draft_id }
}
