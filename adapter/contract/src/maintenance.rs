//! Maintenance: pruning the global chat, exporting a meeting, and the retention of finished work.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::marks::is_false;
use crate::schema::{self, KnownId, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// `GET` the [`RetentionView`]; `PUT` a [`RetentionRequest`], which returns it too.
pub const PATH_RETENTION: &str = "/api/retention";

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<HostMaintenance>];

/// An action of the `host_maintenance` tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MaintenanceAction {
    /// Remove the oldest messages.
    Prune,
    /// Remove all messages.
    Clear,
    /// Delete what is past the retention periods that a person has set.
    Cleanup,
    /// Return a meeting as Markdown.
    Export,
}

/// Arguments of `host_maintenance`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostMaintenanceInput {
    /// The action.
    #[schemars(transform = no_description)]
    pub action: MaintenanceAction,
    /// With prune: the number of messages.
    #[schemars(transform = no_description)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// With cleanup: only report what would be deleted.
    #[schemars(transform = no_description)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
    /// With export: the meeting.
    #[schemars(transform = no_description, with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meeting_id: Option<String>,
    /// With export: the position at which to continue a long result.
    #[schemars(transform = no_description)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
}

/// Result of `host_maintenance`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostMaintenanceOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// With prune and clear: the number of removed messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed: Option<u64>,
    /// With prune and clear: the number of messages that are left.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<u64>,
    /// With cleanup and export: the result in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// With cleanup: the data that is being deleted, or would be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<Cleanup>,
    /// With export: the meeting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub markdown: Option<String>,
}

/// The data that a cleanup deletes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Cleanup {
    /// True if this is only a preview.
    pub dry_run: bool,
    /// The amount of each kind.
    pub counts: CleanupCounts,
    /// The oldest 200 of the meetings.
    pub meetings: Vec<CleanedMeeting>,
}

/// The amounts that a cleanup deletes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CleanupCounts {
    /// The number of finished tasks.
    pub tasks: u64,
    /// The number of events.
    pub events: u64,
    /// The number of ended meetings and archived rooms.
    pub meetings: u64,
    /// The number of finished votes.
    #[serde(default)]
    pub votes: u64,
    /// The number of earlier revisions of documents.
    #[serde(default)]
    pub revisions: u64,
}

/// A meeting that a cleanup deletes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CleanedMeeting {
    /// The id of the meeting.
    pub id: String,
    /// The topic.
    pub topic: String,
    /// Always `delete`. Clients of n2n-nexus expect the field.
    pub action: String,
}

/// The tool `host_maintenance`.
#[derive(Debug)]
pub struct HostMaintenance;

impl Tool for HostMaintenance {
    const NAME: &'static str = "host_maintenance";
    const TITLE: &'static str = "Maintain Chat";
    const DESCRIPTION: &'static str =
        "Prunes or clears global chat, drops expired data, exports a meeting.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = HostMaintenanceInput;
    type Output = HostMaintenanceOutput;

    fn check(input: &HostMaintenanceInput) -> Result<(), Violation> {
        use MaintenanceAction::{Cleanup, Clear, Export, Prune};
        // The other actions ignore the count.
        match (input.action, input.count) {
            (Prune | Clear, _) if input.dry_run == Some(true) => Err(Violation::new(
                "dryRun",
                "is only for cleanup; leave it out to delete the messages",
            )),
            (Prune, None) => {
                Err(Violation::new("count", "is missing; give an integer, at least 1, to prune"))
            }
            (Prune, Some(0)) => {
                Err(Violation::new("count", "is 0; give an integer, at least 1, to prune"))
            }
            (Export, _) => Violation::unless(input.meeting_id.is_some(), "meetingId"),
            (Prune | Clear | Cleanup, _) => Ok(()),
        }
    }
}

/// A change of the cluster's retention periods. A period that is left out stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RetentionRequest {
    /// The person who makes the change: `person:NAME`.
    pub by: String,
    /// The days for which finished tasks and events are kept; 0 turns this off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_days: Option<u32>,
    /// The days for which ended meetings are kept; 0 turns this off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub meeting_retention_days: Option<u32>,
    /// The days for which archived rooms are kept; 0 turns this off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room_retention_days: Option<u32>,
    /// The days for which finished votes are kept; 0 turns this off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote_retention_days: Option<u32>,
    /// The days for which earlier revisions of documents are kept; 0 turns this off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision_retention_days: Option<u32>,
    /// True to change nothing, and only return what these periods would delete.
    #[serde(default, skip_serializing_if = "is_false")]
    pub dry_run: bool,
}

impl Body for RetentionRequest {
    const EXAMPLE: &'static str = "{\"by\": \"person:anna\", \"meetingRetentionDays\": 30}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> =
            LazyLock::new(schema::input::<RetentionRequest>);
        &SCHEMA
    }
}

/// Retention periods, and the data that is past them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RetentionView {
    /// The days for which finished tasks and events are kept; 0 if this is off.
    pub retention_days: u32,
    /// The days for which ended meetings are kept; 0 if this is off.
    pub meeting_retention_days: u32,
    /// The days for which archived rooms are kept; 0 if this is off.
    pub room_retention_days: u32,
    /// The days for which finished votes are kept; 0 if this is off.
    pub vote_retention_days: u32,
    /// The days for which earlier revisions of documents are kept; 0 if this is off.
    pub revision_retention_days: u32,
    /// Every rule by which nexus deletes data, including the fixed ones.
    pub rules: Vec<RetentionRule>,
    /// A preview of the next cleanup.
    pub cleanup: Cleanup,
    /// True if no majority was reachable, so that this may be out of date.
    #[serde(default, skip_serializing_if = "is_false")]
    pub stale: bool,
}

/// The rule by which one kind of data is deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionRule {
    /// The id of the kind, such as `tasks`.
    pub id: String,
    /// The kind in words.
    pub data: String,
    /// The rule in words.
    pub kept: String,
    /// The age at which the data is deleted, if it is deleted by age.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<u64>,
    /// The number of items beyond which the oldest is deleted, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest: Option<u64>,
    /// The flag of `nexus retention` that sets its period, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flag: Option<String>,
}
