//! Makes the commit whose change undoes another one.

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::{Replica, check_id};
use crate::repos::OwnerClone;

impl Replica {
    /// Returns whether `head` has a commit that `git revert` has made of an earlier one.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn has_revert_of(&self, commit: &CommitId, head: &CommitId) -> Result<bool, GitError> {
        let range = format!("{}..{}", check_id(commit)?, check_id(head)?);
        let search = format!("--grep=This reverts commit {commit}");
        Ok(!self.git().text(&["rev-list", "-1", &search, &range, "--"])?.is_empty())
    }

    /// Returns a commit by the owner with the files of `commit`. It has no parent, so applying it
    /// as a change always makes a new commit, with the owner's signature.
    ///
    /// # Errors
    /// If the commit is not here, or git fails.
    pub fn commit_files_of(
        &self,
        commit: &CommitId,
        owner: &OwnerClone,
    ) -> Result<CommitId, GitError> {
        let mut git = self.git().inherit(&["GIT_AUTHOR_DATE"]);
        let settings = owner.settings()?;
        let author = settings.last(&["user.name"]).zip(settings.last(&["user.email"]));
        if let Some((name, email)) = author {
            git = git.env("GIT_AUTHOR_NAME", name).env("GIT_AUTHOR_EMAIL", email);
        }
        let tree = format!("{}^{{tree}}", check_id(commit)?);
        git.text(&["commit-tree", "-m", "Revert", &tree]).map(CommitId)
    }
}
