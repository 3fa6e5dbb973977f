//! Runs checks for another machine: the merger of a queue, or a worker on which the head fails.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use nexus_domain::command::repos::Check;
use nexus_domain::{NodeId, TaskId, consent, repos};

use super::MergeQueue;
use super::job::Job;
use super::round::outdated;
use crate::consent::has_colleagues_machine;
use crate::error::RepoError;
use crate::log::read_confirmed;
use crate::replicas::{CheckRequest, IncomingCheck};

/// The maximum number of checks that this machine runs for others at once, in all repositories.
const RUNNING_MAX: usize = 4;
/// The longest wait for the queue's workspace, which a merge into another branch may be using.
const SLOT_TIMEOUT: Duration = Duration::from_secs(5);
/// The shell's exit code for a missing program.
const NOT_FOUND: i32 = 127;

impl MergeQueue {
    /// Answers requests for checks. Never returns.
    pub(super) async fn serve_checks(&self) {
        let mut running = FuturesUnordered::<BoxFuture<'_, ()>>::new();
        loop {
            tokio::select! {
                Some(()) = running.next() => {}
                incoming = self.replicas.next_check() => {
                    // Dropping a request refuses it.
                    if let Some(incoming) = incoming
                        && running.len() < RUNNING_MAX
                    {
                        running.push(self.answer(incoming).boxed());
                    }
                }
            }
        }
    }

    async fn answer(&self, incoming: IncomingCheck) {
        let IncomingCheck { from, request, mut reply } = incoming;
        let result = tokio::select! {
            result = self.check_for(from, request).boxed() => result,
            () = reply.closed() => return,
        };
        reply.send(result).ok();
    }

    async fn check_for(
        &self,
        from: NodeId,
        request: CheckRequest,
    ) -> Result<Option<Check>, RepoError> {
        let CheckRequest { repo, branch, head, commit, tasks } = request;
        let cluster = &self.context.cluster;
        let job = Job { repo: repo.clone(), branch };
        // This machine runs the head in any case, so any worker may ask for that.
        let is_head = commit == head;
        let is_allowed = read_confirmed(cluster, |view| {
            let workers = repos::workers(view, &repo)?;
            let may_ask = job.is_merger(view, from)? || (is_head && workers.contains(&from));
            Ok(may_ask && workers.contains(&cluster.node()))
        });
        if !is_allowed.await? {
            let why = "only the queue's merger may ask for a check, and only a worker runs it";
            return Err(RepoError::Invalid(why.to_owned()));
        }
        // The merger chooses the commit, so consent to its tasks is not enough.
        let (queued, is_trusted) = cluster.read_local(|view| {
            let is_trusted = consent::trusts(view, cluster.node(), from)?;
            Ok((job.tasks(view)?.iter().map(|task| task.id).collect::<Vec<_>>(), is_trusted))
        })?;
        if !is_head && !is_trusted {
            return Err(RepoError::Unavailable("it does not trust the merger".to_owned()));
        }
        let tasks = if is_head { Vec::new() } else { require_queued(tasks, &queued)? };
        // The commands come from this machine's log, never from the request.
        let target = job.target(cluster)?;
        self.checks.gate.admit(&repo, &target)?;
        if target.head.commit != head {
            return Err(outdated());
        }
        self.replicas.fetch(&repo, &[head.clone(), commit.clone()], &[from]).await?;
        if !self.checks.is_ancestor(&repo, &head, &commit).await? {
            return Err(outdated());
        }
        if let Some(problem) = self.checks.setup_problem(&repo).await {
            return Err(RepoError::Unavailable(problem));
        }
        let slot = tokio::time::timeout(SLOT_TIMEOUT, self.checks.queue_slot(&repo)).await;
        let slot = slot.map_err(|_elapsed| RepoError::Unavailable("it is busy".to_owned()))?;
        let mut slot = slot.with_tasks(tasks);
        if !is_head && has_colleagues_machine(cluster, &[from])? {
            slot = slot.for_colleagues();
        }
        let check = self.checks.once(&repo, &target, &slot, &commit, None).boxed().await?;
        if check.as_ref().is_some_and(|check| check.exit_code == Some(NOT_FOUND)) {
            return Err(RepoError::Unavailable("it may lack a program of the check".to_owned()));
        }
        Ok(check)
    }
}

/// Returns the tasks of a merger's commit, if all are still in the queue. They decide which consent
/// and which caches the check needs.
fn require_queued(tasks: Vec<TaskId>, queued: &[TaskId]) -> Result<Vec<TaskId>, RepoError> {
    if tasks.is_empty() || tasks.iter().any(|task| !queued.contains(task)) {
        return Err(outdated());
    }
    Ok(tasks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commit_is_checked_only_while_all_its_tasks_are_queued() {
        let queued = [TaskId(1), TaskId(3)];
        assert_eq!(require_queued(vec![TaskId(1)], &queued).unwrap(), [TaskId(1)]);

        for tasks in [vec![TaskId(1), TaskId(2)], Vec::new()] {
            assert!(matches!(require_queued(tasks, &queued), Err(RepoError::Conflict(_))));
        }
    }
}
