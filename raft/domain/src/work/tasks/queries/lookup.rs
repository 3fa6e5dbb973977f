//! Reads one task, and the tasks that it is linked to.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::board::Subtask;
use crate::protocol::command::repos::Check;
use crate::protocol::reply::Reply;
use crate::work::endings::Ending;
use crate::work::repos;
use crate::work::tasks::model::{PauseChange, Stage, Step, StepKind, Task, Workflow};
use crate::work::tasks::tables::{self, DELETED_TASKS, PROPOSED_PLANS};

/// The length of a chain of reverts that is followed.
const REVERTS_FOLLOWED_MAX: usize = 16;

/// Returns a task.
pub fn task(state: &dyn Read, id: TaskId) -> Result<Option<Task>, Fault> {
    tables::TASKS.get(state, id)
}

/// Returns a task's description. It may be long, so lists omit it.
pub fn text(state: &dyn Read, id: TaskId) -> Result<Option<String>, Fault> {
    tables::TASK_TEXTS.get(state, id)
}

/// Returns a task's history, newest first.
pub fn steps(state: &dyn Read, task: TaskId) -> impl Iterator<Item = Result<Step, Fault>> {
    let range = tables::STEPS.prefix_range::<TaskId>(task);
    tables::STEPS.rows(state, range, Direction::Reverse).map(|row| Ok(row?.1))
}

/// Returns the step of a task's history with this number.
pub fn step(state: &dyn Read, task: TaskId, number: u64) -> Result<Option<Step>, Fault> {
    tables::STEPS.get(state, (task, number))
}

/// Returns the starts and ends of a schedule's pauses, oldest first.
pub fn pause_changes(state: &dyn Read, task: TaskId) -> Result<Vec<PauseChange>, Fault> {
    let range = tables::PAUSE_CHANGES.prefix_range::<TaskId>(task);
    tables::PAUSE_CHANGES.rows(state, range, Direction::Forward).map(|row| Ok(row?.1)).collect()
}

/// Returns a task's latest submission.
pub fn last_submission(state: &dyn Read, task: TaskId) -> Result<Option<Step>, Fault> {
    steps(state, task)
        .find(|step| !step.as_ref().is_ok_and(|it| it.kind != StepKind::Submitted))
        .transpose()
}

/// Returns a task's dependents.
pub(crate) fn dependents(state: &dyn Read, task: TaskId) -> Result<Vec<TaskId>, Fault> {
    let range = tables::DEPENDENTS.prefix_range::<TaskId>(task);
    tables::DEPENDENTS.keys(state, range, Direction::Forward).map(|key| Ok(key?.1)).collect()
}

/// Returns the newest unfinished task with this target, other than `but`.
fn with_target(state: &dyn Read, target: &str, but: TaskId) -> Result<Option<TaskId>, Fault> {
    let range = tables::TASK_TARGETS.prefix_range::<String>(target);
    let mut found = None;
    for key in tables::TASK_TARGETS.keys(state, range, Direction::Reverse) {
        let (_, id) = key?;
        if id != but {
            found = Some(id);
            break;
        }
    }
    Ok(found)
}

/// Returns a task's latest check.
pub fn last_check(state: &dyn Read, task: TaskId) -> Result<Option<Check>, Fault> {
    steps(state, task).find_map(|step| step.map(|step| step.check).transpose()).transpose()
}

/// Returns the task that reverts a landed one, or is about to. A revert that was cancelled, dropped
/// or reverted itself does not count.
pub fn revert_of(state: &dyn Read, work: &Workflow) -> Result<Option<Task>, Fault> {
    let next = |work: &Workflow| work.code.as_ref()?.landing_notes.as_ref()?.reverted_by;
    let Some(revert) = next(work).map(|id| task(state, id)).transpose()?.flatten() else {
        return Ok(None);
    };
    if Ending::of(&revert).is_none() {
        return Ok(Some(revert));
    }

    // Each further revert that has landed undoes the one before it.
    let mut is_reverted = false;
    let mut current = Some(revert.clone());
    for _ in 0..REVERTS_FOLLOWED_MAX {
        let Some(landed) = current.filter(has_landed) else { break };
        is_reverted = !is_reverted;
        let id = landed.workflow.as_ref().and_then(next);
        current = id.map(|id| task(state, id)).transpose()?.flatten();
    }
    Ok(is_reverted.then_some(revert))
}

fn has_landed(task: &Task) -> bool {
    let code = task.workflow.as_ref().and_then(|work| work.code.as_ref());
    Ending::of(task) == Some(Ending::Done)
        && code.is_some_and(|code| code.landed.is_some() && !code.is_dropped())
}

/// Returns whether the agents of a task or of its subtasks may have used more than was counted.
pub fn is_cost_incomplete(state: &dyn Read, work: &Workflow) -> Result<bool, Fault> {
    let subtasks = subtasks(state, work)?;
    let of_subtasks = subtasks.iter().filter_map(|task| task.workflow.as_ref());
    Ok(of_subtasks.chain([work]).any(Workflow::is_cost_incomplete))
}

impl Workflow {
    /// Returns the added repository in which the task was assigned, or else that of its project.
    pub(crate) fn repository(&self, state: &dyn Read) -> Result<Option<repos::Repository>, Fault> {
        match self.repo() {
            Some(repo) => Ok(repos::repository(state, repo)?.filter(|it| it.target.is_some())),
            None if self.project.is_empty() => Ok(None),
            None => repos::by_name(state, &self.project),
        }
    }
}

/// Returns a task's criteria, assignment and review; `None` if it is gone or has none.
pub(crate) fn work_of(state: &dyn Read, id: TaskId) -> Result<Option<Workflow>, Fault> {
    Ok(task(state, id)?.and_then(|task| task.workflow))
}

/// Returns the stage of a task; `None` if it is gone. A failed to-do counts as cancelled.
pub(crate) fn stage_of(state: &dyn Read, id: TaskId) -> Result<Option<Stage>, Fault> {
    Ok(task(state, id)?.as_ref().map(Task::stage_as_dependency))
}

/// Returns the kept subtasks of a parent, in the order of its plan.
pub fn subtasks(state: &dyn Read, parent: &Workflow) -> Result<Vec<Task>, Fault> {
    parent.subtask_ids().iter().filter_map(|id| task(state, *id).transpose()).collect()
}

/// Returns the subtasks that were proposed last; none once the plan is confirmed.
pub fn proposal(state: &dyn Read, task: TaskId) -> Result<Vec<Subtask>, Fault> {
    Ok(PROPOSED_PLANS.get(state, task)?.unwrap_or_default())
}

/// Returns whether a task is a to-do on which others depend.
pub fn is_awaited_to_do(state: &dyn Read, id: TaskId) -> Result<bool, Fault> {
    let is_to_do = task(state, id)?.is_some_and(|task| task.workflow.is_none());
    Ok(is_to_do && !dependents(state, id)?.is_empty())
}

/// Returns the status, times and key of a deleted task that had a key.
pub fn deleted_with_key(state: &dyn Read, id: TaskId) -> Result<Option<Task>, Fault> {
    DELETED_TASKS.get(state, id)
}

/// Returns whether a finished task has to be kept, because its pull request is being followed.
pub(crate) fn awaits_pull_request(state: &dyn Read, task: &Task) -> Result<bool, Fault> {
    let repo = if task.has_open_pull_request() {
        task.workflow.as_ref().and_then(Workflow::repo)
    } else {
        None
    };
    let Some(repo) = repo else { return Ok(false) };
    Ok(repos::repository(state, repo)?.is_some_and(|repo| repo.target.is_some()))
}

pub(crate) fn answer(state: &dyn Read, task: &Task) -> Result<Reply, Fault> {
    let same_target = match task.open_target() {
        Some(target) => with_target(state, target, task.id)?,
        None => None,
    };
    Ok(Reply::Task { id: task.id, status: task.status, updated_at: task.updated_at, same_target })
}

/// Returns the dependencies of a task that are cancelled. A retry drops them.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn cancelled_needs(state: &dyn Read, work: &Workflow) -> Result<Vec<TaskId>, Fault> {
    let mut cancelled = Vec::new();
    for needed in &work.needs {
        if stage_of(state, *needed)? == Some(Stage::Cancelled) {
            cancelled.push(*needed);
        }
    }
    Ok(cancelled)
}
