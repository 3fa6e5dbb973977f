//! Removes the folders that tasks do not need here any more. No work is lost: it stays on a branch,
//! or is set aside.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::repos::{Visits, Workspace, is_worktree};
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Event, RepoId, TaskId};
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, Repos, blocking};
use tokio::time::{Instant, timeout};

use super::assignments::wait_for_event;
use super::checkpoints::Checkpoints;
use super::folders::Folders;
use super::purges::{Purges, purged_at};
use crate::components::Components;

/// The delay before a removal is retried after a transient error.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Removes workspaces.
#[derive(Debug)]
pub(crate) struct Cleanup {
    context: Context,
    repos: Arc<Repos>,
    folders: Arc<Folders>,
    checkpoints: Arc<Checkpoints>,
    purges: Purges,
}

impl Cleanup {
    pub(crate) fn new(
        components: &Components,
        folders: &Arc<Folders>,
        checkpoints: &Arc<Checkpoints>,
    ) -> Self {
        Self {
            context: components.context.clone(),
            repos: Arc::clone(&components.repos),
            folders: Arc::clone(folders),
            checkpoints: Arc::clone(checkpoints),
            purges: Purges::new(components, folders),
        }
    }

    /// Removes folders as their tasks finish or leave this machine.
    pub(crate) async fn run(&self) {
        tokio::join!(
            Box::pin(self.remove_unneeded()),
            self.purges.run(),
            self.folders.placeholders.run()
        );
    }

    async fn remove_unneeded(&self) {
        let mut hints = self.context.cluster.background_hints();
        // The time of the next try for each folder that failed; none before a restart.
        let mut failed = BTreeMap::<PathBuf, Option<Instant>>::new();
        loop {
            failed.retain(|_, retry_at| retry_at.is_none_or(|at| at > Instant::now()));
            for (task, project) in self.folders.list() {
                let folder = self.folders.of(&task, &project);
                if failed.contains_key(&folder) || !self.is_unneeded(&task, &folder) {
                    continue;
                }
                match Box::pin(self.remove(task.id, &folder)).await {
                    Ok(()) => {}
                    // A conflict means that a second copy of rescued work has become possible.
                    Err(error)
                        if error.is_transient() || matches!(error, RepoError::Conflict(_)) =>
                    {
                        let task = task.id.0;
                        let shown = folder.display();
                        tracing::debug!(task, %error, "cannot remove {shown} yet");
                        failed.insert(folder, Some(Instant::now() + RETRY_INTERVAL));
                    }
                    Err(error) => {
                        tracing::warn!(task = task.id.0, "{} stays: {error}", folder.display());
                        failed.insert(folder, None);
                    }
                }
            }
            let changed = wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. }));
            if failed.values().any(Option::is_some) {
                timeout(RETRY_INTERVAL, changed).await.ok();
            } else {
                changed.await;
            }
        }
    }

    /// Returns whether a task is finished, or continues from its checkpoint on another machine.
    fn is_unneeded(&self, task: &Task, folder: &Path) -> bool {
        // Nothing of a purged task may be rescued or set aside.
        if purged_at(task).is_some() {
            return false;
        }
        let started = task.workflow.as_ref().and_then(|work| work.started.as_ref());
        let is_elsewhere = started.is_some_and(|it| it.node != self.context.cluster.node());
        (task.status.is_finished() || is_elsewhere) && workspace_repo(task, folder).is_some()
    }

    async fn remove(&self, id: TaskId, folder: &Path) -> Result<(), RepoError> {
        // A task that has come back keeps the lock for a whole run, and other folders are waiting.
        let in_use = |_elapsed| RepoError::Unavailable("an attempt uses the folder".to_owned());
        let _folder = timeout(RETRY_INTERVAL, self.folders.lock(id)).await.map_err(in_use)?;
        // The task may have come back, and this node may not know yet.
        let fresh = self.context.cluster.read(|view| tasks::task(view, id)).await?;
        if fresh.stale.is_some() {
            return Err(RepoError::Unavailable("no quorum".to_owned()));
        }
        let Some(task) = fresh.value.filter(|task| self.is_unneeded(task, folder)) else {
            return Ok(());
        };
        if Visits::of(folder).has_shell() {
            return Err(RepoError::Unavailable("a person has the workspace open".to_owned()));
        }
        let Some(repo) = workspace_repo(&task, folder) else { return Ok(()) };
        let notes = Box::pin(self.remove_workspace(&task, repo, folder)).await?;
        match task.workflow.as_ref().and_then(|work| work.code.as_ref()?.landed.as_ref()) {
            Some(commit) => tracing::info!(task = id.0, %commit, "merged and cleaned up"),
            None if !task.status.is_finished() => {
                tracing::info!(task = id.0, "cleaned up, because it continues on another machine");
            }
            None => tracing::info!(task = id.0, stage = ?task.stage(), "cleaned up"),
        }
        for note in notes {
            tracing::info!(task = id.0, "{} was removed. {note}", folder.display());
        }
        if let Some(parent) = folder.parent() {
            self.folders.placeholders.release(parent);
        }
        Ok(())
    }

    async fn remove_workspace(
        &self,
        task: &Task,
        repo: &RepoId,
        folder: &Path,
    ) -> Result<Vec<String>, RepoError> {
        let replicas = &self.repos.replicas;
        let owner = replicas.owner_clone(repo).await?;
        let replica = replicas.open(repo).await?;
        let workspace = Workspace::new(folder.to_owned(), replica, owner);
        self.checkpoints.rescue(task, &workspace).await?;
        let aside = self.folders.aside(task);
        blocking(&self.context.jobs, move || workspace.remove(&aside)).await
    }
}

/// Returns the repository of a task whose folder is a workspace. A worktree of `task offer`
/// is its owner's to remove.
fn workspace_repo<'a>(task: &'a Task, folder: &Path) -> Option<&'a RepoId> {
    let repo = task.workflow.as_ref()?.repo()?;
    if is_worktree(folder) { None } else { Some(repo) }
}
