//! Where the files of a session belong on this machine, and what of it is here already.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;

use super::rollouts::{self, Incoming, Switch};
use super::session::{FOLDER, codex_ids};
use super::{HandoverError, Manifest, at};
use crate::drivers;
use crate::homes::Homes;
use crate::sessions::codex::file_ids;
use crate::sessions::files::{self, Found, is_packed};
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
    /// That folder for each of `places`: Codex has a second one for archived sessions.
    stores: Vec<PathBuf>,
    /// The session itself: its name in the parcel, and its place.
    pub(super) main: (String, PathBuf),
    /// The same of all files.
    pub(super) places: Vec<(String, PathBuf)>,
}

/// What is here of a session already.
#[derive(Debug, Default)]
pub(super) struct Older {
    /// The files that the new one makes superfluous: Codex keeps a session packed or not.
    pub(super) superfluous: Vec<PathBuf>,
    /// Those that have something which the new one lacks.
    pub(super) went_on: Vec<PathBuf>,
    /// The places of arriving files that are not needed: the file here has the history already.
    pub(super) unchanged: Vec<PathBuf>,
    /// To apply once the files are in place.
    pub(super) switches: Vec<Switch>,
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
            let path = known_place(homes, manifest, name).unwrap_or_else(|| below.join(name));
            let place = (format!("{FOLDER}{name}"), path);
            let is_newer = |(known, _): &(String, PathBuf)| codex_ids(name) > codex_ids(known);
            if belongs == Belongs::Main && main.as_ref().is_none_or(is_newer) {
                main = Some(place.clone());
            }
            places.push(place);
        }
        let main = main.ok_or_else(|| HandoverError::Damaged("it has no session".to_owned()))?;
        // Either may be a link to another disk.
        let store_of = |path: &Path| match path
            .strip_prefix(&homes.codex)
            .ok()
            .and_then(|path| path.iter().next())
        {
            Some(first) if manifest.agent == AgentKind::Codex => homes.codex.join(first),
            _ => homes.claude.join("projects"),
        };
        let stores = places.iter().map(|(_, path)| store_of(path)).collect();
        Ok(Self { store: store_of(&main.1), stores, main, places })
    }

    /// Compares the files of this session that are here with the new ones, which `ready` locates.
    pub(super) fn older(
        &self,
        homes: &Homes,
        manifest: &Manifest,
        ready: impl Fn(&str) -> PathBuf,
    ) -> Result<Older, HandoverError> {
        if manifest.agent == AgentKind::Codex {
            let staged = |(name, place): &(String, PathBuf)| {
                let file = Found::staged(name.rsplit('/').next()?, ready(name))?;
                Some(Incoming { file, place: place.clone() })
            };
            let incoming: Option<Vec<_>> = self.places.iter().map(staged).collect();
            let invalid = || HandoverError::Damaged("a file has an invalid name".to_owned());
            return rollouts::merge(homes, &manifest.session, &incoming.ok_or_else(invalid)?);
        }
        let new = &ready(&self.main.0);
        let mut here = drivers::of(manifest.agent).reader().list(homes);
        here.retain(|file| file.id == manifest.session);
        let mut went_on = Vec::new();
        for file in &here {
            if !is_beginning(&file.path, new).map_err(at(&file.path))? {
                went_on.push(file.path.clone());
            }
        }
        // Copies of Claude Code in other folders stay: there it looks for those of a folder only.
        let superfluous = went_on.iter().filter(|path| **path != self.main.1).cloned().collect();
        Ok(Older { superfluous, went_on, ..Older::default() })
    }

    /// Makes the folders for them, and refuses those that are elsewhere.
    pub(super) fn make_folders(&self) -> Result<(), HandoverError> {
        for ((_, place), store) in self.places.iter().zip(&self.stores) {
            let store =
                fs::create_dir_all(store).and_then(|()| store.canonicalize()).map_err(at(store))?;
            let Some(folder) = place.parent() else { continue };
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
    if manifest.agent != AgentKind::Claude {
        return check_unlocked(homes, &session);
    }
    let is_open = Sessions::new(homes.clone()).open().contains(&session);
    if is_open { Err(HandoverError::Open { session, how: "close it" }) } else { Ok(()) }
}

/// Checks that Codex does not have a thread open.
pub(super) fn check_unlocked(homes: &Homes, thread: &str) -> Result<(), HandoverError> {
    // Codex keeps a lock as long as it may write; after a crash, the file is still there.
    let lock = File::open(homes.codex.join(LOCKS).join(format!("{thread}.lock")));
    if matches!(lock.map(|lock| lock.try_lock_shared()), Ok(Err(TryLockError::WouldBlock))) {
        return Err(HandoverError::Open { session: thread.to_owned(), how: CLOSE_CODEX });
    }
    Ok(())
}

/// Returns the place of a Codex file that is here already. Codex has recorded that place, whether
/// the thread is archived on the other machine or not.
fn known_place(homes: &Homes, manifest: &Manifest, name: &str) -> Option<PathBuf> {
    let (thread, segment) = codex_ids(name).filter(|_| manifest.agent == AgentKind::Codex)?;
    let old = files::of_thread(homes, thread).into_iter().find(|old| old.segment == segment)?.path;
    Some(if is_packed(&old) == is_packed(Path::new(name)) { old } else { source::other_name(&old) })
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
            let (thread, _) = file_ids(file)?;
            Some(if thread == id { Belongs::Main } else { Belongs::Beside })
        }
        _ => None,
    }
}

/// Returns whether one file is the beginning of the other, or all of it.
pub(super) fn is_beginning(old: &Path, new: &Path) -> io::Result<bool> {
    Ok(compare(old, new)?.1)
}

/// Returns the length of the common beginning of two files.
pub(super) fn common_bytes(old: &Path, new: &Path) -> io::Result<u64> {
    Ok(compare(old, new)?.0)
}

/// Returns the length of the common beginning, and whether that is all of `old`.
fn compare(old: &Path, new: &Path) -> io::Result<(u64, bool)> {
    let (mut old, mut new, mut common) = (source::open_all(old)?, source::open_all(new)?, 0);
    loop {
        let (one, other) = (old.fill_buf()?, new.fill_buf()?);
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
