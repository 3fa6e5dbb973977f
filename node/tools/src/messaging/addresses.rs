//! Address lookups for the command line, and advice for a task whose agent is not running.

use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{Fault, Read};
use nexus_node_core::{Context, errors};

/// Returns the ids of the agents or people that have or had an address, the current one first.
///
/// # Errors
/// If the address is that of a task without an agent, or the local state cannot be read.
pub fn holders(context: &Context, address: &str) -> Result<Vec<String>, ApiError> {
    let read = context
        .cluster
        .read_local(|view| Ok((conversations::holders(view, address)?, task_at(view, address)?)));
    let (ids, task) = read.map_err(errors::read_failed)?;
    let Some(task) = task.filter(|_| ids.is_empty()) else { return Ok(ids) };
    // An agent without hooks has a session, although it never registers.
    let owner = task.work.as_ref().and_then(|work| work.owner.clone());
    owner.map(|id| vec![id]).ok_or_else(|| no_agent(&task))
}

/// Returns the task that an address names.
pub(super) fn task_at(state: &dyn Read, address: &str) -> Result<Option<Task>, Fault> {
    conversations::task_number(address).map_or(Ok(None), |id| tasks::task(state, id))
}

/// Returns the error for a task that has no agent to address.
pub(super) fn no_agent(task: &Task) -> ApiError {
    let text = format!("task {} has no agent that can receive messages", task.id);
    ApiError::new(ErrorCode::NotFound, text).with_hint(Hint::text(next_step(task)))
}

/// Describes when a task's agent gets a message, if its task is not in progress.
pub(super) fn delayed_delivery(
    state: &dyn Read,
    reader: &CallerRow,
) -> Result<Option<String>, Fault> {
    let Some(id) = conversations::workspace_task(reader) else { return Ok(None) };
    let stopped = tasks::task(state, id)?.filter(|task| task.stage() != Stage::InProgress);
    Ok(stopped
        .map(|task| format!("only when the agent of task {id} runs again: {}", next_step(&task))))
}

/// Returns the command with which a person gives instructions for a task in its current stage.
fn next_step(task: &Task) -> String {
    let id = task.id;
    if task.work.is_none() {
        return format!("to see the task, run `nexus task show {id}`");
    }
    match task.stage() {
        Stage::Review => format!("to resume the task, run `nexus task reply {id} TEXT`"),
        Stage::Escalated => {
            format!("to retry the task, run `nexus task reassign {id} --comment TEXT`")
        }
        Stage::Unconfirmed | Stage::Waiting | Stage::Ready | Stage::InProgress => {
            format!("to leave instructions, run `nexus task comment {id} TEXT`")
        }
        Stage::Merging | Stage::Done | Stage::Failed | Stage::Cancelled => {
            "work on the task has ended, so create a new one with `nexus task add TEXT`".to_owned()
        }
    }
}
