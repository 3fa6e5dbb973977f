//! The choice of a submission's reviewer.

use nexus_ids::CallerId as _;

use crate::conversation::{people, tokens};
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::protocol::command::board::Evidence;
use crate::protocol::command::repos::Check;
use crate::work::tasks::updates::notifications;
use crate::work::tasks::updates::task_update::TaskUpdate;

/// Asks the approver, or else the author, to review the caller's submission.
pub(crate) fn ask_approver(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
    evidence: &Evidence,
    check: Option<&Check>,
) -> Result<(), Fault> {
    let author = Some(&update.task.created_by)
        .filter(|id| id.caller_kind().is_conversation() && **id != update.by);
    let author = author.filter(|id| tokens::token_of(id).is_none());
    update.workflow.reviewer = update.workflow.approver.as_ref().or(author).cloned();
    if let Some(reviewer) = &update.workflow.reviewer
        && !crate::work::senders::can_review(
            context.state,
            &update.task,
            &update.workflow,
            reviewer,
        )?
    {
        // Without a reviewer, the review appears in every person's Inbox.
        update.workflow.reviewer = None;
    }
    if update.workflow.reviewer.as_ref().is_some_and(|id| !people::is_person(id)) {
        update.set_deadline(context.now.tick);
    }
    notifications::notify_submitted(context, update, text, evidence, check)
}
