//! Schedules: to-dos whose settings are copied into a task at regular times.
//!
//! The leader's node waits for the first entry of an index by time, and proposes
//! [`ScheduleAction::Fire`]. That is a compare-and-set on the time, so each time creates at most
//! one task, called an occurrence. A schedule has no time in the index while it is paused or has an
//! unfinished occurrence, and so causes no log entries.

use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::people;
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Overlay, Read};
use crate::protocol::command::board::Edit;
use crate::protocol::command::schedules::{Repeat, ScheduleAction};
use crate::protocol::command::tasks::{Metadata, TaskStatus};
use crate::protocol::limits::team;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::consent;
use crate::work::pauses::Work;
use crate::work::tasks::model::{self, FAILED, PauseCause, Schedule, Stage, Task, Workflow};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::updates::new_tasks::{self, NewTask};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{rows, schedule_rows};

/// Makes a new to-do a schedule.
pub(super) fn create(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    repeat: &Repeat,
) -> Result<(), CommandError> {
    people::check_person(context)?;
    check_repeat(repeat)?;
    if capacity::count(context.state, StoreKind::Schedules)? >= team::SCHEDULES_MAX {
        let what = "schedules: the cluster has 2,000, which is the limit; cancel some";
        return Err(Rejection::full(what).into());
    }
    let schedule = Schedule { repeat: repeat.clone(), ..Schedule::default() };
    update.task = schedule_rows::write(context, &update.task, schedule)?;
    Ok(check_needs(&update.task, &update.workflow.needs)?)
}

/// Sets a schedule's times, and returns the field's name if they changed.
pub(super) fn edit(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    given: Option<&Repeat>,
) -> Result<Option<&'static str>, CommandError> {
    let Some(repeat) = given else { return Ok(None) };
    let old = schedule_of(&update.task)?;
    check_repeat(repeat)?;
    if old.repeat.every == repeat.every && old.repeat.time_zone == repeat.time_zone {
        return Ok(None);
    }
    update.task =
        schedule_rows::write(context, &update.task, Schedule { repeat: repeat.clone(), ..old })?;
    Ok(Some("schedule"))
}

/// Applies an action to a schedule.
pub(super) fn run(
    context: &mut Context<'_>,
    id: TaskId,
    what: &ScheduleAction,
) -> Result<Reply, CommandError> {
    let task = lookup::task(context.state, id)?;
    let mut task = task.ok_or_else(|| Rejection::not_found(EntityKind::Task, id))?;
    let mut schedule = schedule_of(&task)?;
    let now = context.now.at;
    let mut creates_task = false;
    match what {
        ScheduleAction::Pause => {
            people::check_person(context)?;
            schedule.pause = Some((now, PauseCause::Person));
        }
        ScheduleAction::Resume { next } => {
            people::check_person(context)?;
            if schedule.pause.take().is_some() {
                schedule.repeat.next = *next;
                schedule.failed.clear();
                task = record_resumption(context, &task)?;
            }
        }
        ScheduleAction::Fire { due, next, latest_clock } => {
            check_due(&schedule, *due, now)?;
            if Work::Caller(&task.created_by).is_paused(context.state)? {
                return Err(Rejection::conflict("due: the schedule is paused").into());
            }
            let skipped_until = schedule.skipped_until(now);
            creates_task = skipped_until.is_none();
            // After a clock step, a time that was computed before it would be a second catch-up.
            if *next <= skipped_until.unwrap_or(now) {
                return Err(Rejection::conflict("next: has passed; compute it again").into());
            }
            schedule.repeat.next = *next;
            if creates_task {
                schedule.latest_clock = *latest_clock;
            }
        }
        ScheduleAction::Fail { due, why } => {
            check_due(&schedule, *due, now)?;
            texts::check_length("why", why, team::NOTE_CHARS_MAX)?;
            schedule.pause = Some((now, PauseCause::Error(why.clone())));
        }
    }
    check_repeat(&schedule.repeat)?;
    let task = schedule_rows::write(context, &task, schedule.clone())?;
    if creates_task && let Some(refusal) = try_occurrence(context, &task)? {
        schedule.pause = Some((now, PauseCause::Error(refusal.truncated().to_string())));
        schedule_rows::write(context, &task, schedule)?;
    }
    Ok(Reply::Done)
}

/// Makes the sender a source of a schedule's later tasks, which would not run without them.
fn record_resumption(context: &mut Context<'_>, before: &Task) -> Result<Task, Fault> {
    let mut after = before.clone();
    consent::record_instructions(context, after.draft.get_or_insert_default())?;
    rows::save(context, Some(before), &after)?;
    Ok(after)
}

/// Creates an occurrence now, even during a pause. The next time stays as it is.
pub(super) fn run_now(
    context: &mut Context<'_>,
    task: &Task,
    owner: Option<&str>,
    edit: &Edit,
) -> Result<Reply, CommandError> {
    people::check_person(context)?;
    if owner.is_some() || *edit != (Edit { reason: edit.reason.clone(), ..Edit::default() }) {
        let what = format!("task {}: is a schedule; edit it, then start it as it is", task.id);
        return Err(Rejection::conflict(what).into());
    }
    check_free(task.id, &schedule_of(task)?)?;

    // The sender is a source of this occurrence alone.
    let mut started = task.clone();
    consent::record_instructions(context, started.draft.get_or_insert_default())?;
    Ok(Reply::Numbered { id: create_occurrence(context, &started)?.0 })
}

/// Creates an occurrence, or else changes nothing and returns the refusal.
fn try_occurrence(context: &mut Context<'_>, task: &Task) -> Result<Option<Rejection>, Fault> {
    let mut overlay = Overlay::new(&*context.state);
    let mut caused = Vec::new();
    let state = &mut overlay;
    let events = &mut caused;
    let inner = &mut Context { state, events, ..*context };
    match create_occurrence(inner, task) {
        Ok(_) => {
            let changes = overlay.into_changes();
            context.state.write_changes(changes)?;
            context.events.append(&mut caused);
            Ok(None)
        }
        Err(CommandError::Refused(refusal)) => Ok(Some(refusal)),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

fn create_occurrence(context: &mut Context<'_>, task: &Task) -> Result<TaskId, CommandError> {
    let draft = task.settings().cloned().unwrap_or_default();
    let owner =
        draft.owner.as_ref().map(|id| people::resolve(context.state, EntityKind::Owner, id));
    let work = Workflow {
        owner: owner.transpose()?,
        is_risky: draft.is_risky,
        tokens_max: draft.tokens_max,
        breakdown: draft.breakdown.clone(),
        ..draft.inherited()
    };
    let text = lookup::text(context.state, task.id)?;
    let metadata = task.metadata.clone().map(|json| Metadata { json, target: task.target.clone() });
    let wanted = NewTask {
        source_meeting: task.source_meeting.as_deref(),
        metadata: metadata.as_ref(),
        ttl: None,
        title: task.title.as_deref(),
        text: text.as_deref(),
    };
    let mut update = new_tasks::derive(context, &task.created_by, &wanted, work)?;
    update.task.scheduled_by = Some(task.id);
    new_tasks::copy_comments(context, task.id, &mut update)?;
    let id = update.task.id;
    update.launch(context).map(|_| id)
}

/// Refuses to retry or reopen an occurrence while its schedule has another unfinished one.
pub(super) fn check_retry(state: &dyn Read, update: &TaskUpdate) -> Result<(), CommandError> {
    // A plan that has stopped at its budget continues as soon as the budget is raised.
    let has_budget_again = update.workflow.stage == Stage::Escalated
        && !update.workflow.subtask_ids().is_empty()
        && model::over_limit(&update.workflow).is_none();
    let resumes = update.task.workflow.as_ref().is_some_and(|before| !before.blocks_schedule())
        && (update.workflow.blocks_schedule() || has_budget_again)
        && update.workflow.stage != Stage::Merging;
    if !resumes {
        return Ok(());
    }
    let Some(id) = update.task.scheduled_by else { return Ok(()) };
    let task = lookup::task(state, id)?;
    Ok(task.as_ref().and_then(Task::live_schedule).map_or(Ok(()), |it| check_free(id, it))?)
}

/// Checks an update or a cancellation, which anyone may make to an ordinary to-do.
pub(super) fn check_update(
    context: &Context<'_>,
    task: &Task,
    status: Option<TaskStatus>,
) -> Result<(), Rejection> {
    if task.schedule.is_none() {
        return Ok(());
    }
    schedule_of(task)?;
    if status.is_some_and(|status| status != TaskStatus::Cancelled) {
        let what = format!("task {}: is a schedule; start, pause, edit or cancel it", task.id);
        return Err(Rejection::conflict(what));
    }
    people::check_person(context).map(drop)
}

/// Refuses dependencies for a schedule, which outlives them.
pub(super) fn check_needs(task: &Task, needs: &[TaskId]) -> Result<(), Rejection> {
    if task.schedule.is_some() && !needs.is_empty() {
        return Err(Rejection::invalid("depends_on", "cannot be set for a schedule; leave it out"));
    }
    Ok(())
}

fn check_free(id: TaskId, schedule: &Schedule) -> Result<(), Rejection> {
    let Some(open) = schedule.open.first() else { return Ok(()) };
    Err(Rejection::conflict(format!(
        "schedule {id}: runs one task at a time; finish or cancel task {open} first"
    )))
}

fn check_due(schedule: &Schedule, due: u64, now: u64) -> Result<(), Rejection> {
    if schedule.index_time() != due || due > now || due >= FAILED {
        return Err(Rejection::conflict("due: the schedule is not due at this time"));
    }
    Ok(())
}

fn check_repeat(repeat: &Repeat) -> Result<(), Rejection> {
    texts::check_line("every", &repeat.every, team::EXPRESSION_CHARS_MAX)?;
    texts::check_line("time_zone", &repeat.time_zone, team::EXPRESSION_CHARS_MAX)?;
    if repeat.next >= FAILED {
        return Err(Rejection::invalid("every", "is never due"));
    }
    Ok(())
}

fn schedule_of(task: &Task) -> Result<Schedule, Rejection> {
    task.live_schedule().cloned().ok_or_else(|| {
        let what = if task.schedule.is_some() { "a removed" } else { "not a" };
        let fix = "add one with `nexus task add TITLE --every WHEN`";
        Rejection::conflict(format!("task {}: is {what} schedule; {fix}", task.id))
    })
}
