//! What `nexus install` gives a client, and `nexus uninstall` takes away again.
//!
//! A conversation gets the tools from an MCP server, and its news from hooks, which also tell the
//! node what it does; a skill says how to use all that. Each client has its own file here; how the
//! files of its user are changed is in `files`.
//!
//! First everything is read and worked out, then written: a [`Plan`] that cannot be made whole
//! changes nothing, and showing it is the same as doing it, up to the last step. What is installed
//! names the program by a path that outlives an upgrade, and its text stays the same from version
//! to version, because Codex asks its user again about every hook that changed.

mod claude;
mod codex;
mod command_line;
mod cursor;
mod doubled;
mod files;
mod folder;
mod hooks;
mod json;
mod leftovers;
mod places;
mod servers;
mod skill;
mod tables;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

pub use doubled::Doubled;
use files::Becomes;
pub use files::Outcome;
pub use hooks::quick_program;
pub use leftovers::{Leftover, leftovers};

/// A program whose conversations can use nexus.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    /// Claude Code.
    Claude,
    /// Codex.
    Codex,
    /// Cursor.
    Cursor,
}

impl Client {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Claude, Self::Codex, Self::Cursor];

    /// Returns the word for it on the command line, which is the name of its program too.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Claude => "claude",
            Self::Codex => "codex",
            Self::Cursor => "cursor",
        }
    }

    /// Returns its name.
    pub fn title(self) -> &'static str {
        match self {
            Self::Claude => "Claude Code",
            Self::Codex => "Codex",
            Self::Cursor => "Cursor",
        }
    }

    /// Returns its configuration folder, if its user did not choose another.
    pub fn folder(self, home: &Path) -> PathBuf {
        home.join(format!(".{}", self.as_str()))
    }

    /// Returns whether it has been used here or can be started.
    pub fn is_there(self, home: &Path, search_path: &OsStr) -> bool {
        self.folder(home).is_dir()
            || std::env::split_paths(search_path).any(|on| on.join(self.as_str()).is_file())
    }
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
    fn take_out(
        &mut self,
        path: &Path,
        entries: &dyn files::Entries,
        what: &str,
    ) -> Result<(), InstallError> {
        let out = files::take_out(path, entries)?;
        if let Some(change) = out.change {
            let done = match out.becomes {
                Becomes::AsBefore => "gets back what it was before nexus".to_owned(),
                Becomes::Restored => "gets back what nexus had taken out of it".to_owned(),
                Becomes::Bare => format!("loses {what} of nexus"),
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
pub fn install(client: Client, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
    check_home(&setup.home)?;
    let mut plan = match client {
        Client::Claude => claude::install(folder, setup),
        Client::Codex => codex::install(folder, setup),
        Client::Cursor => cursor::install(folder, setup),
    }?;
    leftovers::remove_instructions(&mut plan, client, folder)?;
    Ok(plan)
}

/// Works out how to take away again what [`install`] gave.
///
/// # Errors
/// When a file that has to be changed cannot be read or understood.
pub fn uninstall(client: Client, folder: &Path, home: &Path) -> Result<Plan, InstallError> {
    check_home(home)?;
    let mut plan = match client {
        Client::Claude => claude::uninstall(folder, home),
        Client::Codex => codex::uninstall(folder),
        Client::Cursor => cursor::uninstall(folder),
    }?;
    leftovers::restore_instructions(&mut plan, client, folder)?;
    Ok(plan)
}

/// Returns the folders of a client that were connected without being the usual one.
pub fn noted(client: Client, home: &Path) -> Vec<PathBuf> {
    places::noted(client, home)
}

/// Notes that the client whose configuration is in that folder is connected, or is not any more.
///
/// # Errors
/// When the note cannot be written.
pub fn note(
    client: Client,
    folder: &Path,
    home: &Path,
    is_connected: bool,
) -> Result<Outcome, InstallError> {
    places::note(client, folder, home, is_connected)
}

/// Returns the servers by which conversations in a project have the tools of nexus twice.
///
/// # Errors
/// When the user's own settings cannot be read or understood.
pub fn doubled(
    client: Client,
    folder: &Path,
    setup: &Setup,
    project: &Path,
) -> Result<Vec<Doubled>, InstallError> {
    doubled::all(client, folder, setup, project)
}

/// Returns how many of our hooks Codex does not run yet, because its user has not trusted them.
///
/// # Errors
/// When a file cannot be read or understood.
pub fn untrusted(codex: &Path) -> Result<usize, InstallError> {
    codex::untrusted(codex)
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
