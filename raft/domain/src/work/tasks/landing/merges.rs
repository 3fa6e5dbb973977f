//! The merge of a task's pull request, which always finishes the task.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CommitId, TaskId};

use crate::kernel::context::{CommandError, Context};
use crate::protocol::problem::Cause;
use crate::protocol::reply::Reply;
use crate::work::repos::{self, Target};
use crate::work::tasks::landing::leftovers::Leftover;
use crate::work::tasks::landing::pull_requests::{is_all_proposed, pull};
use crate::work::tasks::landing::{batches, queue};
use crate::work::tasks::model::{PullRequestState, Stage};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::updates::task_update::TaskUpdate;

/// Records that a pull request was merged, as `commit` if the forge names one. `own` is the
/// repository's own target.
pub(crate) fn record(
    context: &mut Context<'_>,
    mut update: TaskUpdate,
    own: &Target,
    commit: Option<&CommitId>,
) -> Result<Reply, CommandError> {
    let pull = pull(&mut update)?;
    let commit = commit.unwrap_or(&pull.tip.commit).clone();
    repos::check_commit("commit", &commit)?;
    pull.state = PullRequestState::Merged;
    pull.seen = Vec::new();
    pull.status = None;
    pull.unposted.clear();
    if pull.problem.take().is_some() {
        pull.problem_index = Some(context.index);
    }

    let task = update.task.id;
    let stage = update.workflow.stage;
    let branch = String::from(update.workflow.branch().unwrap_or(&own.branch));
    let is_published = stage == Stage::Done || is_all_proposed(&update.workflow);

    let leftover = if is_published { None } else { Some(Leftover::take(context, &mut update)?) };
    batches::record(context, &mut update, &branch, &commit, None)?;
    let offer = leftover.map(|it| it.settle(context, &mut update)).transpose()?.flatten();
    let reply = update.save(context)?;
    if let Some(offer) = offer {
        offer.make(context)?;
    }
    if stage == Stage::Cancelled {
        resume_dependents(context, task)?;
    }
    Ok(reply)
}

/// Resumes the tasks that need a person only because a task was cancelled, which has now landed.
pub(super) fn resume_dependents(
    context: &mut Context<'_>,
    task: TaskId,
) -> Result<(), CommandError> {
    for id in lookup::dependents(context.state, task)? {
        let work = lookup::work_of(context.state, id)?.unwrap_or_default();
        let cause = work.attention_reason.and_then(|it| it.cause());
        if work.stage != Stage::Escalated || cause != Some(Cause::DependencyCancelled { task }) {
            continue;
        }

        let mut update = TaskUpdate::load(context, id)?;
        if update.workflow.can_be_requeued() {
            queue::enqueue_approved(context, &mut update)?;
        } else {
            update.enqueue(context)?;
        }
        update.save(context)?;
    }
    Ok(())
}
