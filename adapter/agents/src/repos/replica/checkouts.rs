//! Copies commits between a replica and a clone, worktree or workspace on this machine.
//!
//! The packing runs in the replica, with the checkout's objects as an alternate. So git reads none
//! of the checkout's config, and knows all that the replica has even if the checkout is behind.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::packs::{haves, revisions};
use super::{Replica, check_id};
use crate::git::{Git, GitError, at, quoted, scratch_folder};
use crate::preserve::is_folder;

impl Replica {
    /// Copies a commit with its history and its Git LFS files from a checkout, which is not
    /// trusted: the objects pass the same checks as those from another machine.
    ///
    /// # Errors
    /// If the checkout lacks the commit or a part of its history, borrows objects from another
    /// replica, or as for [`Self::receive`].
    pub fn import(&self, checkout: &Path, commit: &str) -> Result<(), GitError> {
        self.import_from(checkout, commit, None)
    }

    /// Like [`Self::import`], but reads only the objects in a workspace's own `.git`. Its agent can
    /// write the alternates, and so name a repository that it may not read.
    pub(crate) fn import_own(&self, workspace: &Path, commit: &str) -> Result<(), GitError> {
        let objects = own_objects(workspace)?;
        self.import_from(workspace, commit, Some(objects.path()))
    }

    fn import_from(
        &self,
        checkout: &Path,
        commit: &str,
        objects: Option<&Path>,
    ) -> Result<(), GitError> {
        let commits = self.keep(&[commit.to_owned()])?;
        if commits.is_empty() {
            return Ok(());
        }
        let common = common_folder(checkout)?;
        let objects = objects.map_or_else(|| common.join("objects"), Path::to_owned);
        // An index of several packs could name files outside the folder.
        let git = self.git().set("core.multiPackIndex", "false");
        let git = git.env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&objects));
        if objects.join("info/alternates").exists() {
            self.check_alternates(&git, checkout)?;
        }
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

    /// Refuses alternates that lead to another replica. A clone may have others, for example from
    /// `git clone --reference`.
    fn check_alternates(&self, git: &Git, checkout: &Path) -> Result<(), GitError> {
        let own = self.folder.file_name().unwrap_or_default().to_string_lossy();
        let own = format!("/{own}/shared/objects");
        let counts = git.run(&["count-objects", "-v"])?;
        let counts = String::from_utf8_lossy(&counts);
        let alternates = counts.lines().filter_map(|line| line.strip_prefix("alternate: "));
        let mut paths = alternates.map(|path| path.trim_end_matches(['"', '/']));
        if paths.any(|path| path.ends_with(".git/shared/objects") && !path.ends_with(&own)) {
            let why = "it borrows the objects of another nexus repository: remove that line from \
                       objects/info/alternates in its git directory";
            return Err(GitError::Refused { folder: checkout.to_owned(), why: why.to_owned() });
        }
        Ok(())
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

/// Returns an object folder with links to a workspace's packs and loose objects, and no alternates.
fn own_objects(workspace: &Path) -> Result<TempDir, GitError> {
    let (objects, view) = (workspace.join(".git/objects"), scratch_folder()?);
    let refused = || {
        let why = "its .git/objects is missing, or contains links".to_owned();
        GitError::Refused { folder: workspace.to_owned(), why }
    };
    if !is_folder(&workspace.join(".git")) || !is_folder(&objects) {
        return Err(refused());
    }
    let objects = objects.canonicalize().map_err(at(&objects))?;
    for entry in fs::read_dir(&objects).map_err(at(&objects))?.flatten() {
        let (name, folder) = (entry.file_name(), entry.path());
        // Loose objects are in folders that are named by two digits.
        if name != "pack" && name.len() != 2 {
            continue;
        }
        let is_link = |file: fs::DirEntry| file.file_type().is_ok_and(|kind| kind.is_symlink());
        if !is_folder(&folder) || fs::read_dir(&folder).map_err(at(&folder))?.flatten().any(is_link)
        {
            return Err(refused());
        }
        symlink(&folder, view.path().join(name)).map_err(at(view.path()))?;
    }
    Ok(view)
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
