//! A clone and its replica in a temporary folder, for tests with real git.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_agents::repos::{OwnerClone, Replica, Workspace};
use nexus_domain::CommitId;
use tempfile::TempDir;

pub(crate) struct Fixture {
    pub(crate) folder: TempDir,
    pub(crate) replica: Replica,
    /// The first commit, and so the repository's id. It ignores `cache`.
    pub(crate) root: CommitId,
    clone: PathBuf,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let clone = folder.path().join("clone");
        git(folder.path(), &["init", "--quiet", "--initial-branch=main", "clone"]);
        git(&clone, &["config", "user.name", "Anna"]);
        git(&clone, &["config", "user.email", "anna@example.com"]);
        git(&clone, &["config", "commit.gpgSign", "false"]);
        fs::write(clone.join(".gitignore"), "cache\n").unwrap();
        let root = commit_all(&clone);
        let replica =
            Replica::open(&folder.path().join("replica.git"), &root.as_str().into()).unwrap();
        replica.import(&clone, &root).unwrap();
        Self { folder, replica, root, clone }
    }

    /// Commits one file on top of `parent`, and imports the commit.
    pub(crate) fn commit(&self, parent: &CommitId, name: &str, text: &str) -> CommitId {
        git(&self.clone, &["checkout", "--quiet", "--detach", parent]);
        fs::write(self.clone.join(name), text).unwrap();
        self.imported(commit_all(&self.clone))
    }

    /// Merges two commits, and imports the result.
    pub(crate) fn merge(&self, ours: &CommitId, theirs: &CommitId) -> CommitId {
        git(&self.clone, &["checkout", "--quiet", "--detach", ours]);
        git(&self.clone, &["merge", "--quiet", "--no-edit", theirs]);
        self.imported(CommitId(git(&self.clone, &["rev-parse", "HEAD"])))
    }

    /// Gives a commit another message, and imports the result.
    pub(crate) fn reword(&self, commit: &CommitId, message: &str) -> CommitId {
        git(&self.clone, &["checkout", "--quiet", "--detach", commit]);
        git(&self.clone, &["commit", "--quiet", "--amend", "--message", message]);
        self.imported(CommitId(git(&self.clone, &["rev-parse", "HEAD"])))
    }

    /// Cherry-picks a commit onto another one, and imports the result.
    pub(crate) fn pick(&self, onto: &CommitId, commit: &CommitId) -> CommitId {
        git(&self.clone, &["checkout", "--quiet", "--detach", onto]);
        git(&self.clone, &["cherry-pick", commit]);
        self.imported(CommitId(git(&self.clone, &["rev-parse", "HEAD"])))
    }

    pub(crate) fn workspace(&self, folder: &Path) -> Workspace {
        let owner = OwnerClone::open(&self.clone).unwrap();
        Workspace::new(folder.to_owned(), self.replica.clone(), owner)
    }

    fn imported(&self, commit: CommitId) -> CommitId {
        self.replica.import(&self.clone, &commit).unwrap();
        commit
    }
}

fn commit_all(clone: &Path) -> CommitId {
    git(clone, &["add", "--all"]);
    git(clone, &["commit", "--quiet", "--message", "change"]);
    CommitId(git(clone, &["rev-parse", "HEAD"]))
}

fn git(folder: &Path, arguments: &[&str]) -> String {
    let mut git = Command::new("git");
    git.current_dir(folder).env("GIT_CONFIG_GLOBAL", "/dev/null").args(arguments);
    let output = git.output().unwrap();
    assert!(output.status.success(), "git {arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}
