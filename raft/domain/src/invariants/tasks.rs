//! Invariants between tasks, their indexes and their timers.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use super::{count, rows, timers};
use crate::conversation::assignments::{self, Assignment, Worker};
use crate::kernel::due;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DueKind;
use crate::protocol::limits;
use crate::work::endings::{ENDING_COUNTS, ENDING_KEYS, ENDINGS, Ending, Place};
use crate::work::tasks::tables::{
    DELETED_TASKS, TASK_KEYS, TASK_TARGETS, TASK_TEXTS, TASK_TOTALS, TASKS, TASKS_BY_STATUS,
    TEXT_PARTS,
};
use crate::work::tasks::{Workflow, timer};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    text_parts(state, found)?;
    let mut all: u64 = 0;
    let mut targets: u64 = 0;
    let mut timers: u64 = 0;
    let totals = TASK_TOTALS.get(state, ())?.unwrap_or_default();
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        all = all.saturating_add(1);
        if task.id != id || id > TaskId(totals.last) {
            found.push(format!("task {id}: its row says {}, the last is {}", task.id, totals.last));
        }
        if task.status != task.stage().status() {
            found.push(format!("task {id}: {:?} with the status {:?}", task.stage(), task.status));
        }
        if task.status.is_finished() != task.finished_tick.is_some() {
            found.push(format!("task {id}: {:?} since {:?}", task.status, task.finished_tick));
        }
        if assignments::of_task(state, id)? != task.workflow.as_ref().map(assignment) {
            found.push(format!("task {id}: conversations read another assignment from its row"));
        }
        if task.progress > limits::PROGRESS_MAX {
            found.push(format!("task {id}: its progress is {}", task.progress));
        }
        if !TASKS_BY_STATUS.has(state, (task.status_number(), id))? {
            found.push(format!("task {id}: is not in the index of {:?}", task.status));
        }
        if let Some(target) = task.open_target() {
            targets = targets.saturating_add(1);
            if !TASK_TARGETS.has(state, (target, id))? {
                found.push(format!("task {id}: is not in the index of targets"));
            }
        }
        if let Some(timer) = timer(&task) {
            timers = timers.saturating_add(1);
            if !due::is_armed(state, &timer)? {
                found.push(format!("task {id}: nothing ends it"));
            }
        }
    }
    for row in rows!(TASK_TEXTS, state) {
        let (id, text) = row?;
        if text.is_empty() || !TASKS.has(state, id)? {
            found.push(format!("text of task {id}: is empty, or the task is gone"));
        }
    }
    let armed = super::timers(state, DueKind::Task)?.len();
    for (what, number, expected) in [
        ("total", totals.count, all),
        ("statuses", count(state, &TASKS_BY_STATUS)?, all),
        ("targets", count(state, &TASK_TARGETS)?, targets),
        ("timers", u64::try_from(armed).unwrap_or(u64::MAX), timers),
    ] {
        if number != expected {
            found.push(format!("tasks: {what} is {number} and should be {expected}"));
        }
    }
    endings(state, found)?;
    keys(state, found)
}

fn endings(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut counts = BTreeMap::<u8, u64>::new();
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        let place = ENDING_KEYS.get(state, id)?;
        if place.map(|place| place.ending) != Ending::of(&task).map(Ending::number) {
            found.push(format!("task {id}: is {:?}, and indexed as {place:?}", task.stage()));
        }
        let Some(Place { ending, at }) = place else { continue };
        if !ENDINGS.has(state, (ending, at, id))? {
            found.push(format!("task {id}: is not in the index of endings"));
        }
        let count = counts.entry(ending).or_default();
        *count = count.saturating_add(1);
    }
    let mut stored = rows!(ENDING_COUNTS, state).collect::<Result<BTreeMap<_, _>, _>>()?;
    stored.retain(|_, count| *count > 0);
    let all = counts.values().copied().fold(0, u64::saturating_add);
    if stored != counts || count(state, &ENDINGS)? != all || count(state, &ENDING_KEYS)? != all {
        found.push(format!("tasks: the endings are counted as {stored:?}, and are {counts:?}"));
    }
    Ok(())
}

fn assignment(work: &Workflow) -> Assignment {
    let worker = work.started.as_ref().map(|started| Worker { node: started.node });
    Assignment { stage: work.stage, owner: work.owner.clone(), worker }
}

fn keys(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut keyed: u64 = 0;
    for row in rows!(TASKS, state).chain(rows!(DELETED_TASKS, state)) {
        let (id, task) = row?;
        let Some(key) = &task.key else { continue };
        keyed = keyed.saturating_add(1);
        if TASK_KEYS.get(state, key)? != Some(id) {
            found.push(format!("task {id}: its key {key} does not lead to it"));
        }
    }
    let deleted = TASK_TOTALS.get(state, ())?.and_then(|totals| totals.deleted_keys);
    if count(state, &TASK_KEYS)? != keyed
        || count(state, &DELETED_TASKS)? != deleted.unwrap_or_default()
    {
        found.push("tasks: the number of keys is wrong".into());
    }
    Ok(())
}

fn text_parts(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let sweeps = timers(state, DueKind::Failover)?;
    for key in TEXT_PARTS.keys(state, TEXT_PARTS.all(), Direction::Forward) {
        let (id, ..) = key?;
        let is_kept = TASKS
            .get(state, id)?
            .is_some_and(|task| task.workflow.and_then(|work| work.code?.purged_at).is_none());
        if !is_kept && !sweeps.iter().any(|it| it.id == "texts" && it.generation == id.0) {
            found.push(format!("task {id}: is deleted or purged, and nothing sweeps its texts"));
        }
    }
    Ok(())
}
