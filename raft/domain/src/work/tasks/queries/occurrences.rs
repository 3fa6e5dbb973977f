//! Keeps the agents of a schedule's occurrences from working at the same time.
//!
//! A schedule creates no task while its last one is unfinished. But an older task can come back,
//! for example with feedback on its pull request or a conflict in the merge queue. It then takes
//! turns with the newer one.

use nexus_ids::TaskId;

use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::team::SCAN_MAX;
use crate::work::tasks::model::{Stage, Task, Workflow};
use crate::work::tasks::queries::{lists, lookup};

/// A task that a schedule has created. Its subtasks belong to it.
#[derive(Clone, Copy)]
struct Occurrence {
    schedule: TaskId,
    id: TaskId,
}

fn occurrence_of(
    state: &dyn Read,
    own: &Task,
    work: &Workflow,
) -> Result<Option<Occurrence>, Fault> {
    let (id, schedule) = match work.parent {
        Some(parent) => (parent, lookup::task(state, parent)?.and_then(|it| it.scheduled_by)),
        None => (own.id, own.scheduled_by),
    };
    Ok(schedule.map(|schedule| Occurrence { schedule, id }))
}

/// Returns a task in progress that belongs to another occurrence of the same schedule.
pub fn overlapping_task(
    state: &dyn Read,
    task: &Task,
    work: &Workflow,
) -> Result<Option<TaskId>, Fault> {
    let Some(own) = occurrence_of(state, task, work)? else { return Ok(None) };
    for other in lists::in_stage(state, Stage::InProgress).take(SCAN_MAX) {
        let other = other?;
        let Some(work) = &other.workflow else { continue };
        let found = occurrence_of(state, &other, work)?;
        if found.is_some_and(|it| it.schedule == own.schedule && it.id != own.id) {
            return Ok(Some(other.id));
        }
    }
    Ok(None)
}
