//! Schedules: to-dos whose settings are copied into a task at regular times. State version 17.
//!
//! The leader's node waits for the first entry of an index by time, and proposes
//! [`ScheduleAction::Fire`]. That is a compare-and-set on the time, so each time creates at most
//! one task, called an occurrence. A schedule has no time in the index while it is paused or has an
//! unfinished occurrence, and so causes no log entries.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::card::Card;
use super::{NewTask, Outcome, Stage, Task, Work, leases, plans, todos};
use crate::command::board::Edit;
use crate::command::schedules::{Repeat, ScheduleAction};
use crate::command::tasks::{Metadata, TaskStatus};
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::rejection::{EntityKind, Rejection};
use crate::reply::Reply;
use crate::store::{Direction, Fault, Overlay, Read};
use crate::tables::{SCHEDULES, TASKS};
use crate::{Rule, TaskId, chat, cluster, people, tasks, texts};

/// The time in the index of a schedule that waits for an occurrence, or that a person has paused.
const IDLE: u64 = u64::MAX;
/// The time in the index of a schedule that nexus has paused.
const FAILED: u64 = u64::MAX - 1;

/// The times and the state of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Schedule {
    /// The expression, and the next time.
    #[n(0)]
    pub repeat: Repeat,
    /// The start and the cause of its pause.
    #[n(1)]
    pub pause: Option<(u64, PauseCause)>,
    /// The latest occurrence.
    #[n(2)]
    pub last: Option<TaskId>,
    /// The occurrences that have neither finished nor failed.
    #[n(3)]
    pub open: BTreeSet<TaskId>,
    /// The time at which an occurrence last ended.
    #[n(4)]
    pub ended_at: u64,
    /// The occurrences that have failed since the last success.
    #[n(5)]
    failed: BTreeSet<TaskId>,
    /// The time on a machine whose clock was ahead at the latest occurrence. State version 18.
    #[n(6)]
    latest_clock: Option<u64>,
    /// The latest pauses and their ends, oldest first. They are no steps, which would displace the
    /// comments that each occurrence gets. State version 18.
    #[n(7)]
    pub pause_changes: Option<Vec<PauseChange>>,
}

impl Schedule {
    /// Returns the time until which no task is created, if the next time lies before it.
    ///
    /// Times are skipped while an occurrence is unfinished. They are also skipped if the cluster's
    /// time has jumped to a clock that was ahead at the latest occurrence, because that occurrence
    /// was their catch-up.
    #[must_use]
    pub fn skipped_until(&self, now: u64) -> Option<u64> {
        let caught_up = self.latest_clock.filter(|clock| *clock <= now).unwrap_or_default();
        Some(self.ended_at.max(caught_up)).filter(|until| self.repeat.next < *until)
    }

    fn index_time(&self) -> u64 {
        match &self.pause {
            Some((_, PauseCause::Failures | PauseCause::Error(_))) => FAILED,
            None if self.open.is_empty() => self.repeat.next,
            Some((_, PauseCause::Person)) | None => IDLE,
        }
    }
}

/// The reason why a schedule is paused.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PauseCause {
    /// A person has paused it.
    #[n(0)]
    Person,
    /// Three occurrences in a row have failed.
    #[n(1)]
    Failures,
    /// An occurrence could not be created.
    #[n(2)]
    Error(#[n(0)] String),
}

/// The start or the end of a pause, for a schedule's history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PauseChange {
    /// The time, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// The id of the actor.
    #[n(1)]
    pub by: String,
    /// The cause; absent at the end of a pause.
    #[n(2)]
    pub cause: Option<PauseCause>,
    /// The name of the machine through which a person acted.
    #[n(3)]
    pub machine: Option<String>,
}

impl Task {
    /// Returns the task's schedule, unless it was removed.
    #[must_use]
    pub fn live_schedule(&self) -> Option<&Schedule> {
        self.schedule.as_deref().filter(|_| !self.status.is_finished())
    }

    /// Returns its key in the index of schedules.
    pub(crate) fn schedule_key(&self) -> Option<(u64, TaskId)> {
        Some((self.live_schedule()?.index_time(), self.id))
    }

    /// Returns its number in the index of statuses. Schedules have their own, so that they do not
    /// crowd the pending tasks out of lists.
    pub(crate) fn status_number(&self) -> u8 {
        if self.live_schedule().is_some() { u8::MAX } else { super::number(self.status) }
    }
}

impl Work {
    /// Returns whether the task counts as a failure of its schedule.
    fn has_failed(&self) -> bool {
        self.stage == Stage::Escalated
            || (self.stage == Stage::Review && self.outcome() == Outcome::GaveUp)
    }

    /// Returns whether the task keeps its schedule from creating another one.
    pub(crate) fn blocks_schedule(&self) -> bool {
        !self.stage.status().is_finished() && !self.has_failed()
    }
}

/// Returns all schedules by their next time. Those without one come last.
pub fn schedules(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    let keys = SCHEDULES.keys(state, SCHEDULES.all(), Direction::Forward);
    keys.map(move |key| TASKS.require(state, key?.1))
}

/// Returns the schedules that nexus has paused.
pub fn failed_schedules(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    let keys = SCHEDULES.keys(state, SCHEDULES.prefix_range::<u64>(FAILED), Direction::Forward);
    keys.map(move |key| TASKS.require(state, key?.1))
}

/// Returns the schedules that wait for an unfinished occurrence, and are not paused.
pub fn blocked_schedules(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    let keys = SCHEDULES.keys(state, SCHEDULES.prefix_range::<u64>(IDLE), Direction::Forward);
    let is_paused = |task: &Task| task.live_schedule().is_some_and(|it| it.pause.is_some());
    keys.map(move |key| TASKS.require(state, key?.1))
        .filter(move |task| !task.as_ref().is_ok_and(is_paused))
}

/// Returns the schedules that have missed a time by `now`, and whose occurrence waits for a worker.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn stalled_schedules(state: &dyn Read, now: u64) -> Result<Vec<Task>, Fault> {
    let mut found = Vec::new();
    for task in blocked_schedules(state) {
        let task = task?;
        let overdue = task.live_schedule().filter(|it| it.repeat.next <= now);
        let Some(id) = overdue.and_then(|it| it.open.first().copied()) else { continue };
        let Some(work) = super::stacks::work_of(state, id)? else { continue };
        let subtasks = super::subtasks::subtasks(state, &work)?;
        let has =
            |stage: Stage| work.stage == stage || subtasks.iter().any(|it| it.stage() == stage);
        if has(Stage::Ready) && !has(Stage::InProgress) {
            found.push(task);
        }
    }
    Ok(found)
}

/// Returns the schedule that is due first, perhaps in the future.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn next_schedule(state: &dyn Read) -> Result<Option<(TaskId, Schedule)>, Fault> {
    let first = SCHEDULES.keys(state, SCHEDULES.all(), Direction::Forward).next().transpose()?;
    let Some((_, id)) = first.filter(|(time, _)| *time < FAILED) else { return Ok(None) };
    Ok(TASKS.require(state, id)?.schedule.map(|schedule| (id, *schedule)))
}

/// Makes a new to-do a schedule.
pub(super) fn create(
    context: &mut Context<'_>,
    card: &mut Card,
    repeat: &Repeat,
) -> Result<(), CommandError> {
    people::check_person(context)?;
    check_repeat(repeat)?;
    if SCHEDULES.count(context.state, SCHEDULES.all(), team::SCHEDULES_MAX)? >= team::SCHEDULES_MAX
    {
        let what = "schedules: the cluster has 2,000, which is the limit; cancel some";
        return Err(Rejection::full(what).into());
    }
    let schedule = Schedule { repeat: repeat.clone(), ..Schedule::default() };
    card.task = write(context, &card.task, schedule)?;
    Ok(check_needs(&card.task, &card.work.needs)?)
}

/// Sets a schedule's times, and returns the field's name if they changed.
pub(super) fn edit(
    context: &mut Context<'_>,
    card: &mut Card,
    given: Option<&Repeat>,
) -> Result<Option<&'static str>, CommandError> {
    let Some(repeat) = given else { return Ok(None) };
    let old = schedule_of(&card.task)?;
    check_repeat(repeat)?;
    if old.repeat.every == repeat.every && old.repeat.time_zone == repeat.time_zone {
        return Ok(None);
    }
    card.task = write(context, &card.task, Schedule { repeat: repeat.clone(), ..old })?;
    Ok(Some("schedule"))
}

/// Applies an action to a schedule.
pub(super) fn run(
    context: &mut Context<'_>,
    id: TaskId,
    what: &ScheduleAction,
) -> Result<Reply, CommandError> {
    let task = tasks::task(context.state, id)?;
    let task = task.ok_or_else(|| Rejection::not_found(EntityKind::Task, id))?;
    let (mut schedule, now) = (schedule_of(&task)?, context.now.at);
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
            }
        }
        ScheduleAction::Fire { due, next, latest_clock } => {
            check_due(&schedule, *due, now)?;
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
    let task = write(context, &task, schedule.clone())?;
    if creates_task && let Some(refusal) = try_occurrence(context, &task)? {
        schedule.pause = Some((now, PauseCause::Error(refusal.truncated().to_string())));
        write(context, &task, schedule)?;
    }
    Ok(Reply::Done)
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
    Ok(Reply::Numbered { id: create_occurrence(context, task)?.0 })
}

/// Creates an occurrence, or else changes nothing and returns the refusal.
fn try_occurrence(context: &mut Context<'_>, task: &Task) -> Result<Option<Rejection>, Fault> {
    let Context { index, now, version, node, actor, caller, .. } = *context;
    let (mut overlay, mut caused) = (Overlay::new(&*context.state), Vec::new());
    let (state, events) = (&mut overlay, &mut caused);
    let inner = &mut Context { state, events, index, now, version, node, actor, caller };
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
    let work = Work {
        owner: owner.transpose()?,
        is_risky: draft.is_risky,
        tokens_max: draft.tokens_max,
        breakdown: draft.breakdown.clone(),
        ..draft.inherited()
    };
    let text = tasks::text(context.state, task.id)?;
    let metadata = task.metadata.clone().map(|json| Metadata { json, target: task.target.clone() });
    let wanted = NewTask {
        source_meeting: task.source_meeting.as_deref(),
        metadata: metadata.as_ref(),
        ttl: None,
        title: task.title.as_deref(),
        text: text.as_deref(),
    };
    let mut card = plans::derive(context, &task.created_by, &wanted, work)?;
    card.task.scheduled_by = Some(task.id);
    todos::copy_comments(context, task.id, &mut card)?;
    let id = card.task.id;
    card.launch(context).map(|_| id)
}

/// Updates the index for a schedule that was written, or the schedule for its occurrence.
pub(super) fn on_saved(
    context: &mut Context<'_>,
    before: Option<&Task>,
    after: &Task,
) -> Result<(), Fault> {
    let (old, new) = (before.and_then(Task::schedule_key), after.schedule_key());
    if old != new {
        old.map_or(Ok(()), |key| SCHEDULES.delete(context.state, key))?;
        new.map_or(Ok(()), |key| SCHEDULES.put(context.state, key, &()))?;
    }
    let (Some(id), Some(work)) = (after.scheduled_by, &after.work) else { return Ok(()) };
    let was_open = before.and_then(|task| task.work.as_ref()).map(Work::blocks_schedule);
    if was_open == Some(work.blocks_schedule()) {
        return Ok(());
    }
    let Some(task) = tasks::task(context.state, id)? else { return Ok(()) };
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

/// Refuses to retry or reopen an occurrence while its schedule has another unfinished one.
pub(super) fn check_retry(state: &dyn Read, card: &Card) -> Result<(), CommandError> {
    // A plan that has stopped at its budget continues as soon as the budget is raised.
    let has_budget_again = card.work.stage == Stage::Escalated
        && !card.work.subtask_ids().is_empty()
        && leases::over_limit(&card.work).is_none();
    let resumes = card.task.work.as_ref().is_some_and(|before| !before.blocks_schedule())
        && (card.work.blocks_schedule() || has_budget_again)
        && card.work.stage != Stage::Merging;
    let Some(id) = card.task.scheduled_by.filter(|_| resumes) else { return Ok(()) };
    let task = tasks::task(state, id)?;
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

/// Writes a task with another schedule, and returns the new row.
fn write(context: &mut Context<'_>, before: &Task, mut schedule: Schedule) -> Result<Task, Fault> {
    if let Some(old) = before.schedule.as_deref().filter(|_| context.has(Rule::PausesAreRecorded)) {
        record_pause_change(context, old, &mut schedule)?;
    }
    let updated_at = tasks::next_updated_at(before, context.now);
    let after = Task { schedule: Some(Box::new(schedule)), updated_at, ..before.clone() };
    tasks::save(context, Some(before), &after)?;
    Ok(after)
}

/// Adds to a schedule's history if a pause has begun, ended or got another cause.
fn record_pause_change(
    context: &Context<'_>,
    old: &Schedule,
    new: &mut Schedule,
) -> Result<(), Fault> {
    let [before, cause] = [old, &*new].map(|it| it.pause.as_ref().map(|(_, cause)| cause));
    if before == cause {
        return Ok(());
    }
    let person = context.caller.filter(|_| matches!(cause, None | Some(PauseCause::Person)));
    let cause = cause.map(|cause| match cause {
        PauseCause::Error(why) => PauseCause::Error(texts::truncate(why, team::LINE_CHARS_MAX)),
        PauseCause::Person | PauseCause::Failures => cause.clone(),
    });
    let by = person.map_or(chat::CLUSTER, |caller| &caller.id).into();
    let machine = person.map(|_| cluster::display_name(context.state, context.node)).transpose()?;
    let changes = new.pause_changes.get_or_insert_default();
    changes.push(PauseChange { at: context.now.at, by, cause, machine });
    changes.drain(..changes.len().saturating_sub(team::PAUSE_CHANGES_MAX));
    Ok(())
}
