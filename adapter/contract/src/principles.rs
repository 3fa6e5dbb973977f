//! Lessons from finished tasks, and the principles that they are promoted to.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::schema::{KnownId, brief, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Principles>];

/// An action of the `principles` tool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// List the lessons.
    #[default]
    List,
    /// Record a lesson from a task.
    Learn,
    /// Promote a lesson to a principle at once. For people.
    Pin,
    /// Retire a lesson. For people.
    Retire,
}

/// Arguments of `principles`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PrinciplesInput {
    /// The action.
    #[schemars(transform = no_description)]
    pub action: Action,
    /// The task that the lesson comes from.
    #[serde(rename = "taskId")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub task_id: Option<String>,
    /// The lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX), transform = brief, transform = no_description)]
    pub text: Option<String>,
    /// Existing lesson; omit text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief)]
    pub id: Option<u64>,
}

/// Result of `principles`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PrinciplesOutput {
    /// The result in words.
    pub message: String,
    /// All lessons, newest first, or the one that was changed.
    pub lessons: Vec<Lesson>,
}

/// The rank of a lesson.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Rank {
    /// The lesson was recorded for one task only, or its project already has 20 principles.
    #[default]
    Lesson,
    /// The lesson is shown to new conversations.
    Principle,
    /// A person has retired the lesson.
    Retired,
}

/// A lesson from tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lesson {
    /// Its number.
    pub id: u64,
    /// The text.
    pub text: String,
    /// The project to which it applies; `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// The tasks for which it was recorded.
    pub tasks: Vec<String>,
    /// The rank.
    pub rank: Rank,
}

/// The tool `principles`.
#[derive(Debug)]
pub struct Principles;

impl Tool for Principles {
    const NAME: &'static str = "principles";
    const TITLE: &'static str = "Principles";
    const DESCRIPTION: &'static str =
        "Records an approved task's lesson. New agents see repeated ones.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = PrinciplesInput;
    type Output = PrinciplesOutput;

    fn check(input: &PrinciplesInput) -> Result<(), Violation> {
        match input.action {
            Action::List => Ok(()),
            Action::Pin | Action::Retire => Violation::unless(input.id.is_some(), "id"),
            Action::Learn => {
                Violation::unless(input.task_id.is_some(), "taskId")?;
                Violation::unless(input.text.is_some() || input.id.is_some(), "text")
            }
        }
    }
}
