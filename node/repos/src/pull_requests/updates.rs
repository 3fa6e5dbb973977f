//! Tracks the updates of pull requests' branches, which run one at a time beside the polls.
//!
//! An update takes as long as the check, during which other pull requests still have to be seen.
//! The records are only in memory. A new poller may repeat a failed update, but not one that was
//! pushed, because the branch then has its target.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Mutex;

use nexus_agents::repos::is_object_id;
use nexus_domain::tasks::{PullRequest, Task};
use nexus_domain::{CommitId, RepoId, TaskId};
use nexus_rt::lock;
use tokio::sync::Notify;

use super::activity::Activity;
use super::branch_update::Outcome;
use super::decision::LATER;
use super::{PullRequests, pull_of};
use crate::error::{RepoError, blocking};
use crate::forges::{CheckRun, CheckState, Pull};

/// The number of errors in a row after which an update counts as failed.
const ERRORS_MAX: u32 = 3;

/// The updates of one pull request since its agent's last turn.
#[derive(Clone, Debug, Default)]
pub(super) struct Updates {
    /// The number of those that were pushed.
    pub(super) count: u32,
    is_running: bool,
    /// True if a person had ordered the merge before one of them.
    had_auto_merge: bool,
    /// The tips before and after the last push.
    pub(super) pushed: Option<[String; 2]>,
    /// The number of polls since then that have still shown the earlier tip.
    lagging_polls: u32,
    /// The checks that were failing before it, although the agent had got them.
    pub(super) declined: BTreeSet<String>,
    /// True if a push has cancelled a person's order to merge, and nobody has repeated that order.
    pub(super) has_cancelled_auto_merge: bool,
    /// The last one, if it has pushed nothing.
    failed: Option<Failed>,
    errors: u32,
    /// The tip whose rebase was last tried, with the problem that this has found.
    rebase: Option<(String, Option<String>)>,
}

/// An update that is not repeated for the same two commits.
#[derive(Clone, Debug)]
struct Failed {
    tip: String,
    head: CommitId,
    why: String,
}

impl Updates {
    /// Counts a poll, and returns whether an update is running, or the forge does not show its push
    /// yet. If that lasts, someone has pushed the earlier tip again.
    fn is_under_way(&mut self, pull: &Pull) -> bool {
        let lags = self.pushed.as_ref().is_some_and(|[before, _]| *before == pull.head);
        self.lagging_polls = self.lagging_polls.saturating_add(lags.into());
        let is_under_way = self.is_running || (lags && self.lagging_polls <= LATER);
        if !is_under_way {
            // The forge cancels the order a moment after it shows the push, so each poll decides.
            self.has_cancelled_auto_merge = self.had_auto_merge && !pull.has_auto_merge;
        }
        is_under_way
    }

    /// Returns whether a pull request's last commit is an update.
    pub(super) fn has_pushed(&self, pull: &Pull) -> bool {
        self.pushed.as_ref().is_some_and(|[_, after]| *after == pull.head)
    }

    /// Returns whether a check fails as it did before the update, when the agent changed nothing.
    /// A target that stays red would otherwise use up the task's rounds.
    pub(super) fn was_declined(&self, pull: &Pull, check: &CheckRun) -> bool {
        self.has_pushed(pull) && self.declined.contains(&check.name)
    }

    /// Returns the reason why the last update has pushed nothing.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failed.as_ref().map(|failed| failed.why.as_str())
    }

    pub(super) fn has_tried_rebase(&self, pull: &Pull) -> bool {
        self.rebase.as_ref().is_some_and(|(tip, _)| *tip == pull.head)
    }

    /// Returns the reason why the forge will fail to rebase a pull request.
    pub(super) fn rebase_problem(&self, pull: &Pull) -> Option<&str> {
        let (tip, problem) = self.rebase.as_ref()?;
        if *tip == pull.head { problem.as_deref() } else { None }
    }

    fn record(&mut self, request: Request, head: CommitId, result: Result<Outcome, RepoError>) {
        self.is_running = false;
        self.errors = if result.is_err() { self.errors + 1 } else { 0 };
        let tip = request.tip;
        match result {
            Ok(Outcome::Pushed(commit)) => {
                self.count += 1;
                self.pushed = Some([tip, commit.0]);
                self.lagging_polls = 0;
                self.declined = request.declined;
                self.had_auto_merge |= request.has_auto_merge;
                self.failed = None;
            }
            Ok(Outcome::Outdated) => {}
            Ok(Outcome::CanRebase) => self.rebase = Some((tip, None)),
            Ok(Outcome::CannotRebase(why)) => {
                self.rebase = Some((tip.clone(), Some(why.clone())));
                self.failed = Some(Failed { tip, head, why });
            }
            Ok(Outcome::Failed(why)) if request.is_trial => {
                let text = format!("the forge allows only rebases, and nexus has failed: {why}");
                self.rebase = Some((tip, Some(text)));
            }
            Ok(Outcome::Failed(why)) => self.failed = Some(Failed { tip, head, why }),
            Err(_) if self.errors < ERRORS_MAX => {}
            Err(_) if request.is_trial => self.rebase = Some((tip, None)),
            Err(error) => self.failed = Some(Failed { tip, head, why: error.to_string() }),
        }
    }
}

/// An update that is due.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) task: TaskId,
    /// The tip of the branch for which it is due.
    pub(super) tip: String,
    pub(super) is_rebase: bool,
    /// True to rebase the branch only if the forge could not.
    pub(super) is_trial: bool,
    has_auto_merge: bool,
    declined: BTreeSet<String>,
}

impl Request {
    pub(super) fn update(task: TaskId, known: &PullRequest, pull: &Pull, now: &Activity) -> Self {
        let failed = now.checks.iter().filter(|check| check.state == CheckState::Failed);
        let seen = failed.filter(|check| known.seen.contains(&check.key));
        Self {
            is_rebase: now.only_rebases,
            is_trial: false,
            declined: seen.map(|check| check.name.clone()).collect(),
            ..Self::trial(task, pull)
        }
    }

    pub(super) fn trial(task: TaskId, pull: &Pull) -> Self {
        let tip = pull.head.clone();
        let has_auto_merge = pull.has_auto_merge;
        Self {
            task,
            tip,
            is_rebase: true,
            is_trial: true,
            has_auto_merge,
            declined: BTreeSet::new(),
        }
    }
}

/// The updates of one repository.
#[derive(Debug, Default)]
pub(super) struct Updater {
    by_task: Mutex<BTreeMap<TaskId, Updates>>,
    waiting: Mutex<VecDeque<Request>>,
    has_request: Notify,
}

impl Updater {
    /// Returns a task's updates for one poll; `None` while one of them is under way.
    pub(super) fn poll(&self, task: TaskId, pull: &Pull) -> Option<Updates> {
        let mut by_task = lock(&self.by_task);
        let updates = by_task.entry(task).or_default();
        (!updates.is_under_way(pull)).then(|| updates.clone())
    }

    /// Forgets the other tasks.
    pub(super) fn retain(&self, is_kept: impl Fn(&TaskId) -> bool) {
        lock(&self.by_task).retain(|task, _| is_kept(task));
        lock(&self.waiting).retain(|request| is_kept(&request.task));
    }

    pub(super) fn request(&self, mut request: Request) {
        let mut by_task = lock(&self.by_task);
        let updates = by_task.entry(request.task).or_default();
        updates.is_running = true;
        if updates.pushed.as_ref().is_some_and(|[_, after]| *after == request.tip) {
            request.declined.extend(updates.declined.iter().cloned());
        }
        lock(&self.waiting).push_back(request);
        self.has_request.notify_one();
    }
}

impl PullRequests {
    /// Runs the updates that polls request.
    pub(super) async fn run_updates(&self, repo: &RepoId, updater: &Updater) -> Infallible {
        loop {
            let next = lock(&updater.waiting).pop_front();
            let Some(request) = next else {
                updater.has_request.notified().await;
                continue;
            };

            let mut head = CommitId::default();
            let result = Box::pin(self.update_branch(repo, &request, &mut head)).await;
            match &result {
                Ok(outcome) => tracing::info!(task = request.task.0, ?outcome, "branch update"),
                Err(error) => tracing::warn!(task = request.task.0, %error, "no branch update"),
            }
            if let Some(updates) = lock(&updater.by_task).get_mut(&request.task) {
                updates.record(request, head, result);
            }
        }
    }

    /// Returns whether a pull request that is behind or red lacks the head of its target, and no
    /// update to that head has failed.
    pub(super) async fn can_update(
        &self,
        repo: &RepoId,
        task: &Task,
        pull: &Pull,
        activity: &Activity,
        updates: &Updates,
        synced: &mut BTreeSet<String>,
    ) -> Result<bool, RepoError> {
        let Some(known) = pull_of(task) else { return Ok(false) };
        let is_red = activity.checks.iter().any(|it| it.state == CheckState::Failed);
        let is_behind = activity.requires_update(pull);
        if !is_behind && !is_red {
            return Ok(false);
        }
        if is_behind && updates.failed.is_none() {
            return Ok(true);
        }

        let target = self.recent_target(repo, task, synced).await?;
        let head = target.head.commit.clone();
        if updates.failed.as_ref().is_some_and(|it| it.tip == pull.head && it.head == head) {
            return Ok(false);
        }
        if is_behind {
            return Ok(true);
        }

        self.replicas.fetch_stored(repo, &target.head).await?;
        let replica = self.replicas.open(repo).await?;
        let tip = CommitId(pull.head.clone());
        let shown = tip.clone();
        let is_here = move || Ok(is_object_id(&shown) && replica.has(&shown)?);
        if !blocking(&self.context.jobs, is_here).await? {
            let fetched = self.origins.fetch_pull_branch(repo, &known.branch).await?;
            if fetched.as_ref() != Some(&tip) {
                return Ok(false);
            }
        }
        Ok(!self.checks.is_ancestor(repo, &head, &tip).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tip_from_before_an_update_is_taken_for_lag_only_for_a_while() {
        let pull = Pull { head: "before".into(), ..Pull::default() };
        let mut updates = Updates::default();
        let pushed = Ok(Outcome::Pushed("after".into()));
        updates.record(Request::trial(TaskId(1), &pull), "head".into(), pushed);

        assert!((0..LATER).all(|_| updates.is_under_way(&pull)));
        assert!(!updates.is_under_way(&pull));
    }

    #[test]
    fn auto_merge_counts_as_cancelled_from_an_update_until_it_is_set_again() {
        let pull = |head: &str, has_auto_merge| Pull {
            head: head.into(),
            has_auto_merge,
            ..Pull::default()
        };
        for was_set in [false, true] {
            let mut updates = Updates::default();
            let request = Request::trial(TaskId(1), &pull("before", was_set));
            updates.record(request, "head".into(), Ok(Outcome::Pushed("after".into())));

            assert!(!updates.is_under_way(&pull("after", false)));
            assert_eq!(updates.has_cancelled_auto_merge, was_set);
            assert!(!updates.is_under_way(&pull("after", true)));
            assert!(!updates.has_cancelled_auto_merge);
        }
    }
}
