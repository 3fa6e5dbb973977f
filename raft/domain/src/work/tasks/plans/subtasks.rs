//! Takes the steps of a parent's timer, a few at a time, because all subtasks would not fit one
//! entry.

use alloc::format;

use nexus_ids::TaskId;

use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::limits::repos::RELEASED_MAX;
use crate::protocol::reply::Reply;
use crate::work::tasks::model::{Phase, Stage, StepKind};
use crate::work::tasks::plans::parents;
use crate::work::tasks::queries::lookup;
use crate::work::tasks::queries::plan_steps::{self, PlanStep};
use crate::work::tasks::scheduling::failover;
use crate::work::tasks::updates::notifications;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::wording;

/// Handles a parent's timer. Each step sets the timer again if another one follows.
pub(crate) fn fire(context: &mut Context<'_>, parent: TaskId) -> Result<Reply, CommandError> {
    for taken in 0..RELEASED_MAX {
        let work = lookup::work_of(context.state, parent)?.unwrap_or_default();
        let Some(step) = plan_steps::next_plan_step(context.state, &work)? else {
            return Ok(Reply::fired(taken));
        };
        let id = if let PlanStep::Cancel(id) | PlanStep::Stop(id) = step { id } else { parent };
        let mut update = TaskUpdate::load(context, id)?;
        match step {
            PlanStep::Cancel(_) => cancel(context, &mut update, parent)?,
            PlanStep::EndCancellation => {
                update.workflow.breakdown.get_or_insert_default().is_cancelling = false;
            }
            PlanStep::Combine => parents::combine(context, &mut update)?,
            PlanStep::Wait => {
                update.workflow.set_phase(Phase::Running);
                update.enqueue(context)?;
            }
            PlanStep::Escalate(why) => update.escalate(context, &why)?,
            PlanStep::Stop(_) => {
                failover::interrupt(
                    context,
                    &mut update,
                    wording::plans::stopped_at_budget(parent),
                )?;
            }
        }
        update.save_in_batch(context)?;
    }
    Ok(Reply::fired(RELEASED_MAX))
}

/// Cancels a subtask, which keeps its commits. No failure is counted for its owner.
fn cancel(context: &mut Context<'_>, update: &mut TaskUpdate, parent: TaskId) -> Result<(), Fault> {
    let why = wording::plans::parent_cancelled(parent);
    notifications::notify_unassigned(context, update, &format!("it was cancelled: {why}"))?;
    update.enter(Stage::Cancelled);
    update.add_step(context, StepKind::Cancelled, &why, None)?;
    update.workflow.reason = Some(why);
    Ok(())
}
