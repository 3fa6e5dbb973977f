//! The settings that the machines of a repository share.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

/// The way in which accepted work reaches the target branch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum LandMode {
    /// The merge queue moves the cluster's branch.
    #[default]
    #[n(0)]
    Merge,
    /// The merge queue moves the cluster's branch, which is then pushed to origin.
    #[n(1)]
    Push,
    /// The merge queue pushes the task's branch to origin and opens a pull request.
    #[n(2)]
    PullRequest,
    /// The result stays on the task's branch.
    #[n(3)]
    Branch,
}

/// The settings of a repository, which all of its machines share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RepoSettings {
    /// The shell command that prepares a workspace.
    #[n(0)]
    pub setup: Option<String>,
    /// The shell command that must pass before work is reviewed and before it lands.
    #[n(1)]
    pub check: Option<String>,
    /// The timeout of these commands.
    #[n(2)]
    pub check_timeout_seconds: Option<u32>,
    /// The way in which accepted work lands.
    #[n(3)]
    pub land: LandMode,
    /// The patterns of ignored files that checks may reuse.
    #[n(4)]
    pub caches: Option<Vec<String>>,
    /// True if a machine runs one check at a time.
    #[n(5)]
    pub has_serial_checks: Option<bool>,
    /// The only people who may approve tasks, unless the list is empty.
    #[n(6)]
    pub approvers: Option<Vec<Approver>>,
    /// The values of `.nexus.toml` that are older than these settings.
    #[cbor(n(7), with = "crate::protocol::omitted", has_nil)]
    pub replaced: FileValues,
}

/// The hashes of values in `.nexus.toml`. A setting applies only while its key in that file is
/// absent or has this hash, so a later commit of the key takes effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct FileValues {
    /// The hash of `setup`.
    #[n(0)]
    pub setup: Option<u64>,
    /// The hash of `check`.
    #[n(1)]
    pub check: Option<u64>,
    /// The hash of `check_timeout`.
    #[n(2)]
    pub check_timeout: Option<u64>,
    /// The hash of `caches`.
    #[n(3)]
    pub caches: Option<u64>,
    /// The hash of `serial_checks`.
    #[n(4)]
    pub serial_checks: Option<u64>,
    /// True if the file was invalid.
    #[n(5)]
    pub is_invalid: bool,
}

impl RepoSettings {
    /// Returns the approvers; none if the people who have added the repository approve.
    pub(crate) fn listed_approvers(&self) -> &[Approver] {
        self.approvers.as_deref().unwrap_or_default()
    }
}

/// A person who may approve a repository's tasks.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approver {
    /// The person's id, such as `person:anna`.
    #[n(0)]
    pub person: String,
    /// The only machine from which they may. If absent, all permanent machines that they own.
    #[n(1)]
    pub node: Option<NodeId>,
}

/// The containers in which a repository's agents and commands run.
///
/// Any machine can change this, so it only takes away from what a machine's owner allows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Container {
    /// The image's name. If absent, `devcontainer.json` on the target branch describes the image.
    #[n(0)]
    pub image: Option<String>,
    /// The limit of processor time, in thousandths of a core.
    #[n(1)]
    pub millicores: Option<u32>,
    /// The limit of memory.
    #[n(2)]
    pub memory_mib: Option<u32>,
    /// The limit of processes and threads.
    #[n(3)]
    pub processes: Option<u32>,
    /// The containers that get the machine's container network.
    #[n(4)]
    pub network: NetworkAccess,
}

/// The containers of a repository that have a network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum NetworkAccess {
    /// Those of agents, setup, commit hooks and checks.
    #[default]
    #[n(0)]
    All,
    /// Only those of agents, which have to reach their model.
    #[n(1)]
    Agent,
    /// None.
    #[n(2)]
    None,
}

/// A person's choice about containers, made while adding a repository.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ContainerChoice {
    /// The repository gets this container, and the proposing machine runs nothing outside one.
    #[n(0)]
    Set(#[n(0)] Container),
    /// The repository stays as it is, and the proposing machine runs nothing outside a container.
    #[n(1)]
    Keep,
    /// The repository loses its container, and the proposing machine may do without one.
    #[n(2)]
    Remove,
}
