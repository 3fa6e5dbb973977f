//! The files through which the node and the helper processes of a sandbox talk.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::Service;
use super::hosts::Hosts;
use super::user_folder::Pin;

/// The files in an instance's folder: the [`Plan`], the reason of a failure, and two sockets.
pub(super) const PLAN_FILE: &str = "plan.json";
pub(super) const FAILURE_FILE: &str = "failure";
pub(super) const PROXY_FILE: &str = "proxy";
pub(super) const SERVER_FILE: &str = "server";

/// The paths inside: the nexus binary, the [`Inside`], and for the agent the server's socket.
pub(super) const HELPER: &str = "/nexus/helper";
pub(super) const INSIDE: &str = "/nexus/inside.json";
pub(super) const SERVER_SOCKET: &str = "/nexus/server";

/// The proxy's port inside. It is above the ports that Linux assigns.
pub const PROXY_PORT: u16 = 61_128;
/// The first byte of a connection to the server that continues to the driver's service.
pub(super) const TO_SERVICE: u8 = b'S';
/// The first byte of one that continues to a port that the command has opened. The client then
/// names that port in two bytes, or 0 for any. The server answers with the port, or with 0.
pub(super) const TO_COMMAND: u8 = b'C';

/// The instructions of the supervisor.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) bwrap: PathBuf,
    /// The mounts of commands, as arguments of bubblewrap.
    pub(super) commands: Vec<String>,
    /// Those of the agent, if the program is one.
    pub(super) agent: Option<Vec<String>>,
    /// The environment of commands.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) hosts: Hosts,
    pub(super) network_log: Option<PathBuf>,
    pub(super) watch_log: Option<PathBuf>,
    pub(super) lock: Option<PathBuf>,
}

/// The instructions of the helpers inside. Commands can read them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Inside {
    /// A file of the host that is visible only if the confinement has failed.
    pub(super) canary: PathBuf,
    /// The mounts of a user's folder.
    pub(super) pins: Vec<Pin>,
    /// The host's network namespace.
    pub(super) host_network: Option<String>,
    /// The allowed addresses on the host's loopback, whose ports are forwarded.
    pub(super) forwarded: Vec<(String, u16)>,
    /// The driver's server, with its arguments.
    pub(super) service: Vec<String>,
    /// The variables that commands inherit from the agent.
    pub(super) inherited: Vec<String>,
    /// The project's services, and the folder in which they run.
    pub(super) services: Vec<Service>,
    pub(super) folder: PathBuf,
    /// True if a command fails with a service.
    pub(super) requires_services: bool,
    /// True if the server reports the files and ports that commands miss.
    pub(super) is_watched: bool,
    /// The project's variables. bubblewrap must not get them, because it starts on the host.
    pub(super) variables: BTreeMap<String, String>,
}
