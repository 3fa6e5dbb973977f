//! The contract between a driver and the sandbox of a task.
//!
//! nexus starts two sandboxes. The agent runs in one, with its login and the host's network. Its
//! driver must send every command into the other, which has neither.

use std::path::PathBuf;

use super::Event;

/// The program that runs its one argument as a shell command among the task's commands.
pub const ENTER: &str = "/nexus/agent/enter";
/// The read-only folder with [`SandboxNeeds::files`]. Only the agent sees it.
pub const AGENT_FILES: &str = "/nexus/agent";
/// The proxy's socket. Only commands see it.
pub const PROXY_SOCKET: &str = "/nexus/proxy";
/// The port of [`SandboxNeeds::service`]. It is above the ports that Linux assigns.
pub const SERVICE_PORT: u16 = 61_500;
/// The agent's variable with the token for [`TaskSandbox::mcp_url`].
pub const ENV_MCP_TOKEN: &str = "NEXUS_RUN_TOKEN";

/// The facts of a sandboxed run.
#[derive(Debug, Default)]
pub struct TaskSandbox {
    /// The working directory.
    pub folder: PathBuf,
    /// A copy of the agents' settings on the target branch, which the driver may change.
    pub project: PathBuf,
    /// The user's home.
    pub user_home: PathBuf,
    /// The agent's configuration folder.
    pub agent_home: PathBuf,
    /// The agent's program as it was found. A version manager's shim needs that name.
    pub program: PathBuf,
    /// The names of the MCP servers that the owner has allowed.
    pub mcp_servers: Vec<String>,
    /// The owner's rules for hosts.
    pub hosts: Vec<String>,
    /// The address of the MCP server of nexus.
    pub mcp_url: String,
    /// The host's loopback port that leads to [`SERVICE_PORT`].
    pub service_port: u16,
    /// A secret for the service, because any local user can reach that port.
    pub service_token: String,
    /// Its SHA-256 hash, in hexadecimal.
    pub service_token_hash: String,
}

impl TaskSandbox {
    /// Returns the file outside the agent's folder that a value in the user's settings names.
    pub(crate) fn named_file(&self, value: &str) -> Option<PathBuf> {
        let path = match value.strip_prefix("~/") {
            Some(below) => self.user_home.join(below),
            None => self.agent_home.join(value),
        };
        let mut plain = PathBuf::new();
        for part in &path {
            if part != ".." || !plain.pop() {
                plain.push(part);
            }
        }
        Some(plain).filter(|it| it.is_file() && !it.starts_with(&self.agent_home))
    }

    /// Returns a warning for each allowed MCP server that does not work.
    pub(crate) fn missing_servers(&self, works: impl Fn(&str) -> bool) -> Vec<Event> {
        let warning = |name| {
            Event::Warning(format!(
                "the allowed MCP server {name} did not start: check its name in the agent's \
                 settings, and allow its hosts and paths with `nexus repo add`"
            ))
        };
        self.mcp_servers.iter().filter(|name| !works(name)).map(warning).collect()
    }
}

/// A driver's additions to the two sandboxes. The agent always gets its configuration folder.
#[derive(Debug, Default)]
pub struct SandboxNeeds {
    /// A server to start among the commands, with its arguments.
    pub service: Vec<String>,
    /// Variables of the agent.
    pub variables: Vec<(&'static str, String)>,
    /// Variables of commands.
    pub command_variables: Vec<(String, String)>,
    /// Variables that commands inherit from the agent.
    pub inherited: &'static [&'static str],
    /// Files for [`AGENT_FILES`], each with its content.
    pub files: Vec<(&'static str, String)>,
    /// Paths that the agent can only read.
    pub read_only: Vec<PathBuf>,
    /// Paths that the agent and commands can only read.
    pub shared: Vec<PathBuf>,
    /// Folders below those in which the agent itself can write.
    pub writable: Vec<PathBuf>,
    /// Files of which the agent gets a copy.
    pub copied: Vec<PathBuf>,
    /// Files that have another content for the agent.
    pub rewritten: Vec<(PathBuf, String)>,
    /// Folders that start empty. The agent writes them, and commands read them.
    pub emptied: Vec<PathBuf>,
    /// Folders inside those that stay the host's.
    pub kept: Vec<PathBuf>,
    /// The folder of the workspace that the agent sees as [`TaskSandbox::project`] has it.
    pub overlay: Option<&'static str>,
}
