//! Lists the failovers of a task with its subtasks, and those of a period.

use std::collections::BTreeSet;

use nexus_contract::inbox::Failover;
use nexus_domain::{Fault, Read, TaskId, events, tasks};
use nexus_node_format::time;

/// The number of interruptions whose tasks are read for a period. Each render of the Inbox does so.
const INTERRUPTIONS_MAX: usize = 20;

/// The latest failovers of a period.
#[derive(Debug)]
pub(crate) struct Recent {
    pub(crate) failovers: Vec<Failover>,
    /// True if the period has further interruptions.
    pub(crate) has_more: bool,
}

/// Returns the failovers of a task and of its subtasks, newest first.
///
/// # Errors
/// If the local state cannot be read.
pub fn with_subtasks(state: &dyn Read, task: TaskId) -> Result<Vec<Failover>, Fault> {
    let plan = tasks::task(state, task)?.and_then(|task| task.workflow?.breakdown);
    let subtasks = plan.into_iter().flat_map(|plan| plan.subtasks);
    of_tasks(state, subtasks.chain([task]).collect(), 0)
}

/// Returns the failovers from a time in milliseconds since 1970.
pub(crate) fn since(state: &dyn Read, start: u64) -> Result<Recent, Fault> {
    let mut events = events::list(state, Some("task.interrupt"), INTERRUPTIONS_MAX + 1)?;
    let has_more = events.get(INTERRUPTIONS_MAX).is_some_and(|event| event.at >= start);
    // A task that was interrupted before the period may have continued during it.
    events.truncate(INTERRUPTIONS_MAX);
    let ids = events.into_iter().filter_map(|event| event.target?.parse().ok());
    Ok(Recent { failovers: of_tasks(state, ids.collect(), start)?, has_more })
}

fn of_tasks(state: &dyn Read, ids: BTreeSet<TaskId>, start: u64) -> Result<Vec<Failover>, Fault> {
    let mut found = Vec::new();
    for id in ids {
        for tasks::Failover { at, from, was_asleep, to } in tasks::failovers(state, id)? {
            if at >= start {
                let at = time::text(at);
                found.push(Failover { task: id.to_string(), at, from, was_asleep, to });
            }
        }
    }
    found.sort_by(|one, other| other.at.cmp(&one.at));
    Ok(found)
}
