//! Drafts, stances, consensus, and reminders of missing stances.
//!
//! # From a draft to its decision
//!
//! 1. `send_message` with `draft` makes a `MeetingCommand::Draft`, which includes after how many
//!    minutes to remind, from this node's settings.
//!    `raft/domain/src/conversation/meetings/drafts.rs` `publish` posts the draft and makes it the
//!    meeting's current one; `schedule_reminder` sets the timer of the reminder. The required
//!    approvers are not stored: `meetings/approvals.rs` `of_draft` derives them from the members'
//!    rows.
//! 2. `stance` goes through `node/tools/src/messaging/meetings/stances.rs` to `drafts.rs` `stance`.
//!    `after_stance` posts an objection, and `close_if_agreed` checks whether all endorse and
//!    nobody objects. The last missing stance, or the departure of the member that owed it, posts
//!    the `DECISION` and closes the meeting (`meetings/lifecycle.rs` `close`) in the same entry. So
//!    whichever node dies, no draft is ever endorsed by all and left undecided.
//! 3. `Reply::Stanced` has the decision's number. The proposal's status is read from a state that
//!    includes the entry (`Context::read_after_write`). If this node does not get the entry in
//!    time, `stances.rs` `apply_stance` adds the stance to what is known here, and the answer is
//!    marked.
//! 4. When a meeting has gone quiet, the leader finds the timer due (`raft/src/jobs/duties.rs`
//!    `next_duty`) and proposes `Fire`. `drafts.rs` `remind` marks the approvers without a stance,
//!    once per draft, or checks again later. `meetings/news.rs` `news` derives each conversation's
//!    news from the marks.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{
    Draft, Ending, Meeting, Stance, active, active_with_capacity, announce, approvals, existing,
    given_or_default, hearing, lifecycle, members, seat,
};
use crate::conversation::chat::{self, Message};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::meetings::tables;
use crate::conversation::wording::{ApproverChange, Named, RoomText};
use crate::conversation::{people, rooms};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Fault, Read, Store};
use crate::kernel::wording::Text as _;
use crate::protocol::command::meetings::{Approver, Opinion};
use crate::protocol::command::{Category, DueKind, Room};
use crate::protocol::entry::Actor;
use crate::protocol::event::Event;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::{limits, texts};

/// Posts a message to the caller's own meeting, or to the global chat if it has joined none.
pub(super) fn post(
    context: &mut Context<'_>,
    text: &str,
    category: Category,
) -> Result<Reply, CommandError> {
    let meeting = super::own_meeting(context.state, &context.caller()?.id)?;
    let meeting = meeting.unwrap_or_default();
    let room = if meeting.is_empty() { Room::Global } else { Room::Meeting(meeting.clone()) };
    let sent = chat::send(context, &room, text, category)?;
    Ok(sent.map_or_else(|held| held, |id| Reply::PostedIn { meeting, id }))
}

/// Publishes a draft. Its approvers are determined by the members at this moment. In a moderated
/// meeting, its author endorses it.
pub(super) fn publish(
    context: &mut Context<'_>,
    given: &str,
    text: &str,
    reminder_minutes: u32,
) -> Result<Reply, CommandError> {
    if reminder_minutes > limits::REMINDER_MINUTES_MAX {
        return Err(Rejection::invalid("reminderMinutes", "must be at most 43,200").into());
    }
    let id = given_or_default(context, given)?;
    let before = active_with_capacity(context.state, &id)?;
    check_draft(context, &before, text)?;

    // The moderator has reminders of its own.
    let reminder_minutes = if before.agenda.is_some() { 0 } else { reminder_minutes };
    let caller = context.caller()?;
    let mut displaced = Vec::new();
    let gets_news = members::takes_part(context.state, &id, caller)?;
    if gets_news {
        displaced = members::plan_join(context.state, &id, &caller.id)?;
    }

    // The post comes before the other writes: if a gate holds it, the previous draft stays.
    let number = match chat::send(context, &before.room(), text, Category::Proposal)? {
        Ok(number) => number,
        Err(held) => return Ok(held),
    };
    members::drop_news(context.state, &caller.id, &displaced)?;

    // Supersede the previous draft: cancel its timer, and release its author.
    cancel_reminder(context.state, &before)?;
    let mut meeting = existing(context.state, &id)?;
    meeting.draft = Some(Draft {
        number,
        author: caller.id.clone(),
        published: context.index,
        approvers_version: 1,
        quiet_ticks: u64::from(reminder_minutes).saturating_mul(60_000),
        timer: 0,
        reminded_at: None,
        delivered_stances: 0,
        delivered_missing: false,
        is_agreed: false,
    });
    if let Some(old) = before.draft.filter(|old| old.author != caller.id) {
        members::release_non_member(context.state, &id, &old.author)?;
    }
    if gets_news {
        members::add_to_news_index(context.state, &id, &caller.id)?;
    }

    record_activity(context, &meeting)?;
    schedule_reminder(context, &mut meeting)?;
    tables::MEETINGS.put(context.state, &id, &meeting)?;
    context.events.push(Event::Meeting { id: id.clone() });

    if meeting.agenda.is_some() && !meeting.is_in_seat(&caller.id) {
        let own = NewStance { proposal: number, opinion: Opinion::Endorse, note: "" };
        let own = own.taken_by(context, &meeting, caller)?;
        tables::STANCES.put(context.state, (&id, number, &caller.id), &own)?;
        close_if_agreed(context, &mut meeting, &caller.id)?;
        tables::MEETINGS.put(context.state, &id, &meeting)?;
    }
    Ok(Reply::PostedIn { meeting: id, id: number })
}

fn check_draft(context: &Context<'_>, meeting: &Meeting, text: &str) -> Result<(), CommandError> {
    if rooms::is_named(&meeting.id) {
        let rule = "is not allowed in a room, because agreeing on it would end the room; open a \
            vote (decide), or start a meeting";
        return Err(Rejection::invalid("draft", rule).into());
    }
    if must_wait(context, meeting)? {
        let what = format!(
            "draft: another member's draft #{} is open; read it (read_messages), and endorse it or \
             object with your changes (stance)",
            meeting.draft_number()
        );
        return Err(Rejection::conflict(what).into());
    }
    if meeting.agenda.is_some() {
        texts::check_length("message", text, limits::moderation::DRAFT_CHARS_MAX)?;
    }
    Ok(())
}

/// Returns whether the caller has to answer the open draft before it may post its own. In a
/// moderated meeting, two agents that draft at once would otherwise replace each other's text.
pub(super) fn must_wait(context: &Context<'_>, meeting: &Meeting) -> Result<bool, CommandError> {
    let caller = &context.caller()?.id;
    if meeting.agenda.is_none() || people::is_person(caller) {
        return Ok(false);
    }
    let open = approvals::of_draft(context.state, meeting)?;
    Ok(open.is_some_and(|open| open.author != *caller && open.objections.is_empty()))
}

/// Withdraws a removed member's objection to the draft. Its reason stays, for the report.
pub(super) fn withdraw_objection(
    state: &mut dyn Store,
    meeting: &Meeting,
    member: &str,
) -> Result<(), Fault> {
    let key = (meeting.id.as_str(), meeting.draft_number(), member);
    match tables::STANCES.get(state, key)?.filter(|stance| stance.opinion == Opinion::Object) {
        Some(old) => tables::STANCES.put(state, key, &Stance { opinion: Opinion::Withdraw, ..old }),
        None => Ok(()),
    }
}

/// A stance on a proposal.
pub(super) struct NewStance<'a> {
    pub(super) proposal: u64,
    pub(super) opinion: Opinion,
    pub(super) note: &'a str,
}

impl NewStance<'_> {
    fn taken_by(
        &self,
        context: &Context<'_>,
        meeting: &Meeting,
        caller: &CallerRow,
    ) -> Result<Stance, Fault> {
        Ok(Stance {
            id: caller.id.clone(),
            opinion: self.opinion,
            note: (!self.note.is_empty()).then(|| self.note.into()),
            instance: !members::takes_part(context.state, &meeting.id, caller)?,
            taken: context.index,
            at: context.now.at,
            shown: hearing::shown_to(context, meeting, &caller.id)?,
        })
    }

    fn check(&self) -> Result<(), Rejection> {
        if !texts::has_at_most(self.note, limits::STANCE_NOTE_CHARS_MAX) {
            return Err(Rejection::invalid("note", "must have at most 2,000 characters"));
        }
        if self.opinion == Opinion::Object && self.note.trim().is_empty() {
            let rule = "must give a reason when the stance is object";
            return Err(Rejection::invalid("note", rule));
        }
        Ok(())
    }
}

/// Takes a stance. If it was the last one missing, the reply includes the decision.
pub(super) fn stance(
    context: &mut Context<'_>,
    id: &str,
    wanted: &NewStance<'_>,
) -> Result<Reply, CommandError> {
    wanted.check()?;
    // An objection is posted, so there must be room for a message.
    let meeting = if wanted.opinion == Opinion::Object {
        active_with_capacity(context.state, id)?
    } else {
        active(context.state, id)?
    };
    let proposal = proposal(context.state, &meeting, wanted.proposal)?;
    let caller = context.caller()?;
    let key = (id, proposal.id, caller.id.as_str());
    let before = tables::STANCES.get(context.state, key)?;
    if before.is_none() {
        check_capacity(context.state, id, proposal.id, &caller.id)?;
    }

    let caller = conversations::mark_active(context)?;
    let after = wanted.taken_by(context, &meeting, &caller)?;
    // An agent that calls the tool sees people's new messages in its result. A member for which a
    // node takes the stance does not.
    if matches!(context.actor, Actor::Caller(_)) {
        hearing::note_result(context, &meeting, &after)?;
    }

    // A repeated stance changes nothing, unless it renews one that a person's message made stale.
    let was_stale = before.as_ref().is_some_and(|before| meeting.is_stale(before));
    let decision = if is_same(before.as_ref(), &after) && !was_stale {
        0
    } else {
        tables::STANCES.put(context.state, key, &after)?;
        after_stance(context, meeting, &proposal, &caller, &after)?
    };
    let draft = existing(context.state, id)?.draft_number();
    Ok(Reply::Stanced { draft, counted: !after.instance, decision })
}

/// Checks the limit on a proposal's stances. It is lower for non-members, so that members can
/// always add theirs.
fn check_capacity(
    state: &dyn Read,
    id: &str,
    proposal: u64,
    caller: &str,
) -> Result<(), CommandError> {
    let count = approvals::stances_on(state, id, proposal)?.len();
    let member = tables::MEETING_MEMBERS.has(state, (id, caller))?;
    let most = if member { limits::STANCES_MAX } else { limits::NON_MEMBER_STANCES_MAX };
    if count < most {
        return Ok(());
    }
    let what = if member {
        format!("message {proposal}: has 500 stances, which is the limit; post the proposal again")
    } else {
        format!(
            "message {proposal}: has {count} stances, so only members can add more; join the \
             meeting first"
        )
    };
    Err(Rejection::full(what).into())
}

/// Returns whether a stance is unchanged.
fn is_same(before: Option<&Stance>, after: &Stance) -> bool {
    match before {
        Some(before) => (before.opinion, &before.note) == (after.opinion, &after.note),
        None => after.opinion == Opinion::Withdraw,
    }
}

/// Follows up on a new stance: posts an objection, and closes the meeting if its draft is now
/// agreed. Returns the decision's number, or 0.
fn after_stance(
    context: &mut Context<'_>,
    mut meeting: Meeting,
    proposal: &Message,
    caller: &CallerRow,
    stance: &Stance,
) -> Result<u64, CommandError> {
    if stance.opinion == Opinion::Object {
        let by = &Named { name: conversations::signature(context, caller)?, ..named(caller) };
        let note = stance.note.as_deref().unwrap_or_default();
        if seat::may_veto(context.state, &meeting, proposal, &caller.id)? {
            return seat::veto(context, &mut meeting, by, note).map(|()| 0);
        }
        let text = RoomText::Objection { by, proposal: proposal.id, note }.render();
        announce(context, &meeting, &text, Category::Update, &caller.id)?;
        // Agents revise within seconds, and must not decide before the person has seen the result.
        if meeting.agenda.is_some()
            && people::is_person(&caller.id)
            && let Some(mut member) =
                tables::MEETING_MEMBERS.get(context.state, (&meeting.id, &caller.id))?
        {
            member.approver = Approver::Required;
            members::add(context.state, &meeting, &member)?;
        }
    }

    context.events.push(Event::Meeting { id: meeting.id.clone() });
    if meeting.draft_number() != proposal.id {
        return Ok(0);
    }

    if let Some(decision) = close_if_agreed(context, &mut meeting, &caller.id)? {
        return Ok(decision);
    }
    schedule_reminder(context, &mut meeting)?;
    tables::MEETINGS.put(context.state, &meeting.id, &meeting)?;
    Ok(0)
}

/// Closes the meeting if its draft is agreed; returns the decision's number. If the user's seat is
/// taken, its holder decides instead, and only a moderated meeting ends.
pub(super) fn close_if_agreed(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    by: &str,
) -> Result<Option<u64>, CommandError> {
    let Some(found) = approvals::of_draft(context.state, meeting)? else { return Ok(None) };
    if meeting.seat.is_some() {
        if meeting.agenda.is_none() || seat::adopter(&found).is_none() {
            return seat::settle(context, meeting, by);
        }
    } else if !found.is_consensus() {
        return Ok(None);
    }

    // The decision is posted and the meeting closed in one entry, so no failure can separate them.
    let draft = proposal(context.state, meeting, found.message_id)?;
    let decision = announce(context, meeting, &draft.text, Category::Decision, by)?;
    meeting.decisions = meeting.decisions.saturating_add(1);
    lifecycle::move_summary_to_log(context, meeting)?;
    lifecycle::close(context, meeting, Ending::Consensus { decision }, by)?;
    Ok(Some(decision))
}

/// Follows up on a change to the list of required approvers: posts the new list, and closes the
/// meeting if the remaining approvers agree. Returns the decision's number, or 0. Writes the
/// meeting.
pub(super) fn approvers_changed(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    caller: &CallerRow,
    change: ApproverChange,
) -> Result<u64, CommandError> {
    let Some(draft) = &mut meeting.draft else { return Ok(0) };
    draft.approvers_version = draft.approvers_version.saturating_add(1);
    let number = draft.number;

    let now = approvals::of_draft(context.state, meeting)?.unwrap_or_default();
    let text = RoomText::ApproversChanged {
        by: &named(caller),
        change,
        draft: number,
        required: &first_approvers(context.state, &now.required)?,
        more: now.required.len().saturating_sub(limits::APPROVERS_NAMED_MAX),
    }
    .render();
    announce(context, meeting, &text, Category::Update, &caller.id)?;

    if let Some(decision) = close_if_agreed(context, meeting, &caller.id)? {
        return Ok(decision);
    }
    schedule_reminder(context, meeting)?;
    tables::MEETINGS.put(context.state, &meeting.id, meeting)?;
    Ok(0)
}

/// Returns a message of the meeting, or the refusal if it is not a proposal.
pub(super) fn proposal(
    state: &dyn Read,
    meeting: &Meeting,
    number: u64,
) -> Result<Message, CommandError> {
    let message = chat::message(state, &meeting.room(), number)?;
    let message = message.ok_or_else(|| Rejection::not_found(EntityKind::Proposal, number))?;
    if message.category == Category::Proposal {
        return Ok(message);
    }
    let what = format!("messageId: message {number} is not a PROPOSAL; a stance needs one");
    Err(Rejection::conflict(what).into())
}

pub(super) fn named(caller: &CallerRow) -> Named {
    Named { id: caller.id.clone(), name: caller.name.clone() }
}

/// Returns the approvers that a post names.
fn first_approvers(state: &dyn Read, ids: &[String]) -> Result<Vec<Named>, Fault> {
    let mut approvers = Vec::new();
    for id in ids.iter().take(limits::APPROVERS_NAMED_MAX) {
        let name = conversations::caller_row(state, id)?.map(|row| row.name);
        approvers.push(Named { id: id.clone(), name: name.unwrap_or_default() });
    }
    Ok(approvers)
}

/// Records a new message, if a reminder is waiting for the meeting to be quiet.
pub(super) fn record_activity(context: &mut Context<'_>, meeting: &Meeting) -> Result<(), Fault> {
    let waits = |draft: &Draft| draft.quiet_ticks > 0 && draft.reminded_at.is_none();
    if meeting.draft.as_ref().is_some_and(waits) {
        tables::MEETING_ACTIVITY.put(context.state, &meeting.id, &context.now.tick)?;
    }
    Ok(())
}

fn timer(meeting: &Meeting, due: u64) -> Due {
    let id = meeting.id.clone();
    let generation = meeting.draft_number();
    Due { due, kind: DueKind::Reminder, id, generation }
}

/// Sets the timer of the reminder, if stances are missing and it is not set yet. The caller writes
/// the meeting.
fn schedule_reminder(context: &mut Context<'_>, meeting: &mut Meeting) -> Result<(), CommandError> {
    let Some(draft) = &meeting.draft else { return Ok(()) };
    if draft.quiet_ticks == 0 || draft.reminded_at.is_some() || draft.timer != 0 {
        return Ok(());
    }
    let missing =
        approvals::of_draft(context.state, meeting)?.is_some_and(|now| !now.waiting.is_empty());
    if missing {
        let quiet = quiet_at(context.state, meeting)?;
        set_timer(context, meeting, quiet.max(context.now.tick))?;
    }
    Ok(())
}

/// Returns the tick at which the meeting will have been quiet for long enough.
fn quiet_at(state: &dyn Read, meeting: &Meeting) -> Result<u64, Fault> {
    let last = tables::MEETING_ACTIVITY.get(state, &meeting.id)?.unwrap_or_default();
    let ticks = meeting.draft.as_ref().map_or(0, |draft| draft.quiet_ticks);
    Ok(last.saturating_add(ticks))
}

fn set_timer(context: &mut Context<'_>, meeting: &mut Meeting, tick: u64) -> Result<(), Fault> {
    context.arm(&timer(meeting, tick))?;
    if let Some(draft) = &mut meeting.draft {
        draft.timer = tick;
    }
    Ok(())
}

/// Cancels the reminder of a draft.
pub(super) fn cancel_reminder(state: &mut dyn Store, meeting: &Meeting) -> Result<(), Fault> {
    let Some(draft) = &meeting.draft else { return Ok(()) };
    if draft.timer != 0 {
        due::disarm(state, &timer(meeting, draft.timer))?;
    }
    tables::MEETING_ACTIVITY.delete(state, &meeting.id)
}

/// Handles the timer of a draft's reminder. If the meeting was quiet, it reminds every approver
/// whose stance is missing, once for each draft; otherwise it sets the timer again.
pub(crate) fn remind(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let lost = || Rejection::Impossible { what: format!("a reminder of meeting {}", due.id) };
    let mut meeting = super::meeting(context.state, &due.id)?.ok_or_else(lost)?;
    let quiet = quiet_at(context.state, &meeting)?;
    let draft = meeting.draft.as_mut().filter(|draft| draft.timer == due.due).ok_or_else(lost)?;
    draft.timer = 0;
    let number = draft.number;

    let waiting = approvals::of_draft(context.state, &meeting)?.unwrap_or_default().waiting;
    let mut changed = 1usize;
    if quiet > context.now.tick {
        set_timer(context, &mut meeting, quiet)?;
    } else if !waiting.is_empty() {
        for id in &waiting {
            if let Some(mut member) =
                tables::MEETING_MEMBERS.get(context.state, (&meeting.id, id))?
            {
                member.reminded = number;
                tables::MEETING_MEMBERS.put(context.state, (&meeting.id, id), &member)?;
                changed = changed.saturating_add(1);
            }
        }
        if let Some(draft) = &mut meeting.draft {
            draft.reminded_at = Some(context.now.at);
        }
        tables::MEETING_ACTIVITY.delete(context.state, &meeting.id)?;
        context.events.push(Event::Meeting { id: meeting.id.clone() });
    }

    tables::MEETINGS.put(context.state, &meeting.id, &meeting)?;
    Ok(Reply::fired(changed))
}
