//! Moves a moderated meeting to its next step, reminds its members, and enforces its limits.
//!
//! Many commands change a meeting, so this runs after each command instead of inside them.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::approvals::members_of;
use super::problems::{self, Problem};
use super::{
    Agenda, Ending, Limit, Meeting, Phase, Step, announce, lifecycle, pausing, report, turns,
};
use crate::conversation::chat::{self, CLUSTER};
use crate::conversation::meetings::tables;
use crate::conversation::people::{self, is_person};
use crate::conversation::rooms;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::Fault;
use crate::protocol::command::{Category, Room};
use crate::protocol::event::Event;
use crate::protocol::limits::moderation as limits;
use crate::protocol::reply::Reply;

/// Moderates the meetings that the current command has changed.
pub(crate) fn moderate_changed(context: &mut Context<'_>) -> Result<(), CommandError> {
    let mut changed = BTreeSet::new();
    for event in &*context.events {
        if let Event::Meeting { id } | Event::Posted { room: Room::Meeting(id), .. } = event
            && !rooms::is_named(id)
        {
            changed.insert(id.clone());
        }
    }
    changed.iter().try_for_each(|id| moderate(context, id))
}

fn moderate(context: &mut Context<'_>, id: &str) -> Result<(), CommandError> {
    let Some(before) = super::meeting(context.state, id)? else { return Ok(()) };
    let Some(mut agenda) = before.agenda.clone() else { return Ok(()) };
    let mut meeting = before.clone();

    if meeting.phase == Phase::Active {
        if agenda.timer == 0 {
            agenda = restarted(context, &meeting, agenda)?;
        }
        pausing::follow_pause(context, &meeting, &mut agenda)?;
        advance(context, &meeting, &mut agenda)?;
        if agenda.limit != Limit::None {
            lifecycle::move_summary_to_log(context, &mut meeting)?;
            lifecycle::close(context, &mut meeting, Ending::Manual, CLUSTER)?;
        }
    }

    // The meeting has ended, here or in the command. A timer that is still set means that its
    // outcome was not reported yet.
    if meeting.phase != Phase::Active && agenda.timer != 0 {
        set_timer(context, id, &mut agenda, 0)?;
        report::conclude(context, &mut meeting, agenda.limit, 0)?;
    }

    meeting.agenda = Some(agenda);
    if meeting != before {
        tables::MEETINGS.put(context.state, id, &meeting)?;
    }
    Ok(())
}

/// Returns the agenda of a meeting that has just got one or was reopened, with fresh limits.
fn restarted(
    context: &mut Context<'_>,
    meeting: &Meeting,
    Agenda { question, ticks, .. }: Agenda,
) -> Result<Agenda, CommandError> {
    let mut agenda = Agenda {
        question,
        ticks,
        until_tick: context.now.tick.saturating_add(ticks),
        until_at: context.now.at.saturating_add(ticks),
        counted: chat::last_id(context.state, &meeting.room())?,
        ..Agenda::default()
    };
    ask(context, meeting, &mut agenda)?;
    Ok(agenda)
}

/// Begins the next step if the last one is complete, or sets the limit that was reached.
fn advance(
    context: &mut Context<'_>,
    meeting: &Meeting,
    agenda: &mut Agenda,
) -> Result<(), CommandError> {
    for message in chat::after(context.state, &meeting.room(), agenda.counted, usize::MAX)? {
        let author = message.about.as_ref().unwrap_or(&message.from);
        if author != CLUSTER && !is_person(author) {
            agenda.posts = agenda.posts.saturating_add(1);
        }
        agenda.counted = message.id;
    }

    let members = members_of(context.state, &meeting.id)?;
    let step = turns::current_step(context.state, meeting, &members)?;
    if matches!((&agenda.step, &step), (Step::Stances { .. }, Step::Drafting { .. })) {
        agenda.drafts = agenda.drafts.saturating_add(1);
    }

    // The limits come first, so that no step begins in a meeting that is about to end.
    if context.now.tick >= agenda.until_tick {
        agenda.limit = Limit::Time;
    } else if agenda.drafts >= limits::DRAFTS_MAX {
        agenda.limit = Limit::Drafts;
    } else if agenda.posts > members.len().max(2).saturating_mul(limits::TURNS_PER_MEMBER) {
        agenda.limit = Limit::Turns;
    } else if step != agenda.step {
        if let Step::Drafting { by, replaces } = &step {
            let name = people::address_of(context.state, by)?;
            let text = match replaces {
                0 => format!("{name} now drafts the decision."),
                draft => format!("{name} now revises draft #{draft}."),
            };
            announce(context, meeting, &text, Category::Update, CLUSTER)?;
        }
        agenda.step = step;
        ask(context, meeting, agenda)?;
    }
    Ok(())
}

/// Makes the newest message a request for the current turns, and schedules its reminder.
pub(super) fn ask(
    context: &mut Context<'_>,
    meeting: &Meeting,
    agenda: &mut Agenda,
) -> Result<(), Fault> {
    agenda.asked = chat::last_id(context.state, &meeting.room())?;
    let reminder = context.now.tick.saturating_add(limits::REMINDER_TICKS);
    set_timer(context, &meeting.id, agenda, reminder.min(agenda.until_tick))
}

/// Replaces a meeting's timer; 0 cancels it.
pub(super) fn set_timer(
    context: &mut Context<'_>,
    id: &str,
    agenda: &mut Agenda,
    tick: u64,
) -> Result<(), Fault> {
    if agenda.timer != 0 {
        due::disarm(context.state, &agenda.due(id))?;
    }
    agenda.timer = tick;
    if tick == 0 { Ok(()) } else { context.arm(&agenda.due(id)) }
}

/// Handles a meeting's timer: repeats the request for the current turns. If the time is up instead,
/// [`moderate_changed`] ends the meeting.
pub(crate) fn check_time(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    if due.generation > 1 {
        return Ok(continue_notifying(context, due)?);
    }
    let mut meeting = super::existing(context.state, &due.id)?;
    let mut agenda = meeting.agenda.clone().ok_or_else(|| due.misnamed("a moderated meeting"))?;
    let waiting = turns(context.state, &meeting)?;
    let ids: Vec<String> = waiting.into_iter().map(|turn| turn.member.id).collect();
    let until = agenda.until_tick;
    if context.now.tick < until && !ids.is_empty() {
        let text = format!("Still waiting for {}.", report::names(context.state, &ids)?);
        agenda.asked = announce(context, &meeting, &text, Category::Update, CLUSTER)?;
        problems::notify(context, &meeting, Problem::EndedAgents, 0)?;
    }
    set_timer(context, &due.id, &mut agenda, until)?;
    meeting.agenda = Some(agenda);
    tables::MEETINGS.put(context.state, &due.id, &meeting)?;
    context.events.push(Event::Meeting { id: meeting.id });
    Ok(Reply::fired(1))
}

/// Sends a meeting's problem or outcome to its next people, unless that is out of date.
fn continue_notifying(context: &mut Context<'_>, due: &Due) -> Result<Reply, Fault> {
    let told = usize::try_from(due.generation).unwrap_or(usize::MAX);
    if let Some((problem, id)) = Problem::parse(&due.id) {
        if let Some(meeting) = super::meeting(context.state, id)? {
            problems::notify(context, &meeting, problem, told)?;
        }
    } else if let Some(mut meeting) = super::meeting(context.state, &due.id)?
        && meeting.phase != Phase::Active
        && let Some(limit) = meeting.agenda.as_ref().map(|agenda| agenda.limit)
    {
        report::conclude(context, &mut meeting, limit, told)?;
    }
    Ok(Reply::fired(1))
}
