//! The documents of the team, and its strategy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::marks::is_false;
use crate::schema::{ProjectId, ReadAt, brief, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;
use crate::{ids, limits, text};

/// `DELETE` `/{id}?by=person:NAME` below it; returns [`crate::http::Done`]. No tool deletes
/// documents.
pub const PATH_DOCUMENTS: &str = "/api/documents";

/// The tools of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[
    ToolSpec::of::<UpdateGlobalStrategy>,
    ToolSpec::of::<GetGlobalStrategy>,
    ToolSpec::of::<ListGlobalDocs>,
    ToolSpec::of::<GetGlobalDoc>,
    ToolSpec::of::<SyncGlobalDoc>,
];

/// Checks the `expectedUpdatedAt` of a call that replaces a text or file.
pub(crate) fn check_expected(given: Option<&str>) -> Result<(), Violation> {
    if given.is_none_or(text::is_time) { Ok(()) } else { Err(invalid_expected_time()) }
}

/// Returns the violation for an invalid `expectedUpdatedAt`.
pub fn invalid_expected_time() -> Violation {
    let message = "is not a valid timestamp; give the lastUpdated value that you read, such as \
        2026-01-02T03:04:05.678Z";
    Violation::new("expectedUpdatedAt", message)
}

/// Arguments of `update_global_strategy`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateGlobalStrategyInput {
    /// The text, in Markdown.
    #[schemars(length(max = limits::DOCUMENT_BYTES_MAX), transform = brief)]
    #[schemars(transform = no_description)]
    pub content: String,
    /// Must equal lastUpdated.
    #[schemars(transform = no_description, with = "Option<ReadAt>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_updated_at: Option<String>,
}

/// Result of `update_global_strategy`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateGlobalStrategyOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
}

/// The tool `update_global_strategy`.
#[derive(Debug)]
pub struct UpdateGlobalStrategy;

impl Tool for UpdateGlobalStrategy {
    const NAME: &'static str = "update_global_strategy";
    const TITLE: &'static str = "Update Strategy";
    const DESCRIPTION: &'static str = "Replaces the team's strategy.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = UpdateGlobalStrategyInput;
    type Output = UpdateGlobalStrategyOutput;

    fn check(input: &UpdateGlobalStrategyInput) -> Result<(), Violation> {
        text::require_max_bytes("content", &input.content, limits::DOCUMENT_BYTES_MAX)?;
        check_expected(input.expected_updated_at.as_deref())
    }
}

/// Arguments of `get_global_strategy`: none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GetGlobalStrategyInput {}

/// Result of `get_global_strategy`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetGlobalStrategyOutput {
    /// The strategy (Markdown); empty if there is none yet.
    pub content: String,
    /// The time of the last write (RFC 3339, UTC, milliseconds).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<String>,
    /// The author of the last write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_by: Option<String>,
}

/// The tool `get_global_strategy`.
#[derive(Debug)]
pub struct GetGlobalStrategy;

impl Tool for GetGlobalStrategy {
    const NAME: &'static str = "get_global_strategy";
    const TITLE: &'static str = "Get Strategy";
    const DESCRIPTION: &'static str = "Returns the team's strategy.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = GetGlobalStrategyInput;
    type Output = GetGlobalStrategyOutput;
}

/// A document without its text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DocumentEntry {
    /// The id of the document.
    pub doc_id: String,
    /// The title.
    pub title: String,
    /// The time of the last write (RFC 3339, UTC, milliseconds).
    pub last_updated: String,
    /// The author of the last write.
    pub updated_by: String,
}

/// Arguments of `list_global_docs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListGlobalDocsInput {
    /// Older than this one.
    #[schemars(transform = no_description, with = "Option<ProjectId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
}

/// Result of `list_global_docs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListGlobalDocsOutput {
    /// The number of listed documents.
    pub count: u32,
    /// The documents, most recently changed first.
    pub docs: Vec<DocumentEntry>,
    /// True if there are older ones. Give the last id as `before` to get them.
    #[serde(default, skip_serializing_if = "is_false")]
    pub more: bool,
}

/// The tool `list_global_docs`.
#[derive(Debug)]
pub struct ListGlobalDocs;

impl Tool for ListGlobalDocs {
    const NAME: &'static str = "list_global_docs";
    const TITLE: &'static str = "List Documents";
    const DESCRIPTION: &'static str = "Lists docs, last changed first.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = ListGlobalDocsInput;
    type Output = ListGlobalDocsOutput;
}

/// Arguments of `get_global_doc`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetGlobalDocInput {
    /// The document.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub doc_id: String,
}

/// Result of `get_global_doc`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetGlobalDocOutput {
    /// The document without its text.
    #[serde(flatten)]
    pub entry: DocumentEntry,
    /// The text (Markdown).
    pub content: String,
}

/// The tool `get_global_doc`.
#[derive(Debug)]
pub struct GetGlobalDoc;

impl Tool for GetGlobalDoc {
    const NAME: &'static str = "get_global_doc";
    const TITLE: &'static str = "Get Document";
    const DESCRIPTION: &'static str = "Returns a shared doc.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = GetGlobalDocInput;
    type Output = GetGlobalDocOutput;
}

/// Arguments of `sync_global_doc`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SyncGlobalDocInput {
    /// Permanent; A-Za-z0-9._- only.
    #[schemars(with = "ProjectId")]
    pub doc_id: String,
    /// The title, on one line.
    #[schemars(
        transform = no_description,
        transform = brief,
        length(min = 1, max = limits::DOCUMENT_TITLE_CHARS_MAX)
    )]
    pub title: String,
    /// The text, in Markdown.
    #[schemars(length(max = limits::DOCUMENT_BYTES_MAX), transform = brief)]
    #[schemars(transform = no_description)]
    pub content: String,
    /// Must equal lastUpdated.
    #[schemars(with = "Option<ReadAt>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_updated_at: Option<String>,
}

/// Result of `sync_global_doc`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SyncGlobalDocOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The document.
    pub doc_id: String,
}

/// The tool `sync_global_doc`.
#[derive(Debug)]
pub struct SyncGlobalDoc;

impl Tool for SyncGlobalDoc {
    const NAME: &'static str = "sync_global_doc";
    const TITLE: &'static str = "Sync Document";
    const DESCRIPTION: &'static str = "Adds or replaces a shared doc.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = SyncGlobalDocInput;
    type Output = SyncGlobalDocOutput;

    fn check(input: &SyncGlobalDocInput) -> Result<(), Violation> {
        ids::check_project("docId", &input.doc_id)?;
        text::require_single_line("title", &input.title)?;
        text::require_max_bytes("content", &input.content, limits::DOCUMENT_BYTES_MAX)?;
        check_expected(input.expected_updated_at.as_deref())
    }
}
