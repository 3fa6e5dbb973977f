//! Polls open pull requests on one machine, and reports their changes to the log.
//!
//! While a machine cannot use the forge, the next one polls too. Without an open pull request or a
//! problem, no request is sent.

use std::collections::{BTreeMap, BTreeSet};

use nexus_agents::repos::is_object_id;
use nexus_domain::command::landing::PullRequestNews;
use nexus_domain::command::repos::{LandMode, RepoCommand};
use nexus_domain::limits::repos::{FEEDBACK_KEYS_MAX, FEEDBACK_ROUNDS_MAX};
use nexus_domain::tasks::{self, PullRequest, PullRequestState, Stage, Task, Workflow};
use nexus_domain::{Cause, CommitId, Event, Fault, NodeId, Problem, Read, RepoId, TaskId, repos};
use nexus_rt::Timings;

use super::problems::{Activity, online_mergers, reporter};
use super::{PullRequests, pull_of, read_pull, texts};
use crate::error::RepoError;
use crate::forges::{Connection, Feedback, Forge, ForgeError, ForgeResult, Pull};
use crate::jobs::run_due;
use crate::log::{has_consent_version, propose, read_confirmed, target};

/// The requests of one machine in one poll interval, on average. That is 1,800 an hour, of the
/// 5,000 that GitHub allows a user.
const REQUESTS_PER_INTERVAL: u32 = 15;

/// A pull request, unless it was deleted, its new feedback, and the commenters of unknown access.
type Observation = (Option<Pull>, Vec<Feedback>, Vec<String>);

impl PullRequests {
    /// Polls while that is due. Never returns.
    pub(crate) async fn run(&self) {
        let due = || {
            let mut due = Vec::new();
            for repo in self.followed_repositories() {
                due.push((repo.clone(), async move { Box::pin(self.follow(&repo)).await }));
            }
            due
        };
        let hints = self.context.cluster.background_hints();
        run_due(hints, |it| matches!(it, Event::Repo { .. } | Event::Task { .. }), due).await;
    }

    fn followed_repositories(&self) -> Vec<RepoId> {
        let cluster = &self.context.cluster;
        cluster.read_local(|view| followed_repositories(view, cluster.node())).unwrap_or_default()
    }

    /// Polls a repository, or stands by, until nothing is left to follow.
    async fn follow(&self, repo: &RepoId) {
        let (cluster, interval) = (&self.context.cluster, Timings::get().forge_poll);
        let mut conflicts = BTreeSet::new();
        loop {
            // The repositories may share one login.
            let shares = u32::try_from(self.followed_repositories().len()).unwrap_or(u32::MAX);
            let requests = self.forges.take_request_count(repo).saturating_mul(shares);
            tokio::time::sleep(interval.max(interval * requests / REQUESTS_PER_INTERVAL)).await;
            if !self.followed_repositories().contains(repo) {
                return;
            }
            if cluster.read_local(|view| is_poller(view, repo, cluster.node())).unwrap_or(false) {
                let failure = Box::pin(self.poll(repo, &mut conflicts)).await.err();
                self.problems.record(repo, Activity::Polling, failure.as_ref()).await;
            }
        }
    }

    /// Reads each pull request once. `conflicts` has the tasks with a conflict at the last poll.
    async fn poll(&self, repo: &RepoId, conflicts: &mut BTreeSet<TaskId>) -> ForgeResult<()> {
        let cluster = &self.context.cluster;
        let followed = cluster.read_local(|view| tasks::followed_pull_requests(view, repo));
        let followed = followed.unwrap_or_default();
        if followed.is_empty()
            && target(cluster, repo).is_ok_and(|it| it.settings.land == LandMode::PullRequest)
        {
            self.forges.call(repo, |it: &Connection| it.forge.check_access()).await?;
        }
        let (earlier, mut result) = (std::mem::take(conflicts), Ok(()));
        for task in followed {
            let Some(known) = pull_of(&task).cloned() else { continue };
            let is_idle = task.stage() == Stage::Done;
            let read = move |it: &Connection| observe(&*it.forge, &known, is_idle);
            let (mut pull, feedback, unconfirmed) = match self.forges.call(repo, read).await {
                Ok(observation) => observation,
                // One pull request that cannot be read must not hide the others.
                Err(error @ (ForgeError::Refused { .. } | ForgeError::Unavailable(_))) => {
                    self.problems.record(repo, Activity::Polling, Some(&error)).await;
                    result = Err(error);
                    continue;
                }
                Err(error) => return Err(error),
            };
            if let Some(pull) = pull.as_mut().filter(|pull| pull.has_conflict == Some(true)) {
                // Gitea also reports a conflict while it is looking for one.
                conflicts.insert(task.id);
                pull.has_conflict = earlier.contains(&task.id).then_some(true);
            }
            if !unconfirmed.is_empty() {
                // The Inbox asks for another token.
                self.forges.disconnect(repo);
            }
            let observation = (pull, feedback, unconfirmed);
            if let Err(error) = Box::pin(self.report_changes(repo, &task, observation)).await {
                tracing::debug!(task = task.id.0, %error, "cannot report on the pull request");
            }
        }
        result
    }

    /// Reports the difference between the forge and the log.
    async fn report_changes(
        &self,
        repo: &RepoId,
        task: &Task,
        (pull, feedback, unconfirmed): Observation,
    ) -> Result<(), RepoError> {
        let Some(known) = pull_of(task) else { return Ok(()) };
        let state = pull.as_ref().map_or(PullRequestState::Closed, |pull| pull.state);
        if state != PullRequestState::Open {
            if state != known.state {
                Box::pin(self.report_end(repo, task, pull)).await?;
            }
            return Ok(());
        }
        if !feedback.is_empty() {
            return self.report(task, texts::feedback(&feedback)).await;
        }
        let is_idle = task.stage() == Stage::Done;
        let cause = known.problem.as_ref().and_then(Problem::cause);
        // A known conflict stays until the forge says that the pull request is mergeable.
        let had_conflict = cause == Some(Cause::PullRequestConflict);
        let has_conflict = is_idle && pull.and_then(|it| it.has_conflict).unwrap_or(had_conflict);
        let cluster = &self.context.cluster;
        let ignored = texts::unconfirmed(&unconfirmed).filter(|_| has_consent_version(cluster));
        let problem = has_conflict.then(|| texts::conflict(&known.branch)).or(ignored);
        // Other problems come from the log, which also ends them.
        let is_polled = had_conflict || cause == Some(Cause::UnconfirmedComments);
        let has_changed = (known.problem.is_none() || is_polled) && known.problem != problem;
        // The merge queue reports a pull request that it has reopened itself.
        if (has_changed || state != known.state) && task.stage() != Stage::Merging {
            self.report(task, PullRequestNews::Open(problem)).await?;
        }
        Ok(())
    }

    /// Reports that a task's pull request was merged, closed or deleted.
    pub(super) async fn report_end(
        &self,
        repo: &RepoId,
        task: &Task,
        pull: Option<Pull>,
    ) -> Result<(), RepoError> {
        let news = match pull {
            Some(pull) if pull.state == PullRequestState::Merged => {
                // Dependent tasks start on the head, which therefore needs the merge first.
                let target =
                    self.origins.sync(repo, task.work.as_ref().and_then(Workflow::branch)).await?;
                let commit = Some(CommitId(pull.merge_commit)).filter(|it| is_object_id(it));
                let merged = commit.clone().unwrap_or(CommitId(pull.head));
                if self.origins.has_commit(repo, &target, merged).await? {
                    PullRequestNews::Merged(commit)
                } else if pull_of(task).is_some_and(|known| known.state == PullRequestState::Open) {
                    // Polling goes on, so the task lands if the branch gets the commit later.
                    PullRequestNews::Closed(format!(
                        "the pull request was merged, but origin's branch {} does not have it. It \
                         may have been merged into another branch",
                        target.branch
                    ))
                } else {
                    return Ok(());
                }
            }
            Some(_) => PullRequestNews::Closed("the pull request was closed unmerged".into()),
            None => PullRequestNews::Closed("the pull request was deleted".into()),
        };
        self.report(task, news).await
    }

    /// Proposes an observation, unless the task has changed since the forge was asked.
    async fn report(&self, task: &Task, news: PullRequestNews) -> Result<(), RepoError> {
        let (cluster, id) = (&self.context.cluster, task.id);
        let now = read_confirmed(cluster, |view| tasks::task(view, id)).await?;
        let is_current =
            now.is_some_and(|now| now.stage() == task.stage() && pull_of(&now) == pull_of(task));
        let Some(known) = pull_of(task).filter(|_| is_current) else { return Ok(()) };
        propose(cluster, RepoCommand::PullRequest { task: id, number: known.number, news }).await
    }
}

/// Reads a pull request. Its feedback is read only if the task `is_idle`, and waits until then.
fn observe(forge: &dyn Forge, known: &PullRequest, is_idle: bool) -> ForgeResult<Observation> {
    let (pull, mut new) = (read_pull(forge, known)?, Vec::new());
    // Beyond these limits, feedback would be marked as seen unread, or reach the agent twice.
    let is_due =
        is_idle && known.rounds <= FEEDBACK_ROUNDS_MAX && known.seen.len() < FEEDBACK_KEYS_MAX;
    let mut writers = BTreeMap::<String, Option<bool>>::new();
    if let Some(open) = pull.as_ref().filter(|it| is_due && it.state == PullRequestState::Open) {
        for item in forge.feedback(open)?.into_iter().filter(|it| !known.seen.contains(&it.key)) {
            if let Some(author) = item.author.as_ref().filter(|it| !writers.contains_key(*it)) {
                writers.insert(author.clone(), forge.can_write(author)?);
            }
            if item.author.as_ref().is_none_or(|author| writers.get(author) == Some(&Some(true))) {
                new.push(item);
            }
        }
    }
    writers.retain(|_, can_write| can_write.is_none());
    Ok((pull, new, writers.into_keys().collect()))
}

/// Returns a machine's repositories that have a pull request to follow, or a forge's problem.
fn followed_repositories(state: &dyn Read, node: NodeId) -> Result<Vec<RepoId>, Fault> {
    let mut found = Vec::new();
    for repo in repos::all(state)? {
        if repo.holders.iter().any(|holder| holder.node == node && holder.is_added)
            && (repo.forge_problem.is_some()
                || !tasks::followed_pull_requests(state, &repo.id)?.is_empty())
        {
            found.push(repo.id);
        }
    }
    Ok(found)
}

fn is_poller(state: &dyn Read, repo: &RepoId, node: NodeId) -> Result<bool, Fault> {
    let Some(found) = repos::repository(state, repo)? else { return Ok(false) };
    let failing = reporter(state, &found)?;
    let first = online_mergers(state, repo)?.into_iter().find(|it| Some(*it) != failing);
    Ok([failing, first].contains(&Some(node)))
}
