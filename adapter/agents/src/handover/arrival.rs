//! Where the files of a session belong on this machine, and what of it is here already.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;

use super::session::FOLDER;
use super::{HandoverError, Manifest, at};
use crate::drivers;
use crate::homes::Homes;
use crate::sessions::codex::codex_id;
use crate::sessions::{Sessions, slug, source};

/// Where Codex has a file to lock for each session that it has open.
const LOCKS: &str = "thread-writer-locks";

/// Its server has a session open for a while after the last terminal was closed.
const CLOSE_CODEX: &str = "close it, and end Codex's server with `codex app-server daemon stop`";

/// The places of a session's files.
#[derive(Debug)]
pub(super) struct Arrival {
    /// The folder of the program that has all of them.
    pub(super) store: PathBuf,
    /// The session itself: its name in the parcel, and its place.
    pub(super) main: (String, PathBuf),
    /// The same of all files.
    pub(super) places: Vec<(String, PathBuf)>,
}

/// What is here of a session already.
#[derive(Debug)]
pub(super) struct Older {
    /// The files that the new one makes superfluous: Codex keeps a session packed or not.
    pub(super) superfluous: Vec<PathBuf>,
    /// Those that have something which the new one lacks.
    pub(super) went_on: Vec<PathBuf>,
}

impl Arrival {
    /// Finds them, for a session that goes on in this folder.
    pub(super) fn new(
        homes: &Homes,
        manifest: &Manifest,
        folder: &Path,
    ) -> Result<Self, HandoverError> {
        let below = match manifest.agent {
            AgentKind::Claude => {
                homes.claude.join("projects").join(slug::project(&folder.to_string_lossy()))
            }
            AgentKind::Codex => homes.codex.clone(),
            AgentKind::Cursor => return Err(HandoverError::Agent(AgentKind::Cursor)),
        };
        let mut places = Vec::new();
        let mut main = None;
        for name in manifest.files.keys().filter_map(|name| name.strip_prefix(FOLDER)) {
            let belongs = belongs(manifest, name).ok_or_else(|| {
                HandoverError::Damaged(format!("{name:?} is no file of this session"))
            })?;
            // Codex has noted where a session is that it has archived, and fetches it from there.
            let archived =
                below.join("archived_sessions").join(name.rsplit('/').next().unwrap_or(name));
            let path = if archived.is_file() { archived } else { below.join(name) };
            let place = (format!("{FOLDER}{name}"), path);
            if belongs == Belongs::Main {
                main = Some(place.clone());
            }
            places.push(place);
        }
        let main = main.ok_or_else(|| HandoverError::Damaged("it has no session".to_owned()))?;
        // Either may be a link to another disk.
        let store = match main.1.strip_prefix(&homes.codex).ok().and_then(|path| path.iter().next())
        {
            Some(first) if manifest.agent == AgentKind::Codex => homes.codex.join(first),
            _ => homes.claude.join("projects"),
        };
        Ok(Self { store, main, places })
    }

    /// Compares the files of this session that are here with the new one.
    pub(super) fn older(
        &self,
        homes: &Homes,
        manifest: &Manifest,
        new: &Path,
    ) -> Result<Older, HandoverError> {
        let mut here = drivers::of(manifest.agent).reader().list(homes);
        here.retain(|file| file.id == manifest.session);
        let mut went_on = Vec::new();
        for file in &here {
            if !is_beginning(&file.path, new).map_err(at(&file.path))? {
                went_on.push(file.path.clone());
            }
        }
        // Copies of Claude Code in other folders stay: there it looks for those of a folder only.
        let is_other = |path: &PathBuf| {
            (manifest.agent == AgentKind::Codex || went_on.contains(path)) && *path != self.main.1
        };
        let superfluous = here.into_iter().map(|file| file.path).filter(is_other).collect();
        Ok(Older { superfluous, went_on })
    }

    /// Makes the folders for them, and refuses those that are elsewhere.
    pub(super) fn make_folders(&self) -> Result<(), HandoverError> {
        let store = self.store.canonicalize().map_err(at(&self.store))?;
        for folder in self.places.iter().filter_map(|(_, place)| place.parent()) {
            // The first one that is there decides where the others come to be.
            let there = folder.ancestors().find(|folder| folder.exists()).unwrap_or(folder);
            let real = there.canonicalize().map_err(at(there))?;
            if !real.starts_with(&store) {
                return Err(HandoverError::Link { link: there.to_owned(), home: store });
            }
            fs::create_dir_all(folder).map_err(at(folder))?;
        }
        Ok(())
    }
}

/// Checks that no program has the session open here: it would write on into the old file.
pub(super) fn check_closed(homes: &Homes, manifest: &Manifest) -> Result<(), HandoverError> {
    let session = manifest.session.clone();
    let (is_open, how) = if manifest.agent == AgentKind::Claude {
        (Sessions::new(homes.clone()).open().contains(&session), "close it")
    } else {
        // Codex keeps a lock as long as it may write; after a crash, the file is still there.
        let lock = File::open(homes.codex.join(LOCKS).join(format!("{session}.lock")));
        let lock = lock.map(|lock| lock.try_lock_shared());
        (matches!(lock, Ok(Err(TryLockError::WouldBlock))), CLOSE_CODEX)
    };
    if is_open { Err(HandoverError::Open { session, how }) } else { Ok(()) }
}

#[derive(Debug, PartialEq, Eq)]
enum Belongs {
    /// It is the session itself.
    Main,
    /// It stands beside it.
    Beside,
}

/// Returns how a file belongs to the session; `None` if it does not, as a path that leads out.
fn belongs(manifest: &Manifest, name: &str) -> Option<Belongs> {
    let parts: Vec<_> = name.split('/').collect();
    let id = manifest.session.as_str();
    match (manifest.agent, parts.as_slice()) {
        _ if parts.iter().any(|part| ["", ".", ".."].contains(part)) => None,
        (AgentKind::Claude, [file]) => {
            (file.strip_suffix(".jsonl") == Some(id)).then_some(Belongs::Main)
        }
        (AgentKind::Claude, [folder, _, ..]) => (*folder == id).then_some(Belongs::Beside),
        (AgentKind::Codex, ["sessions", _, _, _, file] | ["archived_sessions", file]) => {
            (codex_id(file) == Some(id)).then_some(Belongs::Main)
        }
        _ => None,
    }
}

/// Returns whether one file is the beginning of the other, or all of it.
fn is_beginning(old: &Path, new: &Path) -> io::Result<bool> {
    let mut old = source::open_all(old)?;
    let mut new = source::open_all(new)?;
    loop {
        let (one, other) = (old.fill_buf()?, new.fill_buf()?);
        let both = one.len().min(other.len());
        if both == 0 || one.get(..both) != other.get(..both) {
            return Ok(one.is_empty());
        }
        old.consume(both);
        new.consume(both);
    }
}
