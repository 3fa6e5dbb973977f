//! Chooses the log command for an action on a task.
//!
//! A task with criteria takes the action as it is. A task without criteria has only a status, so
//! the action becomes an update with a compare-and-set on that status. The log decides between
//! concurrent actions either way.

use nexus_contract::tasks::ASSIGNEE;
use nexus_contract::{ApiError, ErrorCode, Hint, Violation};
use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Evidence, Move};
use nexus_domain::command::tasks::{Expected, Metadata, TaskChange, TaskCommand};
use nexus_domain::tasks::{self, Action, Stage, Task};
use nexus_domain::{Command, Epoch, Rejection, TaskId, limits, people};
use nexus_node_core::errors::{self, WriteError};
use nexus_node_core::{Call, Context};
use nexus_node_format::names::shown_name;

use super::{LISTING, checked_metadata, from_metadata, waiting};

/// An action that a caller requests.
pub(super) struct Request {
    /// The task's number.
    pub(super) task: TaskId,
    /// The assignment that the caller means. A task without criteria has none.
    pub(super) epoch: Option<Epoch>,
    /// The revision that the caller has read.
    pub(super) revision: Option<u64>,
    /// The caller's comment.
    pub(super) text: String,
    /// The action, with its arguments.
    pub(super) what: Move,
}

/// Returns the command for a request; `None` if the task is already in the requested state.
pub(super) async fn command(
    context: &Context,
    call: &Call<'_>,
    request: &Request,
) -> Result<Option<Command>, ApiError> {
    let caller = call.require_caller()?;
    let id = request.task;
    let with_criteria = || Ok(Some(board_command(request, people::is_person(&caller.id))));
    if matches!(request.what, Move::Depend(_)) {
        return with_criteria();
    }
    // A started task never becomes a to-do again, so any copy of it answers that.
    let local = context.cluster.read_local(|view| tasks::task(view, id));
    if local.map_err(errors::read_failed)?.is_some_and(|task| task.workflow.is_some()) {
        return with_criteria();
    }
    let fresh = context.read(|view| tasks::task(view, id)).await?;
    match &fresh.value {
        Some(task) if task.workflow.is_none() => update_command(context, call, request, task),
        None if fresh.stale.is_some() => {
            let marks = context.marks(call, &fresh);
            Err(errors::not_found_as_of(&marks, "taskId", &format!("task {id}"), LISTING))
        }
        Some(_) | None => with_criteria(),
    }
}

/// Converts the refusal of a [`command`], so that it names the stage instead of the status.
pub(super) fn explain_error(request: &Request, failed: WriteError) -> ApiError {
    let Some(Rejection::TaskChanged { task, status, by, by_name, .. }) = &failed.rejection else {
        return errors::explain_missing(failed);
    };
    let action = Action::from(&request.what);
    let stage = Stage::from_status(*status);
    let allowed = action.stages(false);
    let advice = if allowed.contains(&stage) {
        "it has just changed, so try again".to_owned()
    } else {
        let stages: Vec<_> = allowed.iter().map(|stage| stage.words()).collect();
        format!("this needs a task that {}", stages.join(" or "))
    };
    let by = shown_name(by, by_name);
    let text = format!("task {task} {}, last changed by {by}; {advice}", stage.words());
    ApiError::new(ErrorCode::Conflict, text)
}

/// Adds the next step to the refusal of an approval, a change request or a cancellation.
pub(super) fn with_retry_hint(context: &Context, request: &Request, error: ApiError) -> ApiError {
    let has_hint = matches!(request.what, Move::Accept | Move::Return | Move::Cancel);
    if !has_hint || error.code != ErrorCode::Conflict {
        return error;
    }
    let known = context.cluster.read_local(|view| tasks::task(view, request.task));
    let Ok(Some(task)) = known else { return error };
    let id = task.id;
    let has_workspace = task.workflow.as_ref().is_some_and(|it| it.repo().is_some());
    if request.what == Move::Accept {
        // The task was in review a moment ago, so its stage alone would explain nothing.
        let code = task.workflow.filter(|it| it.stage == Stage::InProgress).and_then(|it| it.code);
        let resumed = code.filter(|code| code.is_follow_up);
        let Some(why) = resumed.and_then(|code| code.blocked) else { return error };
        error.wrap(format!("task {id} is in progress again, because {why}"))
    } else if request.what == Move::Cancel {
        let code =
            task.workflow.filter(|work| work.stage == Stage::Done).and_then(|work| work.code);
        let open = code.filter(tasks::CodeChange::has_open_pull_request);
        let Some(url) = open.and_then(|code| code.pull_request) else { return error };
        let text = format!(
            "task {id} has an open pull request: close {url} first, and cancel the task once it \
             appears in the Inbox"
        );
        ApiError::new(ErrorCode::Conflict, text)
    } else if task.stage() == Stage::Escalated {
        error.with_hint(Hint::text(format!("to retry, {}", waiting::retry(&id.to_string()))))
    } else if task.stage() == Stage::InProgress && has_workspace {
        error.with_hint(Hint::text(format!("to prompt its agent: nexus task open {id} --session")))
    } else {
        error
    }
}

fn board_command(request: &Request, is_person: bool) -> Command {
    let Request { task, epoch, revision, text, what } = request;
    // The state machine requires a reason of some length. Only agents have to write one.
    let reason = text.trim();
    let is_short = reason.chars().count() < limits::team::REASON_CHARS_MIN;
    let text = if !(is_person && is_short && *what == Move::Cancel) {
        text.clone()
    } else if reason.is_empty() {
        "no reason given".to_owned()
    } else {
        format!("reason given: {reason}")
    };
    Command::Board(BoardCommand::Move {
        task: *task,
        epoch: *epoch,
        text,
        what: what.clone(),
        revision: *revision,
    })
}

/// Returns the update for a task without criteria.
fn update_command(
    context: &Context,
    call: &Call<'_>,
    request: &Request,
    task: &Task,
) -> Result<Option<Command>, ApiError> {
    let action = Action::from(&request.what);
    let stage = task.stage();
    let Some(change) = change(call, request, task)? else { return Ok(None) };
    // Assigning replaces all of the metadata, so it must not overwrite a concurrent change.
    let updated_at = change.metadata.is_some().then_some(task.updated_at);
    let update = |from: &Stage| {
        let status = Some(from.status()).into();
        let expected =
            Expected { status, updated_at, revision: request.revision, metadata_read_at: None };
        Command::Task(TaskCommand::Update { task: task.id, expected, change: change.clone() })
    };
    let allowed = action.stages(false);
    let caller = call.require_caller()?;
    // A retry has to repeat the first command, although the stage has changed since.
    let first = context
        .cluster
        .read_local(|view| context.first_command(view, call, caller, allowed.iter().map(update)))
        .map_err(errors::read_failed)?;
    // In any other stage the log refuses the command, and says who changed the task.
    let from = allowed.iter().find(|from| **from == stage).or(allowed.first());
    Ok(first.or_else(|| from.map(update)))
}

/// Returns the change to a task without criteria; `None` if there is nothing to change.
fn change(call: &Call<'_>, request: &Request, task: &Task) -> Result<Option<TaskChange>, ApiError> {
    let to =
        |stage: Stage| TaskChange { status: Some(stage.status()).into(), ..TaskChange::default() };
    let unsupported = |why: &str| {
        let text = format!("task {} is a to-do, so {why}", task.id);
        Err(ApiError::new(ErrorCode::Conflict, text))
    };
    let text = request.text.trim();
    let note = (!text.is_empty()).then(|| text.to_owned());
    Ok(Some(match &request.what {
        Move::Claim => TaskChange { note, ..to(Stage::InProgress) },
        Move::Release => TaskChange { note, ..to(Stage::Ready) },
        Move::Submit(evidence) => TaskChange {
            progress: Some(limits::PROGRESS_MAX),
            result_uri: result(call, text, evidence)?,
            ..to(Stage::Done)
        },
        Move::Cancel => TaskChange { error_message: note, ..to(Stage::Cancelled) },
        Move::Reopen => TaskChange {
            progress: Some(0),
            error_message: Some(String::new()),
            note,
            ..to(Stage::Ready)
        },
        Move::Assign { tokens_max: Some(_), .. } => return unsupported("it has no token budget"),
        Move::Assign { owner, tokens_max: None } => {
            let metadata = with_assignee(call, task, owner.as_deref())?;
            let json = metadata.as_ref().map(|metadata| metadata.json.as_str());
            if task.stage() == Stage::Ready && json == task.metadata.as_deref() && note.is_none() {
                return Ok(None);
            }
            TaskChange { metadata, note, ..to(Stage::Ready) }
        }
        // A script can run the same steps for every task.
        Move::Accept | Move::Renew if changes_nothing(&request.what, task) => {
            if note.is_some() {
                return unsupported("this action stores no text; omit it, or add a comment");
            }
            return Ok(None);
        }
        Move::Accept => return unsupported("it needs no review; it is done once it is submitted"),
        Move::Return => return unsupported("it has no review; reopen it instead"),
        Move::Renew => return unsupported("it has no idle timeout"),
        Move::Confirm => return unsupported("it needs no confirmation; start it instead"),
        Move::Depend(_) => return unsupported("it cannot depend on other tasks"),
        Move::Promise { .. } | Move::Decline => return unsupported("it has no due date"),
    }))
}

/// Returns whether an approval or a renewal finds a to-do in the stage to which it would lead.
fn changes_nothing(what: &Move, task: &Task) -> bool {
    matches!((what, task.stage()), (Move::Accept, Stage::Done) | (Move::Renew, Stage::InProgress))
}

/// Joins the parts of a submission into the one result that a task without criteria stores.
fn result(call: &Call<'_>, text: &str, evidence: &Evidence) -> Result<Option<String>, ApiError> {
    let files = evidence.files.iter().map(String::as_str);
    let parts = [text, evidence.output.trim()].into_iter().chain(files);
    let parts: Vec<_> =
        parts.chain([evidence.diff.as_str()]).filter(|part| !part.is_empty()).collect();
    let result = parts.join("\n");
    if result.len() > limits::TASK_URI_BYTES_MAX {
        let rule = format!(
            "have {} bytes together, and a task without criteria stores at most {}; give a \
             summary or a link",
            result.len(),
            limits::TASK_URI_BYTES_MAX
        );
        let violation = Violation::new("text, output, files, diff", rule);
        return Err(ApiError::invalid_arguments(call.tool, violation));
    }
    Ok(Some(result).filter(|result| !result.is_empty()))
}

/// Returns a task's metadata with another assignee, or with none.
fn with_assignee(
    call: &Call<'_>,
    task: &Task,
    assignee: Option<&str>,
) -> Result<Option<Metadata>, ApiError> {
    let mut fields =
        task.metadata.as_deref().map(from_metadata).transpose().map_err(ApiError::internal)?;
    if let Some(name) = assignee {
        let name = name.trim().trim_start_matches('@');
        fields.get_or_insert_default().insert(ASSIGNEE.to_owned(), name.into());
    } else if let Some(fields) = &mut fields {
        fields.remove(ASSIGNEE);
    }
    checked_metadata(call, fields)
}
