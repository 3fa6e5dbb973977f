//! The timers of tasks, and the index rows that belong to a task's row.

use alloc::string::ToString;

use super::commands::next_updated_at;
use super::{
    Stage, Task, activity, awaits_pull_request, card, failover, holds, leases, number, task,
};
use crate::command::DueKind;
use crate::compat::Timer;
use crate::context::{CommandError, Context};
use crate::due::{self, Due};
use crate::event::Event;
use crate::reply::Reply;
use crate::store::Fault;
use crate::{chat, consent, limits, repos, tables};

/// Returns the timer that a task must have: for the end of its time to live or of its lease, or for
/// its deletion.
pub(crate) fn timer(task: &Task) -> Option<Due> {
    let due = match (task.finished_tick, task.ttl) {
        (Some(finished), _) if task.work.is_some() => {
            finished.saturating_add(limits::team::KEPT_TICKS)
        }
        (Some(finished), _) => finished.saturating_add(limits::TASK_KEPT_TICKS),
        (None, Some(ttl)) => task.opened_tick.saturating_add(ttl),
        (None, None) => task.work.as_ref()?.until_tick?,
    };
    Some(Due { due, kind: DueKind::Task, id: task.id.to_string(), generation: 1 })
}

/// Writes a task with its index rows and its timer; `before` is the present one.
pub(crate) fn save(
    context: &mut Context<'_>,
    before: Option<&Task>,
    after: &Task,
) -> Result<(), Fault> {
    if before.map(Task::status_number) != Some(after.status_number()) {
        if let Some(before) = before {
            tables::TASKS_BY_STATUS.delete(context.state, (before.status_number(), after.id))?;
        }
        tables::TASKS_BY_STATUS.put(context.state, (after.status_number(), after.id), &())?;
    }
    let (old, new) = (before.and_then(Task::open_target), after.open_target());
    if old != new {
        if let Some(old) = old {
            tables::TASK_TARGETS.delete(context.state, (old, after.id))?;
        }
        if let Some(new) = new {
            tables::TASK_TARGETS.put(context.state, (new, after.id), &())?;
        }
    }
    let (old, new) = (before.and_then(timer), timer(after));
    if old != new {
        if let Some(old) = old {
            due::disarm(context.state, &old)?;
        }
        if let Some(new) = new {
            context.arm(&new)?;
        }
    }
    tables::TASKS.put(context.state, after.id, after)?;
    crate::visits::count(context, before, after)?;
    context.events.push(Event::Task { id: after.id });
    super::schedules::on_saved(context, before, after)?;
    activity::record(context, before, after)
}

/// Handles a task's timer: an open task fails, a finished one is deleted.
pub(crate) fn expire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Ok(id) = due.id.parse() else {
        return Err(due.misnamed("a task").into());
    };
    let Some(before) = task(context.state, id)? else { return Ok(Reply::fired(0)) };
    if before.finished_tick.is_some() {
        if awaits_pull_request(context.state, &before)? {
            keep_longer(context, &before)?;
        } else {
            forget(context, &before)?;
        }
        return Ok(Reply::fired(1));
    }
    if before.work.is_some() {
        return leases::expire(context, id, due);
    }
    let now = context.now;
    let mut after = before.clone();
    after.set_stage(Stage::Failed, now);
    after.error_message = Some("TTL expired".into());
    after.updated_at = next_updated_at(&before, now);
    after.updated_by = chat::CLUSTER.into();
    after.updated_by_name.clear();
    save(context, Some(&before), &after)?;
    super::todos::update_dependents(context, &before, &after)?;
    Ok(Reply::fired(1))
}

/// Handles a [`Timer`].
pub(crate) fn fire_timer(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    match Timer::of(due) {
        Timer::Failover => failover::fail_over(context),
        Timer::Holds(first) => holds::release_some(context, first),
        Timer::Dependents(task) => holds::update_dependents(context, task, due),
        Timer::Plan(parent) => super::subtasks::fire(context, parent),
        Timer::Settings => consent::settle_some(context),
    }
}

/// Starts the retention of a finished task again.
pub(super) fn keep_longer(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    let after = Task { finished_tick: Some(context.now.tick), ..task.clone() };
    save(context, Some(task), &after)
}

/// Deletes a finished task before its timer is due.
pub(crate) fn remove(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    if let Some(timer) = timer(task) {
        due::disarm(context.state, &timer)?;
    }
    forget(context, task)
}

/// Deletes a finished task, which has no timer.
fn forget(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    card::forget(context.state, task)?;
    super::keys::keep(context.state, task)?;
    tables::TASKS.delete(context.state, task.id)?;
    tables::TASK_TEXTS.delete(context.state, task.id)?;
    tables::TASKS_BY_STATUS.delete(context.state, (number(task.status), task.id))?;
    let mut totals = tables::TASK_TOTALS.get(context.state, ())?.unwrap_or_default();
    totals.count = totals.count.saturating_sub(1);
    tables::TASK_TOTALS.put(context.state, (), &totals)?;
    context.events.push(Event::Task { id: task.id });
    let code = task.work.as_ref().and_then(|work| work.code.as_ref());
    super::schedule_release(context)?;
    code.map_or(Ok(()), |code| repos::release_unused(context, &code.repo))
}
