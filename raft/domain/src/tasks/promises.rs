//! Promises: a due date counts once the responsible party has confirmed it, and ends as kept or
//! broken. A promise changes neither owner nor lease.

use alloc::format;
use alloc::vec::Vec;

use super::card::{Card, stage_of};
use super::{Action, Promise, PromiseStatus, Stage, StepKind, dependents, notifications};
use crate::alarms::{self, Alarm};
use crate::command::board::TimeSpec;
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::rejection::{EntityKind, Rejection};
use crate::store::Fault;
use crate::wording::TaskNews;
use crate::{TaskId, calendar, people, tally};

/// Promises a date, requests a promise, or confirms one that was requested from the caller.
pub(super) fn make(
    context: &mut Context<'_>,
    card: &mut Card,
    by: Option<&str>,
    at: Option<TimeSpec>,
) -> Result<(), CommandError> {
    card.check_stage(Action::Promise, "there is nothing to promise")?;
    if let Some(given) =
        card.work.promise.as_ref().filter(|it| it.status == PromiseStatus::Confirmed)
    {
        let why = format!(
            "it is already promised for {}, and that date cannot be changed",
            calendar::text(given.at)
        );
        return Err(card.conflict(&why).into());
    }
    let by = by.map_or(Ok(card.by.clone()), |name| {
        people::resolve(context.state, EntityKind::Owner, name)
    })?;
    let at = match at {
        Some(when) => alarms::resolve_time(context.now, when)?,
        None => asked(card)?.at,
    };
    let left = at.saturating_sub(context.now.at);
    if left == 0 {
        return Err(Rejection::invalid("at", "is in the past; give a future date").into());
    }
    let (status, alarm_at) = if by == card.by {
        // A third party's date would block the owner's.
        if card.work.owner.as_ref().is_some_and(|owner| *owner != by) && asked(card).is_err() {
            card.check_can_manage()?;
        }
        let date = calendar::text(at);
        card.add_step(context, StepKind::Promised, &format!("for {date}"), None)?;
        (PromiseStatus::Confirmed, at.saturating_sub(left / 4))
    } else {
        card.check_can_manage()?;
        notifications::send(context, card, &by, TaskNews::DueDateRequested { at })?;
        (PromiseStatus::Asked, at)
    };
    card.work.promise =
        Some(Promise { by, at, status, alarm_at: Some(alarm_at), reminders_sent: 0 });
    Ok(())
}

pub(super) fn decline(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
    card.work.promise =
        Some(Promise { status: PromiseStatus::Void, alarm_at: None, ..asked(card)? });
    Ok(card.add_step(context, StepKind::Promised, "declined", None)?)
}

/// Returns the promise for which the caller was asked.
fn asked(card: &Card) -> Result<Promise, Rejection> {
    let promise = card.work.promise.clone();
    let own = promise.filter(|it| it.status == PromiseStatus::Asked && it.by == card.by);
    own.ok_or_else(|| Rejection::invalid("at", "is missing, and nobody has asked you for a date"))
}

/// Ends the promise of a task that is being saved, if it is kept or broken now, and sets its alarm.
pub(super) fn settle(context: &mut Context<'_>, card: &mut Card) -> Result<(), Fault> {
    let Some(mut promise) = card.work.promise.clone() else { return Ok(()) };
    let (is_over, stage) = (context.now.at >= promise.at, card.work.stage);
    let was_submitted = card.task.work.as_ref().is_some_and(|work| work.stage.is_submitted());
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
        (promise.status, promise.alarm_at) = (status, None);
        if status == PromiseStatus::Kept {
            tally::count(context.state, "promises_kept")?;
        } else if status == PromiseStatus::Broken {
            tally::count(context.state, "promises_broken")?;
            card.add_step(context, StepKind::Promised, "broken", None)?;
            notify_broken(context, card, &mut promise)?;
        }
    }
    promise.alarm_at = promise.alarm_at.filter(|_| !stage.status().is_finished());
    let before = card.task.work.as_ref().and_then(|work| work.promise.as_ref()?.alarm_at);
    alarms::set(context, Alarm::Promise, card.task.id.0, before, promise.alarm_at)?;
    card.work.promise = Some(promise);
    Ok(())
}

/// Handles the alarm of a promise: before its date, at it, or after it while others wait.
pub(crate) fn fire_promise_alarm(
    context: &mut Context<'_>,
    task: TaskId,
) -> Result<(), CommandError> {
    let mut card = Card::load(context, task)?;
    let Some(mut promise) = card.work.promise.take() else { return Ok(()) };
    promise.alarm_at = (context.now.at < promise.at).then_some(promise.at);
    if !card.work.stage.is_submitted() {
        if promise.alarm_at.is_some() {
            let news = TaskNews::DueDateNear { at: promise.at };
            notifications::send(context, &card, &promise.by, news)?;
        } else if promise.status == PromiseStatus::Broken {
            notify_broken(context, &card, &mut promise)?;
        }
    }
    card.work.promise = Some(promise);
    card.save(context).map(drop)
}

/// Reports a broken promise, and repeats that later if other tasks are waiting.
fn notify_broken(
    context: &mut Context<'_>,
    card: &Card,
    promise: &mut Promise,
) -> Result<(), Fault> {
    let mut waiting = Vec::new();
    for other in dependents(context.state, card.task.id)? {
        if stage_of(context.state, other)? == Some(Stage::Waiting) {
            waiting.push(other);
        }
    }
    promise.reminders_sent = promise.reminders_sent.saturating_add(1);
    if !waiting.is_empty() {
        let next = context.now.at.saturating_add(team::PROMISE_REMINDER_MILLIS);
        promise.alarm_at = (promise.reminders_sent < team::PROMISE_REMINDERS_MAX).then_some(next);
    }
    let news = TaskNews::DueDateMissed { at: promise.at, waiting: &waiting };
    notifications::send(context, card, &promise.by, news)
}
