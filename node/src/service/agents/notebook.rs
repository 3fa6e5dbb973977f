//! A small value that outlives the node, as JSON in a file that only its user reads.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

use nexus_contract::coding::{CodingError, Reason};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::config::folder::write_whole;

/// The value and its file.
#[derive(Debug)]
pub(super) struct Notebook<T> {
    file: PathBuf,
    noted: Mutex<T>,
}

impl<T: Clone + Default + Serialize + DeserializeOwned> Notebook<T> {
    /// Reads what was noted before the last stop; a file that cannot be read counts as empty.
    pub(super) fn open(file: PathBuf) -> Self {
        let read = std::fs::read(&file).ok();
        let noted = read.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        Self { file, noted: Mutex::new(noted) }
    }

    pub(super) fn read(&self) -> MutexGuard<'_, T> {
        nexus_rt::lock(&self.noted)
    }

    /// Changes the value. If that cannot be written, it holds until the node stops.
    pub(super) fn change<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut noted = self.read();
        let changed = change(&mut noted);
        if let Err(error) = self.write(&noted) {
            tracing::warn!(error, file = %self.file.display(), "cannot be written down");
        }
        changed
    }

    /// Changes the value only if the change has no objection, and can be written.
    pub(super) fn try_change(
        &self,
        change: impl FnOnce(&mut T) -> Result<(), CodingError>,
    ) -> Result<(), CodingError> {
        let mut noted = self.read();
        let mut new = noted.clone();
        change(&mut new)?;
        self.write(&new).map_err(|why| CodingError::new(Reason::Failed, why))?;
        *noted = new;
        Ok(())
    }

    fn write(&self, noted: &T) -> Result<(), String> {
        let text = serde_json::to_vec(noted).map_err(|error| error.to_string())?;
        let folder = self.file.parent().unwrap_or(Path::new(""));
        std::fs::create_dir_all(folder).map_err(|error| error.to_string())?;
        write_whole(&self.file, &text, 0o600).map_err(|error| nexus_rt::error_chain(&error))
    }
}
