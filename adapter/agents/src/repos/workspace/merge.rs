//! Moves a task's change onto a new base, and leaves the conflicts for the agent.
//!
//! The merge is three-way from the old base, however the two bases are related. So a commit that
//! the new base has dropped, squashed or reverted does not come back.

use std::collections::BTreeSet;
use std::path::PathBuf;

use nexus_git::{Git, GitError, index};
use nexus_ids::CommitId;

use super::history::History;
use super::message::Message;
use super::private_git::Record;
use super::staging::Staged;
use super::{Workspace, lfs, submodules};

/// The message of the commit that holds an agent's uncommitted work during a merge.
pub(super) const BEFORE_MERGE: &str = "Save work before merging the target branch";
/// The message of the temporary commits of a merge.
const MERGE_MESSAGE: &str = "Merge the target branch";

/// The state of a workspace after [`Workspace::move_to_base`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moved {
    /// The commit on which the work builds now.
    pub base: CommitId,
    /// The files that have conflicted since the last result.
    pub conflicts: Vec<String>,
}

impl Workspace {
    /// Moves the agent's work onto `new`, as one commit with the messages of the agent's commits.
    /// `logged` is the task's base in the log. While conflict markers or an unfinished rebase
    /// remain, or a file contains a secret, it moves nothing.
    ///
    /// # Errors
    /// If the replica lacks the commit, or git fails. The files then stay as they were.
    pub fn move_to_base(&self, logged: &CommitId, new: &CommitId) -> Result<Moved, GitError> {
        let _lock = self.open()?;
        let _commands = self.exclude_commands()?;
        self.check_commit(new)?;
        self.configure(new)?;
        let (history, old) = self.history_and_base(logged)?;
        if self.unfinished_operation().is_some() {
            return self.moved(old, Vec::new());
        }
        let old = self.merged_base(&history, &old, new)?;
        self.private.write(Record::Base, old.as_bytes())?;
        let Staged { tree, withheld } = self.stage(&old)?;
        let unresolved = self.unresolved(&history, &old, &tree)?;
        let start = self.own_base(&history, &old)?.filter(|start| start != new);
        let Some(start) = start else { return self.moved(old, unresolved) };
        // Undoing a failed merge would lose the withheld changes.
        if !unresolved.is_empty() || !withheld.is_empty() {
            return self.moved(old, unresolved);
        }
        let own = self.own_messages(&history, [&old, &start])?;
        if own.is_none() {
            self.private.write(Record::LostMessages, b"")?;
        }
        let message = Message::Fallback(BEFORE_MERGE).with(None, &own.unwrap_or_default());
        let imported = self.import_history(&history, &old)?;
        let before = self.commit_tree(&tree, &imported.tips(), BEFORE_MERGE)?;
        self.private.write(Record::BeforeMerge, format!("{before} {old}").as_bytes())?;
        let replayed = self.replay(&history, [&start, new], &tree, &message);
        if replayed.is_err() {
            self.undo_interrupted_merge()?;
        }
        self.private.delete(Record::BeforeMerge)?;
        replayed?;
        self.moved(new.clone(), Vec::new())
    }

    /// Returns the commit on which the files build.
    ///
    /// # Errors
    /// If the workspace does not exist.
    pub fn recorded_base(&self) -> Result<CommitId, GitError> {
        self.private.commit(Record::Base)
    }

    fn moved(&self, base: CommitId, unresolved: Vec<PathBuf>) -> Result<Moved, GitError> {
        let mut conflicts = self.open_conflicts()?;
        conflicts.extend(names(unresolved));
        Ok(Moved { base, conflicts: conflicts.into_iter().collect() })
    }

    /// Returns to the state before a [`Self::move_to_base`] that did not finish, if there is one.
    pub(super) fn undo_interrupted_merge(&self) -> Result<(), GitError> {
        let Some(record) = self.private.text(Record::BeforeMerge)? else { return Ok(()) };
        let mut commits = record.split(' ').map(CommitId::from);
        let ours = commits.next().unwrap_or_default();
        // Staging first lets the reset delete the files that the merge had already added.
        self.stage(&ours)?;
        self.private.git().run(&["read-tree", "--reset", "-u", &ours])?;
        self.update_content(&ours)?;
        self.move_head(&self.private.required(Record::Branch)?, &ours)?;
        if let Some(base) = commits.next() {
            self.private.write(Record::Base, base.as_bytes())?;
        }
        self.private.delete(Record::BeforeMerge)
    }

    /// Commits the difference from `old` to the staged `tree` on `new`, with any conflict markers.
    fn replay(
        &self,
        history: &History,
        [old, new]: [&CommitId; 2],
        tree: &str,
        message: &str,
    ) -> Result<(), GitError> {
        let git = self.private.git();
        let branch = self.private.required(Record::Branch)?;
        // Two children of the old base have it as their merge base.
        let ours = self.commit_tree(tree, &[old], BEFORE_MERGE)?;
        let theirs = self.commit_tree(&format!("{new}^{{tree}}"), &[old], MERGE_MESSAGE)?;
        self.private.set_head(&branch, &ours)?;
        let conflicts = run_merge(&git, &theirs, MERGE_MESSAGE)?;
        if !conflicts.is_empty() {
            // A sandboxed agent cannot choose a submodule's commit, so it gets the target's. That
            // is the last entry of a conflict.
            let index = git.index()?;
            let links =
                index.iter().filter(|(path, it)| it.is_gitlink() && conflicts.contains(*path));
            index::set_entries(&git, links.map(|(path, entry)| (path, Some(entry))), new)?;
        }
        self.update_content(new)?;
        // Staging follows the agent's index, which still has the old commits of submodules.
        if self.agent().index().is_some() {
            self.agent().copy_index(&self.private.index())?;
        }
        let merged = self.stage(new)?.tree;
        let commit = match index::changes(&git, new, &merged)?.is_empty() {
            true => new.clone(),
            false => self.commit_tree(&merged, &[new], message)?,
        };
        self.settle_branches(history, &commit)?;
        self.move_head(&branch, &commit)?;
        self.record_conflicts(&conflicts, [&ours, new])?;
        self.private.write(Record::Base, new.as_bytes())
    }

    /// Brings Git LFS files and submodules up to date with the index.
    pub(super) fn update_content(&self, commit: &CommitId) -> Result<(), GitError> {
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
    let conflicts = git.paths(&super::apply::UNMERGED)?;
    if conflicts.is_empty() { Err(error) } else { Ok(conflicts) }
}

fn names(paths: impl IntoIterator<Item = PathBuf>) -> Vec<String> {
    paths.into_iter().map(|path| path.to_string_lossy().into_owned()).collect()
}
