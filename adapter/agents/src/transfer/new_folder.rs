//! Creates a new folder from an archive. It is staged near its destination, and renamed at the end.

use std::fs;
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError};
use tempfile::TempDir;

use super::place::repository_at;
use super::repository::Repository;
use super::shadow::{Shadow, init};
use super::snapshot::Snapshot;
use super::state::State;
use super::{Manifest, MoveError, at, scratch};

/// A complete folder at a temporary path.
#[derive(Debug)]
pub(super) struct StagedFolder {
    /// Deleted on drop, with the folder unless that was moved.
    scratch: TempDir,
}

impl StagedFolder {
    /// Stages the folder for the destination `root`.
    pub(super) fn new(
        manifest: &Manifest,
        state: &State,
        root: &Path,
        bundle: &Path,
    ) -> Result<Self, MoveError> {
        if !state.is_whole {
            return Err(MoveError::Folder {
                folder: root.to_owned(),
                why: "lacks the commits that the session archive builds on: try the move again"
                    .to_owned(),
            });
        }
        // A rename needs the same file system. Missing parent folders are created at the end.
        let parent = root.ancestors().skip(1).find(|folder| folder.is_dir()).unwrap_or(root);
        let scratch = scratch(parent).map_err(|error| MoveError::Folder {
            folder: root.to_owned(),
            why: format!("cannot be created: {error}"),
        })?;
        let staged = Self { scratch };
        let folder = staged.folder();
        fs::create_dir(&folder).map_err(at(&folder))?;
        if state.is_repository {
            repository(manifest, state, &folder, bundle)?;
        } else {
            let shadow = Shadow::new(&folder, None)?;
            unbundle(&shadow.git, bundle)?;
            shadow.git.run(&["read-tree", "-m", "-u", &state.files.work])?;
        }
        Ok(staged)
    }

    fn folder(&self) -> PathBuf {
        self.scratch.path().join("folder")
    }

    /// Moves the folder to its destination, which must be missing or contain only empty folders.
    /// Those are kept, unless the session has a file of the same name.
    pub(super) fn finish(&self, root: &Path) -> Result<(), MoveError> {
        if let Some(parent) = root.parent() {
            fs::create_dir_all(parent).map_err(at(parent))?;
        }
        // If the destination is unreadable or has other content, the rename fails.
        for entry in fs::read_dir(root).into_iter().flatten().flatten() {
            let old = entry.path();
            let new = self.folder().join(entry.file_name());
            if is_empty_folder(&old) {
                if new.symlink_metadata().is_err() {
                    fs::create_dir(&new).map_err(at(&new))?;
                }
                fs::remove_dir(&old).map_err(at(&old))?;
            }
        }
        fs::rename(self.folder(), root).map_err(at(root))
    }
}

/// Returns whether a path is an empty folder, and not a link to one.
pub(super) fn is_empty_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
        && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none())
}

/// Imports the objects of a bundle.
pub(super) fn unbundle(git: &Git, bundle: &Path) -> Result<(), GitError> {
    git.run(&["bundle", "unbundle", &bundle.to_string_lossy()]).map(|_| ())
}

fn repository(
    manifest: &Manifest,
    state: &State,
    folder: &Path,
    bundle: &Path,
) -> Result<(), MoveError> {
    init(folder, state.is_sha256)?;
    if !state.shallow.is_empty() {
        let shallow = folder.join(".git/shallow");
        fs::write(&shallow, state.shallow.join("\n") + "\n").map_err(at(&shallow))?;
    }
    let git = Git::unconfined(folder);
    unbundle(&git, bundle)?;
    for (name, value) in &state.settings {
        git.run(&["config", name, value])?;
    }
    for (name, url) in &state.remotes {
        git.run(&["config", &format!("remote.{name}.url"), url])?;
        let branches = format!("+refs/heads/*:refs/remotes/{name}/*");
        git.run(&["config", &format!("remote.{name}.fetch"), &branches])?;
    }
    head(&git, manifest)?;
    let repository =
        repository_at(folder)?.ok_or_else(|| super::damaged("its git repository is invalid"))?;
    if manifest.commit.is_some() {
        repository.checkout.git.run(&["reset", "-q", "--hard"])?;
    }
    changes(&repository, &state.files)
}

fn head(git: &Git, manifest: &Manifest) -> Result<(), GitError> {
    match (&manifest.branch, &manifest.commit) {
        (Some(branch), commit) => {
            let name = format!("refs/heads/{branch}");
            git.run(&["check-ref-format", &name])?;
            git.run(&["symbolic-ref", "HEAD", &name])?;
            commit.as_ref().map_or(Ok(Vec::new()), |id| git.run(&["update-ref", &name, id]))?;
        }
        (None, Some(id)) => drop(git.run(&["update-ref", "--no-deref", "HEAD", id])?),
        (None, None) => {}
    }
    Ok(())
}

/// Applies the uncommitted changes to a clean checkout.
fn changes(repository: &Repository, files: &Snapshot) -> Result<(), MoveError> {
    let shadow = Shadow::new(&repository.checkout.root, Some(repository))?;
    let before = shadow.base(repository)?;
    shadow.git.run(&["read-tree", "-m", "-u", &before, &files.work])?;
    repository.checkout.git.run(&["read-tree", "--reset", &files.index])?;
    // The exit code is nonzero if there are changes.
    repository.checkout.git.try_run(&["update-index", "-q", "--refresh"], &[], u64::MAX)?;
    Ok(())
}
