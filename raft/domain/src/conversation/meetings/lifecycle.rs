//! The life cycle of a meeting: start, end, archive, reopen.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;

use super::approvals::members_of;
use super::{
    Ending, Meeting, Phase, active, drafts, existing, given_or_default, ids, joined, members,
    retention, seat,
};
use crate::cluster::events;
use crate::conversation::meetings::tables;
use crate::conversation::{chat, conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Store};
use crate::protocol::command::Category;
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::rejection::parts::MeetingConflict;
use crate::protocol::reply::Reply;
use crate::protocol::{limits, texts};

/// Starts a meeting; returns its id.
pub(super) fn start(context: &mut Context<'_>, topic: &str) -> Result<String, CommandError> {
    check_topic(topic)?;
    let id = ids::make(context.now.at, topic, context.index);
    if super::exists(context.state, &id)? {
        return Err(Rejection::Impossible { what: format!("a second meeting {id}") }.into());
    }
    retention::check_capacity(context.state)?;
    let displaced = members::plan_join(context.state, &id, &context.caller()?.id)?;
    let caller = conversations::mark_active(context)?;
    members::drop_news(context.state, &caller.id, &displaced)?;
    let meeting = begin(context, &id, topic)?;
    let member = members::new(context, &caller.id, !caller.is_peer(), 0);
    members::add(context.state, &meeting, &member)?;
    Ok(id)
}

/// Creates the meeting behind a named room, without members.
pub(crate) fn create(
    context: &mut Context<'_>,
    name: &str,
    topic: &str,
) -> Result<(), CommandError> {
    check_topic(topic)?;
    if retention::has_leftover_rows(context.state, name)? {
        let what =
            format!("room {name}: an old room with this name is still being deleted; try again");
        return Err(Rejection::busy(what).into());
    }
    retention::check_capacity(context.state)?;
    begin(context, name, topic).map(drop)
}

/// Writes a new meeting.
fn begin(context: &mut Context<'_>, id: &str, topic: &str) -> Result<Meeting, CommandError> {
    let position = next_position(context.state, 1)?;
    let meeting = Meeting {
        id: id.to_owned(),
        topic: topic.to_owned(),
        phase: Phase::Active,
        initiator: context.caller()?.id.clone(),
        started: position,
        started_at: context.now.at,
        activated: position,
        ended: 0,
        ended_at: None,
        ended_by: None,
        ending: Ending::Open,
        summary: None,
        decisions: 0,
        wakes: 0,
        draft: None,
        seat: None,
        ended_tick: None,
        agenda: None,
        person_message: None,
    };

    write(context.state, None, &meeting)?;
    record(context, "meeting.start", &meeting, Some(topic.to_owned()))?;
    Ok(meeting)
}

/// Counts a start or reopening, and returns its position in their order.
fn next_position(state: &mut dyn Store, more: u64) -> Result<u64, Fault> {
    let mut totals = tables::MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    totals.kept = totals.kept.saturating_add(more);
    totals.turns = totals.turns.saturating_add(1);
    tables::MEETING_TOTALS.put(state, (), &totals)?;
    Ok(totals.turns)
}

fn check_topic(topic: &str) -> Result<(), Rejection> {
    let short = texts::has_at_most(topic, limits::TOPIC_CHARS_MAX);
    // The topic is shown in one line of a notice, so it must not contain a line break.
    if short && !topic.trim().is_empty() && texts::is_plain(topic) {
        return Ok(());
    }
    let rule = "must be one line of 1 to 200 characters, and not blank";
    Err(Rejection::invalid("topic", rule))
}

pub(crate) fn end(
    context: &mut Context<'_>,
    given: &str,
    summary: &str,
) -> Result<Reply, CommandError> {
    if !texts::has_at_most(summary, limits::SUMMARY_CHARS_MAX) {
        let rule = "must have at most 8,000 characters; put longer notes in a document";
        return Err(Rejection::invalid("summary", rule).into());
    }
    let id = given_or_default(context, given)?;
    let mut meeting = active(context.state, &id)?;
    seat::check_closer(&meeting, &context.caller()?.id)?;
    let caller = conversations::mark_active(context)?;
    move_summary_to_log(context, &mut meeting)?;
    meeting.summary = (!summary.is_empty()).then(|| summary.to_owned());
    close(context, &mut meeting, Ending::Manual, &caller.id)?;
    Ok(Reply::Meeting { id })
}

/// Closes an active meeting and writes it. Its members are told, except the caller that ended it.
pub(super) fn close(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    ending: Ending,
    by: &str,
) -> Result<(), CommandError> {
    let before = meeting.clone();
    drafts::cancel_reminder(context.state, meeting)?;
    if let Some(draft) = &mut meeting.draft {
        draft.timer = 0;
    }

    meeting.phase = Phase::Closed;
    meeting.ended = context.index;
    meeting.ended_at = Some(context.now.at);
    meeting.ended_tick = Some(context.now.tick);
    meeting.ended_by = Some(by.to_owned());
    meeting.ending = ending;
    write(context.state, Some(&before), meeting)?;
    members::release_after_end(context.state, meeting, by)?;

    let detail = match ending {
        Ending::Consensus { decision } => {
            Some(format!("consensus: draft #{}, decision #{decision}", meeting.draft_number()))
        }
        Ending::Manual | Ending::Open => meeting.summary.clone(),
    };
    record(context, "meeting.end", meeting, detail)
}

pub(super) fn archive(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    let before = existing(context.state, id)?;
    let against = match before.phase {
        Phase::Active => Some(MeetingConflict::StillActive),
        Phase::Closed => None,
        Phase::Archived => Some(MeetingConflict::ArchivedAlready),
    };
    refuse(id, against)?;
    conversations::mark_active(context)?;
    let mut meeting = before.clone();
    meeting.phase = Phase::Archived;
    write(context.state, Some(&before), &meeting)?;
    record(context, "meeting.archive", &meeting, None)?;
    Ok(Reply::Meeting { id: id.to_owned() })
}

pub(super) fn reopen(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    let before = existing(context.state, id)?;
    let against = (before.phase == Phase::Active).then_some(MeetingConflict::ActiveAlready);
    refuse(id, against)?;
    activate(context, &before)?;
    let by = conversations::mark_active(context)?.id.clone();
    // Without a line in its log, a decision would seem to stand.
    if before.agenda.is_some() || before.ending != Ending::Manual {
        let text = format!("{} reopened the meeting.", people::name_of(context.state, &by)?);
        let post = chat::Post::by_cluster(&text, Category::Update, chat::CLUSTER);
        chat::append(context, &before.room(), post)?;
    }
    Ok(Reply::Meeting { id: id.to_owned() })
}

/// Reactivates an ended meeting.
pub(crate) fn activate(context: &mut Context<'_>, before: &Meeting) -> Result<(), CommandError> {
    let id = before.id.as_str();
    let all = members_of(context.state, id)?;
    let displaced = members::plan_reopen(context.state, id, &all)?;
    for (member, meetings) in &displaced {
        members::drop_news(context.state, member, meetings)?;
    }

    let mut meeting = before.clone();
    if before.ending != Ending::Manual || before.ended_by.as_deref() == Some(chat::CLUSTER) {
        // nexus has composed this summary from the meeting's posts and stances, which stay.
        meeting.summary = None;
    }
    move_summary_to_log(context, &mut meeting)?;
    meeting.phase = Phase::Active;
    meeting.activated = next_position(context.state, 0)?;
    meeting.ended = 0;
    meeting.ended_at = None;
    meeting.ended_tick = None;
    meeting.ended_by = None;
    meeting.ending = Ending::Open;
    if let Some(draft) = meeting.draft.take() {
        members::release_non_member(context.state, id, &draft.author)?;
    }

    write(context.state, Some(before), &meeting)?;
    for member in all {
        if !member.instance {
            members::add_to_news_index(context.state, id, &member.id)?;
        }
    }
    record(context, "meeting.reopen", &meeting, None)
}

/// Turns the summary of an earlier end into a post, so that the next end does not overwrite it.
/// Each end calls this too, because a release up to 0.28 reopened meetings without it.
pub(super) fn move_summary_to_log(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
) -> Result<(), CommandError> {
    let Some(summary) = meeting.summary.take() else { return Ok(()) };
    let text = format!("Summary of the earlier end:\n\n{summary}");
    let post = chat::Post::by_cluster(&text, Category::Update, chat::CLUSTER);
    chat::append(context, &meeting.room(), post).map(drop)
}

fn refuse(id: &str, against: Option<MeetingConflict>) -> Result<(), Rejection> {
    match against {
        Some(conflict) => Err(conflict.refusal(id)),
        None => Ok(()),
    }
}

/// Writes a meeting with its index rows; `before` is the present one.
pub(super) fn write(
    state: &mut dyn Store,
    before: Option<&Meeting>,
    after: &Meeting,
) -> Result<(), Fault> {
    if let Some(before) = before {
        tables::MEETINGS_IN_PHASE.delete(state, (before.phase.number(), before.started))?;
        if before.may_be_default() {
            tables::MEETINGS_ACTIVE.delete(state, before.activated)?;
        }
        joined::update(state, before, after)?;
    } else {
        tables::MEETINGS_STARTED.put(state, after.started, &after.id)?;
    }
    tables::MEETINGS_IN_PHASE.put(state, (after.phase.number(), after.started), &after.id)?;
    if after.may_be_default() {
        tables::MEETINGS_ACTIVE.put(state, after.activated, &after.id)?;
    }
    tables::MEETINGS.put(state, &after.id, after)
}

/// Records an event about a meeting, and wakes its watchers.
pub(super) fn record(
    context: &mut Context<'_>,
    action: &str,
    meeting: &Meeting,
    detail: Option<String>,
) -> Result<(), CommandError> {
    events::record(context, action, Some(meeting.id.clone()), detail)?;
    context.events.push(Event::Meeting { id: meeting.id.clone() });
    Ok(())
}
