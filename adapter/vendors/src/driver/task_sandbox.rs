//! The contract between a driver and the sandbox of a task.
//!
//! nexus starts two sandboxes. The agent runs in one, with its login and the host's network. Its
//! driver must send every command into the other, which has neither.

use std::fs;
use std::path::{Component, Path, PathBuf};

use super::{Event, ProjectInstructions};

/// The program that runs its one argument as a shell command among the task's commands.
pub const ENTER: &str = "/nexus/agent/enter";
/// The read-only folder with [`SandboxNeeds::files`]. Only the agent sees it.
pub const AGENT_FILES: &str = "/nexus/agent";
/// A link to [`TaskSandbox::folder`], in both sandboxes. The host has nothing at this path.
pub const WORKSPACE_LINK: &str = "/nexus/workspace";
/// The proxy's socket. Only commands see it.
pub const PROXY_SOCKET: &str = "/nexus/proxy";
/// The port of [`SandboxNeeds::service`]. It is above the ports that Linux assigns.
pub const SERVICE_PORT: u16 = 61_500;
/// The agent's variable with the token for [`TaskSandbox::mcp_url`].
pub const ENV_MCP_TOKEN: &str = "NEXUS_RUN_TOKEN";

/// The skill that `nexus setup` installs, in the agent's folder.
const OWN_SKILL: &str = "skills/nexus";
/// The number of links in one path that Linux follows.
const LINKS_MAX: usize = 40;

/// The facts of a sandboxed run.
#[derive(Debug, Default)]
pub struct TaskSandbox {
    /// The working directory. On the host, the owner's clone usually has this path.
    pub folder: PathBuf,
    /// The path that the working directory has on the host. The sandboxes have it there too.
    pub host_folder: PathBuf,
    /// A copy of the agents' settings on the target branch, which the driver may change.
    pub project: PathBuf,
    /// Present if the working directory is the user's own folder, and no workspace. The agent then
    /// gets these texts, and none of the folder's settings.
    pub instructions: Option<ProjectInstructions>,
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
    /// True if the agent works for another person. It then gets none of the owner's instructions,
    /// skills, hooks and plugins.
    pub is_for_other_person: bool,
    /// True if commands reach no host. The agent then does not search the web either.
    pub is_offline: bool,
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
    /// Returns whether the working directory is the user's own folder.
    pub(crate) fn is_user_folder(&self) -> bool {
        self.instructions.is_some()
    }

    /// Returns the file outside the agent's folder that a value in the user's settings names.
    pub(crate) fn named_file(&self, value: &str) -> Option<PathBuf> {
        let path = match value.strip_prefix("~/") {
            Some(below) => self.user_home.join(below),
            None => self.agent_home.join(value),
        };
        Some(without_dots(&path)).filter(|it| it.is_file() && !it.starts_with(&self.agent_home))
    }

    /// Follows the links in an absolute path of the sandboxes, which need not exist. The host would
    /// follow those of the clone instead. Returns `None` for a loop.
    pub(crate) fn resolve(&self, path: &Path) -> Option<PathBuf> {
        let mut resolved = PathBuf::new();
        let mut rest = path.to_owned();
        let mut links = 0;
        while links <= LINKS_MAX {
            let mut parts = rest.components();
            match parts.next() {
                None => return Some(resolved),
                Some(Component::ParentDir) => drop(resolved.pop()),
                Some(Component::CurDir) => {}
                Some(part) => resolved.push(part),
            }
            rest = parts.as_path().to_owned();

            if let Ok(target) = fs::read_link(self.on_host(&resolved)) {
                resolved.pop();
                rest = target.join(rest);
                links += 1;
            }
        }
        None
    }

    /// Returns the host's path of a file in the sandboxes.
    pub(crate) fn on_host(&self, path: &Path) -> PathBuf {
        let below = path.strip_prefix(&self.folder);
        below.map_or_else(|_| path.to_owned(), |name| self.host_folder.iter().chain(name).collect())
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

/// Returns the path that a link names, without following further links.
#[must_use]
pub fn link_target(link: &Path) -> Option<PathBuf> {
    Some(without_dots(&link.parent()?.join(fs::read_link(link).ok()?)))
}

/// Removes each `..` together with the name before it.
#[must_use]
pub fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            plain.pop();
        } else {
            plain.push(part);
        }
    }
    plain
}

/// A folder of the host inside one of [`SandboxNeeds::emptied`].
#[derive(Debug)]
pub struct KeptFolder {
    /// Its path on the host.
    pub on_host: PathBuf,
    /// Its path in the sandboxes.
    pub inside: PathBuf,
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
    /// Folders in the agent's folder that it sees empty, apart from the shared paths in them.
    pub hidden: Vec<PathBuf>,
    /// Folders below those in which the agent itself can write.
    pub writable: Vec<PathBuf>,
    /// The login's files in the agent's folder. The agent renews them, even through a link.
    pub logins: Vec<PathBuf>,
    /// Files of which the agent gets a copy.
    pub copied: Vec<PathBuf>,
    /// Files that have another content for the agent.
    pub rewritten: Vec<(PathBuf, String)>,
    /// Folders that start empty. The agent writes them, and commands read them.
    pub emptied: Vec<PathBuf>,
    /// Folders inside those that stay the host's.
    pub kept: Vec<KeptFolder>,
    /// The folder of the workspace that the agent sees as [`TaskSandbox::project`] has it.
    pub overlay: Option<&'static str>,
}

impl SandboxNeeds {
    /// Empties the files and folders with these names in the agent's folder, and shares only the
    /// skill of nexus, which has Claude Code's hooks too.
    pub(crate) fn withhold(&mut self, agent_home: &Path, names: &[&str]) {
        let paths = Vec::from_iter(names.iter().map(|name| agent_home.join(name)));
        let is_kept = |path: &Path| !paths.iter().any(|it| path.starts_with(it));
        let own = agent_home.join(OWN_SKILL);
        self.read_only.retain(|path| is_kept(path));
        self.writable.retain(|path| is_kept(path));
        self.rewritten.retain(|(path, _)| is_kept(path) || path.starts_with(&own));

        // Nothing can be mounted below a link whose target the sandbox lacks.
        let is_linked = own.parent().is_some_and(Path::is_symlink) || !own.exists();
        self.shared = Vec::from_iter(if is_linked { own.canonicalize().ok() } else { Some(own) });
        for path in paths {
            if path.is_dir() {
                self.hidden.push(path);
            } else if path.is_file() {
                self.rewritten.push((path, String::new()));
            }
        }
    }
}
