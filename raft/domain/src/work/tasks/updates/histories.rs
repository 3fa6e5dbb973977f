//! The limit of a task's history, and its erasure and deletion in bounded steps.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, KeyRange, Store};
use crate::protocol::limits::team::{STEPS_CHANGED_MAX, STEPS_MAX};
use crate::protocol::rejection::Rejection;
use crate::work::tasks::model::{Stage, StepKind, Task};
use crate::work::tasks::tables::{PAUSE_CHANGES, STEPS};
use crate::work::tasks::updates::drafts;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::timers::Timer;

/// Checks that a caller's change fits into the history. A change that finishes the task always
/// does, and so do the steps of nexus, which has nobody to refuse.
pub(super) fn check_capacity(context: &Context<'_>, update: &TaskUpdate) -> Result<(), Rejection> {
    let work = &update.workflow;
    let has_grown = work.steps > update.task.settings().map_or(0, |before| before.steps);
    let is_ending = work.stage == Stage::Merging || work.stage.status().is_finished();
    let is_by_caller = context.caller.is_some_and(|caller| caller.id == update.by);
    if work.steps <= STEPS_MAX || !has_grown || is_ending || !is_by_caller {
        return Ok(());
    }
    Err(Rejection::full(format!(
        "task {}: has 5,000 steps, which is the limit; approve or cancel it, and continue in a new \
         task",
        update.task.id
    )))
}

/// Counts the steps of `update` in `after`, a row that its caller changes and saves directly.
pub(crate) fn count_steps(
    context: &Context<'_>,
    mut update: TaskUpdate,
    after: &mut Task,
) -> Result<(), Rejection> {
    update.workflow.stage = after.stage();
    check_capacity(context, &update)?;
    let steps = update.workflow.steps;
    if let Some(work) = &mut after.workflow {
        work.steps = steps;
    } else if steps > 0 {
        let empty = || Box::new(drafts::empty_draft(&update.task));
        after.draft.get_or_insert_with(empty).steps = steps;
    }
    Ok(())
}

/// Records the length of a long history, for the warning before it is full.
pub(super) fn track_length(state: &mut dyn Store, task: &Task) -> Result<(), Fault> {
    let steps = task.settings().map_or(0, |work| work.steps);
    if !capacity::is_nearly_full(steps, STEPS_MAX) {
        return Ok(());
    }
    let used = if task.status.is_finished() { 0 } else { steps };
    capacity::track(state, StoreKind::TaskHistory, &task.id.to_string(), used, STEPS_MAX)
}

/// Erases the parts that may quote a task's files from its steps up to `newest`. A timer continues
/// with those that do not fit this entry. Returns the number of steps that it has erased.
pub(crate) fn erase(context: &mut Context<'_>, task: TaskId, newest: u64) -> Result<usize, Fault> {
    let end = Some(STEPS.key((task, newest.saturating_add(1))));
    let range = KeyRange { end, ..STEPS.prefix_range::<TaskId>(task) };
    let mut rows = STEPS.rows(&*context.state, range, Direction::Reverse);
    let batch = rows.by_ref().take(STEPS_CHANGED_MAX).collect::<Result<Vec<_>, _>>()?;
    let next = rows.next().transpose()?;
    drop(rows);

    let count = batch.len();
    for (key, mut step) in batch {
        step.evidence = None;
        step.check = None;
        step.commits = None;
        if !matches!(step.kind, StepKind::Assigned | StepKind::Queued | StepKind::Cancelled) {
            step.text.clear();
        }
        STEPS.put(context.state, key, &step)?;
    }
    if let Some(((_, newest), _)) = next {
        context.arm(&Timer::Erase(task, newest).due())?;
    }
    Ok(count)
}

/// Deletes the history of a deleted task. A timer continues with the rows that do not fit this
/// entry. Returns the number of rows that it has deleted.
pub(crate) fn delete(context: &mut Context<'_>, task: TaskId) -> Result<usize, Fault> {
    let mut keys = Vec::new();
    let mut has_more = false;
    for range in [STEPS.prefix_range::<TaskId>(task), PAUSE_CHANGES.prefix_range::<TaskId>(task)] {
        let mut rows = context.state.scan(range, Direction::Forward);
        for row in rows.by_ref().take(STEPS_CHANGED_MAX) {
            keys.push(row?.0);
        }
        has_more |= rows.next().is_some();
    }

    keys.iter().try_for_each(|key| context.state.delete(key))?;
    if has_more {
        context.arm(&Timer::History(task).due())?;
    }
    Ok(keys.len())
}
