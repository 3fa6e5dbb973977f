//! The revisions of tasks, in blocks. After the first update, only changed tasks are read, so a
//! search does not get slower as finished tasks pile up.

use std::collections::BTreeMap;

use nexus_domain::tasks::{self, Task};
use nexus_domain::{Fault, Read, TaskId, clock};

use crate::index::hash;

/// The number of consecutive tasks that form one source. A change indexes its block again.
const BLOCK_TASKS: u64 = 64;

/// The revisions of all tasks at one time.
#[derive(Debug, Default)]
pub(super) struct TaskBlocks {
    /// The cluster's time before the last update.
    at: u64,
    /// The number of tasks that had been deleted by then.
    deleted: u64,
    tasks: BTreeMap<TaskId, u64>,
    /// The revisions of each block's tasks, combined with exclusive or.
    blocks: BTreeMap<u64, u64>,
}

/// The tasks that an update has to read.
pub(super) struct Outdated {
    pub(super) tasks: Vec<TaskId>,
    at: u64,
}

impl TaskBlocks {
    /// Begins an update. A deletion leaves no trace of its task, so all are then read again.
    pub(super) fn begin(&mut self, state: &dyn Read) -> Result<Outdated, Fault> {
        let at = clock::clock(state)?.at;
        let deleted = tasks::counts(state)?.deleted;
        if deleted != self.deleted || at < self.at {
            *self = Self { deleted, ..Self::default() };
        }
        Ok(Outdated { tasks: tasks::changed_since(state, self.at)?, at })
    }

    /// Records the present revision of a task.
    pub(super) fn record(&mut self, task: &Task) {
        let revision = hash(&(task.id.0, task.updated_at, &task.title));
        let old = self.tasks.insert(task.id, revision).unwrap_or_default();
        *self.blocks.entry(task.id.0 / BLOCK_TASKS).or_default() ^= old ^ revision;
    }

    /// Ends an update whose tasks were all recorded, and returns each block with its revision.
    pub(super) fn finish(&mut self, outdated: &Outdated) -> &BTreeMap<u64, u64> {
        self.at = outdated.at;
        &self.blocks
    }
}

/// Returns the numbers that the tasks of a block can have.
pub(super) fn ids(block: u64) -> impl Iterator<Item = TaskId> {
    (block * BLOCK_TASKS..(block + 1) * BLOCK_TASKS).map(TaskId)
}
