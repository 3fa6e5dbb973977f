//! Lessons of finished tasks, and the principles that come of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::schema::{KnownId, brief, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Principles>];

/// What to do with lessons.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// List them.
    #[default]
    List,
    /// Note what a task has taught.
    Learn,
    /// Make one a principle at once. For people.
    Pin,
    /// Take one back. For people.
    Retire,
}

/// Arguments of `principles`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PrinciplesInput {
    /// What to do.
    #[schemars(transform = no_description)]
    pub action: Action,
    /// The task that has taught it.
    #[serde(rename = "taskId")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub task_id: Option<String>,
    /// The lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX), transform = brief, transform = no_description)]
    pub text: Option<String>,
    /// A listed one, instead of text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief)]
    pub id: Option<u64>,
}

/// Result of `principles`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PrinciplesOutput {
    /// The result in words.
    pub message: String,
    /// All of them, newest first, or the one that was changed.
    pub lessons: Vec<Lesson>,
}

/// How much a lesson counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Rank {
    /// It was seen once, or its project has 20 principles.
    #[default]
    Lesson,
    /// New conversations are shown it.
    Principle,
    /// A person has taken it back.
    Retired,
}

/// What tasks have taught.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lesson {
    /// Its number.
    pub id: u64,
    /// What it says.
    pub text: String,
    /// Where it holds; else everywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// In which tasks it was seen.
    pub tasks: Vec<String>,
    /// How much it counts.
    pub rank: Rank,
}

/// The tool `principles`.
#[derive(Debug)]
pub struct Principles;

impl Tool for Principles {
    const NAME: &'static str = "principles";
    const TITLE: &'static str = "Principles";
    const DESCRIPTION: &'static str = "Notes a lesson of an accepted task. Seen in two, it is \
        shown to new conversations.";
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
