//! Runs the checks that `search` asks for, on this machine and on other workers.

use futures::future::{BoxFuture, OptionFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use nexus_domain::CommitId;
use nexus_domain::command::repos::{Check, LandMode};
use nexus_node_core::replica_peers::Peer;

use super::chain::{Entry, Link, task_ids};
use super::job::wait_until;
use super::round::{Round, are_queued, outdated};
use super::search::{Mark, Step, next_step};
use crate::error::RepoError;
use crate::replicas::CheckRequest;

/// The result of a search.
#[derive(Debug)]
pub(super) enum Finding {
    /// This start of the chain can land.
    Passed(Vec<Link>),
    /// The first change fails alone, and not by a flake.
    Failed(Check),
}

/// One finished check.
struct Run {
    commit: CommitId,
    /// The other worker that has run it.
    worker: Option<Peer>,
    result: Result<Option<Check>, RepoError>,
}

impl<'a> Round<'a> {
    /// Checks a chain on `onto` until a part of it can land, or its first change is to blame. The
    /// checks are killed as soon as their results would be useless.
    pub(super) async fn search(
        &mut self,
        onto: &CommitId,
        chain: &[Link],
    ) -> Result<Finding, RepoError> {
        let cluster = self.cluster;
        let job = self.job;
        let before = self.target.clone();
        let is_outdated = || {
            let Ok(now) = job.target(cluster) else { return true };
            let needs_head = now.settings.land != LandMode::PullRequest;
            now.settings != before.settings
                || (needs_head && now.head.commit != before.head.commit)
                || !cluster.read_local(|view| are_queued(view, job, chain)).unwrap_or(true)
        };
        tokio::select! {
            biased;
            () = wait_until(cluster, is_outdated) => Err(outdated()),
            finding = self.take_steps(onto, chain).boxed() => finding,
        }
    }

    async fn take_steps(&mut self, onto: &CommitId, chain: &[Link]) -> Result<Finding, RepoError> {
        let (first, rest) = chain.split_first().ok_or_else(outdated)?;
        loop {
            self.memory.involved = task_ids(chain);
            let marks: Vec<Mark> = chain.iter().map(|it| self.memory.mark(&it.commit)).collect();
            match next_step(&marks, self.workers.len() + 1) {
                Step::Check(positions) => self.check_all(chain, &positions).await?,
                Step::Land(last) => {
                    self.memory.involved.truncate(last + 1);
                    return Ok(Finding::Passed(chain.iter().take(last + 1).cloned().collect()));
                }
                Step::Confirm => {
                    let check = self.confirm(onto, first, rest).boxed().await?;
                    if !check.passed() {
                        return Ok(Finding::Failed(check));
                    }
                    self.memory.note_check(&first.commit, Some(check));
                }
            }
        }
    }

    /// Checks commits at the same time. Once the newest has passed, the others do not matter.
    async fn check_all(&mut self, chain: &[Link], positions: &[usize]) -> Result<(), RepoError> {
        let newest = positions.iter().max().and_then(|at| chain.get(*at));
        let mut runs = FuturesUnordered::new();
        for (number, link) in positions.iter().filter_map(|at| chain.get(*at)).enumerate() {
            let worker = number.checked_sub(1).and_then(|at| self.workers.get(at)).cloned();
            runs.push(self.check(worker, chain, link.commit.clone()));
        }
        while let Some(run) = runs.next().await {
            self.note(run)?;
            if newest.is_some_and(|link| self.memory.mark(&link.commit) == Mark::Passed) {
                break;
            }
        }
        Ok(())
    }

    /// Repeats the failed check of the first change, and tries its base. Meanwhile another worker
    /// checks the rest without that change, which is the next round's batch if it is to blame.
    async fn confirm(
        &mut self,
        onto: &CommitId,
        first: &Link,
        rest: &[Link],
    ) -> Result<Check, RepoError> {
        let mut next = None;
        if let Some(worker) = self.workers.first().cloned() {
            let entries: Vec<Entry> = rest.iter().map(|link| link.entry.clone()).collect();
            let tip = self.chain(entries).await?.pop().map(|link| link.commit);
            let tip = tip.filter(|tip| self.memory.mark(tip) == Mark::Unchecked);
            next = tip.map(|tip| self.check(Some(worker), rest, tip));
        }
        self.memory.involved = vec![first.entry.task];
        let failed = self.memory.check(&first.commit).ok_or_else(outdated)?;
        let checks = &self.queue.checks;
        let repo = &self.job.repo;
        let target = &self.target;
        let fence = Some(self.fence);
        let again = async move {
            let slot = checks.queue_slot(repo).await.with_tasks(vec![first.entry.task]);
            checks.confirm(repo, target, &slot, onto, failed, fence).boxed().await
        };
        let (check, next) = futures::future::join(again, OptionFuture::from(next)).await;
        if let Some(run) = next {
            self.note(run)?;
        }
        check
    }

    /// Checks a commit that has some of the changes of a chain.
    fn check(&self, worker: Option<Peer>, chain: &[Link], commit: CommitId) -> BoxFuture<'a, Run> {
        let queue = self.queue;
        let fence = self.fence;
        let timeout = self.timeout;
        let repo = self.job.repo.clone();
        let target = self.target.clone();
        // A colleague's later change must not decide which caches an earlier commit gets.
        let mut tasks = task_ids(chain);
        if let Some(position) = chain.iter().position(|link| link.commit == commit) {
            tasks.truncate(position + 1);
        }
        Box::pin(async move {
            let result = if let Some(worker) = &worker {
                let branch = target.branch;
                let head = target.head.commit;
                let request = CheckRequest { repo, branch, head, commit: commit.clone(), tasks };
                queue.replicas.check_on(worker, &request, timeout).await
            } else {
                let slot = queue.checks.queue_slot(&repo).await.with_tasks(tasks);
                queue.checks.once(&repo, &target, &slot, &commit, Some(fence)).boxed().await
            };
            Run { commit, worker, result }
        })
    }

    /// Records a result. The round continues without a worker that cannot run the check.
    fn note(&mut self, run: Run) -> Result<(), RepoError> {
        match (run.result, run.worker) {
            (Ok(check), _) => self.memory.note_check(&run.commit, check),
            (Err(error), Some(worker)) => {
                tracing::debug!(worker = worker.node.0, %error, "another worker cannot check");
                self.workers.retain(|other| other.node != worker.node);
            }
            (Err(error), None) => return Err(error),
        }
        Ok(())
    }
}
