//! Keeps a merge queue, and its merger, in step with the stages and holds of its tasks.

use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use crate::conversation::chat;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::work::repos::tables::REPOS;
use crate::work::repos::{self, Target};
use crate::work::tasks::model::{Stage, Task};
use crate::work::tasks::queries::{mergers, routing};
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::timers;

/// Makes the queue follow the stage and hold of a task that is being saved, and corrects the task's
/// merger. Returns the task that has become first in its place.
pub(super) fn follow_task(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<Option<TaskId>, Fault> {
    let was_queued = update.task.stage() == Stage::Merging;
    let is_queued = update.workflow.stage == Stage::Merging;
    let Some(id) = update.workflow.repo() else { return Ok(None) };
    if !was_queued && !is_queued {
        return Ok(None);
    }
    let mut repo = REPOS.require(context.state, id)?;
    let Ok(Target { queue, .. }) = repo.target_mut(update.workflow.branch()) else {
        return Ok(None);
    };
    let task = update.task.id;
    let can_merge = is_queued && update.workflow.hold().is_none();
    let before = mergers::unheld(context.state, queue).take(2).collect::<Result<Vec<_>, _>>()?;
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
            routing::mergers(context.state, &repo, &update.workflow)?
        } else {
            Vec::new()
        };
        if can_merge
            && candidates.is_empty()
            && routing::needed_hold(context.state, &update.workflow)?.is_some()
        {
            // A timer holds the task, because every task behind it may need the same.
            timers::schedule_failover(context)?;
        }
        if !mergers::is_fitting(mergers::merger_of(update.workflow.code.as_ref()), &candidates) {
            choose_merger(update, &candidates, context.now.tick);
        }
    }
    Ok(if first == task && !can_merge { before.get(1).copied() } else { None })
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

/// Gives a merger to the task that has become first: that of the
/// `previous` one, which may have checked this task already.
pub(super) fn advance(
    context: &mut Context<'_>,
    id: TaskId,
    previous: &Task,
) -> Result<(), CommandError> {
    let mut update = TaskUpdate { by: chat::CLUSTER.into(), ..TaskUpdate::load(context, id)? };
    let merger = previous.workflow.as_ref().and_then(|work| mergers::merger_of(work.code.as_ref()));
    if let Some(merger) = merger {
        // Saving replaces a merger that is no longer fit.
        choose_merger(&mut update, &[merger], context.now.tick);
    }
    update.save(context).map(drop)
}

/// Begins a new merge. In this order, it prefers a machine other than the current merger, the
/// task's own machine, one that has the result, and an earlier candidate.
pub(crate) fn choose_merger(update: &mut TaskUpdate, candidates: &[NodeId], tick: u64) {
    let work = &mut update.workflow;
    let own = work.started.as_ref().map(|started| started.node);
    let Some(code) = &mut work.code else { return };
    let merger = candidates.iter().copied().min_by_key(|node| {
        let has_result = code.result.as_ref().is_some_and(|result| result.copies.contains(node));
        (code.merger == Some(*node), own != Some(*node), !has_result)
    });
    code.merger = merger;
    code.blocked = None;
    work.until_tick = None;
    work.is_deadline_extended = false;
    if merger.is_some() {
        work.epoch = work.epoch.next();
        work.began_tick = tick;
        update.set_deadline(tick);
    }
}

/// Holds a queued task that no machine may merge, so that it does not block the tasks behind it.
pub(crate) fn hold_if_needed(
    state: &dyn Read,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    if update.workflow.hold().is_none()
        && let Some(hold) = routing::needed_hold(state, &update.workflow)?
    {
        code_of(update)?.hold = Some(hold);
    }
    Ok(())
}
