//! Moving a session to another machine: the files to transfer, and their destinations.
//!
//! A vendor only decides. `nexus_agents::transfer` packs the archive, sets replaced files aside and
//! renames the new ones into place.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};

use crate::sessions::source;

/// The rules for moving the sessions of one agent. `home` is the agent's configuration folder.
pub trait Transfer: Sync {
    /// Returns the files of a session whose current file is `main`, each with its archive name.
    ///
    /// # Errors
    /// If a part of the history is missing or unreadable.
    fn files(
        &self,
        home: &Path,
        session: &str,
        main: &Path,
    ) -> Result<Vec<(String, PathBuf)>, TransferError>;

    /// Returns the other sessions that these files belong to: the parents of a fork.
    fn parents(&self, _session: &str, _names: &[&str]) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// Checks that no process has the session open: it would keep writing to the replaced file.
    ///
    /// # Errors
    /// [`TransferError::Open`].
    fn check_closed(&self, home: &Path, session: &str) -> Result<(), TransferError>;

    /// Returns the destination of an archived file, for a session that continues in `folder`.
    /// `None` if the name does not belong to the session. The name has no `..` or empty part.
    fn destination(
        &self,
        home: &Path,
        session: &str,
        folder: &Path,
        name: &str,
    ) -> Option<Destination>;

    /// Compares the arriving files, of which `main` is one, with the local ones. Changes nothing.
    ///
    /// # Errors
    /// If the files cannot be placed without damaging another session.
    fn merge(
        &self,
        home: &Path,
        session: &str,
        main: &Incoming,
        all: &[Incoming],
    ) -> Result<Merge, TransferError>;
}

/// The destination of an arriving file.
#[derive(Debug)]
pub struct Destination {
    /// The final path.
    pub path: PathBuf,
    /// The folder that symbolic links on that path must not leave.
    pub store: PathBuf,
    /// Set for the session's own transcript files. The greatest value marks the current one.
    pub segment: Option<String>,
}

/// An arriving file, unpacked under a temporary name.
#[derive(Debug)]
pub struct Incoming {
    /// The name in the archive.
    pub name: String,
    /// The temporary path.
    pub staged: PathBuf,
    /// The final path.
    pub target: PathBuf,
}

/// The plan for the files that are here already.
#[derive(Debug, Default)]
pub struct Merge {
    /// Local files to delete once the new ones are in place.
    pub superfluous: Vec<PathBuf>,
    /// Local files with content that the new ones lack. A copy of each is set aside.
    pub diverged: Vec<PathBuf>,
    /// Destinations to leave as they are, because the local file has the history already.
    pub unchanged: Vec<PathBuf>,
    /// Updates to apply once the files are in place.
    pub updates: Vec<Box<dyn IndexUpdate>>,
}

/// A change to the agent's own index of sessions.
pub trait IndexUpdate: Debug {
    /// Applies the change.
    ///
    /// # Errors
    /// If the index cannot be written.
    fn apply(&self) -> Result<(), TransferError>;
}

/// A vendor's reason not to move a session.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// The archive has missing or unexpected content.
    #[error("the session archive is damaged or incomplete ({0}): try the move again")]
    Damaged(String),
    /// A file with earlier turns is missing. The text names the file and the fix.
    #[error("{0}")]
    Incomplete(String),
    /// The move would damage a session on this machine. The text names the session and the fix.
    #[error("{0}")]
    Conflict(String),
    /// A process has the session open on the machine that receives it.
    #[error(
        "session {session} is open in an agent on the destination machine: {fix}, then try again"
    )]
    Open {
        /// The session's id.
        session: String,
        /// The way to close it.
        fix: &'static str,
    },
    /// A file cannot be read.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// Returns a function that adds a path to an I/O error.
pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> TransferError {
    let path = path.to_owned();
    |source| TransferError::Read { path, source }
}

/// Returns true if `new` starts with all of `old`.
pub(crate) fn is_prefix(old: &Path, new: &Path) -> io::Result<bool> {
    Ok(compare(old, new)?.1)
}

/// Returns the length of the common prefix of two files.
pub(crate) fn common_bytes(old: &Path, new: &Path) -> io::Result<u64> {
    Ok(compare(old, new)?.0)
}

/// Returns the length of the common prefix, and whether that is all of `old`.
fn compare(old: &Path, new: &Path) -> io::Result<(u64, bool)> {
    let mut old = source::open_all(old, None)?;
    let mut new = source::open_all(new, None)?;
    let mut common = 0;
    loop {
        let one = old.fill_buf()?;
        let other = new.fill_buf()?;
        let both = one.len().min(other.len());
        if both == 0 || one.get(..both) != other.get(..both) {
            let same = one.iter().zip(other).take_while(|(one, other)| one == other).count();
            return Ok((common + same as u64, one.is_empty()));
        }
        old.consume(both);
        new.consume(both);
        common += both as u64;
    }
}
