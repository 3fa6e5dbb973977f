//! Timers that share one [`DueKind`].

use alloc::format;
use alloc::string::ToString;

use nexus_ids::TaskId;

use crate::kernel::due::Due;
use crate::protocol::command::DueKind;

/// A timer of the kind [`DueKind::Failover`]. All are due at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// Moves the tasks of absent machines.
    Failover,
    /// Ends the holds that are over, from this task on.
    Holds(TaskId),
    /// Corrects the stages of the tasks that depend on this one.
    Dependents(TaskId),
    /// Takes the next steps of this parent's plan.
    Plan(TaskId),
    /// Puts the pending settings of repositories in force.
    Settings,
    /// Deletes the long texts of this task, which was deleted or purged.
    Texts(TaskId),
    /// Erases the steps of a purged task, from this one back to the first.
    Erase(TaskId, u64),
    /// Deletes the rest of a deleted task's history.
    History(TaskId),
}

impl Timer {
    /// Returns the stored form, which never changes.
    pub(crate) fn due(self) -> Due {
        let (id, generation) = match self {
            Self::Failover => ("repos".into(), 1),
            Self::Holds(first) => ("holds".into(), first.0),
            Self::Dependents(task) => (task.to_string(), 1),
            Self::Plan(parent) => ("plan".into(), parent.0),
            Self::Settings => ("settings".into(), 1),
            Self::Texts(task) => ("texts".into(), task.0),
            Self::Erase(task, newest) => (format!("erase/{task}"), newest),
            Self::History(task) => ("history".into(), task.0),
        };
        Due { due: 0, kind: DueKind::Failover, id, generation }
    }

    /// Reads the stored form.
    pub(crate) fn of(due: &Due) -> Self {
        if let Some(task) = due.id.strip_prefix("erase/").and_then(|id| id.parse().ok()) {
            return Self::Erase(task, due.generation);
        }
        match due.id.as_str() {
            "history" => Self::History(TaskId(due.generation)),
            "repos" => Self::Failover,
            "plan" => Self::Plan(TaskId(due.generation)),
            "settings" => Self::Settings,
            "texts" => Self::Texts(TaskId(due.generation)),
            other => other.parse().map_or(Self::Holds(TaskId(due.generation)), Self::Dependents),
        }
    }
}
