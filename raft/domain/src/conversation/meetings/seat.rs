//! The user's seat: one member of a meeting decides its drafts.
//!
//! The holder's endorsement adopts the current draft, and its objection drops the draft. The
//! meeting then continues, unless it is moderated and has its decision. Consensus of the other
//! members is announced, and decides nothing. Only the holder or a person can end the meeting. The
//! seat is free again when its holder leaves.
//!
//! Any agent can claim to speak for its user, so the seat is a role and not a permission. An agent
//! in the seat never overrules a person: it cannot take the seat from one, and its endorsement
//! waits for the people who are required approvers, and for those who object. Its objection does
//! not drop a draft that a person wrote or endorses.

use alloc::format;

use super::approvals::{self, Approvals, SeatStance};
use super::{Meeting, Phase, active_with_capacity, announce, drafts, lifecycle, members};
use crate::conversation::chat::Message;
use crate::conversation::meetings::tables;
use crate::conversation::people::{self, is_person};
use crate::conversation::rooms;
use crate::conversation::wording::{Named, RoomText, SeatNews};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::kernel::wording::Text as _;
use crate::protocol::command::Category;
use crate::protocol::command::meetings::Opinion;
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;

/// Gives the seat to the caller, who is a member or joins in the same entry.
pub(super) fn take(context: &mut Context<'_>, id: &str) -> Result<(), CommandError> {
    let mut meeting = active_with_capacity(context.state, id)?;
    let caller = context.caller()?;
    if rooms::is_named(id) {
        let rule = "is not available in a room, which has no drafts; start a meeting";
        return Err(Rejection::invalid("seat", rule).into());
    }
    if !caller.is_peer() {
        let rule = "needs an agent with nexus hooks installed (nexus install), or a person";
        return Err(Rejection::invalid("seat", rule).into());
    }
    if meeting.is_in_seat(&caller.id) {
        return Ok(());
    }
    check_chair(&meeting, &caller.id, "take the user's seat")?;
    if meeting.seat.as_deref().is_some_and(is_person) && !is_person(&caller.id) {
        let what = "seat: is held by a person, and an agent cannot take it; join without seat";
        return Err(Rejection::forbidden(what).into());
    }
    meeting.seat = Some(caller.id.clone());
    // A stance that the caller took as an ordinary member must not become a decision.
    tables::STANCES.delete_if_present(context.state, (id, meeting.draft_number(), &caller.id))?;
    post(context, &meeting, SeatNews::Taken { by: &drafts::named(caller) }, &caller.id)?;
    settle(context, &mut meeting, &caller.id)?;
    tables::MEETINGS.put(context.state, id, &meeting)?;
    lifecycle::record(context, "meeting.seat", &meeting, None)
}

/// Frees the seat if a member that leaves holds it, and writes the meeting; returns whether it did.
pub(super) fn release(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    member: &Named,
) -> Result<bool, CommandError> {
    if !meeting.is_in_seat(&member.id) {
        return Ok(false);
    }
    meeting.seat = None;
    tables::MEETINGS.put(context.state, &meeting.id, meeting)?;
    if meeting.phase == Phase::Active {
        post(context, meeting, SeatNews::Released { by: member }, &member.id)?;
    }
    Ok(true)
}

/// Checks that a caller may end a meeting.
pub(super) fn check_closer(meeting: &Meeting, caller: &str) -> Result<(), Rejection> {
    if meeting.seat.is_none() {
        return check_chair(meeting, caller, "end it");
    }
    if meeting.is_in_seat(caller) || is_person(caller) {
        return Ok(());
    }
    Err(Rejection::forbidden(format!(
        "meeting {}: only the user's seat or a person can end it; propose that with send_message",
        meeting.id
    )))
}

/// Keeps an invited agent from settling a moderated meeting alone.
fn check_chair(meeting: &Meeting, caller: &str, action: &str) -> Result<(), Rejection> {
    if meeting.agenda.is_none() || meeting.initiator == caller || is_person(caller) {
        return Ok(());
    }
    Err(Rejection::forbidden(format!(
        "meeting {}: only its initiator or a person can {action}; wait for your turn, or leave \
         (leave_meeting)",
        meeting.id
    )))
}

/// Follows up on a change of stances or approvers that `by` made. If that adopts the draft, it
/// writes the meeting and returns the decision's number; otherwise the caller writes the meeting.
pub(super) fn settle(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    by: &str,
) -> Result<Option<u64>, CommandError> {
    let Some(found) = approvals::of_draft(context.state, meeting)? else { return Ok(None) };
    let draft = found.message_id;
    if let Some(seat) = adopter(&found) {
        let text = drafts::proposal(context.state, meeting, draft)?.text;
        let holder = Named { id: seat.id.clone(), name: people::name_of(context.state, &seat.id)? };
        let note = seat.note.as_deref().unwrap_or_default();
        meeting.decisions = meeting.decisions.saturating_add(1);
        drop_draft(context, meeting)?;
        post(context, meeting, SeatNews::Adopted { by: &holder, draft, note }, by)?;
        return announce(context, meeting, &text, Category::Decision, by).map(Some);
    }
    let is_agreed = found.is_consensus();
    if let Some(current) = &mut meeting.draft
        && current.is_agreed != is_agreed
    {
        current.is_agreed = is_agreed;
        post(context, meeting, SeatNews::Consensus { draft, is_agreed }, by)?;
    }
    Ok(None)
}

/// Returns the holder's stance, if it adopts the draft.
pub(super) fn adopter(found: &Approvals) -> Option<&SeatStance> {
    let endorsed = found.seat.as_ref().filter(|seat| seat.opinion == Some(Opinion::Endorse));
    endorsed.filter(|seat| is_person(&seat.id) || !needs_person(found))
}

/// Returns whether a person objects to a draft, or is required and has not taken a stance.
fn needs_person(found: &Approvals) -> bool {
    found.waiting.iter().any(|id| is_person(id))
        || found.objections.iter().any(|objection| is_person(&objection.id))
}

/// Returns whether a caller's objection drops a proposal.
pub(super) fn may_veto(
    state: &dyn Read,
    meeting: &Meeting,
    proposal: &Message,
    caller: &str,
) -> Result<bool, Fault> {
    if !meeting.is_in_seat(caller) || meeting.draft_number() != proposal.id {
        return Ok(false);
    }
    let stances = approvals::stances_on(state, &meeting.id, proposal.id)?;
    let is_backed_by_person = is_person(&proposal.from)
        || stances.iter().any(|stance| stance.opinion == Opinion::Endorse && is_person(&stance.id));
    Ok(is_person(caller) || !is_backed_by_person)
}

/// Drops the current draft because the holder objects, and writes the meeting.
pub(super) fn veto(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    by: &Named,
    note: &str,
) -> Result<(), CommandError> {
    let draft = meeting.draft_number();
    drop_draft(context, meeting)?;
    post(context, meeting, SeatNews::Rejected { by, draft, note }, &by.id)
}

/// Leaves the meeting without a current draft, and writes it.
fn drop_draft(context: &mut Context<'_>, meeting: &mut Meeting) -> Result<(), CommandError> {
    drafts::cancel_reminder(context.state, meeting)?;
    if let Some(draft) = meeting.draft.take() {
        members::release_non_member(context.state, &meeting.id, &draft.author)?;
    }
    tables::MEETINGS.put(context.state, &meeting.id, meeting)?;
    context.events.push(Event::Meeting { id: meeting.id.clone() });
    Ok(())
}

fn post(
    context: &mut Context<'_>,
    meeting: &Meeting,
    news: SeatNews<'_>,
    about: &str,
) -> Result<(), CommandError> {
    let text = RoomText::Seat(news).render();
    announce(context, meeting, &text, Category::Update, about).map(drop)
}
