//! Brings the head of its target into a pull request's branch, checks the result, and pushes it.
//!
//! That publishes nothing new, so it needs no approval. The push has a lease on the branch's tip,
//! and a rebase has to give the files of a merge, so nobody's commit is lost.

use futures::FutureExt as _;
use nexus_agents::repos::{Merged, PushOutcome, TestMerge};
use nexus_domain::command::landing::PullRequestNews;
use nexus_domain::command::repos::{Check, RepoCommand};
use nexus_domain::repos::Target;
use nexus_domain::tasks::{self, Commits, Stage, Task};
use nexus_domain::{CommitId, RepoId, TaskId};

use super::polling::pollers;
use super::rebase::Rebase;
use super::updates::Request;
use super::{PullRequests, branch_of, pull_of};
use crate::consent::require_push;
use crate::error::{RepoError, blocking};
use crate::log::{propose, read_confirmed};
use crate::origins::BranchName;

/// The end of an update.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The branch has this commit now.
    Pushed(CommitId),
    /// The branch or the task has changed since the poll.
    Outdated,
    /// Nothing was pushed, for this reason.
    Failed(String),
    /// A trial has found that the forge could rebase the branch.
    CanRebase,
    /// The branch cannot be rebased, as this sentence says.
    CannotRebase(String),
}

/// The branch that is updated.
struct Branch<'a> {
    pulls: &'a PullRequests,
    repo: &'a RepoId,
    task: TaskId,
    /// The number of its pull request.
    number: u64,
    name: &'a str,
    tip: CommitId,
    target: Target,
}

impl PullRequests {
    /// Updates a branch, and sets `head` to the commit that it was to get.
    pub(super) async fn update_branch(
        &self,
        repo: &RepoId,
        request: &Request,
        head: &mut CommitId,
    ) -> Result<Outcome, RepoError> {
        let task = self.context.cluster.read_local(|view| tasks::task(view, request.task))?;
        let task = task.filter(is_idle);
        let Some((task, known)) = task.as_ref().zip(task.as_ref().and_then(pull_of)) else {
            return Ok(Outcome::Outdated);
        };
        let target = self.origins.sync(repo, branch_of(task)).await?;
        head.clone_from(&target.head.commit);
        let tip = self.origins.fetch_pull_branch(repo, &known.branch).await?;
        let Some(tip) = tip.filter(|tip| tip.as_str() == request.tip) else {
            return Ok(Outcome::Outdated);
        };

        let branch = Branch {
            pulls: self,
            repo,
            task: task.id,
            number: known.number,
            name: &known.branch,
            tip,
            target,
        };
        branch.update(request).boxed().await
    }
}

fn is_idle(task: &Task) -> bool {
    task.stage() == Stage::Done && task.has_open_pull_request()
}

impl Branch<'_> {
    async fn update(&self, request: &Request) -> Result<Outcome, RepoError> {
        let merge = self.test_merge().await?;
        let has_conflict = merge.as_ref().is_some_and(|it| !it.conflicts.is_empty());
        let rebase = Rebase {
            pulls: self.pulls,
            repo: self.repo,
            tip: &self.tip,
            head: &self.target.head.commit,
            merged: merge.as_ref().map_or(&self.tip, |merge| &merge.commit),
        };
        // A conflict goes to the agent.
        if request.is_trial && (has_conflict || rebase.is_trivial().boxed().await?) {
            return Ok(Outcome::CanRebase);
        }
        if has_conflict {
            return Ok(Outcome::Failed("the two branches conflict".to_owned()));
        }

        let commit = match &merge {
            // The forge lags behind the branch.
            None if !request.is_trial => {
                return Ok(Outcome::Failed("update its branch on the forge".to_owned()));
            }
            Some(merge) if !request.is_rebase => self.merge(merge.clone()).await?,
            Some(_) | None => match rebase.run(&self.target.branch).boxed().await? {
                Some(commit) => commit,
                None => return Ok(self.cannot_rebase()),
            },
        };
        if let Some(Check { command, .. }) = self.find_failure(&commit).boxed().await? {
            return Ok(Outcome::Failed(format!(
                "`{command:.100}` fails once that commit is brought in. Fix that branch, or \
                 instruct the agent with `nexus task reopen {} TEXT`",
                self.task
            )));
        }
        let outcome = self.push(commit, request.is_rebase).await?;
        if let Outcome::Pushed(commit) = &outcome {
            self.record(commit.clone(), request.is_rebase).boxed().await;
        }
        Ok(outcome)
    }

    /// Adds a pushed update to the task's history. The update holds even if that fails.
    async fn record(&self, commit: CommitId, is_rebase: bool) {
        let cluster = &self.pulls.context.cluster;
        let news = PullRequestNews::Updated { commit, is_rebase };
        let command = RepoCommand::PullRequest { task: self.task, number: self.number, news };
        if let Err(error) = propose(cluster, command).await {
            tracing::warn!(task = self.task.0, %error, "cannot record a branch update");
        }
    }

    fn cannot_rebase(&self) -> Outcome {
        Outcome::CannotRebase(format!(
            "the forge allows only rebases, and its commits cannot be rebased onto {}: rebase {} \
             by hand",
            self.target.branch, self.name
        ))
    }

    async fn test_merge(&self) -> Result<Option<TestMerge>, RepoError> {
        let replica = self.pulls.replicas.open(self.repo).await?;
        let tip = self.tip.clone();
        let head = self.target.head.commit.clone();
        blocking(&self.pulls.context.jobs, move || replica.test_merge(&tip, &head)).await
    }

    /// Makes the owner's merge commit with the files of a test merge.
    async fn merge(&self, merge: TestMerge) -> Result<CommitId, RepoError> {
        let PullRequests { context, replicas, checks, .. } = self.pulls;
        let replica = replicas.open(self.repo).await?;
        let owner = replicas.owner_clone(self.repo).await?;
        let files = move || replica.commit_files_of(&merge.commit, &owner);
        let change = Commits { base: merge.tip, result: blocking(&context.jobs, files).await? };

        let message = format!("Merge branch '{}'", self.target.branch);
        match checks.merge(self.repo, &self.tip, &change, Some(&merge.head), &message).await? {
            Merged::Commit(commit) => Ok(commit),
            Merged::Conflict(_) => Err(RepoError::Conflict("the two branches conflict".to_owned())),
        }
    }

    /// Runs the check and the `pre-push` hook, and returns the one that fails.
    async fn find_failure(&self, commit: &CommitId) -> Result<Option<Check>, RepoError> {
        let Self { pulls, repo, target, tip, name, .. } = self;
        let checks = &pulls.checks;
        let slot = checks.queue_slot(repo).await.with_tasks(vec![self.task]);
        let check = checks.once(repo, target, &slot, commit, None).boxed().await?;
        if let Some(failed) = check.filter(|check| !check.passed()) {
            let head = &target.head.commit;
            let again = checks.confirm(repo, target, &slot, head, failed, None).boxed().await?;
            if !again.passed() {
                return Ok(Some(again));
            }
        }
        checks.pre_push(repo, target, &slot, name, Some(tip), commit, None).boxed().await
    }

    async fn push(&self, commit: CommitId, is_rebase: bool) -> Result<Outcome, RepoError> {
        let Self { pulls, repo, task, target, .. } = self;
        let cluster = &pulls.context.cluster;
        // The push must not bring back commits that the target has dropped during the check.
        let now = pulls.origins.sync(repo, Some(target.branch.as_str())).await?;
        let has_head =
            pulls.checks.is_ancestor(repo, &target.head.commit, &now.head.commit).await?;
        // A machine that has slept may not know its replacement.
        let is_current = read_confirmed(cluster, |view| {
            let is_poller = pollers(view, repo)?.contains(&cluster.node());
            Ok(is_poller && tasks::task(view, *task)?.as_ref().is_some_and(is_idle))
        });
        if !is_current.await? || !has_head {
            return Ok(Outcome::Outdated);
        }
        require_push(cluster, repo, &[*task])?;

        let name = self.name;
        let name =
            if is_rebase { BranchName::Rebased(name) } else { BranchName::OfPullRequest(name) };
        let began = pulls.context.clock.boot_millis();
        Ok(match pulls.origins.push_since(began, repo, name, &commit, Some(&self.tip)).await? {
            PushOutcome::Pushed => Outcome::Pushed(commit),
            PushOutcome::Moved => Outcome::Outdated,
            PushOutcome::Rejected(why) => {
                Outcome::Failed(format!("origin refused the update: {why:.500}"))
            }
        })
    }
}
