//! Lists of schedules, from their index by time.

use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::store::{Direction, Fault, Read};
use crate::work::pauses::Work;
use crate::work::tasks::model::{FAILED, IDLE, Schedule, Stage, Task};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::tables::{SCHEDULES, TASKS};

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

/// Returns the schedules that [`is_stalled`] holds for.
pub fn stalled_schedules(state: &dyn Read, now: u64) -> Result<Vec<Task>, Fault> {
    let mut found = Vec::new();
    for task in blocked_schedules(state) {
        let task = task?;
        if is_stalled(state, &task, now)? {
            found.push(task);
        }
    }
    Ok(found)
}

/// Returns whether a schedule has missed a time by `now`, and its occurrence waits for a worker.
pub fn is_stalled(state: &dyn Read, schedule: &Task, now: u64) -> Result<bool, Fault> {
    let overdue = schedule.live_schedule().filter(|it| it.repeat.next <= now);
    let Some(id) = overdue.and_then(|it| it.open.first().copied()) else { return Ok(false) };
    let Some(work) = lookup::work_of(state, id)? else { return Ok(false) };
    let subtasks = lookup::subtasks(state, &work)?;
    let has = |stage: Stage| work.stage == stage || subtasks.iter().any(|it| it.stage() == stage);
    Ok(has(Stage::Ready) && !has(Stage::InProgress) && !Work::Task(&work).is_paused(state)?)
}

/// Returns the unfinished task of the same schedule that keeps an ended or failed task from
/// resuming.
pub fn successor(state: &dyn Read, task: &Task) -> Result<Option<TaskId>, Fault> {
    let Some(id) = task.scheduled_by else { return Ok(None) };
    let owner = lookup::task(state, id)?;
    let open = owner.as_ref().and_then(Task::live_schedule).map(|schedule| &schedule.open);
    Ok(open.filter(|open| !open.contains(&task.id)).and_then(|open| open.first().copied()))
}

/// Returns the schedule that is due first, perhaps in the future. A schedule of a person who has
/// paused their work keeps its time, and so catches up once afterwards.
pub fn next_schedule(state: &dyn Read) -> Result<Option<(TaskId, Schedule)>, Fault> {
    for key in SCHEDULES.keys(state, SCHEDULES.all(), Direction::Forward) {
        let (time, id) = key?;
        if time >= FAILED {
            break;
        }
        let task = TASKS.require(state, id)?;
        if !Work::Caller(&task.created_by).is_paused(state)? {
            return Ok(task.schedule.map(|schedule| (id, *schedule)));
        }
    }
    Ok(None)
}
