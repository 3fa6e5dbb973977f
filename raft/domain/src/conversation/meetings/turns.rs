//! The members that a meeting waits for. A meeting without an agenda waits only for stances.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId};

use super::approvals::{self, members_of};
use super::{Meeting, Member, Phase, Step};
use crate::conversation::meetings::tables;
use crate::conversation::pauses::LatestPause;
use crate::conversation::people::is_person;
use crate::conversation::profiles::{self, Profile};
use crate::conversation::{chat, conversations, questions};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::Category;
use crate::protocol::command::meetings::Approver;
use crate::protocol::command::profiles::ProfileSettings;
use crate::protocol::event::Event;

/// A member's turn to act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Turn {
    /// The member.
    pub member: Member,
    /// The step, which says what the member has to do.
    pub step: Step,
    /// The last message that asked for it. A member is woken or started once for each.
    pub asked: u64,
    /// True if the step needs nothing from the member, which only has a question to answer.
    pub is_only_answer: bool,
}

/// Returns the turns that a meeting waits for. A paused meeting has none.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn turns(state: &dyn Read, meeting: &Meeting) -> Result<Vec<Turn>, Fault> {
    let draft = meeting.draft_number();
    let (step, asked) = match &meeting.agenda {
        _ if meeting.phase != Phase::Active => return Ok(Vec::new()),
        Some(agenda) => (agenda.step.clone(), agenda.asked),
        None if draft == 0 => return Ok(Vec::new()),
        None => (Step::Stances { draft }, draft),
    };
    if LatestPause::of_caller(state, &meeting.initiator)?.is_active() {
        return Ok(Vec::new());
    }

    let stances = approvals::of_draft(state, meeting)?.unwrap_or_default();
    let mut found = Vec::new();
    for member in members_of(state, &meeting.id)? {
        let is_due = match &step {
            Step::Positions => owes_position(state, meeting, &member)?,
            Step::Drafting { by, .. } => *by == member.id,
            Step::Stances { .. } => stances.waits_for(&member.id),
        };
        let is_only_answer = !is_due && owes_answer(state, meeting, &member)?;
        if is_due || is_only_answer {
            let asked = member.asked.max(meeting.person_message).unwrap_or_default().max(asked);
            found.push(Turn { member, step: step.clone(), asked, is_only_answer });
        }
    }
    Ok(found)
}

/// Returns the turn of one member, if the meeting waits for it.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn turn_of(state: &dyn Read, meeting: &Meeting, member: &str) -> Result<Option<Turn>, Fault> {
    Ok(turns(state, meeting)?.into_iter().find(|turn| turn.member.id == member))
}

/// Returns the turns that a conversation owes to moderated meetings, each with the meeting's id.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn owed_by(state: &dyn Read, conversation: &str) -> Result<Vec<(String, Turn)>, Fault> {
    let range = tables::NEWS_INDEX.prefix_range::<String>(conversation);
    let mut found = Vec::new();
    for key in tables::NEWS_INDEX.keys(state, range, Direction::Forward) {
        if let Some(meeting) = super::meeting(state, &key?.1)?.filter(|it| it.agenda.is_some()) {
            found.extend(turn_of(state, &meeting, conversation)?.map(|turn| (meeting.id, turn)));
        }
    }
    Ok(found)
}

/// Returns whether a conversation is a member of a moderated meeting that has not ended.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_in_moderated(state: &dyn Read, conversation: &str) -> Result<bool, Fault> {
    let range = tables::NEWS_INDEX.prefix_range::<String>(conversation);
    for key in tables::NEWS_INDEX.keys(state, range, Direction::Forward) {
        let (_, id) = key?;
        let meeting = super::meeting(state, &id)?;
        if meeting.is_some_and(|it| it.agenda.is_some() && it.phase == Phase::Active)
            && tables::MEETING_MEMBERS.has(state, (&id, conversation))?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the machine on which a member's agent runs.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn host_of(state: &dyn Read, meeting: &str, member: &str) -> Result<Option<NodeId>, Fault> {
    Ok(match member.caller_kind().profile() {
        Some(name) => profile_of(state, meeting, name)?.and_then(|it| Some(it.settings.host?.node)),
        None => conversations::caller_row(state, member)?.map(|row| row.home),
    })
}

/// Returns the profile that a name means in a meeting. An installed agent that was invited without
/// a profile gets a read-only one, which is not stored.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn profile_of(state: &dyn Read, meeting: &str, name: &str) -> Result<Option<Profile>, Fault> {
    let member = tables::MEETING_MEMBERS.get(state, (meeting, &profiles::id_of(name)))?;
    let Some(Member { host: host @ Some(_), joined, .. }) = member else {
        return profiles::profile(state, name);
    };
    let agent = name.into();
    let settings = ProfileSettings { agent, host, is_read_only: true, ..Default::default() };
    Ok(Some(Profile { name: name.into(), settings, added: joined, ..Profile::default() }))
}

impl Member {
    /// Returns whether its node starts the member's agent for each turn.
    fn is_run_by_node(&self) -> bool {
        self.id.caller_kind().is_profile() || self.session.is_some()
    }
}

/// Returns whether a meeting has a member whose node starts its agent for each turn.
pub(crate) fn is_run_by_node(state: &dyn Read, meeting: &str, member: &str) -> Result<bool, Fault> {
    Ok(tables::MEETING_MEMBERS.get(state, (meeting, member))?.is_some_and(|it| it.is_run_by_node()))
}

/// Makes the newest message a request for one member's turn, if it has one.
pub(crate) fn ask_again(context: &mut Context<'_>, id: &str, member: &str) -> Result<(), Fault> {
    let meeting = super::meeting(context.state, id)?.filter(|meeting| meeting.agenda.is_some());
    let row = tables::MEETING_MEMBERS.get(context.state, (id, member))?;
    context.events.push(Event::Meeting { id: id.into() });
    let Some((meeting, mut row)) = meeting.zip(row) else { return Ok(()) };
    row.asked = Some(chat::last_id(context.state, &meeting.room())?);
    tables::MEETING_MEMBERS.put(context.state, (id, member), &row)
}

/// Posts that a question has no answer, if its asker has no inbox to be told in.
pub(crate) fn note_silence(
    context: &mut Context<'_>,
    id: &str,
    asker: &str,
    text: &str,
) -> Result<(), Fault> {
    if !is_run_by_node(context.state, id, asker)? {
        return Ok(());
    }
    let text =
        alloc::format!("{}: {text}", crate::conversation::people::name_of(context.state, asker)?);
    let posted = super::active_with_capacity(context.state, id)
        .and_then(|meeting| super::announce(context, &meeting, &text, Category::Update, asker));
    match posted {
        Err(CommandError::Fault(fault)) => Err(fault),
        Ok(_) | Err(CommandError::Refused(_)) => Ok(()),
    }
}

/// Returns whether a member that nothing else wakes was asked a question in a moderated meeting.
fn owes_answer(state: &dyn Read, meeting: &Meeting, member: &Member) -> Result<bool, Fault> {
    if meeting.agenda.is_none() || !member.is_run_by_node() {
        return Ok(false);
    }
    let room = meeting.room();
    Ok(questions::asked_of(state, &member.id)?.iter().any(|question| question.is_in(&room)))
}

/// Returns whether an agent still has to answer a question, which the first draft should use. A
/// member that drafts already keeps its turn while it asks.
fn has_open_question(
    state: &dyn Read,
    meeting: &Meeting,
    members: &[Member],
) -> Result<bool, Fault> {
    if meeting.agenda.as_ref().is_none_or(|agenda| agenda.step != Step::Positions) {
        return Ok(false);
    }
    let room = meeting.room();
    for member in members.iter().filter(|member| !is_person(&member.id)) {
        if questions::asked_of(state, &member.id)?.iter().any(|question| question.is_in(&room)) {
            return Ok(meeting.draft.is_none());
        }
    }
    Ok(false)
}

/// Returns the step that follows from a meeting's members, draft and stances.
pub(super) fn current_step(
    state: &dyn Read,
    meeting: &Meeting,
    members: &[Member],
) -> Result<Step, Fault> {
    let draft = meeting.draft_number();
    let (step, is_complete) = if let Some(stances) = approvals::of_draft(state, meeting)? {
        // The next draft should resolve the objections of all agents, but a person may take hours.
        let have_answered =
            stances.waiting.iter().all(|id| is_person(id) || stances.stale.contains(id));
        (Step::Stances { draft }, have_answered && !stances.objections.is_empty())
    } else {
        let mut is_complete = members.len() > 1;
        for member in members {
            is_complete &= !owes_position(state, meeting, member)?;
        }
        (Step::Positions, is_complete)
    };

    let is_complete = is_complete && !has_open_question(state, meeting, members)?;
    Ok(match editor(meeting, members) {
        Some(editor) if is_complete => Step::Drafting { by: editor.id.clone(), replaces: draft },
        Some(_) | None => step,
    })
}

/// Returns the member that writes the next draft: the last one's author, or else the first agent.
fn editor<'a>(meeting: &Meeting, members: &'a [Member]) -> Option<&'a Member> {
    let author = meeting.draft.as_ref().map(|draft| &draft.author);
    members.iter().filter(|member| is_required(member)).min_by_key(|member| {
        let place = member.invitation.as_ref().map(|invitation| invitation.place);
        (
            member.failure.is_some(),
            is_person(&member.id),
            Some(&member.id) != author,
            member.joined,
            place,
        )
    })
}

fn owes_position(state: &dyn Read, meeting: &Meeting, member: &Member) -> Result<bool, Fault> {
    Ok(is_required(member)
        && !is_person(&member.id)
        && !tables::MEETING_SPEAKERS.has(state, (&meeting.id, &member.id))?)
}

fn is_required(member: &Member) -> bool {
    !member.instance && member.approver == Approver::Required
}
