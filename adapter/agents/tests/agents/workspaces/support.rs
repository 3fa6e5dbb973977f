//! Fixtures: an owner's clone, its replica, and workspaces.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_agents::repos::{Committed, OwnerClone, Replica, Workspace};
use nexus_ids::{CommitId, RepoId};

pub(crate) use crate::transfer::support::{commit, files, git, write};

/// A clone with one commit on `main`, and its replica.
pub(crate) struct Shop {
    _temporary: tempfile::TempDir,
    pub(crate) root: PathBuf,
    pub(crate) clone: PathBuf,
    pub(crate) replica: Replica,
    pub(crate) base: CommitId,
}

impl Shop {
    pub(crate) fn new() -> Self {
        Self::in_folder(tempfile::tempdir().unwrap())
    }

    pub(crate) fn in_folder(temporary: tempfile::TempDir) -> Self {
        let root = temporary.path().canonicalize().unwrap();
        let clone = repository(&root.join("shop"));
        let hooks = clone.join(".git/hooks");
        // These override the global config of the user who runs the tests.
        for (name, value) in [
            ("user.name", "Owner"),
            ("user.email", "owner@example.com"),
            ("commit.gpgSign", "false"),
            ("core.hooksPath", hooks.to_str().unwrap()),
        ] {
            git(&clone, &["config", name, value]);
        }
        let replica = Replica::open(&root.join("data/shop.git"), &RepoId(head(&clone).0)).unwrap();
        let mut shop =
            Self { _temporary: temporary, root, clone, replica, base: CommitId::default() };
        shop.base = shop.publish();
        shop
    }

    pub(crate) fn owner(&self) -> OwnerClone {
        OwnerClone::open(&self.clone).unwrap()
    }

    pub(crate) fn configure(&self, name: &str, value: &str) {
        git(&self.clone, &["config", name, value]);
    }

    /// Makes the clone's `HEAD` the head of the replica, and returns it.
    pub(crate) fn publish(&self) -> CommitId {
        let commit = head(&self.clone);
        self.replica.import(&self.clone, &commit).unwrap();
        self.in_replica(&["update-ref", "refs/heads/main", &commit]);
        self.in_replica(&["symbolic-ref", "HEAD", "refs/heads/main"]);
        commit
    }

    /// Commits a file and all other changes in the clone, and publishes that.
    pub(crate) fn advance(&self, name: &str, text: &str) -> CommitId {
        write(&self.clone.join(name), text);
        commit(&self.clone, "advance");
        self.publish()
    }

    /// Returns a workspace that does not exist yet.
    pub(crate) fn workspace(&self, name: &str) -> Workspace {
        let folder = self.root.join("data/tasks").join(name).join("shop");
        Workspace::new(folder, self.replica.clone(), self.owner())
    }

    /// Creates a workspace that lacks nothing.
    pub(crate) fn create(&self, base: &CommitId) -> Workspace {
        let workspace = self.workspace("one");
        assert_eq!(workspace.create("task/1", base).unwrap(), [""; 0]);
        workspace
    }

    pub(crate) fn in_replica(&self, arguments: &[&str]) -> String {
        git(self.replica.folder(), &[&["--git-dir=."], arguments].concat()).trim_end().to_owned()
    }

    /// Returns the names of a commit's files, separated by spaces.
    pub(crate) fn names(&self, commit: &CommitId) -> String {
        self.in_replica(&["ls-tree", "-r", "--name-only", commit]).replace('\n', " ")
    }

    pub(crate) fn show(&self, commit: &CommitId, format: &str) -> String {
        self.in_replica(&["log", "-1", &format!("--format={format}"), commit])
    }
}

/// Makes a repository with `.gitignore` and `cart.txt`.
pub(crate) fn repository(folder: &Path) -> PathBuf {
    write(&folder.join(".gitignore"), "/out\n.env\n");
    write(&folder.join("cart.txt"), "one\n");
    git(folder, &["init", "-q", "-b", "main"]);
    commit(folder, "first");
    folder.to_owned()
}

pub(crate) fn head(folder: &Path) -> CommitId {
    CommitId(git(folder, &["rev-parse", "HEAD"]).trim().to_owned())
}

pub(crate) fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

pub(crate) fn script(path: &Path, text: &str) {
    write(path, format!("#!/bin/sh\n{text}\n"));
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs a git command that stops at a conflict.
pub(crate) fn conflict(folder: &Path, arguments: &[&str]) {
    let mut command = Command::new("git");
    command.current_dir(folder).env("GIT_CONFIG_GLOBAL", "/dev/null").args(arguments);
    let output = command.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("CONFLICT"), "{output:?}");
}

/// Commits, and returns the new base, the commit and the notes.
pub(crate) fn done(
    workspace: &Workspace,
    base: &CommitId,
    head: &CommitId,
) -> (CommitId, CommitId, String) {
    match workspace.commit(base, head, "Fix the cart").unwrap() {
        Committed::Done { base, commit, notes } => (base, commit, notes.join("\n")),
        Committed::Refused(why) | Committed::RefusedByHook(why) => panic!("refused: {why}"),
    }
}

/// Returns the reason why a commit is refused.
pub(crate) fn refusal(workspace: &Workspace, base: &CommitId, head: &CommitId) -> String {
    match workspace.commit(base, head, "Fix the cart").unwrap() {
        Committed::Refused(why) | Committed::RefusedByHook(why) => why,
        done @ Committed::Done { .. } => panic!("{done:?}"),
    }
}

/// Returns whether Git LFS is installed. In CI it has to be.
pub(crate) fn has_lfs() -> bool {
    let is_installed = Command::new("git-lfs").arg("version").output().is_ok();
    if !is_installed {
        crate::runs::skip::skip("Git LFS", "git-lfs is not installed");
    }
    is_installed
}
