//! One attempt to move a head after a fetch. A lost race ends it with [`RepoError::Conflict`].

use nexus_agents::GitError;
use nexus_agents::repos::{OwnerClone, PushOutcome, Replica};
use nexus_domain::command::repos::LandMode;
use nexus_domain::repos::{self, Target};
use nexus_domain::{Cause, CommitId, Problem, RepoId, TaskId};
use nexus_node_format::tasks::short_commit;
use nexus_rt::lock;

use super::dropped::Rescue;
use super::fetches::Fetched;
use super::relation::Relation;
use super::replay::{FailedReplay, Replay};
use super::{Origins, abandoned, moved, origin_decides, staying};
use crate::consent::is_head_declined;
use crate::error::{RepoError, blocking};
use crate::log::{on_this_machine, read_confirmed};
use crate::text::git_command;

/// The outcome of following origin.
#[derive(Debug)]
pub(super) enum Followed {
    /// The head contains origin's branch.
    Done,
    /// This machine's clone has nothing to follow, and the landing mode allows that.
    NoOrigin,
    /// Origin decides, but lacks the branch.
    NoBranch(String),
    /// A person has to fix this problem.
    Stuck(String),
}

/// A target, and the state of its branch on origin.
pub(super) struct Advance<'a> {
    pub(super) origins: &'a Origins,
    pub(super) repo: &'a RepoId,
    pub(super) target: &'a Target,
    pub(super) fetched: &'a Fetched,
    /// The commits that a person wants to publish, just before a switch to `--land push`.
    pub(super) confirmed: &'a [CommitId],
}

impl Advance<'_> {
    /// Moves the head.
    pub(super) async fn run(
        &self,
        failed: &mut Option<FailedReplay>,
    ) -> Result<Followed, RepoError> {
        let Self { origins, repo, target, fetched, .. } = *self;
        let Some(tip) = &fetched.tip else { return Box::pin(self.without_branch()).await };
        if target.head.commit == *tip {
            return self.move_to([tip, tip], None).await;
        }
        // Otherwise the log may have a newer state of origin than this fetch.
        let is_unchanged = fetched.before.as_deref().is_some_and(|it| is_same_state(it, target));
        if !is_unchanged && target.origin_tip.as_ref() != Some(tip) {
            return Err(moved(&target.branch));
        }
        origins.replicas.fetch_stored(repo, &target.head).await?;
        let head = target.head.commit.clone();
        let theirs = tip.clone();
        let seen = fetched.seen.clone();
        let relation =
            self.git(move |owner, replica| Relation::of(owner, replica, [&head, &theirs], seen));
        let relation = relation.await?;
        let is_pushed = target.settings.land == LandMode::Push || !self.confirmed.is_empty();
        let mut withheld = Vec::new();
        if is_pushed && !relation.own.is_empty() {
            let known = [&fetched.seen, std::slice::from_ref(tip), self.confirmed].concat();
            withheld = origins.unapproved(repo, target, known).await?;
        }
        let replay =
            Replay { origins, repo, target, tip, relation: &relation, is_pushed, withheld };
        if is_pushed || origin_decides(target.settings.land) {
            Box::pin(self.copy_origin(&replay, failed)).await
        } else {
            Box::pin(self.keep_own_changes(&replay, failed)).await
        }
    }

    /// Makes the head equal to origin's branch. Approved changes are pushed first, and all others
    /// are rescued.
    async fn copy_origin(
        &self,
        replay: &Replay<'_>,
        failed: &mut Option<FailedReplay>,
    ) -> Result<Followed, RepoError> {
        let tip = replay.tip;
        let branch = &self.target.branch;
        let tasks = Box::pin(self.lost_work(replay)).await?;
        let why = Problem::new(Cause::Rewritten, "origin was rewritten".to_owned());
        let lost = (!tasks.is_empty()).then_some(Rescue { why, tasks });
        if replay.relation.own.is_empty() {
            return self.move_to([tip, tip], lost).await;
        }
        let mut lost = if replay.withheld.is_empty() {
            let why = format!("{branch} had commits that origin lacked, and origin was rewritten");
            lost.map(|lost| Rescue { why: why.into(), ..lost })
        } else {
            let why =
                format!("{branch} had commits of no approved task, which nexus does not push");
            Some(Rescue { why: why.into(), tasks: Vec::new() })
        };
        let is_pushed = replay.is_pushed;
        let cluster = &self.origins.context.cluster;
        let cause = if is_pushed && is_head_declined(cluster, self.repo, branch)? {
            on_this_machine(cluster, "the owner declined to push them")
        } else if is_pushed {
            match Box::pin(replay.run(failed)).await? {
                Ok(commit) => match Box::pin(self.push_own(&commit)).await? {
                    Ok(()) => {
                        if let Some(rescue) = lost.as_mut()
                            && !replay.withheld.is_empty()
                        {
                            let origins = self.origins;
                            let kept = replay.published();
                            rescue.tasks =
                                origins.lost_tasks(self.repo, self.target, &commit, kept).await?;
                        }
                        return self.move_to([&commit, &commit], lost).await;
                    }
                    Err(cause) => cause,
                },
                Err(cause) => cause,
            }
        } else {
            "with --land pr, changes reach origin only through pull requests".to_owned()
        };
        let why = format!("{branch} had commits that origin lacks, and {cause}");
        if !self.confirmed.is_empty() {
            return Ok(Followed::Stuck(why));
        }
        let tasks = self.origins.lost_tasks(self.repo, self.target, tip, Vec::new()).await?;
        self.move_to([tip, tip], Some(Rescue { why: why.into(), tasks })).await
    }

    /// Returns the done tasks whose changes origin has dropped. nexus does not push them again by
    /// itself, because the rewrite may have removed a secret.
    async fn lost_work(&self, replay: &Replay<'_>) -> Result<Vec<(TaskId, CommitId)>, RepoError> {
        if !replay.relation.has_dropped {
            return Ok(Vec::new());
        }
        let own = replay.relation.own.iter().map(|(commit, _)| commit.clone()).collect();
        self.origins.lost_tasks(self.repo, self.target, replay.tip, own).await
    }

    /// Makes the head origin's branch plus the own changes that origin lacks.
    async fn keep_own_changes(
        &self,
        replay: &Replay<'_>,
        failed: &mut Option<FailedReplay>,
    ) -> Result<Followed, RepoError> {
        let Replay { tip, relation, .. } = *replay;
        let Target { branch, head, origin_tip, .. } = self.target;
        // If origin has not moved, a person has put the dropped commits into the head.
        let has_moved = origin_tip.as_ref().is_some_and(|recorded| recorded != tip);
        if relation.contains_tip && !(relation.has_dropped && has_moved) {
            return self.move_to([&head.commit, tip], None).await;
        }
        match Box::pin(replay.run(failed)).await? {
            Ok(commit) => {
                let tasks = Box::pin(self.lost_work(replay)).await?;
                let why = format!(
                    "origin/{branch} was rewritten, and {branch} has dropped the same commits"
                );
                let rescue = relation.has_dropped.then(|| Rescue { why: why.into(), tasks });
                self.move_to([&commit, tip], rescue).await
            }
            Err(cause) => Ok(Followed::Stuck(format!(
                "cannot follow origin/{branch} (at {}): the cluster has commits that origin lacks, \
                 and {cause}. In a clone, rebase nexus/{branch} onto origin/{branch}, fix the \
                 result, and run {}",
                short_commit(tip),
                git_command("push --force", branch)
            ))),
        }
    }

    /// Handles a missing origin or branch. Creating the branch would publish its whole history.
    async fn without_branch(&self) -> Result<Followed, RepoError> {
        let Target { branch, settings, origin_tip, .. } = self.target;
        if !origin_decides(settings.land) {
            return Ok(Followed::NoOrigin);
        }
        if !self.fetched.has_origin {
            let why = "the clone has no remote named origin: run `git remote add origin URL`";
            return Err(RepoError::Unavailable(why.to_owned()));
        }
        if self.fetched.before.as_ref().is_none_or(|before| before.origin_tip != *origin_tip) {
            return Err(moved(branch));
        }
        for tip in self.ended_pushes()? {
            let mut follow = Box::new(staying(self.repo, self.target));
            let is_accepted = self.was_published(&tip).await?;
            let outcomes = if is_accepted { &mut follow.accepted } else { &mut follow.lost };
            outcomes.push(tip);
            self.origins.record_move(*follow).await?;
        }
        let cause = if self.fetched.seen.is_empty() {
            "it was never pushed"
        } else {
            "it was deleted or renamed"
        };
        Ok(Followed::NoBranch(format!(
            "origin has no branch {branch}, because {cause}: push that branch to origin, and nexus \
             resumes, or add the tasks again with another --branch"
        )))
    }

    /// Pushes the cluster's own commits, or returns the reason why they were refused.
    async fn push_own(&self, commit: &CommitId) -> Result<Result<(), String>, RepoError> {
        let Self { origins, repo, target, fetched, .. } = *self;
        let branch = &target.branch;
        let tip = fetched.tip.as_ref();
        if tip == Some(commit) {
            return Ok(Ok(()));
        }
        let admission = origins.checks.gate.admit(repo, target)?;
        admission.require_push()?;
        let slot = origins.checks.queue_slot(repo).await;
        let hook = origins.checks.pre_push(repo, target, &slot, branch, tip, commit, None);
        if let Some(failed) = Box::pin(hook).await? {
            return Ok(Err(format!(
                "the pre-push hook refused the push ({})",
                failed.output.trim()
            )));
        }
        // A machine that lags must not publish a head that the cluster has left.
        let now = read_confirmed(&origins.context.cluster, |view| repos::repository(view, repo));
        let now = now.await?.and_then(|found| found.target_for(Some(branch)));
        if !now.is_some_and(|now| is_same_state(&now, target)) {
            return Err(moved(branch));
        }
        admission.require_push()?;
        match origins.push(repo, branch, commit, tip).await? {
            PushOutcome::Pushed => Ok(Ok(())),
            PushOutcome::Moved => Err(moved(branch)),
            PushOutcome::Rejected(why) => Ok(Err(format!("origin refused the push ({why})"))),
        }
    }

    /// Records the new head, origin's tip and the outcomes of pending pushes, if any is news.
    async fn move_to(
        &self,
        [head, tip]: [&CommitId; 2],
        rescue: Option<Rescue>,
    ) -> Result<Followed, RepoError> {
        let Self { origins, repo, target, fetched, .. } = *self;
        let mut follow = Box::new(staying(repo, target));
        follow.origin_tip = (target.origin_tip.as_ref() != Some(tip)).then(|| tip.clone());
        let earlier = fetched.before.as_ref().map(|before| before.pushes.as_slice());
        let ended = self.ended_pushes()?;
        for batch in &target.pushes {
            if self.was_published(&batch.tip.commit).await? {
                if batch.onto == target.head.commit
                    && !self.is_in(&batch.tip.commit, vec![tip.clone()]).await?
                {
                    // Origin has dropped it already. As the head, it gets rescued next.
                    origins.settle(repo, target, &batch.tip, true).await?;
                    return Err(moved(&target.branch));
                }
                follow.accepted.push(batch.tip.commit.clone());
            } else if ended.contains(&batch.tip.commit)
                || (batch.onto != *tip && earlier.unwrap_or_default().contains(batch))
            {
                follow.lost.push(batch.tip.commit.clone());
            }
        }
        if *head != target.head.commit {
            follow.to = origins.replicas.publish(repo, head, None).await?;
        }
        if *follow != staying(repo, target) {
            follow.origin_tip = Some(tip.clone());
            origins.record_rescue(*follow, rescue).await?;
        }
        Ok(Followed::Done)
    }

    /// Returns the tips of the pending pushes that no merger could still make when the fetch began.
    fn ended_pushes(&self) -> Result<Vec<CommitId>, RepoError> {
        let Self { origins, repo, target, fetched, .. } = *self;
        let pushes = origins.context.cluster.read_local(|view| abandoned::find(view, target))?;
        let branch = origins.branch(repo, &target.branch);
        let now = origins.context.clock.boot_millis();
        Ok(lock(&branch.abandoned).ended(pushes, now, fetched.began))
    }

    /// Returns whether origin's branch has a commit, or is known to have had it.
    async fn was_published(&self, commit: &CommitId) -> Result<bool, RepoError> {
        let known: Vec<_> = self.fetched.seen.iter().chain(&self.fetched.tip).cloned().collect();
        self.is_in(commit, known).await
    }

    /// Returns whether the history of one of the `known` commits has a commit.
    async fn is_in(&self, commit: &CommitId, known: Vec<CommitId>) -> Result<bool, RepoError> {
        let commit = commit.clone();
        self.git(move |owner, replica| {
            Ok(owner.has_commit(&commit)?
                && owner.commits_beyond(replica, &commit, &known)?.is_empty())
        })
        .await
    }

    async fn git<T: Send + 'static>(
        &self,
        work: impl FnOnce(&OwnerClone, &Replica) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let replica = self.origins.replicas.open(self.repo).await?;
        let owner = self.origins.replicas.owner_clone(self.repo).await?;
        blocking(&self.origins.context.jobs, move || work(&owner, &replica)).await
    }
}

/// Returns the rescued heads that origin has dropped, which this machine's clone may not have seen.
pub(crate) fn dropped_heads(target: &Target) -> Vec<CommitId> {
    let rescued = target.rescued.iter();
    rescued
        .filter(|it| it.why.cause() == Some(Cause::Rewritten))
        .map(|it| it.head.commit.clone())
        .collect()
}

fn is_same_state(one: &Target, other: &Target) -> bool {
    one.head.commit == other.head.commit
        && one.origin_tip == other.origin_tip
        && one.settings.land == other.settings.land
}
