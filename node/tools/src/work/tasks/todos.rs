//! The settings of to-dos, priorities and keys, as the tools show them.

use nexus_contract::board::{Priority, Work};
use nexus_contract::tasks::{CreateTaskInput, CreateTaskOutput};
use nexus_contract::{ApiError, ErrorCode, Hint, Reason};
use nexus_domain::command::board as command;
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Fault, TaskId};
use nexus_node_core::{Call, Context, ToolResult};
use nexus_node_repos::PullRequests;

use super::{BoardView, board, create_without_settings, to_task, view};
use crate::content::assets::hex;
use crate::content::uploads::digest;

/// Creates a to-do with its settings, or without them if one is refused. Programs rely on
/// the call's success.
pub(super) async fn create(
    context: &Context,
    pull_requests: &PullRequests,
    call: &Call<'_>,
    input: CreateTaskInput,
) -> ToolResult {
    let refusal = match Box::pin(board::create(context, pull_requests, call, input.clone())).await {
        Err(error) if is_refusal_of_input(&error) => error.to_string(),
        // The request id may belong to a creation without settings, such as one before the upgrade.
        Err(error) if error.code == ErrorCode::Conflict => {
            return Box::pin(create_without_settings(context, call, input, None)).await;
        }
        result => return result,
    };
    // The log keeps the refusal under the call's id, so every retry gets here, and derives the same
    // id. Callers' own ids have no control characters.
    let id = call.request_id.map(|id| format!("\u{1}to-do/{}", hex(&digest(id.as_bytes()))));
    let second = Call { request_id: id.as_deref(), ..call.clone() };
    let result = Box::pin(create_without_settings(context, &second, input, Some(refusal))).await;
    result.map_err(|error| match call.request_id {
        Some(id) if error.request_id.is_some() => {
            error.with_request_id(id).with_hint(Hint::Repeat { request_id: id.to_owned() })
        }
        Some(_) | None => error,
    })
}

/// Returns whether nothing was created because of an argument. A missing `taskId` instead means
/// that an earlier attempt's task was deleted.
fn is_refusal_of_input(error: &ApiError) -> bool {
    error.is(Reason::NotAllowed)
        || error.code == ErrorCode::InvalidArguments
        || (error.code == ErrorCode::NotFound && error.field() != Some("taskId"))
}

/// Returns whether a task is a to-do that can be started.
pub(super) fn can_start(task: &Task) -> bool {
    task.workflow.is_none() && task.stage() == tasks::Stage::Ready
}

/// Converts the settings of a to-do; `None` if all have their defaults.
pub(super) fn draft(state: &BoardView<'_>, task: &Task) -> Result<Option<Box<Work>>, Fault> {
    let Some(row) = &task.draft else { return Ok(None) };
    let work = Work { waiting: None, ..view::work(state, task, row)? };
    Ok((work != Work::default()).then(|| Box::new(work)))
}

/// Returns the result of a creation whose key belongs to an earlier task.
pub(super) fn existing(
    state: &BoardView<'_>,
    id: TaskId,
) -> Result<Option<CreateTaskOutput>, Fault> {
    let kept = tasks::task(state, id)?;
    let is_deleted = kept.is_none();
    let Some(row) = kept.or(tasks::deleted_with_key(state, id)?) else { return Ok(None) };
    let mut task = to_task(state, &row)?;
    let mut message = format!("Task {id} already has this key, so nothing was created. ");
    if is_deleted {
        task.actions.clear();
        message += "It has finished, and was deleted since.";
    } else {
        message += &view::describe(&task);
    }
    let task_id = id.to_string();
    let status = task.status;
    Ok(Some(CreateTaskOutput { task_id, status, message, task, existing: true }))
}

pub(super) fn into_priority(priority: Priority) -> command::Priority {
    match priority {
        Priority::Urgent => command::Priority::Urgent,
        Priority::High => command::Priority::High,
        Priority::Normal => command::Priority::Normal,
        Priority::Low => command::Priority::Low,
    }
}

/// Converts a priority; `None` if it is normal.
pub(super) fn from_priority(priority: command::Priority) -> Option<Priority> {
    match priority {
        command::Priority::Urgent => Some(Priority::Urgent),
        command::Priority::High => Some(Priority::High),
        command::Priority::Normal => None,
        command::Priority::Low => Some(Priority::Low),
    }
}
