//! One queue, for as long as this machine is its merger: its lease, retries and problems.

use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt as _;
use nexus_agents::runs::Fence;
use nexus_domain::command::repos::{RepoCommand, Report};
use nexus_domain::limits::team::NOTE_CHARS_MAX;
use nexus_domain::repos::{self, Target};
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Cause, Epoch, Event, Fault, NodeId, Problem, Read, RepoId, TaskId};
use nexus_raft::Cluster;
use nexus_rt::{Backoff, Timings, lock};
use nexus_text::shorten;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::Instrument as _;

use super::memory::Memory;
use super::round::Round;
use super::{MergeQueue, may_change_queue};
use crate::error::RepoError;
use crate::lease::hold_lease;
use crate::log::{on_this_machine, propose, repository, target_of, wait_for_event};
use crate::text::login_problem;

/// The first delay before a failed round is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The maximum interval between reports, and so between rounds. A merger's lease is far longer.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);
/// The time after which a push or fetch becomes the first task's waiting reason.
const SLOW_TRANSFER: Duration = Duration::from_secs(5);
/// The number of failed rounds after which another worker gets its turn. The cause may be local,
/// such as a full disk, a deleted clone or a missing `gh`. After one more, the queue is stuck.
const FAILURES_MAX: u32 = 6;

/// The queue of one target branch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Job {
    pub(super) repo: RepoId,
    pub(super) branch: String,
}

impl Job {
    /// Returns the queues that a node merges.
    pub(super) fn all_of(state: &dyn Read, node: NodeId) -> Result<Vec<Self>, Fault> {
        let mut jobs = Vec::new();
        for repo in repos::all(state)? {
            for target in repo.targets() {
                if assignment(&tasks::mergeable(state, &target)?, node).is_some() {
                    jobs.push(Self { repo: repo.id.clone(), branch: target.branch });
                }
            }
        }
        Ok(jobs)
    }

    pub(super) fn target(&self, cluster: &Cluster) -> Result<Target, RepoError> {
        target_of(cluster, &self.repo, Some(self.branch.as_str()))
    }

    /// Returns the tasks that can be merged now, in order.
    pub(super) fn tasks(&self, state: &dyn Read) -> Result<Vec<Task>, Fault> {
        let repo = repos::repository(state, &self.repo)?;
        let target = repo.and_then(|repo| repo.target_for(Some(self.branch.as_str())));
        target.map_or(Ok(Vec::new()), |target| tasks::mergeable(state, &target))
    }

    /// Returns whether a node is this queue's merger.
    pub(super) fn is_merger(&self, state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
        Ok(assignment(&self.tasks(state)?, node).is_some())
    }

    /// Works until the queue is empty or has another merger. The work is then dropped at once,
    /// which kills a running check.
    pub(super) async fn run(&self, queue: &MergeQueue) {
        let context = &queue.context;
        let cluster = &queue.context.cluster;
        let node = cluster.node();
        let fence = Fence::new(&context.clock);
        let lease = hold_lease(
            context,
            &self.repo,
            false,
            |view| self.is_merger(view, node),
            |until| fence.allow_until(until),
        );
        let has_ended = || !cluster.read_local(|view| self.is_merger(view, node)).unwrap_or(true);
        tokio::select! {
            biased;
            () = wait_until(cluster, has_ended) => {}
            () = Box::pin(lease) => {}
            never = Box::pin(self.run_rounds(queue, &fence)) => match never {},
        }
        if self.task_ids(cluster).is_empty() {
            self.set_problem(cluster, None).await;
        }
    }

    /// Reports to the task that is first now.
    pub(super) async fn report(&self, cluster: &Cluster, report: Report) -> Result<(), RepoError> {
        let tasks = cluster.read_local(|view| self.tasks(view))?;
        let (task, epoch) = assignment(&tasks, cluster.node()).ok_or_else(|| {
            RepoError::Conflict(format!("this machine no longer merges into {}", self.branch))
        })?;
        propose(cluster, RepoCommand::Report { task, epoch, tokens: None, millis: None, report })
            .await
    }

    /// Records why the queue is stuck, or that it no longer is. A recorded problem stays as it is,
    /// so that people get one Inbox item.
    pub(super) async fn set_problem(&self, cluster: &Cluster, problem: Option<Problem>) {
        let Ok(target) = self.target(cluster) else { return };
        let is_due = match &target.problem {
            Some(known) => problem.is_none() && matches!(known.cause(), Some(Cause::Queue { .. })),
            None => problem.is_some(),
        };
        if is_due {
            let Self { repo, branch } = self.clone();
            let command = RepoCommand::SetStuck { repo, branch: Some(branch), problem };
            propose(cluster, command).await.ok();
        }
    }

    /// Returns a problem of this queue. `why` continues the sentence that begins with its name.
    pub(super) fn problem(&self, why: &str, is_login: bool) -> Problem {
        let text = format!("the merge queue of {} {why}", self.branch);
        Problem::new(Cause::Queue { is_login }, shorten(&text, NOTE_CHARS_MAX, ""))
    }

    async fn run_rounds(&self, queue: &MergeQueue, fence: &Fence) -> Infallible {
        let cluster = &queue.context.cluster;
        let mut memory = Memory::default();
        let mut failures = 0_u32;
        let mut backoff = Backoff::new(RETRY_DELAY, REPORT_INTERVAL);
        let mut reported_at = Instant::now();
        let inputs = || {
            let target = self.target(cluster).ok().map(|it| (it.head.commit, it.settings));
            (target, self.task_ids(cluster))
        };
        loop {
            let before = inputs();
            let tasks: Vec<_> = before.1.iter().map(ToString::to_string).collect();
            let span = tracing::error_span!("round", task = %tasks.join("+"));
            // Erasing the type keeps the callers' futures within the compiler's depth limit.
            let round = Round::run(queue, self, fence, &mut memory).instrument(span).boxed();
            let ended = tokio::select! {
                ended = round => ended,
                never = self.renew_lease(queue, &mut reported_at) => match never {},
            };
            let now = inputs();
            match ended {
                Ok(()) => {
                    memory.note_progress();
                    failures = 0;
                    backoff.reset();
                    self.set_problem(cluster, None).await;
                }
                Err(RepoError::Conflict(_)) if now != before => {}
                Err(RepoError::NeedsConsent { text, .. }) => {
                    // The request for consent is the Inbox item, so this is no queue problem.
                    let why = Some(on_this_machine(cluster, &text));
                    self.report(cluster, Report::Blocked { why }).await.ok();
                    reported_at = Instant::now();
                    let mut hints = cluster.background_hints();
                    let answered = wait_for_event(&mut hints, |it| matches!(it, Event::Team));
                    timeout(backoff.next(), answered).await.ok();
                }
                Err(error) => {
                    memory.note_error();
                    failures = failures.saturating_add(1);
                    Box::pin(self.report_failure(queue, &error, failures)).await;
                    reported_at = Instant::now();
                    timeout(backoff.next(), wait_until(cluster, || inputs() != now)).await.ok();
                }
            }
        }
    }

    async fn report_failure(&self, queue: &MergeQueue, error: &RepoError, failures: u32) {
        let cluster = &queue.context.cluster;
        tracing::debug!(%error, "merge failed");
        let error = error.to_string();
        let login = login_problem(&error);
        let why = on_this_machine(cluster, login.as_ref().unwrap_or(&error));
        let is_shown = repository(cluster, &self.repo).is_ok_and(|it| it.forge_problem.is_some());
        if failures > FAILURES_MAX && !is_shown {
            let text = format!("is blocked, and keeps retrying: {why}");
            self.set_problem(cluster, Some(self.problem(&text, login.is_some()))).await;
        }
        let report = if failures == FAILURES_MAX && self.may_pass_on(queue) {
            Report::Interrupted { why }
        } else {
            Report::Blocked { why: Some(why) }
        };
        // Without a quorum this fails too, and the next round reports again.
        self.report(cluster, report).await.ok();
    }

    /// Keeps the lease during a round, clears the error of an earlier one, and reports a slow
    /// origin. The alert outlasts a failed round, so that retries do not notify people again.
    async fn renew_lease(&self, queue: &MergeQueue, reported_at: &mut Instant) -> Infallible {
        let cluster = &queue.context.cluster;
        let mut reported = None;
        let mut has_alerted = false;
        loop {
            sleep_until((*reported_at + REPORT_INTERVAL).min(Instant::now() + SLOW_TRANSFER)).await;
            let transfer = queue.origins.oldest_transfer(&self.repo, &self.branch);
            let why = transfer.filter(|(took, _)| *took >= SLOW_TRANSFER).map(|(_, command)| {
                on_this_machine(cluster, &format!("`git {command}` is waiting for origin"))
            });
            let is_stuck = transfer.is_some_and(|(took, _)| took >= Timings::get().stuck_transfer);
            if is_stuck || has_alerted {
                let fix = "If this lasts, check the network and origin's hooks";
                let cause = if is_stuck { why.as_ref() } else { None };
                let text = cause.map(|why| format!("has waited for over a minute: {why}. {fix}"));
                let problem = text.map(|text| self.problem(&text, false));
                Box::pin(self.set_problem(cluster, problem)).await;
                has_alerted = is_stuck;
            }
            if why != reported || reported_at.elapsed() >= REPORT_INTERVAL {
                self.report(cluster, Report::Blocked { why: why.clone() }).await.ok();
                reported = why;
                *reported_at = Instant::now();
            }
        }
    }

    /// Returns true once for each first task, if another machine can merge. A merge that fails
    /// everywhere then stays on one machine.
    fn may_pass_on(&self, queue: &MergeQueue) -> bool {
        let cluster = &queue.context.cluster;
        let Some(first) = self.task_ids(cluster).first().copied() else { return false };
        let Ok(repo) = repository(cluster, &self.repo) else { return false };
        let all = cluster.read_local(|view| repos::landing_machines(view, &repo));
        all.is_ok_and(|all| all.len() > 1)
            && lock(&queue.passed_on).insert(self.clone(), first) != Some(first)
    }

    fn task_ids(&self, cluster: &Cluster) -> Vec<TaskId> {
        let tasks = cluster.read_local(|view| self.tasks(view)).unwrap_or_default();
        tasks.iter().map(|task| task.id).collect()
    }
}

/// Returns the first task and its epoch, if a node is its merger.
fn assignment(mergeable: &[Task], node: NodeId) -> Option<(TaskId, Epoch)> {
    let first = mergeable.first()?;
    let work = first.workflow.as_ref()?;
    (work.code.as_ref()?.merger == Some(node)).then_some((first.id, work.epoch))
}

/// Waits for a condition on repositories and tasks.
pub(super) async fn wait_until(cluster: &Cluster, is_met: impl Fn() -> bool) {
    let mut hints = cluster.background_hints();
    while !is_met() {
        wait_for_event(&mut hints, may_change_queue).await;
    }
}
