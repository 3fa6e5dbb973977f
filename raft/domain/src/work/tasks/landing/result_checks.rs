//! The check of a task's result. A worker checks its agent's result before it submits it. A result
//! that a person or open agent has pushed is checked during its review. Either failure goes back to
//! the task's owner.

use alloc::format;
use alloc::string::String;

use nexus_ids::{CommitId, TaskId};

use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::board::Evidence;
use crate::protocol::command::repos::{Check, Report, Submission};
use crate::protocol::limits::repos::CHECK_FAILURES_MAX;
use crate::protocol::rejection::Rejection;
use crate::work::repos;
use crate::work::tasks::landing::holds;
use crate::work::tasks::model::{self, Commits, Stage, Step, StepKind, Workflow};
use crate::work::tasks::queries::{lookup, reviewers};
use crate::work::tasks::scheduling::scheduler;
use crate::work::tasks::tables;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::wording::{ChangeText, RepoText};

/// Requests the check of a result that is being submitted, unless a worker has made it.
pub(crate) fn request(work: &mut Workflow) {
    if work.started.is_none()
        && let Some(code) = work.code.as_mut().filter(|it| !it.is_offered && it.has_changes())
    {
        code.is_check_pending = true;
    }
}

/// Applies a report on a task that awaits its check.
pub(crate) fn report(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    report: &Report,
) -> Result<(), CommandError> {
    if reviewers::checker(context.state, &update.workflow)? != Some(context.node) {
        return Err(update.conflict("this machine does not check it").into());
    }
    if let Report::Blocked { why } = report {
        code_of(update)?.blocked.clone_from(why);
        return Ok(());
    }
    let Report::Checked { check } = report else {
        return Err(update.conflict("nobody is working on it").into());
    };
    let code = code_of(update)?;
    code.is_check_pending = false;
    code.blocked = None;
    let Some(check) = check else { return Ok(()) };
    if code.result.as_ref().is_none_or(|result| result.commit != check.commit) {
        return Err(Rejection::invalid("check", "must be of the task's result").into());
    }
    if !check.passed() {
        return fail(context, update, check);
    }
    update.workflow.check_failures = 0;
    Ok(add_to_submission(context.state, update.task.id, check)?)
}

/// Returns the failed check of a task's previous result, if an unchecked submission has the same
/// files. Partial work is not checked, which must not hide that failure.
pub(crate) fn known_failure(
    state: &dyn Read,
    update: &TaskUpdate,
    submission: &Submission,
) -> Result<Option<Check>, Fault> {
    let Some(code) = &update.workflow.code else { return Ok(None) };
    let Some(Commits { base, result }) = code.commits() else { return Ok(None) };
    let changes = code.change.as_ref().zip(submission.change.as_ref());
    let is_same = result == submission.result.commit
        || (base == submission.base && changes.is_some_and(|(old, new)| old.id == new.id));
    if submission.check.is_some() || !is_same {
        return Ok(None);
    }
    let last = lookup::last_check(state, update.task.id)?;
    let failed = last.filter(|check| !check.passed() && check.commit == result);
    Ok(failed.map(|check| Check { commit: submission.result.commit.clone(), ..check }))
}

/// Stores a check with the latest submission, where a worker's check is too.
pub(crate) fn add_to_submission(
    state: &mut dyn Store,
    task: TaskId,
    check: &Check,
) -> Result<(), Fault> {
    let range = tables::STEPS.prefix_range::<TaskId>(task);
    let latest = tables::STEPS
        .rows(&*state, range, Direction::Reverse)
        .find(|row| !row.as_ref().is_ok_and(|(_, step)| step.kind != StepKind::Submitted))
        .transpose()?;
    let Some(((_, number), mut step)) = latest else { return Ok(()) };
    step.check = Some(check.clone());
    tables::STEPS.put(state, (task, number), &step)
}

/// Like [`fail`], for a worker's turn. The step of the check also keeps the agent's answer.
pub(crate) fn fail_turn(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    check: &Check,
    answer: &str,
) -> Result<(), CommandError> {
    let key = (update.task.id, update.workflow.steps.saturating_add(1));
    fail(context, update, check)?;
    let step = tables::STEPS.require(context.state, key)?;
    Ok(tables::STEPS.put(context.state, key, &Step { evidence: as_evidence(answer), ..step })?)
}

/// Joins a submission's summary and its answer, for a step that is no submission and has one place
/// for both.
pub(crate) fn with_summary(summary: &str, answer: &str) -> String {
    if summary.trim().is_empty() || summary == answer {
        answer.into()
    } else if answer.is_empty() {
        summary.into()
    } else {
        format!("{summary}\n\n{answer}")
    }
}

/// Returns an answer in the form in which steps keep it; `None` if it is empty.
fn as_evidence(answer: &str) -> Option<Evidence> {
    (!answer.trim().is_empty()).then(|| Evidence { output: answer.into(), ..Evidence::default() })
}

/// Records a failed check, and returns the task to its owner.
fn fail(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    check: &Check,
) -> Result<(), CommandError> {
    tally::count(context.state, "checks_failed")?;
    if let Some(base) = check.red_base.as_ref()
        && update.workflow.repo().is_some()
    {
        return fail_on_red_base(context, update, check, base);
    }
    let why = RepoText::CheckFailed { check }.render();
    update.add_check_step(context, StepKind::CheckFailed, &why, Some(check))?;
    try_again(context, update)
}

/// Records a check that fails on the base too, without counting it. The owner is told once, since
/// the task may be the fix. After that the task waits.
pub(super) fn fail_on_red_base(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    check: &Check,
    base: &CommitId,
) -> Result<(), CommandError> {
    repos::check_commit("red_base", base)?;
    let tracking = code_of(update)?.landing_notes.get_or_insert_default();
    let was_told = core::mem::replace(&mut tracking.knows_red_base, true);
    let text = if was_told {
        ChangeText::StillRedBase { check, base }.render()
    } else {
        ChangeText::RedBase { check, base }.render()
    };
    update.add_check_step(context, StepKind::CheckFailed, &text, Some(check))?;
    if was_told && update.workflow.stage == Stage::Review {
        // No worker updates the base of a pushed result, so the merge queue's check decides.
        Ok(add_to_submission(context.state, update.task.id, check)?)
    } else if was_told {
        holds::hold_on_red_base(context, update, base)
    } else if update.workflow.stage == Stage::Merging {
        code_of(update)?.must_merge_head = true;
        Ok(scheduler::give_back(context, update)?)
    } else {
        next_turn(context, update)
    }
}

/// Gives the owner another turn after a failed check or commit, or else asks a person.
pub(crate) fn try_again(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    let failures = update.workflow.check_failures.saturating_add(1);
    update.workflow.check_failures = failures;
    if failures > CHECK_FAILURES_MAX {
        update.workflow.check_failures = 0;
        update.record_outcome(context.state, false)?;
        let why = RepoText::CheckFailedTooOften.render();
        return Ok(update.escalate(context, &why)?);
    }
    next_turn(context, update)
}

/// Gives a started agent another turn instead of a review, if a person has commented during its
/// assignment. Only a prompt is sure to reach the agent. Returns whether the review has to wait,
/// in which case the history keeps the agent's answer.
pub(crate) fn deliver_comments(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    answer: &str,
) -> Result<bool, CommandError> {
    if !core::mem::take(&mut update.workflow.has_new_comment) || update.workflow.started.is_none() {
        return Ok(false);
    }
    if let Some(evidence) = as_evidence(answer) {
        let step = update.step(context, StepKind::Superseded, "")?;
        let by = update.workflow.owner.as_ref().unwrap_or(&update.by).clone();
        update.push_step(context.state, &Step { by, evidence: Some(evidence), ..step })?;
    }
    if let Some(code) = &mut update.workflow.code {
        code.remarks = None;
        code.interruption = None;
    }
    next_turn(context, update).map(|()| true)
}

fn next_turn(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), CommandError> {
    if let Some(code) = &mut update.workflow.code {
        code.is_recheck = false;
    }
    match model::over_limit(&update.workflow) {
        Some(why) => update.escalate(context, &why)?,
        None => update.begin(context)?,
    }
    Ok(())
}
