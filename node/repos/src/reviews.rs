//! Checks the commits that people and open agents submit, while those are in review.
//!
//! The log names the machine for each check. This machine keeps nothing of its own, so a check that
//! was cut off starts again, here or elsewhere.

use std::convert::Infallible;
use std::time::Duration;

use nexus_agents::runs::Fence;
use nexus_domain::command::repos::{RepoCommand, Report, Stored};
use nexus_domain::limits::team::SCAN_MAX;
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{Epoch, Event, Fault, NodeId, Read, RepoId, TaskId, repos};
use nexus_node_core::Context;
use nexus_raft::Cluster;
use nexus_rt::Backoff;

use crate::checks::Checks;
use crate::error::RepoError;
use crate::jobs::run_due;
use crate::lease::hold_lease;
use crate::log::{on_this_machine, propose, target_of};
use crate::replicas::Replicas;

/// The first and the longest delay before a failed step is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

/// Runs the checks that the log gives to this machine.
#[derive(Debug)]
pub(crate) struct ReviewChecks<'a> {
    pub(crate) context: &'a Context,
    pub(crate) replicas: &'a Replicas,
    pub(crate) checks: &'a Checks,
}

/// A check, as the log assigned it.
#[derive(Debug)]
struct Job {
    repo: RepoId,
    task: TaskId,
    epoch: Epoch,
    branch: Option<String>,
    base: Option<Stored>,
    result: Stored,
}

impl Job {
    fn all_of(state: &dyn Read, node: NodeId) -> Result<Vec<Self>, Fault> {
        let mut jobs = Vec::new();
        if repos::all(state)?.iter().any(|repo| repo.holder(node).is_some()) {
            for task in tasks::in_stage(state, Stage::Review).take(SCAN_MAX) {
                jobs.extend(Self::of(state, task?, node)?);
            }
        }
        Ok(jobs)
    }

    fn of(state: &dyn Read, task: Task, node: NodeId) -> Result<Option<Self>, Fault> {
        let Some(work) = task.workflow else { return Ok(None) };
        if tasks::checker(state, &work)? != Some(node) {
            return Ok(None);
        }
        let task = task.id;
        let epoch = work.epoch;
        let branch = work.branch().map(str::to_owned);
        Ok(work.code.and_then(|it| {
            Some(Self { repo: it.repo, task, epoch, branch, base: it.base, result: it.result? })
        }))
    }

    fn is_current(&self, state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
        let Some(task) = tasks::task(state, self.task)? else { return Ok(false) };
        Ok(Self::of(state, task, node)?.is_some_and(|now| now.epoch == self.epoch))
    }

    async fn report(&self, cluster: &Cluster, report: Report) -> Result<(), RepoError> {
        let task = self.task;
        let epoch = self.epoch;
        propose(cluster, RepoCommand::Report { task, epoch, tokens: None, millis: None, report })
            .await
    }
}

impl ReviewChecks<'_> {
    /// Runs this machine's checks. Never returns.
    pub(crate) async fn run(&self) {
        let cluster = &self.context.cluster;
        let due = || {
            let jobs = cluster.read_local(|view| Job::all_of(view, cluster.node()));
            let mut due = Vec::new();
            for job in jobs.unwrap_or_default() {
                let key = (job.task, job.epoch);
                due.push((key, async move { Box::pin(self.run_job(&job)).await }));
            }
            due
        };
        // A machine's state, offers and problems decide which one checks.
        let is_relevant = |event: &Event| {
            matches!(
                event,
                Event::Task { .. } | Event::Repo { .. } | Event::Members { .. } | Event::Team
            )
        };
        run_due(cluster.background_hints(), is_relevant, due).await;
    }

    /// Works until the log has the outcome, or the check is not needed from this machine. The work
    /// is then dropped, which kills a running command.
    async fn run_job(&self, job: &Job) {
        let node = self.context.cluster.node();
        let fence = Fence::new(&self.context.clock);
        let lease = hold_lease(
            self.context,
            &job.repo,
            false,
            |view| job.is_current(view, node),
            |until| fence.allow_until(until),
        );
        tokio::select! {
            () = Box::pin(lease) => {}
            never = Box::pin(self.check_and_report(job, &fence)) => match never {},
        }
    }

    async fn check_and_report(&self, job: &Job, fence: &Fence) -> Infallible {
        let cluster = &self.context.cluster;
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        let mut shown = None;
        let report = loop {
            let why = match Box::pin(self.check(job, fence)).await {
                Ok(report) => break report,
                Err(error) => Some(on_this_machine(cluster, &error.to_string())),
            };
            let blocked = Report::Blocked { why: why.clone() };
            if why != shown && job.report(cluster, blocked).await.is_ok() {
                shown = why;
            }
            tokio::time::sleep(backoff.next()).await;
        };
        while job.report(cluster, report.clone()).await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        std::future::pending().await
    }

    async fn check(&self, job: &Job, fence: &Fence) -> Result<Report, RepoError> {
        self.replicas.fetch_stored(&job.repo, &job.result).await?;
        let branch = job.branch.as_deref();
        let base = match &job.base {
            Some(base) => base.clone(),
            None => target_of(&self.context.cluster, &job.repo, branch)?.head,
        };
        self.replicas.fetch_stored(&job.repo, &base).await?;
        let commits = [&base.commit, &job.result.commit];
        let check = self.checks.run(&job.repo, branch, job.task, commits, fence).await?;
        Ok(Report::Checked { check })
    }
}
