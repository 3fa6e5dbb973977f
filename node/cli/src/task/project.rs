//! The repository and the branch of the current folder, for a new task.

use nexus_adapter::environment::has_agent_token;
use nexus_agents::repos::OwnerClone;
use nexus_contract::repos::{PATH_REPOS, RepoList, RepoView};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_vendors::install::quoted;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Failure, LocalArgs, prompt, repo};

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

/// Offers to add the current clone, if it is not added. Without that, a task would be neither
/// checked nor merged, so the command fails.
pub(super) async fn offer_to_add(caller: &CallerArgs, out: &mut Out) -> Result<(), Failure> {
    let clone = std::env::current_dir().ok().and_then(|folder| OwnerClone::open(&folder).ok());
    let Some(clone) = clone else { return Ok(()) };
    if has_agent_token() {
        return Ok(());
    }
    // This reports an unreachable node, which would look like a repository that is not added.
    caller.local.node()?.get::<RepoList>(PATH_REPOS).await?;
    if of_current_clone(&caller.local).await.is_some() {
        return Ok(());
    }
    let folder = clone.root().display();
    let question = format!("Add {folder} to nexus, and run its tasks on this machine?");
    if prompt::is_interactive(out) && prompt::confirm(&question, true, out)? {
        return repo::add_clone(clone.root(), caller, out).await;
    }
    let text = format!("{folder} is not added, so no task was created");
    let fix = "run `nexus repo add` first, or name another repository with --repo";
    Err(ApiError::new(ErrorCode::Conflict, text).with_hint(Hint::text(fix)).into())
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
