//! Promises: a due date counts once the responsible party has confirmed it, and ends as kept or
//! broken. A promise changes neither owner nor lease.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::card::{Card, stage_of};
use super::{Action, Did, Promise, Stage, Standing, dependents, notifications};
use crate::alarms::{self, Alarm};
use crate::command::board::When;
use crate::context::{Context, Stop};
use crate::limits::team;
use crate::mail::{self, Subject};
use crate::rejection::{Rejection, Thing};
use crate::store::{Fault, Store};
use crate::{calendar, people, tally};

/// Promises a date, requests a promise, or confirms one that was requested from the caller.
pub(super) fn make(
    context: &mut Context<'_, impl Store>,
    card: &mut Card,
    by: Option<&str>,
    at: Option<When>,
) -> Result<(), Stop> {
    card.check_stage(Action::Promise, "there is nothing to promise")?;
    if let Some(given) = card.work.promise.as_ref().filter(|it| it.standing == Standing::Confirmed)
    {
        let why = format!("it is promised for {}, which stands", calendar::text(given.at));
        return Err(card.conflict(&why).into());
    }
    let by =
        by.map_or(Ok(card.by.clone()), |name| people::named_as(context.state, Thing::Owner, name))?;
    let at = match at {
        Some(when) => alarms::moment(context.now, when)?,
        None => asked(card)?.at,
    };
    let left = at.saturating_sub(context.now.at);
    if left == 0 {
        return Err(Rejection::invalid("at", "is over; give a date that is still to come").into());
    }
    let date = calendar::text(at);
    let (standing, alarm_at) = if by == card.by {
        // A third party's date would block the owner's.
        if card.work.owner.as_ref().is_some_and(|owner| *owner != by) && asked(card).is_err() {
            card.check_in_charge()?;
        }
        card.note(context, Did::Promised, &format!("for {date}"), None)?;
        (Standing::Confirmed, at.saturating_sub(left / 4))
    } else {
        card.check_in_charge()?;
        let text = format!(
            "{}: can you promise it for {date}?{}",
            notifications::heading(card),
            notifications::for_models(&by, "board with action promise says yes, with decline no."),
        );
        mail::tell(context, &by, &Subject::Promise(card.task.id), &text, true)?;
        (Standing::Asked, at)
    };
    card.work.promise = Some(Promise { by, at, standing, alarm_at: Some(alarm_at), nags: 0 });
    Ok(())
}

pub(super) fn decline(context: &mut Context<'_, impl Store>, card: &mut Card) -> Result<(), Stop> {
    card.work.promise = Some(Promise { standing: Standing::Void, alarm_at: None, ..asked(card)? });
    Ok(card.note(context, Did::Promised, "declined", None)?)
}

/// Returns the promise for which the caller was asked.
fn asked(card: &Card) -> Result<Promise, Rejection> {
    let promise = card.work.promise.clone();
    let own = promise.filter(|it| it.standing == Standing::Asked && it.by == card.by);
    own.ok_or_else(|| Rejection::invalid("at", "is missing, and nobody has asked you for a date"))
}

/// Ends the promise of a task that is being saved, if it is kept or broken now, and sets its alarm.
pub(super) fn settle(context: &mut Context<'_, impl Store>, card: &mut Card) -> Result<(), Fault> {
    let Some(mut promise) = card.work.promise.clone() else { return Ok(()) };
    let (is_over, stage) = (context.now.at >= promise.at, card.work.stage);
    let was_in_review = card.task.work.as_ref().is_some_and(|work| work.stage == Stage::Review);
    let standing = match (promise.standing, stage) {
        (Standing::Asked, _) if is_over || stage.status().is_finished() => Standing::Void,
        (Standing::Confirmed, Stage::Cancelled) => Standing::Void,
        (Standing::Confirmed, Stage::Done) => Standing::Kept,
        // The promiser has no control over how long a review takes.
        (Standing::Confirmed, Stage::Review) if was_in_review => Standing::Confirmed,
        (Standing::Confirmed, _) if is_over => Standing::Broken,
        (standing, _) => standing,
    };
    if standing != promise.standing {
        (promise.standing, promise.alarm_at) = (standing, None);
        if standing == Standing::Kept {
            tally::count(context.state, "promises_kept")?;
        } else if standing == Standing::Broken {
            tally::count(context.state, "promises_broken")?;
            card.note(context, Did::Promised, "broken", None)?;
            nag(context, card, &mut promise)?;
        }
    }
    promise.alarm_at = promise.alarm_at.filter(|_| !stage.status().is_finished());
    let before = card.task.work.as_ref().and_then(|work| work.promise.as_ref()?.alarm_at);
    alarms::set(context, Alarm::Promise, card.task.id, before, promise.alarm_at)?;
    card.work.promise = Some(promise);
    Ok(())
}

/// Handles the alarm of a promise: before its date, at it, or after it while others wait.
pub(crate) fn fire_promise_alarm(
    context: &mut Context<'_, impl Store>,
    task: u64,
) -> Result<(), Stop> {
    let mut card = Card::load(context, task)?;
    let Some(mut promise) = card.work.promise.take() else { return Ok(()) };
    promise.alarm_at = (context.now.at < promise.at).then_some(promise.at);
    if card.work.stage != Stage::Review {
        if promise.alarm_at.is_some() {
            let text = format!(
                "{}: you have promised it for {}.",
                notifications::heading(&card),
                calendar::text(promise.at)
            );
            mail::tell(context, &promise.by, &Subject::Task(task), &text, true)?;
        } else if promise.standing == Standing::Broken {
            nag(context, &card, &mut promise)?;
        }
    }
    card.work.promise = Some(promise);
    card.save(context).map(drop)
}

/// Reports a broken promise, and repeats that later if other tasks are waiting.
fn nag(
    context: &mut Context<'_, impl Store>,
    card: &Card,
    promise: &mut Promise,
) -> Result<(), Fault> {
    let mut waiting = Vec::new();
    for other in dependents(context.state, card.task.id)? {
        if stage_of(context.state, other)? == Some(Stage::Waiting) {
            waiting.push(other.to_string());
        }
    }
    promise.nags = promise.nags.saturating_add(1);
    let mut others = String::new();
    if !waiting.is_empty() {
        others = format!(" Tasks that wait for it: {}.", waiting.join(", "));
        let next = context.now.at.saturating_add(team::PROMISE_REMINDER_MILLIS);
        promise.alarm_at = (promise.nags < team::PROMISE_REMINDERS_MAX).then_some(next);
    }
    let text = format!(
        "{}: your promise for {} is broken.{others}",
        notifications::heading(card),
        calendar::text(promise.at)
    );
    mail::tell(context, &promise.by, &Subject::Task(card.task.id), &text, true)
}
