//! The node's git directory for a workspace or one of its submodules, and the records kept in it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError, at, files, records};
use nexus_ids::CommitId;

use super::isolation;
use crate::repos::OwnerClone;

/// The length of a SHA-256 object id in hexadecimal.
const SHA256_ID_CHARS: usize = 64;

/// Settings that override the owner's. A workspace is a full checkout on the data folder's disk,
/// and its new objects must survive a power cut.
const OVERRIDES: &str = "[core]
\tfileMode = true
\tsymlinks = true
\tsparseCheckout = false
\tignoreStat = false
\tsafecrlf = false
\tprotectHFS = true
\tlogAllRefUpdates = false
\tfsync = loose-object
\tfsyncMethod = batch
[index]
\tsparse = false
[checkout]
\tworkers = 0
[diff]
\tignoreSubmodules = dirty
[i18n]
\tcommitEncoding = UTF-8
[rerere]
\tenabled = false
[lfs]
\tstorage = lfs
";

/// The versions of git that need the older name of `core.fsync`. Newer ones warn about that name.
const WITHOUT_FSYNC: [&str; 4] = ["2.32", "2.33", "2.34", "2.35"];
/// The variables that hold the author and the committer.
const IDENTITY: [&str; 4] =
    ["GIT_AUTHOR_NAME", "GIT_AUTHOR_EMAIL", "GIT_COMMITTER_NAME", "GIT_COMMITTER_EMAIL"];
/// Starts gpg so that it fails instead of asking for a passphrase.
const GPG_SCRIPT: &str = "#!/bin/sh\nexec \"$GPG_PROGRAM\" --batch --pinentry-mode error \"$@\"\n";

/// A fact about a workspace that survives a restart.
#[derive(Debug, Clone, Copy)]
pub(super) enum Record {
    /// Exists while the folder holds nothing but an incomplete checkout.
    Creating,
    /// The workspace's branch. It exists only while the workspace is complete.
    Branch,
    /// The set-aside folder of a removal that has begun.
    Removing,
    /// The commit on which the work builds.
    Base,
    /// The latest commit that was checked out or made from the files.
    Saved,
    /// The commit and the base to return to if a merge is interrupted.
    BeforeMerge,
    /// The paths that were copied because of `.worktreeinclude`.
    Included,
    /// The fingerprints of those copies.
    Copies,
    /// The fingerprints of the ignored files after `setup`.
    SetupOutput,
    /// The paths of the submodules.
    Submodules,
    /// The conflicts and the chosen message of the change, as JSON.
    Draft,
    /// Exists once a move to a new base has had to leave out the agent's commit messages.
    LostMessages,
    /// The commit that git's next commit merges.
    SecondParent,
}

impl Record {
    fn file_name(self) -> &'static str {
        match self {
            Self::Creating => "nexus-creating",
            Self::Branch => "nexus-branch",
            Self::Removing => "nexus-removing",
            Self::Base => "nexus-base",
            Self::Saved => "nexus-saved",
            Self::BeforeMerge => "nexus-before-merge",
            Self::Included => "nexus-included",
            Self::Copies => "nexus-copies",
            Self::SetupOutput => "nexus-setup-output",
            Self::Submodules => "nexus-submodules",
            Self::Draft => "nexus-draft",
            Self::LostMessages => "nexus-lost-messages",
            Self::SecondParent => "MERGE_HEAD",
        }
    }
}

/// A work tree with a git directory that only the node can write.
#[derive(Debug, Clone)]
pub(super) struct PrivateGit {
    pub(super) folder: PathBuf,
    pub(super) directory: PathBuf,
}

impl PrivateGit {
    /// Creates or updates the git directory, with the owner's settings and these object folders.
    pub(super) fn configure(
        &self,
        owner: &OwnerClone,
        (objects, lfs): (&Path, &Path),
        commit: &CommitId,
    ) -> Result<(), GitError> {
        let directory = &self.directory;
        fs::create_dir_all(directory.join("refs")).map_err(at(directory))?;
        for (target, name) in [(objects, "objects"), (lfs, "lfs")] {
            files::link(&std::path::absolute(target).map_err(at(target))?, &directory.join(name))?;
        }
        let mut config = owner.settings()?.to_config(|_| true) + OVERRIDES + format_config(commit);
        let version = nexus_git::version()?;
        if WITHOUT_FSYNC.iter().any(|old| version.starts_with(&format!("git version {old}."))) {
            config.push_str("[core]\n\tfsyncObjectFiles = true\n");
        }
        if self.is_isolated() {
            config.push_str(&isolation::blocked_commands(owner));
        }
        let path = directory.join("config");
        nexus_rt::write_atomic(&path, config.as_bytes(), 0o600).map_err(at(&path))?;
        copy_local_files(owner, directory)?;
        files::write(directory, "HEAD", format!("{commit}\n").as_bytes())
    }

    /// Returns a git that runs the owner's filters and merge drivers, but no hooks.
    pub(super) fn git(&self) -> Git {
        Git::unconfined(&self.folder)
            .env("GIT_DIR", &self.directory)
            .env("GIT_WORK_TREE", &self.folder)
    }

    /// Returns a git that dates and signs commits like the owner's, and whether it has the owner's
    /// identity. Without one, it keeps that of nexus.
    pub(super) fn git_as_owner(&self, owner: &OwnerClone) -> Result<(Git, bool), GitError> {
        let inherited = ["commit.gpgSign", "GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"];
        let mut git = self.git().inherit(&inherited).without_prompts();
        let settings = owner.settings()?;
        let gpg = settings.last(&["gpg.program", "gpg.openpgp.program"]).unwrap_or("gpg");
        if ["gpg", "gpg2"].iter().any(|name| Path::new(gpg).ends_with(name)) {
            let script = self.directory.join("gpg");
            if !script.exists() {
                nexus_rt::write_atomic(&script, GPG_SCRIPT.as_bytes(), 0o700)
                    .map_err(at(&script))?;
            }
            git = git.env("GPG_PROGRAM", gpg).set("gpg.program", script.to_string_lossy());
        }
        // git would otherwise make up an address from the host name.
        let named = git.clone().inherit(&IDENTITY).set("user.useConfigOnly", "true");
        let has_identity = named.line(&["var", "GIT_AUTHOR_IDENT"])?.is_some()
            && named.line(&["var", "GIT_COMMITTER_IDENT"])?.is_some();
        Ok((if has_identity { named } else { git }, has_identity))
    }

    pub(super) fn index(&self) -> PathBuf {
        self.directory.join("index")
    }

    /// Returns false if a power cut has emptied `HEAD`, without which git does not start.
    pub(super) fn has_head(&self) -> bool {
        self.directory.join("HEAD").metadata().is_ok_and(|head| head.len() > 0)
    }

    /// Puts `HEAD` on a branch at this commit, with no merge in progress.
    pub(super) fn set_head(&self, branch: &str, commit: &CommitId) -> Result<(), GitError> {
        set_head(&self.directory, Some(branch), commit)
    }

    /// Deletes the locks of a git that was killed. The caller holds the workspace's lock.
    pub(super) fn remove_stale_locks(&self) {
        let mut names = ["index", "HEAD", "ORIG_HEAD", "AUTO_MERGE"].map(str::to_owned).to_vec();
        names.extend(self.text(Record::Branch).ok().flatten().map(|it| format!("refs/heads/{it}")));
        for name in names {
            // If one stays, git reports it.
            fs::remove_file(self.directory.join(format!("{name}.lock"))).ok();
        }
    }

    pub(super) fn has(&self, record: Record) -> bool {
        self.path(record).exists()
    }

    pub(super) fn read(&self, record: Record) -> Result<Option<Vec<u8>>, GitError> {
        let path = self.path(record);
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(at(&path)),
        }
    }

    pub(super) fn text(&self, record: Record) -> Result<Option<String>, GitError> {
        Ok(self.read(record)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Returns a record that every complete workspace has.
    pub(super) fn required(&self, record: Record) -> Result<String, GitError> {
        self.text(record)?.ok_or_else(|| at(&self.path(record))(ErrorKind::NotFound.into()))
    }

    /// Returns a record that must exist, and names a commit.
    pub(super) fn commit(&self, record: Record) -> Result<CommitId, GitError> {
        self.required(record).map(CommitId)
    }

    /// Returns a record of paths, each followed by a zero byte.
    pub(super) fn paths(&self, record: Record) -> Result<BTreeSet<PathBuf>, GitError> {
        let list = self.read(record)?.unwrap_or_default();
        Ok(records(&list).map(|name| OsStr::from_bytes(name).into()).collect())
    }

    pub(super) fn write(&self, record: Record, bytes: &[u8]) -> Result<(), GitError> {
        if self.read(record)?.as_deref() == Some(bytes) {
            return Ok(());
        }
        let path = self.path(record);
        fs::create_dir_all(&self.directory)
            .and_then(|()| nexus_rt::write_atomic(&path, bytes, 0o600))
            .map_err(at(&path))
    }

    pub(super) fn delete(&self, record: Record) -> Result<(), GitError> {
        files::remove(&self.path(record))
    }

    fn path(&self, record: Record) -> PathBuf {
        self.directory.join(record.file_name())
    }
}

/// Returns the settings that describe a repository whose object ids are as long as `commit`.
pub(super) fn format_config(commit: &CommitId) -> &'static str {
    if commit.len() == SHA256_ID_CHARS {
        "[core]\n\trepositoryformatversion = 1\n\tbare = false\n\
         [extensions]\n\tobjectformat = sha256\n"
    } else {
        "[core]\n\trepositoryformatversion = 0\n\tbare = false\n"
    }
}

/// Gives a git directory the owner's ignore rules and attributes, and the keys of git-crypt.
pub(super) fn copy_local_files(owner: &OwnerClone, directory: &Path) -> Result<(), GitError> {
    for name in ["info/exclude", "info/attributes"] {
        let rules = fs::read(owner.git_folder().join(name)).unwrap_or_default();
        files::write(directory, name, &rules)?;
    }
    let folders = [owner.checkout().own.as_path(), owner.git_folder()];
    match folders.iter().map(|folder| folder.join("git-crypt")).find(|keys| keys.is_dir()) {
        Some(keys) => files::link(&keys, &directory.join("git-crypt")),
        None => Ok(()),
    }
}

/// Sets `HEAD` and ends any merge. It writes the files itself, so no lock file can stop it.
pub(super) fn set_head(
    directory: &Path,
    branch: Option<&str>,
    commit: &CommitId,
) -> Result<(), GitError> {
    let mut head = format!("{commit}\n");
    if let Some(branch) = branch {
        files::write(directory, &format!("refs/heads/{branch}"), head.as_bytes())?;
        head = format!("ref: refs/heads/{branch}\n");
    }
    files::write(directory, "HEAD", head.as_bytes())?;
    ["MERGE_HEAD", "MERGE_MSG", "MERGE_MODE", "SQUASH_MSG"]
        .iter()
        .try_for_each(|name| files::remove(&directory.join(name)))
}
