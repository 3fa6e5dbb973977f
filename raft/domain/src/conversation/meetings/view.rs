//! Read views of meetings, with everything that the tools return.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId};

use super::approvals::{self, Approvals, members_of};
use super::{Meeting, Phase, Turn, turns};
use crate::conversation::{chat, conversations, people};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::kernel::tables;
use crate::protocol::command::meetings::{Approver, Mode};
use crate::protocol::command::{Category, Status};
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

/// A member, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The conversation or instance.
    pub id: String,
    /// True for an instance.
    pub instance: bool,
    /// The conversation's name; `None` for an instance.
    pub name: Option<String>,
    /// The conversation's title; `None` for an instance.
    pub title: Option<String>,
    /// The conversation's status; `None` for an instance.
    pub status: Option<Status>,
    /// Its home node; 0 if it is not known any more.
    pub home: NodeId,
    /// The mode of participation.
    pub mode: Mode,
    /// The member's role in approving drafts.
    pub approver: Approver,
    /// The time of joining, in milliseconds since 1970.
    pub joined_at: u64,
    /// The number of times that the meeting woke the member or held its turn.
    pub wakes: u64,
    /// The time of the last wake, in milliseconds since 1970.
    pub last_woken_at: Option<u64>,
}

/// Returns a meeting with everything that belongs to it.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn view(state: &dyn Read, id: &str) -> Result<Option<View>, Fault> {
    match super::meeting(state, id)? {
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
        Some(id) => match super::meeting(state, id)? {
            Some(meeting) => Some(meeting.started),
            // Nothing was started before the first.
            None => Some(0),
        },
        None => None,
    };
    let until = |all: KeyRange, end: Option<Vec<u8>>| KeyRange { end: end.or(all.end), ..all };
    let (of_phase, all) = match phase {
        Some(phase) => {
            let table = &tables::MEETINGS_IN_PHASE;
            let end = before.map(|started| table.key((phase.number(), started)));
            let range = until(table.prefix_range::<u8>(phase.number()), end);
            let rows = table.rows(state, range, Direction::Reverse);
            (Some(rows.map(|row| Ok(row?.1))), None)
        }
        None => {
            let table = &tables::MEETINGS_STARTED;
            let range = until(table.all(), before.map(|started| table.key(started)));
            let rows = table.rows(state, range, Direction::Reverse);
            (None, Some(rows.map(|row| Ok(row?.1))))
        }
    };
    let ids = of_phase.into_iter().flatten().chain(all.into_iter().flatten());
    let view = |id: Result<String, Fault>| full(state, tables::MEETINGS.require(state, &id?)?);
    Ok(ids.map(view))
}

fn full(state: &dyn Read, meeting: Meeting) -> Result<View, Fault> {
    let range = tables::MEETING_SPEAKERS.prefix_range::<String>(&meeting.id);
    let speakers = tables::MEETING_SPEAKERS.keys(state, range, Direction::Forward);
    let participants = speakers
        .take(limits::MEETING_SHOWN_MAX)
        .map(|key| Ok(key?.1))
        .collect::<Result<_, Fault>>()?;
    let members = member_views(state, &meeting.id)?;
    let messages = chat::last_id(state, &meeting.room())?;
    let proposal = approvals::of_draft(state, &meeting)?;
    let turns = turns(state, &meeting)?;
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

/// Returns the members of a meeting, in the order of their ids.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn members(state: &dyn Read, id: &str) -> Result<Vec<MemberView>, Fault> {
    if !super::exists(state, id)? {
        return Ok(Vec::new());
    }
    member_views(state, id)
}

/// Returns the members of an existing meeting.
fn member_views(state: &dyn Read, id: &str) -> Result<Vec<MemberView>, Fault> {
    let mut found = Vec::new();
    for member in members_of(state, id)? {
        let row = conversations::caller_row(state, &member.id)?;
        let seen = row.as_ref().filter(|row| row.is_peer());
        let profile = member.id.caller_kind().profile();
        let home = match profile {
            Some(_) => turns::host_of(state, id, &member.id)?,
            None => row.as_ref().map(|row| row.home),
        };
        let status = if member.instance {
            None
        } else if profile.is_some() && home.is_some() {
            Some(Status::Listening)
        } else {
            // A conversation that is not known any more will not come back by itself.
            Some(seen.map_or(Status::Offline, |row| row.status))
        };
        let name = seen.map(|row| conversations::shown_address(state, row)).transpose()?;
        found.push(MemberView {
            name: name.or(profile.map(String::from)),
            title: seen.map(|row| row.shown_title().into()),
            status,
            home: home.unwrap_or(NodeId(0)),
            id: member.id,
            instance: member.instance,
            mode: member.mode,
            approver: member.approver,
            joined_at: member.joined_at,
            wakes: member.wakes,
            last_woken_at: member.last_woken_at,
        });
    }
    Ok(found)
}

/// Returns the status of a proposal, the current draft or another one; `None` if there is no such
/// proposal.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn approvals(state: &dyn Read, id: &str, proposal: u64) -> Result<Option<Approvals>, Fault> {
    let Some(meeting) = super::meeting(state, id)? else { return Ok(None) };
    if meeting.draft_number() == proposal {
        return approvals::of_draft(state, &meeting);
    }
    let message = chat::message(state, &meeting.room(), proposal)?;
    match message.filter(|message| message.category == Category::Proposal) {
        Some(message) => approvals::of_proposal(state, &meeting, &message).map(Some),
        None => Ok(None),
    }
}
