//! Handing over: a session with the files of its folder, from one machine to another.
//!
//! [`pack`] writes both into one file, a parcel, and changes nothing of what it reads. [`place()`]
//! puts a parcel where the session's program finds it. Uncommitted changes arrive as uncommitted
//! changes. How the parcel travels is not known here. To send only what is missing there:
//!
//! 1. [`offer`] says on this machine what the folder is,
//! 2. [`Offer::destination`] and [`known_commits`] say on the other one what is there already,
//! 3. [`pack`] leaves that out.
//!
//! Everything here reads and writes files, and waits for git: it belongs on a thread that may
//! block. The files of a folder are read and written byte for byte; those that were not changed
//! since the last commit look as git checks them out on the other machine.

mod advance;
mod arrival;
mod flags;
mod fresh;
mod left_behind;
mod parcel;
mod place;
mod repository;
mod session;
mod shadow;
mod snapshot;
mod state;
mod swap;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use nexus_vendors::transfer::{Transfer, TransferError};
use serde::{Deserialize, Serialize};

use crate::git::GitError;
use crate::sessions::Sessions;
use repository::Repository;
use state::State;

/// The newest archive format that can be read. It adds sessions that span several files.
pub const FORMAT: u32 = 2;
/// The format of all other archives, which every version can read.
const FIRST_FORMAT: u32 = 1;
/// How the names of folders begin in which something is made ready.
const SCRATCH: &str = ".nexus-parcel-";

/// What a folder is, for the machine to which it may go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The folder whose files go along: the top of the repository, if there is one.
    pub root: PathBuf,
    /// The home of its user.
    pub home: PathBuf,
    /// Whether it is a repository of git.
    pub is_repository: bool,
    /// The branch that is checked out; none for a commit by itself.
    pub branch: Option<String>,
    /// The commit that is checked out; none before the first one.
    pub commit: Option<String>,
    /// Up to 200 of the newest commits, the present one first.
    pub commits: Vec<String>,
}

/// What is in a parcel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    /// Whose session it is.
    pub agent: AgentKind,
    /// The session's id, which stays the same.
    pub session: String,
    /// Its title.
    pub title: String,
    /// The folder that it is about, on the machine from which it comes.
    pub folder: PathBuf,
    /// The folder whose files go along: the top of the repository, if there is one.
    pub root: PathBuf,
    /// The home of the user there.
    pub home: PathBuf,
    /// The branch that was checked out.
    pub branch: Option<String>,
    /// The commit that was checked out.
    pub commit: Option<String>,
    /// What stays behind, and why, each in a few words for people.
    pub left_out: Vec<String>,
    /// The files of the folder; without them, the session goes alone.
    state: Option<State>,
    /// What else is in the parcel, with its length.
    files: BTreeMap<String, u64>,
}

/// Where a parcel was put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placed {
    /// Whose session it is.
    pub agent: AgentKind,
    /// The session's id.
    pub session: String,
    /// The folder in which to go on with it.
    pub folder: PathBuf,
    /// The folder into which the files went: the same, or one above it.
    pub root: PathBuf,
    /// The session's file.
    pub file: PathBuf,
    /// Where that is kept which was here of the session, if it had gone another way.
    pub set_aside: Option<PathBuf>,
    /// Changes to the folder that its user should know of, and where replaced content is kept.
    #[serde(default)]
    pub notes: Vec<String>,
    /// What stayed on the old machine.
    #[serde(default)]
    pub left_out: Vec<String>,
}

/// Why a session could not be handed over; then nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum HandoverError {
    /// The program keeps its sessions in another way.
    #[error("sessions of {0} cannot be handed over: only those of {able} can",
        able = nexus_vendors::names_with(|vendor| vendor.transfer().is_some(), " and "))]
    Agent(AgentKind),
    /// There is none with this id.
    #[error("{agent} has no session {id:?} here: take an id that `nexus sessions` shows")]
    Session {
        /// Whose it should be.
        agent: AgentKind,
        /// Its id.
        id: String,
    },
    /// The session's file, or a folder on the way to it, is elsewhere.
    #[error(
        "{} leads out of {}: put the files themselves there instead of the link",
        link.display(),
        home.display()
    )]
    Link {
        /// What leads out.
        link: PathBuf,
        /// Out of which folder.
        home: PathBuf,
    },
    /// The archive is damaged, or the vendor refuses the move.
    #[error(transparent)]
    Transfer(#[from] TransferError),
    /// A newer nexus has made the parcel.
    #[error("the session archive has format {0}, but this nexus reads {FORMAT}: upgrade it")]
    Newer(u32),
    /// The folder on this machine cannot take the files.
    #[error("{} {why}; or name another folder", folder.display())]
    Folder {
        /// Which folder.
        folder: PathBuf,
        /// What is wrong with it, and what to do.
        why: String,
    },
    /// git cannot pack the session's folder.
    #[error(
        "the session's files cannot be packed, so it is not moved (in a partial clone, fetch the \
         missing objects first)"
    )]
    Unpackable(#[source] GitError),
    /// git did not do what it had to.
    #[error(transparent)]
    Git(#[from] GitError),
    /// A file could not be read or written.
    #[error("{} cannot be read or written", path.display())]
    File {
        /// Which one.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

/// Says what a folder is, and which commits it has.
///
/// # Errors
///
/// If git fails. Where there is none, a folder is no repository.
pub fn offer(homes: &Homes, folder: &Path) -> Result<Offer, HandoverError> {
    let repository = match Repository::find(folder) {
        Err(GitError::Missing) => None,
        // Then there is nothing to offer, and the session goes alone.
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
    /// Returns the folder into which the files go on this machine if nobody names another.
    #[must_use]
    pub fn destination(&self, homes: &Homes) -> PathBuf {
        place::destination(&self.root, &self.home, &homes.user)
    }
}

/// Returns those of the commits that this folder has, with all that came before them.
#[must_use]
pub fn known_commits(folder: &Path, commits: &[String]) -> Vec<String> {
    // Without an answer everything travels, which is slower and as good.
    let repository = place::repository_at(folder).ok().flatten();
    repository.and_then(|repository| repository.known(commits).ok()).unwrap_or_default()
}

/// Writes a session and the files of its folder into a new parcel, which only its owner can read.
///
/// `known` are commits that the other machine has; their history is left out. If the folder is
/// no project, such as the home, the session goes alone, and [`Manifest::left_out`] says why.
///
/// # Errors
///
/// If there is no such session, git fails, or a file cannot be read or written.
pub fn pack(
    sessions: &Sessions,
    agent: AgentKind,
    id: &str,
    known: &[String],
    to: &Path,
) -> Result<Manifest, HandoverError> {
    let homes = sessions.homes();
    let (transfer, _) = rules(homes, agent)?;
    let (origin, parts) = session::find(sessions, agent, id)?;
    let beside = to.parent().filter(|folder| !folder.as_os_str().is_empty());
    let scratch = scratch(beside.unwrap_or(Path::new(".")))?;
    let folder = origin.folder.unwrap_or_else(|| homes.user.clone());
    let mut manifest = Manifest {
        format: session::format(transfer, &parts),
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
    parcel::write(&mut manifest, &parts, bundle.as_deref(), scratch.path(), to)?;
    Ok(manifest)
}

impl Manifest {
    /// Reads what is in a parcel.
    ///
    /// # Errors
    ///
    /// If it is damaged, or was made by a newer nexus.
    pub fn read(parcel: &Path) -> Result<Self, HandoverError> {
        parcel::manifest(parcel)
    }

    /// Returns the archive format, if some versions of nexus cannot read it.
    #[must_use]
    pub fn newer_format(&self) -> Option<u32> {
        Some(self.format).filter(|format| *format > FIRST_FORMAT)
    }

    /// Returns the sessions that the session was forked from, whose files travel with it.
    #[must_use]
    pub fn parents(&self) -> std::collections::BTreeSet<String> {
        let transfer = nexus_vendors::of(self.agent).and_then(|vendor| vendor.transfer());
        let names: Vec<_> = self.session_files().collect();
        transfer.map(|transfer| transfer.parents(&self.session, &names)).unwrap_or_default()
    }

    /// Returns the vendor's names for the session's files, sorted.
    fn session_files(&self) -> impl Iterator<Item = &str> {
        self.files.keys().filter_map(|name| name.strip_prefix(session::FOLDER))
    }

    /// Returns whether the files of the folder are in the parcel, and not the session alone.
    #[must_use]
    pub fn has_files(&self) -> bool {
        self.state.is_some()
    }
}

/// Puts a session and the files of its folder where its program finds them.
///
/// `folder` is where the files go, else the same place as on the other machine, or in this user's
/// home if it was in that user's. It can be new or empty, or a repository with the same history and
/// without changes of its own, which is brought to the same commit and the same changes.
///
/// If the session has gone another way here, what it was is kept in the folder `aside`: programs
/// write into a session even when its prompts are held back.
///
/// # Errors
///
/// If something is in the way, or the parcel is damaged.
pub fn place(
    parcel: &Path,
    homes: &Homes,
    folder: Option<&Path>,
    aside: &Path,
) -> Result<Placed, HandoverError> {
    place::place(parcel, homes, folder, aside)
}

/// Returns the folder whose files [`place()`] would change; `None` if the session comes alone.
///
/// # Errors
///
/// If the archive is damaged.
pub fn target_folder(
    parcel: &Path,
    homes: &Homes,
    folder: Option<&Path>,
) -> Result<Option<PathBuf>, HandoverError> {
    let manifest = parcel::manifest(parcel)?;
    manifest.has_files().then(|| place::root(&manifest, homes, folder)).transpose()
}

/// Returns whether `folder` is in the work tree `root`, and not in another checkout inside it.
#[must_use]
pub fn is_in_work_tree(folder: &Path, root: &Path) -> bool {
    let is_nested = |top: PathBuf| top != root && top.starts_with(root);
    place::real(folder).starts_with(root) && !crate::git::top_folder(folder).is_some_and(is_nested)
}

/// Returns an agent's transfer rules, and its configuration folder.
fn rules(homes: &Homes, agent: AgentKind) -> Result<(&'static dyn Transfer, &Path), HandoverError> {
    Ok((homes.vendor(agent).transfer().ok_or(HandoverError::Agent(agent))?, homes.of(agent)))
}

fn damaged(what: impl ToString) -> HandoverError {
    TransferError::Damaged(what.to_string()).into()
}

/// Makes a folder that is gone when it is dropped.
fn scratch(parent: &Path) -> Result<tempfile::TempDir, HandoverError> {
    let parent = std::path::absolute(parent).map_err(at(parent))?;
    tempfile::Builder::new().prefix(SCRATCH).tempdir_in(&parent).map_err(at(&parent))
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> HandoverError {
    let path = path.to_owned();
    |source| HandoverError::File { path, source }
}
