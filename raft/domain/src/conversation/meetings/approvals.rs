//! The required and received endorsements of a proposal.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Meeting, Member, Stance};
use crate::conversation::chat::Message;
use crate::conversation::meetings::tables;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::meetings::{Approver, Opinion};
use crate::protocol::limits;

/// The approval status of a proposal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Approvals {
    /// The proposal's message.
    pub message_id: u64,
    /// The proposal's author.
    pub author: String,
    /// The version of the list of required approvers; 0 if it is not the current draft.
    pub approvers_version: u64,
    /// The members whose endorsement is required.
    pub required: Vec<String>,
    /// The required approvers that endorsed the proposal.
    pub endorsed: Vec<String>,
    /// The required approvers that have not taken a stance.
    pub waiting: Vec<String>,
    /// All objections with their reasons, from required approvers or others.
    pub objections: Vec<StanceNote>,
    /// The reservations of the endorsers.
    pub reservations: Vec<StanceNote>,
    /// The holder of the user's seat, who is in none of the lists.
    pub seat: Option<SeatStance>,
    /// True if a required approver was invited. Someone else has then asked for its decision.
    pub has_invitee: bool,
    /// The agents that endorsed without a person's newest message, and so count as waiting.
    pub stale: Vec<String>,
}

impl Approvals {
    /// Returns whether there is consensus: at least two approvers or one invitee are required, all
    /// of them endorsed it, and nobody objects.
    #[must_use]
    pub fn is_consensus(&self) -> bool {
        (self.required.len() >= 2 || self.has_invitee)
            && self.endorsed.len() == self.required.len()
            && self.objections.is_empty()
    }

    /// Returns whether the stance of a required approver or of the user's seat is missing.
    #[must_use]
    pub fn waits_for(&self, caller: &str) -> bool {
        self.waiting.iter().any(|id| id == caller)
            || self.seat.as_ref().is_some_and(|seat| seat.id == caller && seat.opinion.is_none())
    }
}

/// The stance of the user's seat on a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeatStance {
    /// The holder's id.
    pub id: String,
    /// The opinion; `None` if there is none, or it was withdrawn.
    pub opinion: Option<Opinion>,
    /// The reason, or the reservation.
    pub note: Option<String>,
}

/// A caller's note on a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StanceNote {
    /// The caller's id.
    pub id: String,
    /// The note.
    pub note: String,
}

/// Returns the members of a meeting.
pub(super) fn members_of(state: &dyn Read, meeting: &str) -> Result<Vec<Member>, Fault> {
    let range = tables::MEETING_MEMBERS.prefix_range::<String>(meeting);
    let rows = tables::MEETING_MEMBERS.rows(state, range, Direction::Forward);
    rows.take(limits::MEETING_MEMBERS_MAX).map(|row| Ok(row?.1)).collect()
}

/// Returns the stances on a proposal, including withdrawn ones.
pub(crate) fn stances_on(
    state: &dyn Read,
    meeting: &str,
    proposal: u64,
) -> Result<Vec<Stance>, Fault> {
    let range = tables::STANCES.prefix_range::<(String, u64)>((meeting, proposal));
    let rows = tables::STANCES.rows(state, range, Direction::Forward);
    rows.take(limits::STANCES_MAX).map(|row| Ok(row?.1)).collect()
}

/// Returns whether the current draft needs this member's endorsement.
pub(super) fn is_required_approver(member: &Member, meeting: &Meeting) -> bool {
    let can = !member.instance && member.approver == Approver::Required;
    can && !meeting.is_in_seat(&member.id)
        && meeting
            .draft
            .as_ref()
            .is_some_and(|draft| member.joined < draft.published || meeting.agenda.is_some())
}

/// Returns the status of a meeting's current draft; `None` if it has none.
pub(crate) fn of_draft(state: &dyn Read, meeting: &Meeting) -> Result<Option<Approvals>, Fault> {
    let Some(draft) = &meeting.draft else { return Ok(None) };
    let asked = |member: &Member| is_required_approver(member, meeting);
    let mut found = tally(state, meeting, draft.number, asked)?;
    found.author.clone_from(&draft.author);
    found.approvers_version = draft.approvers_version;
    Ok(Some(found))
}

/// Returns the status of a proposal that is not the current draft, for information.
pub(super) fn of_proposal(
    state: &dyn Read,
    meeting: &Meeting,
    proposal: &Message,
) -> Result<Approvals, Fault> {
    let asked = |member: &Member| {
        let can = !member.instance && member.approver == Approver::Required;
        can && !meeting.is_in_seat(&member.id) && member.joined_at <= proposal.at
    };
    let mut found = tally(state, meeting, proposal.id, asked)?;
    found.author.clone_from(&proposal.from);
    Ok(found)
}

fn tally(
    state: &dyn Read,
    meeting: &Meeting,
    proposal: u64,
    asked: impl Fn(&Member) -> bool,
) -> Result<Approvals, Fault> {
    let mut found = Approvals { message_id: proposal, ..Approvals::default() };
    let mut stances = stances_on(state, &meeting.id, proposal)?;
    found.stale =
        stances.iter().filter(|it| meeting.is_stale(it)).map(|it| it.id.clone()).collect();
    stances.retain(|stance| !meeting.is_stale(stance));
    found.seat = meeting.seat.clone().map(|id| {
        let own = stances.iter().find(|it| it.id == id && it.opinion != Opinion::Withdraw);
        SeatStance {
            id,
            opinion: own.map(|it| it.opinion),
            note: own.and_then(|it| it.note.clone()),
        }
    });
    stances.retain(|stance| !meeting.is_in_seat(&stance.id));
    for member in members_of(state, &meeting.id)?.into_iter().filter(asked) {
        // Both are sorted by id.
        let at = stances.binary_search_by(|stance| stance.id.cmp(&member.id)).ok();
        match at.and_then(|at| stances.get(at)).map(|stance| stance.opinion) {
            Some(Opinion::Endorse) => found.endorsed.push(member.id.clone()),
            Some(Opinion::Object) => {}
            Some(Opinion::Withdraw) | None => found.waiting.push(member.id.clone()),
        }
        found.has_invitee |= member.invitation.is_some();
        found.required.push(member.id);
    }
    for Stance { id, opinion, note, .. } in stances {
        match (opinion, note) {
            (Opinion::Object, note) => {
                found.objections.push(StanceNote { id, note: note.unwrap_or_default() });
            }
            (Opinion::Endorse, Some(note)) => found.reservations.push(StanceNote { id, note }),
            (Opinion::Endorse | Opinion::Withdraw, _) => {}
        }
    }
    Ok(found)
}
