//! The merge queue: the accepted tasks of a target branch land first in, first out.
//!
//! A task is in the queue exactly while its stage is [`Stage::Merging`]. Tasks with a hold are
//! skipped. Only the first other task has a merger, with an epoch and a lease, and the reports on a
//! batch go to that task. Landing moves the head and finishes the tasks in one entry, so nothing
//! lands twice.

use alloc::string::String;

use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Read;
use crate::kernel::wording::Text as _;
use crate::protocol::command::repos::{LandMode, Report};
use crate::protocol::limits::repos::{MERGE_TIMEOUTS_MAX, QUEUE_MAX, QUEUE_RETURNS_MAX};
use crate::protocol::rejection::Rejection;
use crate::work::repos::{self, Repository, Target};
use crate::work::tasks::landing::holds;
use crate::work::tasks::model::{CodeChange, Stage, StepKind};
use crate::work::tasks::queries::routing;
use crate::work::tasks::scheduling::scheduler;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::{lifecycle, queue_order};
use crate::work::wording::{ChangeText, RepoText};

/// Returns the target on which a task has to land before it is done, if there is one.
pub(crate) fn target_to_land_on(
    state: &dyn Read,
    update: &TaskUpdate,
) -> Result<Option<Target>, CommandError> {
    let has_changes = update.workflow.code.as_ref().is_some_and(CodeChange::has_changes);
    if !has_changes {
        return Ok(None);
    }
    let Some(repo) = update.workflow.repo() else { return Ok(None) };
    let repo = repos::repository(state, repo)?.unwrap_or_default();
    if repo.target.as_ref().is_none_or(|own| own.settings.land == LandMode::Branch) {
        return Ok(None);
    }
    let branch = update.workflow.branch();
    Ok(Some(repo.target_for(branch).ok_or_else(|| repo.no_target(branch))?))
}

/// Checks that a target's queue can take another task.
pub(crate) fn check_room(target: &Target) -> Result<(), Rejection> {
    if target.queue.len() >= QUEUE_MAX {
        let what = "queue: has 1,000 tasks, which is the limit; wait until some have landed";
        return Err(Rejection::full(what));
    }
    Ok(())
}

/// Moves an accepted task to the end of the queue, with a text for its history.
pub(crate) fn enqueue(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    target: &Target,
    approval: String,
    text: &str,
) -> Result<(), CommandError> {
    check_room(target)?;
    update.enter(Stage::Merging);
    let code = code_of(update)?;
    code.approval_reason = Some(approval);
    code.merge_timeouts = 0;
    update.add_step(context, StepKind::Queued, text, None)?;
    holds::hold_for_dependency(context, update)?;
    Ok(())
}

/// Queues a task with the approval that it has. It stays as it is if it cannot be queued now.
pub(super) fn enqueue_approved(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    let code = code_of(update)?;
    let approved = code.approved.clone();
    let repo = repos::existing(context.state, &code.repo)?;
    let target = repo.target_for(update.workflow.branch()).filter(|it| check_room(it).is_ok());
    let Some((approved, target)) = approved.zip(target) else { return Ok(()) };

    let text = ChangeText::StillApproved { branch: &target.branch, by: &approved.by }.render();
    enqueue(context, update, &target, approved.reason, &text)
}

/// Takes the merge from its machine. The task keeps its place in the queue.
fn replace_merger(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), CommandError> {
    let repo = repos::existing(context.state, &code_of(update)?.repo)?;
    let candidates = routing::mergers(context.state, &repo, &update.workflow)?;
    queue_order::choose_merger(update, &candidates, context.now.tick);
    Ok(update.add_step(context, StepKind::Interrupted, why, None)?)
}

/// Handles the end of a merger's lease.
pub(crate) fn expire(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    let code = code_of(update)?;
    code.merge_timeouts = code.merge_timeouts.saturating_add(1);
    if code.merge_timeouts > MERGE_TIMEOUTS_MAX {
        let why = RepoText::MergeTimedOutTooOften.render();
        return Ok(update.escalate(context, &why)?);
    }
    let why = RepoText::MergeTimedOut.render();
    replace_merger(context, update, &why)
}

/// Returns the repository and target of a task, or the refusal if this machine does not merge it.
pub(super) fn merged_here(
    context: &Context<'_>,
    update: &TaskUpdate,
) -> Result<(Repository, Target), CommandError> {
    let code = update.workflow.code.as_ref().filter(|code| code.merger == Some(context.node));
    let code = code.ok_or_else(|| update.conflict("this machine does not merge it"))?;
    let repo = repos::existing(context.state, &code.repo)?;
    let target = repo.target_for(update.workflow.branch()).unwrap_or_default();
    Ok((repo, target))
}

/// Applies a report from the merger that concerns only the first task.
pub(crate) fn report(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    report: &Report,
) -> Result<(), CommandError> {
    merged_here(context, update)?;
    match report {
        Report::Blocked { why } => {
            code_of(update)?.blocked.clone_from(why);
            lifecycle::renew(update, context.now.tick);
            Ok(())
        }
        Report::Interrupted { why } => replace_merger(context, update, why),
        Report::NeedsPerson { why } => Ok(update.escalate(context, why)?),
        Report::Prepared { .. }
        | Report::Checkpoint(_)
        | Report::Submitted(_)
        | Report::Checked { .. }
        | Report::Passed(_)
        | Report::Publishing { .. }
        | Report::Decided { .. }
        | Report::FollowedUp { .. }
        | Report::AwaitsAnswer { .. }
        | Report::NotCommitted { .. } => Err(update.conflict("no agent works on it").into()),
    }
}

/// Returns a task to its owner, who has to merge the head, or else asks a person.
pub(super) fn send_back(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    let code = code_of(update)?;
    code.must_merge_head = true;
    code.queue_returns = code.queue_returns.saturating_add(1);
    if code.queue_returns <= QUEUE_RETURNS_MAX {
        return Ok(scheduler::give_back(context, update)?);
    }
    code.queue_returns = 0;
    let why = RepoText::ReturnedTooOften.render();
    Ok(update.escalate(context, &why)?)
}
