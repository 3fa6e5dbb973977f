//! A value that is kept in memory behind a lock, and written to a [`JsonFile`] on every change.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};

use nexus_contract::ApiError;
use nexus_rt::JsonFile;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The value and its file.
#[derive(Debug)]
pub(crate) struct Persisted<T> {
    file: JsonFile<T>,
    value: Mutex<T>,
}

impl<T: Clone + Default + Serialize + DeserializeOwned> Persisted<T> {
    /// Loads the value. Starts with the default if the file is missing or had to be set aside.
    pub(crate) fn open(path: PathBuf) -> Self {
        let file = JsonFile::new(path);
        let value = file.load();
        Self { file, value: Mutex::new(value.unwrap_or_default()) }
    }

    pub(crate) fn read(&self) -> MutexGuard<'_, T> {
        nexus_rt::lock(&self.value)
    }

    /// Records something that has already happened. If the write fails, the change is logged, and
    /// lasts until the node stops or a later write succeeds.
    pub(crate) fn update<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut value = self.read();
        let changed = change(&mut value);
        if let Err(error) = self.write(&value) {
            tracing::warn!("{error}");
        }
        changed
    }

    /// Changes the value only if `change` and the write both succeed.
    pub(crate) fn try_update(
        &self,
        change: impl FnOnce(&mut T) -> Result<(), ApiError>,
    ) -> Result<(), ApiError> {
        let mut value = self.read();
        let mut new = value.clone();
        change(&mut new)?;
        self.write(&new)?;
        *value = new;
        Ok(())
    }

    /// Deletes the file, so that the next start has the default value.
    pub(crate) fn remove_file(&self) -> std::io::Result<()> {
        self.file.remove()
    }

    fn write(&self, value: &T) -> Result<(), ApiError> {
        self.file.save(value).map_err(|error| {
            let text = format!("cannot write {}: {error}", self.file.path().display());
            ApiError::internal(text)
        })
    }
}
