//! File operations that follow no symbolic link, which a commit or an agent may have put in a path.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::symlink;
use std::path::{Component, Path};

use nexus_rt::no_follow;
use tempfile::NamedTempFile;

use crate::preserve::is_folder;
use crate::{GitError, at};

/// Returns whether all folders between `root` and `name` exist, and none is a link.
pub fn has_real_parents(root: &Path, name: &Path) -> bool {
    is_plain(name) && name.ancestors().skip(1).all(|parent| is_folder(&root.join(parent)))
}

/// Creates the folders between `root` and `name`; returns false if a file or a link is in the way.
///
/// # Errors
/// If the file system refuses.
pub fn create_parents(root: &Path, name: &Path) -> Result<bool, GitError> {
    let Some(parent) = name.parent() else { return Ok(false) };
    if !is_plain(name) {
        return Ok(false);
    }
    let mut folder = root.to_owned();
    for part in parent {
        folder.push(part);
        if !exists(&folder) {
            fs::create_dir(&folder).map_err(at(&folder))?;
        } else if !is_folder(&folder) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Replaces the file `name` in `root` atomically.
///
/// # Errors
/// If the file system refuses.
pub fn write(root: &Path, name: &str, bytes: &[u8]) -> Result<(), GitError> {
    replace(root, Path::new(name), |file| file.write_all(bytes))
}

/// Replaces the file `name` in `root` atomically with a copy that has the same mode and time.
///
/// # Errors
/// If the file system refuses.
pub fn copy(from: &Path, root: &Path, name: &Path) -> Result<(), GitError> {
    let mut source = File::open(from).map_err(at(from))?;
    replace(root, name, |file| {
        let metadata = source.metadata()?;
        io::copy(&mut source, file)?;
        file.set_permissions(metadata.permissions())?;
        file.set_modified(metadata.modified()?)
    })
}

/// Makes `path` a link to `target`.
///
/// # Errors
/// If the file system refuses.
pub fn link(target: &Path, path: &Path) -> Result<(), GitError> {
    if fs::read_link(path).is_ok_and(|found| found == target) {
        return Ok(());
    }
    remove(path)?;
    symlink(target, path).map_err(at(path))
}

/// Deletes a file, a link or a whole folder, if it exists.
///
/// # Errors
/// If the file system refuses.
pub fn remove(path: &Path) -> Result<(), GitError> {
    let removed = if is_folder(path) { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(at(path)),
    }
}

/// Reads a regular file of at most this size.
pub fn read(path: &Path, bytes_max: u64) -> Option<Vec<u8>> {
    let file = no_follow::open_file(path).ok()?;
    file.metadata().ok().filter(|it| it.len() <= bytes_max)?;
    let mut bytes = Vec::new();
    file.take(bytes_max).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// Returns whether anything is at a path, even a dangling link.
pub fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// Returns whether a path is a regular file, and not a link to one.
pub fn is_file(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_file())
}

/// Returns whether a path is a folder with anything in it.
pub fn has_entries(folder: &Path) -> bool {
    fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some())
}

fn replace(
    root: &Path,
    name: &Path,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<(), GitError> {
    let path = root.join(name);
    if !create_parents(root, name)? {
        return Err(at(&path)(ErrorKind::NotADirectory.into()));
    }
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(root)).map_err(at(&path))?;
    fill(file.as_file_mut()).map_err(at(&path))?;
    file.persist(&path).map(drop).map_err(|error| at(&path)(error.error))
}

fn is_plain(name: &Path) -> bool {
    name.components().all(|part| matches!(part, Component::Normal(_)))
}
