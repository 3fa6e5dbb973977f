//! Retention periods that a person sets, and the daily cleanup that applies them.
//!
//! They are off by default, and only shorten the periods in [`limits`]. A cleanup walks through
//! tasks, meetings and events in bounded steps, and deletes them as their own timers would. It
//! keeps everything that is not finished, named rooms, tasks that an unfinished task depends on,
//! and failed or cancelled tasks of a repository, whose commits may exist nowhere else.

use alloc::format;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

use crate::cluster::events;
use crate::conversation::meetings::tables::{MEETINGS, MEETINGS_STARTED};
use crate::conversation::meetings::{self, Meeting};
use crate::conversation::{conversations, people, rooms};
use crate::kernel::clock::Clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::DueKind;
use crate::protocol::command::retention::{Periods, RetentionCommand};
use crate::protocol::command::tasks::TaskStatus;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::tasks::tables::{DEPENDENTS, TASKS};
use crate::work::tasks::{self, Task};

/// The retention periods and the position of their cleanup; one row, missing if both are off.
pub(crate) const RETENTION: Table<(), Schedule> = Table::new(TableId::Retention);

/// The periods, and the next step of their cleanup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Schedule {
    /// The periods, of which at least one is on.
    #[n(0)]
    periods: Periods,
    /// The tick of the next step.
    #[n(1)]
    due: u64,
    /// The place at which that step begins.
    #[n(2)]
    position: Position,
}

impl Schedule {
    /// Returns the timer of the next step.
    pub(crate) fn timer(&self) -> Due {
        Due { due: self.due, kind: DueKind::Retention, id: "cleanup".into(), generation: 1 }
    }
}

/// A place in a cleanup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
enum Position {
    /// At the task with this number.
    #[n(0)]
    Tasks(#[n(0)] u64),
    /// At the meeting with this position in the order of starts.
    #[n(1)]
    Meetings(#[n(0)] u64),
    /// At the oldest event.
    #[n(2)]
    Events,
}

/// The place at which a cleanup starts.
const START: Position = Position::Tasks(0);

/// The data that a cleanup would delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expired {
    /// The number of tasks.
    pub tasks: usize,
    /// The number of events.
    pub events: usize,
    /// The meetings, oldest first.
    pub meetings: Vec<Meeting>,
}

/// Returns the cluster's periods.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn periods(state: &dyn Read) -> Result<Periods, Fault> {
    Ok(RETENTION.get(state, ())?.map(|schedule| schedule.periods).unwrap_or_default())
}

/// Returns what a cleanup with these periods would delete at `now`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn expired(state: &dyn Read, periods: Periods, now: Clock) -> Result<Expired, Fault> {
    let mut found = Expired::default();
    if let Some(tick) = cutoff(now.tick, periods.days) {
        for row in TASKS.rows(state, TASKS.all(), Direction::Forward) {
            if is_expired_task(state, &row?.1, tick)? {
                found.tasks = found.tasks.saturating_add(1);
            }
        }
        found.events = events::count_until(state, tick, usize::MAX)?;
    }
    if periods.meeting_days > 0 {
        for meeting in meetings::rows(state) {
            let meeting = meeting?;
            if is_expired_meeting(&meeting, periods.meeting_days, now) {
                found.meetings.push(meeting);
            }
        }
    }
    Ok(found)
}

/// Returns the last time, in milliseconds or ticks, that is `days` old; `None` if the period is off
/// or reaches back further than the clock.
fn cutoff(now: u64, days: u32) -> Option<u64> {
    if days > 0 { now.checked_sub(u64::from(days).saturating_mul(limits::DAY_TICKS)) } else { None }
}

fn is_expired_task(state: &dyn Read, task: &Task, cutoff: u64) -> Result<bool, Fault> {
    let has_code = task.workflow.as_ref().is_some_and(|work| work.code.is_some());
    if task.finished_tick.is_none_or(|tick| tick > cutoff)
        || (has_code && task.status != TaskStatus::Completed)
        || tasks::awaits_pull_request(state, task)?
    {
        return Ok(false);
    }
    let range = DEPENDENTS.prefix_range::<TaskId>(task.id);
    for key in DEPENDENTS.keys(state, range, Direction::Forward) {
        if tasks::task(state, key?.1)?.is_some_and(|other| other.finished_tick.is_none()) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn is_expired_meeting(meeting: &Meeting, days: u32, now: Clock) -> bool {
    let Some(ended) = meeting.ended_tick else { return false };
    !rooms::is_named(&meeting.id) && cutoff(now.tick, days).is_some_and(|cutoff| ended <= cutoff)
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &RetentionCommand,
) -> Result<Reply, CommandError> {
    people::check_person(context)?;
    match command {
        RetentionCommand::Set(periods) => set(context, *periods),
        RetentionCommand::CleanUp => clean_up(context),
    }
}

fn set(context: &mut Context<'_>, periods: Periods) -> Result<Reply, CommandError> {
    if periods.days > limits::RETENTION_DAYS_MAX {
        return Err(Rejection::invalid("retentionDays", "must be at most 90").into());
    }
    if periods.meeting_days > limits::MEETING_RETENTION_DAYS_MAX {
        return Err(Rejection::invalid("meetingRetentionDays", "must be at most 365").into());
    }
    conversations::mark_active(context)?;
    if periods != self::periods(context.state)? {
        let due = context.now.tick.saturating_add(limits::DAY_TICKS);
        save(context, &Schedule { periods, due, position: START })?;
        let shown = |days: u32| if days == 0 { "off".into() } else { format!("{days}d") };
        let days = shown(periods.days);
        let meeting_days = shown(periods.meeting_days);
        let detail = format!("tasks and events: {days}, meetings: {meeting_days}");
        events::record(context, "maintenance.retention", None, Some(detail))?;
    }
    Ok(Reply::Done)
}

fn clean_up(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    let Some(before) = RETENTION.get(context.state, ())? else {
        return Err(Rejection::conflict("retention: is off; set it with `nexus retention`").into());
    };
    conversations::mark_active(context)?;
    let due = context.now.tick;
    save(context, &Schedule { due, position: START, ..before })?;
    events::record(context, "maintenance.cleanup", None, None)?;
    Ok(Reply::Done)
}

/// Replaces the schedule and its timer, or deletes both if the periods are off.
fn save(context: &mut Context<'_>, schedule: &Schedule) -> Result<(), Fault> {
    if let Some(before) = RETENTION.get(context.state, ())? {
        due::disarm(context.state, &before.timer())?;
    }
    if schedule.periods == Periods::default() {
        return RETENTION.delete(context.state, ());
    }
    context.arm(&schedule.timer())?;
    RETENTION.put(context.state, (), schedule)
}

/// Handles the timer: deletes one task, one meeting or a batch of events, and schedules the next
/// step. After the last step, the next cleanup is a day later.
pub(crate) fn step(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    let Schedule { periods, position, .. } = RETENTION.require(context.state, ())?;
    let tick = context.now.tick;
    let (removed, next) = match (position, cutoff(tick, periods.days)) {
        (Position::Tasks(from), Some(cutoff)) => remove_task(context, TaskId(from), cutoff)?,
        (Position::Tasks(_), None) => remove_meeting(context, 0, periods.meeting_days)?,
        (Position::Meetings(from), _) => remove_meeting(context, from, periods.meeting_days)?,
        (Position::Events, Some(cutoff)) => {
            let removed = events::remove_until(context.state, cutoff)?;
            (removed, (removed > 0).then_some(Position::Events))
        }
        (Position::Events, None) => (0, None),
    };
    let due = if next.is_some() { tick } else { tick.saturating_add(limits::DAY_TICKS) };
    save(context, &Schedule { periods, due, position: next.unwrap_or(START) })?;
    Ok(Reply::fired(removed))
}

/// The number of things that a step deleted, and the place of the next step, if there is one.
type Progress = (usize, Option<Position>);

fn remove_task(context: &mut Context<'_>, from: TaskId, cutoff: u64) -> Result<Progress, Fault> {
    let mut found = None;
    let mut next = Position::Meetings(0);
    let state = &*context.state;
    let range = KeyRange { start: TASKS.key(from), ..TASKS.all() };
    let rows = TASKS.rows(state, range, Direction::Forward);
    for row in rows.take(limits::CLEANUP_SCAN_ROWS_MAX) {
        let (id, task) = row?;
        next = Position::Tasks(id.0.saturating_add(1));
        if is_expired_task(state, &task, cutoff)? {
            found = Some(task);
            break;
        }
    }
    let Some(task) = found else { return Ok((0, Some(next))) };
    tasks::remove(context, &task)?;
    Ok((1, Some(next)))
}

fn remove_meeting(
    context: &mut Context<'_>,
    from: u64,
    days: u32,
) -> Result<Progress, CommandError> {
    let mut found = None;
    let mut next = Position::Events;
    let state = &*context.state;
    let started = &MEETINGS_STARTED;
    let range = KeyRange { start: started.key(from), ..started.all() };
    let most = if days == 0 { 0 } else { limits::CLEANUP_SCAN_ROWS_MAX };
    for row in started.rows(state, range, Direction::Forward).take(most) {
        let (position, id) = row?;
        next = Position::Meetings(position.saturating_add(1));
        let meeting = MEETINGS.require(state, &id)?;
        if is_expired_meeting(&meeting, days, context.now) {
            found = Some(meeting);
            break;
        }
    }
    let Some(meeting) = found else { return Ok((0, Some(next))) };
    meetings::remove(context, meeting)?;
    Ok((1, Some(next)))
}
