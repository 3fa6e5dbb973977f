//! Projects: their manifests, the relations between them, and their assets.

mod manifest;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::documents::check_expected;
pub use crate::projects::manifest::{
    Billing, Endpoint, FeatureTier, Manifest, ManifestPatch, Operation, Relation, RelationKind,
};
use crate::schema::{ProjectId, ReadAt, base64, brief, no_description, suggest_streaming};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;
use crate::{ids, limits, text};

/// The tools of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[
    ToolSpec::of::<SyncProjectAssets>,
    ToolSpec::of::<UploadProjectAsset>,
    ToolSpec::of::<UpdateProject>,
    ToolSpec::of::<RenameProject>,
    ToolSpec::of::<SearchProjects>,
    ToolSpec::of::<GetGlobalTopology>,
    ToolSpec::of::<GetProject>,
    ToolSpec::of::<HostDeleteProject>,
];

/// Arguments of `sync_project_assets`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SyncProjectAssetsInput {
    /// Id: `PREFIX_NAME` (`web_shop`).
    pub manifest: Manifest,
    /// Markdown.
    #[schemars(length(max = limits::DOCUMENT_BYTES_MAX), transform = brief)]
    #[schemars(transform = no_description)]
    pub internal_docs: String,
    /// Must equal lastUpdated.
    #[schemars(transform = no_description, with = "Option<ReadAt>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_updated_at: Option<String>,
}

/// Result of the tools that change one project.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProjectChangedOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The project.
    pub project_id: String,
    /// A hint for the caller, for example that the id has no known prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The tool `sync_project_assets`.
#[derive(Debug)]
pub struct SyncProjectAssets;

impl Tool for SyncProjectAssets {
    const NAME: &'static str = "sync_project_assets";
    const TITLE: &'static str = "Sync Project";
    const DESCRIPTION: &'static str = "Writes a project's manifest and Markdown notes.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = SyncProjectAssetsInput;
    type Output = ProjectChangedOutput;

    fn check(input: &SyncProjectAssetsInput) -> Result<(), Violation> {
        input.manifest.check()?;
        text::require_max_bytes("internalDocs", &input.internal_docs, limits::DOCUMENT_BYTES_MAX)?;
        check_expected(input.expected_updated_at.as_deref())
    }
}

/// Arguments of `upload_project_asset`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UploadProjectAssetInput {
    /// The project.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub project_id: String,
    /// A name, not a path.
    #[schemars(length(min = 1, max = limits::ASSET_NAME_BYTES_MAX), transform = brief)]
    #[schemars(transform = no_description)]
    pub file_name: String,
    /// Up to 3 MiB.
    #[schemars(
        length(max = limits::BASE64_CHARS_MAX),
        transform = brief,
        transform = base64,
        transform = suggest_streaming
    )]
    pub base64_content: String,
    /// Must equal lastUpdated.
    #[schemars(transform = no_description, with = "Option<ReadAt>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_updated_at: Option<String>,
}

/// Result of `upload_project_asset`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UploadProjectAssetOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The project.
    pub project_id: String,
    /// The name under which the file is stored. Characters that are unsafe in a path are replaced.
    pub file_name: String,
}

/// The tool `upload_project_asset`.
#[derive(Debug)]
pub struct UploadProjectAsset;

impl Tool for UploadProjectAsset {
    const NAME: &'static str = "upload_project_asset";
    const TITLE: &'static str = "Upload Asset";
    const DESCRIPTION: &'static str = "Adds or replaces a project file.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = UploadProjectAssetInput;
    type Output = UploadProjectAssetOutput;

    fn check(input: &UploadProjectAssetInput) -> Result<(), Violation> {
        check_file_name("fileName", &input.file_name)?;
        check_base64("base64Content", &input.base64_content)?;
        check_expected(input.expected_updated_at.as_deref())
    }
}

/// Checks the name of an asset. Characters that are unsafe in a path are allowed, since they are
/// replaced later.
///
/// # Errors
/// Fails if the name is empty, too long, `.`, or not a single line.
pub fn check_file_name(field: &str, name: &str) -> Result<(), Violation> {
    text::require_single_line(field, name)?;
    text::require_max_bytes(field, name, limits::ASSET_NAME_BYTES_MAX)?;
    if name.is_empty() || name == "." {
        let problem = if name.is_empty() { "is empty" } else { "is a folder" };
        return Err(Violation::new(field, format!("{problem}; give the name of a file")));
    }
    Ok(())
}

/// Checks that a text without white space is base64 with padding (RFC 4648, section 4).
fn check_base64(field: &str, given: &str) -> Result<(), Violation> {
    let expected = "give base64 with padding";
    let unpadded = given.strip_suffix("==").or_else(|| given.strip_suffix('=')).unwrap_or(given);
    let allowed = |c: char| c.is_ascii_alphanumeric() || "+/".contains(c);
    if let Some(bad) = unpadded.chars().find(|c| !allowed(*c)) {
        return Err(Violation::new(field, format!("contains {bad:?}; {expected}")));
    }
    if !given.len().is_multiple_of(4) {
        let count = given.len();
        let message = format!("has {count} characters, not a multiple of 4; {expected}");
        return Err(Violation::new(field, message));
    }
    Ok(())
}

/// Arguments of `update_project`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateProjectInput {
    /// The project.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub project_id: String,
    /// Manifest fields (`sync_project_assets`) except id.
    #[schemars(transform = brief)]
    #[schemars(transform = no_description)]
    pub patch: ManifestPatch,
    /// Must equal lastUpdated.
    #[schemars(transform = no_description, with = "Option<ReadAt>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_updated_at: Option<String>,
}

/// The tool `update_project`.
#[derive(Debug)]
pub struct UpdateProject;

impl Tool for UpdateProject {
    const NAME: &'static str = "update_project";
    const TITLE: &'static str = "Update Project";
    const DESCRIPTION: &'static str = "Updates manifest fields except id.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = UpdateProjectInput;
    type Output = ProjectChangedOutput;

    fn check(input: &UpdateProjectInput) -> Result<(), Violation> {
        input.patch.check()?;
        check_expected(input.expected_updated_at.as_deref())
    }
}

/// Arguments of `rename_project`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenameProjectInput {
    /// The current id.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub old_id: String,
    /// The new id.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub new_id: String,
}

/// Result of `rename_project`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenameProjectOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The previous id.
    pub old_id: String,
    /// The new id.
    pub new_id: String,
    /// A hint for the caller, for example that the id has no known prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The tool `rename_project`.
#[derive(Debug)]
pub struct RenameProject;

impl Tool for RenameProject {
    const NAME: &'static str = "rename_project";
    const TITLE: &'static str = "Rename Project";
    const DESCRIPTION: &'static str = "Changes a project's id everywhere.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = RenameProjectInput;
    type Output = RenameProjectOutput;

    fn check(input: &RenameProjectInput) -> Result<(), Violation> {
        ids::check_project("newId", &input.new_id)?;
        if input.old_id == input.new_id {
            return Err(Violation::new("newId", "is the same as oldId; give another id"));
        }
        Ok(())
    }
}

/// Arguments of `search_projects`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SearchProjectsInput {
    /// Part of its id, name or description; case is ignored.
    #[schemars(
        transform = no_description,
        transform = brief,
        length(max = limits::QUERY_CHARS_MAX)
    )]
    pub query: String,
    /// The maximum number of projects.
    #[serde(default = "limit_default")]
    #[schemars(transform = no_description, range(min = 1, max = limits::SEARCH_MAX))]
    #[schemars(transform = brief)]
    pub limit: u32,
}

fn limit_default() -> u32 {
    limits::SEARCH_DEFAULT
}

/// A project found by a search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProjectFound {
    /// The id of the project.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its description.
    pub description: String,
}

/// Result of `search_projects`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SearchProjectsOutput {
    /// The query, as given.
    pub query: String,
    /// The number of listed projects.
    pub count: u32,
    /// The projects, ordered by id.
    pub results: Vec<ProjectFound>,
}

/// The tool `search_projects`.
#[derive(Debug)]
pub struct SearchProjects;

impl Tool for SearchProjects {
    const NAME: &'static str = "search_projects";
    const TITLE: &'static str = "Search Projects";
    const DESCRIPTION: &'static str = "Finds projects by keyword.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = SearchProjectsInput;
    type Output = SearchProjectsOutput;
}

/// Arguments of `get_global_topology`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetGlobalTopologyInput {
    /// Only this project and what it depends on.
    #[schemars(transform = no_description, with = "Option<ProjectId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub project_id: Option<String>,
}

/// The scope of a topology.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TopologyMode {
    /// All projects.
    List,
    /// One project and its dependencies.
    Focused,
}

/// A project in a topology.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProjectNode {
    /// The id of the project.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its description.
    pub summary: String,
    /// The time of the last change to the project or its assets (RFC 3339, UTC, milliseconds).
    pub last_active: String,
}

/// A relation between two projects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProjectEdge {
    /// The project that declares it.
    pub from: String,
    /// The project that it points to.
    pub to: String,
    /// The kind of relation.
    #[serde(rename = "type")]
    pub kind: RelationKind,
}

/// The number of projects and relations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopologySummary {
    /// The number of projects.
    pub total_projects: u64,
    /// The number of relations between existing projects.
    pub total_edges: u64,
    /// The number of relations to projects that do not exist.
    pub dangling_edges: u64,
}

/// Result of `get_global_topology`. In mode `list` it has the summary and all projects, in mode
/// `focused` the nodes and edges.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetGlobalTopologyOutput {
    /// The scope of the result.
    pub mode: TopologyMode,
    /// The number of projects and relations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<TopologySummary>,
    /// All projects, by id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub projects: Option<BTreeMap<String, ProjectNode>>,
    /// The project and everything that its relations lead to, nearest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<ProjectNode>>,
    /// The relations between them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edges: Option<Vec<ProjectEdge>>,
    /// Their relations to projects that do not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dangling: Option<Vec<ProjectEdge>>,
    /// A hint for the reader, for example that not everything is shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The tool `get_global_topology`.
#[derive(Debug)]
pub struct GetGlobalTopology;

impl Tool for GetGlobalTopology {
    const NAME: &'static str = "get_global_topology";
    const TITLE: &'static str = "Get Topology";
    const DESCRIPTION: &'static str = "Lists projects or one with dependencies.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = GetGlobalTopologyInput;
    type Output = GetGlobalTopologyOutput;
}

/// Arguments of `get_project`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetProjectInput {
    /// The project.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub project_id: String,
    /// True to include the project's notes.
    #[schemars(transform = no_description)]
    #[serde(default = "default_true")]
    pub include_docs: bool,
}

fn default_true() -> bool {
    true
}

/// A file of a project.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AssetEntry {
    /// The name of the file.
    pub file_name: String,
    /// Its size in bytes.
    pub size: u64,
    /// The SHA-256 of its content, in hex.
    pub sha256: String,
    /// The upload time (RFC 3339, UTC, milliseconds).
    pub last_updated: String,
    /// The uploader.
    pub updated_by: String,
}

/// Result of `get_project`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GetProjectOutput {
    /// The manifest.
    pub manifest: Manifest,
    /// The internal notes (Markdown), if requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub internal_docs: Option<String>,
    /// The assets, by name.
    pub assets: Vec<AssetEntry>,
    /// The time of the last write to the manifest or notes (RFC 3339, UTC, milliseconds).
    pub last_updated: String,
    /// The author of that write.
    pub updated_by: String,
}

/// The tool `get_project`.
#[derive(Debug)]
pub struct GetProject;

impl Tool for GetProject {
    const NAME: &'static str = "get_project";
    const TITLE: &'static str = "Get Project";
    const DESCRIPTION: &'static str = "Returns a project's manifest, notes and asset list.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = GetProjectInput;
    type Output = GetProjectOutput;
}

/// Arguments of `host_delete_project`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostDeleteProjectInput {
    /// The project.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub project_id: String,
}

/// The tool `host_delete_project`.
#[derive(Debug)]
pub struct HostDeleteProject;

impl Tool for HostDeleteProject {
    const NAME: &'static str = "host_delete_project";
    const TITLE: &'static str = "Delete Project";
    const DESCRIPTION: &'static str = "Deletes a project for good.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = HostDeleteProjectInput;
    type Output = ProjectChangedOutput;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_needs_padding_and_the_standard_alphabet() {
        for good in ["", "TQ==", "TWE=", "TWFu", "+/+/", "TWFuTWFu"] {
            assert_eq!(check_base64("f", good), Ok(()), "{good}");
        }
        let expected = "give base64 with padding";
        for (bad, problem) in [
            ("TWF", "has 3 characters, not a multiple of 4"),
            ("=", "has 1 characters, not a multiple of 4"),
            ("TW=u", "contains '='"),
            ("T===", "contains '='"),
            ("TW-_", "contains '-'"),
            ("TWFä", "contains 'ä'"),
        ] {
            let error = check_base64("f", bad).unwrap_err().to_string();
            assert_eq!(error, format!("f: {problem}; {expected}"));
        }
    }
}
