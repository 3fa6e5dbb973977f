//! The commands of tasks without criteria: create, update, cancel and start.

use alloc::boxed::Box;
use alloc::string::String;

use nexus_ids::TaskId;

use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::board::Edit;
use crate::protocol::command::tasks::{Expected, TaskChange, TaskCommand, TaskStatus};
use crate::protocol::limits;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::work::consent;
use crate::work::tasks::commands::{edits, moves};
use crate::work::tasks::model::{Stage, StepKind, Task};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::schedules;
use crate::work::tasks::updates::new_tasks::{self, NewTask};
use crate::work::tasks::updates::task_update::{self, TaskUpdate};
use crate::work::tasks::updates::{drafts, rows, saving};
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
    if changes_instructions(context.state, &before, change)?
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
    record_status(context, &before, &mut after)?;
    rows::set_author(&mut after, &caller, context.now);
    rows::save(context, Some(&before), &after)?;
    rows::save_text(context.state, id, change.text.as_deref())?;
    saving::update_dependents(context, &before, &after)?;
    Ok(lookup::answer(context.state, &after)?)
}

/// Returns whether an update is an edit. Once work has begun, owners use the metadata for progress.
fn changes_instructions(state: &dyn Read, task: &Task, change: &TaskChange) -> Result<bool, Fault> {
    let metadata = change.metadata.as_ref().map(|metadata| &metadata.json);
    let has_new_metadata = metadata.is_some() && metadata != task.metadata.as_ref();
    if (change.title.is_some() && change.title != task.title)
        || (has_new_metadata && task.status == TaskStatus::Pending)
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
    record_status(context, &before, &mut after)?;
    rows::set_author(&mut after, &caller, context.now);
    rows::save(context, Some(&before), &after)?;
    saving::update_dependents(context, &before, &after)?;
    Ok(lookup::answer(context.state, &after)?)
}

/// Adds the reopening of a to-do, or the removal of a schedule, to its history.
fn record_status(
    context: &mut Context<'_>,
    before: &Task,
    after: &mut Task,
) -> Result<(), CommandError> {
    let (kind, text) = if after.workflow.is_some() {
        return Ok(());
    } else if before.live_schedule().is_some() && after.live_schedule().is_none() {
        (StepKind::Cancelled, "the schedule was removed")
    } else if before.status.is_finished() && !after.status.is_finished() {
        // A step of the kind `Reopened` would tell a later agent that its work was rejected.
        (StepKind::Edited, "status (reopened)")
    } else {
        return Ok(());
    };
    let mut update = TaskUpdate::load_any(context, after.id)?;
    update.add_step(context, kind, text, None)?;
    let draft = after.draft.get_or_insert_with(|| Box::new(drafts::empty_draft(before)));
    draft.steps = update.workflow.steps;
    Ok(())
}

/// Returns a task, or a refusal if it does not have the expected state.
fn as_expected(state: &dyn Read, id: TaskId, expected: &Expected) -> Result<Task, CommandError> {
    let Some(task) = lookup::task(state, id)? else {
        return Err(Rejection::not_found(EntityKind::Task, id).into());
    };
    expected.revision.map_or(Ok(()), |read| task_update::check_revision(state, id, read))?;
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
