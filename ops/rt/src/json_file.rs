//! A typed JSON file for local state.
//!
//! | The file is | Loading | Saving |
//! | --- | --- | --- |
//! | missing | returns `None` | creates it and its folder |
//! | unreadable or invalid | moves it to `NAME.damaged-N`, logs, returns `None` | creates it |
//! | damaged, and cannot be renamed | logs that, returns `None` | fails |
//!
//! Damaged content is therefore never overwritten. A caller for which an empty state is unsafe uses
//! [`JsonFile::load_or_else`] to fail closed.

use std::io;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::state_file::StateFile;

/// Some editors put this at the start of a file.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// A JSON file that only its owner can read, replaced atomically. Callers serialize their writes.
#[derive(Debug, Clone)]
pub struct JsonFile<T> {
    file: StateFile,
    content: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> JsonFile<T> {
    /// Creates the handle without touching the disk.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { file: StateFile::new(path), content: PhantomData }
    }

    /// Returns the file's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// Reads the value. Returns `None` if the file is missing, or damaged and now set aside.
    #[must_use]
    pub fn load(&self) -> Option<T> {
        self.load_or_else(|| {})
    }

    /// Reads the value like [`Self::load`], and calls `on_damage` before a file is set aside.
    pub fn load_or_else(&self, on_damage: impl FnOnce()) -> Option<T> {
        let parse = |bytes: &[u8]| {
            serde_json::from_slice::<T>(bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes))
        };
        self.file.try_load(parse).unwrap_or_else(|why| {
            on_damage();
            self.set_aside(&why);
            None
        })
    }

    /// Sets the file aside as damaged, for content that parses but is invalid.
    pub fn set_aside(&self, why: &str) {
        self.file.set_aside(why);
    }

    /// Replaces the file durably.
    ///
    /// # Errors
    /// If the disk refuses, or a damaged file is still in place.
    pub fn save(&self, value: &T) -> io::Result<()> {
        self.file.save(&serde_json::to_vec(value)?)
    }

    /// Replaces the file without waiting for the disk: a power cut may lose or damage it.
    ///
    /// # Errors
    /// If the disk refuses, or a damaged file is still in place.
    pub fn save_unsynced(&self, value: &T) -> io::Result<()> {
        self.file.save_unsynced(&serde_json::to_vec(value)?)
    }

    /// Deletes the file, if it exists.
    ///
    /// # Errors
    /// If the disk refuses, or the file is damaged and still in place.
    pub fn remove(&self) -> io::Result<()> {
        self.file.remove()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_file::damaged_in;

    #[test]
    fn value_round_trips_and_may_have_a_byte_order_mark() {
        let folder = tempfile::tempdir().unwrap();
        let file = JsonFile::<u32>::new(folder.path().join("local/count.json"));
        assert_eq!(file.load_or_else(|| panic!("a missing file is not damaged")), None);
        file.save(&7).unwrap();
        assert_eq!(file.load(), Some(7));
        std::fs::write(file.path(), "\u{feff}8").unwrap();
        assert_eq!(file.load(), Some(8));
    }

    #[test]
    fn damage_is_reported_before_the_file_is_set_aside() {
        let folder = tempfile::tempdir().unwrap();
        let file = JsonFile::<u32>::new(folder.path().join("count.json"));
        std::fs::write(file.path(), "[]").unwrap();
        let mut was_in_place = false;
        assert_eq!(file.load_or_else(|| was_in_place = file.path().exists()), None);
        assert!(was_in_place);
        file.save(&7).unwrap();
        assert_eq!(std::fs::read(&damaged_in(folder.path())[0]).unwrap(), b"[]");
    }
}
