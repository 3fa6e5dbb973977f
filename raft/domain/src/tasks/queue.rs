//! The merge queue: the accepted tasks of a target branch land first in, first out.
//!
//! A task is in the queue exactly while its stage is [`Stage::Merging`]. Tasks with a hold are
//! skipped. Only the first other task has a merger, with an epoch and a lease, and the reports on a
//! batch go to that task. Landing moves the head and finishes the tasks in one entry, so nothing
//! lands twice.

use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::change::Group;
use super::landing::{check_passed, other_mode};
use super::{Code, Stage, StepKind, Task, code, failover, holds, leases, review, routing};
use crate::command::presence::NodeState;
use crate::command::repos::{Check, LandMode, Landing, Report};
use crate::consent::{Mover, Trust};
use crate::context::{CommandError, Context};
use crate::conversations::node_state;
use crate::limits::TASK_URI_BYTES_MAX;
use crate::limits::repos::{BATCH_MAX, MERGE_TIMEOUTS_MAX, QUEUE_MAX, QUEUE_RETURNS_MAX};
use crate::rejection::Rejection;
use crate::repos::{self, Repository, Target};
use crate::store::{Fault, Read};
use crate::wording::RepoText;
use crate::{NodeId, Rule, TaskId, chat, tables, tally, texts};

/// Returns the tasks of a queue that have no hold, in order.
pub(super) fn unheld<'a>(
    state: &'a dyn Read,
    queue: &'a [TaskId],
) -> impl Iterator<Item = Result<TaskId, Fault>> + 'a {
    queue.iter().filter_map(move |id| {
        let is_held = tables::STAGES.has(state, (Group::Held.number(), *id));
        is_held.map(|is_held| (!is_held).then_some(*id)).transpose()
    })
}

/// Returns the first task of a queue that has no hold. Only this one can have a merger.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn first_in_queue(state: &dyn Read, target: &Target) -> Result<Option<TaskId>, Fault> {
    unheld(state, &target.queue).next().transpose()
}

/// Returns the next batch of a queue: its first 16 tasks without a hold, in order, except those
/// that lack the consent of its merger.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn mergeable(state: &dyn Read, target: &Target) -> Result<Vec<Task>, Fault> {
    let batch = unheld(state, &target.queue).take(BATCH_MAX);
    let (trust, mut merger, mut found) = (Trust::load(state)?, None, Vec::new());
    for id in batch {
        let task = tables::TASKS.require(state, id?)?;
        let Some(work) = &task.work else { continue };
        merger = merger.or(merger_of(work.code.as_ref()));
        if merger.map_or(Ok(true), |node| routing::may_run(state, &trust, work, node))? {
            found.push(task);
        }
    }
    Ok(found)
}

/// Returns the target on which a task has to land before it is done, if there is one.
pub(super) fn target_to_land_on(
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
pub(super) fn enqueue(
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
    let code = code::of(card)?;
    (code.approval, code.merge_timeouts) = (Some(approval), 0);
    card.add_step(context, StepKind::Queued, text, None)?;
    if context.has(Rule::TasksLandAsChanges) {
        holds::hold_for_dependency(context, card)?;
    }
    Ok(())
}

/// Makes the queue follow the stage and hold of a task that is being saved, and corrects the task's
/// merger. Returns the task that has become first in its place.
pub(super) fn update(context: &mut Context<'_>, card: &mut Card) -> Result<Option<TaskId>, Fault> {
    let was_queued = card.task.stage() == Stage::Merging;
    let is_queued = card.work.stage == Stage::Merging;
    let Some(id) = card.work.repo().filter(|_| was_queued || is_queued) else { return Ok(None) };
    let mut repo = tables::REPOS.require(context.state, id)?;
    let Ok(Target { queue, .. }) = repo.target_mut(card.work.branch()) else { return Ok(None) };
    let (task, can_merge) = (card.task.id, is_queued && card.work.hold().is_none());
    let before = unheld(context.state, queue).take(2).collect::<Result<Vec<_>, _>>()?;
    let first = before.first().copied().unwrap_or(task);
    if !is_queued {
        queue.retain(|queued| *queued != task);
    } else if !was_queued {
        queue.push(task);
    } else if can_merge {
        keep_ahead(queue, first, task);
    }
    repos::save(context, &repo)?;
    if first == task && is_queued {
        let candidates = if can_merge {
            routing::mergers(context.state, &repo, &card.work)?
        } else {
            Vec::new()
        };
        if can_merge && candidates.is_empty() && routing::needs_hold(context.state, &card.work)? {
            // A timer holds the task, because every task behind it may need the same.
            failover::schedule_failover(context)?;
        }
        if !is_fitting(merger_of(card.work.code.as_ref()), &candidates) {
            choose_merger(card, &candidates, context.now.tick);
        }
    }
    Ok(before.get(1).copied().filter(|_| first == task && !can_merge))
}

/// Moves the task that is being merged ahead of a released one, so that its check is not lost.
fn keep_ahead(queue: &mut [TaskId], first: TaskId, released: TaskId) {
    let position = |task| queue.iter().position(|queued| *queued == task);
    if let (Some(start), Some(end)) = (position(released), position(first))
        && start < end
        && let Some(part) = queue.get_mut(start..=end)
    {
        part.rotate_right(1);
    }
}

/// Gives a merger to the task that has become first. From state version 15 on that is the merger of
/// the `previous` one, which may have checked this task already.
pub(super) fn advance(
    context: &mut Context<'_>,
    id: TaskId,
    previous: &Task,
) -> Result<(), CommandError> {
    let mut card = Card { by: chat::CLUSTER.into(), ..Card::load(context, id)? };
    let merger = previous.work.as_ref().and_then(|work| merger_of(work.code.as_ref()));
    if let Some(merger) = merger.filter(|_| context.has(Rule::TasksLandAsChanges)) {
        // Saving replaces a merger that is no longer fit.
        choose_merger(&mut card, &[merger], context.now.tick);
    }
    card.save(context).map(drop)
}

/// Returns the first task of each queue whose merger is absent, which lacks one needlessly, or
/// which has to be held for consent.
pub(super) fn needing_merger(state: &dyn Read) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    for repo in repos::all(state)? {
        for target in repo.stored_targets() {
            let Some(first) = first_in_queue(state, target)? else { continue };
            let work = tables::TASKS.require(state, first)?.work.unwrap_or_default();
            if !is_fitting(merger_of(work.code.as_ref()), &routing::mergers(state, &repo, &work)?)
                || routing::needs_hold(state, &work)?
            {
                found.push(first);
            }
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

/// Returns the machines that may merge now: the [`repos::landing_machines`] that are up. From state
/// version 15 on, those that cannot run checks are left out, unless that is all of them.
pub(crate) fn mergers(state: &dyn Read, repo: &Repository) -> Result<Vec<NodeId>, Fault> {
    let nodes = repos::landing_machines(state, repo)?;
    let mut up = Vec::new();
    for node in nodes {
        if node_state(state, node)? == NodeState::Up {
            up.push(node);
        }
    }
    let is_healthy = |node: &NodeId| repo.workspace_problem(*node).is_none();
    if up.iter().any(is_healthy) && Rule::TasksLandAsChanges.holds_in(state)? {
        up.retain(is_healthy);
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
    let candidates = routing::mergers(context.state, &repo, &card.work)?;
    choose_merger(card, &candidates, context.now.tick);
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

/// Returns the repository and target of a task, or the refusal if this machine does not merge it.
pub(super) fn merged_here(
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
pub(super) fn report(
    context: &mut Context<'_>,
    card: &mut Card,
    report: &Report,
) -> Result<(), CommandError> {
    let (_, Target { branch, settings, .. }) = merged_here(context, card)?;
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
    check_passed(check)?;
    let movers = [Mover::Task(card.task.id), Mover::Merger(context.node)];
    let code = code::of(card)?;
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
        (Landing::Head { .. } | Landing::PullRequest { .. }, _) => Err(other_mode(branch).into()),
    }
}

/// Returns a task to its owner, who has to merge the head, or else asks a person.
pub(super) fn send_back(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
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
