//! Tells an agent that starts a task if this machine's clone has commits that the task will lack.
//!
//! People get no note, because the command line and the web UI warn them before the start.

use nexus_contract::board::{Action, BoardInput};
use nexus_contract::tasks::{CreateTaskInput, Task};
use nexus_domain::people;
use nexus_node_coding::Worker;
use nexus_node_core::{Call, Context, ToolResult, with_note};
use nexus_node_repos::{PullRequests, Registry};
use serde::Deserialize as _;
use serde_json::{Map, Value};

use super::tasks;

/// `create_task`, with the note.
pub(crate) async fn create_task(
    context: &Context,
    pull_requests: &PullRequests,
    registry: &Registry,
    call: &Call<'_>,
    input: CreateTaskInput,
) -> ToolResult {
    let starts = input.starts();
    let result = Box::pin(tasks::create_task(context, pull_requests, call, input)).await?;
    let is_new = result.get("existing").and_then(Value::as_bool) != Some(true);
    let note = if starts && is_new { note_for(registry, call, &result).await } else { None };
    Ok(with_note(result, note))
}

/// `board`, with the note.
pub(crate) async fn board(
    context: &Context,
    worker: &Worker,
    registry: &Registry,
    call: &Call<'_>,
    input: BoardInput,
) -> ToolResult {
    let starts = matches!(input.action, Action::Start | Action::Confirm);
    let result = Box::pin(tasks::board::board(context, worker, call, input)).await?;
    let note = if starts { note_for(registry, call, &result).await } else { None };
    Ok(with_note(result, note))
}

/// Returns the note for the task in a result.
async fn note_for(
    registry: &Registry,
    call: &Call<'_>,
    result: &Map<String, Value>,
) -> Option<String> {
    // An agent with a token works elsewhere, so the clone is not its user's.
    if call.scope.is_some() || people::is_person(&call.known_caller()?.id) {
        return None;
    }
    let (project, target) = project_and_branch(result)?;
    let branch = registry.unshared_branch(&project).await?;
    target.is_none_or(|target| target == branch).then(|| {
        format!(
            "The clone of {project} on this machine has commits on {branch} that the task will \
             lack. If it needs them, ask the user to push them."
        )
    })
}

/// Returns the project of the task in a result, and the branch that it names.
fn project_and_branch(result: &Map<String, Value>) -> Option<(String, Option<String>)> {
    let task = Task::deserialize(result.get("task")?).ok()?;
    let work = task.settings()?;
    Some((work.project.clone()?, work.branch.clone()))
}
