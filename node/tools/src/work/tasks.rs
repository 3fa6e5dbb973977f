//! Tools that create, read, update and cancel tasks.
//!
//! A change returns the whole task. The log's reply is short (decision 107), so the rest is read
//! from a state that includes the change. If this node lags, the change is applied to its local
//! copy, and the result is marked as stale.

mod actions;
mod bases;
pub(crate) mod board;
mod board_view;
mod code;
pub mod diffs;
mod edits;
pub mod failovers;
mod finished;
pub mod history;
mod issues;
pub mod overview;
pub mod pending;
mod plans;
pub mod reviews;
mod revisions;
pub mod standing;
mod todos;
pub mod view;
mod waiting;

pub use board_view::BoardView;
use nexus_contract::tasks::{
    CancelTaskInput, CreateTaskInput, CreateTaskOutput, GetTaskInput, ListTasksInput,
    ListTasksOutput, Progress, Task, TaskStatus, UpdateTaskInput, invalid_task_time,
};
use nexus_contract::validate::Violation;
use nexus_contract::{ApiError, Hint, Listing, ReadMarks};
use nexus_domain::command::tasks as command;
use nexus_domain::command::tasks::{Expected, Metadata, TaskChange, TaskCommand};
use nexus_domain::conversations::caller_row;
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Command, Fault, Read, Rejection, Reply, TaskId, tasks};
use nexus_node_core::errors::{self, WriteError};
use nexus_node_core::read_revisions::Subject;
use nexus_node_core::{Call, Context, ToolResult, names};
use nexus_node_format::time;
use nexus_node_repos::PullRequests;
use nexus_raft::Committed;
use serde_json::{Map, Value};
pub use waiting::convert as convert_wait;

/// The maximum length of a metadata path in an error. Field names may be very long.
const FIELD_CHARS_MAX: usize = 100;
/// The hint for an id that does not exist.
const LISTING: Listing = Listing::Tasks;

/// `create_task`.
pub(crate) async fn create_task(
    context: &Context,
    pull_requests: &PullRequests,
    call: &Call<'_>,
    input: CreateTaskInput,
) -> ToolResult {
    let has_settings = input.needs_criteria() && input.title.is_some() && input.ttl.is_none();
    let result = if input.needs_board() || (has_settings && input.start.is_some()) {
        Box::pin(board::create(context, pull_requests, call, input)).await?
    } else if has_settings {
        Box::pin(todos::create(context, pull_requests, call, input)).await?
    } else {
        Box::pin(create_without_settings(context, call, input, None)).await?
    };
    revisions::note_created(context, call, &result);
    Ok(result)
}

/// Creates a to-do, and ignores its settings. `refusal` is the reason why they cannot be stored.
async fn create_without_settings(
    context: &Context,
    call: &Call<'_>,
    input: CreateTaskInput,
    refusal: Option<String>,
) -> ToolResult {
    let lacks_criteria = input.needs_criteria();
    let meeting = input.source_meeting_id;
    let metadata = checked_metadata(call, input.metadata)?;
    let command = TaskCommand::Create {
        source_meeting: meeting.clone(),
        metadata: metadata.clone(),
        ttl: input.ttl,
        title: input.title.clone(),
        text: input.text,
    };
    let changed = propose(context, call, command).await.map_err(|error| {
        let what = format!("meeting {}", meeting.as_deref().unwrap_or_default());
        // Only tool calls have this argument.
        let text = "list_meetings shows the existing meetings; or leave it out".to_owned();
        errors::explain_not_found(error, "source_meeting_id", &what, Hint::Text { text })
    })?;
    let create = |_unknown, by: &Author| {
        Some(tasks::Task {
            id: changed.id,
            status: command::TaskStatus::Pending,
            progress: 0,
            source_meeting: meeting,
            target: String::new(),
            metadata: metadata.map(|metadata| metadata.json),
            result_uri: None,
            error_message: None,
            created_at: changed.updated_at,
            created_by: by.id.clone(),
            updated_at: changed.updated_at,
            updated_by: by.id.clone(),
            updated_by_name: by.name.clone(),
            ttl: input.ttl,
            opened_tick: 0,
            finished_tick: None,
            title: input.title,
            workflow: None,
            draft: None,
            key: None,
            schedule: None,
            scheduled_by: None,
        })
    };
    // Its text is left out: the caller has just written it.
    let (task, marks) = read_changed(context, call, &changed, create).await?;
    let mut message = format!("Created task {}.", changed.id);
    let note = context.cluster.read_local(|view| duplicate_note(view, call, changed.same_target));
    message.extend(note.map_err(errors::read_failed)?);
    if let Some(refusal) = refusal {
        message += &format!(" All its settings were ignored, because one was refused: {refusal}");
    } else if lacks_criteria {
        message.push_str(
            " It has no acceptance criteria, so owner, approver, depends_on, risk, project, agent, \
             model, machine, profile, branch, stack, lease and max_tokens were ignored.",
        );
    }
    marks.stamp(&CreateTaskOutput {
        task_id: changed.id.to_string(),
        status: from_status(changed.status),
        message,
        task,
        existing: false,
    })
}

/// Returns the sentence about another task with the same target, if the caller sees that task.
fn duplicate_note(
    state: &dyn Read,
    call: &Call<'_>,
    other: Option<TaskId>,
) -> Result<Option<String>, Fault> {
    let Some(other) = other else { return Ok(None) };
    if let Some(scope) = call.scope
        && scope.hides_task(state, other)?
    {
        return Ok(None);
    }
    Ok(Some(format!(
        " Task {other} has the same target and is not finished: check whether it is the same work."
    )))
}

/// Returns a task with its text and its latest check.
pub(crate) fn task_with_text(state: &BoardView<'_>, id: TaskId) -> Result<Option<Task>, Fault> {
    let Some(row) = tasks::task(state, id)? else { return Ok(None) };
    let mut task = Task { text: tasks::text(state, id)?, ..to_task(state, &row)? };
    if let Some(plan) = &mut task.plan {
        plans::add_texts(state, &row, plan)?;
    }
    if let Some(commits) = task.board.as_mut().and_then(|work| work.code.as_mut()) {
        commits.check = code::last_check(state, id)?;
    }
    Ok(Some(task))
}

/// `get_task`: a read.
pub(crate) async fn get_task(
    context: &Context,
    call: &Call<'_>,
    input: GetTaskInput,
) -> ToolResult {
    let id = parse_task_id("taskId", &input.task_id)?;
    let fresh = context
        .read(|view| {
            let mut task = task_with_text(&BoardView::new(view, context), id)?;
            if input.full == Some(true)
                && let Some(task) = &mut task
            {
                task.history = history::full_history(view, id)?;
            }
            Ok(task)
        })
        .await?;
    let marks = context.marks(call, &fresh);
    let task = fresh.value.ok_or_else(|| {
        errors::not_found_as_of(&marks, "taskId", &format!("task {}", input.task_id), LISTING)
    })?;
    revisions::note_read(context, call, &task);
    marks.stamp(&task)
}

/// `list_tasks`: a read.
pub(crate) async fn list_tasks(
    context: &Context,
    call: &Call<'_>,
    input: ListTasksInput,
) -> ToolResult {
    // The task itself may be gone by now, but its number still marks a place in the list.
    let before = input.before.as_deref().map(|id| parse_task_id("before", id)).transpose()?;
    let status = input.status.map(into_status);
    let limit = usize::try_from(input.limit).unwrap_or(usize::MAX);
    let fresh = context
        .read(|view| {
            let tasks::Page { tasks, more } =
                tasks::list(&call.visible(view), status, before, limit)?;
            let count = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
            Ok(ListTasksOutput {
                count,
                tasks: to_tasks(&BoardView::new(view, context), &tasks)?,
                more,
            })
        })
        .await?;
    context.marks(call, &fresh).stamp(&fresh.value)
}

/// `update_task`: of several calls that expect the same state, only the first succeeds.
pub(crate) async fn update_task(
    context: &Context,
    call: &Call<'_>,
    input: UpdateTaskInput,
) -> ToolResult {
    let task = parse_task_id("taskId", &input.task_id)?;
    let given = Expectation {
        status: input.expected_status,
        updated_at: input.expected_updated_at.as_deref(),
    };
    let mut expected = expected(call, given)?;
    let read = context.revisions.get(call, Subject::Task(task));
    let created = context.revisions.get(call, Subject::CreatedTask(task));
    let rewrites = input.title.is_some() || input.text.is_some();
    let replaces = rewrites || input.metadata.is_some();
    let ends = matches!(input.status, Some(TaskStatus::Completed | TaskStatus::Cancelled));
    if (replaces || ends) && expected.updated_at.is_none() {
        expected.revision = if rewrites { read.or(created) } else { read };
        // The metadata of a running task with criteria changes without a new revision.
        if input.metadata.is_some() {
            expected.metadata_read_at = context.revisions.updated_at(call, task);
        }
    }
    let change = TaskChange {
        status: input.status.map(into_status).into(),
        progress: input.progress.map(Progress::millionths),
        result_uri: input.result_uri,
        error_message: input.error_message,
        metadata: checked_metadata(call, input.metadata)?,
        title: input.title,
        text: input.text,
        note: None,
    };
    let command = TaskCommand::Update { task, expected, change: change.clone() };
    let confirmed = propose(context, call, command).await;
    let confirmed = confirmed.map_err(|error| explain_error(error, &input.task_id, given))?;
    let (changed, marks) = changed_task(context, call, &confirmed, &change).await?;
    // The result shows the whole task, and so replaces an earlier reading.
    if read.is_some() {
        revisions::note_read(context, call, &changed);
    } else if created.is_some() {
        context.revisions.note(call, Subject::CreatedTask(task), changed.revision);
    }
    marks.stamp(&changed)
}

/// `cancel_task`: cancels a task that is not finished.
pub(crate) async fn cancel_task(
    context: &Context,
    call: &Call<'_>,
    input: CancelTaskInput,
) -> ToolResult {
    let task = parse_task_id("taskId", &input.task_id)?;
    let given = Expectation {
        status: input.expected_status,
        updated_at: input.expected_updated_at.as_deref(),
    };
    let mut expected = expected(call, given)?;
    if expected.updated_at.is_none() {
        expected.revision = context.revisions.get(call, Subject::Task(task));
    }
    let command = TaskCommand::Cancel { task, expected };
    let confirmed = propose(context, call, command).await;
    let confirmed = confirmed.map_err(|error| explain_error(error, &input.task_id, given))?;
    let (changed, marks) = changed_task(context, call, &confirmed, &TaskChange::default()).await?;
    marks.stamp(&changed)
}

/// Returns a task after a change. Its new status is the one that the log returned.
async fn changed_task(
    context: &Context,
    call: &Call<'_>,
    confirmed: &ConfirmedChange,
    change: &TaskChange,
) -> Result<(Task, ReadMarks), ApiError> {
    let apply =
        |known: Option<tasks::Task>, by: &Author| Some(apply_change(known?, confirmed, change, by));
    let (task, marks) = read_changed(context, call, confirmed, apply).await?;
    // An agent that claims a task gets its instructions from this result.
    let text = match &change.text {
        Some(text) => Some(text.clone()).filter(|text| !text.is_empty()),
        None => {
            let text = context.cluster.read_local(|view| tasks::text(view, confirmed.id));
            text.map_err(errors::read_failed)?
        }
    };
    Ok((Task { text, ..task }, marks))
}

/// A change that the log has confirmed.
struct ConfirmedChange {
    id: TaskId,
    status: command::TaskStatus,
    updated_at: u64,
    same_target: Option<TaskId>,
    committed: Committed,
}

/// The author of a change.
struct Author {
    id: String,
    /// Its name; empty for an instance.
    name: String,
}

async fn propose(
    context: &Context,
    call: &Call<'_>,
    command: TaskCommand,
) -> Result<ConfirmedChange, WriteError> {
    let committed = context.propose(call, Command::Task(command)).await?;
    let Reply::Task { id, status, updated_at, same_target } = committed.reply else {
        return Err(errors::unexpected_reply(call.tool).into());
    };
    Ok(ConfirmedChange { id, status, updated_at, same_target, committed })
}

/// Returns the task with the change. If this node does not apply the change in time, `apply` builds
/// the task from the local copy and the call's input.
async fn read_changed(
    context: &Context,
    call: &Call<'_>,
    changed: &ConfirmedChange,
    apply: impl FnOnce(Option<tasks::Task>, &Author) -> Option<tasks::Task>,
) -> Result<(Task, ReadMarks), ApiError> {
    let not_visible = || {
        let ConfirmedChange { id, status, updated_at, .. } = changed;
        let status = status.word();
        let at = time::text(*updated_at);
        let text = format!(
            "this call has changed task {id}: it is {status}, updated_at {at}; this machine is too \
             far behind to show the rest"
        );
        errors::visible_later(&text, call.request_id, "get_task")
    };
    let query = |view: &nexus_raft::View<'_>| tasks::task(view, changed.id);
    let after = context.read_after_write(call, &changed.committed, query).await?;
    let to_task = |row: &tasks::Task| {
        let read = context.cluster.read_local(|view| to_task(&BoardView::new(view, context), row));
        read.map_err(errors::read_failed)
    };
    if after.includes_write {
        return Ok((to_task(&after.value.ok_or_else(not_visible)?)?, after.marks));
    }
    let caller = call.require_caller()?;
    let name = context.cluster.read_local(|view| caller_row(view, &caller.id));
    let name = name.map_err(errors::read_failed)?.map(|known| known.name);
    let by = Author { id: caller.id.clone(), name: name.unwrap_or_default() };
    let row = apply(after.value, &by).ok_or_else(not_visible)?;
    Ok((to_task(&row)?, after.marks))
}

/// Applies a change to this node's stale copy of a task.
fn apply_change(
    mut known: tasks::Task,
    changed: &ConfirmedChange,
    change: &TaskChange,
    by: &Author,
) -> tasks::Task {
    known.status = changed.status;
    known.updated_at = changed.updated_at;
    known.updated_by.clone_from(&by.id);
    known.updated_by_name.clone_from(&by.name);
    known.progress = change.progress.unwrap_or(known.progress);
    let TaskChange { result_uri, error_message, metadata, title, .. } = change.clone();
    known.title = title.or(known.title);
    known.result_uri = result_uri.or(known.result_uri);
    known.error_message = error_message.or(known.error_message);
    known.metadata = metadata.map(|metadata| metadata.json).or(known.metadata);
    known
}

/// Converts a task to the contract's type.
///
/// # Errors
/// If the local state cannot be read.
pub fn to_task(state: &BoardView<'_>, row: &tasks::Task) -> Result<Task, Fault> {
    let metadata = row.metadata.as_deref().map(from_metadata).transpose().map_err(|error| {
        Fault::at(&[], format!("metadata of task {} is not a JSON object: {error}", row.id))
    })?;
    let name = Some(&row.updated_by_name).filter(|name| !name.is_empty());
    let board = row.workflow.as_ref().map(|work| view::work(state, row, work)).transpose()?;
    let needs_fix =
        board.as_ref().and_then(|it| Some(it.waiting_for.as_ref()?.needs_fix(it.confirmed)));
    Ok(Task {
        id: row.id.to_string(),
        title: row.title.clone(),
        text: None,
        status: from_status(row.status),
        stage: view::stage(row.stage()),
        situation: Some(standing::situation(state, row, needs_fix == Some(true))?),
        actions: view::actions(state, row)?,
        progress: Progress::from_millionths(row.progress),
        source_meeting_id: row.source_meeting.clone(),
        metadata,
        result_uri: row.result_uri.clone(),
        error_message: row.error_message.clone(),
        created_at: time::text(row.created_at),
        created_by: row.created_by.clone(),
        updated_at: time::text(row.updated_at),
        revision: row.revision(),
        updated_by: row.updated_by.clone(),
        updated_by_name: name.cloned(),
        ttl: row.ttl,
        parent: row.workflow.as_ref().and_then(|work| work.parent).map(|id| id.to_string()),
        plan: row.workflow.as_ref().and_then(plans::plan),
        draft: todos::draft(state, row)?,
        priority: todos::from_priority(row.priority()),
        key: row.key.clone(),
        schedule: super::schedules::view(row),
        scheduled_by: row.scheduled_by.map(|id| id.to_string()),
        history: Vec::new(),
        board,
    })
}

/// Converts many tasks.
///
/// # Errors
/// If the local state cannot be read.
pub fn to_tasks(state: &BoardView<'_>, rows: &[tasks::Task]) -> Result<Vec<Task>, Fault> {
    rows.iter().map(|row| to_task(state, row)).collect()
}

/// Parses the id of a task. Only a number in the form that was shown is valid.
///
/// # Errors
/// `NotFound` for any other text.
pub fn parse_task_id(field: &str, id: &str) -> Result<TaskId, ApiError> {
    let digits = id.strip_prefix('#').unwrap_or(id);
    let number = digits.parse().ok().filter(|number: &TaskId| number.to_string() == digits);
    number.ok_or_else(|| task_not_found(field, id))
}

fn task_not_found(field: &str, id: &str) -> ApiError {
    errors::not_found(field, &format!("task {id}"), LISTING)
}

/// The state in which a caller expects a task to be.
#[derive(Clone, Copy, Default)]
struct Expectation<'a> {
    status: Option<TaskStatus>,
    updated_at: Option<&'a str>,
}

fn expected(call: &Call<'_>, given: Expectation<'_>) -> Result<Expected, ApiError> {
    let Expectation { status, updated_at } = given;
    let updated_at = updated_at.map(|given| {
        let invalid_time = || ApiError::invalid_arguments(call.tool, invalid_task_time());
        time::millis(given).ok_or_else(invalid_time)
    });
    let status = status.map(into_status).into();
    Ok(Expected { status, updated_at: updated_at.transpose()?, ..Expected::default() })
}

/// Adds the field to an error about a task: the expectation that does not hold, or else the task.
fn explain_error(error: WriteError, id: &str, given: Expectation<'_>) -> ApiError {
    let Expectation { status, updated_at } = given;
    let field = match error.rejection {
        Some(Rejection::TaskChanged { status: now, .. })
            if status.is_some_and(|status| into_status(status) != now) =>
        {
            "expected_status"
        }
        Some(Rejection::TaskChanged { updated_at: now, .. })
            if updated_at.is_some_and(|time| time::millis(time) != Some(now)) =>
        {
            "expected_updated_at"
        }
        _ => "taskId",
    };
    let error = error.with_field_if_about(EntityKind::Task, field);
    errors::explain_not_found(error, "taskId", &format!("task {id}"), LISTING)
}

/// Converts metadata for the log. Its names and texts are shown like any other text, so they must
/// not have control characters either. Other than that, it is free-form.
pub(crate) fn checked_metadata(
    call: &Call<'_>,
    given: Option<Map<String, Value>>,
) -> Result<Option<Metadata>, ApiError> {
    let Some(given) = given else { return Ok(None) };
    check_names("metadata", &given)
        .map_err(|violation| ApiError::invalid_arguments(call.tool, violation))?;
    Ok(Some(into_metadata(given)))
}

fn check_names(field: &str, given: &Map<String, Value>) -> Result<(), Violation> {
    for (name, value) in given {
        check_printable(field, "name", name)?;
        check_value(&format!("{field}.{name}"), value)?;
    }
    Ok(())
}

/// Checks a value at any depth: JSON input is at most 128 levels deep.
fn check_value(field: &str, value: &Value) -> Result<(), Violation> {
    match value {
        Value::String(text) => check_printable(field, "text", text),
        Value::Array(list) => list.iter().try_for_each(|value| check_value(field, value)),
        Value::Object(names) => check_names(field, names),
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
    }
}

fn check_printable(field: &str, what: &str, given: &str) -> Result<(), Violation> {
    let breaks = |letter: char| matches!(letter, '\n' | '\r' | '\t' | '\u{c}');
    let bad = given.chars().find(|letter| letter.is_control() && !breaks(*letter));
    bad.map_or(Ok(()), |bad| {
        let rule = format!(
            "has a {what} with the control character U+{:04X} in it; give texts without control \
             characters other than line breaks and tabs",
            u32::from(bad)
        );
        let field: String = field.chars().take(FIELD_CHARS_MAX).collect();
        Err(Violation::new(field, rule))
    })
}

fn into_metadata(given: Map<String, Value>) -> Metadata {
    let target = names::composed(given.get("target").and_then(Value::as_str).unwrap_or_default());
    Metadata { json: Value::Object(given).to_string(), target }
}

fn from_metadata(json: &str) -> serde_json::Result<Map<String, Value>> {
    serde_json::from_str(json)
}

fn into_status(status: TaskStatus) -> command::TaskStatus {
    match status {
        TaskStatus::Pending => command::TaskStatus::Pending,
        TaskStatus::Running => command::TaskStatus::Running,
        TaskStatus::Completed => command::TaskStatus::Completed,
        TaskStatus::Failed => command::TaskStatus::Failed,
        TaskStatus::Cancelled => command::TaskStatus::Cancelled,
    }
}

fn from_status(status: command::TaskStatus) -> TaskStatus {
    match status {
        command::TaskStatus::Pending => TaskStatus::Pending,
        command::TaskStatus::Running => TaskStatus::Running,
        command::TaskStatus::Completed => TaskStatus::Completed,
        command::TaskStatus::Failed => TaskStatus::Failed,
        command::TaskStatus::Cancelled => TaskStatus::Cancelled,
    }
}

#[cfg(test)]
mod tests;
