//! The sandbox of a task: bubblewrap with the host's toolchains, and a proxy as its only network.
//!
//! ```text
//! node ─▶ supervisor ─┬─▶ bwrap ─▶ server ─▶ commands     workspace, /tmp, home; own loopback
//!         (proxy)     └─▶ bwrap ─▶ agent ─▶ enter ─┘      workspace, /tmp, login; host's network
//! ```
//!
//! The node describes both in a `plan`, for one `instance`: `layout` chooses the mounts with
//! `toolchains` and `downloads`, and `packages` the registries and variables. The `helper`
//! processes, which are the nexus binary under a hidden argument, carry the plan out. `hosts` has
//! the proxy's rules, `additions` what a project adds, and `watched` what commands have lacked.
//! A run for another machine, a meeting or a mention gets a `user_folder` in place of a workspace.
//! macOS has no bubblewrap, and uses the agents' `built_in` sandboxes.

mod additions;
pub mod built_in;
mod downloads;
pub mod helper;
mod hosts;
mod instance;
mod layout;
mod packages;
mod plan;
mod toolchains;
mod user_folder;
mod watched;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

pub use additions::{Additions, Readiness, SERVICE_LOGS, Service};
pub use downloads::{Downloads, colleagues_folder};
pub use hosts::{ALL_PUBLIC, NetworkLog, parse_host};
pub(crate) use instance::{AgentSide, Instance, connect};
pub use instance::{ServerPort, prepare_launch, probe, probe_for_run, remove_folder};
pub use layout::node_folders;
use nexus_contract::repos::WorkerRules;
use packages::Settings;
pub(crate) use packages::without_credentials;
pub use plan::PROXY_PORT;
pub use user_folder::UserFolder;
pub use watched::{Miss, Watched};

use crate::containers::Mount;
use crate::runs::environment::looks_secret;

/// The facts of a workspace that its sandboxes need.
#[derive(Debug, Clone, Default)]
pub struct SandboxWorkspace {
    /// The top of the work tree, with symbolic links resolved.
    pub folder: PathBuf,
    /// The path at which commands work in it: as a rule, that of the clone.
    pub path: PathBuf,
    /// The folder that keeps the commands' home and `/var/tmp`.
    pub own: PathBuf,
    /// The owner's clone, which stays hidden even inside a visible folder.
    pub clone: PathBuf,
    /// The allowed paths inside the clone, which are shown inside the workspace.
    pub allowed: Vec<PathBuf>,
    /// The first content of `~/.gitconfig`.
    pub git_settings: String,
}

impl SandboxWorkspace {
    /// Returns the path at which commands find a file of the workspace; `None` for other files.
    fn path_of(&self, file: &Path) -> Option<PathBuf> {
        Some(self.path.iter().chain(file.strip_prefix(&self.folder).ok()?).collect())
    }
}

/// The description of a sandbox.
#[derive(Debug, Clone, Default)]
pub struct Sandbox {
    /// The owner's additions.
    pub rules: WorkerRules,
    /// The `PATH`. Its folders are visible.
    pub path: OsString,
    /// The user's home, of which only toolchains are visible.
    pub home: PathBuf,
    /// The node's data folder, which stays hidden even inside a visible folder.
    pub data: PathBuf,
    /// The folder of the downloads that the repository's agents share, or those of its checks.
    pub downloads: Downloads,
    /// The workspace for which it runs.
    pub workspace: Option<SandboxWorkspace>,
    /// The folder that it shows in place of a workspace. Its downloads then end with it.
    pub user_folder: Option<UserFolder>,
    /// True if the agent works for another person, and so gets none of the owner's instructions.
    pub is_for_other_person: bool,
    /// The project's variables and services.
    pub additions: Additions,
    /// True if the program fails with a service, as a check must. An agent may be there to fix it.
    pub requires_services: bool,
    /// The workspace and its git objects.
    pub mounts: Vec<Mount>,
    /// The file that has a shared lock until the sandbox is gone.
    pub lock: Option<PathBuf>,
    /// The file of the [`NetworkLog`].
    pub network_log: Option<PathBuf>,
    /// The file for [`Watched`]. Watching can make a correct command fail, so only a run that
    /// decides nothing has one.
    pub watch_log: Option<PathBuf>,
}

impl Sandbox {
    /// Returns whether commands reach no host, not even a registry. Another person's run could
    /// send a user's folder there.
    pub(crate) fn is_offline(&self) -> bool {
        self.is_for_other_person && self.user_folder.is_some()
    }

    /// Returns whether commands get a variable.
    pub fn has_variable(&self, name: &str) -> bool {
        self.additions.variables.contains_key(name)
            || Settings::read(self).environment(self).contains_key(name)
    }

    /// Returns the user's settings files from which commands get a copy without its credentials.
    pub fn withheld_logins(&self) -> Vec<PathBuf> {
        let has_login = |file: &PathBuf| {
            let text = std::fs::read_to_string(file).unwrap_or_default();
            looks_secret(&text) || without_credentials(&text) != text
        };
        let is_allowed = |file: &Path| self.rules.paths.iter().any(|rule| file.starts_with(rule));
        let files = Settings::read(self).files.into_keys();
        files.filter(|file| has_login(file) && !is_allowed(file)).collect()
    }

    /// Returns whether a path is in a cache, whose files a tool makes again if they are missing.
    pub fn is_cache(&self, miss: &Miss) -> bool {
        let is_in_own_folder =
            miss.top.ancestors().skip(2).any(|it| it == self.home.join(".cache"));
        is_in_own_folder
            || downloads::FOLDERS.iter().any(|name| miss.path.starts_with(self.home.join(name)))
    }
}
