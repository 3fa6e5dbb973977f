//! Manifests: the self-descriptions of projects.
//!
//! Every field is returned exactly as it was given. If a patch has a list or map, it replaces the
//! existing one completely.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{ProjectId, ShortText, brief, may_be_empty, no_description};
use crate::validate::Violation;
use crate::{ids, limits, text};

type ManifestText = ShortText<{ limits::MANIFEST_TEXT_CHARS_MAX }>;
type Version = ShortText<{ limits::VERSION_CHARS_MAX }>;

/// The role of another project in relation to this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RelationKind {
    /// This project depends on the other.
    Dependency,
    /// The other project is the parent of this one.
    Parent,
    /// The other project is a child of this one.
    Child,
    /// The projects are related in some other way.
    Related,
}

/// A relation to another project.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Relation {
    /// The id of the other project, which need not exist yet.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub target_id: String,
    /// The kind of relation.
    #[serde(rename = "type")]
    #[schemars(transform = no_description)]
    pub kind: RelationKind,
}

/// An address where a project can be reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    /// Its name.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub name: String,
    /// Its address.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub url: String,
    /// Its purpose.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub description: String,
}

/// An operation of the API of a project.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    /// The method.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub method: String,
    /// The path.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub path: String,
    /// A summary of the operation.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub summary: String,
}

/// The pricing of a project, as free text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Billing {
    /// The plan.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub plain: String,
    /// The price.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub price: String,
}

/// The tier of users who may use a project.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FeatureTier {
    /// Everyone.
    Standard,
    /// Paying users.
    Advanced,
    /// Teams.
    Team,
}

/// A complete manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The id of the project.
    #[schemars(transform = no_description, with = "ProjectId")]
    pub id: String,
    /// Its name, on one line.
    #[schemars(
        transform = no_description,
        length(min = 1, max = limits::PROJECT_NAME_CHARS_MAX),
        transform = brief
    )]
    pub name: String,
    /// Its description.
    #[schemars(
        transform = no_description,
        length(max = limits::DESCRIPTION_CHARS_MAX),
        transform = brief
    )]
    pub description: String,
    /// The technologies it is built with.
    #[schemars(
        transform = no_description,
        with = "Vec<ManifestText>",
        length(max = limits::MANIFEST_ITEMS_MAX)
    )]
    pub tech_stack: Vec<String>,
    /// Its relations to other projects.
    #[schemars(transform = no_description, length(max = limits::MANIFEST_ITEMS_MAX))]
    pub relations: Vec<Relation>,
    /// The URL of its repository.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub repository_url: String,
    /// Its path on disk.
    #[schemars(transform = no_description, with = "ManifestText")]
    pub local_path: String,
    /// Its endpoints.
    #[schemars(transform = no_description, length(max = limits::MANIFEST_ITEMS_MAX))]
    pub endpoints: Vec<Endpoint>,
    /// The operations of its API.
    #[schemars(transform = no_description, length(max = limits::MANIFEST_ITEMS_MAX))]
    pub api_spec: Vec<Operation>,
    /// Its pricing.
    #[schemars(transform = no_description)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub billing: Option<Billing>,
    /// The time of its last change, according to its owner.
    #[schemars(transform = no_description, with = "Option<ManifestText>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = may_be_empty)]
    pub last_updated: Option<String>,
    /// Project ids to versions.
    #[schemars(with = "Option<BTreeMap<String, Version>>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief, transform = no_description)]
    pub api_dependencies: Option<BTreeMap<String, String>>,
    /// The gateways that it works with.
    #[schemars(transform = no_description, with = "Option<ManifestText>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = may_be_empty)]
    pub gateway_compatibility: Option<String>,
    /// Features to versions.
    #[serde(rename = "api_versions", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<BTreeMap<String, Version>>")]
    #[schemars(transform = brief, transform = no_description)]
    pub api_versions: Option<BTreeMap<String, String>>,
    /// The tier of users who may use it.
    #[schemars(transform = no_description)]
    #[serde(rename = "feature_tier", skip_serializing_if = "Option::is_none")]
    pub feature_tier: Option<FeatureTier>,
}

/// The fields of a manifest that are to be changed. The id cannot change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ManifestPatch {
    /// See [`Manifest::name`].
    #[schemars(length(min = 1, max = limits::PROJECT_NAME_CHARS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// See [`Manifest::description`].
    #[schemars(length(max = limits::DESCRIPTION_CHARS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// See [`Manifest::tech_stack`].
    #[schemars(with = "Option<Vec<ManifestText>>", length(max = limits::MANIFEST_ITEMS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tech_stack: Option<Vec<String>>,
    /// See [`Manifest::relations`].
    #[schemars(length(max = limits::MANIFEST_ITEMS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relations: Option<Vec<Relation>>,
    /// See [`Manifest::repository_url`].
    #[schemars(with = "Option<ManifestText>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository_url: Option<String>,
    /// See [`Manifest::local_path`].
    #[schemars(with = "Option<ManifestText>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_path: Option<String>,
    /// See [`Manifest::endpoints`].
    #[schemars(length(max = limits::MANIFEST_ITEMS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<Vec<Endpoint>>,
    /// See [`Manifest::api_spec`].
    #[schemars(length(max = limits::MANIFEST_ITEMS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_spec: Option<Vec<Operation>>,
    /// See [`Manifest::billing`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub billing: Option<Billing>,
    /// See [`Manifest::last_updated`].
    #[schemars(with = "Option<ManifestText>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<String>,
    /// See [`Manifest::api_dependencies`].
    #[schemars(with = "Option<BTreeMap<String, Version>>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_dependencies: Option<BTreeMap<String, String>>,
    /// See [`Manifest::gateway_compatibility`].
    #[schemars(with = "Option<ManifestText>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway_compatibility: Option<String>,
    /// See [`Manifest::api_versions`].
    #[schemars(with = "Option<BTreeMap<String, Version>>")]
    #[serde(rename = "api_versions", skip_serializing_if = "Option::is_none")]
    pub api_versions: Option<BTreeMap<String, String>>,
    /// See [`Manifest::feature_tier`].
    #[serde(rename = "feature_tier", skip_serializing_if = "Option::is_none")]
    pub feature_tier: Option<FeatureTier>,
}

impl Manifest {
    /// Checks the rules that the schema cannot express.
    pub(super) fn check(&self) -> Result<(), Violation> {
        ids::check_project("manifest.id", &self.id)?;
        text::require_single_line("manifest.name", &self.name)?;
        check_relations("manifest", &self.relations)?;
        check_dependencies("manifest", self.api_dependencies.as_ref())?;
        check_versions("manifest", self.api_versions.as_ref())
    }
}

impl ManifestPatch {
    /// Checks the rules that the schema cannot express.
    pub(super) fn check(&self) -> Result<(), Violation> {
        if *self == Self::default() {
            let message = "has no field; give at least one manifest field other than id";
            return Err(Violation::new("patch", message));
        }
        if let Some(name) = &self.name {
            text::require_single_line("patch.name", name)?;
        }
        check_relations("patch", self.relations.as_deref().unwrap_or_default())?;
        check_dependencies("patch", self.api_dependencies.as_ref())?;
        check_versions("patch", self.api_versions.as_ref())
    }
}

fn check_relations(parent: &str, relations: &[Relation]) -> Result<(), Violation> {
    for (index, relation) in relations.iter().enumerate() {
        ids::check_project(&format!("{parent}.relations[{index}].targetId"), &relation.target_id)?;
    }
    Ok(())
}

fn check_dependencies(
    parent: &str,
    dependencies: Option<&BTreeMap<String, String>>,
) -> Result<(), Violation> {
    let Some(dependencies) = dependencies else { return Ok(()) };
    let field = format!("{parent}.apiDependencies");
    check_count(&field, dependencies.len())?;
    dependencies.keys().try_for_each(|id| ids::check_project(&field, id))
}

fn check_versions(
    parent: &str,
    versions: Option<&BTreeMap<String, String>>,
) -> Result<(), Violation> {
    let Some(versions) = versions else { return Ok(()) };
    let field = format!("{parent}.api_versions");
    check_count(&field, versions.len())?;
    versions.keys().try_for_each(|feature| {
        text::require_single_line(&field, feature)?;
        text::require_max_bytes(&field, feature, limits::VERSION_CHARS_MAX)
    })
}

fn check_count(field: &str, count: usize) -> Result<(), Violation> {
    if u32::try_from(count).is_ok_and(|count| count <= limits::MANIFEST_ITEMS_MAX) {
        return Ok(());
    }
    let message = format!("has {count} entries; give at most {}", limits::MANIFEST_ITEMS_MAX);
    Err(Violation::new(field, message))
}
