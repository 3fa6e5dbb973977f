//! The next step that keeps a parent and its subtasks in step.

use alloc::string::String;

use nexus_ids::TaskId;

use crate::kernel::store::{Fault, Read};
use crate::work::tasks::model::{self, Phase, Stage, Workflow};
use crate::work::tasks::queries::lookup;

/// The next step that a parent's timer takes.
pub(crate) enum PlanStep {
    /// This subtask is cancelled with its parent.
    Cancel(TaskId),
    /// The cancelled parent has no unfinished subtask left.
    EndCancellation,
    /// All subtasks are finished.
    Combine,
    /// A subtask was reopened before the combined answer, so the parent waits again.
    Wait,
    /// The budget is used up, so a person is asked, with this reason.
    Escalate(String),
    /// This subtask's agent is stopped at the budget.
    Stop(TaskId),
}

/// Returns whether a parent lets no agent start for its subtasks.
pub(crate) fn stops_subtasks(parent: &Workflow) -> bool {
    let Some(plan) = &parent.breakdown else { return false };
    let is_running = plan.phase == Phase::Running && !parent.stage.status().is_finished();
    plan.is_cancelling || (is_running && model::over_limit(parent).is_some())
}

/// Returns a subtask's parent, if that has no budget left or is being cancelled.
pub(crate) fn stopped_by(state: &dyn Read, work: &Workflow) -> Result<Option<TaskId>, Fault> {
    let Some(id) = work.parent else { return Ok(None) };
    Ok(lookup::work_of(state, id)?.is_some_and(|parent| stops_subtasks(&parent)).then_some(id))
}

/// Returns the next step of a parent's timer; `None` if the parent and its subtasks are in step.
pub(crate) fn next_plan_step(
    state: &dyn Read,
    parent: &Workflow,
) -> Result<Option<PlanStep>, Fault> {
    let Some(plan) = &parent.breakdown else { return Ok(None) };
    if plan.is_cancelling {
        let mut open = lookup::subtasks(state, parent)?;
        open.retain(|task| !task.status.is_finished());
        // Dependents go first, so that none is escalated for its cancelled dependency.
        let is_needed =
            |id| open.iter().flat_map(|it| &it.workflow).any(|it| it.needs.contains(&id));
        let next = open.iter().map(|task| task.id).find(|id| !is_needed(*id));
        return Ok(Some(next.map_or(PlanStep::EndCancellation, PlanStep::Cancel)));
    }
    let has_open_subtasks = plan.done.saturating_add(plan.cancelled) < plan.total;
    if plan.phase == Phase::Combining && !parent.stage.status().is_finished() {
        return Ok(has_open_subtasks.then_some(PlanStep::Wait));
    }
    if plan.phase != Phase::Running || parent.stage.status().is_finished() {
        return Ok(None);
    }
    if !has_open_subtasks {
        return Ok(Some(PlanStep::Combine));
    }
    let Some(why) = model::over_limit(parent) else { return Ok(None) };
    if parent.stage != Stage::Escalated {
        return Ok(Some(PlanStep::Escalate(why)));
    }
    let mut all = lookup::subtasks(state, parent)?.into_iter();
    let running = all.find(|task| task.workflow.as_ref().is_some_and(is_unattended));
    Ok(running.map(|task| PlanStep::Stop(task.id)))
}

/// Returns whether a worker's agent works on a task, and no person directs it.
fn is_unattended(work: &Workflow) -> bool {
    work.stage == Stage::InProgress
        && work.started.is_some()
        && work.code.as_ref().is_none_or(|code| !code.is_follow_up)
}
