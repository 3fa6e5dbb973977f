//! Events: the history of actions in the cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::schema::{brief, no_description};
use crate::tool::{Hints, Tool, ToolSpec};

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<ListEvents>];

/// Arguments of `list_events`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListEventsInput {
    /// The maximum number of events.
    #[serde(default = "limit_default")]
    #[schemars(transform = no_description, range(min = 1, max = limits::EVENTS_MAX))]
    #[schemars(transform = brief)]
    pub limit: u32,
    /// Such as node.join or node.
    #[schemars(length(max = limits::ACTION_CHARS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief)]
    pub action: Option<String>,
}

impl Default for ListEventsInput {
    fn default() -> Self {
        Self { limit: limit_default(), action: None }
    }
}

fn limit_default() -> u32 {
    limits::EVENTS_DEFAULT
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    /// The time (RFC 3339, UTC, milliseconds).
    pub timestamp: String,
    /// The actor: a session id, an instance id or a node.
    pub actor: String,
    /// The action, as `family.verb`.
    pub action: String,
    /// The object of the action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// Details in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// Result of `list_events`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListEventsOutput {
    /// The number of events.
    pub count: u32,
    /// The events, newest first.
    pub events: Vec<Event>,
}

/// The tool `list_events`.
#[derive(Debug)]
pub struct ListEvents;

impl Tool for ListEvents {
    const NAME: &'static str = "list_events";
    const TITLE: &'static str = "List Events";
    const DESCRIPTION: &'static str = "Lists events, newest first.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = ListEventsInput;
    type Output = ListEventsOutput;
}
