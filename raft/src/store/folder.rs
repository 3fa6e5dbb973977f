//! Files and folders that survive a power failure: written whole or not at all.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::StoreError;
use super::failpoint::failpoint;

/// The format of the data folders that this program writes. It also opens all earlier ones.
pub(crate) const FORMAT: u32 = 2;

/// Writes a file atomically: temporary name, fsync, rename, fsync of the folder.
///
/// # Errors
/// Fails if disk I/O fails. The old file is then kept.
pub(crate) fn write_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let staged = nexus_rt::StagedFile::create(path, bytes, 0o666)?;
    failpoint("file.written");
    staged.commit()?;
    failpoint("file.renamed");
    Ok(())
}

/// Makes the names in a folder durable.
///
/// # Errors
/// Fails if disk I/O fails.
pub(crate) fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Makes every file of a folder, and their names, durable.
///
/// # Errors
/// Fails if disk I/O fails.
pub(crate) fn sync_files(path: &Path) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            File::open(entry.path())?.sync_all()?;
        }
    }
    sync_folder(path)
}

/// Returns whether a data folder has a format file.
///
/// # Errors
/// Fails if the file cannot be read, or names a format that this program does not know.
pub(crate) fn check_format(data: &Path) -> Result<bool, StoreError> {
    let path = data.join("format");
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(StoreError::io(&path)(error)),
    };
    if (1..=FORMAT).any(|known| text.trim() == known.to_string()) {
        return Ok(true);
    }
    let found = text.trim().chars().take(40).collect();
    Err(StoreError::Format { path, found, known: FORMAT })
}

/// Returns whether this program has yet to start in a folder of an earlier release.
pub(crate) fn has_earlier_format(data: &Path) -> bool {
    let text = fs::read_to_string(data.join("format")).unwrap_or_default();
    text.trim().parse().is_ok_and(|format: u32| format < FORMAT)
}

/// Writes the format file, unless it names this program's format already.
///
/// # Errors
/// Fails if disk I/O fails.
pub(crate) fn write_format(data: &Path) -> Result<(), StoreError> {
    let path = data.join("format");
    let text = format!("{FORMAT}\n");
    let written = match fs::read_to_string(&path) {
        Ok(found) if found == text => Ok(()),
        // A node tells its folder from a copy by this file's inode, so the file is not replaced.
        Ok(_) => File::options().write(true).open(&path).and_then(|file| {
            file.write_all_at(text.as_bytes(), 0)?;
            file.sync_all()
        }),
        Err(_) => write_file(&path, text.as_bytes()),
    };
    written.map_err(StoreError::io(&path))
}

/// Copies a folder with everything in it.
#[cfg(test)]
pub(crate) fn copy_all(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_all(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
