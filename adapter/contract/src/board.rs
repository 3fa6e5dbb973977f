//! The `board` tool, which lists tasks by stage and moves them through their life cycle.

mod code;
mod history;
mod plan;
mod priority;
mod situation;
mod wait;

pub use code::{
    Check, Code, Hold, HoldKind, Outcome, Overlap, PATH_TASKS, Placement, PullRequestState,
    PullRequestStatus, PullRequestStep, TestCounts,
};
pub use history::{Happened, Step, StepDetail, StepKind};
pub use plan::{Plan, PlanPhase, Subtask};
pub use priority::Priority;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
pub use situation::{NextStep, Situation};
pub use wait::{LandingWait, Wait, WorkerError, WorkerWait};

use crate::limits;
use crate::marks::is_false;
use crate::schema::{KnownId, brief, listed_as, may_be_empty};
use crate::tasks::Task;
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Board>];

/// The stage of a task. Its status is a projection of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The task is high-risk, and no person has confirmed it.
    PendingApproval,
    /// A task on which it depends is not done.
    Waiting,
    /// The task can be claimed. With criteria, it is also assigned automatically.
    #[default]
    Ready,
    /// The owner is working on the task.
    InProgress,
    /// The task was submitted.
    Review,
    /// The task was accepted, and is in its repository's merge queue.
    Merging,
    /// A person has to assign or cancel it.
    Escalated,
    /// The task was accepted, or was submitted and needs no review.
    Done,
    /// The task was cancelled.
    Cancelled,
    /// The task failed or timed out. Only a task without criteria can fail.
    Failed,
}

impl Stage {
    /// Returns the display name.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::PendingApproval => "needs approval",
            Self::Waiting => "waiting",
            Self::Ready => "ready",
            Self::InProgress => "in progress",
            Self::Review => "in review",
            Self::Merging => "merging",
            Self::Escalated => "needs a person",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
            Self::Failed => "failed",
        }
    }
}

/// The risk of a task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Risk {
    /// The task needs no confirmation.
    #[default]
    Low,
    /// A person has to confirm the task first.
    High,
}

/// A conversation or a person.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Participant {
    /// The id.
    pub id: String,
    /// The name, or else the id.
    pub name: String,
}

/// The criteria, assignment and review of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Work {
    /// The acceptance criteria.
    pub criteria: Vec<String>,
    /// The current, past or designated owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Participant>,
    /// The machine that has started an agent for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_on: Option<String>,
    /// The approver. Without one, any person may accept a task in review.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approver: Option<Participant>,
    /// The tasks that must be done first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<String>,
    /// Those of them that are cancelled. A retry starts without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cancelled_dependencies: Vec<String>,
    /// The risk.
    pub risk: Risk,
    /// True if a person wrote or confirmed the task. Only then is an agent started for it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub confirmed: bool,
    /// The name of the repository, or of the project's folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// The agent, model and machine that the task requires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<Placement>,
    /// The target branch, if the task names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
    /// True if the task starts on the checked results of its dependencies, before they land.
    #[serde(default, skip_serializing_if = "is_false")]
    pub stack: bool,
    /// The URL of the issue that the task's pull request closes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue: Option<String>,
    /// The landed task that this one undoes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverts: Option<String>,
    /// The task's commits, once work in a repository has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// The reason why the task waits, and what to do about it, in full sentences.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// The same reason for programs: its `kind`, and the values of that kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Map<String, Value>>")]
    pub waiting_for: Option<Box<Wait>>,
    /// The number of assignments so far.
    pub epoch: u64,
    /// The end of the lease, or of the wait for the approver or the next owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// The reason why the task needs a person's attention.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// The reason for accepting or cancelling the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The date that was promised last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<Promise>,
    /// The tokens used, as far as the agents reported them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u64>,
    /// True if an ended attempt of the task or of a subtask may have used more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tokens_incomplete: bool,
    /// The token budget, after which a person is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_tokens: Option<u64>,
    /// The duration of its agents' turns, as `nexus usage` counts it.
    pub seconds: u64,
}

/// A date by which a task is to be submitted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Promise {
    /// The promiser.
    pub by: Participant,
    /// The date.
    pub at: String,
    /// `asked`, `confirmed`, `kept`, `broken` or `void`.
    pub state: String,
}

/// The submission for a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// The submitter's summary: read it first. A worker's run has none, because `output` is its
    /// agent's answer. In a history, the summary is the step's `text`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub summary: String,
    /// The files that were made or changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// The owner's own report: a summary, test output or the result itself. Nothing verifies it.
    pub output: String,
    /// The changes.
    pub diff: String,
    /// True if `diff` does not have all changes of the task. `nexus task show ID --diff` prints
    /// them.
    #[serde(default, skip_serializing_if = "is_false")]
    pub diff_incomplete: bool,
}

/// An action of the `board` tool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// List the tasks by stage.
    #[default]
    List,
    /// Show a task, with its evidence and history.
    Show,
    /// Take a ready task.
    Claim,
    /// Renew the lease.
    Renew,
    /// Give the task up.
    Release,
    /// Submit the work for review. A task without criteria is then done.
    HandIn,
    /// Accept the submission.
    Accept,
    /// Request changes from the owner.
    Return,
    /// Reassign the task.
    Assign,
    /// Replace the dependencies.
    Depend,
    /// Allow work to begin.
    Confirm,
    /// Cancel the task.
    Cancel,
    /// Reopen a finished task.
    Reopen,
    /// Promise a date, ask for one, or confirm it.
    Promise,
    /// Refuse to promise.
    Decline,
    /// Change the title, details, criteria, limits, project, profile, agent, model or machine.
    Edit,
    /// Add a comment to the history.
    Comment,
    /// Give a to-do to an agent. Takes an owner, and the arguments of edit.
    Start,
    /// Pause a schedule.
    Pause,
    /// Resume a schedule.
    Resume,
}

/// Arguments of `board`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BoardInput {
    /// The action. All but list need `taskId`.
    pub action: Action,
    /// The task's id.
    #[serde(rename = "taskId")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>")]
    pub task_id: Option<String>,
    /// The epoch that you saw. The call fails if the task was assigned again since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief, transform = listed_as("From your assignment."))]
    pub epoch: Option<u64>,
    /// Summary, reason or comment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::REMARK_CHARS_MAX), transform = brief)]
    pub text: Option<String>,
    /// For `hand_in`: the changed files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::FILES_MAX), inner(length(max = limits::LINE_CHARS_MAX)))]
    pub files: Vec<String>,
    /// For `hand_in`: the diff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::DIFF_BYTES_MAX), transform = brief)]
    pub diff: Option<String>,
    /// For `hand_in`: test output, or the result itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::OUTPUT_CHARS_MAX), transform = brief)]
    #[schemars(transform = listed_as("Test output or result."))]
    pub output: Option<String>,
    /// For assign: the new owner. For promise: the agent or person to ask.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = listed_as("For assign or promise."))]
    pub owner: Option<String>,
    /// For depend: all tasks that must be done first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<KnownId>")]
    #[schemars(length(max = limits::DEPENDENCIES_MAX))]
    pub depends_on: Vec<String>,
    /// For promise: the due date, such as 2h or "tomorrow 9:00".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX), transform = brief)]
    #[schemars(transform = listed_as("Due date, or 2h."))]
    pub at: Option<String>,
    /// For assign or edit: the token budget; 0 removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief)]
    pub max_tokens: Option<u64>,
    /// For edit: the title.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::TASK_TITLE_CHARS_MAX))]
    #[schemars(transform = brief)]
    pub title: Option<String>,
    /// For edit: the description.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MESSAGE_CHARS_MAX), transform = brief)]
    #[schemars(transform = may_be_empty)]
    pub details: Option<String>,
    /// For edit: all acceptance criteria.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::CRITERIA_MAX), inner(length(max = limits::LINE_CHARS_MAX)))]
    pub criteria: Option<Vec<String>>,
    /// For edit: the idle timeout, such as 30m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::ID_CHARS_MAX), transform = brief)]
    #[schemars(transform = listed_as("Idle timeout."))]
    pub lease: Option<String>,
    /// For edit: the repository or folder name, until work begins; "" clears it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX))]
    #[schemars(transform = brief)]
    #[schemars(transform = listed_as("For edit: repository; \"\" clears it."))]
    #[schemars(transform = may_be_empty)]
    pub project: Option<String>,
    /// For edit: the coding agent that a worker must start; "" clears it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX))]
    #[schemars(transform = brief)]
    #[schemars(transform = listed_as("For edit: coding agent; \"\" clears it."))]
    #[schemars(transform = may_be_empty)]
    pub agent: Option<String>,
    /// For edit: the model that this agent must use; "" clears it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX))]
    #[schemars(transform = brief)]
    #[schemars(transform = listed_as("For edit: model; \"\" clears it."))]
    #[schemars(transform = may_be_empty)]
    pub model: Option<String>,
    /// For edit: the machine that must run it; "" clears it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX))]
    #[schemars(transform = brief)]
    #[schemars(transform = listed_as("For edit: machine; \"\" clears it."))]
    #[schemars(transform = may_be_empty)]
    pub machine: Option<String>,
    /// For edit: the labels that its machines must have; [] clears them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LABELS_MAX), inner(length(max = limits::LABEL_CHARS_MAX)))]
    #[schemars(transform = brief)]
    pub needs: Option<Vec<String>>,
    /// For edit: the profile that decides the agent; "" clears it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX))]
    #[schemars(transform = brief)]
    #[schemars(transform = listed_as("For edit: profile; \"\" clears it."))]
    #[schemars(transform = may_be_empty)]
    pub profile: Option<String>,
    /// For edit: the priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<Priority>,
    /// For comment: the file that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX), transform = brief)]
    pub file: Option<String>,
    /// For comment: the line in that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1), transform = brief)]
    pub line: Option<u64>,
    /// For confirm: the edited subtasks, with title, text, criteria, project, after.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::SUBTASKS_MAX))]
    pub subtasks: Option<Vec<Subtask>>,
    /// The task's revision that you mean. Default: the one that you last read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief)]
    pub revision: Option<u64>,
    /// For edit: the times of a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::LINE_CHARS_MAX))]
    #[schemars(transform = brief)]
    pub every: Option<String>,
    /// For edit: the IANA time zone of a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::LINE_CHARS_MAX))]
    #[schemars(transform = brief)]
    pub time_zone: Option<String>,
    /// For list: true to list the schedules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = listed_as("For list: schedules."))]
    pub scheduled: Option<bool>,
}

/// Result of `board`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BoardOutput {
    /// The result in words.
    pub message: String,
    /// The task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<Task>,
    /// The latest submission.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
    /// The history, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Step>,
    /// Up to 50 tasks with criteria and 50 without for each open stage, and 10 of each kind that
    /// are done.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<Task>,
    /// True if there are more tasks than these.
    #[serde(default, skip_serializing_if = "is_false")]
    pub more: bool,
    /// The stages whose lists may be incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_in: Vec<Stage>,
    /// The messages in rooms since the caller began to work on the task.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub digest: Vec<String>,
}

/// The tool `board`.
#[derive(Debug)]
pub struct Board;

impl Tool for Board {
    const NAME: &'static str = "board";
    const TITLE: &'static str = "Task Board";
    const DESCRIPTION: &'static str = "Manages tasks. With criteria, hand_in files, \
        diff or output. Any tool call renews your claim.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = BoardInput;
    type Output = BoardOutput;

    fn check(input: &BoardInput) -> Result<(), Violation> {
        if input.subtasks.is_some() && !matches!(input.action, Action::Confirm | Action::Accept) {
            return Err(Violation::new("subtasks", "needs the action confirm"));
        }
        Violation::unless(input.action == Action::List || input.task_id.is_some(), "taskId")
    }
}
