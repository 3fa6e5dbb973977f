//! The commands of tasks without criteria: create, update, cancel and start.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::board::Edit;
use crate::protocol::command::tasks::{Expected, TaskChange, TaskCommand, TaskStatus};
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::{limits, texts};
use crate::work::consent;
use crate::work::tasks::commands::{edits, moves};
use crate::work::tasks::model::{Stage, StepKind, Task};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::schedules;
use crate::work::tasks::updates::new_tasks::{self, NewTask};
use crate::work::tasks::updates::task_update::{self, TaskUpdate};
use crate::work::tasks::updates::{drafts, histories, rows, saving};
use crate::work::tasks::validation::settings;

pub(crate) fn run(context: &mut Context<'_>, command: &TaskCommand) -> Result<Reply, CommandError> {
    match command {
        TaskCommand::Create { source_meeting, metadata, ttl, title, text } => {
            let wanted = NewTask {
                source_meeting: source_meeting.as_deref(),
                metadata: metadata.as_ref(),
                ttl: *ttl,
                title: title.as_deref(),
                text: text.as_deref(),
            };
            let task = new_tasks::new(context, &wanted)?;
            drafts::add_draft(context, &task)?;
            Ok(lookup::answer(context.state, &task)?)
        }
        TaskCommand::Update { task, expected, change } => update(context, *task, expected, change),
        TaskCommand::Cancel { task, expected } => cancel(context, *task, expected),
    }
}

fn check_change(change: &TaskChange) -> Result<(), Rejection> {
    let nothing = TaskChange::default();
    if *change == nothing {
        let rule = "must give at least one of title, text, status, progress, result_uri, \
                    error_message and metadata";
        return Err(Rejection::invalid("update", rule));
    }
    settings::check_title_and_text(change.title.as_deref(), change.text.as_deref())?;
    if change.progress.is_some_and(|progress| progress > limits::PROGRESS_MAX) {
        return Err(Rejection::invalid("progress", "must be from 0 to 1"));
    }
    let long = |text: &Option<String>, bytes_max: usize| {
        text.as_ref().is_some_and(|text| text.len() > bytes_max)
    };
    if long(&change.result_uri, limits::TASK_URI_BYTES_MAX) {
        return Err(Rejection::invalid("result_uri", "must have at most 2,048 bytes"));
    }
    if long(&change.error_message, limits::TASK_ERROR_BYTES_MAX) {
        return Err(Rejection::invalid("error_message", "must have at most 8,192 bytes"));
    }
    let note = change.note.as_deref().unwrap_or_default();
    texts::check_length("text", note, limits::team::NOTE_CHARS_MAX)?;
    change.metadata.as_ref().map_or(Ok(()), settings::check_metadata)
}

fn update(
    context: &mut Context<'_>,
    id: TaskId,
    expected: &Expected,
    change: &TaskChange,
) -> Result<Reply, CommandError> {
    check_change(change)?;
    let before = as_expected(context.state, id, expected)?;
    schedules::check_update(context, &before, change.status.status())?;
    let caller = conversations::mark_active(context)?;
    let before = moves::follow_update(context, before, change)?;
    let mut after = before.clone();
    drafts::record_update(context, &mut after, change)?;
    if (changes_instructions(context.state, &before, change)? || changes_outcome(&before, change))
        && let Some(work) = after.workflow.as_mut().or(after.draft.as_deref_mut())
    {
        work.count_edit();
    }
    // With criteria, `follow_update` has already set the stage.
    if let Some(status) = change.status.status()
        && after.workflow.is_none()
    {
        after.set_stage(Stage::from_status(status), context.now);
    }
    if let Some(progress) = change.progress {
        after.progress = progress;
    }
    if let Some(uri) = &change.result_uri {
        after.result_uri = Some(uri.clone());
    }
    if let Some(message) = &change.error_message {
        after.error_message = Some(message.clone());
    }
    if let Some(metadata) = &change.metadata {
        after.metadata = Some(metadata.json.clone());
        after.target.clone_from(&metadata.target);
    }
    if change.title.is_some() {
        after.title.clone_from(&change.title);
    }
    record_history(context, &before, &mut after, change)?;
    rows::set_author(&mut after, &caller, context.now);
    if after.metadata != before.metadata
        && let Some(work) = &mut after.workflow
    {
        work.metadata_at = Some(after.updated_at);
    }
    rows::save(context, Some(&before), &after)?;
    rows::save_text(context.state, id, change.text.as_deref())?;
    saving::update_dependents(context, &before, &after)?;
    Ok(lookup::answer(context.state, &after)?)
}

/// Returns whether an update completes or reopens a to-do, or replaces its result.
fn changes_outcome(task: &Task, change: &TaskChange) -> bool {
    let status = change.status.status().unwrap_or(task.status);
    let is_completed = status == TaskStatus::Completed && task.status != status;
    let is_reopened = task.status.is_finished() && !status.is_finished();
    let has_new_result = change.result_uri.is_some() && change.result_uri != task.result_uri;
    task.workflow.is_none() && (is_completed || is_reopened || has_new_result)
}

/// Returns whether an update is an edit. The owner of a task with criteria uses the metadata for
/// progress, which must not make an approval fail.
fn changes_instructions(state: &dyn Read, task: &Task, change: &TaskChange) -> Result<bool, Fault> {
    let metadata = change.metadata.as_ref().map(|metadata| &metadata.json);
    let has_new_metadata = metadata.is_some() && metadata != task.metadata.as_ref();
    if (change.title.is_some() && change.title != task.title)
        || (has_new_metadata && (task.workflow.is_none() || task.status == TaskStatus::Pending))
    {
        return Ok(true);
    }
    let Some(text) = &change.text else { return Ok(false) };
    Ok(*text != lookup::text(state, task.id)?.unwrap_or_default())
}

fn cancel(
    context: &mut Context<'_>,
    id: TaskId,
    expected: &Expected,
) -> Result<Reply, CommandError> {
    let before = as_expected(context.state, id, expected)?;
    if before.status.is_finished() {
        return Err(changed(&before).into());
    }
    schedules::check_update(context, &before, None)?;
    if before.workflow.is_some() {
        let what = "taskId: has acceptance criteria, so cancelling needs a reason; call board with \
            action cancel";
        return Err(Rejection::conflict(what).into());
    }
    let caller = conversations::mark_active(context)?;
    let mut after = before.clone();
    after.set_stage(Stage::Cancelled, context.now);
    record_history(context, &before, &mut after, &TaskChange::default())?;
    rows::set_author(&mut after, &caller, context.now);
    rows::save(context, Some(&before), &after)?;
    saving::update_dependents(context, &before, &after)?;
    Ok(lookup::answer(context.state, &after)?)
}

/// Adds the texts that a change replaces to the history, and its comment. A reopening and the
/// removal of a schedule get a step even without one.
fn record_history(
    context: &mut Context<'_>,
    before: &Task,
    after: &mut Task,
    change: &TaskChange,
) -> Result<(), CommandError> {
    let mut update = TaskUpdate::load_any(context, after.id)?;
    keep_replaced_instructions(context, &mut update, change)?;
    update.keep_replaced_outcome(
        context,
        after.result_uri.as_deref(),
        after.error_message.as_deref(),
    )?;

    // A step of the kind `Reopened` would tell a later agent that its work was rejected, and a
    // comment would become a part of that agent's prompt.
    let is_reopened = before.status.is_finished() && !after.status.is_finished();
    let label = if is_reopened {
        "status (reopened)"
    } else if after.status == TaskStatus::Running {
        "status (claimed)"
    } else if change.metadata.is_some() || before.status == TaskStatus::Pending {
        "status (assigned)"
    } else {
        "status (released)"
    };
    if let Some(note) = &change.note {
        update.add_step(context, StepKind::Edited, &format!("{label}: {note}"), None)?;
    } else if is_reopened {
        update.add_step(context, StepKind::Edited, label, None)?;
    }
    if before.live_schedule().is_some() && after.live_schedule().is_none() {
        update.add_step(context, StepKind::Cancelled, "the schedule was removed", None)?;
    }
    Ok(histories::count_steps(context, update, after)?)
}

/// Adds the stored title, description and metadata to the history, if a change replaces them.
fn keep_replaced_instructions(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    change: &TaskChange,
) -> Result<(), Fault> {
    let text =
        if change.text.is_some() { lookup::text(context.state, update.task.id)? } else { None };
    let mut names = Vec::new();
    let mut replaced = Vec::new();
    let metadata = change.metadata.as_ref().map(|metadata| metadata.json.clone());
    for (name, old, new) in [
        ("title", update.task.title.clone(), &change.title),
        ("description", text, &change.text),
        ("metadata", update.task.metadata.clone(), &metadata),
    ] {
        if let (Some(old), Some(new)) = (old, new)
            && old != *new
        {
            names.push(name);
            replaced.push(old);
        }
    }
    if replaced.is_empty() {
        return Ok(());
    }
    update.add_edit(context, &names.join(", "), replaced)
}

/// Returns a task, or a refusal if it does not have the expected state.
fn as_expected(state: &dyn Read, id: TaskId, expected: &Expected) -> Result<Task, CommandError> {
    let Some(task) = lookup::task(state, id)? else {
        return Err(Rejection::not_found(EntityKind::Task, id).into());
    };
    expected.revision.map_or(Ok(()), |read| task_update::check_revision(state, id, read))?;
    let metadata_at = task.workflow.as_ref().and_then(|work| work.metadata_at);
    if metadata_at.zip(expected.metadata_read_at).is_some_and(|(written, read)| written > read) {
        let what = format!("task {id} has newer metadata than you have read: call get_task again");
        return Err(Rejection::conflict(what).into());
    }
    let status = expected.status.status().is_none_or(|status| status == task.status);
    let same = expected.updated_at.is_none_or(|at| at == task.updated_at);
    if status && same { Ok(task) } else { Err(changed(&task).into()) }
}

/// Returns the refusal that gives a task's current state and its author.
fn changed(task: &Task) -> Rejection {
    Rejection::TaskChanged {
        task: task.id,
        status: task.status,
        updated_at: task.updated_at,
        by: task.updated_by.clone(),
        by_name: task.updated_by_name.clone(),
    }
}

/// Applies an edit to a to-do, and starts it.
pub(super) fn start(
    context: &mut Context<'_>,
    task: TaskId,
    owner: Option<&str>,
    edit: &Edit,
) -> Result<Reply, CommandError> {
    let mut update = TaskUpdate::load_any(context, task)?;
    update.check_can_manage()?;
    if update.task.schedule.is_some() {
        return schedules::run_now(context, &update.task, owner, edit);
    }
    check_startable(&update)?;
    if *edit != (Edit { reason: edit.reason.clone(), ..Edit::default() }) {
        edits::edit(context, task, None, edit)?;
        update = TaskUpdate::load_any(context, task)?;
    }
    if let Some(name) = owner {
        update.workflow.owner = Some(people::resolve(context.state, EntityKind::Owner, name)?);
    }
    settings::check_owner(&update.workflow, update.workflow.owner.as_deref())?;
    conversations::mark_active(context)?;
    // Anyone can rewrite a to-do, so only the start confirms it, and not its creation.
    update.workflow.is_confirmed = update.is_by_person();
    if update.is_by_person()
        && !people::is_person(&update.task.created_by)
        && update.workflow.owner.as_ref() != Some(&update.by)
    {
        // The agent that wrote the to-do may have exited by the time of the review.
        update.workflow.approver.get_or_insert_with(|| update.by.clone());
    }
    update.keep_replaced_outcome(context, None, None)?;
    update.task.progress = 0;
    update.task.result_uri = None;
    update.task.error_message = None;
    consent::record_instructions(context, &mut update.workflow)?;
    update.launch(context)
}

fn check_startable(update: &TaskUpdate) -> Result<(), Rejection> {
    let why = if !update.is_to_do() {
        "it was started already"
    } else if update.task.status.is_finished() {
        "reopen it first"
    } else if update.workflow.stage == Stage::InProgress {
        "it was claimed, so release it first"
    } else {
        return Ok(());
    };
    Err(update.conflict(why))
}
