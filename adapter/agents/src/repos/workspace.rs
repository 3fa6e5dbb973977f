//! A workspace: a checkout in which an agent works on a task, or the node runs a check.
//!
//! It has two git directories. The folder's own `.git` belongs to the agent, so the node reads only
//! commits and file names from it (`agent_git`). The node's git directory lies beside the folder,
//! out of the agent's reach. It has the owner's settings and an index of its own, and writes to the
//! replica's objects (`private_git`).
//!
//! 1. `checkout`: creates, restores and resets, with `included` files, `submodules`, `lfs` and
//!    `clone_refs`.
//! 2. `staging`: turns the files into a tree; `history`: reads the agent's commits, and
//!    `other_work` its stashes and branches.
//! 3. `snapshot`, `merge`, `apply` and `commit` make commits, with a `message` and its `footers`;
//!    `markers` finds unresolved conflicts, and `draft` carries them and the base in a snapshot.
//! 4. `removal`: deletes the workspace with its `caches`, and sets aside what exists nowhere else.
//! 5. `isolation`: lets sandboxes and containers work in it, with `exports` of objects, commit
//!    `hooks`, `pre_push`, their `hook_copies`, and `trusted_settings`. A sandbox has it at the
//!    `clone_path`.
//! 6. `rehearsal`: tries the hooks, and breaks the sources, in the workspace of a trial.
//!
//! Operations on one workspace wait for each other, and each can be repeated after a crash.

mod agent_git;
mod apply;
mod borrowers;
mod caches;
mod checkout;
mod clone_path;
mod clone_refs;
mod commit;
mod draft;
mod exports;
mod footers;
mod history;
mod hook_copies;
mod hooks;
mod included;
mod isolation;
mod lfs;
mod markers;
mod merge;
mod message;
mod other_work;
mod pre_push;
mod private_git;
mod pulls;
mod rehearsal;
mod removal;
mod snapshot;
mod staging;
mod submodules;
mod trusted_settings;
mod visits;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use agent_git::AgentGit;
pub use apply::Merged;
pub use commit::Committed;
pub use hooks::HookFailure;
pub use isolation::{Isolation, workspace_isolation};
pub use merge::Moved;
pub use message::Message;
use nexus_git::preserve::is_folder;
use nexus_git::{GitError, at, files};
use nexus_ids::CommitId;
use private_git::{PrivateGit, Record};
pub use pulls::Pulled;
pub use snapshot::Snapshot;
pub use submodules::MissingSubmodule;
pub use visits::Visits;

use super::{OwnerClone, Replica};
use crate::executor::Executor;

/// The end of the name of the folder with the node's state. The whole name is `.NAME.nexus`.
const STATE_SUFFIX: &str = ".nexus";

/// A checkout of a replicated repository.
#[derive(Debug, Clone)]
pub struct Workspace {
    private: PrivateGit,
    replica: Replica,
    owner: OwnerClone,
    /// The isolation that each operation records; `None` keeps the recorded one.
    isolation: Option<Isolation>,
    /// The place of commit hooks.
    executor: Executor,
    /// The target branch of the task, unless it is that of the repository.
    target: Option<String>,
}

impl Workspace {
    /// Returns the workspace in a folder, which need not exist.
    pub fn new(folder: PathBuf, replica: Replica, owner: OwnerClone) -> Self {
        let folder = std::path::absolute(&folder).unwrap_or(folder);
        Self {
            private: private_git_of(folder),
            replica,
            owner,
            isolation: None,
            target: None,
            executor: Executor::HOST,
        }
    }

    /// Returns the top of the work tree.
    pub fn folder(&self) -> &Path {
        &self.private.folder
    }

    /// Returns the top of the owner's clone.
    pub fn clone_folder(&self) -> &Path {
        self.owner.root()
    }

    /// Returns whether the workspace is complete: neither half created nor half removed.
    pub fn exists(&self) -> bool {
        self.private.has(Record::Branch) && is_folder(self.folder())
    }

    /// Returns whether these commands may start Compose in the workspace.
    ///
    /// # Errors
    /// If git fails.
    pub fn may_use_compose(&self, commands: &str) -> Result<bool, GitError> {
        let list = ["ls-files", "-z", "--", ":(icase,glob)**/*compose*.y*ml"];
        Ok(commands.contains("compose") || !self.private.git().paths(&list)?.is_empty())
    }

    /// Writes a file for the agent that no commit will have, and returns its path.
    ///
    /// # Errors
    /// If the workspace does not exist, or the file cannot be written.
    pub fn attach(&self, name: &str, content: &[u8]) -> Result<PathBuf, GitError> {
        let _lock = self.open()?;
        let _commands = self.exclude_commands()?;
        let name = format!(".git/attachments/{name}");
        files::write(self.folder(), &name, content).map(|()| self.folder().join(name))
    }

    /// Waits for other operations on this workspace, and excludes them until the file is dropped.
    fn lock(&self) -> Result<File, GitError> {
        let state = state_folder(self.folder());
        fs::create_dir_all(&state).map_err(at(&state))?;
        let path = state.join("lock");
        let file = File::create(&path).map_err(at(&path))?;
        file.lock().map_err(at(&path))?;
        self.private.remove_stale_locks();
        self.record_isolation()?;
        Ok(file)
    }

    /// Locks an existing workspace, and repairs what a crash has left.
    fn open(&self) -> Result<File, GitError> {
        let missing = || self.refused("the workspace does not exist");
        if !self.exists() {
            return Err(missing());
        }
        let lock = self.lock()?;
        // It may have been removed during the wait.
        if !self.exists() {
            return Err(missing());
        }
        if !self.private.has_head() {
            self.configure(&self.private.commit(Record::Base)?)?;
        }
        self.undo_interrupted_merge()?;
        Ok(lock)
    }

    /// Copies the owner's current settings. The length of `commit` decides the object format.
    fn configure(&self, commit: &CommitId) -> Result<(), GitError> {
        let replica = self.replica.folder();
        self.private.configure(
            &self.owner,
            (&replica.join("objects"), &replica.join("lfs")),
            commit,
        )
    }

    /// Points the agent's branch and the node's at a commit, and gives the agent the node's index.
    fn move_head(&self, branch: &str, commit: &CommitId) -> Result<(), GitError> {
        let agent = self.agent();
        if agent.open()?.is_none() {
            agent.init(&self.owner, commit)?;
            if let Err(error) = self.copy_clone_refs(commit) {
                tracing::warn!(%error, "a workspace lacks the tags of the owner's clone");
            }
        }
        if let Some((target, tip)) = self.replica.target()? {
            agent.write(&format!("refs/heads/{target}"), &tip)?;
            agent.write(&format!("refs/remotes/origin/{target}"), &tip)?;
        }
        agent.copy_index(&self.private.index())?;
        agent.set_head(Some(branch), commit)?;
        self.private.set_head(branch, commit)?;
        self.private.write(Record::Saved, commit.as_bytes())
    }

    /// Checks that the replica has a commit, and that it is named by its full id.
    fn check_commit(&self, commit: &CommitId) -> Result<(), GitError> {
        let name = format!("{commit}^{{commit}}");
        let resolve = ["rev-parse", "--verify", "--quiet", "--end-of-options", &name];
        if self.replica.are_tips(&[commit])?
            || self.replica.git().line(&resolve)?.as_deref() == Some(commit)
        {
            return Ok(());
        }
        Err(self.refused(&format!("this machine lacks the commit {commit:?}")))
    }

    fn agent(&self) -> AgentGit<'_> {
        AgentGit(&self.private)
    }

    fn refused(&self, why: &str) -> GitError {
        GitError::Refused { folder: self.folder().to_owned(), why: why.to_owned() }
    }
}

/// Returns the replica's folder of `objects` and `lfs` that the workspace in `folder` borrows from.
pub(crate) fn borrowed_folder(folder: &Path) -> Option<PathBuf> {
    let objects =
        private_git_of(folder.to_owned()).directory.join("objects").canonicalize().ok()?;
    let shared = objects.parent()?;
    Some(Replica::existing(shared.parent()?)?.shared_folder()).filter(|folder| folder == shared)
}

/// Returns whether a name is that of a folder with the node's state of a workspace.
pub fn is_state_folder(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    name.starts_with('.') && name.ends_with(STATE_SUFFIX)
}

/// Returns whether a folder is a linked worktree of the owner's clone, rather than a workspace.
/// An agent can replace a workspace's `.git`, but not the node's state beside the workspace.
pub fn is_worktree(folder: &Path) -> bool {
    folder.join(".git").is_file() && !state_folder(folder).exists()
}

/// Returns the folder with the node's state of a workspace, which is removed together with it.
pub fn state_folder(folder: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(folder.file_name().unwrap_or_default());
    name.push(STATE_SUFFIX);
    folder.with_file_name(name)
}

fn private_git_of(folder: PathBuf) -> PrivateGit {
    PrivateGit { directory: state_folder(&folder).join("git"), folder }
}
