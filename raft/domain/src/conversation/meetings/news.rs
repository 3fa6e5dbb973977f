//! A conversation's pending meeting news. Its home node queries this on every hint and at every
//! hook. The result is derived from marks, so querying twice is harmless.

use alloc::string::String;
use alloc::vec::Vec;

use super::approvals::{self, Approvals, stances_on};
use super::{Ending, Meeting, Member, Phase, Stance, Turn, turns};
use crate::conversation::chat::{self, MessageSummary};
use crate::conversation::meetings::tables;
use crate::conversation::{assignments, rooms};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::meetings::{DeliveredNews, Mode};
use crate::protocol::limits;

/// The pending news of one meeting for a conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// The meeting: its topic, and how it ended.
    pub meeting: Meeting,
    /// The conversation's mode of participation; `None` if it is the draft's author but not a
    /// member.
    pub mode: Option<Mode>,
    /// Messages of others that the conversation has neither read nor been notified of. If the scan
    /// found only its own messages, there is nothing to deliver, but reporting it lets the next
    /// query continue after them.
    pub messages: MessageSummary,
    /// True if the conversation is to be told that the meeting ended, by whom and how.
    pub ended: bool,
    /// Stances on the conversation's draft that it was not notified of, including withdrawn ones.
    pub stances: Vec<Stance>,
    /// True if the conversation is to be reminded that its stance on the draft is missing.
    pub reminded: bool,
    /// The approvers whose stances on the conversation's own draft are missing after a reminder.
    pub missing: Vec<String>,
    /// The inviter, if the conversation is to be told of its invitation.
    pub invited_by: Option<String>,
    /// The conversation's turn in a moderated meeting.
    pub turn: Option<Turn>,
    /// True if any of this news wakes the conversation or holds its turn.
    pub wakes: bool,
    /// The report to make once all of this news is delivered; `woke` is false.
    pub told: DeliveredNews,
}

/// Returns a conversation's pending meeting news, ordered by meeting id. Its home node may know of
/// delivered news (`shown`) before the log does. While the conversation works on a board task, only
/// a request for its turn is news.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn news(
    state: &dyn Read,
    conversation: &str,
    shown: &[DeliveredNews],
) -> Result<Vec<News>, Fault> {
    let is_busy = assignments::has_task_in_progress(state, conversation)?;
    let range = tables::NEWS_INDEX.prefix_range::<String>(conversation);
    let keys: Vec<_> = tables::NEWS_INDEX
        .keys(state, range, Direction::Forward)
        .take(limits::NEWS_MEETINGS_MAX)
        .collect::<Result<_, Fault>>()?;

    let mut found = Vec::new();
    for (_, id) in keys {
        // An expired meeting is deleted before its rows.
        if let Some(meeting) = super::meeting(state, &id)?
            && (!is_busy || meeting.agenda.is_some())
            && let Some(news) = of_meeting(state, conversation, meeting, shown)?
            && (!is_busy || news.turn.is_some())
        {
            found.push(news);
        }
    }
    Ok(found)
}

/// Returns the conversations that a change of a meeting or room can wake.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn listeners(state: &dyn Read, id: &str) -> Result<Vec<String>, Fault> {
    let mut members = approvals::members_of(state, id)?;
    let mut author = None;
    if rooms::is_named(id) {
        members.retain(|member| member.mode == Mode::Active);
    } else {
        author = super::meeting(state, id)?.and_then(|meeting| Some(meeting.draft?.author));
    }
    Ok(members.into_iter().map(|member| member.id).chain(author).collect())
}

fn of_meeting(
    state: &dyn Read,
    conversation: &str,
    mut meeting: Meeting,
    shown: &[DeliveredNews],
) -> Result<Option<News>, Fault> {
    let mut member = tables::MEETING_MEMBERS.get(state, (&meeting.id, conversation))?;
    if let Some(told) = shown.iter().find(|told| told.meeting == meeting.id) {
        apply_delivered(&mut meeting, member.as_mut(), told);
    }

    let messages = match &member {
        Some(member) => messages(state, &meeting, member)?,
        None => MessageSummary::default(),
    };
    let ended = meeting.phase != Phase::Active
        && meeting.ended_by.as_deref() != Some(conversation)
        && member.as_ref().is_some_and(|member| member.delivered_end < meeting.ended);

    let approval_status = match meeting.phase {
        Phase::Active => approvals::of_draft(state, &meeting)?,
        Phase::Closed | Phase::Archived => None,
    };
    let is_stale = approval_status.iter().flat_map(|it| &it.stale).any(|id| id == conversation);
    // A moderated meeting asks with a turn instead.
    let must_confirm = is_stale && messages.has_person && meeting.agenda.is_none();
    let reminded = must_confirm || is_reminded(&meeting, member.as_ref(), approval_status.as_ref());
    let (stances, missing) = of_author(state, conversation, &meeting, approval_status.as_ref())?;

    let speaks = messages.count > 0 || messages.more;
    let delivered = member.as_ref().map_or(0, |member| member.delivered_messages);
    let turn = match &meeting.agenda {
        Some(_) => turns::turn_of(state, &meeting, conversation)?,
        None => None,
    };
    let asked = turn.as_ref().map(|turn| turn.asked).filter(|asked| *asked > delivered);
    let invitation = member.as_ref().and_then(|member| member.invitation.as_ref());
    let invitation = invitation.filter(|it| !ended && it.message > delivered);
    let invited_by = invitation.map(|invitation| invitation.by.clone());

    if !(speaks
        || asked.is_some()
        || ended
        || reminded
        || !stances.is_empty()
        || !missing.is_empty())
    {
        return Ok(None);
    }

    let mode = member.as_ref().map(|member| member.mode);
    let active = mode == Some(Mode::Active);
    let wakes = if meeting.agenda.is_some() {
        // Agents that wake each other keep talking, so they wait for their turn or for a person.
        // One that owes a turn may be waiting for any post.
        asked.is_some()
            || (turn.is_some() && messages.count > 0)
            || (active && (ended || messages.has_person))
    } else {
        (active && (messages.count > 0 || ended))
            || reminded
            || !stances.is_empty()
            || !missing.is_empty()
    };

    let number = meeting.draft_number();
    let told = DeliveredNews {
        meeting: meeting.id.clone(),
        conversation: conversation.into(),
        messages: if speaks || asked.is_some() { messages.upto } else { 0 },
        stances: stances.iter().map(|stance| stance.taken).max().unwrap_or_default(),
        reminder: if reminded || !missing.is_empty() { number } else { 0 },
        ended: if ended { meeting.ended } else { 0 },
        woke: false,
    };
    Ok(Some(News {
        meeting,
        mode,
        messages,
        ended,
        stances,
        reminded,
        missing,
        invited_by,
        turn,
        wakes,
        told,
    }))
}

/// Raises the marks of a conversation to the delivered news, as
/// [`crate::protocol::command::MeetingCommand::MarkDelivered`] will do in the state.
fn apply_delivered(meeting: &mut Meeting, member: Option<&mut Member>, told: &DeliveredNews) {
    if let Some(member) = member {
        member.delivered_messages = member.delivered_messages.max(told.messages);
        member.delivered_reminder = member.delivered_reminder.max(told.reminder);
        member.delivered_end = member.delivered_end.max(told.ended);
    }
    let draft = meeting.draft.as_mut().filter(|draft| draft.author == told.conversation);
    if let Some(draft) = draft {
        draft.delivered_stances = draft.delivered_stances.max(told.stances);
        draft.delivered_missing |= told.reminder >= draft.number;
    }
}

/// Returns messages of others that a member was not told about and has not read.
fn messages(state: &dyn Read, meeting: &Meeting, member: &Member) -> Result<MessageSummary, Fault> {
    let room = meeting.room();
    let read = chat::read_up_to(state, &room, &member.id)?;
    chat::news(state, &room, member.delivered_messages.max(read), &member.id)
}

/// Returns whether to tell a member that its stance on the draft is missing.
fn is_reminded(
    meeting: &Meeting,
    member: Option<&Member>,
    approval_status: Option<&Approvals>,
) -> bool {
    let (Some(member), Some(approval_status)) = (member, approval_status) else { return false };
    let number = meeting.draft_number();
    member.reminded == number
        && member.delivered_reminder < number
        && approval_status.waiting.binary_search(&member.id).is_ok()
}

/// Returns the news for the draft's author: the stances of others, and the missing ones.
fn of_author(
    state: &dyn Read,
    conversation: &str,
    meeting: &Meeting,
    approval_status: Option<&Approvals>,
) -> Result<(Vec<Stance>, Vec<String>), Fault> {
    let draft = meeting.draft.as_ref().filter(|draft| draft.author == conversation);
    let Some(draft) = draft else { return Ok((Vec::new(), Vec::new())) };
    let mut stances = stances_on(state, &meeting.id, draft.number)?;
    stances.retain(|stance| stance.id != conversation && stance.taken > draft.delivered_stances);
    let mut missing = Vec::new();
    if draft.reminded_at.is_some()
        && !draft.delivered_missing
        && let Some(approval_status) = approval_status
    {
        missing.clone_from(&approval_status.waiting);
    }
    Ok((stances, missing))
}

impl News {
    /// Returns the number of the decision, if the meeting ended in consensus.
    #[must_use]
    pub fn decision(&self) -> Option<u64> {
        match self.meeting.ending {
            Ending::Consensus { decision } => Some(decision),
            Ending::Open | Ending::Manual => None,
        }
    }
}
