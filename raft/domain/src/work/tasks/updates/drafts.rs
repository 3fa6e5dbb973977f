//! The drafts of to-dos.
//!
//! A to-do keeps its settings, sources and history in a draft, which is a [`Workflow`] that the
//! scheduler does not see. Edits, comments and dependencies therefore use the same code for every
//! task. Starting the to-do makes the draft its work.

use alloc::boxed::Box;

use crate::conversation::{people, tokens};
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::protocol::command::tasks::TaskChange;
use crate::protocol::limits::team;
use crate::work::consent;
use crate::work::tasks::model::{Task, Workflow};
use crate::work::tasks::tables;

/// Returns the draft of a to-do that was created without settings.
pub(crate) fn empty_draft(task: &Task) -> Workflow {
    Workflow {
        is_confirmed: people::is_person(&task.created_by),
        // A token can edit its to-do, so a person confirms the text once it is final.
        is_risky: tokens::token_of(&task.created_by).is_some(),
        lease_ticks: team::LEASE_TICKS,
        ..Workflow::default()
    }
}

/// Returns a task's settings.
pub(super) fn settings(task: &Task) -> Workflow {
    task.settings().cloned().unwrap_or_else(|| empty_draft(task))
}

/// Records the source of a to-do that has just been created without settings.
pub(crate) fn add_draft(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    let mut draft = empty_draft(task);
    consent::record_creation(context, &mut draft)?;
    let task = Task { draft: Some(Box::new(draft)), ..task.clone() };
    tables::TASKS.put(context.state, task.id, &task)
}

/// Records the source of a to-do's new title, text or metadata, which anyone may change.
pub(crate) fn record_update(
    context: &Context<'_>,
    task: &mut Task,
    change: &TaskChange,
) -> Result<(), Fault> {
    if task.workflow.is_some() {
        return Ok(());
    }
    let mut draft = settings(task);
    if change.title.is_some() || change.text.is_some() || change.metadata.is_some() {
        consent::record_instructions(context, &mut draft)?;
    }
    task.draft = Some(Box::new(draft));
    Ok(())
}
