//! Runs the steps before and after an agent's run: renews the lease, and retries transient errors.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::board::Observation;
use nexus_domain::command::presence::NodeState;
use nexus_domain::command::repos::Report;
use nexus_domain::conversations::node_state;
use nexus_domain::{Fault, NodeId, Read, RepoId, repos};
use nexus_node_repos::on_this_machine;
use nexus_raft::Cluster;
use tokio::time::{Instant, sleep};

use super::assignments::{Assignment, Assignments, RETRY_DELAY, backoff};
use super::attempt::{Attempt, TaskError};

/// The maximum delay between two tries of a step.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(15);
/// The time for which a step fails before the task goes to another worker. It doubles with each
/// interruption in a row, in case all workers have the problem. A known fault has no delay.
const HAND_ON_DELAY: Duration = Duration::from_secs(60);
const HAND_ON_DELAY_MAX: Duration = Duration::from_secs(3_600);

/// Runs the steps of attempts.
#[derive(Debug)]
pub(crate) struct Steps {
    cluster: Cluster,
    assignments: Arc<Assignments>,
}

impl Steps {
    pub(crate) fn new(cluster: &Cluster, assignments: &Arc<Assignments>) -> Self {
        Self { cluster: cluster.clone(), assignments: Arc::clone(assignments) }
    }

    /// Repeats a step until it has no transient error, or the assignment ends.
    ///
    /// A step is not cancelled, because its git commands would continue in the task's folder.
    pub(crate) async fn run<T, F: Future<Output = Result<T, TaskError>>>(
        &self,
        attempt: &Attempt,
        step: impl FnMut() -> F,
    ) -> Result<T, TaskError> {
        tokio::select! {
            result = Box::pin(self.retry(attempt, step)) => result,
            never = Box::pin(self.renew_lease(&attempt.assignment)) => match never {},
        }
    }

    /// Waits for work, and drops it as soon as the assignment ends.
    pub(crate) async fn while_assigned<T>(
        &self,
        attempt: &Attempt,
        work: impl Future<Output = T>,
    ) -> Result<T, TaskError> {
        tokio::select! {
            result = work => Ok(result),
            () = self.assignments.ended(&attempt.assignment) => Err(TaskError::Abandoned),
        }
    }

    async fn retry<T, F: Future<Output = Result<T, TaskError>>>(
        &self,
        attempt: &Attempt,
        mut step: impl FnMut() -> F,
    ) -> Result<T, TaskError> {
        let assignment = &attempt.assignment;
        let current = self.assignments.reload(assignment).ok_or(TaskError::Abandoned)?;
        let mut shown = current.workflow.code.and_then(|code| code.blocked);
        let mut failures = 0;
        let mut blocked_since = None;
        while self.assignments.may_continue(assignment) {
            let why = match Box::pin(step()).await {
                Err(TaskError::Transient(why)) => on_this_machine(&self.cluster, &why),
                result => {
                    if shown.is_some() && self.assignments.is_current(assignment) {
                        // The next step repeats a failed write.
                        self.show(assignment, None).await;
                    }
                    return result;
                }
            };
            // Without a quorum this fails, and no other machine could do better.
            if shown.as_ref() == Some(&why) || self.show(assignment, Some(why.clone())).await {
                let since = *blocked_since.get_or_insert_with(Instant::now);
                if self.should_hand_on(attempt, since.elapsed()) {
                    let report = Report::Interrupted { why: why.clone() };
                    self.assignments.report_code(assignment, None, report).await.ok();
                }
                shown = Some(why);
            }
            let delay = backoff(RETRY_DELAY, failures, RETRY_DELAY_MAX);
            self.while_assigned(attempt, sleep(delay)).await?;
            failures += 1;
        }
        Err(TaskError::Abandoned)
    }

    /// Records the reason for waiting on the task; returns false if the write fails.
    pub(crate) async fn show(&self, assignment: &Assignment, why: Option<String>) -> bool {
        self.assignments.report_code(assignment, None, Report::Blocked { why }).await.is_ok()
    }

    fn should_hand_on(&self, attempt: &Attempt, blocked: Duration) -> bool {
        // The task of an offer cannot leave its worktree.
        let Some(repo) = attempt.assignment.workflow.repo() else { return false };
        let interruptions = self.assignments.interruptions(&attempt.assignment);
        let is_overdue = blocked >= backoff(HAND_ON_DELAY, interruptions, HAND_ON_DELAY_MAX);
        let here = self.cluster.node();
        let is_better_elsewhere = self.cluster.read_local(|view| {
            Ok((is_overdue || has_fault(view, repo, here)?) && has_other_worker(view, repo, here)?)
        });
        attempt.placement().is_none_or(|placement| placement.machine.is_none())
            && is_better_elsewhere.unwrap_or(false)
    }

    async fn renew_lease(&self, assignment: &Assignment) -> Infallible {
        loop {
            sleep(assignment.report_interval()).await;
            if self.assignments.is_current(assignment) {
                // The lease survives two lost reports.
                self.assignments.report(assignment, None, Observation::Progress).await.ok();
            }
        }
    }
}

/// Returns whether a machine has reported that it cannot run any task of a repository.
fn has_fault(state: &dyn Read, repo: &RepoId, node: NodeId) -> Result<bool, Fault> {
    let problem = repos::repository(state, repo)?.and_then(|it| it.holder(node)?.problem.clone());
    Ok(problem.is_some_and(|problem| problem.agent.is_none()))
}

fn has_other_worker(state: &dyn Read, repo: &RepoId, here: NodeId) -> Result<bool, Fault> {
    for node in repos::workers(state, repo)? {
        let is_up = node_state(state, node)? == NodeState::Up;
        if node != here && is_up && !has_fault(state, repo, node)? {
            return Ok(true);
        }
    }
    Ok(false)
}
