//! Reads a merge queue: its next tasks, and the machines that may merge them.

use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use crate::conversation::conversations::node_state;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits::repos::BATCH_MAX;
use crate::work::consent::Trust;
use crate::work::pauses::Work;
use crate::work::repos::{self, Repository, Target};
use crate::work::tasks::model::{CodeChange, Task};
use crate::work::tasks::queries::indexes::Group;
use crate::work::tasks::queries::{fitness, routing};
use crate::work::tasks::tables;

/// Returns the tasks of a queue that have no hold, in order.
pub(crate) fn unheld<'a>(
    state: &'a dyn Read,
    queue: &'a [TaskId],
) -> impl Iterator<Item = Result<TaskId, Fault>> + 'a {
    queue.iter().filter_map(move |id| {
        let is_held = tables::STAGES.has(state, (Group::Held.number(), *id));
        is_held.map(|is_held| (!is_held).then_some(*id)).transpose()
    })
}

/// Returns the first task of a queue that has no hold. Only this one can have a merger.
pub fn first_in_queue(state: &dyn Read, target: &Target) -> Result<Option<TaskId>, Fault> {
    unheld(state, &target.queue).next().transpose()
}

/// Returns the next batch of a queue: its first 16 tasks without a hold, in order, except those
/// that are paused, or for which its merger lacks consent or a label.
pub fn mergeable(state: &dyn Read, target: &Target) -> Result<Vec<Task>, Fault> {
    let batch = unheld(state, &target.queue).take(BATCH_MAX);
    let trust = Trust::load(state)?;
    let mut merger = None;
    let mut found = Vec::new();
    for id in batch {
        let task = tables::TASKS.require(state, id?)?;
        let Some(work) = &task.workflow else { continue };
        merger = merger.or(merger_of(work.code.as_ref()));
        let may_merge = |node| {
            Ok::<_, Fault>(
                routing::may_run(state, &trust, work, node)?
                    && fitness::has_labels(state, node, work.needed_labels())?,
            )
        };
        if merger.map_or(Ok(true), may_merge)? && !Work::Task(work).is_paused(state)? {
            found.push(task);
        }
    }
    Ok(found)
}

/// Returns the first task of each queue whose merger is absent, which lacks one needlessly, or
/// which has to be held.
pub(crate) fn needing_merger(state: &dyn Read) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    for repo in repos::all(state)? {
        for target in repo.stored_targets() {
            let Some(first) = first_in_queue(state, target)? else { continue };
            let work = tables::TASKS.require(state, first)?.workflow.unwrap_or_default();
            if !is_fitting(merger_of(work.code.as_ref()), &routing::mergers(state, &repo, &work)?)
                || routing::needed_hold(state, &work)?.is_some()
            {
                found.push(first);
            }
        }
    }
    Ok(found)
}

pub(crate) fn merger_of(code: Option<&CodeChange>) -> Option<NodeId> {
    code?.merger
}

pub(crate) fn is_fitting(merger: Option<NodeId>, candidates: &[NodeId]) -> bool {
    merger.map_or(candidates.is_empty(), |merger| candidates.contains(&merger))
}

/// Returns the machines that may merge now: the [`repos::landing_machines`] that are up. Those
/// that cannot run checks are left out, unless that is all of them.
pub(crate) fn mergers(state: &dyn Read, repo: &Repository) -> Result<Vec<NodeId>, Fault> {
    let nodes = repos::landing_machines(state, repo)?;
    let mut up = Vec::new();
    for node in nodes {
        if node_state(state, node)? == NodeState::Up {
            up.push(node);
        }
    }
    let is_healthy = |node: &NodeId| repo.workspace_problem(*node).is_none();
    if up.iter().any(is_healthy) {
        up.retain(is_healthy);
    }
    Ok(up)
}
