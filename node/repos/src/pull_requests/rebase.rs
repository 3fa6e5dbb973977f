//! Rebases a pull request's branch, so that it has the same files as its merge with the target.
//!
//! Each commit keeps its author and message. A conflict that a merge commit has resolved is
//! resolved in the last commit that changes the file, or else in a further commit.

use futures::FutureExt as _;
use nexus_agents::GitError;
use nexus_agents::repos::{Merged, Replica};
use nexus_domain::tasks::Commits;
use nexus_domain::{CommitId, RepoId};

use super::PullRequests;
use crate::checks::Slot;
use crate::error::{RepoError, blocking};
use crate::landed::change_of;

/// The number of commits up to which a branch is rebased.
const REBASED_MAX: usize = 100;

/// A rebase that may be made.
pub(super) struct Rebase<'a> {
    pub(super) pulls: &'a PullRequests,
    pub(super) repo: &'a RepoId,
    pub(super) tip: &'a CommitId,
    /// The head of the target branch.
    pub(super) head: &'a CommitId,
    /// A commit with the files that the result must have.
    pub(super) merged: &'a CommitId,
}

/// The commits that only the pull request's branch has.
struct OwnCommits {
    /// Their changes, oldest first and without those of merges.
    changes: Vec<Commits>,
    has_merge: bool,
}

impl Rebase<'_> {
    /// Returns whether the forge's own rebase would give the right files. Only a merge commit can
    /// hide a conflict that the forge does not report.
    pub(super) async fn is_trivial(&self) -> Result<bool, RepoError> {
        let Some(own) = self.own_commits().await?.filter(|own| own.has_merge) else {
            return Ok(true);
        };

        let slot = self.pulls.checks.queue_slot(self.repo).await;
        let mut rebased = self.head.clone();
        for change in &own.changes {
            match self.apply(&slot, &rebased, change, None).await? {
                Merged::Commit(commit) => rebased = commit,
                Merged::Conflict(_) => return Ok(false),
            }
        }
        self.has_merged_files(&rebased).await
    }

    /// Returns the rebased tip; `None` if there are too many commits, or a conflict remains.
    pub(super) async fn run(&self, target: &str) -> Result<Option<CommitId>, RepoError> {
        let Some(own) = self.own_commits().await? else { return Ok(None) };
        let slot = self.pulls.checks.queue_slot(self.repo).await;
        let mut rebased = self.head.clone();
        let mut left = own.changes.as_slice();
        while let Some((change, later)) = left.split_first() {
            let mut applied = self.apply(&slot, &rebased, change, None).await?;
            if let Merged::Conflict(files) = applied {
                let resolved = self.resolve(&rebased, change, files, later).await?;
                applied = self.apply(&slot, &rebased, &resolved, None).await?;
            }
            let Merged::Commit(commit) = applied else { return Ok(None) };
            rebased = commit;
            left = later;
        }

        // This adds no commit if the files are right already.
        let owner = self.pulls.replicas.owner_clone(self.repo).await?;
        let merged = self.merged.clone();
        let result = self.git(move |replica| replica.commit_files_of(&merged, &owner)).await?;
        let rest = Commits { base: rebased.clone(), result };
        let message = format!("Resolve the conflicts with {target}");
        match self.apply(&slot, &rebased, &rest, Some(&message)).await? {
            Merged::Commit(commit) => Ok(self.has_merged_files(&commit).await?.then_some(commit)),
            Merged::Conflict(_) => Ok(None),
        }
    }

    /// Returns a change that replaces the conflicting files. One that a later commit changes again
    /// gets this commit's version, so that the later commit keeps its diff.
    async fn resolve(
        &self,
        onto: &CommitId,
        change: &Commits,
        conflicts: Vec<String>,
        later: &[Commits],
    ) -> Result<Commits, RepoError> {
        let onto = onto.clone();
        let change = change.clone();
        let later = later.to_vec();
        let merged = self.merged.clone();
        self.git(move |replica| {
            let mut finished = conflicts.clone();
            for Commits { base, result } in &later {
                let changed = replica.changes(base, result, 0)?.files;
                finished.retain(|file| !changed.contains(file));
            }
            Ok(Commits {
                base: replica.graft_files(&change.base, &conflicts, &onto)?,
                result: replica.graft_files(&change.result, &finished, &merged)?,
            })
        })
        .await
    }

    /// Returns `None` if the branch has too many commits.
    async fn own_commits(&self) -> Result<Option<OwnCommits>, RepoError> {
        let tip = self.tip.clone();
        let head = self.head.clone();
        let all = self.git(move |replica| replica.log(Some(&head), &tip, REBASED_MAX + 1)).await?;
        let plain = all.iter().rev().filter(|commit| commit.parents.len() == 1);
        let changes = Vec::from_iter(plain.filter_map(change_of));
        let has_merge = changes.len() < all.len();
        Ok((all.len() <= REBASED_MAX).then_some(OwnCommits { changes, has_merge }))
    }

    async fn has_merged_files(&self, commit: &CommitId) -> Result<bool, RepoError> {
        let commit = commit.clone();
        let merged = self.merged.clone();
        self.git(move |it| Ok(it.tree_at(&commit, "")? == it.tree_at(&merged, "")?)).await
    }

    async fn apply(
        &self,
        slot: &Slot,
        onto: &CommitId,
        change: &Commits,
        message: Option<&str>,
    ) -> Result<Merged, RepoError> {
        self.pulls.checks.apply(self.repo, Some(slot), onto, change, message).boxed().await
    }

    async fn git<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Replica) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let replica = self.pulls.replicas.open(self.repo).await?;
        blocking(&self.pulls.context.jobs, move || work(&replica)).await
    }
}
