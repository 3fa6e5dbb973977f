//! Lands a chain that has passed the check: in the log, or with `--land push`, on origin.
//!
//! A push is announced in the log first. After a crash, any machine can therefore tell from origin
//! whether the tasks have landed.

use futures::FutureExt as _;
use nexus_agents::repos::PushOutcome;
use nexus_domain::command::landing::{Batch, Candidate, Verdict};
use nexus_domain::command::repos::{Check, LandMode, Report, Stored};
use nexus_domain::{Cause, CommitId, Problem};

use super::chain::{Link, task_ids};
use super::round::{Round, outdated};
use crate::error::RepoError;
use crate::origins::BranchName;

impl Round<'_> {
    /// Lands a chain, or returns the refusal of origin or of the `pre-push` hook.
    pub(super) async fn land(&self, links: &[Link]) -> Result<Option<Verdict>, RepoError> {
        if self.target.settings.land != LandMode::Push {
            return self.land_in_log(links).boxed().await.map(|()| None);
        }
        let origins = &self.queue.origins;
        let repo = &self.job.repo;
        let branch = &self.job.branch;
        let head = &self.target.head.commit;
        let last = links.last().ok_or_else(outdated)?;
        if let Some(failed) = self.pre_push(branch, Some(head), links).await? {
            return Ok(Some(Verdict::Failed(failed)));
        }
        let tip = self.queue.replicas.publish(repo, &last.commit, None).await?;
        // Other machines rely on a timeout that begins before the push is logged.
        let began = self.queue.context.clock.boot_millis();
        self.require_current(links).await?;
        self.report_passed(links, &tip).await?;
        let outcome = origins
            .push_since(began, repo, BranchName::OfOrigin(branch), &tip.commit, Some(head))
            .await?;
        match outcome {
            PushOutcome::Pushed => {
                origins.settle(repo, &self.target, &tip, true).boxed().await.map(|()| None)
            }
            PushOutcome::Moved => {
                // An earlier push of this tip may be what has moved it, so origin has to be read.
                origins.sync(repo, Some(branch.as_str())).boxed().await?;
                Err(moved(branch))
            }
            PushOutcome::Rejected(why) => {
                origins.settle(repo, &self.target, &tip, false).boxed().await?;
                let fix = format!("If {branch} is protected, use `nexus repo add --land pr`");
                Ok(Some(refusal(branch, &format!("{why}\n{fix}"))))
            }
        }
    }

    /// Lands a chain that needs no push.
    pub(super) async fn land_in_log(&self, links: &[Link]) -> Result<(), RepoError> {
        let last = links.last().ok_or_else(outdated)?;
        let tip = self.queue.replicas.publish(&self.job.repo, &last.commit, None).await?;
        self.report_passed(links, &tip).await
    }

    /// Runs the clone's `pre-push` hook on the tip of a chain, and returns its failure.
    pub(super) async fn pre_push(
        &self,
        branch: &str,
        old: Option<&CommitId>,
        links: &[Link],
    ) -> Result<Option<Check>, RepoError> {
        let commit = &links.last().ok_or_else(outdated)?.commit;
        let checks = &self.queue.checks;
        let repo = &self.job.repo;
        let fence = Some(self.fence);
        let slot = checks.queue_slot(repo).await.with_tasks(task_ids(links));
        checks.pre_push(repo, &self.target, &slot, branch, old, commit, fence).boxed().await
    }

    async fn report_passed(&self, links: &[Link], tip: &Stored) -> Result<(), RepoError> {
        let onto = self.target.head.commit.clone();
        let tip = tip.clone();
        // The report may end this job before it returns.
        for Link { entry, commit } in links {
            tracing::info!(task = entry.task.0, %commit, %onto, "landing");
        }
        let check = if tip.commit != onto { self.memory.check(&tip.commit) } else { None };
        let candidates = links.iter().map(candidate).collect();
        let batch = Box::new(Batch { onto, candidates, tip, check });
        self.job.report(self.cluster, Report::Passed(batch)).boxed().await
    }
}

fn candidate(Link { entry, commit }: &Link) -> Candidate {
    Candidate { task: entry.task, result: entry.result.commit.clone(), commit: commit.clone() }
}

/// Returns the verdict on a change whose push origin has rejected.
pub(super) fn refusal(branch: &str, why: &str) -> Verdict {
    let text = format!("origin refused the push to {branch}: {why}");
    Verdict::Refused(Problem::new(Cause::PushRefused, text))
}

/// Returns the error for a lost race.
pub(super) fn moved(branch: &str) -> RepoError {
    RepoError::Conflict(format!("origin's branch {branch} moved before the push"))
}
