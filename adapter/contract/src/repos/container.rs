//! The container in which a repository's agents and commands run.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::marks::is_false;

/// The containers of a repository that have a network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NetworkAccess {
    /// Those of agents, setup, commit hooks and checks.
    #[default]
    All,
    /// Only those of agents.
    Agent,
    /// None.
    None,
}

impl NetworkAccess {
    /// All values.
    pub const ALL: [Self; 3] = [Self::All, Self::Agent, Self::None];

    /// Returns the value's name in JSON and on the command line.
    pub fn id(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Agent => "agent",
            Self::None => "none",
        }
    }
}

/// Changes to a repository's container, and to what this machine gives to all containers. An absent
/// field keeps its current value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ContainerRequest {
    /// The image to use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// True to use the image that `devcontainer.json` on the target branch describes.
    #[serde(default, skip_serializing_if = "is_false")]
    pub devcontainer: bool,
    /// True to use no container, and to let this machine work without one.
    #[serde(default, skip_serializing_if = "is_false")]
    pub remove: bool,
    /// The limit of processor time, in thousandths of a core; 0 for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub millicores: Option<u32>,
    /// The limit of memory; 0 for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u32>,
    /// The limit of processes; 0 for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processes: Option<u32>,
    /// The containers that have a network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NetworkAccess>,
    /// Further agents whose login this machine passes; empty to pass none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logins: Option<Vec<String>>,
    /// The names of further variables that this machine passes; empty to pass none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variables: Option<Vec<String>>,
    /// True if this machine may build the Dockerfiles of repositories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builds: Option<bool>,
}

/// The container of a repository. A machine's own limits may be lower.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerView {
    /// The image. If absent, `devcontainer.json` on the target branch describes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The limit of processor time, in thousandths of a core.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub millicores: Option<u32>,
    /// The limit of memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u32>,
    /// The limit of processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processes: Option<u32>,
    /// The containers that have a network.
    pub network: NetworkAccess,
    /// The keys of `devcontainer.json` that nexus ignores.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
}

impl ContainerView {
    /// Returns the image's name, or that of the file which describes it.
    pub fn source(&self) -> &str {
        self.image.as_deref().unwrap_or("devcontainer.json")
    }
}

/// Shows the source, and the limits as flags of `nexus repo add`.
impl fmt::Display for ContainerView {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.source())?;
        if let Some(millicores) = self.millicores {
            write!(out, " --cpus {}", f64::from(millicores) / 1_000.0)?;
        }
        if let Some(mib) = self.memory_mib {
            write!(out, " --memory {mib}MiB")?;
        }
        if let Some(processes) = self.processes {
            write!(out, " --processes {processes}")?;
        }
        if self.network != NetworkAccess::All {
            write!(out, " --network {}", self.network.id())?;
        }
        Ok(())
    }
}
