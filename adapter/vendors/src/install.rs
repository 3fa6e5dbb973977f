//! `nexus install` and `nexus uninstall`: the [`Installer`] trait, and editors for settings files.
//!
//! An agent gets its tools from an MCP server, its messages from hooks, and instructions from a
//! skill. `files` explains how the user's files are edited safely.
//!
//! A [`Plan`] is computed completely before anything is written, so a failed plan changes nothing
//! and a dry run shows exactly what a real run does. Installed entries use a path that survives
//! upgrades, and their text never changes between versions: an agent may ask its user to review
//! every changed hook.

mod command_line;
mod compare;
pub(crate) mod duplicates;
pub(crate) mod files;
pub(crate) mod folder;
pub(crate) mod hook_command;
pub(crate) mod hooked_json;
pub(crate) mod hooks;
pub(crate) mod json;
mod known_folders;
mod leftovers;
mod mcp_json;
pub(crate) mod permissions;
pub(crate) mod servers;
pub(crate) mod skill;
pub(crate) mod toml_edit;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use nexus_contract::catalog::ToolSet;
use nexus_contract::client_url::ENV_URL;

use crate::VendorRef;
pub use duplicates::{Duplicate, UserServers, duplicates};
pub use files::Outcome;
use files::Restoration;
pub use hooks::hook_binary;
pub use known_folders::{known_folders, remember_folder};
pub use leftovers::{Leftover, leftovers};
pub use mcp_json::McpJson;

/// The small binary for machines without a node. It takes `mcp` and `hook` as `nexus` does.
pub const CLIENT_BINARY: &str = "nexus-client";
/// The variables that a client with an agent token reads, besides `HOME`. An agent that filters the
/// environment of its MCP servers must pass them on.
pub const TOKEN_CLIENT_VARIABLES: [&str; 7] = [
    ENV_URL,
    "NEXUS_NO_MDNS",
    "HTTPS_PROXY",
    "https_proxy",
    "NO_PROXY",
    "no_proxy",
    "XDG_CACHE_HOME",
];

/// Connects one agent to nexus. `folder` is a configuration folder of the agent.
pub trait Installer: Sync {
    /// Returns the names of the agent's settings files.
    fn layout(&self) -> &Layout;

    /// Plans the installation.
    ///
    /// # Errors
    /// If a file that has to change cannot be read or parsed.
    fn install(&self, folder: &Path, setup: &Setup) -> Result<Plan, InstallError>;

    /// Plans the removal. `home` is the user's home.
    ///
    /// # Errors
    /// If a file that has to change cannot be read or parsed.
    fn uninstall(&self, folder: &Path, home: &Path) -> Result<Plan, InstallError>;

    /// Plans letting the installed agent use the everyday tools of nexus without asking, since a
    /// woken agent may have no user to answer. The plan is empty if the agent needs no such
    /// permission. [`Self::uninstall`] undoes it.
    ///
    /// # Errors
    /// If a file that has to change cannot be read or parsed.
    fn allow_tools(&self, _folder: &Path, _setup: &Setup) -> Result<Plan, InstallError> {
        Ok(Plan::default())
    }

    /// Finds the MCP servers of nexus in the user's own settings.
    ///
    /// # Errors
    /// If those settings cannot be read or parsed.
    fn user_servers(&self, folder: &Path, setup: &Setup) -> Result<UserServers, InstallError> {
        UserServers::in_file(&folder.join(self.layout().servers), setup)
    }

    /// Finds problems that `nexus install` cannot fix. `home` is the user's home.
    fn diagnose(&self, _folder: &Path, _home: &Path) -> Vec<Problem> {
        Vec::new()
    }
}

/// The settings files of an agent, relative to its configuration folder.
#[derive(Debug)]
pub struct Layout {
    /// The file with the user's MCP server entry, in JSON or, by its extension, TOML.
    pub servers: &'static str,
    /// The file with a project's MCP servers, relative to the project.
    pub project_servers: &'static str,
    /// True if the agent treats two servers as one by their command line, not only by name.
    pub merges_servers_by_command: bool,
    /// Files with hooks that `nexus install` edits.
    pub hook_files: &'static [&'static str],
    /// Files with hooks that only the user edits.
    pub user_hook_files: &'static [&'static str],
    /// Files with the user's instructions for the model.
    pub instruction_files: &'static [&'static str],
}

impl Layout {
    /// Returns the layout of an agent that has MCP servers only.
    pub const fn servers(servers: &'static str, project_servers: &'static str) -> Self {
        Self {
            servers,
            project_servers,
            merges_servers_by_command: false,
            hook_files: &[],
            user_hook_files: &[],
            instruction_files: &[],
        }
    }
}

/// A problem in an agent's setup that the user has to fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The kind.
    pub kind: ProblemKind,
    /// The description.
    pub text: String,
    /// The fix.
    pub fix: &'static str,
}

/// The kind of a [`Problem`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProblemKind {
    /// The agent runs the hooks only after its user has trusted them.
    UntrustedHooks,
    /// A setting turns all of the agent's hooks off.
    DisabledHooks,
    /// Another program gives the agent a second MCP server of nexus.
    ConflictingServer,
}

/// The settings that are the same for all agents.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The user's home folder.
    pub home: PathBuf,
    /// The binary that agents start; see [`program`].
    pub program: PathBuf,
    /// The variables that the binary needs to find a node with a non-default data folder or
    /// address.
    pub environment: BTreeMap<String, String>,
    /// The tool set to write into the MCP server entry. `None` keeps an earlier choice.
    pub tools: Option<ToolSet>,
    /// True if the MCP server needs [`TOKEN_CLIENT_VARIABLES`] from the agent's environment.
    pub uses_agent_token: bool,
}

/// The changes for one agent.
#[derive(Debug, Default)]
pub struct Plan {
    /// The steps, in order. Empty if there is nothing to do.
    pub steps: Vec<Step>,
    /// Hints for the user.
    pub notes: Vec<String>,
    /// The hint for a user who is not offered [`Installer::allow_tools`].
    pub permission_hint: Option<String>,
}

impl Plan {
    /// Adds the step that removes entries from a file; `what` names the entries.
    pub(crate) fn remove_entries(
        &mut self,
        path: &Path,
        entries: &dyn files::Entries,
        what: &str,
    ) -> Result<(), InstallError> {
        let out = files::remove_entries(path, entries)?;
        if let Some(change) = out.change {
            let done = match out.restoration {
                Restoration::AsBefore => "restore the file as it was before nexus".to_owned(),
                Restoration::Restored => "restore the entries that nexus replaced".to_owned(),
                Restoration::Stripped => format!("remove {what} of nexus"),
            };
            self.steps.push(change.step(done, format!("remove {what} of nexus")));
        }
        if let Some(backup) = out.kept_backup {
            let path = path.display();
            let backup = backup.display();
            self.notes.push(format!(
                "cannot restore the entries that nexus replaced in {path}: copy them from {backup} \
                 if you need them"
            ));
        }
        Ok(())
    }
}

/// One change, as the user sees it.
#[derive(Debug)]
pub struct Step {
    /// The file, or the folder with the files, that changes.
    pub path: PathBuf,
    /// The description, in the imperative.
    pub what: String,
    /// The instructions for the user if the file is read-only.
    pub manual_fix: String,
    changes: Vec<files::Change>,
    /// Folders to remove if they are empty afterwards, innermost first.
    emptied: Vec<PathBuf>,
}

impl Step {
    /// Applies the step, unless a file is read-only.
    ///
    /// # Errors
    /// If a file cannot be written, or has changed since the plan was made.
    pub fn apply(&self) -> Result<Outcome, InstallError> {
        if self.is_read_only() {
            return Ok(Outcome::ReadOnly);
        }
        for change in &self.changes {
            if change.apply()? == Outcome::ReadOnly {
                return Ok(Outcome::ReadOnly);
            }
        }
        for folder in &self.emptied {
            // Any remaining content belongs to the user.
            std::fs::remove_dir(folder).ok();
        }
        Ok(Outcome::Done)
    }

    /// Adds a change that is applied only if the earlier ones were.
    pub(crate) fn followed_by(mut self, change: Option<files::Change>) -> Self {
        self.changes.extend(change);
        self
    }

    /// Returns whether a file is marked as read-only.
    pub fn is_read_only(&self) -> bool {
        self.changes.iter().any(files::Change::is_read_only)
    }
}

impl std::fmt::Display for Step {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}: {}", self.path.display(), self.what)
    }
}

/// A failure to make or apply a plan.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// There is no home folder to install into.
    #[error("home folder {} does not exist; set {} to your home folder", .0.display(),
        nexus_rt::platform::HOME_VARIABLE)]
    Home(PathBuf),
    /// A file cannot be parsed or edited, and is left unchanged.
    #[error("{}{}: {what}, so nothing was changed; {fix} and try again",
        path.display(), place(*at))]
    Broken {
        /// The file.
        path: PathBuf,
        /// The line and the column, if they are known.
        at: Option<(usize, usize)>,
        /// The problem.
        what: String,
        /// The fix.
        fix: String,
    },
    /// A folder that nexus needs exists already and is not ours.
    #[error("{} already exists and was not created by nexus; rename it and try again",
        .0.display())]
    Taken(PathBuf),
    /// A file cannot be read.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A file cannot be written.
    #[error("cannot write {}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// Another program wrote the file after the plan was made.
    #[error("another program has just changed {}; try again", .0.display())]
    Changed(PathBuf),
}

fn place(at: Option<(usize, usize)>) -> String {
    at.map_or_else(String::new, |(line, column)| format!(":{line}:{column}"))
}

/// Plans the installation for the agent whose configuration is in `folder`.
///
/// # Errors
/// If a file that has to change cannot be read or parsed.
pub fn install(client: VendorRef, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
    check_home(&setup.home)?;
    let mut plan = client.installer().install(folder, setup)?;
    leftovers::remove_instructions(&mut plan, client, folder)?;
    Ok(plan)
}

/// Plans the removal of everything that [`install`] added.
///
/// # Errors
/// If a file that has to change cannot be read or parsed.
pub fn uninstall(client: VendorRef, folder: &Path, home: &Path) -> Result<Plan, InstallError> {
    check_home(home)?;
    let mut plan = client.installer().uninstall(folder, home)?;
    leftovers::restore_instructions(&mut plan, client, folder)?;
    Ok(plan)
}

/// Returns whether any configuration folder of an agent has something that [`install`] added.
#[must_use]
pub fn is_connected(client: VendorRef, home: &Path) -> bool {
    let default = uninstall(client, &client.default_home(home), home);
    default.is_ok_and(|plan| !plan.steps.is_empty()) || !known_folders(client, home).is_empty()
}

/// Returns whether a binary is `nexus-client`.
fn is_client_binary(program: &Path) -> bool {
    program.file_stem().is_some_and(|name| name == CLIENT_BINARY)
}

fn check_home(home: &Path) -> Result<(), InstallError> {
    if home.is_dir() { Ok(()) } else { Err(InstallError::Home(home.to_owned())) }
}

/// Returns the path by which agents should start the running binary, and whether the binary or its
/// npm launcher is on the `PATH`.
///
/// An entry on the `PATH` survives upgrades; the file behind it may have a version in its name.
pub fn program(running: &Path, search_path: &OsStr) -> (PathBuf, bool) {
    let Ok(real) = running.canonicalize() else { return (running.to_owned(), false) };
    let entries: Vec<(PathBuf, PathBuf)> = std::env::split_paths(search_path)
        .filter(|folder| folder.is_absolute())
        .filter_map(|folder| Some(folder.join(running.file_name()?)))
        .filter_map(|named| named.canonicalize().ok().map(|target| (named, target)))
        .collect();
    if let Some((named, _)) = entries.iter().find(|(_, target)| *target == real) {
        return (named.clone(), true);
    }
    // Agents start the binary itself, because the launcher would start Node.js for every hook.
    (running.to_owned(), entries.iter().any(|(_, target)| is_npm_launcher(target, &real)))
}

/// Returns whether `script` is `node_modules/PACKAGE/bin/*.js`, and `binary` is in the same
/// `node_modules`. A copy in the cache of npx does not count, because it is temporary.
fn is_npm_launcher(script: &Path, binary: &Path) -> bool {
    let modules = script.ancestors().nth(3).filter(|folder| folder.ends_with("node_modules"));
    script.extension().is_some_and(|extension| extension == "js")
        && script.iter().all(|part| part != "_npx")
        && modules.is_some_and(|folder| binary.starts_with(folder))
}

/// Quotes a word for a shell.
pub fn quoted(word: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-+:@%".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests;
