//! The only place that starts git. git never prompts, and has a timeout. It connects, signs and
//! runs hooks only for the owner of an added repository; see `trust`.
//!
//! An agent can write a repository's config, attributes and hooks, so git must not run a command
//! that comes from there. [`Checkout::git`] gives git a private copy of the config that has only
//! known harmless settings; see [`Config`]. A submodule has a config of its own, so callers avoid
//! commands that start git inside one: `status`, `diff` without `--ignore-submodules=dirty`, and
//! `add`, which [`snapshot`] replaces.
//!
//! [`foreground`] is the exception: it runs git for a command that the user has typed.

mod capture;
mod causes;
mod checkout;
mod config;
mod diff;
pub mod files;
pub mod foreground;
pub mod index;
pub mod preserve;
mod secrets;
pub mod snapshot;
mod stream;
mod trust;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use capture::{GitOutput, capture};
pub use checkout::{Checkout, top_folder};
pub use config::Config;
pub use stream::{STREAM_TIMEOUT, copy_output};
use tempfile::TempDir;
pub use version::version;

/// Timeout for one git command. Packing a long history takes minutes.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The oldest supported git. Older ones ignore `GIT_CONFIG_GLOBAL`.
const VERSION_MIN: (u32, u32) = (2, 32);
/// The number of file names that a message lists; the others are counted.
const NAMES_MAX: usize = 10;

/// Lists the ignored files. A folder that is ignored as a whole is listed once.
pub const IGNORED: [&str; 6] =
    ["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"];

/// Settings that win over those of the user and of the repository.
const SETTINGS: [&str; 14] = [
    "core.hooksPath=/dev/null",
    // Before git 2.36, `false` would be the name of a command.
    "core.fsmonitor=",
    "core.untrackedCache=false",
    // Otherwise part of a copied index would be written beside the original.
    "core.splitIndex=false",
    "core.askPass=",
    "credential.helper=",
    "commit.gpgSign=false",
    "safe.bareRepository=explicit",
    "gc.auto=0",
    "maintenance.auto=false",
    "submodule.recurse=false",
    "advice.detachedHead=false",
    "color.ui=false",
    // Rename detection would hide the old path of a renamed file.
    "diff.renames=false",
];

/// The parent of git's private files, if not the system's temporary folder.
static SCRATCH_FOLDER: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Variables that would point git to another repository, or make it run other programs.
const REMOVED_VARIABLES: [&str; 19] = [
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_ASKPASS",
    "GIT_ATTR_SOURCE",
    "GIT_COMMON_DIR",
    "GIT_CONFIG",
    "GIT_CONFIG_COUNT",
    "GIT_CONFIG_PARAMETERS",
    "GIT_DIFF_OPTS",
    "GIT_DIR",
    "GIT_EXTERNAL_DIFF",
    "GIT_GRAFT_FILE",
    "GIT_INDEX_FILE",
    "GIT_NAMESPACE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_PREFIX",
    "GIT_REPLACE_REF_BASE",
    "GIT_SHALLOW_FILE",
    "GIT_WORK_TREE",
    "SSH_ASKPASS",
];

/// Variables that git always gets. Author and date are fixed, so that the same files always give
/// the same commit.
const ENVIRONMENT: [(&str, &str); 15] = [
    ("GIT_TERMINAL_PROMPT", "0"),
    ("GIT_OPTIONAL_LOCKS", "0"),
    ("GIT_NO_REPLACE_OBJECTS", "1"),
    // Objects or large files that are missing are never fetched.
    ("GIT_NO_LAZY_FETCH", "1"),
    ("GIT_ALLOW_PROTOCOL", "none"),
    ("GIT_LFS_SKIP_SMUDGE", "1"),
    ("GIT_AUTHOR_NAME", "nexus"),
    ("GIT_AUTHOR_EMAIL", "nexus@localhost"),
    ("GIT_AUTHOR_DATE", "1000000000 +0000"),
    ("GIT_COMMITTER_NAME", "nexus"),
    ("GIT_COMMITTER_EMAIL", "nexus@localhost"),
    ("GIT_COMMITTER_DATE", "1000000000 +0000"),
    // A filter such as `python -m NAME` would import NAME from the repository.
    ("PYTHONSAFEPATH", "1"),
    ("LC_ALL", "C"),
    ("LANGUAGE", "C"),
];

/// A failure of a git operation.
#[derive(Debug, thiserror::Error)]
pub enum GitError {
    /// git is not installed.
    #[error("git is not installed on the machine that needs it: install git there")]
    Missing,
    /// The installed git is too old.
    #[error("{0} is too old: install git {major}.{minor} or newer",
        major = VERSION_MIN.0, minor = VERSION_MIN.1)]
    TooOld(String),
    /// nexus does not work in this repository.
    #[error("cannot use the git repository at {}: {why}", folder.display())]
    Refused {
        /// The folder.
        folder: PathBuf,
        /// The reason, and how to fix it.
        why: String,
    },
    /// macOS denies this process access to a folder.
    #[error(
        "macOS denies nexus access to {}: allow it in System Settings > Privacy & Security > Files \
         and Folders, or move the clone to a folder such as ~/src and run `nexus repo add` there",
        .0.display()
    )]
    Protected(PathBuf),
    /// A file needs a filter that only the repository's own config defines.
    #[error(
        "a file needs the git filter {0:?}, and nexus runs no command from a repository's own \
         config: if you trust the filter, move its settings to `git config --global`"
    )]
    Filter(String),
    /// A file could not be read, written or moved.
    #[error("cannot read or write {}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The command timed out.
    #[error("`git {command}` timed out after {} s", limit.as_secs())]
    TimedOut {
        /// The git subcommand.
        command: String,
        /// The timeout.
        limit: Duration,
    },
    /// The command exited with an error.
    #[error("`git {command}` failed: {stderr}")]
    Failed {
        /// The git subcommand.
        command: String,
        /// The command's standard error.
        stderr: String,
    },
    /// An id, a pack or a file is invalid or over a limit.
    #[error("{0}")]
    Rejected(String),
    /// A stream of data broke, or its command was cancelled.
    #[error("the transfer was interrupted")]
    Interrupted(#[source] io::Error),
    /// git could not be started, or its output could not be read.
    #[error("cannot run git")]
    Run(#[source] io::Error),
}

/// Runs git commands in a folder, with fixed settings and environment.
#[derive(Debug, Clone)]
pub struct Git {
    folder: PathBuf,
    environment: Vec<(String, OsString)>,
    settings: Vec<(String, String)>,
    /// Filters that are defined but must not run.
    blocked_filters: BTreeSet<String>,
    /// Private folders that the environment refers to.
    scratch: Vec<Arc<TempDir>>,
    /// The names from [`SETTINGS`] and [`ENVIRONMENT`] that do not apply.
    inherited: Vec<&'static str>,
    timeout: Duration,
}

/// The files of an index or a tree.
pub type Entries = BTreeMap<PathBuf, Entry>;

/// An entry of an index or a tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The file mode, in octal.
    pub mode: String,
    /// The id of the blob or commit.
    pub id: String,
}

impl Entry {
    /// Returns whether the entry is a commit of another repository.
    pub fn is_gitlink(&self) -> bool {
        self.mode == "160000"
    }
}

/// Keeps git's private files in this folder, and deletes those of an earlier process.
///
/// Sandboxed agents can write to the system's temporary folder, which is the default.
pub fn set_git_scratch_folder(folder: &Path) {
    // It does not exist at the first start.
    fs::remove_dir_all(folder).ok();
    *nexus_rt::lock(&SCRATCH_FOLDER) = std::path::absolute(folder).ok();
}

impl Git {
    /// Returns a git that reads the config of the repository that it finds.
    ///
    /// Use it only in a git directory that nexus has created, or for commands that read and write
    /// no file of the work tree.
    pub fn unconfined(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            environment: Vec::new(),
            settings: Vec::new(),
            blocked_filters: BTreeSet::new(),
            scratch: Vec::new(),
            inherited: Vec::new(),
            timeout: TIMEOUT,
        }
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: impl Into<String>, value: impl Into<OsString>) -> Self {
        self.environment.push((name.into(), value.into()));
        self
    }

    /// Overrides a setting.
    pub fn set(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.settings.push((name.into(), value.into()));
        self
    }

    /// Uses another folder as the work tree.
    pub fn in_work_tree(mut self, folder: &Path) -> Self {
        folder.clone_into(&mut self.folder);
        self.env("GIT_WORK_TREE", folder)
    }

    /// Uses a private index, which is empty or a copy of `original`. Also returns its path.
    ///
    /// # Errors
    /// If the file system refuses.
    pub fn with_index(&self, original: Option<&Path>) -> Result<(Self, PathBuf), GitError> {
        let folder = scratch_folder()?;
        let index = folder.path().join("index");
        if let Some(original) = original {
            copy_with_time(original, &index).map_err(at(original))?;
        }
        let mut git = self.clone().env("GIT_INDEX_FILE", &index);
        git.scratch.push(Arc::new(folder));
        Ok((git, index))
    }

    /// Reads files that need a blocked filter as they are, instead of failing.
    ///
    /// The result must never be committed or checked out: the filter may encrypt.
    pub fn skipping_blocked_filters(self) -> Self {
        let names = self.blocked_filters.clone();
        names.iter().fold(self, |git, name| git.set(format!("filter.{name}.required"), "false"))
    }

    /// Returns the filter of each of these paths that has one.
    ///
    /// # Errors
    /// If git fails.
    pub fn filters_of<'a>(
        &self,
        paths: impl IntoIterator<Item = &'a PathBuf>,
    ) -> Result<Vec<(PathBuf, String)>, GitError> {
        let list =
            self.run_with_input(&["check-attr", "-z", "--stdin", "filter"], &joined(paths))?;
        let fields: Vec<_> = list.split(|byte| *byte == 0).collect();
        let filter = |fields: &[&[u8]]| match fields {
            [path, _, name] if !matches!(*name, b"unspecified" | b"unset" | b"set") => {
                Some((OsStr::from_bytes(path).into(), String::from_utf8_lossy(name).into_owned()))
            }
            _ => None,
        };
        Ok(fields.chunks(3).filter_map(filter).collect())
    }

    /// Returns the filters that are defined but must not run.
    pub fn blocked_filters(&self) -> &BTreeSet<String> {
        &self.blocked_filters
    }

    /// Runs a command that prints paths, each followed by a zero byte.
    ///
    /// # Errors
    /// If git fails.
    pub fn paths(&self, arguments: &[&str]) -> Result<BTreeSet<PathBuf>, GitError> {
        Ok(records(&self.run(arguments)?).map(|name| OsStr::from_bytes(name).into()).collect())
    }

    /// Returns the files of a tree or a commit.
    ///
    /// # Errors
    /// If git fails.
    pub fn tree(&self, tree: &str) -> Result<Entries, GitError> {
        Ok(entries(&self.run(&["ls-tree", "-r", "-z", "--full-tree", tree])?, 2))
    }

    /// Returns the files of the index.
    ///
    /// # Errors
    /// If git fails.
    pub fn index(&self) -> Result<Entries, GitError> {
        Ok(entries(&self.run(&["ls-files", "-z", "--stage"])?, 1))
    }

    /// Returns the paths at which the index has other repositories.
    ///
    /// # Errors
    /// If git fails.
    pub fn gitlinks(&self) -> Result<BTreeSet<PathBuf>, GitError> {
        let links = self.index()?.into_iter().filter(|(_, entry)| entry.is_gitlink());
        Ok(links.map(|(path, _)| path).collect())
    }

    /// Returns the trimmed output of a command that has to succeed.
    ///
    /// # Errors
    /// If git fails.
    pub fn text(&self, arguments: &[&str]) -> Result<String, GitError> {
        Ok(String::from_utf8_lossy(&self.run(arguments)?).trim_end().to_owned())
    }

    /// Returns the output of a command that has to succeed.
    ///
    /// # Errors
    /// If git fails.
    pub fn run(&self, arguments: &[&str]) -> Result<Vec<u8>, GitError> {
        self.run_with_input(arguments, &[])
    }

    /// Like [`Self::run`], with this standard input.
    ///
    /// # Errors
    /// If git fails.
    pub fn run_with_input(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, GitError> {
        let result = self.try_run(arguments, input, u64::MAX)?;
        if result.code == Some(0) {
            return Ok(result.output);
        }
        Err(self.failure(arguments.first().copied().unwrap_or_default(), result.errors))
    }

    fn failure(&self, command: &str, stderr: String) -> GitError {
        let is_named = |name: &&String| {
            stderr.contains(&format!("clean filter '{name}' failed"))
                || stderr.contains(&format!("smudge filter {name} failed"))
        };
        match self.blocked_filters.iter().find(is_named) {
            Some(name) => GitError::Filter(name.clone()),
            None => GitError::Failed { command: command.to_owned(), stderr },
        }
    }

    /// Returns the output without its final newline; `None` if git exits with an error, which for a
    /// query means "no".
    ///
    /// # Errors
    /// If git cannot be run, or times out.
    pub fn line(&self, arguments: &[&str]) -> Result<Option<String>, GitError> {
        let result = self.try_run(arguments, &[], u64::MAX)?;
        let line =
            if result.code == Some(0) { String::from_utf8(result.output).ok() } else { None };
        Ok(line.map(|line| line.strip_suffix('\n').unwrap_or(&line).to_owned()))
    }

    /// Returns up to `bytes_max` bytes of output, and the exit code, which may be nonzero.
    ///
    /// # Errors
    /// If git cannot be run, or times out.
    pub fn try_run(
        &self,
        arguments: &[&str],
        input: &[u8],
        bytes_max: u64,
    ) -> Result<GitOutput, GitError> {
        version()?;
        self.start(arguments, input, bytes_max)
    }

    fn start(
        &self,
        arguments: &[&str],
        input: &[u8],
        bytes_max: u64,
    ) -> Result<GitOutput, GitError> {
        let child = self.spawn(arguments)?;
        let result = capture(child, input, bytes_max, self.timeout).map_err(GitError::Run)?;
        result.ok_or_else(|| GitError::TimedOut {
            command: arguments.first().copied().unwrap_or_default().to_owned(),
            limit: self.timeout,
        })
    }

    fn spawn(&self, arguments: &[&str]) -> Result<Child, GitError> {
        self.command(arguments).spawn().map_err(|error| {
            // A missing working directory causes the same error.
            let is_missing = error.kind() == ErrorKind::NotFound && self.folder.is_dir();
            if is_missing { GitError::Missing } else { GitError::Run(error) }
        })
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("git");
        command.current_dir(&self.folder).arg("--no-pager");
        let applies =
            |text: &str| !self.inherited.iter().any(|name| text.split('=').next() == Some(*name));
        for setting in SETTINGS.into_iter().filter(|setting| applies(setting)) {
            command.args(["-c", setting]);
        }
        for name in REMOVED_VARIABLES {
            command.env_remove(name);
        }
        // Unlike `-c`, these variables allow any character in a name.
        command.env("GIT_CONFIG_COUNT", self.settings.len().to_string());
        for (number, (name, value)) in self.settings.iter().enumerate() {
            command.env(format!("GIT_CONFIG_KEY_{number}"), name);
            command.env(format!("GIT_CONFIG_VALUE_{number}"), value);
        }
        // A relative entry of `PATH` would find programs in the repository.
        // Other values stay as they are, because setting `PATH` makes `spawn` fork the process.
        if let Some(path) = std::env::var_os("PATH")
            && std::env::split_paths(&path).any(|folder| folder.is_relative())
        {
            let absolute = std::env::split_paths(&path).filter(|folder| folder.is_absolute());
            let path = std::env::join_paths(absolute).ok().filter(|path| !path.is_empty());
            command.env("PATH", path.unwrap_or_else(|| "/usr/bin:/bin".into()));
        }
        // Other commands may run hooks, which must not get the secrets.
        if let ["fetch" | "push" | "ls-remote" | "credential" | "lfs", ..] = arguments {
            command.envs(nexus_rt::secrets::for_forges());
        }
        let own = self.environment.iter().map(|(name, value)| (name, value));
        let fixed = ENVIRONMENT.into_iter().filter(|(name, _)| applies(name));
        command.envs(fixed).envs(own).args(arguments).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

/// Copies a file together with its modification time; returns false if it does not exist.
///
/// git uses the modification time of an index to decide which files to compare again.
///
/// # Errors
/// If the file system refuses.
pub fn copy_with_time(from: &Path, to: &Path) -> io::Result<bool> {
    let modified = match fs::metadata(from) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        metadata => metadata?.modified()?,
    };
    fs::copy(from, to)?;
    File::options().append(true).open(to)?.set_modified(modified)?;
    Ok(true)
}

/// Quotes a path for a list of alternate object directories.
pub fn quoted(path: &Path) -> String {
    let path = path.to_string_lossy().replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{}\"", path.replace('\n', "\\n"))
}

/// Parses a path from git's output.
fn path(mut output: Vec<u8>) -> PathBuf {
    output.pop_if(|last| *last == b'\n');
    OsString::from_vec(output).into()
}

/// Splits output at its zero bytes.
pub fn records(output: &[u8]) -> impl Iterator<Item = &[u8]> {
    output.split(|byte| *byte == 0).filter(|record| !record.is_empty())
}

/// Encodes paths for `-z --stdin`.
pub fn joined<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> Vec<u8> {
    paths.into_iter().flat_map(|path| [path.as_os_str().as_bytes(), b"\0"].concat()).collect()
}

/// Lists names for a message, and counts those that do not fit; `None` if there are none.
pub fn listed(names: impl IntoIterator<Item = impl AsRef<Path>>) -> Option<String> {
    let printable = |name: &Path| name.to_string_lossy().replace(char::is_control, "?");
    let mut names = names.into_iter();
    let shown: Vec<_> = names.by_ref().take(NAMES_MAX).map(|it| printable(it.as_ref())).collect();
    match names.count() {
        _ if shown.is_empty() => None,
        0 => Some(shown.join(", ")),
        more => Some(format!("{} and {more} more", shown.join(", "))),
    }
}

/// Creates a private folder, which is deleted when it is dropped.
///
/// # Errors
/// If the file system refuses.
pub fn scratch_folder() -> Result<TempDir, GitError> {
    let parent = nexus_rt::lock(&SCRATCH_FOLDER).clone().unwrap_or_else(std::env::temp_dir);
    fs::create_dir_all(&parent).and_then(|()| tempfile::tempdir_in(&parent)).map_err(at(&parent))
}

/// Fails if writing this many bytes would use the reserve of a folder's disk.
///
/// # Errors
/// If the disk is too full.
pub fn check_space(folder: &Path, bytes: u64) -> Result<(), GitError> {
    nexus_rt::disk::check_space(folder, bytes).map_err(at(folder))
}

/// Adds the path to an I/O error.
pub fn at(path: &Path) -> impl FnOnce(io::Error) -> GitError {
    let path = path.to_owned();
    |source| GitError::File { path, source }
}

/// Parses lines of fields, a tab and a path. The mode is the first field.
fn entries(list: &[u8], id_field: usize) -> Entries {
    let entry = |record: &[u8]| {
        let mut parts = record.splitn(2, |byte| *byte == b'\t');
        let fields: Vec<_> = str::from_utf8(parts.next()?).ok()?.split(' ').collect();
        let mode = (*fields.first()?).to_owned();
        let id = (*fields.get(id_field)?).to_owned();
        Some((OsStr::from_bytes(parts.next()?).into(), Entry { mode, id }))
    };
    records(list).filter_map(entry).collect()
}
