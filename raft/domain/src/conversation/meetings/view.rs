//! Read views of a meeting's members and drafts. `work/meeting_views.rs` combines them.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId};

use super::approvals::{self, Approvals, members_of};
use super::turns;
use crate::conversation::{chat, conversations};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::meetings::{Approver, Mode};
use crate::protocol::command::{Category, Status};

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
pub(crate) fn member_views(state: &dyn Read, id: &str) -> Result<Vec<MemberView>, Fault> {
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
