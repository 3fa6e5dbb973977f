//! The repository and the branch of the current folder, for a new task.

use nexus_agents::repos::OwnerClone;
use nexus_contract::repos::{PATH_REPOS, RepoList, RepoView};
use nexus_vendors::install::quoted;

use crate::LocalArgs;

/// Returns the project of a task that is added in the current folder.
pub(crate) async fn default_name(local: &LocalArgs) -> Option<String> {
    match of_current_clone(local).await {
        None => super::offered::current_project(local).await,
        added => added,
    }
}

/// Returns the name of the added repository of which the current folder is a clone or worktree.
///
/// Errors are not reported: creating the task reports an unreachable node itself.
pub(crate) async fn of_current_clone(local: &LocalArgs) -> Option<String> {
    current_clone(local).await.map(|(repo, _branch)| repo.name)
}

/// Like [`of_current_clone`], but returns the repository, and the branch that is checked out.
pub(super) async fn current_clone(local: &LocalArgs) -> Option<(RepoView, Option<String>)> {
    let clone = OwnerClone::open(&std::env::current_dir().ok()?).ok()?;
    let list: RepoList = local.node().ok()?.get(PATH_REPOS).await.ok()?;
    if list.repositories.is_empty() {
        return None;
    }
    let id = clone.repo_id("HEAD").ok()?;
    let repo = list.repositories.into_iter().find(|repo| repo.id == id)?;
    Some((repo, clone.current_branch().ok().flatten()))
}

/// Returns a hint if the checked-out branch is not the one on which tasks land by default.
pub(super) fn branch_hint(repo: &RepoView, current: &str) -> Option<String> {
    (current != repo.branch).then(|| {
        format!(
            "this checkout is on {current}, but the task starts from {0} and lands on {0}; to \
             change that, cancel it and add it with `--branch {1}`",
            repo.branch,
            quoted(current)
        )
    })
}
