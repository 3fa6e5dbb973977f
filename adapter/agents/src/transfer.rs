//! Moves a session and the files of its folder to another machine.
//!
//! [`pack`] writes both into one archive, and changes nothing that it reads. [`place()`] puts an
//! archive where the agent finds it. Uncommitted changes arrive as uncommitted changes. The caller
//! transports the archive. To send only the missing commits:
//!
//! 1. [`offer`] describes the folder on the source machine,
//! 2. [`Offer::destination`] and [`known_commits`] find what the target has already,
//! 3. [`pack`] leaves that out.
//!
//! Everything here blocks on files and on git. Changed files are copied byte for byte; unchanged
//! ones look as git checks them out on the target.
//!
//! # Rationale (decision 131)
//!
//! The target needs the history and uncommitted files. The archive is a tar with a manifest, the
//! session's files, and a git bundle whose commit has `HEAD` and the index as parents, like a
//! stash. That commit is made in a separate git directory, so the user's refs, index and hooks are
//! untouched, and the target prepares everything beside its destination before it moves anything.

mod archive;
mod destinations;
mod left_behind;
mod new_folder;
mod place;
mod repository;
mod session;
mod shadow;
mod snapshot;
mod state;
mod swap;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;
use nexus_git::GitError;
use nexus_vendors::Homes;
use nexus_vendors::transfer::{Transfer, TransferError};
use repository::Repository;
use serde::{Deserialize, Serialize};
pub(crate) use session::Part;
use state::State;

use crate::sessions::Sessions;

/// The format of archives. Machines with one state version must agree on it.
const FORMAT: u32 = 2;
/// Prefix of temporary folders.
const SCRATCH_PREFIX: &str = ".nexus-parcel-";

/// Returns the temporary path of an arriving file, by its name.
pub(crate) type StagedPath<'a> = &'a dyn Fn(&str) -> PathBuf;

/// A description of a folder, for the machine that may receive it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The folder whose files are transferred: the repository root, if there is one.
    pub root: PathBuf,
    /// The user's home.
    pub home: PathBuf,
    /// True for a git repository.
    pub is_repository: bool,
    /// The checked-out branch; `None` for a detached HEAD.
    pub branch: Option<String>,
    /// The checked-out commit; `None` before the first commit.
    pub commit: Option<String>,
    /// Up to 200 of the newest commits, starting with HEAD.
    pub commits: Vec<String>,
}

/// The table of contents of a session archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    /// The session's agent.
    pub agent: AgentKind,
    /// The session's id, which stays the same.
    pub session: String,
    /// The session's title.
    pub title: String,
    /// The working directory on the source machine.
    pub folder: PathBuf,
    /// The folder whose files are transferred: the repository root, if there is one.
    pub root: PathBuf,
    /// The user's home on the source machine.
    pub home: PathBuf,
    /// The branch that was checked out.
    pub branch: Option<String>,
    /// The commit that was checked out.
    pub commit: Option<String>,
    /// Short notes on the files that stay behind.
    pub left_out: Vec<String>,
    /// The state of the folder; `None` if only the session moves.
    state: Option<State>,
    /// The other files of the archive, with their sizes.
    files: BTreeMap<String, u64>,
}

/// The result of placing an archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placed {
    /// The session's agent.
    pub agent: AgentKind,
    /// The session's id.
    pub session: String,
    /// The working directory in which to resume.
    pub folder: PathBuf,
    /// The folder that received the files: `folder`, or an ancestor of it.
    pub root: PathBuf,
    /// The session's file.
    pub file: PathBuf,
    /// The folder with copies of local session files that had diverged.
    pub set_aside: Option<PathBuf>,
    /// Changes to the folder that its user should know of, and where replaced content is kept.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Short notes on the content that stayed on the source machine.
    #[serde(default)]
    pub left_out: Vec<String>,
}

/// A failed move. Nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    /// The vendor does not support transfers.
    #[error("sessions of {0} cannot be moved: only those of {able} can",
        able = nexus_vendors::names_with(|vendor| vendor.transfer().is_some(), " and "))]
    Agent(AgentKind),
    /// The session does not exist.
    #[error("{agent} has no session {id:?} on the source machine: list them with `nexus sessions`")]
    Session {
        /// The agent.
        agent: AgentKind,
        /// The session's id.
        id: String,
    },
    /// A symbolic link leads the session's file out of the agent's folder.
    #[error(
        "the symbolic link {} points outside {}: replace it with the actual files",
        link.display(),
        home.display()
    )]
    Link {
        /// The link.
        link: PathBuf,
        /// The agent's folder.
        home: PathBuf,
    },
    /// The archive is damaged, or the vendor refuses the move.
    #[error(transparent)]
    Transfer(#[from] TransferError),
    /// The archive has a newer format.
    #[error(
        "the session archive has format {0}, but this version of nexus reads format {FORMAT}: \
         upgrade nexus"
    )]
    Newer(u32),
    /// The folder on this machine cannot take the files.
    #[error("{} {why}, or choose another folder", folder.display())]
    Folder {
        /// The folder.
        folder: PathBuf,
        /// The problem and its fix.
        why: String,
    },
    /// git cannot pack the session's folder.
    #[error(
        "cannot pack the session's files, so it was not moved (in a partial clone, fetch the \
         missing objects first)"
    )]
    Unpackable(#[source] GitError),
    /// git failed.
    #[error(transparent)]
    Git(#[from] GitError),
    /// A file could not be read or written.
    #[error("cannot read or write {}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// Describes a folder and its commits.
///
/// # Errors
/// If git fails. Without git, a folder counts as no repository.
pub fn offer(homes: &Homes, folder: &Path) -> Result<Offer, MoveError> {
    let repository = match Repository::find(folder) {
        Err(GitError::Missing) => None,
        // The folder is missing, so only the session is transferred.
        Err(_) if !folder.is_dir() => None,
        found => found?,
    };
    Ok(Offer {
        root: repository.as_ref().map_or(folder, |repository| &repository.checkout.root).to_owned(),
        home: place::real(&homes.user),
        is_repository: repository.is_some(),
        commits: repository.as_ref().map_or(Ok(Vec::new()), Repository::commits)?,
        commit: repository.as_ref().and_then(|repository| repository.commit.clone()),
        branch: repository.and_then(|repository| repository.branch),
    })
}

impl Offer {
    /// Returns the default target folder on this machine.
    #[must_use]
    pub fn destination(&self, homes: &Homes) -> PathBuf {
        place::destination(&self.root, &self.home, &homes.user)
    }
}

/// Returns those of the commits that this folder has, with their complete history.
#[must_use]
pub fn known_commits(folder: &Path, commits: &[String]) -> Vec<String> {
    // Without an answer the whole history is sent, which is only slower.
    let repository = place::repository_at(folder).ok().flatten();
    repository.and_then(|repository| repository.known(commits).ok()).unwrap_or_default()
}

/// Writes a session and the files of its folder into a new archive that only its owner can read.
///
/// `known` are commits that the other machine has; their history is left out. If the folder is no
/// project, such as the home, only the session is packed, and [`Manifest::left_out`] says why.
///
/// # Errors
/// If there is no such session, git fails, or a file cannot be read or written.
pub fn pack(
    sessions: &Sessions,
    agent: AgentKind,
    id: &str,
    known: &[String],
    to: &Path,
) -> Result<Manifest, MoveError> {
    let homes = sessions.homes();
    let (origin, parts) = session::find(sessions, agent, id)?;
    let beside = to.parent().filter(|folder| !folder.as_os_str().is_empty());
    let scratch = scratch(beside.unwrap_or(Path::new(".")))?;
    let folder = origin.folder.unwrap_or_else(|| homes.user.clone());
    let mut manifest = Manifest {
        format: FORMAT,
        agent,
        session: id.to_owned(),
        title: origin.session.title,
        root: folder.clone(),
        folder,
        home: place::real(&homes.user),
        branch: None,
        commit: None,
        left_out: Vec::new(),
        state: None,
        files: BTreeMap::new(),
    };
    let bundle = state::pack(&mut manifest, known, scratch.path())?;
    archive::write(&mut manifest, &parts, bundle.as_deref(), scratch.path(), to)?;
    Ok(manifest)
}

impl Manifest {
    /// Reads the manifest of an archive.
    ///
    /// # Errors
    /// If the archive is damaged, or has a newer format.
    pub fn read(archive: &Path) -> Result<Self, MoveError> {
        archive::manifest(archive)
    }

    /// Returns the sessions that the session was forked from, whose files travel with it.
    #[must_use]
    pub fn parents(&self) -> BTreeSet<String> {
        parents(self.agent, &self.session, self.files.keys())
    }

    /// Returns the vendor's names for the session's files, sorted.
    fn session_files(&self) -> impl Iterator<Item = &str> {
        self.files.keys().filter_map(|name| name.strip_prefix(session::FOLDER))
    }

    /// Returns true if the archive has the folder's files, not only the session.
    #[must_use]
    pub fn has_files(&self) -> bool {
        self.state.is_some()
    }
}

/// Puts a session and the files of its folder where its agent finds them.
///
/// `folder` is the target. The default is the path on the source machine, relative to the home if
/// it was inside it. The target may be missing, empty, or a clean repository with the same history,
/// which is advanced to the same commit and uncommitted changes.
///
/// Local session files that have diverged are copied to `aside`: an agent writes to a session even
/// when its prompts are blocked.
///
/// # Errors
/// If local content conflicts with the archive, or the archive is damaged.
pub fn place(
    archive: &Path,
    homes: &Homes,
    folder: Option<&Path>,
    aside: &Path,
) -> Result<Placed, MoveError> {
    let unpack =
        |manifest: &Manifest, staged: StagedPath<'_>| archive::unpack(archive, manifest, staged);
    place::place(archive::manifest(archive)?, unpack, homes, folder, aside)
}

/// Returns the sessions that a session was forked from, given the names of its files in an archive.
pub(crate) fn parents<'a>(
    agent: AgentKind,
    id: &str,
    files: impl Iterator<Item = &'a String>,
) -> BTreeSet<String> {
    let transfer = nexus_vendors::of(agent).and_then(|vendor| vendor.transfer());
    let names: Vec<_> = files.filter_map(|name| name.strip_prefix(session::FOLDER)).collect();
    transfer.map(|transfer| transfer.parents(id, &names)).unwrap_or_default()
}

/// Returns the files of a session, each up to its last complete line.
pub(crate) fn session_parts(
    sessions: &Sessions,
    agent: AgentKind,
    id: &str,
) -> Result<Vec<Part>, MoveError> {
    Ok(session::find(sessions, agent, id)?.1)
}

/// Like [`place()`], for a session that does not come in an archive and brings no folder. `files`
/// are the names and sizes of its [`session_parts`], which `unpack` writes.
pub(crate) fn place_session(
    (agent, session): (AgentKind, &str),
    files: BTreeMap<String, u64>,
    unpack: impl FnOnce(StagedPath<'_>) -> Result<(), MoveError>,
    homes: &Homes,
    folder: &Path,
    aside: &Path,
) -> Result<Placed, MoveError> {
    let manifest = Manifest {
        format: FORMAT,
        agent,
        session: session.to_owned(),
        title: String::new(),
        folder: folder.to_owned(),
        root: folder.to_owned(),
        home: homes.user.clone(),
        branch: None,
        commit: None,
        left_out: Vec::new(),
        state: None,
        files,
    };
    place::place(manifest, |_, staged| unpack(staged), homes, Some(folder), aside)
}

/// Returns the folder whose files [`place()`] would change; `None` if the session comes alone.
///
/// # Errors
///
/// If the archive is damaged.
pub fn target_folder(
    archive: &Path,
    homes: &Homes,
    folder: Option<&Path>,
) -> Result<Option<PathBuf>, MoveError> {
    let manifest = archive::manifest(archive)?;
    manifest.has_files().then(|| place::root(&manifest, homes, folder)).transpose()
}

/// Returns whether `folder` is in the work tree `root`, and not in another checkout inside it.
#[must_use]
pub fn is_in_work_tree(folder: &Path, root: &Path) -> bool {
    let is_nested = |top: PathBuf| top != root && top.starts_with(root);
    place::real(folder).starts_with(root) && !nexus_git::top_folder(folder).is_some_and(is_nested)
}

/// Returns an agent's transfer rules, and its configuration folder.
fn rules(homes: &Homes, agent: AgentKind) -> Result<(&'static dyn Transfer, &Path), MoveError> {
    Ok((homes.vendor(agent).transfer().ok_or(MoveError::Agent(agent))?, homes.of(agent)))
}

pub(crate) fn damaged(what: impl ToString) -> MoveError {
    TransferError::Damaged(what.to_string()).into()
}

/// Creates a temporary folder.
fn scratch(parent: &Path) -> Result<tempfile::TempDir, MoveError> {
    let parent = std::path::absolute(parent).map_err(at(parent))?;
    tempfile::Builder::new().prefix(SCRATCH_PREFIX).tempdir_in(&parent).map_err(at(&parent))
}

pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> MoveError {
    let path = path.to_owned();
    |source| MoveError::File { path, source }
}
