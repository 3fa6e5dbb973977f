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
pub(crate) mod duplicates;
pub(crate) mod files;
pub(crate) mod folder;
pub(crate) mod hooks;
pub(crate) mod json;
mod known_folders;
mod leftovers;
mod mcp_json;
pub(crate) mod servers;
pub(crate) mod skill;
pub(crate) mod toml_edit;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use crate::VendorRef;
pub use duplicates::{Duplicate, UserServers, duplicates};
pub use files::Outcome;
use files::Restoration;
pub use hooks::quick_program;
pub use known_folders::{known_folders, remember_folder};
pub use leftovers::{Leftover, leftovers};
pub use mcp_json::McpJson;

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
    /// The description.
    pub text: String,
    /// The fix.
    pub fix: &'static str,
}

/// What is the same for all clients.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The user's home folder.
    pub home: PathBuf,
    /// The program that clients start, see [`program`].
    pub program: PathBuf,
    /// What it needs in its environment to find the node, if that is not where it looks by itself.
    pub environment: BTreeMap<String, String>,
}

/// What is to be done for one client.
#[derive(Debug, Default)]
pub struct Plan {
    /// The changes, in their order. Nothing is left to do if there are none.
    pub steps: Vec<Step>,
    /// What the user should know or do.
    pub notes: Vec<String>,
}

impl Plan {
    /// Adds what takes the entries out of a file, and `what` they are.
    pub(crate) fn remove_entries(
        &mut self,
        path: &Path,
        entries: &dyn files::Entries,
        what: &str,
    ) -> Result<(), InstallError> {
        let out = files::remove_entries(path, entries)?;
        if let Some(change) = out.change {
            let done = match out.restoration {
                Restoration::AsBefore => "gets back what it was before nexus".to_owned(),
                Restoration::Restored => "gets back what nexus had taken out of it".to_owned(),
                Restoration::Stripped => format!("loses {what} of nexus"),
            };
            self.steps.push(change.step(done, format!("take out {what} of nexus")));
        }
        if let Some(copy) = out.kept_copy {
            let (path, copy) = (path.display(), copy.display());
            self.notes.push(format!(
                "{path} has changed since nexus came; what nexus had taken out of it is still in \
                 {copy}"
            ));
        }
        Ok(())
    }
}

/// One change that a user would call one.
#[derive(Debug)]
pub struct Step {
    /// The file, or the folder with the files, that changes.
    pub path: PathBuf,
    /// What happens to it, in words that follow its path.
    pub what: String,
    /// What the user has to do if it is read-only.
    pub by_hand: String,
    changes: Vec<files::Change>,
    /// Folders that go if nothing is left in them, the innermost first.
    emptied: Vec<PathBuf>,
}

impl Step {
    /// Does it, unless the files are read-only.
    ///
    /// # Errors
    /// When a file cannot be written, or was changed since the plan was made.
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
            // What is still in it belongs to the user.
            std::fs::remove_dir(folder).ok();
        }
        Ok(Outcome::Done)
    }

    /// Returns whether a file is marked as read-only.
    pub fn is_read_only(&self) -> bool {
        self.changes.iter().any(files::Change::is_read_only)
    }
}

/// Why a plan cannot be made or followed.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// There is no home folder to install into.
    #[error("home folder {} does not exist; set HOME to yours", .0.display())]
    Home(PathBuf),
    /// A file cannot be understood or edited, so it is left alone.
    #[error("{}{}: {what}; {cure} and run this again, nothing was changed",
        path.display(), place(*at))]
    Broken {
        /// The file.
        path: PathBuf,
        /// The line and the column, if they are known.
        at: Option<(usize, usize)>,
        /// What is wrong.
        what: String,
        /// What its user has to do.
        cure: String,
    },
    /// The place for a folder of ours is taken.
    #[error("{} is there already and does not come from nexus; rename it and run this again",
        .0.display())]
    Taken(PathBuf),
    /// A file cannot be read.
    #[error("{} cannot be read", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// A file cannot be written.
    #[error("{} cannot be written", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// Somebody else wrote the file at the same time.
    #[error("{} was changed by another program just now; run this again", .0.display())]
    Changed(PathBuf),
}

fn place(at: Option<(usize, usize)>) -> String {
    at.map_or_else(String::new, |(line, column)| format!(":{line}:{column}"))
}

/// Works out what connects a client, whose configuration is in that folder, with the node.
///
/// # Errors
/// When a file that has to be changed cannot be read or understood.
pub fn install(client: VendorRef, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
    check_home(&setup.home)?;
    let mut plan = client.installer().install(folder, setup)?;
    leftovers::remove_instructions(&mut plan, client, folder)?;
    Ok(plan)
}

/// Works out how to take away again what [`install`] gave.
///
/// # Errors
/// When a file that has to be changed cannot be read or understood.
pub fn uninstall(client: VendorRef, folder: &Path, home: &Path) -> Result<Plan, InstallError> {
    check_home(home)?;
    let mut plan = client.installer().uninstall(folder, home)?;
    leftovers::restore_instructions(&mut plan, client, folder)?;
    Ok(plan)
}

fn check_home(home: &Path) -> Result<(), InstallError> {
    if home.is_dir() { Ok(()) } else { Err(InstallError::Home(home.to_owned())) }
}

/// Returns how clients are to name the running program, and whether it is on the search path.
///
/// What is on the path is replaced by an upgrade, while the file behind it may have the version in
/// its name.
pub fn program(running: &Path, search_path: &OsStr) -> (PathBuf, bool) {
    let real = running.canonicalize().ok();
    let on_path = std::env::split_paths(search_path)
        .filter(|folder| folder.is_absolute())
        .filter_map(|folder| Some(folder.join(running.file_name()?)))
        .find(|named| real.is_some() && named.canonicalize().ok() == real);
    match on_path {
        Some(named) => (named, true),
        None => (running.to_owned(), false),
    }
}

/// Returns a word as a shell reads it back.
fn quoted(word: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-+:@%".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests;
