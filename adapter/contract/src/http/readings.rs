//! The report of a command about the revisions that it has printed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::tasks::Task;

/// The revisions that a command has printed, after it has fetched them with `untracked`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PrintedReadings {
    /// The conversation that has read them, as `PROGRAM:ID`.
    pub reader: String,
    /// The revisions.
    pub readings: Vec<Reading>,
}

/// The kind of content that was printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReadingKind {
    /// A task's details, result or plan.
    Task,
    /// The title of a task that waits for the approval of its start.
    TaskTitle,
    /// The title of a task whose result waits for approval.
    ReviewTitle,
    /// A vote. Its revision is its round.
    Vote,
    /// A document. Its revision is the time of its last write, in milliseconds since 1970.
    Document,
}

/// A revision that a command has printed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reading {
    /// The kind of content.
    pub kind: ReadingKind,
    /// The id of the task, vote or document.
    #[schemars(length(max = limits::ID_CHARS_MAX))]
    pub id: String,
    /// The revision that was printed.
    pub revision: u64,
}

impl Reading {
    /// Returns the reading of a task's details, result or plan.
    #[must_use]
    pub fn task(task: &Task) -> Self {
        Self { kind: ReadingKind::Task, id: task.id.clone(), revision: task.revision }
    }

    /// Returns the reading of a task's title.
    #[must_use]
    pub fn task_title(task: &Task) -> Self {
        Self { kind: ReadingKind::TaskTitle, ..Self::task(task) }
    }

    /// Returns the reading of the title of a task whose result waits for approval.
    #[must_use]
    pub fn review_title(task: &Task) -> Self {
        Self { kind: ReadingKind::ReviewTitle, ..Self::task(task) }
    }
}
