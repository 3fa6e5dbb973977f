//! Decides which question a direct message answers.
//!
//! A reply answers the message that it names, and no other. Agents often answer with a plain
//! message instead. That counts only if there is no doubt: its recipient has one open question to
//! its sender, and the sender was shown that question. A wrong "Yes." is worse than a reminder.

use alloc::string::String;
use alloc::vec::Vec;

use super::envelope;
use super::forwarding::update;
use super::heard::{has_waking, is_known_to_reader};
use crate::conversation::mail::tables;
use crate::conversation::meetings;
use crate::conversation::questions::{self, Question, Silence};
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::questions as limits;

/// The effect of a direct message on the earlier ones of its recipient.
pub(super) struct Answer {
    /// The message in its sender's inbox that it answers.
    message: Option<u64>,
    /// The questions that it closes.
    closed: Vec<Question>,
}

impl Answer {
    /// Finds the effect of a message to `asker`. `named` is the message that a reply names.
    pub(super) fn find(
        context: &Context<'_>,
        sender: &str,
        asker: &str,
        named: Option<u64>,
    ) -> Result<Self, Fault> {
        let mut closed = Vec::new();
        let mut open = Vec::new();
        for question in questions::between(context.state, asker, sender)? {
            let is_named = question.room.is_none() && Some(question.message) == named;
            if is_named || awaits_any_message(context.state, &question)? {
                closed.push(question);
            } else {
                open.push(question);
            }
        }

        let mut message = named;
        if let (None, [only]) = (named, open.as_slice())
            && was_shown(context, only)?
            && !has_untracked_question(context, only)?
        {
            message = only.room.is_none().then_some(only.message);
            closed.append(&mut open);
        }
        Ok(Self { message, closed })
    }

    /// Returns whether it ends a wait, for which its asker has been promised a wake-up.
    pub(super) fn ends_wait(&self) -> bool {
        !self.closed.is_empty()
    }

    /// Returns the id under which the asker knows the answered message.
    pub(super) fn reply_to(&self, state: &dyn Read) -> Result<Option<u64>, Fault> {
        self.message.map(|message| original_id(state, message)).transpose()
    }

    /// Records that it was delivered as the message `id`.
    pub(super) fn record(&self, context: &mut Context<'_>, id: u64) -> Result<(), Fault> {
        if let Some(message) = self.message {
            update(context, message, |it| it.answered_by = it.answered_by.or(Some(id)))?;
        }
        self.closed.iter().try_for_each(|question| questions::close(context, question))
    }
}

/// Records why a message has no answer, and returns the id under which its sender knows it.
pub(crate) fn record_silence(
    context: &mut Context<'_>,
    message: u64,
    why: Silence,
) -> Result<u64, Fault> {
    update(context, message, |it| it.silence = Some(why))?;
    original_id(context.state, message)
}

/// Returns the id of the message of which this one is a copy, or else its own.
fn original_id(state: &dyn Read, message: u64) -> Result<u64, Fault> {
    Ok(envelope(state, message)?.and_then(|(_, it)| it.copy_of).unwrap_or(message))
}

/// Returns whether a question is only a task's wait for the next message. A task can wait after a
/// message that asks nothing, or after the reply "Let me check".
fn awaits_any_message(state: &dyn Read, question: &Question) -> Result<bool, Fault> {
    if question.room.is_some() {
        return Ok(false);
    }
    let asked = envelope(state, question.message)?;
    Ok(asked.is_none_or(|(_, it)| !it.is_question || it.answered_by.is_some()))
}

/// Returns whether a question was shown to its recipient.
fn was_shown(context: &Context<'_>, question: &Question) -> Result<bool, Fault> {
    let Question { recipient, room, message, .. } = question;
    let Some(room) = room else { return is_known_to_reader(context.state, *message) };
    // A post reaches its reader as a mention in the inbox, or as the news of a meeting.
    let has_unseen_mention = has_waking(context.state, recipient)?;
    Ok(!has_unseen_mention && !meetings::has_missed(context, room, recipient, *message)?)
}

/// Returns whether the asker waits for the answer to another recent message, which has opened no
/// question: for example, its recipient was offline, or a limit was reached.
fn has_untracked_question(context: &Context<'_>, tracked: &Question) -> Result<bool, Fault> {
    let inbox = tables::ENVELOPES.prefix_range::<String>(&tracked.recipient);
    let rows = tables::ENVELOPES.rows(&*context.state, inbox, Direction::Reverse);
    for row in rows.take(limits::UNTRACKED_SCANNED_MAX) {
        let (_, other) = row?;
        if context.now.tick.saturating_sub(other.tick) >= limits::DIRECT_TICKS {
            break;
        }
        let is_tracked = tracked.room.is_none() && other.id == tracked.message;
        let is_open = other.is_question && other.answered_by.is_none() && other.silence.is_none();
        if is_open && !is_tracked && other.from == tracked.asker {
            return Ok(true);
        }
    }
    Ok(false)
}
