//! Removes the folders that tasks do not need here any more. No work is lost: it stays on a branch,
//! or is set aside.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::repos::{Visits, Workspace, is_worktree};
use nexus_agents::worktrees::{FinalTip, abandoned_branches, abandoned_tip};
use nexus_domain::command::board::Offer;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::tasks::{self, Stage, Task, Workflow};
use nexus_domain::{CommitId, Event, RepoId, TaskId};
use nexus_node_core::Context;
use nexus_node_format::tasks::logged_branch;
use nexus_node_repos::{RepoError, Repos, blocking, propose};
use tokio::time::{Instant, timeout};

use super::assignments::wait_for_event;
use super::checkpoints::Checkpoints;
use super::folders::{Folders, offer_branch};
use super::offers::export;
use super::purges::{Purges, purged_at};
use super::settings::WorkerSettings;
use crate::components::Components;

/// The delay before a removal is retried after a transient error.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Removes worktrees and workspaces.
#[derive(Debug)]
pub(crate) struct Cleanup {
    context: Context,
    repos: Arc<Repos>,
    settings: Arc<WorkerSettings>,
    folders: Arc<Folders>,
    checkpoints: Arc<Checkpoints>,
    purges: Purges,
}

impl Cleanup {
    pub(crate) fn new(
        components: &Components,
        settings: &Arc<WorkerSettings>,
        folders: &Arc<Folders>,
        checkpoints: &Arc<Checkpoints>,
    ) -> Self {
        Self {
            context: components.context.clone(),
            repos: Arc::clone(&components.repos),
            settings: Arc::clone(settings),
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
                match Box::pin(self.remove(task.id, &project, &folder)).await {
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
        task.status.is_finished() || (is_elsewhere && workspace_repo(task, folder).is_some())
    }

    async fn remove(&self, id: TaskId, project: &str, folder: &Path) -> Result<(), RepoError> {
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
        let notes = match workspace_repo(&task, folder) {
            Some(repo) => Box::pin(self.remove_workspace(&task, repo, folder)).await?,
            None => {
                let tip = Box::pin(self.final_tip(&task, project)).await?;
                let tree = self.folders.worktree(&task, folder);
                let notes = blocking(&self.context.jobs, move || tree.remove(&tip)).await?;
                // The branch stays in any case, and `nexus task show` finds it on this machine.
                if let Err(error) = Box::pin(self.record_abandoned(&task, project)).await {
                    tracing::warn!(task = id.0, %error, "cannot record unreviewed work");
                }
                notes
            }
        };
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

    /// Returns the commit at which the branch of an offer's task stays: the approved one.
    async fn final_tip(&self, task: &Task, project: &str) -> Result<FinalTip, RepoError> {
        let cluster = &self.context.cluster;
        let approved = task.workflow.as_ref().filter(|work| work.stage == Stage::Done);
        // A person or an open agent that took the task over may have used this branch.
        let Some((work, started)) = approved.and_then(|work| Some((work, work.started.as_ref()?)))
        else {
            return Ok(FinalTip::Latest);
        };
        let has_moved = cluster.read_local(|view| tasks::moved_to(view, work))?.is_some();
        if started.node == cluster.node() && !has_moved {
            return Ok(FinalTip::Collected);
        }
        Ok(FinalTip::Elsewhere(self.fetch_result(work, project).await))
    }

    /// Brings a task's result into the offered folder, if that is possible now.
    async fn fetch_result(&self, work: &Workflow, project: &str) -> Option<CommitId> {
        let code = work.code.as_ref()?;
        let offer = self.offer_of(&code.repo, project)?;
        let result = code.result.as_ref()?;
        export(&self.context, &self.repos, &code.repo, result, &offer).await.ok()?;
        Some(result.commit.clone())
    }

    /// Records a task's `abandoned/` branches as rescued work, so that every machine names them.
    async fn record_abandoned(&self, task: &Task, project: &str) -> Result<(), RepoError> {
        let Some(code) = task.workflow.as_ref().and_then(|work| work.code.as_ref()) else {
            return Ok(());
        };
        let Some((offer, base)) = self.offer_of(&code.repo, project).zip(code.base.as_ref()) else {
            return Ok(());
        };
        let replicas = &self.repos.replicas;
        let base = base.commit.clone();
        let replica = replicas.open(&code.repo).await?;
        let clone = PathBuf::from(offer.folder);
        let pattern = format!("{}-*", offer_branch(task));
        let import = move || {
            let mut found = Vec::new();
            for branch in abandoned_branches(&clone, &pattern)? {
                if let Some(tip) = abandoned_tip(&clone, &branch, &base)? {
                    replica.import(&clone, &tip)?;
                    found.push((logged_branch(&branch), tip));
                }
            }
            Ok(found)
        };
        for (branch, tip) in blocking(&self.context.jobs, import).await? {
            let commit = replicas.publish_for(Some(task.id), &code.repo, &tip, None).await?;
            let command = RepoCommand::Rescued { task: task.id, branch, commit };
            propose(&self.context.cluster, command).await?;
        }
        Ok(())
    }

    /// Returns this machine's offer for a project, if its folder has a repository's history. The
    /// machine that made a result may have offered another one.
    fn offer_of(&self, repo: &RepoId, project: &str) -> Option<Offer> {
        let settings = self.settings.own();
        let cluster = &self.context.cluster;
        let offer = settings.offer_for(project)?;
        let repository = nexus_node_repos::repository(cluster, repo).ok()?;
        repository.holder(cluster.node()).filter(|it| it.offers.contains(&offer.project))?;
        Some(offer.clone())
    }
}

/// Returns the repository of a task whose folder is a workspace.
fn workspace_repo<'a>(task: &'a Task, folder: &Path) -> Option<&'a RepoId> {
    let repo = task.workflow.as_ref()?.repo()?;
    if is_worktree(folder) { None } else { Some(repo) }
}
