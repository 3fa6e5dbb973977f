//! Moves a Codex thread: all its rollouts, and those of its parents that its history needs.

mod merge;

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use super::Codex;
use super::sessions::{file_ids, list};
use crate::sessions::files::{SessionFile, is_compressed, sorted, stat};
use crate::sessions::lineage::by_file_id;
use crate::sessions::source;
use crate::transfer::{Destination, Incoming, Merge, Transfer, TransferError};
use merge::{Arriving, complete_lineage};

/// The folder with a lock file for each thread that Codex has open.
const LOCKS: &str = "thread-writer-locks";
/// The server keeps a thread open for a while after its last terminal has closed.
const CLOSE_HINT: &str =
    "close it, and stop Codex's app server with `codex app-server daemon stop`";

pub(super) struct CodexTransfer;

impl Transfer for CodexTransfer {
    fn files(
        &self,
        home: &Path,
        session: &str,
        main: &Path,
    ) -> Result<Vec<(String, PathBuf)>, TransferError> {
        let all = sorted(list(home, None));
        let mut own: Vec<_> = all.iter().filter(|file| file.id == session).cloned().collect();
        let source = std::io::ErrorKind::NotFound.into();
        let head = own.first().ok_or_else(|| TransferError::Read { path: main.into(), source })?;
        let bases = complete_lineage(head, &by_file_id(all))?.bases;
        own.extend(bases.into_iter().map(|base| base.file).filter(|file| file.id != session));
        let with_name = |file: SessionFile| {
            let name = file.path.strip_prefix(home).ok().and_then(Path::to_str);
            (name.unwrap_or_default().to_owned(), file.path)
        };
        Ok(own.into_iter().map(with_name).collect())
    }

    fn parents(&self, session: &str, names: &[&str]) -> BTreeSet<String> {
        let threads = names.iter().filter_map(|name| ids(name)).map(|(thread, _)| thread);
        threads.filter(|thread| *thread != session).map(str::to_owned).collect()
    }

    fn check_closed(&self, home: &Path, session: &str) -> Result<(), TransferError> {
        check_unlocked(home, session)
    }

    fn destination(
        &self,
        home: &Path,
        session: &str,
        _folder: &Path,
        name: &str,
    ) -> Option<Destination> {
        let parts: Vec<_> = name.split('/').collect();
        if !matches!(parts.as_slice(), ["sessions", _, _, _, _] | ["archived_sessions", _]) {
            return None;
        }
        let (thread, segment) = ids(name)?;
        // Codex has recorded the path of a file that is here, whether it is archived or not.
        let old = sorted(list(home, Some(thread))).into_iter().find(|old| old.segment == segment);
        let path = match old {
            Some(old) if is_compressed(&old.path) == is_compressed(Path::new(name)) => old.path,
            Some(old) => source::other_name(&old.path),
            None => home.join(name),
        };
        let store = home.join(path.strip_prefix(home).ok()?.iter().next()?);
        Some(Destination { path, store, segment: (thread == session).then(|| segment.to_owned()) })
    }

    fn merge(
        &self,
        home: &Path,
        session: &str,
        _main: &Incoming,
        all: &[Incoming],
    ) -> Result<Merge, TransferError> {
        let arriving: Option<Vec<_>> = all.iter().map(describe).collect();
        let invalid = || TransferError::Damaged("a file has an invalid name".to_owned());
        merge::plan(home, session, &arriving.ok_or_else(invalid)?)
    }
}

/// Returns the thread and the segment of a file, by its name in an archive.
fn ids(name: &str) -> Option<(&str, &str)> {
    file_ids(name.rsplit('/').next()?)
}

fn describe(incoming: &Incoming) -> Option<Arriving> {
    let (thread, segment) = ids(&incoming.name)?;
    let entry = stat(Path::new(""), incoming.staged.clone(), String::new())?;
    let file = SessionFile::new(&Codex, Path::new(""), thread, "", &entry)?;
    let file = SessionFile { segment: segment.to_owned(), ..file };
    Some(Arriving { file, target: incoming.target.clone() })
}

/// Checks that Codex does not have a thread open.
fn check_unlocked(home: &Path, thread: &str) -> Result<(), TransferError> {
    // The file outlives a crash; the lock does not.
    let lock = File::open(home.join(LOCKS).join(format!("{thread}.lock")));
    if matches!(lock.map(|lock| lock.try_lock_shared()), Ok(Err(TryLockError::WouldBlock))) {
        return Err(TransferError::Open { session: thread.to_owned(), fix: CLOSE_HINT });
    }
    Ok(())
}
