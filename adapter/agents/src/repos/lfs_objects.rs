//! Shares Git LFS objects between two LFS folders on this machine.

use std::fs;
use std::path::{Path, PathBuf};

use nexus_git::{GitError, at};
use tempfile::NamedTempFile;

use super::is_object_id;

/// Returns the path of an object below an LFS folder; `None` if the id is invalid.
pub(super) fn path(id: &str) -> Option<PathBuf> {
    let id = Some(id).filter(|id| is_object_id(id))?;
    Some(["objects", id.get(..2)?, id.get(2..4)?, id].iter().collect())
}

/// Puts an object into the LFS folder `to`, if that lacks it and `from` has it.
pub(super) fn share(object: &Path, from: &Path, to: &Path) -> Result<(), GitError> {
    let source = from.join(object);
    let target = to.join(object);
    if target.is_file() || !source.is_file() {
        return Ok(());
    }
    let folder = target.parent().unwrap_or(to);
    fs::create_dir_all(folder).map_err(at(folder))?;
    // A hard link is not possible across file systems.
    if fs::hard_link(&source, &target).is_ok() {
        return Ok(());
    }
    let copy = NamedTempFile::new_in(folder).map_err(at(folder))?;
    fs::copy(&source, copy.path()).map_err(at(&target))?;
    copy.persist(&target).map(drop).map_err(|failed| at(&target)(failed.error))
}
