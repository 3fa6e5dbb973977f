//! The submodules of a task: one that is missing delays the start, and changes inside one need a
//! person.

use std::sync::atomic::{AtomicBool, Ordering};

use nexus_domain::RepoId;
use nexus_node_repos::blocking;

use super::{Commit, RepositoryTasks};
use crate::worker::attempt::{Attempt, TaskError};

impl RepositoryTasks {
    /// Fails with a transient error while the workspace lacks a submodule that the task needs. The
    /// task then shows the cause, and another worker can take it.
    ///
    /// A submodule that the owner's clone lacks too is needed only if the check of the base fails.
    /// `has_failed` remembers that between tries.
    pub(super) async fn require_submodules(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        has_failed: &AtomicBool,
    ) -> Result<(), TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        let missing = blocking(&self.context.jobs, move || workspace.complete_submodules()).await?;
        let Some(first) = missing.iter().min_by_key(|it| it.may_be_optional) else { return Ok(()) };
        if !first.may_be_optional {
            return Err(TaskError::Transient(format!("it cannot start, because {}", first.why)));
        }
        if !has_failed.load(Ordering::Relaxed) {
            let base = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
            let check = self.check(attempt, repo, [&base, &base]).await;
            // If the base passes on another worker, the submodule is the likely difference.
            let fails_only_here = matches!(check, Err(TaskError::Transient(_)))
                && self.repos.checks.require_same_results(repo).is_err();
            if !fails_only_here && check?.is_none_or(|check| check.passed()) {
                return Ok(());
            }
            has_failed.store(true, Ordering::Relaxed);
        }
        Err(TaskError::Transient(format!(
            "it cannot start, because the check fails before any change and {}",
            first.why
        )))
    }

    /// Hands the task to a person if its commit lacks the agent's work in other repositories.
    pub(super) async fn require_whole_result(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        commit: &Commit,
    ) -> Result<(), TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        let is_empty = commit.id == commit.base;
        let names = blocking(&self.context.jobs, move || workspace.uncommittable_work(is_empty));
        let Some(names) = names.await? else { return Ok(()) };
        Err(TaskError::Permanent(format!(
            "nothing was submitted, because nexus cannot merge changes inside a submodule or \
             nested repository: {names:.500}. The work is in {}. Push it to that repository, and \
             reassign the task to update the submodule's commit. If the task is cancelled or \
             continues on another machine, the files move to {}",
            attempt.folder.display(),
            self.folders.aside(&attempt.assignment.task).display(),
        )))
    }
}
