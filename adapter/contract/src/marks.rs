//! Fields that any result may have besides its own.
//!
//! They are part of the result object, so that a model sees them, and HTTP, structured content and
//! text agree. The tools' schemas allow additional fields and do not declare them.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::error::ApiError;

/// The freshness markers of a result. A field that does not apply is omitted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReadMarks {
    /// True if the result comes from the node's local state, which may lack recent writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    /// The time at which a stale result was last known to be current (RFC 3339, UTC), or a sentence
    /// that says why that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// Set if the result is stale or queued only because the node is catching up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub catching_up: Option<CatchingUp>,
    /// False if the messages could not be marked as read, so that they will be returned again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor_moved: Option<bool>,
    /// True if the stale result is older than a write that this node has confirmed to the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_your_write: Option<bool>,
    /// Instructions for getting the rest, if the result is truncated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// False if the cluster has done the write, but this node's stale reads do not show it yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_here: Option<bool>,
}

/// The progress of a machine that reaches its cluster, but has not applied all changes yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatchingUp {
    /// The number of log entries that it has applied.
    pub applied: u64,
    /// The number that the cluster has.
    pub target: u64,
}

impl CatchingUp {
    /// Returns the mark in a tool's result, if it has one.
    #[must_use]
    pub fn of(result: &Map<String, Value>) -> Option<Self> {
        Self::deserialize(result.get("catchingUp")?).ok()
    }
}

impl ReadMarks {
    /// Returns a tool's result with these marks added.
    ///
    /// # Errors
    /// `internal` if the output is not a JSON object. Every output of a tool is one.
    pub fn stamp<T: Serialize>(&self, output: &T) -> Result<Map<String, Value>, ApiError> {
        let mut result = object(output)?;
        result.append(&mut object(self)?);
        Ok(result)
    }
}

/// Returns whether a flag is false, so that it can be left out.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub(crate) fn is_false(value: &bool) -> bool {
    !*value
}

fn object<T: Serialize>(value: &T) -> Result<Map<String, Value>, ApiError> {
    match serde_json::to_value(value) {
        Ok(Value::Object(fields)) => Ok(fields),
        Ok(other) => Err(ApiError::internal(format!("result is not an object: {other}"))),
        Err(error) => Err(ApiError::internal(format!("result cannot be serialized: {error}"))),
    }
}
