//! Upgrades: finding a newer binary on another machine, downloading it, and restarting the node
//! with it.

use serde::{Deserialize, Serialize};

/// `GET` the [`BinaryView`]. `?from=NAME` asks a certain machine, whatever its version.
pub const PATH_PROGRAM: &str = "/api/program";
/// `GET` the offered binary, as a compressed tar archive. `?from=NAME` selects the machine.
pub const PATH_ARCHIVE: &str = "/api/program/archive";
/// `POST` without a body to make the owner's other machines install this node's binary. That and
/// `GET` return the [`Rollout`].
pub const PATH_ROLLOUT: &str = "/api/program/rollout";
/// `POST` without a body; returns [`crate::http::Done`]. The node shuts down cleanly and restarts
/// with the installed binary.
pub const PATH_RESTART: &str = "/api/node/restart";

/// The binary that this node runs, and a newer one that another machine has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BinaryView {
    /// The version that this node runs.
    pub version: String,
    /// The path of the node's binary.
    pub path: String,
    /// Another machine's binary; `None` if no reachable machine has a newer one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offer: Option<BinaryOffer>,
}

/// A binary that another machine offers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BinaryOffer {
    /// The machine's name.
    pub from: String,
    /// The binary's version.
    pub version: String,
    /// The SHA-256 of the tar archive in hexadecimal, before it was compressed.
    pub hash: String,
    /// The size of the compressed archive.
    pub bytes: u64,
}

/// The progress of `nexus upgrade --all`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    /// The version that this node runs.
    pub version: String,
    /// All other machines.
    pub machines: Vec<RolloutMachine>,
}

/// A machine's part in a [`Rollout`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutMachine {
    /// Its name.
    pub name: String,
    /// The version that it runs, or ran last.
    pub version: String,
    /// Its progress.
    #[serde(flatten)]
    pub step: RolloutStep,
}

/// The progress of one machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum RolloutStep {
    /// It runs this version, or a newer one.
    Current,
    /// It waits for its turn, or is installing the version.
    Upgrading,
    /// It installs the version when it is online again.
    Offline,
    /// It is not one of the owner's machines, or does not follow for another reason.
    Manual,
    /// It cannot install the version.
    Failed {
        /// The reason.
        why: String,
    },
}
