//! A task's pull request, from its opening until it is merged or closed.
//!
//! The task is done once its pull request is open, and has landed once that is merged.

use nexus_ids::{CommitId, TaskId};

use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::landing::PullRequestNews;
use crate::protocol::command::repos::{Check, Stored};
use crate::protocol::limits::TASK_URI_BYTES_MAX;
use crate::protocol::limits::repos::FEEDBACK_ROUNDS_MAX;
use crate::protocol::problem::Problem;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::repos;
use crate::work::tasks::landing::{batches, feedback, merges, queue};
use crate::work::tasks::model::{
    Outcome, PullRequest, PullRequestState, Stage, StepKind, Workflow,
};
use crate::work::tasks::scheduling::scheduler;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::{lifecycle, notifications};
use crate::work::wording::{ChangeText, RepoText};

/// A pull request, and the commit that the merger has pushed to its branch.
#[derive(Clone, Copy)]
pub(super) struct Pushed<'a> {
    pub(super) url: &'a str,
    pub(super) number: u64,
    pub(super) branch: &'a str,
    pub(super) tip: &'a Stored,
    /// The commit to which the change was applied.
    pub(super) onto: &'a CommitId,
}

/// Finishes a queued task whose change is in a pull request.
pub(super) fn open(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    pushed: Pushed<'_>,
    check: Option<&Check>,
) -> Result<(), CommandError> {
    let Pushed { url, number, branch, tip, onto } = pushed;
    texts::check_line("url", url, TASK_URI_BYTES_MAX)?;
    repos::check_branch(branch)?;
    batches::check_passed(check)?;
    let code = code_of(update)?;
    // Origin has the second copy.
    let repo = repos::existing(context.state, &code.repo)?;
    repos::check_stored(context.state, &repo, tip, &[tip.commit.as_str()])?;
    let known = code.pull.take().filter(|pull| pull.number == number);
    if known.is_none() {
        tally::count(context.state, "tasks_landed")?;
    }
    code.unrecorded_branch.take_if(|name| name.as_str() == branch);
    let mut known = known.unwrap_or_default();
    feedback::record_push(&mut known, code.approved.as_ref(), onto, &tip.commit);
    let branch = branch.into();
    let tip = tip.clone();
    let state = PullRequestState::Open;
    code.pull = Some(PullRequest { number, branch, tip, state, problem: None, ..known });
    code.pull_request = Some(url.into());
    code.landing_notes.get_or_insert_default().proposed = code.commits().map(|it| it.result);
    let reason = code.approval_reason().unwrap_or_default();
    let text = RepoText::PullRequest { url }.render();
    update.add_check_step(context, StepKind::Landed, &text, check)?;
    Ok(lifecycle::finish(context, update, reason)?)
}

/// Applies an observation of a pull request. Repeating one changes nothing, except that each update
/// of its branch adds a step.
pub(crate) fn observe_pull_request(
    context: &mut Context<'_>,
    task: TaskId,
    number: u64,
    news: &PullRequestNews,
) -> Result<Reply, CommandError> {
    let mut update = TaskUpdate::load(context, task)?;
    let repo = repos::existing(context.state, &code_of(&mut update)?.repo)?;
    repos::check_holder(&repo, context.node)?;
    let own = repo.target.as_ref().ok_or_else(|| repo.no_target(None))?;
    let before = pull(&mut update)?.clone();
    if before.number != number {
        return Err(update.conflict("it has another pull request").into());
    }
    match news {
        _ if before.state == PullRequestState::Merged => {}
        PullRequestNews::Merged(commit) => {
            return merges::record(context, update, own, commit.as_ref());
        }
        PullRequestNews::Closed(why) => close(context, &mut update, why)?,
        PullRequestNews::Open(problem) => keep_open(context, &mut update, problem.clone())?,
        PullRequestNews::Status { status, problem } => {
            keep_open(context, &mut update, problem.clone())?;
            pull(&mut update)?.status = Some(status.clone());
        }
        PullRequestNews::Feedback { text, keys } => {
            feedback::begin_round(context, &mut update, text, keys, true)?;
        }
        PullRequestNews::Round { text, keys, is_counted } => {
            feedback::begin_round(context, &mut update, text, keys, *is_counted)?;
        }
        PullRequestNews::Updated { commit, is_rebase } => {
            repos::check_commit("commit", commit)?;
            let branch = update.workflow.branch().unwrap_or(&own.branch);
            let is_rebase = *is_rebase;
            let text = ChangeText::Updated { branch, commit, is_rebase }.render();
            update.add_step(context, StepKind::Commented, &text, None)?;
        }
        PullRequestNews::Posted { step } => {
            pull(&mut update)?.unposted.retain(|it| it.step != *step);
        }
    }
    if pull(&mut update)?.problem != before.problem {
        pull(&mut update)?.problem_index = Some(context.index);
    }
    if update.task.workflow.as_ref() == Some(&update.workflow) {
        return Ok(Reply::Moved { stage: update.workflow.stage, epoch: update.workflow.epoch });
    }
    update.save(context)
}

pub(super) fn pull(update: &mut TaskUpdate) -> Result<&mut PullRequest, Rejection> {
    let refusal = update.conflict("it has no pull request");
    code_of(update)?.pull.as_mut().ok_or(refusal)
}

/// Returns whether the pull request has all of a task's work, and no more work is under way.
pub(super) fn is_all_proposed(work: &Workflow) -> bool {
    let proposed =
        work.code.as_ref().and_then(|code| code.landing_notes.as_ref()?.proposed.as_ref());
    matches!(work.stage, Stage::Escalated | Stage::Cancelled | Stage::Merging)
        && proposed.is_some_and(|result| work.has_only(result))
}

fn close(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), CommandError> {
    let pull = pull(update)?;
    let was_open = pull.state == PullRequestState::Open;
    pull.state = PullRequestState::Closed;
    pull.problem = None;
    pull.rounds = 0;
    pull.status = None;
    pull.outlives_task = true;
    if !was_open || update.workflow.stage == Stage::Cancelled || code_of(update)?.landed.is_some() {
        return Ok(());
    }

    code_of(update)?.must_merge_head = true;
    let is_result = update.workflow.outcome() == Outcome::Result;
    if update.workflow.stage == Stage::Review && is_result && code_of(update)?.has_changes() {
        return Ok(keep_in_review(context, update, why)?);
    }
    notifications::notify_unassigned(context, update, why)?;
    Ok(update.escalate(context, why)?)
}

/// Leaves a fix in review. Its approval would reopen the pull request, so a person has to give it.
fn keep_in_review(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), Fault> {
    let work = &mut update.workflow;
    work.first_reviewer = None;
    if work.reviewer.take_if(|id| !people::is_person(id)).is_some() {
        work.until_tick = None;
    }
    update.add_step(context, StepKind::Commented, why, None)?;
    notifications::notify_escalated(context, update, why)
}

/// Records the problem of an open pull request.
fn keep_open(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    problem: Option<Problem>,
) -> Result<(), CommandError> {
    let pull = pull(update)?;
    let was_closed = pull.state == PullRequestState::Closed;
    pull.state = PullRequestState::Open;
    // Unanswered feedback stays the problem until a person reopens the task.
    if pull.rounds <= FEEDBACK_ROUNDS_MAX {
        pull.problem = problem;
    }
    if was_closed { resume(context, update) } else { Ok(()) }
}

/// Continues a task whose pull request was reopened. Without further work, it is done again.
fn resume(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), CommandError> {
    let branch = pull(update)?.branch.clone();
    code_of(update)?.unrecorded_branch.take_if(|name| *name == branch);
    if update.workflow.stage != Stage::Escalated {
        return Ok(());
    }

    if is_all_proposed(&update.workflow)
        && let Some(reason) = code_of(update)?.approval_reason()
    {
        let url = code_of(update)?.pull_request.clone().unwrap_or_default();
        let text = RepoText::PullRequest { url: &url }.render();
        update.add_step(context, StepKind::Landed, &text, None)?;
        return Ok(lifecycle::finish(context, update, reason)?);
    }
    if update.workflow.can_be_requeued() {
        return queue::enqueue_approved(context, update);
    }
    Ok(scheduler::give_back(context, update)?)
}
