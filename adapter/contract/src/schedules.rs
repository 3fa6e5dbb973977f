//! Schedules: to-dos that create a task at regular times.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The times and the state of a schedule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// An interval, days with a time, or a cron expression.
    pub every: String,
    /// The IANA name of the time zone.
    pub time_zone: String,
    /// The next three times (RFC 3339); empty while it is paused or blocked.
    pub next: Vec<String>,
    /// True if it creates no tasks until it is resumed.
    pub paused: bool,
    /// The cause, if nexus has paused it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<PauseReason>,
    /// The error, for the reason `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The start of the pause (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused_at: Option<String>,
    /// The latest task that it has created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_task: Option<String>,
    /// Its unfinished task. Times are skipped until that task is finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<String>,
    /// The first time that is skipped if that task is still unfinished (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skips_from: Option<String>,
}

/// The reason why nexus has paused a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PauseReason {
    /// Three tasks in a row have failed.
    Failures,
    /// Its task could not be created.
    Error,
}
