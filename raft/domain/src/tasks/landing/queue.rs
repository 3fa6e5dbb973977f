//! The merge queue: the accepted tasks of a target branch land first in, first out.
//!
//! A task is in the queue exactly while its stage is [`Stage::Merging`]. Tasks with a hold are
//! skipped. Only the first other task has a merger, with an epoch and a lease, and the reports on a
//! batch go to that task. Landing moves the head and finishes the tasks in one entry, so nothing
//! lands twice.

use alloc::string::String;

use crate::command::repos::{Check, LandMode, Landing, Report};
use crate::consent::Mover;
use crate::context::{CommandError, Context};
use crate::limits::TASK_URI_BYTES_MAX;
use crate::limits::repos::{MERGE_TIMEOUTS_MAX, QUEUE_MAX, QUEUE_RETURNS_MAX};
use crate::rejection::Rejection;
use crate::repos::{self, Repository, Target};
use crate::store::Read;
use crate::tasks::landing::{batches, holds};
use crate::tasks::model::{Code, Stage, StepKind};
use crate::tasks::queries::routing;
use crate::tasks::scheduling::scheduler;
use crate::tasks::updates::task_update::{Card, code_of};
use crate::tasks::updates::{lifecycle, queue_order};
use crate::wording::RepoText;
use crate::{Rule, tally, texts};

/// Returns the target on which a task has to land before it is done, if there is one.
pub(crate) fn target_to_land_on(
    state: &dyn Read,
    card: &Card,
) -> Result<Option<Target>, CommandError> {
    let has_changes = card.work.code.as_ref().is_some_and(Code::has_changes);
    let Some(repo) = card.work.repo().filter(|_| has_changes) else { return Ok(None) };
    let repo = repos::repository(state, repo)?.unwrap_or_default();
    if repo.target.as_ref().is_none_or(|own| own.settings.land == LandMode::Branch) {
        return Ok(None);
    }
    let branch = card.work.branch();
    Ok(Some(repo.target_for(branch).ok_or_else(|| repo.no_target(branch))?))
}

/// Moves an accepted task to the end of the queue, with a text for its history.
pub(crate) fn enqueue(
    context: &mut Context<'_>,
    card: &mut Card,
    target: &Target,
    approval: String,
    text: &str,
) -> Result<(), CommandError> {
    if target.queue.len() >= QUEUE_MAX {
        let what = "queue: has 1,000 tasks, which is the limit; wait until some have landed";
        return Err(Rejection::full(what).into());
    }
    card.enter(Stage::Merging, context.now.tick);
    let code = code_of(card)?;
    (code.approval, code.merge_timeouts) = (Some(approval), 0);
    card.add_step(context, StepKind::Queued, text, None)?;
    if context.has(Rule::TasksLandAsChanges) {
        holds::hold_for_dependency(context, card)?;
    }
    Ok(())
}

/// Takes the merge from its machine. The task keeps its place in the queue.
fn replace_merger(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), CommandError> {
    let repo = repos::existing(context.state, &code_of(card)?.repo)?;
    let candidates = routing::mergers(context.state, &repo, &card.work)?;
    queue_order::choose_merger(card, &candidates, context.now.tick);
    Ok(card.add_step(context, StepKind::Interrupted, why, None)?)
}

/// Handles the end of a merger's lease.
pub(crate) fn expire(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
    let code = code_of(card)?;
    code.merge_timeouts = code.merge_timeouts.saturating_add(1);
    if code.merge_timeouts > MERGE_TIMEOUTS_MAX {
        let why = context.render(&RepoText::MergeTimedOutTooOften);
        return Ok(card.escalate(context, &why)?);
    }
    let why = context.render(&RepoText::MergeTimedOut);
    replace_merger(context, card, &why)
}

/// Returns the repository and target of a task, or the refusal if this machine does not merge it.
pub(crate) fn merged_here(
    context: &Context<'_>,
    card: &Card,
) -> Result<(Repository, Target), CommandError> {
    let code = card.work.code.as_ref().filter(|code| code.merger == Some(context.node));
    let code = code.ok_or_else(|| card.conflict("this machine does not merge it"))?;
    let repo = repos::existing(context.state, &code.repo)?;
    let target = repo.target_for(card.work.branch()).unwrap_or_default();
    Ok((repo, target))
}

/// Applies a report from the merger that concerns only the first task.
pub(crate) fn report(
    context: &mut Context<'_>,
    card: &mut Card,
    report: &Report,
) -> Result<(), CommandError> {
    let (_, Target { branch, settings, .. }) = merged_here(context, card)?;
    match report {
        Report::Landed { landing, check } => {
            let text = land(context, card, (&branch, settings.land), landing, check.as_ref())?;
            card.add_check_step(context, StepKind::Landed, &text, check.as_ref())?;
            let approval = code_of(card)?.approval.take().unwrap_or_default();
            tally::count(context.state, "tasks_landed")?;
            Ok(lifecycle::finish(context, card, approval)?)
        }
        Report::Conflict { head, files } => {
            repos::check_commit("head", head)?;
            let text = context.render(&RepoText::Conflict { branch: &branch, head, files });
            card.add_step(context, StepKind::Conflicted, &text, None)?;
            send_back(context, card)
        }
        Report::MergeCheckFailed { head, check } => {
            repos::check_commit("head", head)?;
            repos::check_commit("check", &check.commit)?;
            let text = context.render(&RepoText::MergeCheckFailed { branch: &branch, head, check });
            card.add_check_step(context, StepKind::CheckFailed, &text, Some(check))?;
            send_back(context, card)
        }
        Report::Blocked { why } => {
            code_of(card)?.blocked.clone_from(why);
            lifecycle::renew(card, context.now.tick);
            Ok(())
        }
        Report::Interrupted { why } => replace_merger(context, card, why),
        Report::NeedsPerson { why } => Ok(card.escalate(context, why)?),
        Report::Prepared { .. }
        | Report::Checkpoint(_)
        | Report::Submitted(_)
        | Report::Checked { .. }
        | Report::Passed(_)
        | Report::Publishing { .. }
        | Report::Decided { .. }
        | Report::FollowedUp { .. }
        | Report::NotCommitted { .. } => Err(card.conflict("no agent works on it").into()),
    }
}

/// Moves the head or records the pull request, and returns the text for the task's history.
fn land(
    context: &mut Context<'_>,
    card: &mut Card,
    (branch, mode): (&str, LandMode),
    landing: &Landing,
    check: Option<&Check>,
) -> Result<String, CommandError> {
    batches::check_passed(check)?;
    let movers = [Mover::Task(card.task.id), Mover::Merger(context.node)];
    let code = code_of(card)?;
    // Only a task that was approved before state version 15 can have pushed without logging it.
    if mode == LandMode::Push
        && code.approved.is_some()
        && matches!(landing, Landing::Head { from, to } if to.commit != *from)
    {
        return Err(card.conflict("it lands only once origin has accepted its push").into());
    }
    match (landing, mode == LandMode::PullRequest) {
        // A result that the head already contains needs no pull request.
        (Landing::Head { from, to }, is_pull_request) if !is_pull_request || to.commit == *from => {
            repos::move_head(context, &code.repo, Some(branch), from, to, &movers)?;
            code.landed = Some(to.commit.clone());
            Ok(context.render(&RepoText::Landed { branch, commit: &to.commit }))
        }
        (Landing::PullRequest { url }, true) => {
            texts::check_line("url", url, TASK_URI_BYTES_MAX)?;
            code.pull_request = Some(url.clone());
            Ok(context.render(&RepoText::PullRequest { url }))
        }
        (Landing::Head { .. } | Landing::PullRequest { .. }, _) => {
            Err(batches::other_mode(branch).into())
        }
    }
}

/// Returns a task to its owner, who has to merge the head, or else asks a person.
pub(crate) fn send_back(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
    let code = code_of(card)?;
    code.must_merge_head = true;
    code.queue_returns = code.queue_returns.saturating_add(1);
    if code.queue_returns <= QUEUE_RETURNS_MAX {
        return Ok(scheduler::give_back(context, card)?);
    }
    code.queue_returns = 0;
    let why = context.render(&RepoText::ReturnedTooOften);
    Ok(card.escalate(context, &why)?)
}
