//! The members that a meeting waits for. A meeting without an agenda waits only for stances.

use alloc::string::String;
use alloc::vec::Vec;

use super::approvals::{self, members_of};
use super::{Meeting, Member, Phase, Step};
use crate::command::meetings::Approver;
use crate::people::is_person;
use crate::store::{Direction, Fault, Read};
use crate::{CallerId as _, NodeId, conversations, profiles, tables};

/// A member's turn to act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Turn {
    /// The member.
    pub member: Member,
    /// The step, which says what the member has to do.
    pub step: Step,
    /// The last message that asked for it. A member is woken or started once for each.
    pub asked: u64,
}

/// Returns the turns that a meeting waits for.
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
    let stances = approvals::of_draft(state, meeting)?.unwrap_or_default();
    let mut found = Vec::new();
    for member in members_of(state, &meeting.id)? {
        let is_due = match &step {
            Step::Positions => owes_position(state, meeting, &member)?,
            Step::Drafting { by, .. } => *by == member.id,
            Step::Stances { .. } => stances.waits_for(&member.id),
        };
        if is_due {
            found.push(Turn { member, step: step.clone(), asked });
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
    let (range, mut found) = (tables::NEWS_INDEX.prefix_range::<String>(conversation), Vec::new());
    for key in tables::NEWS_INDEX.keys(state, range, Direction::Forward) {
        if let Some(meeting) = super::meeting(state, &key?.1)?.filter(|it| it.agenda.is_some()) {
            found.extend(turn_of(state, &meeting, conversation)?.map(|turn| (meeting.id, turn)));
        }
    }
    Ok(found)
}

/// Returns the machine on which a member's agent runs.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn host_of(state: &dyn Read, member: &str) -> Result<Option<NodeId>, Fault> {
    Ok(match member.caller_kind().profile() {
        Some(name) => profiles::profile(state, name)?.and_then(|it| Some(it.settings.host?.node)),
        None => conversations::caller_row(state, member)?.map(|row| row.home),
    })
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
        let have_answered = stances.waiting.iter().all(|id| is_person(id));
        (Step::Stances { draft }, have_answered && !stances.objections.is_empty())
    } else {
        let mut is_complete = members.len() > 1;
        for member in members {
            is_complete &= !owes_position(state, meeting, member)?;
        }
        (Step::Positions, is_complete)
    };
    Ok(match editor(meeting, members).filter(|_| is_complete) {
        Some(editor) => Step::Drafting { by: editor.id.clone(), replaces: draft },
        None => step,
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
