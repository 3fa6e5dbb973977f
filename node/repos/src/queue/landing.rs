//! One attempt to land a task: merge onto the head, check, and report the outcome.

use std::collections::BTreeSet;

use nexus_agents::repos::PushOutcome;
use nexus_agents::runs::Fence;
use nexus_domain::command::repos::{LandMode, Landing, Report};
use nexus_domain::repos::Target;
use nexus_domain::tasks::{self, Commits, Stage};
use nexus_domain::{CommitId, Fault, Read, TaskId};
use nexus_node_format::tasks::short_commit;

use super::MergeQueue;
use super::job::Job;
use crate::checks::{Commands, Slot, Trial};
use crate::error::{RepoError, blocking};
use crate::log::{read_confirmed, target};
use crate::text::clipped;

/// The maximum length of a pull request's title on GitHub.
const TITLE_CHARS_MAX: usize = 256;
/// The maximum length of its description. GitHub allows 65,536 characters.
const BODY_CHARS_MAX: usize = 16_000;

/// Makes the attempts of one merge.
pub(super) struct Lander<'a> {
    queue: &'a MergeQueue,
    job: &'a Job,
    fence: &'a Fence,
    /// The last trial, with its head and commands. If only a later step failed, the next attempt
    /// does not repeat the check.
    last: Option<(CommitId, Commands, Trial)>,
}

impl<'a> Lander<'a> {
    pub(super) fn new(queue: &'a MergeQueue, job: &'a Job, fence: &'a Fence) -> Self {
        Self { queue, job, fence, last: None }
    }

    /// Returns whether an attempt got through the merge and the check.
    pub(super) fn has_merged(&self) -> bool {
        self.last.is_some()
    }

    /// Succeeds once the log has the outcome: the task has landed, or went back to its owner.
    pub(super) async fn attempt(&mut self) -> Result<(), RepoError> {
        let (queue, job) = (self.queue, self.job);
        let (cluster, repo) = (&queue.context.cluster, &job.repo);
        if matches!(target(cluster, repo)?.settings.land, LandMode::Push | LandMode::PullRequest) {
            Box::pin(queue.origins.follow_briefly(repo)).await;
        }
        queue.replicas.fetch_stored(repo, &job.result).await?;
        let slot = queue.checks.queue_slot(repo).await;
        let target = target(cluster, repo)?;
        queue.replicas.fetch_stored(repo, &target.head).await?;
        let head = target.head.commit.clone();
        let trial = if queue.checks.is_ancestor(repo, &job.result.commit, &head).await? {
            Trial::Passed { commit: head.clone(), check: None }
        } else {
            Box::pin(self.trial(&slot, &target)).await?
        };
        let report = match trial {
            Trial::Conflict(files) => Report::Conflict { head, files },
            Trial::Failed(check) => {
                let pause = queue.checks.pause_if_setup_is_broken(repo, Some(&check.command));
                if let Some(why) = Box::pin(pause).await? {
                    // The task is not to blame, so it keeps its approval.
                    self.last = None;
                    return Err(RepoError::Unavailable(why));
                }
                // A person may have fixed the command while it ran.
                if self::target(cluster, repo)?.settings != target.settings {
                    let why = "the repository's settings changed during the check";
                    return Err(RepoError::Unavailable(why.to_owned()));
                }
                Report::MergeCheckFailed { head, check }
            }
            Trial::Passed { commit, check } => {
                let landing = if target.settings.land == LandMode::PullRequest && commit != head {
                    if let Some(why) = Box::pin(self.unreviewed_commits(&target.branch)).await? {
                        return job.report(cluster, Report::NeedsPerson { why }).await;
                    }
                    Landing::PullRequest { url: self.open_pull_request(&target.branch).await? }
                } else {
                    let to = queue.replicas.publish(repo, &commit, None).await?;
                    Landing::Head { from: head, to }
                };
                Report::Landed { landing, check }
            }
        };
        job.report(cluster, report).await
    }

    async fn trial(&mut self, slot: &Slot, target: &Target) -> Result<Trial, RepoError> {
        let (checks, job, head) = (&self.queue.checks, self.job, &target.head.commit);
        let commands = checks.commands_at(&job.repo, target).await?;
        if let Some((last_head, last_commands, trial)) = &self.last
            && last_head == head
            && *last_commands == commands
        {
            return Ok(trial.clone());
        }
        let message = format!("Merge task {}: {}", job.task, job.title);
        let commits = [head, &job.result.commit];
        let trial = checks
            .try_merge(&job.repo, slot, commits, &message, (&commands, Some(self.fence)))
            .await?;
        self.last = Some((head.to_owned(), commands, trial.clone()));
        Ok(trial)
    }

    /// Returns the reason not to push the result: it has ancestors that are neither on origin's
    /// branch nor in a review, such as a commit that was purged from origin.
    async fn unreviewed_commits(&self, branch: &str) -> Result<Option<String>, RepoError> {
        let (queue, job) = (self.queue, self.job);
        let reviews = queue.context.cluster.read_local(|view| reviews(view, job.task))?;
        let replica = queue.replicas.open(&job.repo).await?;
        let owner = queue.replicas.owner_clone(&job.repo).await?;
        let (result, name) = (job.result.commit.clone(), branch.to_owned());
        let find = move || {
            let origin = owner.fetch_origin(&replica, &name)?;
            let mut commits = replica.changing_commits(&result, origin.as_ref())?;
            for review in reviews {
                if replica.has(&review.result)? {
                    let reviewed = replica.changing_commits(&review.result, Some(&review.base))?;
                    commits.retain(|commit| !reviewed.contains(commit));
                }
            }
            Ok(commits)
        };
        let commits = blocking(&queue.context.jobs, find).await?;
        Ok(commits.first().map(|newest| {
            format!(
                "its pull request would publish commits that are neither on origin/{branch} nor in \
                 a review ({} in all, the newest is {}), so nothing was pushed. If they belong on \
                 origin, push them and reassign the task. Otherwise cherry-pick its commit from \
                 `git fetch nexus task/{}` onto origin/{branch}, and cancel it",
                commits.len(),
                short_commit(newest),
                job.task
            )
        }))
    }

    /// Pushes the result to origin and opens a pull request. Any machine can repeat this after a
    /// crash, and arrives at the same branch and the same pull request.
    async fn open_pull_request(&self, base: &str) -> Result<String, RepoError> {
        let (queue, job) = (self.queue, self.job);
        let branch = self.push_result().await?;
        let owner = queue.replicas.owner_clone(&job.repo).await?;
        let text = queue.context.cluster.read_local(|view| tasks::text(view, job.task))?;
        let text = clipped(&text.unwrap_or_default(), BODY_CHARS_MAX);
        let body = format!("{text}\n\nAccepted in nexus as task {}.", job.task);
        let (title, base) = (clipped(&job.title, TITLE_CHARS_MAX), base.to_owned());
        self.confirm().await?;
        let open = move || owner.open_pull_request(&branch, &base, &title, body.trim_start());
        blocking(&queue.context.jobs, open).await
    }

    /// Pushes the result without force, and returns the branch that took it.
    async fn push_result(&self) -> Result<String, RepoError> {
        let (queue, job) = (self.queue, self.job);
        let usual = format!("nexus/task-{}", job.task);
        // The usual branch may have an earlier result, which this one does not continue.
        let unique = format!("{usual}-{}", short_commit(&job.result.commit));
        let mut reason = String::new();
        for branch in [usual, unique] {
            let replica = queue.replicas.open(&job.repo).await?;
            let owner = queue.replicas.owner_clone(&job.repo).await?;
            let (commit, name) = (job.result.commit.clone(), branch.clone());
            self.confirm().await?;
            let push = move || owner.push_origin(&replica, &commit, &name);
            match blocking(&queue.context.jobs, push).await? {
                PushOutcome::Pushed => return Ok(branch),
                PushOutcome::Rejected(why) => reason = why,
            }
        }
        Err(RepoError::Invalid(format!(
            "origin rejected the task's branch ({reason}): allow pushes to nexus/*, or cancel \
             the queued tasks and choose another mode with `nexus repo add --land`"
        )))
    }

    /// Fails unless a quorum confirms that this machine still has the merge. The log cannot refuse
    /// an action on origin, and a machine that slept may not know that it was replaced.
    async fn confirm(&self) -> Result<(), RepoError> {
        let (cluster, job) = (&self.queue.context.cluster, self.job);
        if read_confirmed(cluster, |view| job.is_current(view, cluster.node())).await? {
            return Ok(());
        }
        Err(RepoError::Conflict(format!("task {} is not merged by this machine", job.task)))
    }
}

/// Returns the approved changes of a task in the queue, and of the tasks that it builds on.
fn reviews(state: &dyn Read, task: TaskId) -> Result<Vec<Commits>, Fault> {
    let (mut pending, mut seen, mut found) = (vec![task], BTreeSet::new(), Vec::new());
    while let Some(id) = pending.pop() {
        let Some(work) = tasks::task(state, id)?.and_then(|task| task.work) else { continue };
        if seen.insert(id) && (id == task || work.stage == Stage::Done) {
            found.extend(work.code.and_then(|code| code.commits()));
            pending.extend(work.needs);
        }
    }
    Ok(found)
}
