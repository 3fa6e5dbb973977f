//! A lock for each workspace, and a record of the checkpoint that it continues.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use nexus_agents::GitError;
use nexus_agents::repos::Workspace;
use nexus_domain::CommitId;
use nexus_domain::command::repos::Checkpoint;
use nexus_node_repos::{RepoError, blocking};
use nexus_rt::Jobs;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use crate::persisted::Persisted;

/// Maximum number of remembered proposals whose outcome is unknown.
const PROPOSED_MAX: usize = 16;

/// The commits of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CheckpointId {
    pub(super) files: CommitId,
    pub(super) session: Option<CommitId>,
}

impl CheckpointId {
    pub(super) fn of(checkpoint: &Checkpoint) -> Self {
        Self { files: checkpoint.files.commit.clone(), session: checkpoint.session.clone() }
    }
}

/// This machine's knowledge of a workspace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// The task's base at the last snapshot. The same files on another base give another commit.
    pub(super) base: Option<CommitId>,
    /// The latest checkpoint that was made or restored here, and is known to have reached the log.
    pub(super) acknowledged: Option<CheckpointId>,
    /// Checkpoints that were proposed without an answer. They may be in the log, or get there.
    proposed: Vec<CheckpointId>,
    /// The task's owner, if a copy of that session on this machine is behind the checkpoint.
    pub(super) outdated_session: Option<String>,
}

impl Record {
    pub(super) fn propose(&mut self, id: &CheckpointId) {
        if !self.proposed.contains(id) {
            self.proposed.drain(..self.proposed.len().saturating_sub(PROPOSED_MAX - 1));
            self.proposed.push(id.clone());
        }
    }

    pub(super) fn acknowledge(&mut self, id: &CheckpointId) {
        self.proposed.retain(|proposed| proposed != id);
        self.acknowledged = Some(id.clone());
    }

    /// Returns whether the workspace has everything that the log has: its checkpoint, or else only
    /// its base.
    pub(super) fn continues(&self, logged: Option<&CheckpointId>, base: Option<&CommitId>) -> bool {
        let Some(logged) = logged else { return base.is_some() && self.base.as_ref() == base };
        // The log drops the session when the task gets another owner.
        self.acknowledged.iter().chain(&self.proposed).any(|own| {
            own.files == logged.files && (logged.session.is_none() || own.session == logged.session)
        })
    }
}

/// The records of all workspaces, by folder.
#[derive(Debug)]
pub(super) struct Records {
    jobs: Jobs,
    stored: Arc<Persisted<BTreeMap<String, Record>>>,
    locks: Mutex<BTreeMap<PathBuf, Weak<AsyncMutex<()>>>>,
}

impl Records {
    pub(super) fn open(file: PathBuf, jobs: &Jobs) -> Self {
        Self {
            jobs: jobs.clone(),
            stored: Arc::new(Persisted::open(file)),
            locks: Mutex::default(),
        }
    }

    /// Waits until no other checkpoint, restore or rescue uses a workspace.
    pub(super) async fn lock<'a>(&'a self, workspace: &'a Workspace) -> Locked<'a> {
        let guard = self.lock_of(workspace.folder()).lock_owned().await;
        Locked { records: self, workspace, guard: Arc::new(guard) }
    }

    fn lock_of(&self, folder: &Path) -> Arc<AsyncMutex<()>> {
        let mut locks = nexus_rt::lock(&self.locks);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(folder).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(folder.to_owned(), Arc::downgrade(&lock));
        lock
    }
}

/// A locked workspace.
#[derive(Debug)]
pub(super) struct Locked<'a> {
    records: &'a Records,
    pub(super) workspace: &'a Workspace,
    guard: Arc<OwnedMutexGuard<()>>,
}

impl Locked<'_> {
    /// Runs blocking work, which keeps the lock to its end even if this future is dropped.
    pub(super) async fn git<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Workspace) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let workspace = self.workspace.clone();
        let guard = Arc::clone(&self.guard);
        let work = move || {
            let _guard = guard;
            work(&workspace)
        };
        blocking(&self.records.jobs, work).await
    }

    /// Returns the workspace's record, which is empty if there is none.
    pub(super) fn record(&self) -> Record {
        self.records.stored.read().get(&self.key()).cloned().unwrap_or_default()
    }

    /// Changes the record on disk, and returns it. Drops the records of deleted workspaces.
    pub(super) async fn update(
        &self,
        change: impl FnOnce(&mut Record) + Send,
    ) -> Result<Record, RepoError> {
        let old = self.record();
        let mut new = old.clone();
        change(&mut new);
        if new == old {
            return Ok(new);
        }
        let stored = Arc::clone(&self.records.stored);
        let key = self.key();
        self.git(move |_| {
            // After a failed write and a restart, work is rescued instead of being continued.
            stored.update(|records| {
                records.insert(key, new.clone());
                records.retain(|folder, _| Path::new(folder).exists());
            });
            Ok(new)
        })
        .await
    }

    fn key(&self) -> String {
        self.workspace.folder().to_string_lossy().into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(files: &CommitId, session: &str) -> CheckpointId {
        let session = Some(session.to_owned()).filter(|session| !session.is_empty());
        CheckpointId { files: files.to_owned(), session: session.map(CommitId) }
    }

    #[test]
    fn workspace_continues_a_checkpoint_whose_answer_was_lost() {
        let mut record = Record::default();
        record.acknowledge(&id(&"f1".into(), "s1"));
        record.propose(&id(&"f2".into(), "s2"));
        for logged in [id(&"f1".into(), "s1"), id(&"f2".into(), "s2"), id(&"f2".into(), "")] {
            assert!(record.continues(Some(&logged), None), "{logged:?}");
        }
        assert_eq!(record.acknowledged, Some(id(&"f1".into(), "s1")), "only that needs no rescue");
    }

    #[test]
    fn workspace_does_not_continue_the_work_of_another_machine() {
        let mut record = Record::default();
        record.acknowledge(&id(&"f1".into(), "s1"));
        record.propose(&id(&"f2".into(), "s2"));
        record.acknowledge(&id(&"f2".into(), "s2"));
        for logged in [id(&"f3".into(), "s2"), id(&"f2".into(), "s3"), id(&"f1".into(), "")] {
            assert!(!record.continues(Some(&logged), None), "{logged:?}");
        }
    }

    #[test]
    fn workspace_without_a_checkpoint_continues_only_on_its_base() {
        assert!(!Record::default().continues(None, None));
        let record = Record { base: Some("b1".into()), ..Record::default() };
        assert!(record.continues(None, Some(&"b1".into())));
        assert!(!record.continues(None, Some(&"b2".into())));
    }
}
