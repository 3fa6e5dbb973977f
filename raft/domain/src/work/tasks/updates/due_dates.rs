//! Ends a promise as kept or broken when its task is saved.

use alloc::vec::Vec;

use crate::kernel::alarms::{self, Alarm};
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::kernel::tally;
use crate::protocol::limits::team;
use crate::work::tasks::model::{Promise, PromiseStatus, Stage, StepKind};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::updates::notifications;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::wording::TaskNews;

/// Ends the promise of a task that is being saved, if it is kept or broken now, and sets its alarm.
pub(super) fn settle(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    let Some(mut promise) = update.workflow.promise.clone() else { return Ok(()) };
    let is_over = context.now.at >= promise.at;
    let stage = update.workflow.stage;
    let was_submitted = update.task.workflow.as_ref().is_some_and(|work| work.stage.is_submitted());
    let status = match (promise.status, stage) {
        (PromiseStatus::Asked, _) if is_over || stage.status().is_finished() => PromiseStatus::Void,
        (PromiseStatus::Confirmed, Stage::Cancelled) => PromiseStatus::Void,
        (PromiseStatus::Confirmed, Stage::Done) => PromiseStatus::Kept,
        // The promiser has no control over how long a review or a merge takes.
        (PromiseStatus::Confirmed, Stage::Review | Stage::Merging) if was_submitted => {
            PromiseStatus::Confirmed
        }
        (PromiseStatus::Confirmed, _) if is_over => PromiseStatus::Broken,
        (status, _) => status,
    };
    if status != promise.status {
        promise.status = status;
        promise.alarm_at = None;
        if status == PromiseStatus::Kept {
            tally::count(context.state, "promises_kept")?;
        } else if status == PromiseStatus::Broken {
            tally::count(context.state, "promises_broken")?;
            update.add_step(context, StepKind::Promised, "broken", None)?;
            notify_broken(context, update, &mut promise)?;
        }
    }
    promise.alarm_at = if stage.status().is_finished() { None } else { promise.alarm_at };
    let before = update.task.workflow.as_ref().and_then(|work| work.promise.as_ref()?.alarm_at);
    alarms::set(context, Alarm::Promise, update.task.id.0, before, promise.alarm_at)?;
    update.workflow.promise = Some(promise);
    Ok(())
}

/// Reports a broken promise, and repeats that later if other tasks are waiting.
pub(crate) fn notify_broken(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    promise: &mut Promise,
) -> Result<(), Fault> {
    let mut waiting = Vec::new();
    for other in lookup::dependents(context.state, update.task.id)? {
        if lookup::stage_of(context.state, other)? == Some(Stage::Waiting) {
            waiting.push(other);
        }
    }
    promise.reminders_sent = promise.reminders_sent.saturating_add(1);
    if !waiting.is_empty() {
        let next = context.now.at.saturating_add(team::PROMISE_REMINDER_MILLIS);
        promise.alarm_at = (promise.reminders_sent < team::PROMISE_REMINDERS_MAX).then_some(next);
    }
    let news = TaskNews::DueDateMissed { at: promise.at, waiting: &waiting };
    notifications::send(context, update, &promise.by, news)
}
