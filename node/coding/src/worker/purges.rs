//! Erases this machine's copies of purged tasks. A marker file records each finished purge, so a
//! machine that was offline or has crashed catches up.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::GitError;
use nexus_agents::runs::Runs;
use nexus_agents::sandbox::remove_folder;
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Event, Fault, Read, RepoId, TaskId, repos};
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, Repos, blocking, wait_for_event};
use nexus_rt::{Backoff, boxed};
use tokio::time::{sleep, timeout};

use super::folders::Folders;
use crate::components::Components;

/// The folder of the markers, relative to the data folder.
const MARKERS: &str = "coding/purged";
/// The timeout for a task's agent to stop.
const VACATE_TIMEOUT: Duration = Duration::from_secs(30);
/// The first delay before a failed purge is retried, and the longest one.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);

/// Erases the workspaces, set-aside files and git objects of purged tasks.
#[derive(Debug)]
pub(super) struct Purges {
    context: Context,
    repos: Arc<Repos>,
    runs: Runs,
    folders: Arc<Folders>,
}

impl Purges {
    pub(super) fn new(components: &Components, folders: &Arc<Folders>) -> Self {
        Self {
            context: components.context.clone(),
            repos: Arc::clone(&components.repos),
            runs: components.runs.clone(),
            folders: Arc::clone(folders),
        }
    }

    /// Erases tasks as they are purged. Never returns.
    #[boxed]
    pub(super) async fn run(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        let is_purge = |event: &Event| {
            let Event::Task { id } = event else { return false };
            let task = cluster.read_local(|view| tasks::task(view, *id)).ok().flatten();
            task.as_ref().and_then(purged_at).is_some()
        };
        loop {
            let pending = cluster.read_local(|view| self.pending(view));
            let mut has_failed = pending.is_err();
            for (repo, purged) in pending.unwrap_or_default() {
                if let Err(error) = self.erase(&repo, &purged).await {
                    tracing::warn!(%repo, "cannot erase a purged task yet, retrying: {error}");
                    has_failed = true;
                }
            }
            if has_failed {
                sleep(backoff.next()).await;
            } else {
                backoff.reset();
                wait_for_event(&mut hints, &is_purge).await;
            }
        }
    }

    fn pending(&self, state: &dyn Read) -> Result<BTreeMap<RepoId, Vec<Task>>, Fault> {
        let mut pending = BTreeMap::<RepoId, Vec<Task>>::new();
        for task in tasks::purged(state) {
            let task = task?;
            let Some(code) = task.workflow.as_ref().and_then(|it| it.code.as_ref()) else {
                continue;
            };
            if self.marker(&task).is_some_and(|marker| !marker.exists())
                && repos::repository(state, &code.repo)?.is_some()
            {
                pending.entry(code.repo.clone()).or_default().push(task);
            }
        }
        Ok(pending)
    }

    fn marker(&self, task: &Task) -> Option<PathBuf> {
        let name = format!("{}-{}", task.id, purged_at(task)?);
        Some(self.context.data.join(MARKERS).join(name))
    }

    #[boxed]
    async fn erase(&self, repo: &RepoId, purged: &[Task]) -> Result<(), RepoError> {
        for task in purged {
            self.delete_folders(task).await?;
        }
        let ids: Vec<TaskId> = purged.iter().map(|task| task.id).collect();
        self.repos.erase_purged(repo).await?;
        for path in purged.iter().filter_map(|task| self.marker(task)) {
            fs::create_dir_all(self.context.data.join(MARKERS))
                .and_then(|()| fs::write(&path, ""))
                .map_err(|source| GitError::File { path, source })?;
        }
        tracing::info!(?ids, "purged tasks were erased from this machine");
        Ok(())
    }

    async fn delete_folders(&self, task: &Task) -> Result<(), RepoError> {
        let parent = self.folders.of(task, "");
        let vacate = async {
            let guard = self.folders.lock(task.id).await;
            for name in names_in(&parent) {
                self.runs.vacate(&parent.join(name)).await;
            }
            guard
        };
        let in_use = || RepoError::Unavailable(format!("an agent of task {} still runs", task.id));
        let _folder = timeout(VACATE_TIMEOUT, vacate).await.map_err(|_elapsed| in_use())?;
        // A first reviewer deletes its own workspace when it stops.
        let review = format!("{}{}-", super::first_reviews::FOLDER_PREFIX, task.id);
        let root = &self.repos.folders.tasks;
        let has_files = |name: &String| !names_in(&root.join(name)).is_empty();
        if names_in(root).iter().any(|name| name.starts_with(&review) && has_files(name)) {
            return Err(in_use());
        }
        let aside = self.folders.aside(task);
        let mut names = names_in(aside.parent().unwrap_or(&aside));
        names.retain(|name| is_replaced_workspace(name, task.id, task.created_at));
        let mut folders: Vec<_> = names.iter().map(|name| aside.with_file_name(name)).collect();
        let existing = Some(parent.clone()).filter(|it| it.exists());
        folders.extend([aside, parent]);
        let placeholders = Arc::clone(&self.folders.placeholders);
        let delete =
            |path: PathBuf| remove_folder(&path).map_err(|source| GitError::File { path, source });
        let delete_all = move || {
            folders.into_iter().try_for_each(delete)?;
            existing.inspect(|it| placeholders.release(it));
            Ok(())
        };
        blocking(&self.context.jobs, delete_all).await
    }
}

/// Returns the time of a task's purge.
pub(super) fn purged_at(task: &Task) -> Option<u64> {
    task.workflow.as_ref()?.code.as_ref()?.purged_at
}

/// Returns whether a set-aside folder is from a failover of this task. Its name ends in a time,
/// which tells it from that of an earlier cluster's task with the same id.
fn is_replaced_workspace(name: &str, task: TaskId, created_at: u64) -> bool {
    let time = name.strip_prefix(&format!("task-{task}-")).and_then(|it| it.parse::<u64>().ok());
    time.is_some_and(|time| time >= created_at)
}

fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_aside_folders_of_other_tasks_and_clusters_stay() {
        let matches = |name| is_replaced_workspace(name, TaskId(1), 50_000);
        assert!(matches("task-1-60000"));
        for name in ["task-12-60000", "task-1-40000", "task-1-6c81", "60000"] {
            assert!(!matches(name), "{name}");
        }
    }
}
