//! Erases the objects of purged tasks from this machine's replica.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_agents::repos::Replica;
use nexus_domain::{RepoId, TaskId, tasks};
use nexus_rt::boxed;
use tokio::time::sleep;

use super::Replicas;
use crate::error::{RepoError, blocking};
use crate::log::read_confirmed;

/// The time for a commit that was just made or copied to get a ref.
const SETTLE_DELAY: Duration = Duration::from_secs(2);

impl Replicas {
    /// Fails if a task was purged. A machine that has just woken may not have applied the purge.
    #[boxed]
    pub(super) async fn check_not_purged(&self, id: TaskId) -> Result<(), RepoError> {
        let task = read_confirmed(&self.context.cluster, |view| tasks::task(view, id)).await?;
        if task.and_then(|task| task.workflow?.code?.purged_at).is_some() {
            return Err(RepoError::Unavailable(format!("task {id} was purged")));
        }
        Ok(())
    }

    /// Erases the objects that neither a ref of the log nor a workspace needs. The workspaces lie
    /// one or two levels below `parents`.
    #[boxed]
    pub(crate) async fn erase_garbage(
        &self,
        repo: &RepoId,
        parents: [PathBuf; 3],
    ) -> Result<(), RepoError> {
        let _only_one = self.maintenance.lock().await;
        let Some(replica) = Replica::existing(&self.folder(repo)?) else { return Ok(()) };
        let jobs = &self.context.jobs;
        let replica = replica.until(jobs.token());
        let own = replica.clone();
        blocking(jobs, move || own.restore_trash()).await?;

        // The sender of a commit keeps it until the log names it, so receivers can fetch it again.
        let publishing = self.locks(repo).publishing.write_owned().await;
        sleep(SETTLE_DELAY).await;
        drop(self.locks(repo).receiving.write_owned().await);
        read_confirmed(&self.context.cluster, |_| Ok(())).await?;
        self.move_all_refs(repo, &replica).await?;
        let own = replica.clone();
        blocking(jobs, move || own.forget_arrivals()).await?;
        drop(publishing);

        let own = replica.clone();
        let garbage = blocking(jobs, move || own.garbage()).await?;
        sleep(SETTLE_DELAY).await;
        let workspaces = move || {
            let outer: Vec<_> = parents.iter().flat_map(|it| subfolders(it)).collect();
            let inner: Vec<_> = outer.iter().flat_map(|it| subfolders(it)).collect();
            [outer, inner].concat()
        };
        blocking(jobs, move || replica.erase(garbage, &workspaces)).await
    }
}

fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders.map(|entry| entry.path()).collect()
}
