//! The facts about tasks that conversations read: `task-12` is an address, a task's agent can
//! answer as long as the task goes on, and rooms defer their news while an agent works.
//!
//! The floor of work writes these rows. The types here decode a few of a task's fields and skip the
//! rest. The numbers of stored fields never change, and `invariants` compares both readings.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::{NodeId, TaskId};

use crate::kernel::store::{Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::limits;
use crate::protocol::stages::Stage;

/// Tasks in progress: worker, task.
pub(crate) const IN_PROGRESS: Table<(String, TaskId), ()> = Table::new(TableId::InProgress);
/// The outcomes of each conversation's past tasks. The row is deleted with its conversation.
pub(crate) const HISTORIES: Table<String, History> = Table::new(TableId::Histories);

/// A read-only view of the table of tasks.
const TASK_ROWS: Table<TaskId, TaskRow> = Table::new(TableId::Tasks);

/// The outcomes of a conversation's past tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct History {
    /// The number of accepted tasks.
    #[n(0)]
    pub(crate) done: u32,
    /// The number of tasks that were cancelled or escalated, or whose lease expired.
    #[n(1)]
    pub(crate) failed: u32,
}

/// The part of a task's row that has its assignment.
#[derive(Debug, Decode)]
struct TaskRow {
    #[n(17)]
    assignment: Option<Assignment>,
}

/// The assignment of a task with acceptance criteria.
#[derive(Debug, PartialEq, Eq, Decode)]
pub(crate) struct Assignment {
    /// The task's stage.
    #[n(0)]
    pub(crate) stage: Stage,
    /// The current, past or designated owner.
    #[n(2)]
    pub(crate) owner: Option<String>,
    /// Present if nexus has started an agent for the task.
    #[n(14)]
    pub(crate) worker: Option<Worker>,
}

/// The worker that has started an agent for a task.
#[derive(Debug, PartialEq, Eq, Decode)]
pub(crate) struct Worker {
    /// The worker's machine.
    #[n(0)]
    pub(crate) node: NodeId,
}

/// Returns a task's assignment; `None` if the task is missing or has no criteria.
pub(crate) fn of_task(state: &dyn Read, task: TaskId) -> Result<Option<Assignment>, Fault> {
    Ok(TASK_ROWS.get(state, task)?.and_then(|row| row.assignment))
}

/// Returns whether a conversation owns a task in progress. Rooms then defer its news.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_task_in_progress(state: &dyn Read, conversation: &str) -> Result<bool, Fault> {
    Ok(load(state, conversation)? > 0)
}

/// Returns the number of tasks that a worker has in progress.
pub(crate) fn load(state: &dyn Read, worker: &str) -> Result<usize, Fault> {
    let range = IN_PROGRESS.prefix_range::<String>(worker);
    IN_PROGRESS.count(state, range, limits::team::IN_PROGRESS_MAX)
}
