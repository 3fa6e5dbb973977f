//! Reports from the machine that runs a task's agent in a repository: its workspace, its
//! checkpoints, and its checked result.

use nexus_ids::{Epoch, RepoId, TaskId};

use crate::kernel::context::{CommandError, Context};
use crate::kernel::wording::Text as _;
use crate::protocol::command::repos::{Checkpoint, Report, Stored, Submission};
use crate::protocol::problem::Cause;
use crate::protocol::reply::Reply;
use crate::work::pauses::Work;
use crate::work::tasks::landing::{batches, commits, holds, queue, result_checks};
use crate::work::tasks::model::{Action, Hold, Outcome, Stage, StepDetail, StepKind, Used};
use crate::work::tasks::review::submissions;
use crate::work::tasks::scheduling::{failover, peer_waits};
use crate::work::tasks::updates::task_update::{self, TaskUpdate, code_of};
use crate::work::tasks::updates::{lifecycle, notifications, timers};
use crate::work::tasks::validation::settings;
use crate::work::wording::RepoText;
use crate::work::{consent, repos};

/// Applies a report from a task's worker, checker or merger.
pub(crate) fn report(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Epoch,
    used: Used,
    report: &Report,
) -> Result<Reply, CommandError> {
    let mut update = TaskUpdate::load(context, task)?;
    task_update::check_epoch(&update, epoch)?;
    if let Report::FollowedUp { text } = report {
        follow_up(context, &mut update, text)?;
        return update.save(context);
    }
    if let Report::Passed(batch) = report {
        return batches::passed(context, update, batch);
    }
    if let Report::Publishing { task, result, branch } = report {
        return batches::publishing(context, &update, *task, result, branch.as_deref());
    }
    if let Report::Decided { task, result, onto, verdict } = report {
        return batches::decided(context, update, *task, result, onto, verdict);
    }
    if let Report::Checked { check: Some(check) } = report
        && check.passed()
        && matches!(update.workflow.hold(), Some(Hold::RedBase(base)) if *base == check.commit)
    {
        let repo = repos::existing(context.state, &code_of(&mut update)?.repo)?;
        repos::check_holder(&repo, context.node)?;
        holds::resume(context, &mut update)?;
        return update.save(context);
    }
    if update.workflow.stage == Stage::Merging {
        queue::report(context, &mut update, report)?;
        return update.save(context);
    }
    if update.workflow.awaits_check() {
        result_checks::report(context, &mut update, report)?;
        return update.save(context);
    }
    update.check_stage(Action::Renew, "nobody is working on it")?;
    if update.workflow.started.as_ref().is_none_or(|started| started.node != context.node) {
        return Err(update.conflict("its agent is not on this machine").into());
    }
    update.workflow.count(used);
    from_worker(context, &mut update, report)?;
    if used.tokens.is_some() {
        update.workflow.close_count(epoch, used);
    }
    update.save(context)
}

fn from_worker(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    report: &Report,
) -> Result<(), CommandError> {
    if matches!(report, Report::Checkpoint(_) | Report::Submitted(_)) {
        consent::record_work(context, &mut update.workflow, context.node);
    }
    match report {
        Report::Prepared { repo, base, notes } => {
            if prepare(context, update, repo, base)? || !notes.is_empty() {
                let text = RepoText::Prepared { base: &base.commit, notes }.render();
                update.add_step(context, StepKind::Prepared, &text, None)?;
            }
            lifecycle::renew(update, context.now.tick);
        }
        Report::Checkpoint(checkpoint) => save_checkpoint(context, update, checkpoint)?,
        Report::Submitted(submission) => submit(context, update, submission)?,
        Report::NotCommitted { why } => {
            let detail = (why.cause() == Some(Cause::Hook)).then_some(StepDetail::HookRefusal);
            update.add_detailed_step(context, StepKind::Refused, detail, why)?;
            result_checks::try_again(context, update)?;
        }
        Report::Blocked { why } => {
            if let Some(code) = &mut update.workflow.code {
                code.blocked.clone_from(why);
            }
            lifecycle::renew(update, context.now.tick);
        }
        Report::Interrupted { why } => {
            failover::interrupt(context, update, why.clone())?;
            // A paused task prefers its machine, which also has its ignored files.
            let is_paused = Work::Task(&update.workflow).is_paused(context.state)?;
            if let Some(code) = &mut update.workflow.code {
                code.is_handed_over = !is_paused;
            }
        }
        Report::AwaitsAnswer { text } => peer_waits::begin(context, update, text)?,
        Report::NeedsPerson { why } => update.escalate(context, why)?,
        Report::Passed(_) | Report::Publishing { .. } | Report::Decided { .. } => {
            return Err(update.conflict("it is not in the merge queue").into());
        }
        Report::Checked { .. } => return Err(update.conflict("it waits for no check").into()),
        Report::FollowedUp { text } => follow_up(context, update, text)?,
    }
    Ok(())
}

/// Returns a task to the machine in whose workspace the work has resumed. An approval ends.
fn follow_up(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
) -> Result<(), CommandError> {
    if !matches!(update.workflow.stage, Stage::Review | Stage::Merging | Stage::Escalated)
        && update.workflow.hold().is_none()
    {
        return Err(update.conflict("it takes no follow-up now").into());
    }
    if update.workflow.breakdown.is_some() {
        return Err(update.conflict("its agent only plans, so reply to the task instead").into());
    }
    let is_here = update.workflow.started.as_ref().is_some_and(|it| it.node == context.node);
    if !is_here || update.workflow.repo().is_none() {
        return Err(update.conflict("its workspace is not on this machine").into());
    }
    notifications::send_pending_comments(context, update)?;
    update.add_detailed_step(context, StepKind::Returned, Some(StepDetail::FollowUp), text)?;
    update.workflow.check_failures = 0;
    update.workflow.withdraw_approval();
    consent::record_instructions(context, &mut update.workflow)?;
    update.begin(context)?;
    code_of(update)?.is_follow_up = true;
    // The machine may have stopped being a worker during the review.
    Ok(timers::schedule_failover(context)?)
}

/// Records the base of a task's workspace, and returns whether that has changed.
fn prepare(
    context: &Context<'_>,
    update: &mut TaskUpdate,
    repo: &RepoId,
    base: &Stored,
) -> Result<bool, CommandError> {
    if update.workflow.repo().is_some_and(|own| own != repo) {
        return Err(update.conflict("it belongs to another repository").into());
    }
    let code = code_of(update)?;
    commits::check_stored(context.state, code, base)?;
    let is_new = code.base.as_ref().is_none_or(|known| known.commit != base.commit);
    if is_new {
        // A result means nothing against another base.
        code.base = Some(base.clone());
        code.result = None;
    }
    code.blocked = None;
    Ok(is_new)
}

fn save_checkpoint(
    context: &Context<'_>,
    update: &mut TaskUpdate,
    checkpoint: &Checkpoint,
) -> Result<(), CommandError> {
    checkpoint.session.as_deref().map_or(Ok(()), |it| repos::check_commit("session", it))?;
    let code = code_of(update)?;
    commits::check_stored(context.state, code, &checkpoint.files)?;
    code.is_checkpoint_newer |=
        code.checkpoint.as_ref().is_none_or(|old| old.files.commit != checkpoint.files.commit);
    code.checkpoint = Some(checkpoint.clone());
    code.checkpoint_at = Some(context.now.at);
    lifecycle::renew(update, context.now.tick);
    Ok(())
}

/// Records a result. It goes to review if its check has passed, and otherwise back to the agent.
fn submit(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    submission: &Submission,
) -> Result<(), CommandError> {
    let Submission { base, result, check, text, evidence, remarks, change } = submission;
    change.as_ref().map_or(Ok(()), settings::check_change)?;
    repos::check_commit("base", base)?;
    check.as_ref().map_or(Ok(()), |check| repos::check_commit("check", &check.commit))?;
    let known_failure = result_checks::known_failure(context.state, update, submission)?;
    let code = code_of(update)?;
    commits::check_stored(context.state, code, result)?;
    code.set_result(base, result);
    code.remarks.clone_from(remarks);
    // A question or an answer keeps the stored message for the next result.
    let is_result = remarks.as_ref().is_none_or(|remarks| remarks.outcome == Outcome::Result);
    if change.is_some() || (is_result && code.has_changes()) {
        code.change.clone_from(change);
    }
    if let Some(check) = check.as_ref().filter(|check| !check.passed()) {
        let answer = result_checks::with_summary(text, &evidence.output);
        return result_checks::fail_turn(context, update, check, &answer);
    }
    update.workflow.check_failures = 0;
    if let Some(owner) = &update.workflow.owner {
        update.by.clone_from(owner);
    }
    submissions::submit(context, update, text, evidence, check.as_ref())?;
    if let Some(check) = known_failure
        && update.workflow.stage == Stage::Review
    {
        result_checks::add_to_submission(context.state, update.task.id, &check)?;
    }
    Ok(())
}
