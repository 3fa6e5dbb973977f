//! Keeps a draft from being decided past a person's message.
//!
//! An agent's stance records the last message that the agent had been shown. A later message of a
//! person makes its endorsement stale, so the draft waits for that agent again.

use super::{Meeting, Stance};
use crate::conversation::bus::tables::BUS_AGENTS;
use crate::conversation::meetings::tables::{MEETING_MEMBERS, MEETINGS};
use crate::conversation::people::is_person;
use crate::conversation::{chat, rooms};
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::protocol::command::meetings::Opinion;
use crate::protocol::command::{Category, Room};

impl Meeting {
    /// Returns whether an endorsement was given without a person's newest message.
    pub(super) fn is_stale(&self, stance: &Stance) -> bool {
        stance.opinion == Opinion::Endorse
            && stance.shown.is_some()
            && stance.shown < self.person_message
    }
}

/// Records the newest post, if a person wrote it. A draft needs no record: each stance names it.
pub(super) fn note_post(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    sender: &str,
    category: Category,
) -> Result<(), Fault> {
    let counts = is_person(sender) && category != Category::Proposal;
    if !counts || rooms::is_named(&meeting.id) {
        return Ok(());
    }
    meeting.person_message = Some(chat::last_id(context.state, &meeting.room())?);
    MEETINGS.put(context.state, &meeting.id, meeting)
}

/// Returns the last message that an agent has been shown; `None` if the rule does not apply to the
/// caller. The bus forwards every post to its agents.
pub(super) fn shown_to(
    context: &Context<'_>,
    meeting: &Meeting,
    caller: &str,
) -> Result<Option<u64>, Fault> {
    let state = &*context.state;
    let is_exempt = is_person(caller) || BUS_AGENTS.has(state, caller)?;
    if is_exempt {
        return Ok(None);
    }
    let member = MEETING_MEMBERS.get(state, (&meeting.id, caller))?;
    let Some(member) = member.filter(|member| !member.instance) else { return Ok(None) };
    let read = chat::read_up_to(state, &meeting.room(), caller)?;
    Ok(Some(read.max(member.delivered_messages).max(member.shown.unwrap_or_default())))
}

/// Returns whether a member of a moderated meeting has not been shown a message. Members write at
/// the same time, so its next post is then no answer to that message.
pub(crate) fn has_missed(
    context: &Context<'_>,
    room: &Room,
    member: &str,
    message: u64,
) -> Result<bool, Fault> {
    let Room::Meeting(id) = room else { return Ok(false) };
    match super::meeting(context.state, id)?.filter(|meeting| meeting.agenda.is_some()) {
        Some(meeting) => Ok(shown_to(context, &meeting, member)?.is_some_and(|it| it < message)),
        None => Ok(false),
    }
}

/// Records that the result of a stale endorsement quotes the person's message, so that the next
/// endorsement counts.
pub(super) fn note_result(
    context: &mut Context<'_>,
    meeting: &Meeting,
    stance: &Stance,
) -> Result<(), Fault> {
    let key = (meeting.id.as_str(), stance.id.as_str());
    match MEETING_MEMBERS.get(context.state, key)? {
        Some(mut member) if meeting.is_stale(stance) => {
            member.shown = meeting.person_message;
            MEETING_MEMBERS.put(context.state, key, &member)
        }
        Some(_) | None => Ok(()),
    }
}
