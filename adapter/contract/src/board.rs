//! The board: tasks with acceptance criteria, which are assigned, submitted with evidence and
//! approved.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::marks::is_false;
use crate::schema::{KnownId, brief, no_description};
use crate::tasks::Task;
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Board>];

/// Where a task is on the board.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Its risk is high, and no person has confirmed it.
    PendingApproval,
    /// A task on which it depends is not done.
    Waiting,
    /// It can be claimed, and is handed out.
    #[default]
    Ready,
    /// Its owner works on it.
    InProgress,
    /// It was handed in.
    Review,
    /// A person has to assign or cancel it.
    Escalated,
    /// It was accepted.
    Done,
    /// It was called off.
    Cancelled,
}

impl Stage {
    /// Returns its words for people.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::PendingApproval => "to be confirmed",
            Self::Waiting => "waiting",
            Self::Ready => "ready",
            Self::InProgress => "in progress",
            Self::Review => "in review",
            Self::Escalated => "needs a person",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
        }
    }
}

/// How much harm a task can do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Risk {
    /// It begins by itself.
    #[default]
    Low,
    /// A person confirms it first.
    High,
}

/// A conversation or a person.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Somebody {
    /// The id.
    pub id: String,
    /// The name, or else the id.
    pub name: String,
}

/// What the board knows of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Work {
    /// Where it is.
    pub stage: Stage,
    /// By what it is accepted.
    pub criteria: Vec<String>,
    /// Who does it, did it, or is to do it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Somebody>,
    /// The machine that has started an agent for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_on: Option<String>,
    /// Who accepts it; in review without one, any person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approver: Option<Somebody>,
    /// The tasks that have to be done before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<String>,
    /// How much harm it can do.
    pub risk: Risk,
    /// Whether a person has written or confirmed it: only then is an agent started for it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub confirmed: bool,
    /// The name of the folder in which it is done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// How many assignments there have been.
    pub epoch: u64,
    /// When its lease ends, or the wait for its approver or next owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Why a person has to look at it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// Why it was accepted or cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The date that was promised last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<Promise>,
    /// What it has cost, as far as programs have written that down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u64>,
    /// After how many tokens a person is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_tokens: Option<u64>,
    /// How long the assignments took that have ended.
    pub seconds: u64,
}

/// A date by which a task is to be handed in.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Promise {
    /// Who promises.
    pub by: Somebody,
    /// The date.
    pub at: String,
    /// `asked`, `confirmed`, `kept`, `broken` or `void`.
    pub state: String,
}

/// Something that was done with a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Step {
    /// When.
    pub at: String,
    /// By whom.
    pub by: Somebody,
    /// What, such as `handed in`.
    pub did: String,
    /// What was said about it.
    pub text: String,
}

/// What was handed in for a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// The files that were made or changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// What tests or commands have printed, or the result itself.
    pub output: String,
    /// The changes.
    pub diff: String,
}

/// What to do on the board.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// List its tasks.
    #[default]
    List,
    /// Show one, with its evidence and what was done with it.
    Show,
    /// Take a ready one.
    Claim,
    /// Begin its lease anew.
    Renew,
    /// Give it back.
    Release,
    /// Ask for its acceptance.
    HandIn,
    /// Accept it.
    Accept,
    /// Have its owner work on it again.
    Return,
    /// Give it to somebody, or have it handed out.
    Assign,
    /// Replace what it depends on.
    Depend,
    /// Let it begin.
    Confirm,
    /// Call it off.
    Cancel,
    /// Have a done one worked on again.
    Reopen,
    /// Promise a date, ask for one, or confirm it.
    Promise,
    /// Refuse to promise.
    Decline,
}

/// Arguments of `board`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BoardInput {
    /// What to do.
    #[schemars(transform = no_description)]
    pub action: Action,
    /// With which task.
    #[serde(rename = "taskId")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub task_id: Option<String>,
    /// The assignment that is meant; refused if it is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief, transform = no_description)]
    pub epoch: Option<u64>,
    /// Summary, or why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::REMARK_CHARS_MAX), transform = brief)]
    pub text: Option<String>,
    /// The files that were made or changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::FILES_MAX), inner(length(max = limits::LINE_CHARS_MAX)))]
    #[schemars(transform = no_description)]
    pub files: Vec<String>,
    /// The changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::DIFF_BYTES_MAX), transform = brief, transform = no_description)]
    pub diff: Option<String>,
    /// Of tests, or the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::OUTPUT_CHARS_MAX), transform = brief)]
    pub output: Option<String>,
    /// To whom it is assigned, or who is asked to promise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub owner: Option<String>,
    /// The tasks that have to be done before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<KnownId>", transform = no_description)]
    #[schemars(length(max = limits::NEEDS_MAX))]
    pub depends_on: Vec<String>,
    /// Promised date, or 2h.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX), transform = brief)]
    pub at: Option<String>,
    /// Its new limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1), transform = brief, transform = no_description)]
    pub max_tokens: Option<u64>,
}

/// Result of `board`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BoardOutput {
    /// The result in words.
    pub message: String,
    /// The task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<Task>,
    /// What was handed in last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
    /// What was done with it, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Step>,
    /// The first 50 of each stage, and the 10 that were finished last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<Task>,
    /// Whether there are more than these.
    #[serde(default, skip_serializing_if = "is_false")]
    pub more: bool,
    /// What was said in rooms while the caller was at work.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub digest: Vec<String>,
}

/// The tool `board`.
#[derive(Debug)]
pub struct Board;

impl Tool for Board {
    const NAME: &'static str = "board";
    const TITLE: &'static str = "Task Board";
    const DESCRIPTION: &'static str = "Works on tasks with criteria. hand_in needs files, diff or \
        output; the approver accepts or returns it. Using tools renews your lease.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = BoardInput;
    type Output = BoardOutput;

    fn check(input: &BoardInput) -> Result<(), Violation> {
        Violation::unless(input.action == Action::List || input.task_id.is_some(), "taskId")
    }
}
