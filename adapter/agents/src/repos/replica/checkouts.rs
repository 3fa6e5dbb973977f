//! Copies commits between a replica and a clone, worktree or workspace on this machine.
//!
//! The packing runs in the replica, with the checkout's objects as an alternate. So git reads none
//! of the checkout's config, and knows all that the replica has even if the checkout is behind.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::packs::{haves, revisions};
use super::{Replica, check_id};
use crate::git::{Git, GitError, at, quoted};

impl Replica {
    /// Copies a commit with its history and its Git LFS files from a checkout, which is not
    /// trusted: the objects pass the same checks as those from another machine.
    ///
    /// # Errors
    /// If the checkout lacks the commit or a part of its history, or as for [`Self::receive`].
    pub fn import(&self, checkout: &Path, commit: &str) -> Result<(), GitError> {
        let commits = self.keep(&[commit.to_owned()])?;
        if commits.is_empty() {
            return Ok(());
        }
        let common = common_folder(checkout)?;
        let git =
            self.git().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&common.join("objects")));
        let haves = haves(&self.refs()?);
        let received = self.pack(&git, &commits, &haves, |pack| self.receive(&commits, pack));
        let incoming = received.map_err(|error| explain(error, checkout, &common))?;
        if !incoming.large_files().is_empty() {
            let storage = large_file_storage(checkout, &common)?;
            for file in incoming.large_files() {
                if let Some(content) = file.open_in(&storage) {
                    self.store_large_file(file, content)?;
                }
            }
        }
        incoming.accept()
    }

    /// Copies a commit with its history and its Git LFS files into a clone. No ref moves.
    ///
    /// # Errors
    /// If the commit is not here, or the clone cannot be written.
    pub fn export(&self, checkout: &Path, commit: &str) -> Result<(), GitError> {
        let common = common_folder(checkout)?;
        let tips = Git::unconfined(checkout).text(&["for-each-ref", "--format=%(objectname)"])?;
        let tips: Vec<_> = tips.lines().map(str::to_owned).collect();
        let revisions = revisions(&[check_id(commit)?.to_owned()], &tips);
        let git = self
            .git()
            .env("GIT_OBJECT_DIRECTORY", common.join("objects"))
            .env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&self.objects()));
        let storage = large_file_storage(checkout, &common)?;
        for file in self.large_files_in(&git, &revisions, &[])? {
            if file.open_in(&storage).is_none()
                && let Some(content) = self.open_large_file(&file)
            {
                file.store_in(&storage, content)?;
            }
        }
        let packs = common.join("objects/pack/pack");
        let pack = ["pack-objects", "--revs", "-q", "--non-empty", &packs.to_string_lossy()];
        git.stream(&pack, &self.cancel, revisions.as_slice(), |_| Ok(()))
    }
}

/// Returns the git directory that has a checkout's objects.
fn common_folder(checkout: &Path) -> Result<PathBuf, GitError> {
    let mut common = checkout.join(".git");
    if !checkout.is_dir() {
        let why = "the folder does not exist".to_owned();
        return Err(GitError::Refused { folder: checkout.to_owned(), why });
    }
    if !common.join("objects").is_dir() {
        let found = Git::unconfined(checkout).run(&["rev-parse", "--git-common-dir"])?;
        common = checkout.join(OsStr::from_bytes(found.strip_suffix(b"\n").unwrap_or(&found)));
    }
    common.canonicalize().map_err(at(&common))
}

/// Returns the folder in which a checkout keeps the content of Git LFS files.
fn large_file_storage(checkout: &Path, common: &Path) -> Result<PathBuf, GitError> {
    let configured = Git::unconfined(checkout).line(&["config", "--get", "lfs.storage"])?;
    Ok(common.join(configured.as_deref().unwrap_or("lfs")))
}

/// Replaces git's message about a missing parent, if the checkout is a shallow clone.
fn explain(error: GitError, checkout: &Path, common: &Path) -> GitError {
    let is_unpackable =
        matches!(&error, GitError::Failed { command, .. } if command == "pack-objects");
    if !is_unpackable || !common.join("shallow").exists() {
        return error;
    }
    let why = "it is a shallow clone: run `git fetch --unshallow` there".to_owned();
    GitError::Refused { folder: checkout.to_owned(), why }
}
