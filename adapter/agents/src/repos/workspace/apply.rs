//! Applies a change, the difference from a base to a result, as one commit.

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::private_git::Record;
use super::{Workspace, lfs};

/// Lists the files that conflict.
pub(super) const UNMERGED: [&str; 8] = [
    "diff-index",
    "--cached",
    "-z",
    "--name-only",
    "--diff-filter=U",
    "--ignore-submodules=dirty",
    "HEAD",
    "--",
];

/// The result of [`Workspace::apply`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Merged {
    /// This commit, which is in the replica, has the change.
    Commit(CommitId),
    /// These files conflict. The workspace is as it was.
    Conflict(Vec<String>),
}

impl Workspace {
    /// Applies the change from `base` to `result` in a workspace that has no changes. Returns the
    /// workspace's own commit if that has the change already, and `result` if it needs no rebase.
    ///
    /// A new commit has the result's author, by default its message, and the owner's committer
    /// identity and signature. No hook runs.
    ///
    /// # Errors
    /// If the replica lacks a commit, signing fails, or git fails for another reason.
    pub fn apply(
        &self,
        base: &CommitId,
        result: &CommitId,
        message: Option<&str>,
    ) -> Result<Merged, GitError> {
        self.apply_merging([base, result], None, message)
    }

    /// As [`Self::apply`]. With `merged`, there is always a new commit, which has that commit as
    /// its second parent.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub fn apply_merging(
        &self,
        [base, result]: [&CommitId; 2],
        merged: Option<&CommitId>,
        message: Option<&str>,
    ) -> Result<Merged, GitError> {
        let _lock = self.open()?;
        let _commands = self.exclude_commands()?;
        self.check_commit(base)?;
        self.check_commit(result)?;
        let branch = self.private.required(Record::Branch)?;
        let onto = self.private.commit(Record::Base)?;
        self.configure(result)?;
        self.private.set_head(&branch, &onto)?;
        // After a crash, this would add a parent to another task's commit.
        self.private.delete(Record::SecondParent)?;
        let applied = self.pick_change(&onto, [base, result], merged, message);
        if let Ok(Merged::Commit(commit)) = &applied {
            self.update_content(commit)?;
            self.move_head(&branch, commit)?;
            self.private.write(Record::Base, commit.as_bytes())?;
        } else {
            self.private.git().run(&["reset", "--quiet", "--merge"])?;
            lfs::fill(&self.private, &self.owner, &onto)?;
        }
        applied
    }

    /// Brings a change into the files and the index, and commits it if necessary.
    fn pick_change(
        &self,
        onto: &CommitId,
        [base, result]: [&CommitId; 2],
        merged: Option<&CommitId>,
        message: Option<&str>,
    ) -> Result<Merged, GitError> {
        let git = self.private.git().set("rerere.enabled", "false").set("merge.renames", "true");
        // A cherry-pick takes the commit's parent as the merge base, whatever the histories are.
        let tree = format!("{result}^{{tree}}");
        let change = git.text(&["commit-tree", "-p", base, "-m", "Change", &tree])?;
        // git refuses to replace a file whose time differs from the index.
        git.line(&["update-index", "-q", "--ignore-submodules", "--refresh"])?;
        if let Err(error) = git.run(&["cherry-pick", "--no-commit", &change]) {
            let paths = git.paths(&UNMERGED)?;
            let files = paths.iter().map(|path| path.to_string_lossy().into_owned()).collect();
            return if paths.is_empty() { Err(error) } else { Ok(Merged::Conflict(files)) };
        }
        if let Some(merged) = merged {
            self.check_commit(merged)?;
            self.private.write(Record::SecondParent, format!("{merged}\n").as_bytes())?;
        } else if git.text(&["write-tree"])?
            == git.text(&["rev-parse", "--verify", "HEAD^{tree}"])?
        {
            return Ok(Merged::Commit(onto.clone()));
        } else if base == onto && self.replica.parents(result)? == std::slice::from_ref(onto) {
            return Ok(Merged::Commit(result.clone()));
        }
        let message = match message {
            Some(message) => message.replace('\0', ""),
            None => self.replica.message(result)?,
        };
        let commit = [
            "commit",
            "--quiet",
            "--allow-empty",
            "--allow-empty-message",
            "--cleanup=whitespace",
            "--file=-",
        ];
        let as_owner = self.private.git_as_owner(&self.owner)?.0;
        self.replica
            .with_author_of(as_owner, result)?
            .run_with_input(&commit, message.as_bytes())?;
        Ok(Merged::Commit(CommitId(git.text(&["rev-parse", "--verify", "HEAD"])?)))
    }
}
