//! Atomic replacement of a file: readers see the old or the new content, never a part.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::platform;

/// The suffix of the temporary file. It is fixed, so that the next write removes a leftover of a
/// crash, and names nexus, because some files are in the user's own folders.
const TEMPORARY_SUFFIX: &str = ".nexus-new";

/// Replaces a file atomically and durably. The umask applies to `mode`.
///
/// Callers serialize their writes to one path.
///
/// # Errors
/// If the disk refuses.
pub fn write_atomic(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    StagedFile::create(path, bytes, mode)?.commit()
}

/// The two steps of [`write_atomic`]: new content that waits beside a file until it is committed.
/// Dropping it discards the content.
#[derive(Debug)]
pub struct StagedFile<'a> {
    path: &'a Path,
    temporary: PathBuf,
    file: File,
    is_committed: bool,
}

impl<'a> StagedFile<'a> {
    /// Writes the content to a temporary file. The umask applies to `mode`.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn create(path: &'a Path, bytes: &[u8], mode: u32) -> io::Result<Self> {
        let temporary = with_suffix(path, TEMPORARY_SUFFIX);
        // A leftover could have a wider mode. If it cannot be removed, creating the new one fails.
        fs::remove_file(&temporary).ok();
        let file = platform::file_options(mode).write(true).create_new(true).open(&temporary)?;
        let mut staged = Self { path, temporary, file, is_committed: false };
        staged.file.write_all(bytes)?;
        Ok(staged)
    }

    /// Sets exact permissions, regardless of the umask.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn set_permissions(&self, permissions: Permissions) -> io::Result<()> {
        self.file.set_permissions(permissions)
    }

    /// Replaces the file, and syncs the content and the folder, so that it survives a power cut.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn commit(mut self) -> io::Result<()> {
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty());
        self.file.sync_all()?;
        self.rename()?;
        platform::sync_rename(&self.file, folder.unwrap_or(Path::new(".")))
    }

    /// Replaces the file without waiting for the disk: a power cut may lose or damage it.
    pub(crate) fn commit_unsynced(mut self) -> io::Result<()> {
        self.rename()
    }

    fn rename(&mut self) -> io::Result<()> {
        fs::rename(&self.temporary, self.path)?;
        self.is_committed = true;
        Ok(())
    }
}

impl Drop for StagedFile<'_> {
    fn drop(&mut self) {
        if !self.is_committed {
            // If this fails, the next write removes the file.
            fs::remove_file(&self.temporary).ok();
        }
    }
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn uncommitted_write_keeps_the_old_content_and_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        write_atomic(&path, b"old", 0o600).unwrap();
        drop(StagedFile::create(&path, b"new", 0o600).unwrap());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn leftover_of_a_crash_does_not_widen_the_mode() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        let leftover = with_suffix(&path, TEMPORARY_SUFFIX);
        fs::write(&leftover, "a longer leftover").unwrap();
        fs::set_permissions(&leftover, Permissions::from_mode(0o666)).unwrap();
        write_atomic(&path, b"secret", 0o600).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"secret");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
