//! The outcomes of a merge: a batch that has passed its check, and the
//! verdict on a single task.
//!
//! With [`LandMode::Push`] a batch is logged before its push, and its tasks stay in the queue until
//! origin has accepted it. So any machine can finish them after a crash.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use nexus_ids::{CommitId, TaskId};

use crate::kernel::context::{CommandError, Context};
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::landing::{Batch, Candidate, Verdict};
use crate::protocol::command::repos::{Check, LandMode, Stored};
use crate::protocol::limits::repos::{BATCH_MAX, PUSHED_TASKS_MAX, PUSHES_MAX};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::consent::{self, Mover, Trust};
use crate::work::pauses::Work;
use crate::work::repos::{self, Target};
use crate::work::tasks::landing::leftovers::Leftover;
use crate::work::tasks::landing::pull_requests::{self, Pushed};
use crate::work::tasks::landing::{holds, merges, queue, result_checks};
use crate::work::tasks::model::{Stage, StepKind};
use crate::work::tasks::queries::{long_texts, routing};
use crate::work::tasks::tables;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::{lifecycle, notifications};
use crate::work::wording::{ChangeText, RepoText};

/// Lands a batch, or logs its push. `first` is the task that has the merger.
pub(crate) fn passed(
    context: &mut Context<'_>,
    first: TaskUpdate,
    batch: &Batch,
) -> Result<Reply, CommandError> {
    let (mut repo, target) = queue::merged_here(context, &first)?;
    check_batch(batch)?;
    if batch.onto != target.head.commit {
        return Err(target.has_moved().into());
    }
    let trust = Trust::load(context.state)?;
    let mut movers = Vec::from([Mover::Merger(context.node)]);
    for Candidate { task, result, .. } in &batch.candidates {
        let update = queued(context, &target, *task, result)?;
        if !routing::may_run(context.state, &trust, &update.workflow, context.node)? {
            return Err(update.conflict("it lacks this machine's consent, so merge again").into());
        }
        movers.push(Mover::Task(*task));
    }
    let results = batch.candidates.iter().map(|candidate| candidate.result.as_str());
    repos::check_stored(context.state, &repo, &batch.tip, &Vec::from_iter(results))?;
    let stored = repo.target_mut(Some(&target.branch))?;
    let has_commits = batch.tip.commit != batch.onto;
    match target.settings.land {
        _ if !has_commits => {}
        LandMode::Merge => stored.head = batch.tip.clone(),
        LandMode::Push => log_push(stored, batch),
        LandMode::PullRequest | LandMode::Branch => return Err(other_mode(&target.branch).into()),
    }
    consent::record_move(context, &mut repo, Some(target.branch.as_str()), &movers)?;
    repos::save(context, &repo)?;
    let first = renew(context, first)?;
    if !has_commits || target.settings.land == LandMode::Merge {
        finish_batch(context, &target.branch, batch)?;
    }
    reply(context, first)
}

fn check_batch(batch: &Batch) -> Result<(), Rejection> {
    let tasks: BTreeSet<TaskId> = batch.candidates.iter().map(|it| it.task).collect();
    if tasks.len() != batch.candidates.len() || !(1..=BATCH_MAX).contains(&tasks.len()) {
        return Err(Rejection::invalid("candidates", "must be 1 to 16 different tasks"));
    }
    if batch.candidates.last().is_some_and(|last| last.commit != batch.tip.commit) {
        return Err(Rejection::invalid("tip", "must be the commit of the last candidate"));
    }
    batch.candidates.iter().try_for_each(|it| repos::check_commit("commit", &it.commit))?;
    check_passed(batch.check.as_ref())
}

/// Checks that a check, if there is one, lets a task land.
pub(super) fn check_passed(check: Option<&Check>) -> Result<(), Rejection> {
    let Some(check) = check else { return Ok(()) };
    repos::check_commit("check", &check.commit)?;
    if !check.passed() {
        return Err(Rejection::invalid("check", "must have passed for a task to land"));
    }
    Ok(())
}

/// Returns the refusal of a report that does not fit the way in which tasks land.
pub(super) fn other_mode(branch: &str) -> Rejection {
    Rejection::conflict(format!("land: the setting has changed for {branch}; merge the task again"))
}

/// Adds a pending push. The oldest ones make room, since a refusal would block the queue. If origin
/// has accepted one of those, the next merge finds that the branch has its changes.
fn log_push(target: &mut Target, batch: &Batch) {
    let task_count = |pushes: &[Batch]| {
        let candidates = pushes.iter().flat_map(|push| &push.candidates);
        candidates.map(|candidate| candidate.task).collect::<BTreeSet<_>>().len()
    };
    let pushes = &mut target.pushes;
    pushes.retain(|push| push.tip.commit != batch.tip.commit);
    pushes.push(batch.clone());
    while pushes.len() > PUSHES_MAX || task_count(pushes) > PUSHED_TASKS_MAX {
        pushes.remove(0);
    }
}

/// Loads a task that is in a queue with this result, and is neither held nor paused.
fn queued(
    context: &Context<'_>,
    target: &Target,
    task: TaskId,
    result: &CommitId,
) -> Result<TaskUpdate, CommandError> {
    let update = TaskUpdate::load(context, task)?;
    let has_result = update.workflow.code.as_ref().is_some_and(|code| code.has_result(result));
    let is_held = update.workflow.hold().is_some()
        || Work::Task(&update.workflow).is_paused(context.state)?;
    if !has_result || is_held || !target.queue.contains(&task) {
        return Err(update.conflict("it has changed during the merge, so merge again").into());
    }
    Ok(update)
}

fn renew(context: &mut Context<'_>, mut first: TaskUpdate) -> Result<TaskId, CommandError> {
    let id = first.task.id;
    code_of(&mut first)?.blocked = None;
    lifecycle::renew(&mut first, context.now.tick);
    first.save(context).map(|_| id)
}

fn reply(context: &Context<'_>, first: TaskId) -> Result<Reply, CommandError> {
    let work = TaskUpdate::load(context, first)?.workflow;
    Ok(Reply::Moved { stage: work.stage, epoch: work.epoch })
}

/// Finishes the tasks of a batch that is on its branch.
pub(crate) fn finish_batch(
    context: &mut Context<'_>,
    branch: &str,
    batch: &Batch,
) -> Result<(), CommandError> {
    for Candidate { task, result, commit } in &batch.candidates {
        if !tables::TASKS.has(context.state, *task)? {
            continue;
        }
        let mut update = TaskUpdate::load(context, *task)?;
        let stage = update.workflow.stage;
        if stage == Stage::Done {
            continue;
        }

        // Work may have resumed during the push.
        let pushed = Stored { commit: result.clone(), copies: batch.tip.copies.clone() };
        let leftover = if update.workflow.has_only(result) {
            None
        } else {
            Some(Leftover::take_after_push(context, &mut update, &pushed)?)
        };
        tally::count(context.state, "tasks_landed")?;
        let mut check = batch.check.clone();
        if let Some(Check { output, flake, .. }) = &mut check {
            for text in flake.iter_mut().chain([output]) {
                long_texts::point_to_copy(context.state, *task, text)?;
            }
        }
        record(context, &mut update, branch, commit, check.as_ref())?;
        let offer = leftover.map(|it| it.settle(context, &mut update)).transpose()?.flatten();
        update.save_in_batch(context)?;

        if let Some(offer) = offer {
            offer.make(context)?;
        }
        if stage == Stage::Cancelled {
            merges::resume_dependents(context, *task)?;
        }
    }
    Ok(())
}

/// Records that a task's change is on its branch, and finishes the task.
pub(super) fn record(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    branch: &str,
    commit: &CommitId,
    check: Option<&Check>,
) -> Result<(), CommandError> {
    let is_by_forge = code_of(update)?.has_merged_pull_request();
    let text = if update.workflow.stage == Stage::Cancelled && !is_by_forge {
        ChangeText::LandedDespiteCancel { branch, commit }.render()
    } else {
        RepoText::Landed { branch, commit }.render()
    };
    update.add_check_step(context, StepKind::Landed, &text, check)?;
    let code = code_of(update)?;
    let reason = code.approval_reason().unwrap_or_else(|| format!("Landed {text}."));
    code.landed = Some(commit.clone());
    code.must_merge_head = false;
    code.end_change();
    if update.workflow.stage != Stage::Done {
        notifications::notify_unassigned(context, update, &format!("it has landed {text}"))?;
        lifecycle::finish(context, update, reason)?;
    }
    Ok(())
}

/// Logs the branch of a pull request before its push. `first` is the task that has the merger.
pub(crate) fn publishing(
    context: &mut Context<'_>,
    first: &TaskUpdate,
    task: TaskId,
    result: &CommitId,
    branch: Option<&str>,
) -> Result<Reply, CommandError> {
    let (_, target) = queue::merged_here(context, first)?;
    if target.settings.land != LandMode::PullRequest {
        return Err(other_mode(&target.branch).into());
    }
    let mut update = queued(context, &target, task, result)?;
    if let Some(branch) = branch {
        repos::check_branch(branch)?;
        if code_of(&mut update)?.unrecorded_branch.as_deref() != Some(branch) {
            notifications::notify_unrecorded_branch(context, &mut update)?;
        }
    }
    code_of(&mut update)?.unrecorded_branch = branch.map(Into::into);
    update.save(context)?;
    reply(context, first.task.id)
}

/// Applies the verdict on a task in the queue of `first`, which has the merger.
pub(crate) fn decided(
    context: &mut Context<'_>,
    first: TaskUpdate,
    task: TaskId,
    result: &CommitId,
    head: &CommitId,
    verdict: &Verdict,
) -> Result<Reply, CommandError> {
    let (_, target) = queue::merged_here(context, &first)?;
    repos::check_commit("onto", head)?;
    // A verdict on the first task ends its merge, so there is no lease to renew.
    let first = if first.task.id == task { task } else { renew(context, first)? };
    let mut update = queued(context, &target, task, result)?;
    let branch = target.branch.as_str();
    match verdict {
        Verdict::Conflict(files) => {
            let text = RepoText::Conflict { branch, head, files }.render();
            update.add_step(context, StepKind::Conflicted, &text, None)?;
            holds::order_conflict(context, &mut update, files)?;
        }
        Verdict::Failed(check) => {
            repos::check_commit("check", &check.commit)?;
            if let Some(base) = &check.red_base {
                result_checks::fail_on_red_base(context, &mut update, check, base)?;
            } else {
                let text = RepoText::MergeCheckFailed { branch, head, check }.render();
                update.add_check_step(context, StepKind::CheckFailed, &text, Some(check))?;
                queue::send_back(context, &mut update)?;
            }
        }
        Verdict::Refused(words) => {
            // This step gives the words to the agent, if the task is reassigned.
            update.add_step(context, StepKind::Refused, words, None)?;
            code_of(&mut update)?.must_merge_head = true;
            update.escalate_for(context, words)?;
        }
        Verdict::Proposed { url, number, branch: source, tip, check } => {
            if target.settings.land != LandMode::PullRequest {
                return Err(other_mode(branch).into());
            }
            let pushed = Pushed { url, number: *number, branch: source, tip, onto: head };
            pull_requests::open(context, &mut update, pushed, check.as_ref())?;
        }
    }
    update.save(context)?;
    reply(context, first)
}
