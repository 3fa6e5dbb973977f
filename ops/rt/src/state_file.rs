//! Small files that hold a node's local state, and the policy for damaged ones.
//!
//! A file that exists but cannot be read or parsed is renamed to `NAME.damaged-N` and logged, so
//! that no later write destroys it. [`damaged_in`] finds such files until the user deletes them. If
//! the rename fails too, the file stays in place and [`StateFile`] refuses to write it.

use std::fmt::Display;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::atomic_file::{StagedFile, with_suffix, write_atomic};

/// The text between the name of a damaged file and its number.
const DAMAGED: &str = ".damaged-";
/// The mode of a state file: some hold API keys and prompts.
const PRIVATE: u32 = 0o600;

/// A file that is read whole and replaced atomically. Callers serialize their writes.
#[derive(Debug, Clone)]
pub struct StateFile {
    path: PathBuf,
    /// Set if the file is damaged and could not be renamed.
    is_stuck: Arc<AtomicBool>,
}

impl StateFile {
    /// Creates the handle without touching the disk.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { path, is_stuck: Arc::default() }
    }

    /// Returns the file's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads and parses the file. Returns `None` if it is missing, or damaged and now set aside.
    pub fn load<T, E: Display>(&self, parse: impl FnOnce(&[u8]) -> Result<T, E>) -> Option<T> {
        self.try_load(parse).unwrap_or_else(|why| {
            self.set_aside(&why);
            None
        })
    }

    /// Reads and parses the file, and leaves it in place. Returns `None` if it is missing.
    ///
    /// # Errors
    /// The reason why the file cannot be read or parsed.
    pub fn try_load<T, E: Display>(
        &self,
        parse: impl FnOnce(&[u8]) -> Result<T, E>,
    ) -> Result<Option<T>, String> {
        match fs::read(&self.path) {
            Ok(bytes) => parse(&bytes).map(Some).map_err(|error| error.to_string()),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Renames a damaged file to the first free `NAME.damaged-N`, and logs the reason.
    pub fn set_aside(&self, why: &str) {
        let names = (1..=u32::MAX).map(|n| with_suffix(&self.path, &format!("{DAMAGED}{n}")));
        let free = names.into_iter().find(|name| name.symlink_metadata().is_err());
        let renamed = free.ok_or_else(|| ErrorKind::AlreadyExists.into()).and_then(|aside| {
            fs::rename(&self.path, &aside)?;
            Ok::<_, io::Error>(aside)
        });
        let path = self.path.display();
        match renamed {
            Ok(aside) => tracing::warn!("{path} is damaged ({why}); kept as {}", aside.display()),
            Err(error) => {
                self.is_stuck.store(true, Ordering::Relaxed);
                tracing::error!("{path} is damaged ({why}) and cannot be renamed: {error}");
            }
        }
    }

    /// Replaces the file durably, and creates its folder if needed.
    ///
    /// # Errors
    /// If the disk refuses, or a damaged file is still in place.
    pub fn save(&self, bytes: &[u8]) -> io::Result<()> {
        self.prepare()?;
        write_atomic(&self.path, bytes, PRIVATE)
    }

    /// Replaces the file without waiting for the disk: a power cut may lose or damage it.
    ///
    /// # Errors
    /// If the disk refuses, or a damaged file is still in place.
    pub fn save_unsynced(&self, bytes: &[u8]) -> io::Result<()> {
        self.prepare()?;
        StagedFile::create(&self.path, bytes, PRIVATE)?.commit_unsynced()
    }

    /// Deletes the file, if it exists.
    ///
    /// # Errors
    /// If the disk refuses, or the file is damaged and still in place.
    pub fn remove(&self) -> io::Result<()> {
        self.check_not_stuck()?;
        fs::remove_file(&self.path).or_else(|error| is_missing(&error).then_some(()).ok_or(error))
    }

    fn prepare(&self) -> io::Result<()> {
        self.check_not_stuck()?;
        self.path.parent().map_or(Ok(()), fs::create_dir_all)
    }

    fn check_not_stuck(&self) -> io::Result<()> {
        if self.is_stuck.load(Ordering::Relaxed) {
            let text = "the file is damaged and could not be renamed; fix or move it, then restart";
            return Err(io::Error::other(text));
        }
        Ok(())
    }
}

/// Returns the damaged files that were set aside in a folder, sorted by name.
#[must_use]
pub fn damaged_in(folder: &Path) -> Vec<PathBuf> {
    let is_set_aside = |name: &str| {
        name.rsplit_once(DAMAGED).is_some_and(|(_, number)| number.parse::<u32>().is_ok())
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let damaged = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_set_aside));
    let mut paths: Vec<_> = damaged.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn is_missing(error: &io::Error) -> bool {
    [ErrorKind::NotFound, ErrorKind::NotADirectory].contains(&error.kind())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(bytes: &[u8]) -> serde_json::Result<u32> {
        serde_json::from_slice(bytes)
    }

    #[test]
    fn every_damaged_version_is_kept_and_listed() {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::new(folder.path().join("count.json"));
        assert_eq!((file.load(number), damaged_in(folder.path())), (None, Vec::new()));
        for damage in ["{", ""] {
            fs::write(file.path(), damage).unwrap();
            assert_eq!(file.load(number), None);
            file.save(b"7").unwrap();
            assert_eq!(file.load(number), Some(7));
        }
        let kept = damaged_in(folder.path()).into_iter().map(|it| fs::read_to_string(it).unwrap());
        assert_eq!(kept.collect::<Vec<_>>(), ["{", ""]);
    }

    #[test]
    fn an_unreadable_file_is_set_aside() {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::new(folder.path().join("count.json"));
        fs::create_dir(file.path()).unwrap();
        assert_eq!(file.load(number), None);
        assert_eq!(damaged_in(folder.path()), [folder.path().join("count.json.damaged-1")]);
    }

    #[test]
    fn a_damaged_file_that_cannot_be_renamed_is_never_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        // The name has room for the temporary suffix, but not for `.damaged-10`.
        let file = StateFile::new(folder.path().join("n".repeat(245)));
        for number in 1..10 {
            fs::write(with_suffix(file.path(), &format!("{DAMAGED}{number}")), "").unwrap();
        }
        file.save(b"{").unwrap();
        assert_eq!(file.load(number), None);
        assert!(file.save(b"7").is_err() && file.save_unsynced(b"7").is_err());
        assert!(file.remove().is_err());
        assert_eq!(fs::read(file.path()).unwrap(), b"{");
    }
}
