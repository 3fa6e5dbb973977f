//! Replaces Git LFS pointers with their content.
//!
//! A checkout writes only pointers, so that it neither connects nor fails. The content comes from
//! the replica, or else the owner's clone, or else origin.

use std::path::{Path, PathBuf};

use nexus_git::{GitError, files, joined, listed};
use nexus_ids::CommitId;

use super::private_git::PrivateGit;
use crate::repos::{OwnerClone, lfs_objects};

/// The size limit of a pointer, from the specification of Git LFS.
const POINTER_BYTES_MAX: u64 = 1_024;

/// Fills in the pointers of a checkout of `commit`, and returns a sentence on those that remain.
pub(super) fn fill(
    private: &PrivateGit,
    owner: &OwnerClone,
    commit: &CommitId,
) -> Result<Option<String>, GitError> {
    let git = private.git();
    let storage = private.directory.join("lfs");
    let object_of = |name: &Path| {
        files::has_real_parents(&private.folder, name)
            .then(|| object(&private.folder.join(name)))?
    };
    let large = git.paths(&["ls-files", "-z", "--", ":(attr:filter=lfs)"])?;
    let pointers: Vec<_> = large.iter().filter_map(|name| Some((name, object_of(name)?))).collect();
    let is_stored = |object: &Path| storage.join(object).is_file();
    let is_available =
        |object: &Path| is_stored(object) || owner.lfs_folder().join(object).is_file();
    if !pointers.iter().all(|(_, object)| is_available(object))
        && let Err(error) = owner.fetch_lfs(&private.directory.join("objects"), commit)
    {
        tracing::debug!(%error, "cannot download Git LFS objects");
    }
    for (_, object) in &pointers {
        lfs_objects::share(object, &owner.lfs_folder(), &storage)?;
    }
    let stored = pointers.iter().filter(|(_, object)| is_stored(object));
    let stored: Vec<_> = stored.map(|(name, _)| *name).collect();
    if !stored.is_empty() {
        // git would skip a file that matches the index.
        stored.iter().try_for_each(|name| files::remove(&private.folder.join(name)))?;
        let checkout = ["checkout-index", "--index", "--force", "-z", "--stdin"];
        git.env("GIT_LFS_SKIP_SMUDGE", "0").run_with_input(&checkout, &joined(stored))?;
    }
    let remaining = pointers.iter().map(|(name, _)| *name).filter(|name| object_of(name).is_some());
    Ok(listed(remaining).map(|names| {
        format!(
            "These files are Git LFS pointers without their content (run `git lfs install` and \
             `git lfs pull` in {}): {names}.",
            owner.root().display()
        )
    }))
}

/// Returns the path of the object in an LFS folder, if a file is a pointer.
fn object(file: &Path) -> Option<PathBuf> {
    let text = String::from_utf8(files::read(file, POINTER_BYTES_MAX)?).ok()?;
    if !text.starts_with("version https://git-lfs") || text.contains("<<<<<<<") {
        return None;
    }
    lfs_objects::path(text.lines().find_map(|line| line.strip_prefix("oid sha256:"))?)
}
