//! Tasks: work that people and conversations give each other. The tools here create and edit them
//! by status; the tool in [`crate::board`] moves them through their stages.
//!
//! If several callers claim a task at once, exactly one succeeds. Each gives the state in which it
//! last saw the task (`expected_status`, `expected_updated_at`). If the state has changed since,
//! the call is refused and says who was first.

mod create;

pub use create::{CreateTask, CreateTaskInput, CreateTaskOutput};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::board::{Action, Priority, Situation, Stage, Work};
use crate::limits;
use crate::marks::is_false;
use crate::schema::{KnownId, brief, may_be_empty, no_description};
use crate::text;
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tools of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[
    ToolSpec::of::<CreateTask>,
    ToolSpec::of::<GetTask>,
    ToolSpec::of::<ListTasks>,
    ToolSpec::of::<UpdateTask>,
    ToolSpec::of::<CancelTask>,
];

/// The metadata field that names the assignee of a task without criteria, by name or id.
pub const ASSIGNEE: &str = "assignee";

/// The status of a task: a projection of its [`Stage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TaskStatus {
    /// The task has not started.
    Pending,
    /// The task is in progress.
    Running,
    /// The task is done.
    Completed,
    /// The task did not succeed, or its time to live has passed.
    Failed,
    /// The task was cancelled.
    Cancelled,
}

/// The progress of a task, from 0 to 1. It is stored in millionths, so that it is rounded only
/// once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "f64", into = "f64")]
pub struct Progress {
    millionths: u32,
}

impl Progress {
    /// Returns the progress for a number of millionths; more than a million counts as 1.
    pub fn from_millionths(millionths: u32) -> Self {
        Self { millionths: millionths.min(1_000_000) }
    }

    /// Returns the millionths.
    pub fn millionths(self) -> u32 {
        self.millionths
    }
}

impl TryFrom<f64> for Progress {
    type Error = &'static str;

    fn try_from(part: f64) -> Result<Self, &'static str> {
        if !(0.0..=1.0).contains(&part) {
            return Err("progress is a number from 0 to 1");
        }
        let rounded = (part * 1e6).round();
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "it is an integer from 0 to 1,000,000"
        )]
        Ok(Self { millionths: rounded as u32 })
    }
}

impl From<Progress> for f64 {
    fn from(progress: Progress) -> f64 {
        f64::from(progress.millionths) / 1e6
    }
}

/// A task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Task {
    /// The id of the task.
    pub id: String,
    /// The title.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The description; `list_tasks` leaves it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Its status.
    pub status: TaskStatus,
    /// Its stage.
    pub stage: Stage,
    /// Its state in more detail than the stage, such as `question` or `on_hold`.
    #[serde(default, deserialize_with = "Situation::if_known")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub situation: Option<Situation>,
    /// The actions of `board` that are possible now. They may still need a permission.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<Action>,
    /// Its progress, from 0 to 1.
    #[schemars(with = "f64")]
    pub progress: Progress,
    /// The meeting that it comes from.
    pub source_meeting_id: Option<String>,
    /// Free-form data about the task.
    pub metadata: Option<Map<String, Value>>,
    /// The address of its result.
    pub result_uri: Option<String>,
    /// The error message.
    pub error_message: Option<String>,
    /// The creation time (RFC 3339, UTC, milliseconds).
    pub created_at: String,
    /// The creator's session id or instance id.
    pub created_by: String,
    /// The time of the last change. No two states of a task have the same time.
    pub updated_at: String,
    /// Rises with each edit and submission.
    #[serde(default)]
    pub revision: u64,
    /// The author of the last change.
    pub updated_by: String,
    /// That author's name at the time; null for an instance.
    pub updated_by_name: Option<String>,
    /// The time to live in milliseconds, after which an unfinished task fails.
    pub ttl: Option<u64>,
    /// Its criteria, assignment and review, if it has criteria.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub board: Option<Work>,
    /// The settings with which a to-do will start, in the form of `board`, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Map<String, Value>>")]
    pub draft: Option<Box<Work>>,
    /// Its priority, unless that is normal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<Priority>,
    /// The key under which it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The task whose plan has created this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// Its plan, if it is a parent task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<crate::board::Plan>,
    /// The times at which this to-do creates tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<crate::schedules::Schedule>,
    /// The schedule that has created this task.
    #[serde(default, rename = "scheduledBy", skip_serializing_if = "Option::is_none")]
    pub scheduled_by: Option<String>,
    /// With `full`: all steps, oldest first, each with its whole texts, submission and check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<Value>")]
    pub history: Vec<crate::board::Step>,
}

impl Task {
    /// Returns the stage.
    #[must_use]
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// Returns the task's settings, whether or not it was started.
    #[must_use]
    pub fn settings(&self) -> Option<&Work> {
        self.board.as_ref().or(self.draft.as_deref())
    }

    /// Returns the cancelled dependencies, which a retry drops.
    #[must_use]
    pub fn cancelled_dependencies(&self) -> &[String] {
        self.board.as_ref().map_or(&[], |work| &work.cancelled_dependencies)
    }

    /// Returns whether an action is possible now.
    #[must_use]
    pub fn allows(&self, action: Action) -> bool {
        self.actions.contains(&action)
    }

    /// Returns the title, or else the target or the number.
    #[must_use]
    pub fn display_title(&self) -> String {
        let title = self.title.as_deref().or_else(|| self.metadata_text("target"));
        title.map_or_else(|| format!("Task {}", self.id), str::to_owned)
    }

    /// Returns the name of the owner. A task without criteria stores none: its owner is the
    /// assignee until work begins, and then the author of the last change.
    #[must_use]
    pub fn owner_name(&self) -> Option<&str> {
        if let Some(work) = &self.board {
            return work.owner.as_ref().map(|owner| owner.name.as_str());
        }
        match self.status {
            TaskStatus::Pending => self.metadata_text(ASSIGNEE),
            TaskStatus::Running | TaskStatus::Completed => {
                Some(self.updated_by_name.as_deref().unwrap_or(&self.updated_by))
            }
            TaskStatus::Failed | TaskStatus::Cancelled => None,
        }
    }

    /// Returns the reason why the task was accepted or cancelled, or else its error message.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        let reason = self.board.as_ref().and_then(|work| work.reason.as_deref());
        reason.or(self.error_message.as_deref()).filter(|reason| !reason.is_empty())
    }

    fn metadata_text(&self, field: &str) -> Option<&str> {
        self.metadata.as_ref()?.get(field)?.as_str()
    }
}

/// Arguments of `get_task`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetTaskInput {
    /// The task.
    #[schemars(transform = no_description, with = "KnownId")]
    pub task_id: String,
    /// True to add the history, with the whole of each text that is shortened elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = no_description)]
    pub full: Option<bool>,
}

/// The tool `get_task`.
#[derive(Debug)]
pub struct GetTask;

impl Tool for GetTask {
    const NAME: &'static str = "get_task";
    const TITLE: &'static str = "Get Task";
    const DESCRIPTION: &'static str = "Returns a task; full adds its history.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = GetTaskInput;
    type Output = Task;
}

/// Arguments of `list_tasks`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListTasksInput {
    /// Only tasks in this state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<TaskStatus>,
    /// The maximum number of tasks.
    #[serde(default = "limit_default")]
    #[schemars(range(min = 1, max = limits::TASKS_MAX))]
    pub limit: u32,
    /// Older than this one.
    #[schemars(with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
}

impl Default for ListTasksInput {
    fn default() -> Self {
        Self { status: None, limit: limit_default(), before: None }
    }
}

fn limit_default() -> u32 {
    limits::TASKS_DEFAULT
}

/// Result of `list_tasks`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListTasksOutput {
    /// The number of listed tasks.
    pub count: u32,
    /// The tasks, newest first.
    pub tasks: Vec<Task>,
    /// True if there are older ones. Give the last id as `before` to get them.
    #[serde(default, skip_serializing_if = "is_false")]
    pub more: bool,
}

/// The tool `list_tasks`.
#[derive(Debug)]
pub struct ListTasks;

impl Tool for ListTasks {
    const NAME: &'static str = "list_tasks";
    const TITLE: &'static str = "List Tasks";
    const DESCRIPTION: &'static str = "Lists tasks, newest first.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = ListTasksInput;
    type Output = ListTasksOutput;
}

/// Arguments of `update_task`. At least one field to change must be given.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpdateTaskInput {
    /// The task.
    #[serde(rename = "taskId")]
    #[schemars(with = "KnownId")]
    pub task_id: String,
    /// The new title.
    #[schemars(length(min = 1, max = limits::TASK_TITLE_CHARS_MAX), transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The new text; an empty one deletes it.
    #[schemars(length(max = limits::MESSAGE_CHARS_MAX), transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = may_be_empty)]
    pub text: Option<String>,
    /// The new state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<TaskStatus>,
    /// The new progress, from 0 to 1.
    #[schemars(with = "Option<f64>", range(min = 0, max = 1))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// The address of the result.
    #[schemars(length(max = limits::TASK_URI_BYTES_MAX), transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = may_be_empty)]
    pub result_uri: Option<String>,
    /// The error message.
    #[schemars(length(max = limits::TASK_ERROR_BYTES_MAX), transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = may_be_empty)]
    pub error_message: Option<String>,
    /// Replaces all keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Map<String, Value>>,
    /// Fail if different; pending to claim.
    #[schemars(transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_status: Option<TaskStatus>,
    /// Refuse if it was changed at another time.
    #[schemars(length(min = 1, max = limits::ID_CHARS_MAX), transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_updated_at: Option<String>,
}

/// The tool `update_task`.
#[derive(Debug)]
pub struct UpdateTask;

impl Tool for UpdateTask {
    const NAME: &'static str = "update_task";
    const TITLE: &'static str = "Update Task";
    const DESCRIPTION: &'static str = "Updates or claims a task.";
    const HINTS: Hints = Hints::ADDS_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = UpdateTaskInput;
    type Output = Task;

    fn check(input: &UpdateTaskInput) -> Result<(), Violation> {
        let UpdateTaskInput { status, progress, result_uri, error_message, metadata, .. } = input;
        check_title(input.title.as_deref())?;
        let texts = [&input.title, &input.text, result_uri, error_message];
        let has_text = texts.iter().any(|text| text.is_some());
        if status.is_none() && progress.is_none() && metadata.is_none() && !has_text {
            let fields = "title, text, status, progress, result_uri, error_message, metadata";
            return Err(Violation::new(fields, "none is given; give at least one of them"));
        }
        for (field, given, bytes_max) in [
            ("result_uri", result_uri, limits::TASK_URI_BYTES_MAX),
            ("error_message", error_message, limits::TASK_ERROR_BYTES_MAX),
        ] {
            given
                .as_deref()
                .map_or(Ok(()), |given| text::require_max_bytes(field, given, bytes_max))?;
        }
        check_metadata(metadata.as_ref())?;
        check_time(input.expected_updated_at.as_deref())
    }
}

/// Arguments of `cancel_task`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CancelTaskInput {
    /// The task.
    #[serde(rename = "taskId")]
    #[schemars(transform = no_description, with = "KnownId")]
    pub task_id: String,
    /// Fail if different.
    #[schemars(transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = no_description)]
    pub expected_status: Option<TaskStatus>,
    /// Refuse if it was changed at another time.
    #[schemars(
        transform = no_description,
        length(min = 1, max = limits::ID_CHARS_MAX),
        transform = brief
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_updated_at: Option<String>,
}

/// The tool `cancel_task`.
#[derive(Debug)]
pub struct CancelTask;

impl Tool for CancelTask {
    const NAME: &'static str = "cancel_task";
    const TITLE: &'static str = "Cancel Task";
    const DESCRIPTION: &'static str = "Cancels an open task.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = CancelTaskInput;
    type Output = Task;

    fn check(input: &CancelTaskInput) -> Result<(), Violation> {
        check_time(input.expected_updated_at.as_deref())
    }
}

fn check_title(title: Option<&str>) -> Result<(), Violation> {
    title.map_or(Ok(()), |title| text::require_single_line("title", title))
}

fn check_metadata(metadata: Option<&Map<String, Value>>) -> Result<(), Violation> {
    let Some(metadata) = metadata else { return Ok(()) };
    if let Some(Value::String(target)) = metadata.get("target") {
        text::require_max_bytes("metadata.target", target, limits::TASK_TARGET_BYTES_MAX)?;
    }
    let json = Value::Object(metadata.clone()).to_string();
    text::require_max_bytes("metadata", &json, limits::TASK_METADATA_BYTES_MAX).map_err(
        |violation| {
            let message = format!(
                "{}; put longer content in a document and refer to it here",
                violation.message
            );
            Violation::new(violation.field, message)
        },
    )
}

/// Checks that a time has the format in which tasks show theirs.
fn check_time(given: Option<&str>) -> Result<(), Violation> {
    if given.is_none_or(text::is_time) { Ok(()) } else { Err(invalid_task_time()) }
}

/// Returns the violation for an invalid `expected_updated_at`.
pub fn invalid_task_time() -> Violation {
    let message = "is not a valid timestamp; give the task's updated_at value, such as \
        2026-01-02T03:04:05.678Z";
    Violation::new("expected_updated_at", message)
}

#[cfg(test)]
mod tests;
