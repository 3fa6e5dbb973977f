//! One round of a queue: from reading the head until some tasks have landed, or one has a verdict.

use std::time::Duration;

use futures::FutureExt as _;
use nexus_agents::GitError;
use nexus_agents::repos::{Merged, Replica};
use nexus_agents::runs::Fence;
use nexus_domain::command::landing::Verdict;
use nexus_domain::command::repos::{LandMode, Report};
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, Fault, Read};
use nexus_node_core::replica_peers::Peer;
use nexus_raft::Cluster;

use super::MergeQueue;
use super::chain::{Entry, Link, task_ids};
use super::checking::Finding;
use super::job::Job;
use super::memory::Memory;
use crate::consent::require_push;
use crate::error::{RepoError, blocking};
use crate::log::{on_this_machine, read_confirmed};

/// The number of lost races in a row after which people are told.
const LOST_RACES_MAX: u32 = 3;
/// The number of errors after which a task whose files git refuses goes to a person.
const ERRORS_MAX: u32 = 11;

/// The state of a round.
pub(super) struct Round<'a> {
    pub(super) queue: &'a MergeQueue,
    pub(super) cluster: &'a Cluster,
    pub(super) job: &'a Job,
    pub(super) fence: &'a Fence,
    pub(super) memory: &'a mut Memory,
    /// The target as the round has found it.
    pub(super) target: Target,
    /// The other workers that can run checks.
    pub(super) workers: Vec<Peer>,
    /// The timeout of each command.
    pub(super) timeout: Duration,
    replica: Replica,
}

impl<'a> Round<'a> {
    /// Succeeds once the log has the outcome of at least one task. [`RepoError::Conflict`] means
    /// that the branch or the queue has changed meanwhile.
    pub(super) async fn run(
        queue: &'a MergeQueue,
        job: &'a Job,
        fence: &'a Fence,
        memory: &'a mut Memory,
    ) -> Result<(), RepoError> {
        let cluster = &queue.context.cluster;
        let repo = &job.repo;
        memory.involved.clear();
        let mut target = job.target(cluster)?;
        if matches!(target.settings.land, LandMode::Push | LandMode::PullRequest) {
            target = queue.origins.sync(repo, Some(job.branch.as_str())).boxed().await?;
        }
        queue.checks.gate.admit(repo, &target)?;
        let commands = queue.checks.commands_at(repo, &target).boxed().await?;
        let timeout = commands.timeout;
        let can_split = commands.check.is_some();
        let mut needs = commands.needs.clone();
        let batch = cluster.read_local(|view| nexus_domain::tasks::mergeable(view, &target))?;
        needs.extend(
            batch.iter().flat_map(|it| &it.workflow).flat_map(|it| it.needed_labels()).cloned(),
        );
        let workers =
            if can_split { queue.replicas.other_workers(repo, &needs)? } else { Vec::new() };
        memory.begin_round(&target.head.commit, (target.settings.clone(), commands));
        if memory.lost_races >= LOST_RACES_MAX {
            let why = "cannot land tasks, because the branch keeps moving before the check ends. \
                       nexus keeps trying: pause other pushes to the branch, make the check \
                       faster, or open pull requests with `nexus repo add --land pr`";
            job.set_problem(cluster, Some(job.problem(why, false))).await;
        }
        let replica = queue.replicas.open(repo).await?;
        let mut round =
            Self { queue, cluster, job, fence, memory, target, workers, timeout, replica };
        round.forget_pruned_commits().await?;
        round.merge().boxed().await
    }

    async fn merge(&mut self) -> Result<(), RepoError> {
        let head = self.target.head.commit.clone();
        let entry = self.batch()?.into_iter().next().ok_or_else(outdated)?;
        let is_proposed = self.target.settings.land == LandMode::PullRequest;
        if is_proposed && let Some(branch) = self.continued_branch(&entry).boxed().await? {
            return self.continue_pull_request(entry, branch).boxed().await;
        }
        let Some(first) = self.apply_or_return(&head, entry).boxed().await? else { return Ok(()) };
        if first.commit == head {
            return self.land_in_log(&[first]).boxed().await;
        }
        if is_proposed {
            return self.open_pull_request(first).boxed().await;
        }
        let chain = self.gather(&first).boxed().await?;
        loop {
            match self.search(&head, &chain).boxed().await? {
                Finding::Failed(check) => {
                    return self.decide(&first.entry, &head, Verdict::Failed(check)).await;
                }
                Finding::Passed(links) => match (self.land(&links).boxed().await?, &links[..]) {
                    (None, _) => return Ok(()),
                    (Some(_), [_, .., tip]) => self.memory.note_refusal(&tip.commit),
                    (Some(refusal), _) => return self.decide(&first.entry, &head, refusal).await,
                },
            }
        }
    }

    /// Applies a change, or gives its task a verdict and returns `None`.
    pub(super) async fn apply_or_return(
        &mut self,
        onto: &CommitId,
        entry: Entry,
    ) -> Result<Option<Link>, RepoError> {
        let verdict = match self.apply(onto, &entry).boxed().await.map(|it| it.merged) {
            Ok(Merged::Commit(commit)) => return Ok(Some(Link { entry, commit })),
            Ok(Merged::Conflict(files)) => Verdict::Conflict(files),
            Err(error) if is_refusal(&error) && self.memory.errors_of(entry.task) >= ERRORS_MAX => {
                let why = on_this_machine(self.cluster, &error.to_string());
                Verdict::Refused(format!("the merge queue cannot merge it: {why}").into())
            }
            Err(error) => return Err(error),
        };
        self.decide(&entry, onto, verdict).await.map(|()| None)
    }

    /// Returns the tasks to merge, in order.
    pub(super) fn batch(&self) -> Result<Vec<Entry>, RepoError> {
        let tasks = self.cluster.read_local(|view| self.job.tasks(view))?;
        let mut entries: Vec<Entry> = tasks.into_iter().filter_map(Entry::of).collect();
        let chosen = self.memory.choose(&entries.iter().map(|it| it.task).collect::<Vec<_>>());
        entries.retain(|entry| chosen.contains(&entry.task));
        Ok(entries)
    }

    /// Reports the end of one task's merge.
    pub(super) async fn decide(
        &mut self,
        entry: &Entry,
        onto: &CommitId,
        verdict: Verdict,
    ) -> Result<(), RepoError> {
        let is_blamed = matches!(verdict, Verdict::Failed(_) | Verdict::Refused(_));
        let task = entry.task;
        let result = entry.result.commit.clone();
        let report =
            Report::Decided { task, result, onto: onto.clone(), verdict: Box::new(verdict) };
        self.memory.involved = vec![task];
        self.job.report(self.cluster, report).boxed().await?;
        if is_blamed {
            self.memory.note_blame(task);
        }
        Ok(())
    }

    /// Fails unless a quorum confirms that this machine may still publish these changes. The log
    /// cannot refuse an action on origin, and a machine that slept may not know its replacement.
    pub(super) async fn require_current(&self, links: &[Link]) -> Result<(), RepoError> {
        let job = self.job;
        let node = self.cluster.node();
        let is_current = read_confirmed(self.cluster, |view| {
            Ok(job.is_merger(view, node)? && are_queued(view, job, links)?)
        });
        if is_current.await? && job.target(self.cluster)?.settings == self.target.settings {
            return require_push(self.cluster, &job.repo, &task_ids(links));
        }
        Err(outdated())
    }

    /// Runs git work on the replica.
    pub(super) async fn git<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Replica) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let replica = self.replica.clone();
        blocking(&self.queue.context.jobs, move || work(&replica)).await
    }
}

/// Returns whether all of these tasks can still be merged, with the same results.
pub(super) fn are_queued(state: &dyn Read, job: &Job, links: &[Link]) -> Result<bool, Fault> {
    let queued: Vec<Entry> = job.tasks(state)?.into_iter().filter_map(Entry::of).collect();
    Ok(links.iter().all(|link| queued.iter().any(|entry| entry.is_same(&link.entry))))
}

/// Returns the error that starts a new round.
pub(super) fn outdated() -> RepoError {
    RepoError::Conflict("the branch, its settings or its queue changed during the merge".to_owned())
}

/// Returns whether git refuses a task's files. Other errors may end by themselves.
fn is_refusal(error: &RepoError) -> bool {
    matches!(error, RepoError::Git(GitError::Failed { .. } | GitError::Rejected(_)))
        && !error.is_transient()
}
