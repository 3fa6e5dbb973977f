//! The destinations of an arriving session's files on this machine.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use nexus_vendors::transfer::{Incoming, Merge, Transfer, TransferError};

use super::session::FOLDER;
use super::{Manifest, MoveError, at, damaged};

/// The destinations of a session's files.
#[derive(Debug)]
pub(super) struct Destinations {
    /// The agent's folder that holds the main file.
    pub(super) store: PathBuf,
    /// That folder for each of `targets`. Any of them may be a link to another disk.
    stores: Vec<PathBuf>,
    /// The current transcript: its name in the archive, and its destination.
    pub(super) main: (String, PathBuf),
    /// The same for all files, sorted by name.
    pub(super) targets: Vec<(String, PathBuf)>,
}

impl Destinations {
    /// Finds the destinations for a session that continues in `folder`.
    pub(super) fn new(
        (transfer, home): (&dyn Transfer, &Path),
        manifest: &Manifest,
        folder: &Path,
    ) -> Result<Self, MoveError> {
        let mut targets = Vec::new();
        let mut stores = Vec::new();
        let mut transcripts = Vec::new();
        for name in manifest.session_files() {
            let is_plain = name.split('/').all(|part| !["", ".", ".."].contains(&part));
            let found =
                is_plain.then(|| transfer.destination(home, &manifest.session, folder, name));
            let found = found.flatten();
            let found = found
                .ok_or_else(|| damaged(format!("{name:?} does not belong to this session")))?;
            let target = (format!("{FOLDER}{name}"), found.path);
            if let Some(segment) = found.segment {
                transcripts.push((segment, target.clone(), found.store.clone()));
            }
            targets.push(target);
            stores.push(found.store);
        }
        // Of equal segments, the first one wins.
        let current = transcripts.into_iter().rev().max_by(|one, other| one.0.cmp(&other.0));
        let (_, main, store) = current.ok_or_else(|| damaged("it has no session file"))?;
        Ok(Self { store, stores, main, targets })
    }

    /// Compares the session's local files with the new ones, which `staged` locates.
    pub(super) fn merge(
        &self,
        (transfer, home): (&dyn Transfer, &Path),
        session: &str,
        staged: impl Fn(&str) -> PathBuf,
    ) -> Result<Merge, TransferError> {
        let incoming = |(name, target): &(String, PathBuf)| Incoming {
            name: name.strip_prefix(FOLDER).unwrap_or(name).to_owned(),
            staged: staged(name),
            target: target.clone(),
        };
        let all: Vec<_> = self.targets.iter().map(incoming).collect();
        transfer.merge(home, session, &incoming(&self.main), &all)
    }

    /// Creates the destination folders. Refuses one that a link leads out of the agent's folder,
    /// and a destination that cannot be a file.
    pub(super) fn make_folders(&self) -> Result<(), MoveError> {
        for ((_, target), store) in self.targets.iter().zip(&self.stores) {
            let store =
                fs::create_dir_all(store).and_then(|()| store.canonicalize()).map_err(at(store))?;
            let Some(folder) = target.parent() else { continue };
            // The deepest existing folder decides where the new ones are created.
            let there = folder.ancestors().find(|folder| folder.exists()).unwrap_or(folder);
            let real = there.canonicalize().map_err(at(there))?;
            if !real.starts_with(&store) {
                return Err(MoveError::Link { link: there.to_owned(), home: store });
            }
            fs::create_dir_all(folder).map_err(at(folder))?;
        }
        self.targets.iter().try_for_each(|(_, target)| check_file_name(target).map_err(at(target)))
    }
}

/// Checks that a file can be renamed to this path: the name is valid, and is not a folder's.
fn check_file_name(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => Err(ErrorKind::IsADirectory.into()),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}
