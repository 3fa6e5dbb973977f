//! Projects: manifests, notes, relations and assets.
//!
//! People give a project its id and may change it. It also has a number that never changes, and its
//! manifest, notes and assets belong to that number. Relations refer to the label of an id (see
//! `references`), which can exist before the project does. So a rename moves neither bytes nor
//! relations, and a relation outlives the project that it points to.

mod assets;
mod commands;
mod manifest;
mod queries;
mod references;
pub(crate) mod tables;
mod topology;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::content::bodies::Body;
pub(crate) use crate::content::projects::assets::track_count;
pub use crate::content::projects::assets::{Asset, asset, assets, clean_name, name_collision};
pub(crate) use crate::content::projects::commands::{run, run_unconditional, written};
pub use crate::content::projects::queries::{Found, Project, ids, internal_docs, project, search};
pub(crate) use crate::content::projects::references::{Label, References};
pub use crate::content::projects::topology::{
    Edge, ProjectGraph, Summary, Topology, project_graph, topology,
};
use crate::protocol::command::projects::{Billing, Endpoint, FeatureTier, Operation};
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;

/// The conventional prefixes of project ids: `web_shop`, `api_orders`.
pub const PREFIXES: [&str; 13] = [
    "web", "api", "chrome", "vscode", "mcp", "android", "ios", "flutter", "desktop", "lib", "bot",
    "infra", "doc",
];

/// Returns whether an id follows the convention; other ids are accepted, too.
#[must_use]
pub fn has_known_prefix(id: &str) -> bool {
    id.split_once('_').is_some_and(|(prefix, name)| PREFIXES.contains(&prefix) && !name.is_empty())
}

/// The part of a project that is searched and listed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Head {
    /// Its number; a project that is deleted and created again gets another one.
    #[n(0)]
    pub(crate) number: u64,
    /// The label of its id.
    #[n(1)]
    pub(crate) label: u64,
    /// Its name.
    #[n(2)]
    pub(crate) name: String,
    /// The description.
    #[n(3)]
    pub(crate) description: String,
    /// The number of assets.
    #[n(4)]
    pub(crate) assets: u64,
    /// The total size of the assets, in bytes.
    #[n(5)]
    pub(crate) asset_bytes: u64,
    /// The time of the last change to the project or its assets, in milliseconds since 1970.
    #[n(6)]
    pub(crate) updated_at: u64,
    /// The author of that change.
    #[n(7)]
    pub(crate) updated_by: String,
}

/// The part of a head that lists and searches need, read without copying.
#[derive(Debug, Decode)]
struct HeadView<'b> {
    #[b(2)]
    name: &'b str,
    #[b(3)]
    description: &'b str,
    #[n(6)]
    updated_at: u64,
}

/// The rest of a manifest, without the head and the references.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Details {
    #[n(0)]
    pub(crate) tech_stack: Vec<String>,
    #[n(1)]
    pub(crate) repository_url: String,
    #[n(2)]
    pub(crate) local_path: String,
    #[n(3)]
    pub(crate) endpoints: Vec<Endpoint>,
    #[n(4)]
    pub(crate) api_spec: Vec<Operation>,
    #[n(5)]
    pub(crate) billing: Option<Billing>,
    #[n(6)]
    pub(crate) last_updated: Option<String>,
    #[n(7)]
    pub(crate) gateway_compatibility: Option<String>,
    #[n(8)]
    pub(crate) api_versions: Option<BTreeMap<String, String>>,
    #[n(9)]
    pub(crate) feature_tier: FeatureTier,
    /// Its internal notes.
    #[n(10)]
    pub(crate) docs: Body,
    /// The creation time, in milliseconds since 1970.
    #[n(11)]
    pub(crate) created_at: u64,
    /// The time of the last write to the manifest or notes.
    #[n(12)]
    pub(crate) written_at: u64,
    /// The author of that write.
    #[n(13)]
    pub(crate) written_by: String,
}

/// The counters of projects and relations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ProjectTotals {
    /// The newest project's number.
    #[n(0)]
    pub(crate) last_number: u64,
    /// The newest label.
    #[n(1)]
    pub(crate) last_label: u64,
    /// The number of projects.
    #[n(2)]
    pub(crate) projects: u64,
    /// The number of relations.
    #[n(3)]
    pub(crate) relations: u64,
    /// The number of relations that point to an id without a project.
    #[n(4)]
    pub(crate) dangling: u64,
}

/// Checks the format of a project's or document's id, which is part of keys, paths and URLs.
pub(crate) fn check_id(field: &str, id: &str) -> Result<(), Rejection> {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    let fits = (1..=limits::PROJECT_ID_BYTES_MAX).contains(&id.len());
    if fits && id.bytes().all(allowed) && !matches!(id, "." | "..") {
        Ok(())
    } else {
        let rule = "must have 1 to 128 characters of A-Z a-z 0-9 . _ -, and not be . or ..";
        Err(Rejection::invalid(field, rule))
    }
}
