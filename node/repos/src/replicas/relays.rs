//! Relay copies: replicas that exist only because a token has fetched or pushed through this node.
//!
//! A marker file tells them from other replicas, which are never deleted here. A sync removes the
//! marker, because a holder or a person's clone then uses the replica.

use std::fs;
use std::io::ErrorKind;
use std::time::Duration;

use nexus_agents::repos::Replica;
use nexus_domain::tasks::{Stage, Task};
use nexus_domain::{Event, Fault, NodeId, Read, RepoId, repos, tokens};
use nexus_git::at;
use nexus_rt::{Backoff, boxed};
use tokio::sync::{Mutex, OwnedRwLockReadGuard};
use tokio::time::sleep;

use super::Replicas;
use crate::error::{RepoError, blocking};
use crate::log::{read_confirmed, wait_for_event};

/// The marker file in a relay copy.
const MARKER: &str = "nexus-relay";
/// The delay between two passes, each of which may read all tasks of a repository.
const PASS_DELAY: Duration = Duration::from_secs(2);
/// The longest delay before a failed deletion is retried.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);

impl Replicas {
    /// Creates a relay copy if there is no replica. The guard prevents its deletion.
    #[boxed]
    pub(crate) async fn begin_relay(
        &self,
        repo: &RepoId,
    ) -> Result<OwnedRwLockReadGuard<()>, RepoError> {
        let locks = self.locks(repo);
        let folder = self.folder(repo)?;
        let relaying = locks.relaying.read_owned().await;
        if !folder.exists() {
            let syncing = locks.sync.lock_owned().await;
            let repo = repo.clone();
            let create = move || {
                let _syncing = syncing;
                if folder.exists() {
                    return Ok(());
                }
                let marker = Replica::open(&folder, &repo)?.folder().join(MARKER);
                fs::write(&marker, "").map_err(at(&marker))
            };
            blocking(&self.context.jobs, create).await?;
        }
        self.has_relayed.notify_one();
        Ok(relaying)
    }

    /// Turns a relay copy into an ordinary replica. The caller holds the `sync` lock.
    pub(super) fn adopt_relay_copy(&self, repo: &RepoId) -> Result<(), RepoError> {
        let marker = self.folder(repo)?.join(MARKER);
        match fs::remove_file(&marker) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(at(&marker)(error).into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Deletes each relay copy once no task needs it. `changes` is locked while a person adds or
    /// clones a repository. Never returns.
    #[boxed]
    pub(crate) async fn delete_relay_copies(&self, changes: &Mutex<()>) {
        let mut hints = self.context.cluster.background_hints();
        let mut backoff = Backoff::new(PASS_DELAY, RETRY_DELAY_MAX);
        let is_relevant = |event: &Event| matches!(event, Event::Task { .. } | Event::Repo { .. });
        loop {
            let copies = self.relay_copies();
            let mut has_failed = false;
            for repo in &copies {
                if let Err(error) = Box::pin(self.delete_if_unneeded(repo, changes)).await {
                    tracing::info!(%repo, "cannot delete the relay copy yet: {error}");
                    has_failed = true;
                }
            }
            if !has_failed {
                backoff.reset();
                tokio::select! {
                    () = self.has_relayed.notified() => {}
                    () = wait_for_event(&mut hints, is_relevant), if !copies.is_empty() => {}
                }
            }
            sleep(backoff.next()).await;
        }
    }

    fn relay_copies(&self) -> Vec<RepoId> {
        let entries = fs::read_dir(self.context.data.join("repos")).into_iter().flatten().flatten();
        entries
            .filter(|entry| entry.path().join(MARKER).exists())
            .filter_map(|it| Some(RepoId(it.file_name().to_str()?.strip_suffix(".git")?.into())))
            .collect()
    }

    async fn delete_if_unneeded(
        &self,
        repo: &RepoId,
        changes: &Mutex<()>,
    ) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let node = self.context.cluster.node();
        if cluster.read_local(|view| is_needed(view, repo, node))? {
            return Ok(());
        }
        let locks = self.locks(repo);
        let folder = self.folder(repo)?;
        let (Ok(_change), Ok(_maintenance), Ok(_relaying), Ok(_syncing)) = (
            changes.try_lock(),
            self.maintenance.try_lock(),
            locks.relaying.try_write_owned(),
            locks.sync.try_lock_owned(),
        ) else {
            return Err(RepoError::Unavailable("it may be in use".to_owned()));
        };
        if !folder.join(MARKER).exists()
            || read_confirmed(cluster, |view| is_needed(view, repo, node)).await?
        {
            return Ok(());
        }
        let Some(replica) = Replica::existing(&folder) else { return Ok(()) };
        blocking(&self.context.jobs, move || replica.delete()).await
    }
}

/// Returns whether a node has to keep its relay copy. Without holders, it may be the last copy.
fn is_needed(state: &dyn Read, repo: &RepoId, node: NodeId) -> Result<bool, Fault> {
    let row = repos::repository(state, repo)?.unwrap_or_default();
    if row.holder(node).is_some() || (row.target.is_some() && row.holders.is_empty()) {
        return Ok(true);
    }
    for task in repos::unfinished_tasks_of(state, repo) {
        if needs_copy(&task?, node) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a token works on a task, or the node has a copy of its unfinished work.
fn needs_copy(task: &Task, node: NodeId) -> bool {
    let Some(work) = task.workflow.as_ref() else {
        return false;
    };
    if task.status.is_finished() {
        return false;
    }
    let has_token = work.owner.as_deref().and_then(tokens::token_of).is_some();
    let result = work.code.as_ref().and_then(|code| code.result.as_ref());
    (has_token && work.stage == Stage::InProgress)
        || result.is_some_and(|result| result.copies.contains(&node))
}
