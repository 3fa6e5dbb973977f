//! Keeps a schedule in step with its occurrences, and writes it.

use alloc::boxed::Box;

use nexus_ids::TaskId;

use crate::cluster;
use crate::conversation::chat;
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault};
use crate::protocol::limits::team;
use crate::protocol::texts;
use crate::work::tasks::model::{self, PauseCause, PauseChange, Schedule, Stage, Task, Workflow};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::tables::{PAUSE_CHANGES, SCHEDULES};
use crate::work::tasks::updates::rows;

/// Updates the index for a schedule that was written, or the schedule for its occurrence.
pub(super) fn on_saved(
    context: &mut Context<'_>,
    before: Option<&Task>,
    after: &Task,
) -> Result<(), Fault> {
    let old = before.and_then(Task::schedule_key);
    let new = after.schedule_key();
    if old != new {
        old.map_or(Ok(()), |key| SCHEDULES.delete(context.state, key))?;
        new.map_or(Ok(()), |key| SCHEDULES.put(context.state, key, &()))?;
    }
    if old.is_none() && new.is_some() {
        capacity::add(context.state, StoreKind::Schedules)?;
    } else if old.is_some() && new.is_none() {
        capacity::subtract(context.state, StoreKind::Schedules)?;
    }
    let (Some(id), Some(work)) = (after.scheduled_by, &after.workflow) else { return Ok(()) };
    let was_open = before.and_then(|task| task.workflow.as_ref()).map(Workflow::blocks_schedule);
    if was_open == Some(work.blocks_schedule()) {
        return Ok(());
    }
    let Some(task) = lookup::task(context.state, id)? else { return Ok(()) };
    let Some(mut schedule) = task.live_schedule().cloned() else { return Ok(()) };
    schedule.last = schedule.last.max(Some(after.id));
    if work.blocks_schedule() {
        schedule.open.insert(after.id);
    } else {
        schedule.open.remove(&after.id);
        schedule.ended_at = context.now.at;
    }
    if work.stage == Stage::Done {
        schedule.failed.clear();
    } else if work.has_failed() && schedule.pause.is_none() {
        schedule.failed.insert(after.id);
        if schedule.failed.len() >= team::SCHEDULE_FAILURES_MAX {
            schedule.pause = Some((context.now.at, PauseCause::Failures));
        }
    }
    write(context, &task, schedule).map(drop)
}

/// Writes a task with another schedule, and returns the new row.
pub(crate) fn write(
    context: &mut Context<'_>,
    before: &Task,
    schedule: Schedule,
) -> Result<Task, Fault> {
    if let Some(old) = before.schedule.as_deref() {
        record_pause_change(context, before.id, old, &schedule)?;
    }
    let updated_at = model::next_updated_at(before, context.now);
    let after = Task { schedule: Some(Box::new(schedule)), updated_at, ..before.clone() };
    rows::save(context, Some(before), &after)?;
    Ok(after)
}

/// Adds to a schedule's history if a pause has begun, ended or got another cause.
fn record_pause_change(
    context: &mut Context<'_>,
    task: TaskId,
    old: &Schedule,
    new: &Schedule,
) -> Result<(), Fault> {
    let [before, cause] = [old, new].map(|it| it.pause.as_ref().map(|(_, cause)| cause));
    if before == cause {
        return Ok(());
    }
    let person =
        if matches!(cause, None | Some(PauseCause::Person)) { context.caller } else { None };
    let cause = cause.map(|cause| match cause {
        PauseCause::Error(why) => PauseCause::Error(texts::truncate(why, team::LINE_CHARS_MAX)),
        PauseCause::Person | PauseCause::Failures => cause.clone(),
    });
    let by = person.map_or(chat::CLUSTER, |caller| &caller.id).into();
    let machine = person.map(|_| cluster::display_name(context.state, context.node)).transpose()?;
    let range = PAUSE_CHANGES.prefix_range::<TaskId>(task);
    let last = PAUSE_CHANGES.keys(context.state, range, Direction::Reverse).next().transpose()?;
    let number = last.map_or(0, |(_, number)| number).saturating_add(1);
    let change = PauseChange { at: context.now.at, by, cause, machine };
    PAUSE_CHANGES.put(context.state, (task, number), &change)
}
