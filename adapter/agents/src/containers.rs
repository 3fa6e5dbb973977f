//! Containers for agents and commands, started with podman or docker.
//!
//! Each agent's turn and each command gets a new container, which has no capabilities and runs as
//! the node's user. So its files belong to that user, and the node finds, suspends and kills its
//! processes like those of any run, without calling the engine.
//!
//! 1. `engine`: finds the engine, and looks up and builds images; `contents`: inspects an image.
//!    `account`: the image's user; `home`: its files; `tools`: the programs that nexus brings.
//!    `features`: adds dev container features to an image.
//! 2. `instance`: one container, from its start to its removal; `arguments`: its command line;
//!    `proxies`: the options that hide the owner's proxy; `additions`: the project's services.
//! 3. `sessions`: copies an agent's session into and out of a container.
//! 4. `user_folder`: keeps the settings in a user's folder read-only; `logins`: passes an agent's
//!    login and gateway.
//!
//! `compose` is about other containers: those that a check on the host starts itself.
//!
//! A container can put links anywhere in its folder and its home. The node never writes into that
//! home, and reads it without following links.

mod account;
mod additions;
mod arguments;
mod compose;
mod contents;
mod engine;
mod features;
mod home;
mod instance;
mod logins;
mod proxies;
pub(crate) mod sessions;
mod tools;
mod user_folder;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

pub use compose::ComposeProject;
pub use contents::Contents;
pub use engine::{Build, Engine};
pub use features::FeatureBuild;
pub(crate) use home::changes_of_home;
pub(crate) use instance::{Instance, engine_error, explain_exit, privilege_hint};
pub use instance::{leftovers, remove_leftover};
pub(crate) use logins::{HostAgent, PassedLogin};
pub use logins::{check_login, describe_login, unset_variables};
use nexus_contract::agents::AgentKind;
use nexus_vendors::Info;
use nexus_vendors::install::CLIENT_BINARY;
pub use tools::Tool;
pub(crate) use user_folder::settings_in;

use crate::sandbox::Additions;

/// The home folder inside a container.
pub(crate) const HOME: &str = "/nexus/home";
/// The read-only folder with the node's files for one container.
pub(crate) const RUN_FOLDER: &str = "/nexus/run";
/// The folder with `nexus-client`, and the other programs that nexus brings.
const BINARY_FOLDER: &str = "/nexus/bin";

/// The choices of a machine's owner. No setting of a repository can exceed them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rules {
    /// The engine's binary; `None` for the first one that is installed.
    pub engine: Option<PathBuf>,
    /// The engine's network; `None` for its default.
    pub network: Option<String>,
    /// The highest limits.
    pub limits: ResourceLimits,
    /// True if a repository's Dockerfile may be built.
    pub allows_builds: bool,
    /// The agents whose login is passed to their containers.
    pub logins: Vec<AgentKind>,
    /// The variables and secrets that agents, setup, hooks and checks get.
    pub variables: Vec<String>,
    /// The files that are copied into the homes of agents, relative to the user's home.
    pub files: Vec<PathBuf>,
}

impl Rules {
    /// Returns the variables for a container that runs a repository's commands.
    pub fn command_variables(&self) -> Variables {
        let fixed = crate::runs::environment::of_command(std::iter::empty());
        fixed.into_iter().chain(nexus_rt::secrets::named(&self.variables)).collect()
    }

    /// Returns whether a task in a container can read a login, a variable or a file of the owner.
    pub fn exposes_credentials(&self) -> bool {
        !(self.logins.is_empty() && self.variables.is_empty() && self.files.is_empty())
    }
}

/// The limits of one container; `None` for no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ResourceLimits {
    /// Processor time, in thousandths of a core.
    pub millicores: Option<u32>,
    /// Memory, including swap.
    pub memory_mib: Option<u32>,
    /// Processes and threads.
    pub processes: Option<u32>,
}

impl ResourceLimits {
    /// Returns the lower of each limit.
    #[must_use]
    pub fn within(self, other: Self) -> Self {
        let lower = |one: Option<u32>, other: Option<u32>| one.into_iter().chain(other).min();
        Self {
            millicores: lower(self.millicores, other.millicores),
            memory_mib: lower(self.memory_mib, other.memory_mib),
            processes: lower(self.processes, other.processes),
        }
    }
}

/// Environment variables. Their values may be secret, so `Debug` shows only their names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables(pub BTreeMap<String, String>);

impl fmt::Debug for Variables {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.0.keys()).finish()
    }
}

impl FromIterator<(OsString, OsString)> for Variables {
    fn from_iter<I: IntoIterator<Item = (OsString, OsString)>>(all: I) -> Self {
        let texts = all.into_iter().map(|(name, value)| (name.into_string(), value.into_string()));
        Self(texts.filter_map(|(name, value)| name.ok().zip(value.ok())).collect())
    }
}

/// A file or folder of the host that a container or a sandbox sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    pub(crate) source: PathBuf,
    pub(crate) target: PathBuf,
    pub(crate) is_writable: bool,
}

/// The description of a container.
#[derive(Debug, Clone)]
pub struct Container {
    /// The limits.
    pub limits: ResourceLimits,
    /// The engine's network; `None` for its default.
    pub network: Option<String>,
    /// The variables, in addition to those of the image.
    pub variables: Variables,
    /// The user that replaces the image's.
    pub user: Option<String>,
    /// A second path of the workspace, at which a dev container expects it.
    pub workspace_alias: Option<PathBuf>,
    /// The project's variables and services.
    pub(crate) additions: Additions,
    /// True if the program fails with a service, as a check must.
    pub(crate) requires_services: bool,
    engine: Engine,
    /// The image's id.
    image: String,
    /// The parent of the folder that each container has while it exists.
    instances: PathBuf,
    pub(crate) mounts: Vec<Mount>,
    /// True if it may change only its home, even where a mount is writable.
    pub(crate) is_read_only: bool,
    /// The home, if it outlives the container.
    pub(crate) home: Option<PathBuf>,
    /// The file that has a shared lock until the container is gone.
    pub(crate) lock: Option<PathBuf>,
    /// The user's folder that it shares, if it runs outside a workspace.
    user_folder: Option<PathBuf>,
    account: account::Account,
    image_home: Option<home::ImageHome>,
    /// The engine's option for the overlay of that home.
    overlay: Option<String>,
    tools: Vec<Tool>,
}

impl Container {
    /// Describes a container that has no network, and sees nothing of the host. `image` is an id,
    /// and `instances` an absolute path.
    pub fn new(engine: Engine, image: String, instances: PathBuf) -> Self {
        Self {
            limits: ResourceLimits::default(),
            network: Some("none".to_owned()),
            variables: Variables::default(),
            user: None,
            workspace_alias: None,
            additions: Additions::default(),
            requires_services: false,
            engine,
            image,
            instances,
            mounts: Vec::new(),
            is_read_only: false,
            home: None,
            lock: None,
            user_folder: None,
            account: account::Account::default(),
            image_home: None,
            overlay: None,
            tools: Vec::new(),
        }
    }

    /// Returns the image's id.
    pub fn image(&self) -> &str {
        &self.image
    }

    /// Shows a file or folder of the host, read-only.
    pub fn show(&mut self, source: impl Into<PathBuf>, target: impl Into<PathBuf>) {
        self.mounts.push(Mount {
            source: source.into(),
            target: target.into(),
            is_writable: false,
        });
    }

    /// Shows a folder at the path that it has on the host, and lets the container change it.
    pub(crate) fn share(&mut self, folder: &Path) {
        self.mounts.push(Mount { source: folder.into(), target: folder.into(), is_writable: true });
    }

    /// Shares a user's folder, given by its canonical path. The settings of git and of agents in it
    /// stay read-only, because programs on the host would run commands from them.
    pub fn share_folder(&mut self, folder: &Path) {
        self.share(folder);
        self.user_folder = Some(folder.to_owned());
    }

    /// Returns whether a path lies in a folder that the container can change.
    pub fn shares(&self, path: &Path) -> bool {
        self.mounts.iter().any(|mount| mount.is_writable && path.starts_with(&mount.source))
    }
}

/// Returns the host's `nexus-client`, or else `nexus`.
fn client_binary() -> io::Result<PathBuf> {
    let running = nexus_rt::platform::installed_executable()?.canonicalize()?;
    find_client(&running).ok_or_else(|| {
        io::Error::other(format!(
            "agents in containers need {}: install it from the same release as nexus",
            running.with_file_name(CLIENT_BINARY).display()
        ))
    })
}

/// Returns the binary that connects agents in containers. Invites and upgrades install only
/// `nexus`, which has the client's commands but needs more libraries.
fn find_client(running: &Path) -> Option<PathBuf> {
    // An upgrade replaces the running binary, whose path then ends with " (deleted)".
    let installed = running.with_file_name("nexus");
    let all = [running.with_file_name(CLIENT_BINARY), running.to_owned(), installed];
    all.into_iter().find(|binary| binary.is_file())
}

/// Returns the path of `nexus-client` inside a container.
pub(crate) fn client_path() -> PathBuf {
    Path::new(BINARY_FOLDER).join(CLIENT_BINARY)
}

/// Returns the facts of an agent, or the reason why it cannot run in a container.
pub(crate) fn vendor_info(agent: AgentKind) -> Result<&'static Info, &'static str> {
    // The command and the variables of an added agent are those of the host.
    let registered = nexus_vendors::all().find(|vendor| vendor.kind() == agent);
    registered.map(|vendor| vendor.info()).ok_or(
        "an agent that was added with `--acp` cannot run in a container: choose a built-in agent",
    )
}

/// Returns whether a shell accepts a text as the name of a variable.
pub fn is_variable_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nexus_replaces_a_missing_client() {
        let folder = tempfile::tempdir().unwrap();
        let nexus = folder.path().join("nexus");
        let client = folder.path().join(CLIENT_BINARY);
        assert_eq!(find_client(&nexus), None);
        std::fs::write(&nexus, "").unwrap();
        assert_eq!(find_client(&nexus).unwrap(), nexus);
        assert_eq!(find_client(&folder.path().join("nexus (deleted)")).unwrap(), nexus);
        std::fs::write(&client, "").unwrap();
        assert_eq!(find_client(&nexus).unwrap(), client);
    }

    #[test]
    fn repository_cannot_exceed_the_limits_of_a_machine() {
        let machine =
            ResourceLimits { millicores: None, memory_mib: Some(512), processes: Some(99) };
        let asked =
            ResourceLimits { millicores: Some(500), memory_mib: Some(900), processes: None };
        assert_eq!(asked.within(machine), ResourceLimits { millicores: Some(500), ..machine });
    }
}
