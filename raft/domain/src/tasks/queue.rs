//! The merge queue: the accepted tasks of a repository land one at a time, first in, first out.
//!
//! A task is in the queue exactly while its stage is [`Stage::Merging`], so one that is cancelled
//! or reassigned never lands. Only the first task has a merger, with an epoch and a lease. Landing
//! moves the head and finishes the task in one entry, so nothing lands twice.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::{Code, Stage, StepKind, code, leases, review};
use crate::command::presence::NodeState;
use crate::command::repos::{Check, LandMode, Landing, Report};
use crate::context::{CommandError, Context};
use crate::conversations::node_state;
use crate::limits::TASK_URI_BYTES_MAX;
use crate::limits::repos::{MERGE_TIMEOUTS_MAX, QUEUE_MAX, QUEUE_RETURNS_MAX};
use crate::rejection::Rejection;
use crate::repos::{self, Repository, Target};
use crate::store::{Fault, Read};
use crate::wording::RepoText;
use crate::{NodeId, TaskId, chat, tables, tally, texts};

/// Returns the target on which a task has to land before it is done, if there is one.
pub(super) fn target_to_land_on(state: &dyn Read, card: &Card) -> Result<Option<Target>, Fault> {
    let has_changes = card.work.code.as_ref().is_some_and(Code::has_changes);
    let Some(repo) = card.work.repo().filter(|_| has_changes) else { return Ok(None) };
    let target = repos::repository(state, repo)?.and_then(|repo| repo.target);
    Ok(target.filter(|target| target.settings.land != LandMode::Branch))
}

/// Moves an accepted task to the end of the queue.
pub(super) fn enqueue(
    context: &mut Context<'_>,
    card: &mut Card,
    target: &Target,
    approval: String,
) -> Result<(), CommandError> {
    if target.queue.len() >= QUEUE_MAX {
        let what = "queue: has 1,000 tasks, which is the limit; wait until some have landed";
        return Err(Rejection::full(what).into());
    }
    card.enter(Stage::Merging, context.now.tick);
    let code = code::of(card)?;
    (code.approval, code.merge_timeouts) = (Some(approval), 0);
    let text = context.render(&RepoText::Queued { branch: &target.branch });
    Ok(card.add_step(context, StepKind::Queued, &text, None)?)
}

/// Makes the queue follow the stage of a task that is being saved, and corrects the task's merger.
/// Returns the task that has become first because this one left.
pub(super) fn update(context: &mut Context<'_>, card: &mut Card) -> Result<Option<TaskId>, Fault> {
    let was_queued = card.task.stage() == Stage::Merging;
    let is_queued = card.work.stage == Stage::Merging;
    let Some(id) = card.work.repo().filter(|_| was_queued || is_queued) else { return Ok(None) };
    let mut repo = tables::REPOS.require(context.state, id)?;
    let Some(Target { queue, .. }) = &mut repo.target else { return Ok(None) };
    let (task, first_before) = (card.task.id, queue.first().copied());
    if !is_queued {
        queue.retain(|queued| *queued != task);
    } else if !was_queued {
        queue.push(task);
    }
    let first = queue.first().copied();
    repos::save(context, &repo)?;
    if first == Some(task) {
        let candidates = mergers(context.state, &repo)?;
        if !is_fitting(merger_of(card.work.code.as_ref()), &candidates) {
            choose_merger(card, &candidates, context.now.tick);
        }
    }
    Ok(first.filter(|_| first_before == Some(task) && !is_queued))
}

/// Gives a merger to the task that has become first.
pub(super) fn advance(context: &mut Context<'_>, id: TaskId) -> Result<(), CommandError> {
    Card { by: chat::CLUSTER.into(), ..Card::load(context, id)? }.save(context).map(drop)
}

/// Returns the first task of each queue whose merger is absent, or which lacks one needlessly.
pub(super) fn needing_merger(state: &dyn Read) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    for repo in repos::all(state)? {
        let Some(first) = repo.target.as_ref().and_then(|it| it.queue.first().copied()) else {
            continue;
        };
        let code = tables::TASKS.require(state, first)?.work.and_then(|work| work.code);
        if !is_fitting(merger_of(code.as_ref()), &mergers(state, &repo)?) {
            found.push(first);
        }
    }
    Ok(found)
}

fn merger_of(code: Option<&Code>) -> Option<NodeId> {
    code?.merger
}

fn is_fitting(merger: Option<NodeId>, candidates: &[NodeId]) -> bool {
    merger.map_or(candidates.is_empty(), |merger| candidates.contains(&merger))
}

/// Returns the machines that may merge now: the workers that are up, or in a repository without
/// workers, the machines that have added it.
fn mergers(state: &dyn Read, repo: &Repository) -> Result<Vec<NodeId>, Fault> {
    let mut nodes = repos::workers(state, &repo.id)?;
    if nodes.is_empty() {
        nodes.extend(repo.holders.iter().filter(|it| it.is_added).map(|holder| holder.node));
    }
    let mut up = Vec::new();
    for node in nodes {
        if node_state(state, node)? == NodeState::Up {
            up.push(node);
        }
    }
    Ok(up)
}

/// Begins a new merge. In this order, it prefers a machine other than the current merger, the
/// task's own machine, and one that has the result.
fn choose_merger(card: &mut Card, candidates: &[NodeId], tick: u64) {
    let work = &mut card.work;
    let own = work.started.as_ref().map(|started| started.node);
    let Some(code) = &mut work.code else { return };
    let merger = candidates.iter().copied().min_by_key(|node| {
        let has_result = code.result.as_ref().is_some_and(|result| result.copies.contains(node));
        (code.merger == Some(*node), own != Some(*node), !has_result, *node)
    });
    (code.merger, code.blocked) = (merger, None);
    (work.until_tick, work.is_deadline_extended) = (None, false);
    if merger.is_some() {
        (work.epoch, work.began_tick) = (work.epoch.next(), tick);
        card.set_deadline(tick);
    }
}

/// Takes the merge from its machine. The task keeps its place in the queue.
fn replace_merger(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), CommandError> {
    let repo = repos::existing(context.state, &code::of(card)?.repo)?;
    choose_merger(card, &mergers(context.state, &repo)?, context.now.tick);
    Ok(card.add_step(context, StepKind::Interrupted, why, None)?)
}

/// Handles the end of a merger's lease.
pub(super) fn expire(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
    let code = code::of(card)?;
    code.merge_timeouts = code.merge_timeouts.saturating_add(1);
    if code.merge_timeouts > MERGE_TIMEOUTS_MAX {
        let why = context.render(&RepoText::MergeTimedOutTooOften);
        return Ok(card.escalate(context, &why)?);
    }
    let why = context.render(&RepoText::MergeTimedOut);
    replace_merger(context, card, &why)
}

/// Applies a report from the merger.
pub(super) fn report(
    context: &mut Context<'_>,
    card: &mut Card,
    report: &Report,
) -> Result<(), CommandError> {
    if merger_of(card.work.code.as_ref()) != Some(context.node) {
        return Err(card.conflict("this machine does not merge it").into());
    }
    let repo = repos::existing(context.state, &code::of(card)?.repo)?;
    let Target { branch, settings, .. } = repo.target.unwrap_or_default();
    match report {
        Report::Landed { landing, check } => {
            let text = land(context, card, (&branch, settings.land), landing, check.as_ref())?;
            card.add_check_step(context, StepKind::Landed, &text, check.as_ref())?;
            let approval = code::of(card)?.approval.take().unwrap_or_default();
            tally::count(context.state, "tasks_landed")?;
            Ok(review::finish(context, card, approval)?)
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
            code::of(card)?.blocked.clone_from(why);
            leases::renew(card, context.now.tick);
            Ok(())
        }
        Report::Interrupted { why } => replace_merger(context, card, why),
        Report::NeedsPerson { why } => Ok(card.escalate(context, why)?),
        Report::Prepared { .. }
        | Report::Checkpoint(_)
        | Report::Submitted(_)
        | Report::Checked { .. }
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
    if let Some(check) = check {
        repos::check_commit("check", &check.commit)?;
        if !check.passed() {
            return Err(Rejection::invalid("check", "must have passed for a task to land").into());
        }
    }
    let code = code::of(card)?;
    match (landing, mode == LandMode::PullRequest) {
        // A result that the head already contains needs no pull request.
        (Landing::Head { from, to }, is_pull_request) if !is_pull_request || to.commit == *from => {
            repos::move_head(context, &code.repo, from, to)?;
            code.landed = Some(to.commit.clone());
            Ok(context.render(&RepoText::Landed { branch, commit: &to.commit }))
        }
        (Landing::PullRequest { url }, true) => {
            texts::check_line("url", url, TASK_URI_BYTES_MAX)?;
            code.pull_request = Some(url.clone());
            Ok(context.render(&RepoText::PullRequest { url }))
        }
        (Landing::Head { .. } | Landing::PullRequest { .. }, _) => {
            let what = format!("land: the setting has changed for {branch}; merge the task again");
            Err(Rejection::conflict(what).into())
        }
    }
}

/// Returns a task to its owner, who has to merge the head, or else asks a person.
fn send_back(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
    let code = code::of(card)?;
    code.must_merge_head = true;
    code.queue_returns = code.queue_returns.saturating_add(1);
    if code.queue_returns <= QUEUE_RETURNS_MAX {
        return Ok(review::give_back(context, card)?);
    }
    code.queue_returns = 0;
    let why = context.render(&RepoText::ReturnedTooOften);
    Ok(card.escalate(context, &why)?)
}
