//! The plan of a parent task, and its subtasks.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::marks::is_false;
use crate::schema::brief;

/// The phase of a plan. A finished parent keeps its last one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PlanPhase {
    /// The parent's agent has yet to propose subtasks.
    #[default]
    Planning,
    /// The proposal waits for a person.
    Proposed,
    /// The parent waits for its subtasks.
    Running,
    /// The parent's agent combines their answers.
    Combining,
}

/// One subtask of a plan that is not confirmed yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = brief)]
pub struct Subtask {
    /// The title.
    #[schemars(length(min = 1, max = limits::TASK_TITLE_CHARS_MAX))]
    pub title: String,
    /// The description.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = limits::MESSAGE_CHARS_MAX))]
    pub text: String,
    /// The acceptance criteria. Without any, the title is the criterion.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::CRITERIA_MAX), inner(length(max = limits::LINE_CHARS_MAX)))]
    pub criteria: Vec<String>,
    /// The repository, if it is not that of the parent.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = limits::LINE_CHARS_MAX))]
    pub project: String,
    /// The subtasks on which it depends, by their positions in the plan, from 1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::DEPENDENCIES_MAX), inner(range(max = u32::MAX)))]
    pub after: Vec<u32>,
}

/// The plan of a parent task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Plan {
    /// The phase.
    pub phase: PlanPhase,
    /// The revision of its task.
    pub revision: u64,
    /// The subtasks that wait for a confirmation; lists leave them out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proposed: Vec<Subtask>,
    /// The ids of the confirmed subtasks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subtasks: Vec<String>,
    /// The number of subtasks that are done.
    pub done: u32,
    /// The number of subtasks that are cancelled.
    #[serde(default)]
    pub cancelled: u32,
    /// The number of subtasks that were proposed last, or confirmed.
    pub total: u32,
    /// The tokens used by the parent and all its subtasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u64>,
    /// True if the subtasks are stopped until a person raises the parent's token budget.
    #[serde(default, skip_serializing_if = "is_false")]
    pub over_budget: bool,
    /// The combined answer, once the parent is done; lists leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
}
