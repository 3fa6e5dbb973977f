//! The tool `create_task`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{ASSIGNEE, Task, TaskStatus, check_metadata, check_title};
use crate::board::{Priority, Risk};
use crate::limits;
use crate::marks::is_false;
use crate::schema::{KnownId, brief, no_description};
use crate::tool::{Hints, Tool};
use crate::validate::Violation;

/// Arguments of `create_task`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreateTaskInput {
    /// The title, on one line.
    #[schemars(
        length(min = 1, max = limits::TASK_TITLE_CHARS_MAX),
        transform = brief,
        transform = no_description
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The description for the task's owner.
    #[schemars(
        length(max = limits::MESSAGE_CHARS_MAX),
        transform = brief,
        transform = no_description
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The meeting that it comes from.
    #[schemars(transform = no_description, with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_meeting_id: Option<String>,
    /// Reports a duplicate target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Map<String, Value>>,
    /// Fails after this many ms.
    #[schemars(range(min = 1, max = limits::TASK_TTL_MILLIS_MAX), transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<u64>,
    /// Enables auto-assignment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::CRITERIA_MAX), inner(length(max = limits::LINE_CHARS_MAX)))]
    pub criteria: Option<Vec<String>>,
    /// The owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub owner: Option<String>,
    /// The approver. Default: the author.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub approver: Option<String>,
    /// The tasks that must be done first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<KnownId>", transform = no_description)]
    #[schemars(length(max = limits::DEPENDENCIES_MAX))]
    pub depends_on: Vec<String>,
    /// The risk. A person has to confirm a high-risk task first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = no_description)]
    pub risk: Option<Risk>,
    /// Repo or folder name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX), transform = brief)]
    pub project: Option<String>,
    /// The coding agent that a worker must start for it, such as codex.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub agent: Option<String>,
    /// The model that this agent must use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::ID_CHARS_MAX))]
    #[schemars(transform = brief, transform = no_description)]
    pub model: Option<String>,
    /// The machine that must run it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub machine: Option<String>,
    /// The labels that its machines must have, such as `gpu`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::LABELS_MAX), inner(length(max = limits::LABEL_CHARS_MAX)))]
    #[schemars(transform = brief, transform = no_description)]
    pub needs: Vec<String>,
    /// A name from `nexus profile list`, which decides the agent, its instructions and its image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::ID_CHARS_MAX))]
    #[schemars(transform = brief, transform = no_description)]
    pub profile: Option<String>,
    /// Idle timeout; default 30m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX), transform = brief)]
    pub lease: Option<String>,
    /// The token budget, after which a person is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1), transform = brief, transform = no_description)]
    pub max_tokens: Option<u64>,
    /// The target branch. Default: the repository's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::ID_CHARS_MAX))]
    #[schemars(transform = brief, transform = no_description)]
    pub branch: Option<String>,
    /// Start before dependencies land.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<bool>,
    /// The URL of an issue, whose text is added. Title and criteria are then optional.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::LINE_CHARS_MAX))]
    #[schemars(transform = brief, transform = no_description)]
    pub issue: Option<String>,
    /// False saves a to-do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<bool>,
    /// The priority. Default: normal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = no_description)]
    pub priority: Option<Priority>,
    /// Idempotency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::LINE_CHARS_MAX), transform = brief)]
    pub key: Option<String>,
    /// Propose subtasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<bool>,
    /// The times of a schedule: `1h`, `mon-fri 9:00` or a cron expression. Only for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::LINE_CHARS_MAX))]
    #[schemars(transform = brief, transform = no_description)]
    pub every: Option<String>,
    /// The IANA time zone of those times. Default: the machine's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::LINE_CHARS_MAX))]
    #[schemars(transform = brief, transform = no_description)]
    pub time_zone: Option<String>,
}

impl CreateTaskInput {
    /// Returns whether the task is meant for an agent, and is not a to-do.
    #[must_use]
    pub fn starts(&self) -> bool {
        self.every.is_some()
            || self.start.unwrap_or(
                self.plan == Some(true) || self.criteria.is_some() || self.issue.is_some(),
            )
    }

    /// Returns whether the input has a field that must not be ignored, and that needs a title.
    #[must_use]
    pub fn needs_board(&self) -> bool {
        self.starts()
            || self.criteria.is_some()
            || self.issue.is_some()
            || self.priority.is_some()
            || self.key.is_some()
            || self.plan == Some(true)
    }

    /// Returns whether the input has a setting that takes effect when the task starts.
    #[must_use]
    pub fn needs_criteria(&self) -> bool {
        let named = [&self.owner, &self.approver, &self.project, &self.lease, &self.branch];
        let placement = [&self.agent, &self.model, &self.machine, &self.profile];
        named.iter().chain(&placement).any(|name| name.is_some())
            || !self.depends_on.is_empty()
            || !self.needs.is_empty()
            || self.risk.is_some()
            || self.stack == Some(true)
            || self.max_tokens.is_some()
    }

    /// Assigns the task: a to-do in its metadata, and any other through its owner.
    pub fn assign_to(&mut self, name: &str) {
        let name = name.trim().trim_start_matches('@').to_owned();
        if self.starts() {
            self.owner = Some(name);
        } else {
            self.metadata.get_or_insert_default().insert(ASSIGNEE.to_owned(), name.into());
        }
    }
}

/// Result of `create_task`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreateTaskOutput {
    /// The new task's id.
    pub task_id: String,
    /// Pending, unless it has begun with its owner.
    pub status: TaskStatus,
    /// The result in words. Names another unfinished task with the same target, if there is one.
    pub message: String,
    /// The task.
    pub task: Task,
    /// True if the key was used before. Nothing was created, and this is the earlier task.
    #[serde(default, skip_serializing_if = "is_false")]
    pub existing: bool,
}

/// The tool `create_task`.
#[derive(Debug)]
pub struct CreateTask;

impl Tool for CreateTask {
    const NAME: &'static str = "create_task";
    const TITLE: &'static str = "Create Task";
    const DESCRIPTION: &'static str = "Creates a claimable task.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = CreateTaskInput;
    type Output = CreateTaskOutput;

    fn check(input: &CreateTaskInput) -> Result<(), Violation> {
        check_title(input.title.as_deref())?;
        if (input.criteria.is_some() || input.issue.is_some()) && input.ttl.is_some() {
            return Err(Violation::new("ttl", "cannot be combined with criteria; give a lease"));
        }
        if input.needs_board() && input.ttl.is_some() {
            return Err(Violation::new(
                "ttl",
                "is only for a to-do without settings; leave it out",
            ));
        }
        if input.time_zone.is_some() && input.every.is_none() {
            return Err(Violation::new("time_zone", "is only for a schedule; give every too"));
        }
        check_metadata(input.metadata.as_ref())
    }
}
