//! Commands of tasks: create, update and cancel.

use alloc::borrow::ToOwned;
use alloc::string::String;

use super::expiry::save;
use super::{Stage, Task, task, todos, transitions, with_target};
use crate::clock::Clock;
use crate::command::Client;
use crate::command::tasks::{Expected, Metadata, TaskChange, TaskCommand};
use crate::context::{CommandError, Context};
use crate::conversations::{self, CallerRow};
use crate::rejection::{EntityKind, Rejection};
use crate::reply::Reply;
use crate::store::{Fault, Read, Store};
use crate::{TaskId, limits, meetings, tables, texts};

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
            let task = new(context, &wanted)?;
            todos::add_draft(context, &task)?;
            Ok(answer(context.state, &task)?)
        }
        TaskCommand::Update { task, expected, change } => update(context, *task, expected, change),
        TaskCommand::Cancel { task, expected } => cancel(context, *task, expected),
    }
}

/// The fields of a new task.
pub(crate) struct NewTask<'a> {
    pub(crate) source_meeting: Option<&'a str>,
    pub(crate) metadata: Option<&'a Metadata>,
    pub(crate) ttl: Option<u64>,
    pub(crate) title: Option<&'a str>,
    pub(crate) text: Option<&'a str>,
}

fn check_title_and_text(title: Option<&str>, text: Option<&str>) -> Result<(), Rejection> {
    if let Some(title) = title {
        texts::check_line("title", title, limits::TASK_TITLE_CHARS_MAX)?;
    }
    if text.is_some_and(|text| !texts::has_at_most(text, limits::TASK_TEXT_CHARS_MAX)) {
        return Err(Rejection::invalid("text", "must have at most 32,000 characters"));
    }
    Ok(())
}

/// Writes a task's text; an empty one deletes it.
pub(super) fn save_text(
    state: &mut dyn Store,
    id: TaskId,
    text: Option<&str>,
) -> Result<(), Fault> {
    match text {
        None => Ok(()),
        Some("") => tables::TASK_TEXTS.delete(state, id),
        Some(text) => tables::TASK_TEXTS.put(state, id, &text.into()),
    }
}

fn check_metadata(metadata: &Metadata) -> Result<(), Rejection> {
    if metadata.json.len() > limits::TASK_METADATA_BYTES_MAX {
        let rule =
            "must have at most 16,384 bytes; put longer content in a document and refer to it here";
        return Err(Rejection::invalid("metadata", rule));
    }
    if metadata.target.len() > limits::TASK_TARGET_BYTES_MAX {
        return Err(Rejection::invalid("metadata.target", "must have at most 512 bytes"));
    }
    Ok(())
}

/// Checks that a task's source meeting exists; the task may outlive it.
fn check_meeting(state: &dyn Read, meeting: Option<&str>) -> Result<(), CommandError> {
    match meeting {
        Some(id) if !meetings::exists(state, id)? => {
            Err(Rejection::not_found(EntityKind::Meeting, id).into())
        }
        Some(_) | None => Ok(()),
    }
}

/// Creates a pending task.
pub(crate) fn new(context: &mut Context<'_>, wanted: &NewTask<'_>) -> Result<Task, CommandError> {
    new_by(context, wanted, None)
}

/// Creates a pending task whose author has this id, or else is the caller.
pub(super) fn new_by(
    context: &mut Context<'_>,
    wanted: &NewTask<'_>,
    author: Option<&str>,
) -> Result<Task, CommandError> {
    check_title_and_text(wanted.title, wanted.text)?;
    wanted.metadata.map_or(Ok(()), check_metadata)?;
    if let Some(ttl) = wanted.ttl
        && !(1..=limits::TASK_TTL_TICKS_MAX).contains(&ttl)
    {
        return Err(Rejection::invalid("ttl", "must be from one millisecond to 366 days").into());
    }
    check_meeting(context.state, wanted.source_meeting)?;
    let mut totals = tables::TASK_TOTALS.get(context.state, ())?.unwrap_or_default();
    if totals.count >= limits::TASKS_MAX {
        let what = "tasks: the cluster has 100,000, which is the limit; finished tasks are deleted \
            after 7 days, so finish or cancel some";
        return Err(Rejection::full(what).into());
    }
    let Some(id) = totals.last.checked_add(1) else {
        return Err(Rejection::Impossible { what: "the last number of a task".into() }.into());
    };
    let (author, name) = match author {
        Some(author) => (author.to_owned(), String::new()),
        None => {
            let caller = conversations::mark_active(context)?;
            (caller.id.clone(), shown_name(&caller))
        }
    };
    totals.last = id;
    totals.count = totals.count.saturating_add(1);
    tables::TASK_TOTALS.put(context.state, (), &totals)?;
    let task = Task {
        id: TaskId(id),
        status: Stage::Ready.status(),
        progress: 0,
        source_meeting: wanted.source_meeting.map(ToOwned::to_owned),
        metadata: wanted.metadata.map(|metadata| metadata.json.clone()),
        target: wanted.metadata.map_or_else(String::new, |metadata| metadata.target.clone()),
        result_uri: None,
        error_message: None,
        created_at: context.now.at,
        created_by: author.clone(),
        updated_at: context.now.at,
        updated_by: author,
        updated_by_name: name,
        ttl: wanted.ttl,
        opened_tick: context.now.tick,
        finished_tick: None,
        title: wanted.title.map(ToOwned::to_owned),
        work: None,
        draft: None,
        key: None,
        schedule: None,
        scheduled_by: None,
    };
    save(context, None, &task)?;
    save_text(context.state, TaskId(id), wanted.text)?;
    Ok(task)
}

fn check_change(change: &TaskChange) -> Result<(), Rejection> {
    let nothing = TaskChange::default();
    if *change == nothing {
        let rule = "must give at least one of title, text, status, progress, result_uri, \
                    error_message and metadata";
        return Err(Rejection::invalid("update", rule));
    }
    check_title_and_text(change.title.as_deref(), change.text.as_deref())?;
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
    change.metadata.as_ref().map_or(Ok(()), check_metadata)
}

fn update(
    context: &mut Context<'_>,
    id: TaskId,
    expected: &Expected,
    change: &TaskChange,
) -> Result<Reply, CommandError> {
    check_change(change)?;
    let before = as_expected(context.state, id, expected)?;
    super::schedules::check_update(context, &before, change.status.status())?;
    let caller = conversations::mark_active(context)?;
    let before = transitions::follow_update(context, before, change)?;
    let mut after = before.clone();
    todos::record_update(context, &mut after, change)?;
    // With criteria, `follow_update` has already set the stage.
    if let Some(status) = change.status.status().filter(|_| after.work.is_none()) {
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
    set_author(&mut after, &caller, context.now);
    save(context, Some(&before), &after)?;
    save_text(context.state, id, change.text.as_deref())?;
    todos::update_dependents(context, &before, &after)?;
    Ok(answer(context.state, &after)?)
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
    super::schedules::check_update(context, &before, None)?;
    if before.work.is_some() {
        let what = "taskId: has acceptance criteria, so cancelling needs a reason; call board with \
            action cancel";
        return Err(Rejection::conflict(what).into());
    }
    let caller = conversations::mark_active(context)?;
    let mut after = before.clone();
    after.set_stage(Stage::Cancelled, context.now);
    set_author(&mut after, &caller, context.now);
    save(context, Some(&before), &after)?;
    todos::update_dependents(context, &before, &after)?;
    Ok(answer(context.state, &after)?)
}

/// Returns a task, or a refusal if it does not have the expected state.
fn as_expected(state: &dyn Read, id: TaskId, expected: &Expected) -> Result<Task, CommandError> {
    let Some(task) = task(state, id)? else {
        return Err(Rejection::not_found(EntityKind::Task, id).into());
    };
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

/// Records the author and time of a change to a task.
pub(super) fn set_author(task: &mut Task, caller: &CallerRow, now: Clock) {
    task.updated_by.clone_from(&caller.id);
    task.updated_by_name = shown_name(caller);
    task.updated_at = next_updated_at(task, now);
}

/// Returns the time of a change. It is always later than that of the previous one, so that the two
/// can be told apart.
pub(crate) fn next_updated_at(task: &Task, now: Clock) -> u64 {
    now.at.max(task.updated_at.saturating_add(1))
}

fn shown_name(caller: &CallerRow) -> String {
    if caller.client == Client::Instance { String::new() } else { caller.name.clone() }
}

pub(crate) fn answer(state: &dyn Read, task: &Task) -> Result<Reply, Fault> {
    let same_target = match task.open_target() {
        Some(target) => with_target(state, target, task.id)?,
        None => None,
    };
    Ok(Reply::Task { id: task.id, status: task.status, updated_at: task.updated_at, same_target })
}
