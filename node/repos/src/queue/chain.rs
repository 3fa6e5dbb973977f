//! Applies the changes of a batch to the head, one commit for each.

use futures::FutureExt as _;
use nexus_agents::repos::{Merged, ProjectFile};
use nexus_domain::command::repos::Stored;
use nexus_domain::limits::repos::MESSAGE_CHARS_MAX;
use nexus_domain::tasks::{Commits, PullRequest, Task};
use nexus_domain::{CommitId, TaskId};

use super::memory::Applied;
use super::round::{Round, outdated};
use crate::error::RepoError;

/// The size up to which project files are compared. A larger one fails the check.
const PROJECT_FILE_BYTES_MAX: u64 = 1024 * 1024;
/// The maximum number of subjects in the message for a result of several commits.
const SUBJECTS_MAX: usize = 100;

/// A task in the queue.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) task: TaskId,
    pub(super) base: CommitId,
    pub(super) result: Stored,
    pub(super) pull: Option<PullRequest>,
    title: String,
    message: Option<String>,
}

impl Entry {
    pub(super) fn of(task: Task) -> Option<Self> {
        let work = task.workflow?;
        let code = work.code?;
        Some(Self {
            task: task.id,
            base: code.base?.commit,
            result: code.result?,
            pull: code.pull,
            title: task.title.unwrap_or_default(),
            message: code.change.map(|change| change.message),
        })
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.task == other.task && self.result.commit == other.result.commit
    }
}

/// A task's commit in a chain.
#[derive(Debug, Clone)]
pub(super) struct Link {
    pub(super) entry: Entry,
    pub(super) commit: CommitId,
}

/// Returns the tasks of a chain.
pub(super) fn task_ids(chain: &[Link]) -> Vec<TaskId> {
    chain.iter().map(|link| link.entry.task).collect()
}

impl Round<'_> {
    /// Returns the chain that starts with `first`. Tasks that are approved meanwhile join it.
    pub(super) async fn gather(&mut self, first: &Link) -> Result<Vec<Link>, RepoError> {
        let mut chain = Vec::new();
        let mut count = 0;
        loop {
            let entries = self.batch()?;
            if !entries.first().is_some_and(|entry| entry.is_same(&first.entry)) {
                return Err(outdated());
            }
            if entries.len() <= count {
                return Ok(chain);
            }
            count = entries.len();
            chain = self.chain(entries).await?;
        }
    }

    /// Applies changes to the head in order. One that conflicts or is empty waits for a round in
    /// which it is first, because the cause may be an earlier change that does not land.
    pub(super) async fn chain(&mut self, entries: Vec<Entry>) -> Result<Vec<Link>, RepoError> {
        let mut chain = Vec::new();
        let mut tip = self.target.head.commit.clone();
        for entry in entries {
            let Applied { merged, ends_batch } = self.apply(&tip, &entry).boxed().await?;
            if let Merged::Commit(commit) = merged
                && commit != tip
            {
                tip.clone_from(&commit);
                chain.push(Link { entry, commit });
            }
            if ends_batch {
                break;
            }
        }
        Ok(chain)
    }

    pub(super) async fn apply(
        &mut self,
        onto: &CommitId,
        entry: &Entry,
    ) -> Result<Applied, RepoError> {
        self.memory.involved = vec![entry.task];
        let key = (onto.clone(), entry.task, entry.result.commit.clone());
        if let Some(applied) = self.memory.applied.get(&key) {
            return Ok(applied.clone());
        }
        let queue = self.queue;
        let repo = &self.job.repo;
        queue.replicas.fetch_stored(repo, &entry.result).await?;
        let message = self.message(entry).await?;
        let commits = Commits { base: entry.base.clone(), result: entry.result.commit.clone() };
        let slot = queue.checks.queue_slot(repo).await;
        let merged = queue.checks.apply(repo, Some(&slot), onto, &commits, Some(message.as_str()));
        let merged = merged.boxed().await?;
        let ends_batch = match &merged {
            Merged::Commit(commit) => self.has_new_project_file(onto, commit).await?,
            Merged::Conflict(_) => false,
        };
        let applied = Applied { merged, ends_batch };
        self.memory.applied.insert(key, applied.clone());
        Ok(applied)
    }

    /// Returns the message of a task's commit. A result that a person has pushed has no stored one.
    pub(super) async fn message(&self, entry: &Entry) -> Result<String, RepoError> {
        // The log cuts a long message at its end, where the trailers are.
        let is_whole = |message: &&String| message.chars().count() < MESSAGE_CHARS_MAX;
        if let Some(message) = entry.message.as_ref().filter(is_whole) {
            return Ok(message.clone());
        }
        let Entry { base, result, title, .. } = entry.clone();
        self.git(move |replica| {
            if replica.parents(&result.commit)? == std::slice::from_ref(&base) {
                return replica.message(&result.commit);
            }
            let subjects = replica.subjects(&base, &result.commit)?;
            let lines = subjects.iter().take(SUBJECTS_MAX).flat_map(|it| ["\n* ", it.as_str()]);
            Ok(format!("{title}\n{}", lines.collect::<String>()))
        })
        .await
    }

    /// Forgets the applied changes if the replica has lost one of them, as it may in a purge.
    pub(super) async fn forget_pruned_commits(&mut self) -> Result<(), RepoError> {
        let mut commits = Vec::new();
        for applied in self.memory.applied.values() {
            if let Merged::Commit(commit) = &applied.merged {
                commits.push(commit.clone());
            }
        }
        if !commits.is_empty() && !self.git(move |it| it.missing(&commits)).await?.is_empty() {
            self.memory.applied.clear();
        }
        Ok(())
    }

    async fn has_new_project_file(
        &self,
        parent: &CommitId,
        commit: &CommitId,
    ) -> Result<bool, RepoError> {
        let commits = [parent.clone(), commit.clone()];
        self.git(move |replica| {
            let [old, new] = commits
                .map(|it| replica.read_file(&it, ProjectFile::NAME, PROJECT_FILE_BYTES_MAX).ok());
            Ok(old != new)
        })
        .await
    }
}
