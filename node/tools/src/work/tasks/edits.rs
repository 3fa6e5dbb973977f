//! The actions `edit` and `comment` of the `board` tool.

use nexus_contract::board::{Action, BoardInput, BoardOutput};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Comment, Edit, Placement};
use nexus_domain::command::tasks::{Expected, TaskChange, TaskCommand};
use nexus_domain::rejection::EntityKind;
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Command, Epoch, Fault, Read, TaskId, limits};
use nexus_node_core::{Call, Context, ToolResult, errors};
use nexus_raft::View;

use super::to_task;
use crate::deadlines::parse_duration;

/// Edits a task or comments on it, and returns the task.
pub(super) async fn run(
    context: &Context,
    call: &Call<'_>,
    task: TaskId,
    input: BoardInput,
) -> ToolResult {
    let did = if input.action == Action::Edit { "Edited" } else { "Commented on" };
    let file = input.file.clone().filter(|_| input.action == Action::Comment);
    let known = context.read(|view| tasks::task(view, task)).await?.value;
    let command = match known.filter(|known| known.work.is_none()) {
        Some(to_do) => to_do_command(&to_do, input)?,
        None => Command::Board(board_command(call, task, input)?),
    };
    let committed = context.propose(call, command).await.map_err(errors::explain_missing)?;
    let query = |view: &View<'_>| -> Result<_, Fault> {
        tasks::task(view, task)?.map(|row| to_task(view, &row)).transpose()
    };
    let after = context.read_after_write(call, &committed, query).await?;
    if !after.includes_write {
        let text =
            format!("task {task} was changed, but this machine is too far behind to show it");
        return Err(errors::visible_later(&text, call.request_id, "get_task"));
    }
    let changed = after.value.ok_or_else(|| errors::missing(EntityKind::Task, task))?;
    let mut message = format!("{did} task {task}.");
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
) -> Result<BoardCommand, ApiError> {
    let (epoch, text) = (input.epoch, input.text.unwrap_or_default());
    if input.action == Action::Comment {
        let comment = Comment { text, file: input.file, line: input.line };
        return Ok(BoardCommand::Comment { task, epoch: epoch.map(Epoch), comment });
    }
    let placement = Placement {
        agent: input.agent,
        model: input.model,
        machine: input.machine,
        profile: input.profile,
    };
    let edit = Edit {
        title: input.title,
        details: input.details,
        criteria: input.criteria,
        lease_ticks: input.lease.map(|given| parse_duration(call, "lease", &given)).transpose()?,
        tokens_max: input.max_tokens,
        reason: text,
        project: input.project,
        placement: Some(placement).filter(|placement| !placement.is_empty()),
    };
    Ok(BoardCommand::Edit { task, epoch: epoch.map(Epoch), edit: Box::new(edit) })
}

/// Returns the update for a task without criteria, which has only a title and a description.
fn to_do_command(task: &Task, input: BoardInput) -> Result<Command, ApiError> {
    let refuse =
        |why: &str| Err(ApiError::new(ErrorCode::Conflict, format!("task {} {why}", task.id)));
    if input.action == Action::Comment {
        return refuse("has no acceptance criteria, so it has no history for comments");
    }
    if task.status.is_finished() {
        return refuse("is finished; a finished task cannot be edited");
    }
    let texts =
        [&input.lease, &input.project, &input.agent, &input.model, &input.machine, &input.profile];
    let has_other_fields = texts.iter().any(|text| text.is_some())
        || input.criteria.is_some()
        || input.max_tokens.is_some();
    if has_other_fields || (input.title.is_none() && input.details.is_none()) {
        return refuse("has no acceptance criteria, so only its title and description can change");
    }
    let change = TaskChange { title: input.title, text: input.details, ..TaskChange::default() };
    Ok(Command::Task(TaskCommand::Update { task: task.id, expected: Expected::default(), change }))
}
