//! Merges a commit into a workspace: for the merge queue, or for an agent to resolve.

use std::collections::BTreeSet;
use std::path::PathBuf;

use nexus_git::{Git, GitError, index};
use nexus_ids::CommitId;

use super::private_git::Record;
use super::{Workspace, lfs, submodules};

/// The message of the commit that holds an agent's uncommitted work during a merge.
pub(super) const BEFORE_MERGE: &str = "Save work before merging the target branch";
/// The message of a merge into an agent's branch.
const MERGE_MESSAGE: &str = "Merge the target branch";

/// The result of [`Workspace::merge`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Merged {
    /// This commit, which is in the replica, contains both sides.
    Commit(CommitId),
    /// These files conflict. The workspace is as it was.
    Conflict(Vec<String>),
}

impl Workspace {
    /// Merges a commit into a workspace that has no changes, by a fast-forward if possible. A merge
    /// commit has the owner's identity and signature; no hook runs.
    ///
    /// # Errors
    /// If the replica lacks the commit, signing fails, or git fails for another reason.
    pub fn merge(&self, commit: &CommitId, message: &str) -> Result<Merged, GitError> {
        let _lock = self.open()?;
        let _commands = self.exclude_commands()?;
        self.check_commit(commit)?;
        let (branch, ours) =
            (self.private.required(Record::Branch)?, self.private.commit(Record::Base)?);
        self.configure(commit)?;
        self.private.set_head(&branch, &ours)?;
        let git = self.private.git_as_owner(&self.owner)?.0;
        let conflicts = run_merge(&git, commit, message);
        if !conflicts.as_ref().is_ok_and(BTreeSet::is_empty) {
            git.run(&["reset", "--quiet", "--merge"])?;
            lfs::fill(&self.private, &self.owner, &ours)?;
            return Ok(Merged::Conflict(names(conflicts?)));
        }
        let merged = CommitId(git.text(&["rev-parse", "--verify", "HEAD"])?);
        self.update_content(&merged)?;
        self.move_head(&branch, &merged)?;
        self.private.write(Record::Base, merged.as_bytes())?;
        Ok(Merged::Commit(merged))
    }

    /// Merges `head` into the agent's work, and returns the files whose conflicts the agent has to
    /// resolve. While earlier conflicts or a rebase are unfinished, it merges nothing.
    ///
    /// # Errors
    /// If the replica lacks the commit, or git fails. The files then stay as they were.
    pub fn start_merge(&self, head: &CommitId) -> Result<Vec<String>, GitError> {
        let _lock = self.open()?;
        let _commands = self.exclude_commands()?;
        self.check_commit(head)?;
        if self.unfinished_operation().is_some() {
            return Ok(Vec::new());
        }
        self.configure(head)?;
        let base = self.private.commit(Record::Base)?;
        let history = self.history(&base)?;
        let base = self.merged_base(&history, &base, head)?;
        let tree = self.stage(&base)?;
        let unresolved = self.unresolved(&history, &base, &tree)?;
        if !unresolved.is_empty() || self.replica.is_ancestor(head, &base)? {
            return Ok(names(unresolved));
        }
        let history = self.import_history(&history, &base)?;
        let is_committed = history.merge.is_none()
            && index::changes(&self.private.git(), &history.head, &tree)?.is_empty();
        let ours = match is_committed {
            true => history.head,
            false => self.commit_tree(&tree, &history.tips(), BEFORE_MERGE)?,
        };
        self.private.write(Record::BeforeMerge, ours.as_bytes())?;
        let conflicts = self.merge_for_agent(&ours, head);
        if conflicts.is_err() {
            self.undo_interrupted_merge()?;
        }
        self.private.delete(Record::BeforeMerge)?;
        conflicts.map(names)
    }

    /// Returns to the state before a [`Self::start_merge`] that did not finish, if there is one.
    pub(super) fn undo_interrupted_merge(&self) -> Result<(), GitError> {
        let Some(ours) = self.private.text(Record::BeforeMerge)?.map(CommitId) else {
            return Ok(());
        };
        // Staging first lets the reset delete the files that the merge had already added.
        self.stage(&ours)?;
        self.private.git().run(&["read-tree", "--reset", "-u", &ours])?;
        self.update_content(&ours)?;
        self.move_head(&self.private.required(Record::Branch)?, &ours)?;
        self.private.delete(Record::BeforeMerge)
    }

    fn merge_for_agent(
        &self,
        ours: &CommitId,
        head: &CommitId,
    ) -> Result<BTreeSet<PathBuf>, GitError> {
        let branch = self.private.required(Record::Branch)?;
        self.private.set_head(&branch, ours)?;
        let git = self.private.git().inherit(&["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"]);
        let conflicts = run_merge(&git, head, MERGE_MESSAGE)?;
        if !conflicts.is_empty() {
            // A sandboxed agent cannot choose a submodule's commit, so it gets the target's. That
            // is the last entry of a conflict.
            let index = git.index()?;
            let links =
                index.iter().filter(|(path, it)| it.is_gitlink() && conflicts.contains(*path));
            index::set_entries(&git, links.map(|(path, entry)| (path, Some(entry))), head)?;
        }
        self.update_content(head)?;
        self.move_head(&branch, &CommitId(git.text(&["rev-parse", "--verify", "HEAD"])?))?;
        if !conflicts.is_empty() {
            self.agent().set_merge(head)?;
        }
        Ok(conflicts)
    }

    /// Brings Git LFS files and submodules up to date with the index.
    fn update_content(&self, commit: &CommitId) -> Result<(), GitError> {
        let mut notes = Vec::from_iter(lfs::fill(&self.private, &self.owner, commit)?);
        notes.extend(submodules::update(&self.private, &self.owner, false)?);
        for note in notes {
            tracing::warn!(folder = %self.folder().display(), "{note}");
        }
        Ok(())
    }
}

/// Runs `git merge`, and returns the files that conflict.
fn run_merge(git: &Git, commit: &CommitId, message: &str) -> Result<BTreeSet<PathBuf>, GitError> {
    let message = format!("--message={}", message.replace('\0', ""));
    let merge = [
        "merge",
        "--quiet",
        "--ff",
        "--no-edit",
        "--no-log",
        "--no-stat",
        "--no-autostash",
        "--no-verify-signatures",
        "--cleanup=whitespace",
        &message,
        commit,
    ];
    // git refuses to replace a file whose time differs from the index.
    git.line(&["update-index", "-q", "--ignore-submodules", "--refresh"])?;
    let Err(error) = git.run(&merge) else { return Ok(BTreeSet::new()) };
    let unmerged = [
        "diff-index",
        "--cached",
        "-z",
        "--name-only",
        "--diff-filter=U",
        "--ignore-submodules=dirty",
        "HEAD",
        "--",
    ];
    let conflicts = git.paths(&unmerged)?;
    if conflicts.is_empty() { Err(error) } else { Ok(conflicts) }
}

fn names(paths: impl IntoIterator<Item = PathBuf>) -> Vec<String> {
    paths.into_iter().map(|path| path.to_string_lossy().into_owned()).collect()
}
