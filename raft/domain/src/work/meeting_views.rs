//! Meetings with everything that the tools return. That includes the members whose agents wait for
//! an approval, which only this floor knows.

use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use nexus_ids::CallerId as _;

use crate::conversation::meetings::tables::{
    MEETING_SPEAKERS, MEETINGS, MEETINGS_IN_PHASE, MEETINGS_STARTED, NEWS_INDEX,
};
use crate::conversation::meetings::{self, Approvals, Meeting, MemberView, Phase, Turn};
use crate::conversation::{chat, people};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::limits;
use crate::work::agents;

/// The start of an approval's session if a node asks to let an agent answer. The name follows.
const ACTION_SESSION: &str = "action-";

/// A meeting with everything that belongs to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// The meeting itself.
    pub meeting: Meeting,
    /// The first 200 callers that posted in the meeting, ordered by id.
    pub participants: Vec<String>,
    /// The current members.
    pub members: Vec<MemberView>,
    /// The number of messages.
    pub messages: u64,
    /// The status of its current draft.
    pub proposal: Option<Approvals>,
    /// The turns that it waits for.
    pub turns: Vec<Turn>,
    /// The members with a turn whose agents wait for an approval.
    pub blocked: Vec<String>,
}

/// Returns a meeting with everything that belongs to it.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn view(state: &dyn Read, id: &str) -> Result<Option<View>, Fault> {
    match meetings::meeting(state, id)? {
        Some(meeting) => full(state, meeting).map(Some),
        None => Ok(None),
    }
}

/// Returns meetings, most recently started first: at most `limit` and 200, all or those in a phase.
/// With `before`, only those that were started before that meeting, and none if it does not exist.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn list(
    state: &dyn Read,
    phase: Option<Phase>,
    before: Option<&str>,
    limit: usize,
) -> Result<Vec<View>, Fault> {
    newest(state, phase, before)?.take(limit.min(limits::MEETINGS_LIST_MAX)).collect()
}

/// Like [`list`], but without a limit. Meetings are loaded lazily.
///
/// # Errors
/// A fault if the state cannot be read. Each item may also be one, for instance if an index refers
/// to a missing row.
pub fn newest<'a>(
    state: &'a dyn Read,
    phase: Option<Phase>,
    before: Option<&str>,
) -> Result<impl Iterator<Item = Result<View, Fault>> + 'a, Fault> {
    let before = match before {
        Some(id) => match meetings::meeting(state, id)? {
            Some(meeting) => Some(meeting.started),
            // Nothing was started before the first.
            None => Some(0),
        },
        None => None,
    };
    let until = |all: KeyRange, end: Option<Vec<u8>>| KeyRange { end: end.or(all.end), ..all };
    let (of_phase, all) = match phase {
        Some(phase) => {
            let table = &MEETINGS_IN_PHASE;
            let end = before.map(|started| table.key((phase.number(), started)));
            let range = until(table.prefix_range::<u8>(phase.number()), end);
            let rows = table.rows(state, range, Direction::Reverse);
            (Some(rows.map(|row| Ok(row?.1))), None)
        }
        None => {
            let table = &MEETINGS_STARTED;
            let range = until(table.all(), before.map(|started| table.key(started)));
            let rows = table.rows(state, range, Direction::Reverse);
            (None, Some(rows.map(|row| Ok(row?.1))))
        }
    };
    let ids = of_phase.into_iter().flatten().chain(all.into_iter().flatten());
    let view = |id: Result<String, Fault>| full(state, MEETINGS.require(state, &id?)?);
    Ok(ids.map(view))
}

/// Returns the active meetings whose draft waits for a person, most recently started first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn waiting_for(state: &dyn Read, person: &str) -> Result<Vec<View>, Fault> {
    let mut found = Vec::new();
    // A draft waits only for members, and this index has all active meetings of a member.
    let range = NEWS_INDEX.prefix_range::<String>(person);
    for key in NEWS_INDEX.keys(state, range, Direction::Forward) {
        let (_, id) = key?;
        if let Some(meeting) = meetings::meeting(state, &id)?
            && meeting.phase == Phase::Active
            && meetings::draft_status(state, &meeting)?.is_some_and(|it| it.waits_for(person))
        {
            found.push(full(state, meeting)?);
        }
    }
    found.sort_by_key(|view| Reverse(view.meeting.started));
    Ok(found)
}

fn full(state: &dyn Read, meeting: Meeting) -> Result<View, Fault> {
    let range = MEETING_SPEAKERS.prefix_range::<String>(&meeting.id);
    let speakers = MEETING_SPEAKERS.keys(state, range, Direction::Forward);
    let participants = speakers
        .take(limits::MEETING_SHOWN_MAX)
        .map(|key| Ok(key?.1))
        .collect::<Result<_, Fault>>()?;
    let members = meetings::member_views(state, &meeting.id)?;
    let messages = chat::last_id(state, &meeting.room())?;
    let proposal = meetings::draft_status(state, &meeting)?;
    let turns = meetings::turns(state, &meeting)?;
    let blocked = blocked_members(state, &turns)?;
    Ok(View { meeting, participants, members, messages, proposal, turns, blocked })
}

/// Returns the members with a turn whose agents wait for an approval.
fn blocked_members(state: &dyn Read, turns: &[Turn]) -> Result<Vec<String>, Fault> {
    if turns.is_empty() {
        return Ok(Vec::new());
    }
    let requests = agents::waiting(state)?;
    if requests.is_empty() {
        return Ok(Vec::new());
    }

    let mut blocked = Vec::new();
    for Turn { member, .. } in turns {
        let session = member.session.as_ref().unwrap_or(&member.id).caller_kind().conversation();
        let name = people::name_of(state, &member.id)?;
        if requests.iter().any(|request| {
            session == Some((&request.agent, &request.session))
                || request.session.strip_prefix(ACTION_SESSION) == Some(&name)
        }) {
            blocked.push(member.id.clone());
        }
    }
    Ok(blocked)
}
