//! Prepares a task's workspace for `nexus task open`.
//!
//! The agent can write the workspace's git config, hooks and agent settings. A person's shell would
//! run them, so it gets the same sandbox as the agent's commands.

use std::path::PathBuf;
use std::sync::Arc;

use nexus_agents::repos::{Isolation, Workspace, workspace_isolation};
use nexus_agents::{Executor, GitError, sandbox};
use nexus_contract::ApiError;
use nexus_contract::repos::{OpenedWorkspace, SandboxLaunch};
use nexus_domain::{RepoId, TaskId};
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, Repos, blocking};
use nexus_rt::boxed;

use super::folders::Folders;
use crate::authors::Author;
use crate::components::Components;

/// Prepares workspaces for a person's commands.
#[derive(Debug)]
pub struct Opener {
    context: Context,
    repos: Arc<Repos>,
    folders: Arc<Folders>,
}

impl Opener {
    pub(crate) fn new(components: &Components, folders: &Arc<Folders>) -> Self {
        Self {
            context: components.context.clone(),
            repos: Arc::clone(&components.repos),
            folders: Arc::clone(folders),
        }
    }

    /// Prepares a task's workspace; `None` if this machine has none.
    ///
    /// # Errors
    /// If its sandbox cannot be prepared.
    #[boxed]
    pub async fn open(&self, id: TaskId) -> Result<Option<OpenedWorkspace>, ApiError> {
        let found = self.folders.list().into_iter().find(|(task, _)| task.id == id);
        let Some((task, project)) = found else { return Ok(None) };
        let Ok(folder) = self.folders.of(&task, &project).canonicalize() else { return Ok(None) };
        let Some((repo, isolation)) = workspace_isolation(&folder) else { return Ok(None) };

        let cluster = &self.context.cluster;
        let author = Author::of_task(cluster, id, &task.created_by);
        let is_for_other_person = author.includes_other_person(cluster);
        let is_isolated = isolation != Isolation::Host
            || !matches!(self.repos.environments.built_in_sandbox(&repo).await, Ok(None));

        let sandbox = if isolation == Isolation::Sandbox {
            Some(Box::pin(self.prepare_sandbox(&repo, folder.clone(), is_for_other_person)).await?)
        } else {
            None
        };
        Ok(Some(OpenedWorkspace { folder, is_for_other_person, is_isolated, sandbox }))
    }

    async fn prepare_sandbox(
        &self,
        repo: &RepoId,
        folder: PathBuf,
        is_for_other_person: bool,
    ) -> Result<SandboxLaunch, RepoError> {
        let Repos { environments, replicas, .. } = &*self.repos;
        let replica = replicas.open(repo).await?;
        let owner = replicas.owner_clone(repo).await?;
        let workspace = Workspace::new(folder, replica, owner);

        let executor = Executor::Sandbox(Box::new(environments.sandbox(repo)?));
        let executor = if is_for_other_person { executor.for_colleagues() } else { executor };
        let prepare = move || {
            let Executor::Sandbox(mounted) = workspace.mount(executor)? else {
                unreachable!("mounting keeps the kind of an executor");
            };
            let folder = workspace.folder();
            sandbox::prepare_launch(&mounted, folder)
                .map_err(|source| GitError::File { path: folder.to_owned(), source })
        };
        blocking(&self.context.jobs, prepare).await
    }
}
