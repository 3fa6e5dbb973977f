//! Commands about projects and their assets, and uploads of content that is too long for one entry.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::Origin;

/// Commands about projects; the actor is the author of the change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ProjectCommand {
    /// Creates or replaces a project: its manifest and its internal notes.
    #[n(0)]
    Sync {
        /// The whole manifest.
        #[n(0)]
        manifest: Box<Manifest>,
        /// The internal notes (Markdown).
        #[n(1)]
        docs: Content,
    },
    /// Sets the given fields of a manifest.
    #[n(1)]
    Update {
        /// The project's id.
        #[n(0)]
        id: String,
        /// The fields.
        #[n(1)]
        patch: Box<Patch>,
    },
    /// Gives a project another id; references follow.
    #[n(2)]
    Rename {
        /// The project's id.
        #[n(0)]
        from: String,
        /// The new id.
        #[n(1)]
        to: String,
    },
    /// Deletes a project with its notes and assets.
    #[n(3)]
    Delete {
        /// The project's id.
        #[n(0)]
        id: String,
    },
    /// Stores an asset that fits one chunk.
    #[n(4)]
    PutAsset {
        /// The project.
        #[n(0)]
        project: String,
        /// Its file name; unsafe characters become `_`.
        #[n(1)]
        name: String,
        /// Its bytes, at most one chunk.
        #[cbor(n(2), with = "minicbor::bytes")]
        bytes: Vec<u8>,
    },
    /// Deletes an asset.
    #[n(5)]
    DeleteAsset {
        /// The project.
        #[n(0)]
        project: String,
        /// Its file name.
        #[n(1)]
        name: String,
    },
    /// Begins an upload of an asset, or of a text that another command then refers to.
    #[n(6)]
    BeginUpload {
        /// The upload's destination.
        #[n(0)]
        target: UploadTarget,
        /// The total size in bytes.
        #[n(1)]
        size: u64,
        /// The content's SHA-256.
        #[cbor(n(2), with = "minicbor::bytes")]
        sha256: Vec<u8>,
    },
    /// Uploads the next chunk; every chunk but the last is full.
    #[n(7)]
    UploadChunk {
        /// The upload's number.
        #[n(0)]
        upload: u64,
        /// The chunk's position, from 0.
        #[n(1)]
        index: u64,
        /// Its bytes.
        #[cbor(n(2), with = "minicbor::bytes")]
        bytes: Vec<u8>,
    },
    /// Turns a complete upload into the project's asset.
    #[n(8)]
    CommitAsset {
        /// The upload's number.
        #[n(0)]
        upload: u64,
    },
    /// Abandons an upload.
    #[n(9)]
    AbandonUpload {
        /// The upload's number.
        #[n(0)]
        upload: u64,
    },
    /// Sets the quota for the assets of all projects. A node proposes this.
    #[n(10)]
    SetQuota {
        /// The new quota, in bytes.
        #[n(0)]
        bytes: u64,
    },
}

impl ProjectCommand {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Sync { .. }
            | Self::Update { .. }
            | Self::Rename { .. }
            | Self::Delete { .. }
            | Self::PutAsset { .. }
            | Self::DeleteAsset { .. }
            | Self::BeginUpload { .. }
            | Self::UploadChunk { .. }
            | Self::CommitAsset { .. }
            | Self::AbandonUpload { .. } => Origin::Caller,
            Self::SetQuota { .. } => Origin::Member,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Sync { .. } => "project_sync",
            Self::Update { .. } => "project_update",
            Self::Rename { .. } => "project_rename",
            Self::Delete { .. } => "project_delete",
            Self::PutAsset { .. } => "asset_put",
            Self::DeleteAsset { .. } => "asset_delete",
            Self::BeginUpload { .. } => "upload_begin",
            Self::UploadChunk { .. } => "upload_chunk",
            Self::CommitAsset { .. } => "asset_commit",
            Self::AbandonUpload { .. } => "upload_abandon",
            Self::SetQuota { .. } => "set_quota",
        }
    }
}

/// The destination of an upload.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum UploadTarget {
    /// A project's asset; completed by `CommitAsset`.
    #[n(0)]
    Asset {
        /// The project.
        #[n(0)]
        project: String,
        /// Its file name; unsafe characters become `_`.
        #[n(1)]
        name: String,
    },
    /// A text; completed by the command that has it as its [`Content`].
    #[n(1)]
    Text,
}

/// A long text in a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Content {
    /// The text itself, at most one chunk.
    #[n(0)]
    Inline(#[n(0)] String),
    /// The number of the upload that contains the text.
    #[n(1)]
    Uploaded(#[n(0)] u64),
}

/// A project's self-description.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Manifest {
    /// The project's id.
    #[n(0)]
    pub id: String,
    /// Its name.
    #[n(1)]
    pub name: String,
    /// The description.
    #[n(2)]
    pub description: String,
    /// The technologies that the project uses.
    #[n(3)]
    pub tech_stack: Vec<String>,
    /// Its relations to other projects.
    #[n(4)]
    pub relations: Vec<Relation>,
    /// The URL of the source repository.
    #[n(5)]
    pub repository_url: String,
    /// The project's path on a machine.
    #[n(6)]
    pub local_path: String,
    /// The project's endpoints.
    #[n(7)]
    pub endpoints: Vec<Endpoint>,
    /// The operations that it offers.
    #[n(8)]
    pub api_spec: Vec<Operation>,
    /// The pricing.
    #[n(9)]
    pub billing: Option<Billing>,
    /// The time of the last change according to the owner; stored as given.
    #[n(10)]
    pub last_updated: Option<String>,
    /// The required versions of other projects.
    #[n(11)]
    pub api_dependencies: Option<BTreeMap<String, String>>,
    /// The compatible gateways.
    #[n(12)]
    pub gateway_compatibility: Option<String>,
    /// Versions of its features.
    #[n(13)]
    pub api_versions: Option<BTreeMap<String, String>>,
    /// The feature tier.
    #[n(14)]
    pub feature_tier: FeatureTier,
}

impl Manifest {
    /// Sets the fields that a patch contains.
    pub fn set(&mut self, patch: &Patch) {
        fn set<T: Clone>(field: &mut T, given: Option<&T>) {
            if let Some(given) = given {
                field.clone_from(given);
            }
        }
        fn set_optional<T: Clone>(field: &mut Option<T>, given: &Option<T>) {
            if given.is_some() {
                field.clone_from(given);
            }
        }
        set(&mut self.name, patch.name.as_ref());
        set(&mut self.description, patch.description.as_ref());
        set(&mut self.tech_stack, patch.tech_stack.as_ref());
        set(&mut self.relations, patch.relations.as_ref());
        set(&mut self.repository_url, patch.repository_url.as_ref());
        set(&mut self.local_path, patch.local_path.as_ref());
        set(&mut self.endpoints, patch.endpoints.as_ref());
        set(&mut self.api_spec, patch.api_spec.as_ref());
        set_optional(&mut self.billing, &patch.billing);
        set_optional(&mut self.last_updated, &patch.last_updated);
        set_optional(&mut self.api_dependencies, &patch.api_dependencies);
        set_optional(&mut self.gateway_compatibility, &patch.gateway_compatibility);
        set_optional(&mut self.api_versions, &patch.api_versions);
        if patch.feature_tier != FeatureTier::Unspecified {
            self.feature_tier = patch.feature_tier;
        }
    }
}

/// The fields of a manifest to change; `None` and `Unspecified` keep the present value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Patch {
    /// See [`Manifest::name`].
    #[n(0)]
    pub name: Option<String>,
    /// See [`Manifest::description`].
    #[n(1)]
    pub description: Option<String>,
    /// See [`Manifest::tech_stack`].
    #[n(2)]
    pub tech_stack: Option<Vec<String>>,
    /// See [`Manifest::relations`].
    #[n(3)]
    pub relations: Option<Vec<Relation>>,
    /// See [`Manifest::repository_url`].
    #[n(4)]
    pub repository_url: Option<String>,
    /// See [`Manifest::local_path`].
    #[n(5)]
    pub local_path: Option<String>,
    /// See [`Manifest::endpoints`].
    #[n(6)]
    pub endpoints: Option<Vec<Endpoint>>,
    /// See [`Manifest::api_spec`].
    #[n(7)]
    pub api_spec: Option<Vec<Operation>>,
    /// See [`Manifest::billing`].
    #[n(8)]
    pub billing: Option<Billing>,
    /// See [`Manifest::last_updated`].
    #[n(9)]
    pub last_updated: Option<String>,
    /// See [`Manifest::api_dependencies`].
    #[n(10)]
    pub api_dependencies: Option<BTreeMap<String, String>>,
    /// See [`Manifest::gateway_compatibility`].
    #[n(11)]
    pub gateway_compatibility: Option<String>,
    /// See [`Manifest::api_versions`].
    #[n(12)]
    pub api_versions: Option<BTreeMap<String, String>>,
    /// See [`Manifest::feature_tier`].
    #[n(13)]
    pub feature_tier: FeatureTier,
}

/// A relation to another project.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Relation {
    /// The other project's id; it need not exist yet.
    #[n(0)]
    pub target: String,
    /// The other project's relation to this one.
    #[n(1)]
    pub kind: RelationKind,
}

/// The kind of another project's relation to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum RelationKind {
    /// A dependency of this project.
    #[n(0)]
    Dependency,
    /// The parent of this project.
    #[n(1)]
    Parent,
    /// A child of this project.
    #[n(2)]
    Child,
    /// Any other relation.
    #[n(3)]
    Related,
}

/// An address at which a project can be reached.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Endpoint {
    /// Its name.
    #[n(0)]
    pub name: String,
    /// Its address.
    #[n(1)]
    pub url: String,
    /// The endpoint's purpose.
    #[n(2)]
    pub description: String,
}

/// An operation that a project offers.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Operation {
    /// The method.
    #[n(0)]
    pub method: String,
    /// The path.
    #[n(1)]
    pub path: String,
    /// A summary of the operation.
    #[n(2)]
    pub summary: String,
}

/// A project's pricing, in free text.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Billing {
    /// The plan.
    #[n(0)]
    pub plain: String,
    /// The price.
    #[n(1)]
    pub price: String,
}

/// The tier of users that may use a project.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum FeatureTier {
    /// Not specified.
    #[default]
    #[n(0)]
    Unspecified,
    /// All users.
    #[n(1)]
    Standard,
    /// Paying users.
    #[n(2)]
    Advanced,
    /// Teams.
    #[n(3)]
    Team,
}
