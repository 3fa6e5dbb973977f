//! The reason why a task waits, as a value that programs can match on and pages can translate.

use serde::{Deserialize, Serialize};

use super::Stage;

/// The reason why a task waits. Tasks are given by id, and machines by name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant's comment describes its fields")]
pub enum Wait {
    /// A person has to approve the start.
    Confirmation,
    /// This person has paused all their work.
    WorkPaused { person: String },
    /// The agent has asked for an approval.
    Approval,
    /// These tasks are not done, or for a `stacked` task, have no checked result.
    Dependencies { tasks: Vec<String>, stacked: bool },
    /// The task's agent has asked these agents or people.
    Answer { from: Vec<String> },
    /// These subtasks are not finished.
    Subtasks { tasks: Vec<String> },
    /// This parent has used up its token budget.
    ParentBudget { task: String },
    /// This task of the same schedule is in progress.
    ScheduleBusy { task: String },
    /// This newer task of the same schedule is unfinished.
    ScheduleMovedOn { task: String },
    /// No worker can be assigned.
    Worker(WorkerWait),
    /// The result is being checked; without a machine, none can check it.
    Check { machine: Option<String> },
    /// A profile reviews the result first; without a machine, none can run it.
    FirstReview { profile: String, machine: Option<String> },
    /// The owner of one of these machines has to consent.
    Consent { machines: Vec<String> },
    /// These machines have declined their consent.
    Declined { machines: Vec<String> },
    /// The change cannot land yet.
    Landing(LandingWait),
    /// nexus is retrying after this error.
    Retrying { error: String },
    /// Writes are blocked. Only the worker's machine knows whether there is a result.
    Majority { has_result: bool },
    /// A reason from a newer version of nexus.
    #[serde(other)]
    Other,
}

impl Wait {
    /// Returns whether a ready task starts only after a person has fixed it or set up a worker. A
    /// repository's task that is not confirmed asks for its confirmation first.
    #[must_use]
    pub fn needs_fix(&self, is_confirmed: bool) -> bool {
        use WorkerWait::{NoProject, NoWorker, UnknownAgent, UnknownMachine, UnknownProject};
        let Self::Worker(cause) = self else { return false };
        matches!(
            cause,
            NoProject { .. }
                | UnknownProject { .. }
                | UnknownMachine { .. }
                | UnknownAgent { .. }
                | WorkerWait::UnknownLabel { .. }
        ) || (is_confirmed && matches!(cause, NoWorker { .. }))
    }
}

/// The reason why no worker starts a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "cause", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant's comment describes its fields")]
pub enum WorkerWait {
    /// The task names no project, and its workers have these.
    NoProject { known: Vec<String> },
    /// No machine has this project. It is `editable` until the task's first assignment.
    UnknownProject { name: String, suggestion: Option<String>, editable: bool },
    /// No machine has this name.
    UnknownMachine { name: String, suggestion: Option<String>, known: Vec<String> },
    /// No worker has this agent, which the task or its profile names.
    UnknownAgent {
        name: String,
        suggestion: Option<String>,
        known: Vec<String>,
        profile: Option<String>,
    },
    /// No worker has all of these labels, which the task or its repository needs.
    UnknownLabel { needs: Vec<String> },
    /// No machine, or not the one that the task names, starts agents for the project.
    NoWorker { project: Option<String>, machine: Option<String> },
    /// No worker has the project, so the next free open agent gets the task.
    FreeAgent,
    /// These workers are asleep or down.
    Offline { machines: Vec<String> },
    /// These workers have problems.
    Broken { problems: Vec<WorkerError> },
    /// These workers run as many agents as they may.
    Busy { machines: Vec<String> },
    /// The agent is paused after an error. A `pinned` task cannot move to another machine.
    Paused { machine: String, agent: String, until: String, error: String, pinned: bool },
    /// These workers have used up their daily tokens.
    DailyLimit { machines: Vec<String> },
    /// The machine of the task's assignee has used up its daily tokens.
    AssigneeLimit,
    /// A cause from a newer version of nexus.
    #[serde(other)]
    Other,
}

/// The reason why a task's change does not land.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "cause", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant's comment describes its fields")]
pub enum LandingWait {
    /// This many tasks are before it in the merge queue.
    Queue { ahead: usize },
    /// No machine that can merge is online. There is `advice` if waking one would not help.
    NoMerger { advice: Option<String> },
    /// The check also fails on this commit, which lacks the change.
    FailingBase { commit: String },
    /// This task resolves a conflict in the same files first.
    Conflict { task: String },
    /// This task lands first. If it is done, its pull request is open.
    Dependency { task: String, stage: Stage },
    /// The target branch has dropped the task's commit.
    Dropped { commit: String },
    /// A cause from a newer version of nexus.
    #[serde(other)]
    Other,
}

/// The problem of a worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerError {
    /// The worker's name.
    pub machine: String,
    /// The error, and its fix.
    pub error: String,
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn kind_and_cause_share_one_object() {
        let wait = Wait::Landing(LandingWait::Queue { ahead: 2 });
        let value = json!({"kind": "landing", "cause": "queue", "ahead": 2});
        assert_eq!(json!(wait), value);
        assert_eq!(from_value::<Wait>(value).unwrap(), wait);
    }

    #[test]
    fn reasons_of_newer_versions_are_accepted() {
        for (value, wait) in [
            (json!({"kind": "new", "since": 1}), Wait::Other),
            (json!({"kind": "worker", "cause": "new", "a": 1}), Wait::Worker(WorkerWait::Other)),
            (json!({"kind": "landing", "cause": "new"}), Wait::Landing(LandingWait::Other)),
        ] {
            assert_eq!(from_value::<Wait>(value).unwrap(), wait);
        }
    }
}
