//! Receipts: the delivery state of the direct messages that a conversation has sent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::ReceiptList;
use crate::limits;
use crate::schema::{KnownId, no_description};
use crate::tool::{Hints, Tool, ToolSpec};

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Receipts>];

/// Arguments of `receipts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReceiptsInput {
    /// The message; all of them if none is given.
    #[schemars(transform = no_description, with = "Option<KnownId>")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    /// The maximum number of messages.
    #[serde(default = "limit_default")]
    #[schemars(transform = no_description, range(min = 1, max = limits::RECEIPTS_MAX))]
    pub limit: u32,
}

impl Default for ReceiptsInput {
    fn default() -> Self {
        Self { message_id: None, limit: limit_default() }
    }
}

fn limit_default() -> u32 {
    limits::RECEIPTS_DEFAULT
}

/// The tool `receipts`.
#[derive(Debug)]
pub struct Receipts;

impl Tool for Receipts {
    const NAME: &'static str = "receipts";
    const TITLE: &'static str = "Receipts";
    const DESCRIPTION: &'static str = "Shows delivery of sent direct messages.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = ReceiptsInput;
    type Output = ReceiptList;
}
