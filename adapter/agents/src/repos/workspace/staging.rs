//! Turns a workspace's files into a tree, in the node's own index.
//!
//! That index is kept between calls, so git reads only the files that have changed.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_git::index::{changes, ignored, parse_changes, set_entries};
use nexus_git::snapshot::{Differences, has_other_spelling, is_storable};
use nexus_git::{Entry, Git, GitError, files, records};
use nexus_ids::CommitId;

use super::Workspace;

/// The result of staging.
#[derive(Debug)]
pub(super) struct Staged {
    pub(super) tree: String,
    /// The files whose changes the tree lacks, because they contain a secret. Staging writes to the
    /// replica, where every later task can read even unreachable objects.
    pub(super) withheld: BTreeSet<PathBuf>,
}

impl Workspace {
    /// Updates the node's index from the files, and returns its tree.
    pub(super) fn stage(&self, base: &CommitId) -> Result<Staged, GitError> {
        match self.try_stage(base) {
            // A power cut damaged the index, or its objects were collected.
            Err(GitError::Failed { command, stderr })
                if command == "write-tree" || stderr.contains("index file") =>
            {
                files::remove(&self.private.index())?;
                self.private.git().run(&["read-tree", base])?;
                self.try_stage(base)
            }
            result => result,
        }
    }

    fn try_stage(&self, base: &CommitId) -> Result<Staged, GitError> {
        let git = self.private.git();
        let included = self.included()?;
        let differences = Differences::find(&git, base)?.without(&included);
        let mut withheld = differences.secret_files(&git, base)?;
        differences.without(&withheld).stage(&git, self.pin_folder())?;
        let mut tree = git.text(&["write-tree"])?;
        if self.follow_agent_index(&git, base, &tree, &included, &mut withheld)? {
            tree = git.text(&["write-tree"])?;
        }
        if included.is_empty() {
            return Ok(Staged { tree, withheld });
        }
        // A merge may have started or stopped tracking a file with the name of an included one.
        let changes = changes(&git, base, &tree)?;
        let reverted = changes.iter().filter(|change| included.contains(&change.path));
        if set_entries(&git, reverted.map(|change| (&change.path, change.old.as_ref())), base)? {
            tree = git.text(&["write-tree"])?;
        }
        Ok(Staged { tree, withheld })
    }

    /// Returns the folder through which git reads the files of a confined agent.
    fn pin_folder(&self) -> Option<&Path> {
        self.private.is_isolated().then_some(&self.private.directory)
    }

    /// Takes from the agent's index what the files cannot tell: which ignored files are tracked,
    /// and the commits of submodules. Returns whether the node's index changed.
    fn follow_agent_index(
        &self,
        git: &Git,
        base: &CommitId,
        tree: &str,
        included: &BTreeSet<PathBuf>,
        withheld: &mut BTreeSet<PathBuf>,
    ) -> Result<bool, GitError> {
        let Some(index) = self.agent().index() else { return Ok(false) };
        let compare = ["diff-index", "--cached", "-z", "--raw", "--ignore-submodules=dirty", tree];
        let result = git.clone().env("GIT_INDEX_FILE", index).try_run(&compare, &[], u64::MAX)?;
        if result.code != Some(0) {
            return Ok(false);
        }
        let changes = parse_changes(&result.output);
        let mut entries = Vec::new();
        let mut tracked = Vec::new();
        let mut untracked = Vec::new();
        for change in changes.iter().filter(|change| !included.contains(&change.path)) {
            let path = &change.path;
            match (&change.old, &change.new) {
                (old, Some(new)) if new.is_gitlink() => {
                    let is_known =
                        old.as_ref().is_some_and(Entry::is_gitlink) || is_submodule(git, path)?;
                    entries.extend(is_known.then_some((path, Some(new))));
                }
                (None, _) if is_storable(self.folder(), path) => tracked.push(path),
                (Some(old), None) if !change.is_unmerged => match old.is_gitlink() {
                    true => entries.push((path, None)),
                    false => untracked.push(path),
                },
                _ => {}
            }
        }
        // An earlier snapshot may have added files that were ignored only afterwards.
        let dropped = ignored(git, untracked)?;
        withheld.retain(|path| !dropped.contains(path));
        entries.extend(dropped.iter().map(|path| (path, None)));
        let has_entries = set_entries(git, entries, tree)?;
        // The agent's index keeps the old name of a file whose letter case `mv` has changed.
        let (doubtful, certain): (Vec<_>, Vec<_>) =
            tracked.into_iter().partition(|path| has_other_spelling(self.folder(), path));
        let mut forced = Differences::default();
        forced.untracked = ignored(git, doubtful)?;
        forced.untracked.extend(certain.into_iter().cloned());
        if forced.untracked.is_empty() {
            return Ok(has_entries);
        }
        withheld.extend(forced.secret_files(git, base)?);
        forced.without(withheld).stage(git, self.pin_folder()).map(|()| true)
    }
}

/// Returns whether `.gitmodules` names a path. Nobody could check out any other nested repository.
fn is_submodule(git: &Git, path: &Path) -> Result<bool, GitError> {
    let list = ["config", "--file", ".gitmodules", "-z", "--get-regexp", r"^submodule\..*\.path$"];
    let list = git.try_run(&list, &[], u64::MAX)?.output;
    let value = [b"\n", path.as_os_str().as_bytes()].concat();
    Ok(records(&list).any(|setting| setting.ends_with(&value)))
}
