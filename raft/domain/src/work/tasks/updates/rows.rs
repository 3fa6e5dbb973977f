//! Writes and deletes a task's row, with its indexes and its timer.

use alloc::string::String;

use nexus_ids::TaskId;

use crate::conversation::conversations::CallerRow;
use crate::kernel::clock::Clock;
use crate::kernel::context::Context;
use crate::kernel::due;
use crate::kernel::store::{Fault, Store};
use crate::protocol::command::Client;
use crate::protocol::event::Event;
use crate::work::repos;
use crate::work::tasks::model::{self, Task};
use crate::work::tasks::queries::indexes;
use crate::work::tasks::tables;
use crate::work::tasks::updates::{activity, histories, keys, schedule_rows, text_parts, timers};

/// Writes a task with its index rows and its timer; `before` is the present one.
pub(crate) fn save(
    context: &mut Context<'_>,
    before: Option<&Task>,
    after: &Task,
) -> Result<(), Fault> {
    if before.map(Task::status_number) != Some(after.status_number()) {
        if let Some(before) = before {
            tables::TASKS_BY_STATUS.delete(context.state, (before.status_number(), after.id))?;
        }
        tables::TASKS_BY_STATUS.put(context.state, (after.status_number(), after.id), &())?;
    }
    let old = before.and_then(Task::open_target);
    let new = after.open_target();
    if old != new {
        if let Some(old) = old {
            tables::TASK_TARGETS.delete(context.state, (old, after.id))?;
        }
        if let Some(new) = new {
            tables::TASK_TARGETS.put(context.state, (new, after.id), &())?;
        }
    }
    let old = before.and_then(Task::finished_key);
    let new = after.finished_key();
    if old != new {
        old.map_or(Ok(()), |key| tables::FINISHED_TASKS.delete(context.state, key))?;
        new.map_or(Ok(()), |key| tables::FINISHED_TASKS.put(context.state, key, &()))?;
    }
    let old = before.and_then(indexes::assigned_key);
    let new = indexes::assigned_key(after);
    if old != new {
        old.map_or(Ok(()), |key| tables::STAGES.delete(context.state, key))?;
        new.map_or(Ok(()), |key| tables::STAGES.put(context.state, key, &()))?;
    }
    let old = before.and_then(indexes::timer);
    let new = indexes::timer(after);
    if old != new {
        if let Some(old) = old {
            due::disarm(context.state, &old)?;
        }
        if let Some(new) = new {
            context.arm(&new)?;
        }
    }
    tables::TASKS.put(context.state, after.id, after)?;
    histories::track_length(context.state, after)?;
    crate::work::visits::count(context, before, after)?;
    context.events.push(Event::Task { id: after.id });
    schedule_rows::on_saved(context, before, after)?;
    activity::record(context, before, after)
}

/// Starts the retention of a finished task again.
pub(crate) fn keep_longer(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    let after = Task { finished_tick: Some(context.now.tick), ..task.clone() };
    save(context, Some(task), &after)
}

/// Marks a finished task of a repository as dormant.
pub(crate) fn make_dormant(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    let mut after = task.clone();
    if let Some(code) = after.workflow.as_mut().and_then(|work| work.code.as_mut()) {
        code.is_dormant = true;
    }
    reindex(context.state, task, &after)?;
    save(context, Some(task), &after)
}

/// Deletes a finished task.
pub(crate) fn remove(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    if let Some(timer) = indexes::timer(task) {
        due::disarm(context.state, &timer)?;
    }
    indexes::index_keys(task).iter().try_for_each(|key| context.state.delete(key))?;
    indexes::assigned_key(task).map_or(Ok(()), |key| tables::STAGES.delete(context.state, key))?;
    histories::delete(context, task.id)?;
    text_parts::discard(context, task.id)?;
    tables::PROPOSED_PLANS.delete_if_present(context.state, task.id)?;
    tables::FINISHED_TASKS.delete(context.state, (task.updated_at, task.id))?;
    keys::keep(context.state, task)?;
    crate::work::endings::remove(context.state, task.id)?;
    tables::TASKS.delete(context.state, task.id)?;
    tables::TASK_TEXTS.delete(context.state, task.id)?;
    tables::TASKS_BY_STATUS.delete(context.state, (model::number(task.status), task.id))?;
    let mut totals = tables::TASK_TOTALS.get(context.state, ())?.unwrap_or_default();
    totals.count = totals.count.saturating_sub(1);
    tables::TASK_TOTALS.put(context.state, (), &totals)?;
    context.events.push(Event::Task { id: task.id });
    let code = task.workflow.as_ref().and_then(|work| work.code.as_ref());
    timers::schedule_release(context)?;
    code.map_or(Ok(()), |code| repos::release_unused(context, &code.repo))
}

/// Updates the rows that a task has in the indexes of the board.
pub(crate) fn reindex(state: &mut dyn Store, before: &Task, after: &Task) -> Result<(), Fault> {
    let old = indexes::index_keys(before);
    let new = indexes::index_keys(after);
    for key in old.iter().filter(|key| !new.contains(key)) {
        state.delete(key)?;
    }
    for key in new.iter().filter(|key| !old.contains(key)) {
        state.put(key, crate::kernel::codec::encode_value(&()))?;
    }
    Ok(())
}

/// Writes a task's text; an empty one deletes it.
pub(crate) fn save_text(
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

/// Records the author and time of a change to a task.
pub(crate) fn set_author(task: &mut Task, caller: &CallerRow, now: Clock) {
    task.updated_by.clone_from(&caller.id);
    task.updated_by_name = shown_name(caller);
    task.updated_at = model::next_updated_at(task, now);
}

pub(super) fn shown_name(caller: &CallerRow) -> String {
    if caller.client == Client::Instance { String::new() } else { caller.name.clone() }
}
