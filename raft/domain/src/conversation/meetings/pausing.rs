//! Stops a moderated meeting's clock while its initiator's work is paused.

use alloc::format;

use super::{Agenda, Meeting, announce, moderator};
use crate::conversation::chat::CLUSTER;
use crate::conversation::meetings::tables;
use crate::conversation::pauses::LatestPause;
use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, KeyRange};
use crate::protocol::command::{Category, DueKind};
use crate::protocol::event::Event;
use crate::protocol::limits::DAY_TICKS;
use crate::protocol::limits::team::SCAN_MAX;
use crate::protocol::reply::Reply;

/// The number of meetings that one entry pauses or resumes.
const CHANGED_MAX: usize = 4;

/// Sets the timer that compares the active meetings with the pauses.
pub(crate) fn schedule_pause_check(context: &mut Context<'_>) -> Result<(), Fault> {
    if super::active_ids(context.state).next().is_none() {
        return Ok(());
    }
    context.arm(&timer(0))
}

/// Returns the timer for the active meetings from this position on. It is due at once.
fn timer(first: u64) -> Due {
    Due { due: 0, kind: DueKind::Pause, id: "meetings".into(), generation: first }
}

/// Handles that timer: marks a few meetings as changed, which makes the moderator follow the pause.
pub(crate) fn check_pauses(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let active = &tables::MEETINGS_ACTIVE;
    let mut changed = 0_usize;
    let mut rest = None;
    let range = KeyRange { start: active.key(due.generation), ..active.all() };
    for (scanned, row) in active.rows(context.state, range, Direction::Forward).enumerate() {
        let (position, id) = row?;
        if scanned >= SCAN_MAX || changed >= CHANGED_MAX {
            rest = Some(position);
            break;
        }

        let meeting = tables::MEETINGS.require(context.state, &id)?;
        let is_paused = LatestPause::of_caller(context.state, &meeting.initiator)?.is_active();
        if meeting.agenda.is_some_and(|agenda| agenda.ticks_left.is_some() != is_paused) {
            context.events.push(Event::Meeting { id });
            changed = changed.saturating_add(1);
        }
    }

    if let Some(position) = rest {
        context.arm(&timer(position))?;
    }
    Ok(Reply::fired(changed))
}

/// Stops or restarts the clock of an active meeting, and says so in the meeting.
pub(super) fn follow_pause(
    context: &mut Context<'_>,
    meeting: &Meeting,
    agenda: &mut Agenda,
) -> Result<(), CommandError> {
    let now = context.now;
    let paused_by = LatestPause::of_caller(context.state, &meeting.initiator)?.paused_by();
    match (paused_by, agenda.ticks_left) {
        (Some(person), None) => {
            let name = people::name_of(context.state, &person)?;
            let text = format!("The meeting is paused until {name} runs `nexus resume`.");
            announce(context, meeting, &text, Category::Update, CLUSTER)?;
            agenda.ticks_left = Some(agenda.until_tick.saturating_sub(now.tick));
            postpone(context, meeting, agenda)?;
        }
        (Some(_), Some(_)) if now.tick >= agenda.until_tick => postpone(context, meeting, agenda)?,
        (None, Some(ticks_left)) => {
            announce(context, meeting, "The meeting continues.", Category::Update, CLUSTER)?;
            agenda.ticks_left = None;
            agenda.until_tick = now.tick.saturating_add(ticks_left);
            agenda.until_at = now.at.saturating_add(ticks_left);
            moderator::ask(context, meeting, agenda)?;
        }
        (Some(_), Some(_)) | (None, None) => {}
    }
    Ok(())
}

/// Moves the time limit a day ahead, because every active meeting has a timer.
fn postpone(
    context: &mut Context<'_>,
    meeting: &Meeting,
    agenda: &mut Agenda,
) -> Result<(), Fault> {
    let until = context.now.tick.saturating_add(DAY_TICKS);
    agenda.until_tick = until;
    moderator::set_timer(context, &meeting.id, agenda, until)
}
