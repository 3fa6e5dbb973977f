//! The first review: a repository's read-only profile reviews a submission before its approver is
//! asked.
//!
//! The task is in review meanwhile, so a person can decide at any time. The profile can send the
//! task back twice, and never approves it. Every other outcome, including a failure and a timeout,
//! adds a step to the history and asks the approver.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{Epoch, TaskId};

use crate::conversation::{chat, profiles, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::kernel::tally;
use crate::protocol::command::board::Comment;
use crate::protocol::command::profiles::{FirstReview, Verdict};
use crate::protocol::limits::{profiles as limits, team};
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::tasks::model::{self, CodeChange, Step, StepKind, Workflow};
use crate::work::tasks::queries::{briefs, lookup, reviewers};
use crate::work::tasks::scheduling::scheduler;
use crate::work::tasks::updates::task_update::{self, TaskUpdate};
use crate::work::tasks::updates::{review_requests, text_parts};
use crate::work::tasks::validation::settings;
use crate::work::{consent, repos};

/// Requests the first review of a task that was just submitted. Returns `false` if there is none.
pub(super) fn request(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<bool, Fault> {
    let has_changes = update.workflow.code.as_ref().is_some_and(CodeChange::has_changes);
    if !has_changes {
        return Ok(false);
    }
    let Some(repo) = update.workflow.repo() else { return Ok(false) };
    let target = repos::repository(context.state, repo)?.and_then(|repo| repo.target);
    let target = target.unwrap_or_default();
    let Some(name) = target.reviewer else { return Ok(false) };
    update.workflow.reviewer_chosen_on = target.reviewer_chosen_on;
    update.workflow.first_reviewer = Some(name.clone());
    let why = if !update.workflow.is_confirmed {
        "workers start agents only for tasks that a person has added or confirmed"
    } else if tokens::token_of(&update.by).is_some() {
        "it was submitted with an agent token, which cannot start agents"
    } else if reviewers::first_review_machine(context.state, &update.workflow)?.is_none() {
        let work = &update.workflow;
        let mut without_choice = work.clone();
        without_choice.reviewer_chosen_on.clear();
        let without_reviewer = Workflow { first_reviewer: None, ..work.clone() };
        if reviewers::choose_machine(context.state, work, &without_choice)?.is_some() {
            "an untrusted machine chose the reviewer; accept it with `nexus repo add --reviewer` \
             on a worker"
        } else if reviewers::choose_machine(context.state, work, &without_reviewer)?.is_some() {
            "an untrusted machine changed the profile; accept it with `nexus access \
             trust-profile` on a worker"
        } else {
            "no worker that has its agent is available"
        }
    } else {
        update.workflow.until_tick = Some(context.now.tick.saturating_add(limits::REVIEW_TICKS));
        return Ok(true);
    };
    update.workflow.first_reviewer = None;
    record_failure(context, update, &name, why)?;
    Ok(false)
}

/// Applies the result of a first review.
pub(crate) fn report_first_review(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Epoch,
    result: &FirstReview,
) -> Result<Reply, CommandError> {
    let mut update = TaskUpdate::load(context, task)?;
    task_update::check_epoch(&update, epoch)?;
    let is_here =
        reviewers::first_review_machine(context.state, &update.workflow)? == Some(context.node);
    let name = match &update.workflow.first_reviewer {
        Some(name) if is_here => name.clone(),
        Some(_) | None => {
            return Err(update.conflict("it waits for no first review by this machine").into());
        }
    };
    let (comments, text) = divide(context, task, result)?;
    let text = text_parts::keep(context.state, task, text, team::NOTE_CHARS_MAX)?;
    if result.verdict == Verdict::Failed {
        record_failure(context, &mut update, &name, &text)?;
        ask_approver(context, &mut update)?;
        return update.save(context);
    }
    update.by = profiles::id_of(&name);
    let has_comments = !comments.is_empty();
    for comment in comments {
        let step = update.step(context, StepKind::Commented, &comment.text)?;
        let step = Step { file: comment.file.clone(), line: comment.line, ..step };
        update.push_step(context.state, &step)?;
    }
    if result.verdict == Verdict::ChangesRequested && text.is_empty() && !has_comments {
        record_failure(context, &mut update, &name, "it requested changes without naming any")?;
        ask_approver(context, &mut update)?;
        return update.save(context);
    }
    if has_comments || result.verdict == Verdict::ChangesRequested {
        consent::record_work(context, &mut update.workflow, context.node);
    }
    let returns = update.workflow.first_review_returns;
    let may_return =
        returns < limits::REVIEW_RETURNS_MAX && model::over_limit(&update.workflow).is_none();
    if result.verdict == Verdict::ChangesRequested && may_return {
        update.workflow.first_review_returns = returns.saturating_add(1);
        tally::count(context.state, "tasks_returned")?;
        let text = if text.is_empty() { "see the comments" } else { text.as_str() };
        update.add_step(context, StepKind::Returned, text, None)?;
        update.workflow.withdraw_approval();
        scheduler::give_back(context, &mut update)?;
        return update.save(context);
    }
    let conclusion = if result.verdict == Verdict::Passed {
        "No objections."
    } else {
        "Recommends changes, but may not send the task back."
    };
    update.add_step(
        context,
        StepKind::Reviewed,
        format!("{conclusion} {text}").trim_end(),
        None,
    )?;
    ask_approver(context, &mut update)?;
    update.save(context)
}

/// Handles the deadline of a first review.
pub(crate) fn expire(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    let name = update.workflow.first_reviewer.clone().unwrap_or_default();
    record_failure(context, update, &name, "it did not finish within 20 minutes")?;
    ask_approver(context, update)
}

/// Returns the valid comments for which the history has room, and the summary with all others.
fn divide<'a>(
    context: &Context<'_>,
    task: TaskId,
    review: &'a FirstReview,
) -> Result<(Vec<&'a Comment>, String), Fault> {
    let room = briefs::comments_left(context.state, task)?.min(limits::REVIEW_COMMENTS_MAX);
    let mut comments = Vec::new();
    let mut summary = review.text.clone();
    for comment in &review.comments {
        if comments.len() < room && settings::check_comment(comment).is_ok() {
            comments.push(comment);
        } else if !comment.text.chars().all(texts::is_blank) {
            let line = comment.line.map(|line| format!(":{line}")).unwrap_or_default();
            let place = comment.file.as_ref().map(|file| format!("{file}{line}: "));
            summary.push_str(&format!("\n{}{}", place.unwrap_or_default(), comment.text));
        }
    }
    Ok((comments, summary.trim_matches(texts::is_blank).into()))
}

fn record_failure(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    name: &str,
    why: &str,
) -> Result<(), Fault> {
    let text = format!("No first review: {}.", why.trim_end_matches('.'));
    let step = update.step(context, StepKind::Reviewed, &text)?;
    update.push_step(context.state, &Step { by: profiles::id_of(name), ..step })
}

/// Ends the first review, and does what a submission without one does at once.
fn ask_approver(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    let work = &mut update.workflow;
    work.first_reviewer = None;
    work.until_tick = None;
    work.is_deadline_extended = false;
    update.by = work.owner.clone().unwrap_or_else(|| chat::CLUSTER.into());
    let submission = lookup::last_submission(context.state, update.task.id)?;
    let (text, evidence, check) =
        submission.map(|step| (step.text, step.evidence, step.check)).unwrap_or_default();
    review_requests::ask_approver(
        context,
        update,
        &text,
        &evidence.unwrap_or_default(),
        check.as_ref(),
    )
}
