//! Stores and deletes the parts of long texts. `queries/long_texts.rs` describes them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::repos::TextPart;
use crate::protocol::limits::team;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::work::tasks::queries::{long_texts, lookup};
use crate::work::tasks::tables::TEXT_PARTS;
use crate::work::timers::Timer;

/// Stores a part that a node has proposed.
pub(crate) fn keep_text_part(
    context: &mut Context<'_>,
    part: &TextPart,
) -> Result<Reply, CommandError> {
    if part.position >= team::TEXT_PARTS_MAX || part.text.len() > team::TEXT_PART_BYTES_MAX {
        return Err(Rejection::invalid("text", "must have at most 64 parts of 64 KiB").into());
    }
    let id = part.task;
    let task = lookup::task(context.state, id)?;
    let task = task.ok_or_else(|| Rejection::not_found(EntityKind::Task, id))?;
    if task.workflow.and_then(|work| work.code?.purged_at).is_some() {
        let what = format!("task {id}: its work was purged, so none is kept");
        return Err(Rejection::conflict(what).into());
    }
    if changes_stored_text(context.state, part)? {
        return Err(Rejection::invalid("text", "must not change a text that is stored").into());
    }
    put(context.state, part)?;
    Ok(Reply::Done)
}

/// Returns whether a part would replace a different one, or follow the last part of its text. Any
/// member may propose parts, and can read the id of a text in its note.
fn changes_stored_text(state: &dyn Read, part: &TextPart) -> Result<bool, Fault> {
    if let Some(stored) = TEXT_PARTS.get(state, (part.task, part.id, part.position))? {
        return Ok(stored != part.text);
    }
    let range = TEXT_PARTS.prefix_range::<(TaskId, u64)>((part.task, part.id));
    let last = TEXT_PARTS.rows(state, range, Direction::Reverse).next().transpose()?;
    // Only the last part of a text has room for any further character, which has up to four bytes.
    Ok(last.is_some_and(|((_, _, position), text)| {
        position < part.position && text.len().saturating_add(4) <= team::TEXT_PART_BYTES_MAX
    }))
}

/// Stores the middle of a long text that the state machine has, and returns the text for its step.
pub(crate) fn keep(
    state: &mut dyn Store,
    task: TaskId,
    mut text: String,
    chars_max: usize,
) -> Result<String, Fault> {
    for part in long_texts::split_text(task, &mut text, chars_max) {
        put(state, &part)?;
    }
    Ok(text)
}

fn put(state: &mut dyn Store, part: &TextPart) -> Result<(), Fault> {
    TEXT_PARTS.put(state, (part.task, part.id, part.position), &part.text)
}

/// Sets the timer that deletes a task's long texts, if it has any.
pub(crate) fn discard(context: &mut Context<'_>, task: TaskId) -> Result<(), Fault> {
    if TEXT_PARTS.count(context.state, TEXT_PARTS.prefix_range::<TaskId>(task), 1)? == 0 {
        return Ok(());
    }
    context.arm(&Timer::Texts(task).due())
}

/// Deletes some parts of a task's long texts, and sets the timer for the rest.
pub(crate) fn sweep(context: &mut Context<'_>, task: TaskId) -> Result<Reply, Fault> {
    let range = TEXT_PARTS.prefix_range::<TaskId>(task);
    let keys = TEXT_PARTS.keys(&*context.state, range, Direction::Forward);
    let keys = keys.take(team::TEXT_PARTS_SWEPT_MAX).collect::<Result<Vec<_>, _>>()?;
    for key in &keys {
        TEXT_PARTS.delete(context.state, *key)?;
    }
    discard(context, task)?;
    Ok(Reply::fired(keys.len()))
}
