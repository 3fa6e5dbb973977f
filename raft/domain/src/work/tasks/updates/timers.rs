//! Sets the timers of the scheduler, of failover and of holds, each only while it has work. An idle
//! board therefore writes no entries.

use nexus_ids::TaskId;

use crate::conversation::conversations::CallerRow;
use crate::kernel::context::Context;
use crate::kernel::due::{self, DUE, Due};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DueKind;
use crate::work::repos;
use crate::work::tasks::queries::priorities::{List, Position};
use crate::work::tasks::queries::{lists, open_agents};
use crate::work::timers::Timer;

/// Schedules a scheduler run, if any task is ready.
pub(crate) fn schedule_assignment(context: &mut Context<'_>) -> Result<(), Fault> {
    schedule_at(context, Position::START)
}

/// Schedules a scheduler run that starts at the task `first`.
pub(crate) fn schedule_assignment_from(
    context: &mut Context<'_>,
    first: TaskId,
) -> Result<(), Fault> {
    let first = Position::of(context.state, first)?;
    schedule_at(context, first)
}

pub(crate) fn schedule_at(context: &mut Context<'_>, first: Position) -> Result<(), Fault> {
    if List::Ready.first(context.state, first)?.is_none() {
        return Ok(());
    }
    if pending_assignment(context.state)?
        .is_some_and(|from| Position::from_generation(from) <= first)
    {
        return Ok(());
    }
    take_assignment(context)?;
    context.arm(&assignment_timer(first.generation()))
}

/// Removes the timer of the scheduler run, and returns it.
pub(crate) fn take_assignment(context: &mut Context<'_>) -> Result<Option<Due>, Fault> {
    let Some(timer) = pending_assignment(context.state)?.map(assignment_timer) else {
        return Ok(None);
    };
    due::disarm(context.state, &timer)?;
    Ok(Some(timer))
}

/// Returns the generation of the scheduler run that is due.
fn pending_assignment(state: &dyn Read) -> Result<Option<u64>, Fault> {
    let range = DUE.prefix_range::<(u64, u8)>((0, due::number(DueKind::AssignTasks)));
    let key = DUE.keys(state, range, Direction::Forward).next().transpose()?;
    Ok(key.map(|(.., generation)| generation))
}

/// Schedules a run if a conversation has begun to wait for messages, or now waits in another place.
pub(crate) fn on_status_change(
    context: &mut Context<'_>,
    before: &CallerRow,
    after: &CallerRow,
) -> Result<(), Fault> {
    let is_new =
        !open_agents::is_idle(before) || (before.home, &before.cwd) != (after.home, &after.cwd);
    if open_agents::is_idle(after) && is_new { schedule_assignment(context) } else { Ok(()) }
}

/// Returns the timer that assigns tasks from this one on. It is due immediately.
fn assignment_timer(first: u64) -> Due {
    Due { due: 0, kind: DueKind::AssignTasks, id: "board".into(), generation: first }
}

/// Schedules a search for stranded tasks, if any repository is added.
pub(crate) fn schedule_failover(context: &mut Context<'_>) -> Result<(), Fault> {
    if repos::all(context.state)?.iter().all(|repo| repo.target.is_none()) {
        return Ok(());
    }
    context.arm(&Timer::Failover.due())
}

/// Schedules a look at all holds, if there are any.
pub(crate) fn schedule_release(context: &mut Context<'_>) -> Result<(), Fault> {
    if lists::held(context.state).next().transpose()?.is_none() {
        return Ok(());
    }
    context.arm(&Timer::Holds(TaskId(0)).due())
}
