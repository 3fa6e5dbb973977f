//! Promises: a due date counts once the responsible party has confirmed it, and ends as kept or
//! broken. A promise changes neither owner nor lease.

use alloc::format;

use nexus_ids::TaskId;

use crate::conversation::people;
use crate::kernel::alarms;
use crate::kernel::context::{CommandError, Context};
use crate::protocol::calendar;
use crate::protocol::command::board::TimeSpec;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::work::tasks::model::{Promise, PromiseStatus, StepKind};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{due_dates, notifications};
use crate::work::wording::TaskNews;

/// Promises a date, requests a promise, or confirms one that was requested from the caller.
pub(super) fn make(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    by: Option<&str>,
    at: Option<TimeSpec>,
) -> Result<(), CommandError> {
    let by = by.map_or(Ok(update.by.clone()), |name| {
        people::resolve(context.state, EntityKind::Owner, name)
    })?;
    let at = match at {
        Some(when) => alarms::resolve_time(context.now, when)?,
        None => asked(update)?.at,
    };
    let left = at.saturating_sub(context.now.at);
    if left == 0 {
        return Err(Rejection::invalid("at", "is in the past; give a future date").into());
    }
    let (status, alarm_at) = if by == update.by {
        // A third party's date would block the owner's.
        if update.workflow.owner.as_ref().is_some_and(|owner| *owner != by)
            && asked(update).is_err()
        {
            update.check_can_manage()?;
        }
        let date = calendar::text(at);
        update.add_step(context, StepKind::Promised, &format!("for {date}"), None)?;
        (PromiseStatus::Confirmed, at.saturating_sub(left / 4))
    } else {
        update.check_can_manage()?;
        notifications::send(context, update, &by, TaskNews::DueDateRequested { at })?;
        (PromiseStatus::Asked, at)
    };
    update.workflow.promise =
        Some(Promise { by, at, status, alarm_at: Some(alarm_at), reminders_sent: 0 });
    Ok(())
}

pub(super) fn decline(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    update.workflow.promise =
        Some(Promise { status: PromiseStatus::Void, alarm_at: None, ..asked(update)? });
    Ok(update.add_step(context, StepKind::Promised, "declined", None)?)
}

/// Returns the promise for which the caller was asked.
pub(super) fn asked(update: &TaskUpdate) -> Result<Promise, Rejection> {
    let promise = update.workflow.promise.clone();
    let own = promise.filter(|it| it.status == PromiseStatus::Asked && it.by == update.by);
    own.ok_or_else(|| Rejection::invalid("at", "is missing, and nobody has asked you for a date"))
}

/// Handles the alarm of a promise: before its date, at it, or after it while others wait.
pub(crate) fn fire_promise_alarm(
    context: &mut Context<'_>,
    task: TaskId,
) -> Result<(), CommandError> {
    let mut update = TaskUpdate::load(context, task)?;
    let Some(mut promise) = update.workflow.promise.take() else { return Ok(()) };
    promise.alarm_at = (context.now.at < promise.at).then_some(promise.at);
    if !update.workflow.stage.is_submitted() {
        if promise.alarm_at.is_some() {
            let news = TaskNews::DueDateNear { at: promise.at };
            notifications::send(context, &update, &promise.by, news)?;
        } else if promise.status == PromiseStatus::Broken {
            due_dates::notify_broken(context, &update, &mut promise)?;
        }
    }
    update.workflow.promise = Some(promise);
    update.save(context).map(drop)
}
