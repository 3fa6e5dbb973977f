//! Keys, under which a script creates a task at most once. A key outlives its task.

use nexus_ids::TaskId;

use crate::kernel::context::CommandError;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::limits::team::{DELETED_KEYS_MAX, KEY_CHARS_MAX};
use crate::protocol::texts;
use crate::work::tasks::model::Task;
use crate::work::tasks::tables::{DELETED_TASKS, TASK_KEYS, TASK_TOTALS};

/// Checks a key, and returns the task that was created under it.
pub(crate) fn find(state: &dyn Read, key: Option<&str>) -> Result<Option<TaskId>, CommandError> {
    let Some(key) = key else { return Ok(None) };
    Ok(TASK_KEYS.get(state, texts::trimmed_line("key", key, KEY_CHARS_MAX)?)?)
}

/// Gives a new task its key.
pub(crate) fn assign(
    state: &mut dyn Store,
    task: &mut Task,
    key: Option<&str>,
) -> Result<(), CommandError> {
    let Some(key) = key else { return Ok(()) };
    let key = texts::trimmed_line("key", key, KEY_CHARS_MAX)?;
    task.key = Some(key.into());
    Ok(TASK_KEYS.put(state, key, &task.id)?)
}

/// Keeps the key of a task that is being deleted, but none of its content.
pub(super) fn keep(state: &mut dyn Store, task: &Task) -> Result<(), Fault> {
    if task.key.is_none() {
        return Ok(());
    }
    let mut totals = TASK_TOTALS.get(state, ())?.unwrap_or_default();
    let count = totals.deleted_keys.unwrap_or_default();
    if count < DELETED_KEYS_MAX {
        totals.deleted_keys = Some(count.saturating_add(1));
        TASK_TOTALS.put(state, (), &totals)?;
    } else {
        let oldest = DELETED_TASKS.rows(&*state, DELETED_TASKS.all(), Direction::Forward).next();
        if let Some((id, oldest)) = oldest.transpose()? {
            TASK_KEYS.delete(state, oldest.key.as_deref().unwrap_or_default())?;
            DELETED_TASKS.delete(state, id)?;
        }
    }
    let mut remains = Task { title: None, workflow: None, draft: None, ..task.clone() };
    remains.metadata = None;
    remains.result_uri = None;
    remains.error_message = None;
    remains.target.clear();
    DELETED_TASKS.put(state, task.id, &remains)
}
