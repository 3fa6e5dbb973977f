//! The actions `edit`, `comment` and `start` of the `board` tool.

use nexus_contract::board::{Action, BoardInput, BoardOutput};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Comment, Edit, Placement};
use nexus_domain::command::schedules::Repeat;
use nexus_domain::command::tasks::{Expected, TaskChange, TaskCommand};
use nexus_domain::rejection::EntityKind;
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Command, Epoch, Fault, Read, Reply, TaskId, limits, people};
use nexus_node_core::{Call, Context, ToolResult, errors};
use nexus_raft::View;

use super::{BoardView, board, revisions, standing, to_task, todos};
use crate::deadlines::parse_duration;
use crate::work::schedules;

/// Edits a task, comments on it or starts it, and returns the task.
pub(super) async fn run(
    context: &Context,
    call: &Call<'_>,
    task: TaskId,
    mut input: BoardInput,
) -> ToolResult {
    let did = if input.action == Action::Edit { "Edited" } else { "Commented on" };
    let file = if input.action == Action::Comment { input.file.clone() } else { None };
    let known = context.read(|view| tasks::task(view, task)).await?.value;
    let is_start = input.action == Action::Start;
    if is_start && input.owner.is_none() && placement(&input).is_none() {
        input.owner = known.as_ref().and_then(standing::assignee);
    }
    let repeat = schedules::edited(context, known.as_ref(), &input)?;
    let has_times = repeat.is_some();
    let revision = input.revision;
    let is_comment = input.action == Action::Comment;
    let command = match known.filter(|known| known.workflow.is_none()) {
        Some(to_do) if !is_start && is_plain_update(call, &input)? => to_do_command(&to_do, input)?,
        Some(_) | None => Command::Board(board_command(call, task, input, repeat)?),
    };
    let committed = context.propose(call, command).await.map_err(errors::explain_missing);
    let committed =
        committed.map_err(|error| revisions::with_hint(context, task, revision, error))?;
    // Starting a schedule creates another task.
    let task = if let Reply::Numbered { id } = committed.reply { TaskId(id) } else { task };
    let query = |view: &View<'_>| -> Result<_, Fault> {
        let Some(row) = tasks::task(view, task)? else { return Ok(None) };
        let view = &BoardView::new(view, context);
        let changed = to_task(view, &row)?;
        let message = if is_start || has_times {
            board::describe_new(view, &row, &changed)?
        } else {
            format!("{did} task {task}.")
        };
        Ok(Some((changed, message)))
    };
    let after = context.read_after_write(call, &committed, query).await?;
    if !after.includes_write {
        let text =
            format!("task {task} was changed, but this machine is too far behind to show it");
        return Err(errors::visible_later(&text, call.request_id, "get_task"));
    }
    let (changed, mut message) =
        after.value.ok_or_else(|| errors::missing(EntityKind::Task, task))?;
    if !is_comment {
        revisions::note_edit(context, call, task, revision, changed.revision);
    }
    // The comment is stored, so a failed read must not fail the call.
    if let Some(file) = file
        && context.cluster.read_local(|view| is_unsubmitted(view, task, &file)).unwrap_or(false)
    {
        message += &format!(" {file} is not among the submitted files: check the path.");
    }
    after.marks.stamp(&BoardOutput { message, task: Some(changed), ..BoardOutput::default() })
}

/// Returns whether a task's latest submission lists all of its files, and not this one.
fn is_unsubmitted(state: &dyn Read, task: TaskId, file: &str) -> Result<bool, Fault> {
    let evidence = tasks::last_submission(state, task)?.and_then(|step| step.evidence);
    let files = evidence.unwrap_or_default().files;
    let is_complete = (1..limits::team::FILES_MAX).contains(&files.len());
    Ok(is_complete && files.iter().all(|known| known != file))
}

fn board_command(
    call: &Call<'_>,
    task: TaskId,
    input: BoardInput,
    repeat: Option<Repeat>,
) -> Result<BoardCommand, ApiError> {
    let placement = placement(&input);
    let epoch = input.epoch.map(Epoch);
    let revision = input.revision;
    let text = input.text.unwrap_or_default();
    if input.action == Action::Comment {
        let comment = Comment { text, file: input.file, line: input.line };
        return Ok(BoardCommand::Comment { task, epoch, comment, revision });
    }
    let edit = Edit {
        title: input.title,
        details: input.details,
        criteria: input.criteria,
        lease_ticks: input.lease.map(|given| parse_duration(call, "lease", &given)).transpose()?,
        tokens_max: input.max_tokens,
        reason: text,
        repeat,
        project: input.project,
        placement,
        priority: input.priority.map(todos::into_priority),
    };
    if input.action == Action::Start {
        return Ok(BoardCommand::Start {
            task,
            owner: input.owner,
            edit: Box::new(edit),
            revision,
        });
    }
    Ok(BoardCommand::Edit { task, epoch, edit: Box::new(edit), revision })
}

fn placement(input: &BoardInput) -> Option<Placement> {
    let placement = Placement {
        agent: input.agent.clone(),
        model: input.model.clone(),
        machine: input.machine.clone(),
        profile: input.profile.clone(),
        needs: input.needs.clone(),
    };
    (!placement.is_empty()).then_some(placement)
}

/// Returns whether a to-do changes as by `update_task`, with which any agent may rewrite it.
fn is_plain_update(call: &Call<'_>, input: &BoardInput) -> Result<bool, ApiError> {
    let is_person = people::is_person(&call.require_caller()?.id);
    Ok(!is_person && edits_only_texts(input))
}

fn edits_only_texts(input: &BoardInput) -> bool {
    let mut rest =
        BoardInput { task_id: None, epoch: None, revision: None, text: None, ..input.clone() };
    let has_text = rest.title.take().or(rest.details.take()).is_some();
    has_text && rest == BoardInput { action: Action::Edit, ..BoardInput::default() }
}

/// Returns the update of a to-do's title and description.
fn to_do_command(task: &Task, input: BoardInput) -> Result<Command, ApiError> {
    if task.status.is_finished() {
        let text = format!("task {} is finished; a finished task cannot be edited", task.id);
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    let change = TaskChange { title: input.title, text: input.details, ..TaskChange::default() };
    let expected = Expected { revision: input.revision, ..Expected::default() };
    Ok(Command::Task(TaskCommand::Update { task: task.id, expected, change }))
}
