//! Copies commits between a replica and a clone, worktree or workspace on this machine.
//!
//! The packing runs in the replica, with the checkout's objects as an alternate. So git reads none
//! of the checkout's config, and knows all that the replica has even if the checkout is behind.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError, at, quoted};
use nexus_ids::CommitId;
use nexus_rt::no_follow::Folder;

use super::packs::{haves, revisions};
use super::{Incoming, LargeFile, Replica, check_id};

impl Replica {
    /// Copies a commit with its history and its Git LFS files from the owner's clone. The objects
    /// pass the same checks as those from another machine.
    ///
    /// # Errors
    /// If the clone lacks the commit or a part of its history, borrows objects from another
    /// replica, or as for [`Self::receive`].
    pub fn import(&self, clone: &Path, commit: &CommitId) -> Result<(), GitError> {
        let commits = self.keep(&[commit.to_owned()])?;
        if commits.is_empty() {
            return Ok(());
        }
        let common = common_folder(clone)?;
        let objects = common.join("objects");
        let git = self.git_borrowing(&objects);
        if objects.join("info/alternates").exists() {
            self.check_alternates(&git, clone)?;
        }
        let incoming =
            self.receive_from(&git, &commits).map_err(|error| explain(error, clone, &common))?;
        if incoming.large_files().is_empty() {
            return incoming.accept();
        }
        let storage = large_file_storage(clone, &common)?;
        self.accept_with(incoming, |file| file.open_in(&storage))
    }

    /// Like [`Self::import`], from a folder whose `.git` an agent can write. It reads only the
    /// objects and Git LFS files in that `.git`, and follows no setting, alternate or symbolic
    /// link, with which the agent could name a repository that it may not read.
    ///
    /// # Errors
    /// If that `.git` lacks the commit or contains links, or as for [`Self::receive`].
    pub fn import_own(&self, workspace: &Path, commit: &CommitId) -> Result<(), GitError> {
        let commits = self.keep(&[commit.to_owned()])?;
        if commits.is_empty() {
            return Ok(());
        }
        let unusable = |error: io::Error| match at(workspace)(error) {
            error if error.is_disk_full() => error,
            _ => GitError::Refused {
                folder: workspace.to_owned(),
                why: "its .git/objects is missing, or contains links".to_owned(),
            },
        };
        let own = Folder::open(workspace).and_then(|folder| folder.folder(Path::new(".git")));
        let own = own.map_err(unusable)?;
        let objects = self.quarantine()?;
        share_objects(&own, objects.path()).map_err(unusable)?;
        let incoming = self.receive_from(&self.git_borrowing(objects.path()), &commits)?;
        self.accept_with(incoming, |file| file.open_below(&own))
    }

    fn git_borrowing(&self, objects: &Path) -> Git {
        // An index of several packs could name files outside the folder.
        let git = self.git().set("core.multiPackIndex", "false");
        git.env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(objects))
    }

    fn receive_from(&self, git: &Git, commits: &[CommitId]) -> Result<Incoming, GitError> {
        let haves = haves(&self.refs()?);
        self.pack(git, commits, &haves, |pack| self.receive(commits, pack))
    }

    /// Stores those Git LFS files of a pack that `open` finds, and accepts the pack.
    fn accept_with(
        &self,
        incoming: Incoming,
        open: impl Fn(&LargeFile) -> Option<File>,
    ) -> Result<(), GitError> {
        for file in incoming.large_files() {
            if let Some(content) = open(file) {
                self.store_large_file(file, content)?;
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
    pub fn export(&self, checkout: &Path, commit: &CommitId) -> Result<(), GitError> {
        let common = common_folder(checkout)?;
        let tips = Git::unconfined(checkout).text(&["for-each-ref", "--format=%(objectname)"])?;
        let tips: Vec<_> = tips.lines().map(CommitId::from).collect();
        let revisions = revisions(&[check_id(commit)?.into()], &tips);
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

/// Gives a private folder the packs and loose objects of a git directory, and no alternates.
fn share_objects(git_directory: &Folder, to: &Path) -> io::Result<()> {
    let objects = git_directory.folder(Path::new("objects"))?;
    // Loose objects are in folders that are named by two digits.
    let has_objects = |name: &PathBuf| name.as_os_str() == "pack" || name.as_os_str().len() == 2;
    for name in objects.names()?.into_iter().filter(has_objects) {
        let folder = objects.folder(&name)?;
        let copy = to.join(&name);
        fs::create_dir(&copy)?;
        for file in folder.names()? {
            match folder.share(&file, &copy.join(&file)) {
                // The agent's git has renamed a temporary file.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                shared => shared?,
            }
        }
    }
    Ok(())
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

/// Returns the folder in which the owner's clone keeps the content of Git LFS files.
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
