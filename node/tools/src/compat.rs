//! The facts that rows of older state versions lack. Nothing new belongs here.

use nexus_contract::board::{Step, StepDetail, StepKind};
use nexus_domain::tasks::Task;

/// Marks the steps that proposed and confirmed a task's current plan. Steps from before state
/// version 18 do not say so themselves.
pub(crate) fn mark_plan_steps(task: &Task, steps: &mut [Step]) {
    let Some(work) = &task.workflow else { return };
    let has_subtasks = work.breakdown.as_ref().is_some_and(|plan| !plan.subtasks.is_empty());
    let mut proposed = None;
    for step in steps {
        if step.did == StepKind::Submitted {
            proposed = Some(step);
        } else if step.did == StepKind::Confirmed
            && has_subtasks
            && let Some(proposed) = proposed.take()
        {
            proposed.detail = Some(StepDetail::Plan);
            step.detail = Some(StepDetail::Plan);
            return;
        }
    }
    if let Some(proposed) = proposed
        && work.has_proposal()
    {
        proposed.detail = Some(StepDetail::Plan);
    }
}
