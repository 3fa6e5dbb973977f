//! Takes a task from an owner who has given it up, or whose lease has ended.

use crate::context::Context;
use crate::store::Fault;
use crate::tasks::model::{self, Phase, StepKind};
use crate::tasks::updates::lifecycle;
use crate::tasks::updates::task_update::Card;
use crate::wording::Reason;

/// Takes the task from its owner and requeues it. A second release escalates it.
pub(crate) fn release(context: &mut Context<'_>, card: &mut Card, why: &str) -> Result<(), Fault> {
    if card.work.phase() == Some(Phase::Combining) {
        return lifecycle::finish_with_list(context, card, why);
    }
    let is_second = !card.work.former.is_empty();
    card.add_step(context, StepKind::Released, why, None)?;
    if is_second {
        let why = context.render(&Reason::ReleasedTwice(why));
        return card.escalate(context, &why);
    }
    if let Some(why) = model::over_limit(&card.work) {
        return card.escalate(context, &why);
    }
    card.work.former = card.work.workers();
    (card.work.owner, card.work.started) = (None, None);
    card.enqueue(context)
}
