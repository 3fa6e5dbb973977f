//! The default project of a new task.

use nexus_agents::repos::OwnerClone;
use nexus_contract::repos::{PATH_REPOS, RepoList};

use crate::LocalArgs;

/// Returns the name of the added repository of which the current folder is a clone or worktree.
///
/// Errors are not reported: creating the task reports an unreachable node itself.
pub(crate) async fn of_current_clone(local: &LocalArgs) -> Option<String> {
    let clone = OwnerClone::open(&std::env::current_dir().ok()?).ok()?;
    let list: RepoList = local.node().ok()?.get(PATH_REPOS).await.ok()?;
    if list.repositories.is_empty() {
        return None;
    }
    let id = clone.repo_id("HEAD").ok()?;
    list.repositories.into_iter().find(|repo| repo.id == id).map(|repo| repo.name)
}
