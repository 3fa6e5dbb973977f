//! Copies a whole replica for a user, and deletes it.
//!
//! A copy is an ordinary bare repository made of hard links, so it takes almost no time or space.
//! git replaces files and never changes them, so the copy does not follow the replica. It lacks the
//! replica's symbolic links, because of which `git clone PATH` would refuse it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use nexus_git::{GitError, at};
use nexus_ids::CommitId;
use tempfile::TempDir;

use super::{Replica, files_below};

impl Replica {
    /// Returns the size of the replica, including the packs that are arriving.
    pub fn disk_bytes(&self) -> u64 {
        let files = files_below(&self.folder);
        files.iter().filter_map(|file| Some(file.symlink_metadata().ok()?.len())).sum()
    }

    /// Returns the commits of all branches.
    ///
    /// # Errors
    /// If git fails.
    pub fn branch_tips(&self) -> Result<BTreeSet<CommitId>, GitError> {
        let branches = self.refs()?.into_iter().filter(|(name, _)| name.starts_with("refs/heads/"));
        Ok(branches.map(|(_, commit)| commit).collect())
    }

    /// Returns whether a workspace below this folder needs the replica's objects.
    pub fn is_borrowed(&self, workspaces: &Path) -> bool {
        self.oldest_borrower(workspaces).is_some()
    }

    /// Copies the replica to a new folder, which appears only once it is complete.
    ///
    /// # Errors
    /// If the folder exists, the disk refuses, or the replica was repacked meanwhile.
    pub fn copy_for_user(&self, folder: &Path) -> Result<(), GitError> {
        let parent = folder.parent().unwrap_or(folder);
        fs::create_dir_all(parent).map_err(at(parent))?;
        let staging = tempfile::tempdir_in(parent).map_err(at(parent))?;
        self.link_into(staging.path())?;
        fs::rename(staging.path(), folder).map_err(at(folder))
    }

    /// Returns a copy that is deleted when it is dropped.
    pub(crate) fn temporary_copy(&self) -> Result<TempDir, GitError> {
        let folder = self.quarantine()?;
        self.link_into(folder.path())?;
        Ok(folder)
    }

    /// Deletes the replica. An interruption leaves all of it, or nothing that looks like it.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn delete(&self) -> Result<(), GitError> {
        let parent = self.folder.parent().unwrap_or(&self.folder);
        let trash =
            tempfile::Builder::new().prefix(".old-").tempdir_in(parent).map_err(at(parent))?;
        fs::rename(&self.folder, trash.path().join("replica")).map_err(at(&self.folder))?;
        trash.close().map_err(at(parent))
    }

    /// Links the refs before the objects, so that every ref of the copy is complete.
    fn link_into(&self, copy: &Path) -> Result<(), GitError> {
        let refs = copy.join("refs");
        fs::create_dir(&refs).map_err(at(&refs))?;
        link_files(&self.folder, files_below(&self.folder.join("refs")), copy)?;
        let top = ["packed-refs", "HEAD", "config"].map(|name| self.folder.join(name));
        link_files(&self.folder, top.into_iter().filter(|file| file.exists()), copy)?;
        let objects = copy.join("objects");
        fs::create_dir(&objects).map_err(at(&objects))?;
        let shared = self.shared_folder();
        let stores = ["objects", "lfs/objects"].map(|store| files_below(&shared.join(store)));
        link_files(&shared, stores.concat(), copy)
    }
}

/// Links or copies files below `from` to the same paths below `to`, except temporary ones.
fn link_files(
    from: &Path,
    files: impl IntoIterator<Item = impl AsRef<Path>>,
    to: &Path,
) -> Result<(), GitError> {
    for file in files {
        let file = file.as_ref();
        let Some(path) = file.strip_prefix(from).ok().filter(|path| !is_temporary(path)) else {
            continue;
        };
        let target = to.join(path);
        let folder = target.parent().unwrap_or(to);
        fs::create_dir_all(folder).map_err(at(folder))?;
        let copy = |_no_link| fs::copy(file, &target).map(drop);
        fs::hard_link(file, &target).or_else(copy).map_err(at(file))?;
    }
    Ok(())
}

fn is_temporary(path: &Path) -> bool {
    let path = path.to_string_lossy();
    let has_temporary_part = ["/tmp_", "/.tmp", "/incoming-"].iter().any(|it| path.contains(it));
    // A branch may have any of these names, but no ref ends in `.lock`.
    path.ends_with(".lock")
        || (!path.starts_with("refs/") && (has_temporary_part || path.ends_with(".keep")))
}
