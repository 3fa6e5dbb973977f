//! The commits of a task, their check, and the choice of the agent that works on them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Stage;
use crate::marks::is_false;
use crate::repos::LandMode;

/// `GET /api/tasks/{id}/diff` streams the whole diff of a task.
pub const PATH_TASKS: &str = "/api/tasks";

/// The profile, agent, model and machine that a task requires.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Placement {
    /// The coding agent, such as `codex`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The agent's model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// The machine's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The profile, which decides the agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<String>,
    /// The labels that its machines must have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
}

/// A task's work in a git repository. Commits are full hexadecimal ids.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Code {
    /// The repository's name.
    pub repository: String,
    /// The branch on which the task lands. A task of `task offer` has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The repository's current way of landing approved work, if the task has a target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub land: Option<LandMode>,
    /// The task's branch on the remote `nexus`, such as `task/12`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
    /// The commit against which the result is reviewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<String>,
    /// The result: the commit that is reviewed and lands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The time of the last checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint_at: Option<String>,
    /// The latest check that a node ran. Lists of tasks leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    /// The task's position in the merge queue, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_position: Option<u64>,
    /// The head of the target branch just after the task landed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub landed: Option<String>,
    /// The task that reverts this one, or is about to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverted_by: Option<String>,
    /// The URL of the task's pull request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_request: Option<String>,
    /// The state of that pull request. A task with an open one has the stage `done`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_request_state: Option<PullRequestState>,
    /// The things for which that pull request waits, once the forge was asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_request_status: Option<PullRequestStatus>,
    /// A problem of that pull request that only a person can fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_request_problem: Option<String>,
    /// The message of the commit that lands, and of the pull request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The result that was approved, for as long as the approval holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_commit: Option<String>,
    /// The reason why the task waits, until it resumes by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// The task on whose result this one resolves its conflicts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stacked_on: Option<String>,
    /// The commit as which the task had landed, if the target branch has dropped it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<String>,
    /// The time at which the task's commits were erased.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purged_at: Option<String>,
    /// The branches with work that a machine had not checkpointed when it lost the task.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rescued: Vec<String>,
    /// The other unfinished tasks that changed the same files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overlaps: Vec<Overlap>,
    /// In review: the way in which the agent's turn ended, unless that was with a result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// The agent's words, if there is an outcome. Requesting changes replies to them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// True if the agent has done only a part. Only the merge queue checks such work.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Warnings for the reviewer, such as deleted tests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The tasks that have to be approved first, because this task's branch has their changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approve_after: Vec<String>,
    /// The hosts that the sandbox did not let the task reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused_hosts: Vec<String>,
}

/// The state of a pull request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PullRequestState {
    /// It waits for its merge.
    Open,
    /// It was merged.
    Merged,
    /// It was closed or deleted.
    Closed,
}

/// The things for which an open pull request waits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PullRequestStatus {
    /// The step.
    pub step: PullRequestStep,
    /// The number of unresolved review threads.
    pub open_threads: u32,
    /// Up to three reviewers whose comments the agent does not get, such as an untrusted bot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<String>,
    /// Up to three checks that have no result yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited: Vec<String>,
}

/// The step at which an open pull request is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PullRequestStep {
    /// Its checks are running.
    Checking,
    /// It is a draft.
    Draft,
    /// It lacks a review, or a reviewer has requested changes.
    AwaitsReview,
    /// The forge names nothing that keeps a person from merging it.
    AwaitsMerge,
    /// It is in the forge's merge queue.
    Queued,
    /// It cannot merge.
    Blocked,
}

/// The reason why a task waits, until it resumes by itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Hold {
    /// The kind.
    pub kind: HoldKind,
    /// The commit of the target branch on which the check fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The task for which this one waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
}

/// The kind of a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum HoldKind {
    /// The check also fails without the task's change.
    RedBase,
    /// Another task resolves its conflicts in the same files first.
    Conflict,
    /// Another task has to land first.
    Dependency,
    /// No machine that could merge the task consents to it.
    Consent,
}

/// The end of a turn that left nothing to check or merge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The agent has answered without changing a file.
    Answer,
    /// The agent needs a reply to continue.
    Question,
    /// The agent cannot do the task.
    GaveUp,
}

impl crate::tasks::Task {
    /// Returns the task's commits, if it belongs to a repository.
    #[must_use]
    pub fn code(&self) -> Option<&Code> {
        self.board.as_ref()?.code.as_ref()
    }

    /// Returns the outcome that waits for a reply.
    #[must_use]
    pub fn outcome(&self) -> Option<Outcome> {
        self.code()?.outcome
    }

    /// Returns whether the task is in review again, because its change differs from the approved
    /// one, as after a conflict. That difference is the resolution.
    #[must_use]
    pub fn has_resolution(&self) -> bool {
        let differs = |code: &Code| {
            code.has_changes()
                && code.approved_commit.is_some()
                && code.approved_commit != code.commit
        };
        self.stage() == Stage::Review && self.code().is_some_and(differs)
    }
}

impl Code {
    /// Returns whether the task has a result that differs from its base.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        self.commit.is_some() && self.commit != self.base
    }

    /// Returns the task's branch, if a checkpoint or a result is saved on it.
    #[must_use]
    pub fn saved_branch(&self) -> Option<&str> {
        let is_saved = self.checkpoint_at.is_some() || self.has_changes();
        if is_saved && self.purged_at.is_none() { self.branch.as_deref() } else { None }
    }
}

/// One run of a repository's check command. A node ran it, so an agent cannot misreport it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Check {
    /// The shell command.
    pub command: String,
    /// The checked commit: a result, or its merge with the target branch.
    pub commit: String,
    /// True if the command exited with 0 within its timeout.
    pub passed: bool,
    /// The exit code; absent if the command was killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// True if the command exceeded its timeout.
    #[serde(default, skip_serializing_if = "is_false")]
    pub timed_out: bool,
    /// The output. Only a full history has the middle of a long one.
    pub output: String,
    /// The duration in milliseconds.
    pub duration_ms: u64,
    /// The output of a first run that failed, if this run passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flake: Option<String>,
    /// The commit without the task's change, if the check fails there too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub red_base: Option<String>,
    /// The tests that the output reports; absent if nexus does not know its form.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tests: Option<TestCounts>,
}

/// The numbers of tests in a check's output.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TestCounts {
    /// The tests that passed or failed.
    pub ran: u64,
    /// The tests that were skipped.
    pub skipped: u64,
    /// True if the middle of the output was left out, which may have had more.
    #[serde(default, skip_serializing_if = "is_false")]
    pub at_least: bool,
}

impl TestCounts {
    /// Returns whether it is certain that no test ran.
    #[must_use]
    pub fn is_none_run(self) -> bool {
        self.ran == 0 && !self.at_least
    }
}

/// Another unfinished task that changed some of the same files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Overlap {
    /// The other task's id.
    pub task: String,
    /// The files that both tasks changed.
    pub files: Vec<String>,
}
