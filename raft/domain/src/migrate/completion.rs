//! The last part of a conversion: the changes that need its log index, or send notifications.

use alloc::format;
use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use super::rows::UNKNOWN_INDEX;
use super::{PENDING, as_node, offers, require_pending, second_names};
use crate::cluster::tables::CLUSTER;
use crate::cluster::{self, events};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Overlay, Read, Store};
use crate::protocol::STATE_VERSION;
use crate::work::repos;
use crate::work::tasks::tables::{STEPS, TASKS};
use crate::work::tasks::{self, Step, StepKind, TaskUpdate};

/// Ends the conversion of a pending state, at the log index after its tail.
///
/// # Errors
/// A fault if the state cannot be read or written, or is not pending.
pub fn finish(store: &mut dyn Store, index: u64) -> Result<(), Fault> {
    let from = require_pending(store)?.from;
    PENDING.delete(store, ())?;
    let Some(mut row) = CLUSTER.get(store, ())? else { return Ok(()) };

    if row.remembered_above == UNKNOWN_INDEX {
        row.remembered_above = NodeId(index);
        CLUSTER.put(store, (), &row)?;
    }

    let members = cluster::members(store)?;
    for member in &members {
        attempt(store, member.id, index, second_names::merge_all)?;
    }

    // The result must not depend on the node that converts, so the oldest member acts.
    let node = members.first().map_or(cluster::FIRST_NODE, |member| member.id);
    offers::finish(store, node, index)?;
    for task in merged_during_a_fix(store)? {
        attempt(store, node, index, |context| finish_merged(context, task))?;
    }

    as_node(store, node, index, |context| {
        // Today's rules may choose other workers and mergers, and end other holds.
        tasks::schedule_assignment(context)?;
        tasks::schedule_failover(context)?;
        tasks::schedule_release(context)?;

        let detail = format!("state version {from} to {STATE_VERSION}");
        events::record(context, "cluster.upgrade", None, Some(detail))
    })
}

/// Makes a change that today's rules may refuse, for example at a limit. It is then left out as a
/// whole, which leaves a valid state.
pub(super) fn attempt(
    store: &mut dyn Store,
    node: NodeId,
    index: u64,
    change: impl FnOnce(&mut Context<'_>) -> Result<(), CommandError>,
) -> Result<(), Fault> {
    let mut overlay = Overlay::new(&*store);
    match as_node(&mut overlay, node, index, change) {
        Ok(()) => {
            let changes = overlay.into_changes();
            store.write_changes(changes)
        }
        Err(CommandError::Refused(_)) => Ok(()),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

/// Returns the tasks that stayed open before version 28, because their pull request was merged
/// during a fix.
fn merged_during_a_fix(state: &dyn Read) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    for repo in repos::all(state)? {
        for id in repos::active_tasks(state, &repo.id) {
            let task = TASKS.require(state, id?)?;
            let Some(code) = task.workflow.and_then(|work| work.code) else { continue };
            let has_part = code.landing_notes.as_ref().is_some_and(|it| it.landed_part.is_some());
            if has_part && code.has_merged_pull_request() {
                found.push(task.id);
            }
        }
    }
    Ok(found)
}

/// Records such a merge again, which finishes the task and moves its fix to a follow-up task.
fn finish_merged(context: &mut Context<'_>, task: TaskId) -> Result<(), CommandError> {
    let mut update = TaskUpdate::load(context, task)?;
    let Some(code) = &mut update.workflow.code else { return Ok(()) };
    let commit = code.landing_notes.as_mut().and_then(|notes| notes.landed_part.take());
    let Some(own) = repos::existing(context.state, &code.repo)?.target else { return Ok(()) };

    // The fix is found by the steps since the last landing, and this one came in its middle.
    let mut steps =
        STEPS.rows(&*context.state, STEPS.prefix_range::<TaskId>(task), Direction::Reverse);
    let landed = steps.find(|row| !row.as_ref().is_ok_and(|(_, it)| it.kind != StepKind::Landed));
    drop(steps);
    if let Some((key, step)) = landed.transpose()? {
        let deleted = Step { at: step.at, ..update.step(context, StepKind::Deleted, "")? };
        STEPS.put(context.state, key, &deleted)?;
    }

    tasks::record_merge(context, update, &own, commit.as_ref()).map(drop)
}
