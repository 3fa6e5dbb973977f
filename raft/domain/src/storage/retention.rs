//! Retention periods that a person sets, and the daily cleanup that applies them.
//!
//! This is the only code that deletes tasks, meetings, rooms, votes or revisions by their age, and
//! all periods are off by default. A cleanup walks through each kind in bounded steps. It keeps
//! everything that is not finished, tasks that an unfinished task depends on, and failed or
//! cancelled tasks of a repository, whose commits may exist nowhere else.

use alloc::format;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

use crate::cluster::events;
use crate::content::documents::history;
use crate::content::documents::tables::REVISIONS;
use crate::conversation::decisions::tables::DECISIONS;
use crate::conversation::decisions::{self, Decision};
use crate::conversation::meetings::tables::{MEETINGS, MEETINGS_STARTED};
use crate::conversation::meetings::{self, Meeting, Phase};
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
use crate::work::audit::{self, AUDIT};
use crate::work::tasks::tables::{DEPENDENTS, TASKS};
use crate::work::tasks::{self, Task};

/// The retention periods and the position of their cleanup; one row, missing if all are off.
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
    /// At the decision with this number.
    #[n(3)]
    Votes(#[n(0)] u64),
    /// At the revision with this key.
    #[n(4)]
    Revisions(#[n(0)] u64, #[n(1)] u64),
}

impl Position {
    /// Returns this place, or else the first later one whose period is on.
    fn or_later(self, periods: Periods) -> Option<Self> {
        let (days, later) = match self {
            Self::Tasks(_) => (periods.days, Some(Self::Meetings(0))),
            Self::Meetings(_) => {
                (periods.meeting_days.max(periods.room_days), Some(Self::Votes(0)))
            }
            Self::Votes(_) => (periods.vote_days, Some(Self::Revisions(0, 0))),
            Self::Revisions(..) => (periods.revision_days, Some(Self::Events)),
            Self::Events => (periods.days, None),
        };
        if days > 0 { Some(self) } else { later?.or_later(periods) }
    }
}

/// The place at which a cleanup starts.
const START: Position = Position::Tasks(0);

/// The data that a cleanup would delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expired {
    /// The number of tasks.
    pub tasks: usize,
    /// The number of events and audit records.
    pub events: usize,
    /// The number of votes.
    pub votes: usize,
    /// The number of earlier revisions.
    pub revisions: usize,
    /// The meetings and rooms, oldest first.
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
    if periods.days > 0 {
        for task in old_tasks(state, TaskId(0), periods.days, now) {
            if is_expired_task(state, &task?, periods.days, now)? {
                found.tasks = found.tasks.saturating_add(1);
            }
        }
    }
    if let Some(tick) = cutoff(now.tick, periods.days) {
        let (count, last_at) = events::count_until(state, tick, usize::MAX)?;
        found.events = count;
        for number in audit::older_than(state, last_at) {
            number?;
            found.events = found.events.saturating_add(1);
        }
    }
    if periods.meeting_days > 0 || periods.room_days > 0 {
        for meeting in meetings::rows(state) {
            found.meetings.extend(Some(meeting?).filter(|it| is_expired_meeting(it, periods, now)));
        }
    }
    if periods.vote_days > 0 {
        for decision in decisions::newest(state) {
            if is_expired_vote(&decision?, periods.vote_days, now) {
                found.votes = found.votes.saturating_add(1);
            }
        }
    }
    if let Some(tick) = cutoff(now.tick, periods.revision_days) {
        for row in REVISIONS.rows(state, REVISIONS.all(), Direction::Forward) {
            if row?.1.replaced_tick <= tick {
                found.revisions = found.revisions.saturating_add(1);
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

/// Returns whether a period is on, and is over for something that ended at a tick.
fn is_over(days: u32, ended_tick: u64, now: Clock) -> bool {
    cutoff(now.tick, days).is_some_and(|cutoff| ended_tick <= cutoff)
}

/// Returns the tasks from `first` on that were created at least `days` ago. Ticks pass no faster
/// than time, so no newer task has expired.
fn old_tasks(
    state: &dyn Read,
    first: TaskId,
    days: u32,
    now: Clock,
) -> impl Iterator<Item = Result<Task, Fault>> {
    let latest = cutoff(now.at, days);
    let range = KeyRange { start: TASKS.key(first), ..TASKS.all() };
    let tasks = TASKS.rows(state, range, Direction::Forward).map(|row| row.map(|(_, task)| task));
    tasks.take_while(move |task| !task.as_ref().is_ok_and(|task| Some(task.created_at) > latest))
}

fn is_expired_task(state: &dyn Read, task: &Task, days: u32, now: Clock) -> Result<bool, Fault> {
    let Some(finished) = task.finished_tick else { return Ok(false) };
    let code = task.workflow.as_ref().and_then(|work| work.code.as_ref());
    // A purged task has no commits, but a machine that is away learns of the purge from its row.
    let is_erased = code.is_some_and(|code| code.purged_at.is_some())
        && now.tick.saturating_sub(finished) >= limits::GONE_TICKS;
    if !is_over(days, finished, now)
        || (code.is_some() && task.status != TaskStatus::Completed && !is_erased)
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

fn is_expired_meeting(meeting: &Meeting, periods: Periods, now: Clock) -> bool {
    let Some(ended) = meeting.ended_tick else { return false };
    if rooms::is_named(&meeting.id) {
        meeting.phase == Phase::Archived && is_over(periods.room_days, ended, now)
    } else {
        is_over(periods.meeting_days, ended, now)
    }
}

fn is_expired_vote(decision: &Decision, days: u32, now: Clock) -> bool {
    decision.timer().is_none() && is_over(days, decision.until_tick, now)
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
    conversations::mark_active(context)?;
    if periods != self::periods(context.state)? {
        let due = context.now.tick.saturating_add(limits::DAY_TICKS);
        save(context, &Schedule { periods, due, position: START })?;
        let Periods { days, meeting_days, room_days, vote_days, revision_days } = periods;
        let shown = |days: u32| if days == 0 { "off".into() } else { format!("{days}d") };
        let [days, meetings, rooms, votes, revisions] =
            [days, meeting_days, room_days, vote_days, revision_days].map(shown);
        let detail = format!(
            "tasks and events: {days}, meetings: {meetings}, rooms: {rooms}, votes: {votes}, \
             revisions: {revisions}"
        );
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

/// Handles the timer: deletes one task, meeting or vote, or a batch of revisions or events, and
/// schedules the next step. After the last step, the next cleanup is a day later.
pub(crate) fn step(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    let Schedule { periods, position, .. } = RETENTION.require(context.state, ())?;
    let (removed, next) = match position.or_later(periods) {
        Some(Position::Tasks(from)) => remove_task(context, TaskId(from), periods.days)?,
        Some(Position::Meetings(from)) => remove_meeting(context, from, periods)?,
        Some(Position::Votes(from)) => remove_vote(context, from, periods.vote_days)?,
        Some(Position::Revisions(history, at)) => {
            remove_revisions(context, (history, at), periods.revision_days)?
        }
        Some(Position::Events) | None => remove_events(context, periods.days)?,
    };
    let next = next.and_then(|next| next.or_later(periods));
    let tick = context.now.tick;
    let due = if next.is_some() { tick } else { tick.saturating_add(limits::DAY_TICKS) };
    save(context, &Schedule { periods, due, position: next.unwrap_or(START) })?;
    Ok(Reply::fired(removed))
}

/// The number of things that a step deleted, and the place of the next step, if there is one.
type Progress = (usize, Option<Position>);

fn remove_task(context: &mut Context<'_>, from: TaskId, days: u32) -> Result<Progress, Fault> {
    let mut found = None;
    let mut next = Position::Meetings(0);
    let state = &*context.state;
    for task in old_tasks(state, from, days, context.now).take(limits::CLEANUP_SCAN_ROWS_MAX) {
        let task = task?;
        next = Position::Tasks(task.id.0.saturating_add(1));
        if is_expired_task(state, &task, days, context.now)? {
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
    periods: Periods,
) -> Result<Progress, CommandError> {
    let mut found = None;
    let mut next = Position::Votes(0);
    let state = &*context.state;
    let started = &MEETINGS_STARTED;
    let range = KeyRange { start: started.key(from), ..started.all() };
    for row in started.rows(state, range, Direction::Forward).take(limits::CLEANUP_SCAN_ROWS_MAX) {
        let (position, id) = row?;
        next = Position::Meetings(position.saturating_add(1));
        let meeting = MEETINGS.require(state, &id)?;
        if is_expired_meeting(&meeting, periods, context.now) {
            found = Some(meeting);
            break;
        }
    }
    let Some(meeting) = found else { return Ok((0, Some(next))) };
    meetings::remove(context, meeting)?;
    Ok((1, Some(next)))
}

fn remove_vote(context: &mut Context<'_>, from: u64, days: u32) -> Result<Progress, Fault> {
    let mut found = None;
    let mut next = Position::Revisions(0, 0);
    let range = KeyRange { start: DECISIONS.key(from), ..DECISIONS.all() };
    let rows = DECISIONS.rows(&*context.state, range, Direction::Forward);
    for row in rows.take(limits::CLEANUP_SCAN_ROWS_MAX) {
        let (id, decision) = row?;
        next = Position::Votes(id.saturating_add(1));
        if is_expired_vote(&decision, days, context.now) {
            found = Some(decision);
            break;
        }
    }
    let Some(decision) = found else { return Ok((0, Some(next))) };
    decisions::remove(context, &decision)?;
    Ok((1, Some(next)))
}

fn remove_revisions(
    context: &mut Context<'_>,
    from: (u64, u64),
    days: u32,
) -> Result<Progress, Fault> {
    let Some(tick) = cutoff(context.now.tick, days) else { return Ok((0, Some(Position::Events))) };
    let range = KeyRange { start: REVISIONS.key(from), ..REVISIONS.all() };
    let (removed, next) = history::remove_some(context, range, tick)?;
    let next = next.map_or(Position::Events, |(history, at)| Position::Revisions(history, at));
    Ok((removed, Some(next)))
}

fn remove_events(context: &mut Context<'_>, days: u32) -> Result<Progress, Fault> {
    let Some(tick) = cutoff(context.now.tick, days) else { return Ok((0, None)) };

    // An audit record has no tick, and a step of the clock must not expire it. It has expired once
    // a later event has, so it is deleted before that event.
    let (_, last_at) = events::count_until(context.state, tick, limits::EVENTS_SWEPT_MAX)?;
    let records = audit::older_than(context.state, last_at).take(limits::EVENTS_SWEPT_MAX);
    let records = records.collect::<Result<Vec<u64>, Fault>>()?;
    for number in &records {
        AUDIT.delete(context.state, *number)?;
    }
    if !records.is_empty() {
        return Ok((records.len(), Some(Position::Events)));
    }

    let removed = events::remove_until(context.state, tick)?;
    Ok((removed, (removed > 0).then_some(Position::Events)))
}
