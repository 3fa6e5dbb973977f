//! A task's pull request, from its opening until it is merged or closed. State version 15.
//!
//! The task is done once its pull request is open, and has landed once that is merged.

use alloc::string::String;
use alloc::vec::Vec;

use crate::command::landing::PullRequestNews;
use crate::command::repos::{Check, Stored};
use crate::context::{CommandError, Context};
use crate::limits::TASK_URI_BYTES_MAX;
use crate::limits::repos::{FEEDBACK_KEY_BYTES_MAX, FEEDBACK_KEYS_MAX, FEEDBACK_ROUNDS_MAX};
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::tasks::landing::{batches, commits};
use crate::tasks::model::{PullRequest, PullRequestState, Stage, StepKind, Workflow};
use crate::tasks::scheduling::scheduler;
use crate::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::tasks::updates::{lifecycle, notifications};
use crate::wording::{ChangeText, RepoText};
use crate::{Problem, TaskId, consent, repos, tally, texts};

/// A pull request, and the commit that the merger has pushed to its branch.
#[derive(Clone, Copy)]
pub(super) struct Pushed<'a> {
    pub(super) url: &'a str,
    pub(super) number: u64,
    pub(super) branch: &'a str,
    pub(super) tip: &'a Stored,
}

/// Finishes a queued task whose change is in a pull request.
pub(super) fn open(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    pushed: Pushed<'_>,
    check: Option<&Check>,
) -> Result<(), CommandError> {
    let Pushed { url, number, branch, tip } = pushed;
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
    let known = known.unwrap_or_default();
    let branch = branch.into();
    let tip = tip.clone();
    let state = PullRequestState::Open;
    code.pull = Some(PullRequest { number, branch, tip, state, problem: None, ..known });
    code.pull_request = Some(url.into());
    code.tracking.get_or_insert_default().proposed = code.commits().map(|it| it.result);
    let reason = code.approval_reason().unwrap_or_default();
    let text = context.render(&RepoText::PullRequest { url });
    update.add_check_step(context, StepKind::Landed, &text, check)?;
    Ok(lifecycle::finish(context, update, reason)?)
}

/// Applies an observation of a pull request. Repeating one changes nothing.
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
            let commit = commit.as_ref().unwrap_or(&before.tip.commit);
            repos::check_commit("commit", commit)?;
            let pull = pull(&mut update)?;
            pull.state = PullRequestState::Merged;
            pull.problem = None;
            pull.seen = Vec::new();
            let branch = String::from(update.work.branch().unwrap_or(&own.branch));
            let is_complete = update.work.stage == Stage::Done || is_all_proposed(&update.work);
            batches::record(context, &mut update, &branch, commit, is_complete, None)?;
        }
        PullRequestNews::Closed(why) => close(context, &mut update, why)?,
        PullRequestNews::Open(problem) => keep_open(context, &mut update, problem.clone())?,
        PullRequestNews::Feedback { text, keys } => feed_back(context, &mut update, text, keys)?,
    }
    if pull(&mut update)?.problem != before.problem {
        pull(&mut update)?.problem_index = Some(context.index);
    }
    if update.task.work.as_ref() == Some(&update.work) {
        return Ok(Reply::Moved { stage: update.work.stage, epoch: update.work.epoch });
    }
    update.save(context)
}

fn pull(update: &mut TaskUpdate) -> Result<&mut PullRequest, Rejection> {
    let refusal = update.conflict("it has no pull request");
    code_of(update)?.pull.as_mut().ok_or(refusal)
}

/// Returns whether the pull request has all of a task's work, and no more work is under way.
fn is_all_proposed(work: &Workflow) -> bool {
    let proposed = work.code.as_ref().and_then(|code| code.tracking.as_ref()?.proposed.as_ref());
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
    if was_open && update.work.stage != Stage::Cancelled && code_of(update)?.landed.is_none() {
        code_of(update)?.must_merge_head = true;
        notifications::notify_unassigned(context, update, why)?;
        update.escalate(context, why)?;
    }
    Ok(())
}

/// Records the problem of an open pull request. One that was reopened finishes its task again.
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
    if was_closed {
        let branch = pull.branch.clone();
        code_of(update)?.unrecorded_branch.take_if(|name| *name == branch);
    }
    if was_closed
        && update.work.stage == Stage::Escalated
        && is_all_proposed(&update.work)
        && let Some(reason) = code_of(update)?.approval_reason()
    {
        let url = code_of(update)?.pull_request.clone().unwrap_or_default();
        let text = context.render(&RepoText::PullRequest { url: &url });
        update.add_step(context, StepKind::Landed, &text, None)?;
        lifecycle::finish(context, update, reason)?;
    }
    Ok(())
}

/// Reopens a task for its owner with new feedback, or else asks a person.
fn feed_back(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
    keys: &[String],
) -> Result<(), CommandError> {
    if keys.iter().any(|key| key.len() > FEEDBACK_KEY_BYTES_MAX) {
        return Err(Rejection::invalid("keys", "must have at most 100 bytes each").into());
    }
    let seen = &pull(update)?.seen;
    let new: Vec<String> = keys.iter().filter(|key| !seen.contains(key)).cloned().collect();
    if new.is_empty() {
        return Ok(());
    }
    if update.work.stage != Stage::Done || !update.task.has_open_pull_request() {
        return Err(update.conflict("it takes no feedback now").into());
    }
    let task = update.task.id;
    let has_landed = code_of(update)?.landed.is_some();
    let pull = pull(update)?;
    pull.seen.extend(new);
    pull.seen.drain(..pull.seen.len().saturating_sub(FEEDBACK_KEYS_MAX));
    if has_landed || pull.rounds > FEEDBACK_ROUNDS_MAX {
        return Ok(());
    }
    pull.rounds = pull.rounds.saturating_add(1);
    if pull.rounds > FEEDBACK_ROUNDS_MAX {
        pull.problem = Some(context.render(&ChangeText::TooMuchFeedback(task)).into());
        return Ok(update.add_step(context, StepKind::Commented, text, None)?);
    }
    update.add_step(context, StepKind::Reopened, text, None)?;
    consent::record_work(context, &mut update.work, context.node);
    commits::reopen(context, &mut update.work)?;
    Ok(scheduler::give_back(context, update)?)
}
