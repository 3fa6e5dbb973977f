//! Removes the folders that a failed command has created.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The folders of a path that did not exist, deepest first. Dropping it removes the empty ones.
#[derive(Debug)]
pub(super) struct NewFolders(Vec<PathBuf>);

impl NewFolders {
    /// Records the missing folders of `path`. Call this before creating them.
    pub(super) fn record(path: &Path) -> Self {
        let is_missing = |path: &&Path| {
            path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
        };
        // After `missing/..`, a name may belong to a folder that exists.
        let missing: Vec<_> = path.ancestors().take_while(is_missing).collect();
        let certain = missing.rsplit(|path| path.ends_with("..")).next().unwrap_or_default();
        Self(certain.iter().copied().map(Path::to_owned).collect())
    }
}

impl Drop for NewFolders {
    fn drop(&mut self) {
        for folder in &self.0 {
            // This fails if the folder has contents, as it does after a successful command.
            std::fs::remove_dir(folder).ok();
        }
    }
}
