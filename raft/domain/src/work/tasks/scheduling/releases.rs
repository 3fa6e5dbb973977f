//! Takes a task from an owner who has given it up, or whose lease has ended.

use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::kernel::wording::Text as _;
use crate::work::tasks::model::{self, Phase, StepKind};
use crate::work::tasks::updates::lifecycle;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::wording::Reason;

/// Takes the task from its owner and requeues it. A second release escalates it.
pub(crate) fn release(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), Fault> {
    if update.workflow.phase() == Some(Phase::Combining) {
        return lifecycle::finish_with_list(context, update, why);
    }
    let is_second = !update.workflow.former.is_empty();
    update.add_step(context, StepKind::Released, why, None)?;
    if is_second {
        let why = Reason::ReleasedTwice(why).render();
        return update.escalate(context, &why);
    }
    if let Some(why) = model::over_limit(&update.workflow) {
        return update.escalate(context, &why);
    }
    update.workflow.former = update.workflow.workers();
    update.workflow.owner = None;
    update.workflow.started = None;
    update.enqueue(context)
}
