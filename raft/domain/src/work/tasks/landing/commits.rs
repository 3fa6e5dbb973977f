//! Changes a task's refs: a pushed result, rescued work, and a reopening.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CommitId, TaskId};

use crate::cluster;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::kernel::wording::Text as _;
use crate::protocol::command::repos::Stored;
use crate::protocol::limits::repos::RESCUED_MAX;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::tasks::model::{Action, CodeChange, StepKind, Workflow};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::updates::lifecycle;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::wording::RepoText;
use crate::work::{repos, token_access};

/// Prepares a finished task for more work. A result that has landed never lands again.
pub(crate) fn reopen(context: &Context<'_>, work: &mut Workflow) -> Result<(), Fault> {
    let Some(code) = work.code.as_mut().filter(|code| !code.is_offered) else { return Ok(()) };
    if repos::repository(context.state, &code.repo)?.is_none_or(|repo| repo.target.is_none()) {
        work.code = None;
        return Ok(());
    }
    if code.is_dropped() {
        // The base and the result stay, so that the same change lands again.
        code.landed = None;
    }
    if code.landed.is_some() || code.has_open_pull_request() {
        // The published result is the base of further work, so no worker applies it again.
        code.base = code.result.take().or(code.base.take());
    }
    if code.has_open_pull_request() {
        // A fix has a message of its own.
        code.change = None;
    }
    if code.landed.take().is_some() {
        code.result = None;
        code.change = None;
    }
    code.approved = None;
    code.must_merge_head = true;
    code.queue_returns = 0;
    Ok(())
}

/// Checks that one of a task's refs may move to a commit.
pub(crate) fn check_stored(
    state: &dyn Read,
    code: &CodeChange,
    stored: &Stored,
) -> Result<(), CommandError> {
    let files = code.checkpoint.iter().map(|checkpoint| &checkpoint.files);
    let refs = code.base.iter().chain(&code.result).chain(files);
    let known: Vec<&str> = refs.map(|known| known.commit.as_str()).collect();
    repos::check_stored(state, &repos::existing(state, &code.repo)?, stored, &known)
}

/// Sets the result of a task that a person or open agent has in progress.
pub(crate) fn push_result(
    context: &mut Context<'_>,
    task: TaskId,
    from: Option<&CommitId>,
    base: &CommitId,
    result: &Stored,
    token: Option<&str>,
) -> Result<Reply, CommandError> {
    repos::check_commit("base", base)?;
    let mut update = TaskUpdate::load(context, task)?;
    update.check_stage(Action::Submit, "only the branch of a task in progress can be pushed")?;
    if update.workflow.started.is_some() {
        let why = "a started agent works on it, so reassign it before you push";
        return Err(update.conflict(why).into());
    }
    // The repository may have been added after the task was assigned.
    lifecycle::bind_by_project(context.state, &mut update.workflow)?;
    let pusher = match token {
        Some(name) => token_access::check_push(context, name, &update.workflow)?,
        None => context.node,
    };
    // No machine runs a token's code for a task that no person has seen.
    let may_check = token.is_none() || update.workflow.is_confirmed;
    // A push need not continue a checkpoint, which is kept as a rescued branch.
    let is_from_result = from == code_of(&mut update)?.result.as_ref().map(|it| &it.commit);
    if !is_from_result && from != update.workflow.branch_tip().map(|tip| &tip.commit) {
        return Err(update.conflict("its branch has moved, so fetch it and push again").into());
    }
    let code = code_of(&mut update)?;
    let repo = repos::existing(context.state, &code.repo)?;
    // A token's client may use any node, which passes the commit on to a holder.
    if token.is_none() {
        repos::check_holder(&repo, context.node)?;
    } else if result.copies.iter().chain([&context.node]).all(|it| repo.holder(*it).is_none()) {
        let what = "push: no machine that has the repository is online; bring one online, and \
                    push again";
        return Err(Rejection::conflict(what).into());
    }
    check_stored(context.state, code, result)?;
    code.set_result(base, result);
    code.change = None;
    code.pushed_from = may_check.then_some(pusher);
    if !code.retire_checkpoint(task) {
        return Err(Rejection::full(format!(
            "task {task}: has 32 rescued branches, which is the limit, so its checkpoint would be \
             lost; push your work to a new task"
        ))
        .into());
    }
    crate::work::consent::record_work(context, &mut update.workflow, pusher);
    lifecycle::renew(&mut update, context.now.tick);
    update.save(context)
}

/// Returns whether a diff of a person or open agent is in no commit of its repository's task.
fn is_unpushed(context: &Context<'_>, work: &Workflow, diff: &str) -> Result<bool, Fault> {
    Ok(work.started.is_none()
        && !diff.trim().is_empty()
        && !work.code.as_ref().is_some_and(CodeChange::has_changes)
        && work.repository(context.state)?.is_some())
}

/// Refuses the submission of a diff that an approval would neither check nor merge.
pub(crate) fn check_diff_is_pushed(
    context: &Context<'_>,
    update: &TaskUpdate,
    diff: &str,
) -> Result<(), CommandError> {
    if !is_unpushed(context, &update.workflow, diff)? {
        return Ok(());
    }
    let push = match crate::conversation::tokens::token_of(&update.by) {
        Some(_) => format!("nexus-client push {}", update.task.id),
        None => format!("git push nexus HEAD:refs/heads/task/{}", update.task.id),
    };
    let why = format!("a diff is never merged, so commit the change, run `{push}`, and submit");
    Err(update.conflict(&why).into())
}

/// Refuses the approval of such a diff, which can be from before nexus 0.16.
pub(crate) fn check_submission_is_pushed(
    context: &Context<'_>,
    update: &TaskUpdate,
) -> Result<(), CommandError> {
    let step = lookup::last_submission(context.state, update.task.id)?;
    let evidence = step.filter(|step| step.commits.is_none()).and_then(|step| step.evidence);
    if is_unpushed(context, &update.workflow, &evidence.unwrap_or_default().diff)? {
        let why = "its diff is in no pushed commit, so request changes or cancel the task";
        return Err(update.conflict(why).into());
    }
    Ok(())
}

/// Keeps work that no checkpoint has under a branch. Repeating this changes nothing.
pub(crate) fn keep_rescued(
    context: &mut Context<'_>,
    task: TaskId,
    branch: String,
    commit: Stored,
) -> Result<Reply, CommandError> {
    repos::check_branch(&branch)?;
    // Git cannot store one branch below another, so all are in one folder.
    if branch.strip_prefix("rescued/").is_none_or(|name| name.contains('/')) {
        return Err(Rejection::invalid("branch", "must have the form rescued/NAME").into());
    }
    let mut update = TaskUpdate::load(context, task)?;
    let code = code_of(&mut update)?;
    if code.purged_at.is_some() {
        return Err(update.conflict("its work was purged, so none is kept").into());
    }
    if let Some((_, known)) = code.rescued.iter().find(|(known, _)| *known == branch) {
        if known.commit == commit.commit {
            return Ok(Reply::Moved { stage: update.workflow.stage, epoch: update.workflow.epoch });
        }
        return Err(Rejection::conflict("branch: already holds other work; choose another").into());
    }
    if code.rescued.len() >= RESCUED_MAX {
        let what = format!("task {task}: has 32 rescued branches, which is the limit");
        return Err(Rejection::full(what).into());
    }
    check_stored(context.state, code, &commit)?;
    let machine = cluster::display_name(context.state, context.node)?;
    let text = RepoText::Rescued { machine: &machine, branch: &branch }.render();
    code.rescued.push((branch, commit));
    update.add_step(context, StepKind::Rescued, &text, None)?;
    update.save(context)
}
