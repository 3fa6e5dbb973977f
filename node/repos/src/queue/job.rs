//! One merge that the log has given to this machine: its retries, its lease and its cancellation.

use std::convert::Infallible;
use std::time::Duration;

use nexus_agents::GitError;
use nexus_agents::runs::Fence;
use nexus_domain::command::repos::{RepoCommand, Report, Stored};
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{Epoch, Event, Fault, NodeId, Read, RepoId, TaskId, repos};
use nexus_raft::Cluster;
use nexus_rt::{Backoff, lock};

use super::MergeQueue;
use super::landing::Lander;
use crate::error::RepoError;
use crate::lease::hold_lease;
use crate::log::{mergers, on_this_machine, propose, target, wait_for_event, wait_for_new_target};

/// The first delay before a failed attempt is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The maximum interval between reports, and so between attempts. A merger's lease is far longer.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);
/// The number of failed attempts after which another worker gets its turn. The cause may be local,
/// such as a full disk, a deleted clone or a missing `gh`.
const FAILURES_MAX: u32 = 6;

/// A merge, as the log assigned it.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) repo: RepoId,
    pub(super) task: TaskId,
    pub(super) epoch: Epoch,
    pub(super) title: String,
    /// The accepted commit.
    pub(super) result: Stored,
}

impl Job {
    /// Returns the merges that are assigned to a node.
    pub(super) fn all_of(state: &dyn Read, node: NodeId) -> Result<Vec<Self>, Fault> {
        let mut jobs = Vec::new();
        for target in repos::all(state)?.into_iter().filter_map(|repo| repo.target) {
            if let Some(first) = target.queue.first() {
                jobs.extend(tasks::task(state, *first)?.and_then(|task| Self::of(task, node)));
            }
        }
        Ok(jobs)
    }

    fn of(task: Task, node: NodeId) -> Option<Self> {
        let work = task.work.filter(|work| work.stage == Stage::Merging)?;
        let code = work.code.filter(|code| code.merger == Some(node))?;
        Some(Self {
            repo: code.repo,
            task: task.id,
            epoch: work.epoch,
            title: task.title.unwrap_or_default(),
            result: code.result?,
        })
    }

    /// Returns whether a node still has this merge.
    pub(super) fn is_current(&self, state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
        let now = tasks::task(state, self.task)?.and_then(|task| Self::of(task, node));
        Ok(now.is_some_and(|now| now.epoch == self.epoch))
    }

    /// Works until the log has ended this merge. If the task is cancelled or gets another merger,
    /// the work is dropped at once, which kills a running check.
    pub(super) async fn run(&self, queue: &MergeQueue) {
        let context = &queue.context;
        let (node, fence) = (context.cluster.node(), Fence::new(&context.clock));
        let lease = hold_lease(
            context,
            &self.repo,
            |view| self.is_current(view, node),
            |until| fence.allow_until(until),
        );
        tokio::select! {
            biased;
            () = self.ended(&context.cluster) => {}
            () = Box::pin(lease) => {}
            never = self.retry(queue, &fence) => match never {},
        }
    }

    pub(super) async fn report(&self, cluster: &Cluster, report: Report) -> Result<(), RepoError> {
        let (task, epoch) = (self.task, self.epoch);
        propose(cluster, RepoCommand::Report { task, epoch, tokens: None, report }).await
    }

    async fn ended(&self, cluster: &Cluster) {
        let mut hints = cluster.background_hints();
        while cluster.read_local(|view| self.is_current(view, cluster.node())).unwrap_or(true) {
            wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. })).await;
        }
    }

    async fn retry(&self, queue: &MergeQueue, fence: &Fence) -> Infallible {
        let cluster = &queue.context.cluster;
        let mut lander = Lander::new(queue, self, fence);
        let mut backoff = Backoff::new(RETRY_DELAY, REPORT_INTERVAL);
        let mut failures: u32 = 0;
        loop {
            let before = target(cluster, &self.repo).ok();
            let attempt = tokio::select! {
                attempt = Box::pin(lander.attempt()) => attempt,
                never = self.renew_lease(cluster) => match never {},
            };
            let Err(error) = attempt else { return std::future::pending().await };
            let now = target(cluster, &self.repo).ok();
            let has_moved = before.zip(now.as_ref()).is_some_and(|(old, new)| old.head != new.head);
            if has_moved && matches!(error, RepoError::Conflict(_)) {
                continue;
            }
            failures = failures.saturating_add(1);
            tracing::debug!(task = self.task.0, %error, "merge failed");
            let why = on_this_machine(cluster, &error.to_string());
            let report = if failures == FAILURES_MAX && self.may_pass_on(queue) {
                Report::Interrupted { why }
            } else if failures >= 2 * FAILURES_MAX && !lander.has_merged() && is_refusal(&error) {
                Report::NeedsPerson { why: format!("The merge queue cannot merge it: {why}") }
            } else {
                Report::Blocked { why: Some(why) }
            };
            // Without a quorum this fails too, and the next attempt reports again.
            self.report(cluster, report).await.ok();
            let changed = wait_for_new_target(cluster, &self.repo, now.as_ref());
            tokio::time::timeout(backoff.next(), changed).await.ok();
        }
    }

    /// Keeps the lease during a long attempt, and clears the error of the previous one.
    async fn renew_lease(&self, cluster: &Cluster) -> Infallible {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            self.report(cluster, Report::Blocked { why: None }).await.ok();
        }
    }

    /// Returns true once for each task, if another machine can merge. A merge that fails everywhere
    /// then stays on one machine.
    fn may_pass_on(&self, queue: &MergeQueue) -> bool {
        let mergers = queue.context.cluster.read_local(|view| mergers(view, &self.repo));
        mergers.is_ok_and(|mergers| mergers.len() > 1)
            && lock(&queue.passed_on).insert(self.repo.clone(), self.task) != Some(self.task)
    }
}

/// Returns whether git refuses this task's files, which must not hold up the tasks behind it. Other
/// errors would stop those tasks too, so the queue waits.
fn is_refusal(error: &RepoError) -> bool {
    matches!(error, RepoError::Git(GitError::Failed { .. } | GitError::Rejected(_)))
        && !error.is_transient()
}
