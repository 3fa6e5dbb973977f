//! Maintenance of the global chat.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::no_description;
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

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
}

/// Arguments of `host_maintenance`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostMaintenanceInput {
    /// The action.
    #[schemars(transform = no_description)]
    pub action: MaintenanceAction,
    /// Number to prune.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
}

/// Result of `host_maintenance`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostMaintenanceOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The number of removed messages.
    pub removed: u64,
    /// The number of messages that are left.
    pub remaining: u64,
}

/// The tool `host_maintenance`.
#[derive(Debug)]
pub struct HostMaintenance;

impl Tool for HostMaintenance {
    const NAME: &'static str = "host_maintenance";
    const TITLE: &'static str = "Maintain Chat";
    const DESCRIPTION: &'static str =
        "Deletes the oldest or all global chat messages, for everyone.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = HostMaintenanceInput;
    type Output = HostMaintenanceOutput;

    fn check(input: &HostMaintenanceInput) -> Result<(), Violation> {
        // To clear, the count is ignored.
        match (input.action, input.count) {
            (MaintenanceAction::Prune, None) => {
                Err(Violation::new("count", "is missing; give an integer, at least 1, to prune"))
            }
            (MaintenanceAction::Prune, Some(0)) => {
                Err(Violation::new("count", "is 0; give an integer, at least 1, to prune"))
            }
            (MaintenanceAction::Prune | MaintenanceAction::Clear, _) => Ok(()),
        }
    }
}
