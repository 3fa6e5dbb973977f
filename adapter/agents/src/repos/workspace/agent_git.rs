//! The `.git` inside a workspace. The agent may change, lock or delete anything in it.
//!
//! The node writes its files directly, and reads them only with a confined git.

use std::fs;
use std::path::{Path, PathBuf};

use nexus_git::preserve::is_folder;
use nexus_git::{Checkout, Git, GitError, at, files, quoted};
use nexus_ids::CommitId;

use super::private_git::{self, PrivateGit};
use crate::repos::OwnerClone;

/// Prefixes of the owner's settings that the agent's git needs to see the files as the node does.
const COPIED: [&str; 10] = [
    "core.attributesfile",
    "core.autocrlf",
    "core.eol",
    "core.excludesfile",
    "core.ignorecase",
    "core.precomposeunicode",
    "filter.",
    "submodule.",
    "user.email",
    "user.name",
];
/// The agent's commits do not land, so they need no signature and must not ask for a key.
const OVERRIDES: &str = "[commit]\n\tgpgSign = false\n[gc]\n\tauto = 0\n[lfs]\n\tstorage = lfs\n";
/// The file that names the borrowed objects.
const ALTERNATES: &str = "objects/info/alternates";
/// The limit for a file that names a commit.
const REFERENCE_BYTES_MAX: u64 = 1_024;

/// The agent's git directory in the work tree of a [`PrivateGit`].
#[derive(Debug, Clone, Copy)]
pub(super) struct AgentGit<'a>(pub(super) &'a PrivateGit);

impl AgentGit<'_> {
    /// Creates or repairs the git directory. It borrows the same objects as the node's.
    pub(super) fn init(self, owner: &OwnerClone, commit: &CommitId) -> Result<(), GitError> {
        let directory = self.directory();
        if !is_folder(&directory) {
            files::remove(&directory)?;
        }
        for name in ["refs/heads", "lfs"] {
            files::create_parents(&self.0.folder, &Path::new(".git").join(name).join("file"))?;
        }
        files::remove(&directory.join("commondir"))?;
        let is_copied = |name: &str| COPIED.iter().any(|prefix| name.starts_with(prefix));
        let config = owner.settings()?.to_config(is_copied) + OVERRIDES;
        self.write("config", &(config + private_git::format_config(commit)))?;
        let objects = self.0.directory.join("objects");
        let objects = objects.canonicalize().map_err(at(&objects))?;
        // Libraries such as libgit2 do not understand a quoted path.
        let plain = objects.to_str().filter(|path| !path.contains('\n'));
        self.write(ALTERNATES, &plain.map_or_else(|| quoted(&objects), str::to_owned))?;
        private_git::copy_local_files(owner, &directory)
    }

    /// Returns a confined git; `None` if the git directory is gone, broken or another one.
    pub(super) fn open(self) -> Result<Option<Git>, GitError> {
        if !self.borrows_objects() {
            return Ok(None);
        }
        let directory = self.directory();
        let real = directory.canonicalize().map_err(at(&directory))?;
        match Checkout::find(&self.0.folder) {
            Ok(found) => {
                Ok(found.filter(|it| it.own == real && it.common == real).map(|it| it.git))
            }
            Err(error) if error.is_transient() => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Returns the agent's index, if it still belongs to the repository that the node created.
    pub(super) fn index(self) -> Option<PathBuf> {
        Some(self.directory().join("index"))
            .filter(|index| self.borrows_objects() && files::is_file(index))
    }

    /// Replaces the agent's index, even while `index.lock` exists.
    pub(super) fn copy_index(self, from: &Path) -> Result<(), GitError> {
        files::copy(from, &self.0.folder, Path::new(".git/index"))
    }

    /// Sets `HEAD`, on a branch or detached, with no merge in progress.
    pub(super) fn set_head(self, branch: Option<&str>, commit: &CommitId) -> Result<(), GitError> {
        private_git::set_head(&self.directory(), branch, commit)
    }

    /// Marks a merge of this commit as in progress.
    pub(super) fn set_merge(self, commit: &CommitId) -> Result<(), GitError> {
        self.write("MERGE_MSG", "Merge the target branch")?;
        self.write("MERGE_HEAD", commit)
    }

    /// Writes a text and a line break to a file of the git directory.
    pub(super) fn write(self, name: &str, text: &str) -> Result<(), GitError> {
        files::write(&self.0.folder, &format!(".git/{name}"), format!("{text}\n").as_bytes())
    }

    pub(super) fn has(self, name: &str) -> bool {
        files::exists(&self.directory().join(name))
    }

    /// Returns the object id in the first line of a file such as `MERGE_HEAD`.
    pub(super) fn id_in(self, name: &str) -> Option<CommitId> {
        let bytes = files::read(&self.directory().join(name), REFERENCE_BYTES_MAX)?;
        let id = str::from_utf8(&bytes).ok()?.lines().next()?;
        id.bytes().all(|byte| byte.is_ascii_hexdigit()).then(|| id.into())
    }

    /// Returns whether the git directory may have commits, stashes or staged content that `saved`
    /// lacks. The target branch does not count.
    pub(super) fn has_unsaved_work(
        self,
        saved: &CommitId,
        target: Option<&str>,
    ) -> Result<bool, GitError> {
        let Some(git) = self.open()? else { return Ok(files::exists(&self.directory())) };
        let fetched = format!("--exclude={}/*", super::pulls::FETCHED);
        // A snapshot has stashes and other branches too, but only until its task ends.
        for kept in [saved, "HEAD"] {
            let mut list = vec!["rev-list", "--max-count=1", &fetched, "--all", "--not", kept];
            list.extend(target);
            if git.line(&list)?.is_none_or(|found| !found.is_empty()) {
                return Ok(true);
            }
        }
        let staged = |commit: &CommitId| {
            let compare = ["diff-index", "--cached", "-z", "--name-only", "--diff-filter=AMT"];
            git.paths(&[&compare[..], &["--ignore-submodules=all", commit, "--"]].concat())
        };
        match staged(&"HEAD".into()).and_then(|new| Ok(!new.is_disjoint(&staged(saved)?))) {
            Err(error) if !error.is_transient() => Ok(true),
            result => result,
        }
    }

    /// Deletes the git directory. A crash leaves it whole or gone.
    pub(super) fn remove(self) -> Result<(), GitError> {
        let directory = self.directory();
        let trash = self.0.directory.join("trash");
        files::remove(&trash)?;
        if files::exists(&directory) {
            fs::rename(&directory, &trash).map_err(at(&directory))?;
        }
        files::remove(&trash)
    }

    pub(super) fn directory(self) -> PathBuf {
        self.0.folder.join(".git")
    }

    fn borrows_objects(self) -> bool {
        is_folder(&self.directory()) && self.has(ALTERNATES)
    }
}
