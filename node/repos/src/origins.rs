//! Makes the cluster's branches follow origin, the remote of the owner's clone.
//!
//! With `--land push` and `pr`, a head is a copy of origin's branch, through rewrites too.
//! Otherwise it is that branch plus the cluster's own changes. A commit that origin once had is
//! never the cluster's own, so nexus does not publish it again.
//!
//! `fetches` reads origin, `relation` compares it with the head, and `advance` moves the head, with
//! a `replay` of own changes. `problems` records what is stuck, and `upkeep` polls. `abandoned`
//! ends the pushes of cancelled tasks, and `dropped` records the tasks that a rewrite has removed.
//! `address` keeps a machine away from an origin that is not the recorded one, and `temporary`
//! follows origin on behalf of such machines and temporary ones. `unapproved` finds the commits
//! that only a person may publish.

mod abandoned;
mod address;
mod advance;
mod dropped;
mod fetches;
mod problems;
mod relation;
mod replay;
mod temporary;
mod unapproved;
mod upkeep;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use abandoned::{Abandoned, PUSH_MILLIS_MAX};
pub(crate) use advance::dropped_heads;
use advance::{Advance, Followed};
pub(crate) use dropped::Rescue;
use fetches::{Fetched, Fetches};
use nexus_agents::repos::{OwnerClone, PushOutcome, is_object_id};
use nexus_domain::command::landing::Follow;
use nexus_domain::command::repos::{LandMode, RepoCommand, Stored};
use nexus_domain::limits::team::NOTE_CHARS_MAX;
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, Problem, RepoId};
use nexus_node_core::Context;
use nexus_rt::{boxed, lock};
use nexus_text::shorten;
use replay::FailedReplay;
use tokio::time::Instant;
pub(crate) use upkeep::is_push_due;

use crate::checks::Checks;
use crate::error::{RepoError, blocking};
use crate::log::{propose, repository, target_of};
use crate::replicas::Replicas;

/// The time for which an agent's turn waits for origin.
const WORKSPACE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which everything else waits for origin. It exceeds the timeout of `git fetch`.
const FETCH_TIMEOUT: Duration = Duration::from_secs(150);
/// The maximum number of attempts while the head or origin keeps moving.
const ATTEMPTS_MAX: u32 = 4;

/// The start of the keys of pull requests' branches. No branch's name has a colon.
const PULL_PREFIX: &str = "pull:";

/// A branch on a remote.
#[derive(Debug, Clone, Copy)]
pub(crate) enum BranchName<'a> {
    OfOrigin(&'a str),
    /// It is in the owner's fork, if there is one.
    OfPullRequest(&'a str),
    /// The same, for a push that replaces its commits by rebased copies.
    Rebased(&'a str),
}

/// Follows the origins of repositories, and pushes to them.
#[derive(Debug)]
pub struct Origins {
    context: Context,
    replicas: Arc<Replicas>,
    checks: Arc<Checks>,
    branches: Mutex<BTreeMap<(RepoId, String), Arc<Branch>>>,
    /// The last URL of each clone's origin, with its address.
    addresses: Mutex<BTreeMap<RepoId, (String, String)>>,
}

/// This machine's knowledge of one branch of an origin.
#[derive(Debug, Default)]
struct Branch {
    fetches: Fetches,
    abandoned: Mutex<Abandoned>,
    /// The running fetches and pushes, each with its start and its git subcommand.
    transfers: Mutex<Vec<Weak<(Instant, &'static str)>>>,
    /// The last replay that failed. Locked while the head is being moved.
    failed_replay: tokio::sync::Mutex<Option<FailedReplay>>,
    /// The start of the first failed attempt since the last success.
    failing_since: Mutex<Option<Instant>>,
    /// The last problem that this machine recorded.
    recorded: Mutex<Option<Problem>>,
}

impl Branch {
    /// Lists a transfer for as long as the returned value lives.
    fn begin(&self, command: &'static str) -> Arc<(Instant, &'static str)> {
        let transfer = Arc::new((Instant::now(), command));
        let mut all = lock(&self.transfers);
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&transfer));
        transfer
    }
}

impl Origins {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        checks: &Arc<Checks>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            replicas: Arc::clone(replicas),
            checks: Arc::clone(checks),
            branches: Mutex::default(),
            addresses: Mutex::default(),
        })
    }

    /// Brings a branch up to date with origin, and makes it a target if it is none. If the head may
    /// lack commits, returns a note that says why. Does nothing in a repository that is not added.
    #[boxed]
    pub async fn follow(&self, repo: &RepoId, branch: Option<&str>) -> Option<String> {
        if repository(&self.context.cluster, repo).is_ok_and(|repo| repo.target.is_none()) {
            return None;
        }
        let attempt = async {
            let target = self.ensure_target(repo, branch).await?;
            if self.is_restricted()? {
                return Ok(None);
            }
            self.try_follow(repo, &target.branch, WORKSPACE_TIMEOUT).await
        };
        let note = match attempt.await {
            Ok(problem) => problem?,
            Err(error) => format!("origin's latest commits may be missing: {error}"),
        };
        Some(shorten(&note, NOTE_CHARS_MAX, ""))
    }

    /// Returns a target for a landing, with its head in the replica. With `--land push` and `pr`,
    /// it first makes that head origin's tip, or fails.
    ///
    /// The caller must not hold the queue's slot.
    #[boxed]
    pub(crate) async fn sync(
        &self,
        repo: &RepoId,
        branch: Option<&str>,
    ) -> Result<Target, RepoError> {
        let before = self.ensure_target(repo, branch).await?;
        if origin_decides(before.settings.land) {
            self.follow_strictly(repo, &before.branch).await?;
        }
        let now = self.target(repo, &before.branch)?;
        if now.settings.land != before.settings.land {
            return Err(moved(&now.branch));
        }
        self.replicas.fetch_stored(repo, &now.head).await?;
        Ok(now)
    }

    /// Returns whether a target's head contains a commit. The replica has that head.
    #[boxed]
    pub(crate) async fn has_commit(
        &self,
        repo: &RepoId,
        target: &Target,
        commit: CommitId,
    ) -> Result<bool, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let head = target.head.commit.clone();
        let search = move || {
            Ok(is_object_id(&commit)
                && replica.has(&commit)?
                && replica.is_ancestor(&commit, &head)?)
        };
        blocking(&self.context.jobs, search).await
    }

    /// Fetches any branch of origin into the replica; `None` without an origin or such a branch.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if the fetch fails.
    #[boxed]
    pub async fn fetch_branch(
        &self,
        repo: &RepoId,
        name: &str,
    ) -> Result<Option<CommitId>, RepoError> {
        Ok(self.fetch(repo, BranchName::OfOrigin(name), FETCH_TIMEOUT).await?.tip)
    }

    /// Like [`Self::fetch_branch`], for the branch of a pull request, which may be in a fork.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if the fetch fails.
    #[boxed]
    pub async fn fetch_pull_branch(
        &self,
        repo: &RepoId,
        name: &str,
    ) -> Result<Option<CommitId>, RepoError> {
        Ok(self.fetch(repo, BranchName::OfPullRequest(name), FETCH_TIMEOUT).await?.tip)
    }

    /// Pushes a descendant of `expected` to a branch of origin that is still at that commit, or for
    /// `None`, does not exist. After an error, the outcome is unknown.
    #[boxed]
    pub(crate) async fn push(
        &self,
        repo: &RepoId,
        name: &str,
        commit: &CommitId,
        expected: Option<&CommitId>,
    ) -> Result<PushOutcome, RepoError> {
        let name = BranchName::OfOrigin(name);
        self.push_since(self.context.clock.boot_millis(), repo, name, commit, expected).await
    }

    /// Like [`Self::push`], with a timeout that has begun at an earlier boot time.
    pub(crate) async fn push_since(
        &self,
        began: u64,
        repo: &RepoId,
        name: BranchName<'_>,
        commit: &CommitId,
        expected: Option<&CommitId>,
    ) -> Result<PushOutcome, RepoError> {
        let clock = Arc::clone(&self.context.clock);
        let end = began.saturating_add(PUSH_MILLIS_MAX);
        let left = move || Duration::from_millis(end.saturating_sub(clock.boot_millis()));
        if let Some(why) = self.compare_address(repo).await? {
            return Err(RepoError::Unavailable(why));
        }
        if let Some(why) = self.compare_push_urls(repo).await? {
            return Err(RepoError::Unavailable(why));
        }
        let replica = self.replicas.open(repo).await?;
        let push_origin = match name {
            BranchName::OfOrigin(_) | BranchName::OfPullRequest(_) => OwnerClone::push_origin,
            BranchName::Rebased(_) => OwnerClone::replace_on_origin,
        };
        let (owner, branch, name) = self.remote_of(repo, name).await?;
        let _transfer = branch.begin("push");
        let commit = commit.clone();
        let expected = expected.cloned();
        let push = move || {
            let once = || push_origin(&owner, &replica, &commit, &name, expected.as_ref(), &left);
            let first = once()?;
            // A forge reports its own faults as a refusal.
            let is_fault = matches!(&first, PushOutcome::Rejected(why) if is_server_error(why));
            if is_fault { once() } else { Ok(first) }
        };
        blocking(&self.context.jobs, push).await.map_err(|error| unavailable(&error))
    }

    /// Returns the duration and git subcommand of the oldest running transfer of a target branch,
    /// or of a pull request's branch.
    pub(crate) fn oldest_transfer(
        &self,
        repo: &RepoId,
        target: &str,
    ) -> Option<(Duration, &'static str)> {
        lock(&self.branches)
            .iter()
            .filter(|((id, name), _)| {
                id == repo && (name == target || name.starts_with(PULL_PREFIX))
            })
            .filter_map(|(_, branch)| lock(&branch.transfers).iter().find_map(Weak::upgrade))
            .map(|transfer| (transfer.0.elapsed(), transfer.1))
            .max()
    }

    /// Records the outcome of a pending push, unless another machine has done so.
    #[boxed]
    pub(crate) async fn settle(
        &self,
        repo: &RepoId,
        target: &Target,
        tip: &Stored,
        is_accepted: bool,
    ) -> Result<(), RepoError> {
        let mut attempts = 1;
        loop {
            let now = self.target(repo, &target.branch)?;
            let pending = now.pushes.iter().find(|it| it.tip.commit == tip.commit);
            let Some(batch) = pending else { return Ok(()) };
            let mut follow = staying(repo, &now);
            let outcomes = if is_accepted { &mut follow.accepted } else { &mut follow.lost };
            outcomes.push(tip.commit.clone());
            if is_accepted && batch.onto == now.head.commit {
                follow.to = tip.clone();
                follow.origin_tip = Some(tip.commit.clone());
            }
            match self.record_move(follow).await {
                Err(RepoError::Conflict(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result,
            }
        }
    }

    /// Returns a target. A new one starts at origin's branch, or if origin does not decide, at the
    /// clone's.
    #[boxed]
    pub(crate) async fn ensure_target(
        &self,
        repo: &RepoId,
        branch: Option<&str>,
    ) -> Result<Target, RepoError> {
        let cluster = &self.context.cluster;
        let (name, missing) = match (branch, target_of(cluster, repo, branch)) {
            (Some(name), Err(missing)) => (name, missing),
            (_, found) => return found,
        };
        if self.is_restricted()? || self.compare_address(repo).await?.is_some() {
            return Box::pin(self.wait_for_target(repo, name)).await;
        }
        let origin_tip = self.fetch_branch(repo, name).await?;
        let mut start = origin_tip.clone();
        if start.is_none() && !origin_decides(target_of(cluster, repo, None)?.settings.land) {
            let replica = self.replicas.open(repo).await?;
            let owner = self.replicas.owner_clone(repo).await?;
            let name = name.to_owned();
            let import = move || {
                let Some(tip) = owner.tip(&name)? else { return Ok(None) };
                replica.import(owner.root(), &tip).map(|()| Some(tip))
            };
            start = blocking(&self.context.jobs, import).await?;
        }
        let start = start.ok_or(missing)?;
        let follow = Follow {
            to: self.replicas.publish(repo, &start, None).await?,
            repo: repo.clone(),
            branch: name.to_owned(),
            origin_tip,
            ..Follow::default()
        };
        let created = self.record_move(follow).await;
        // Another machine may have been faster.
        self.target(repo, name).map_err(|missing| created.err().unwrap_or(missing))
    }

    /// Moves a head by compare-and-set.
    #[boxed]
    pub(crate) async fn record_move(&self, follow: Follow) -> Result<(), RepoError> {
        propose(&self.context.cluster, RepoCommand::Follow(Box::new(follow))).await
    }

    /// Follows even a slow origin, or fails. A failure that lasts becomes the target's problem.
    async fn follow_strictly(&self, repo: &RepoId, name: &str) -> Result<(), RepoError> {
        let began = Instant::now();
        match self.try_follow(repo, name, FETCH_TIMEOUT).await {
            Ok(problem) => problem.map_or(Ok(()), |problem| Err(RepoError::Unavailable(problem))),
            Err(error) => {
                Box::pin(self.record_failure(repo, name, began, &error)).await.ok();
                Err(error)
            }
        }
    }

    /// Follows origin, and returns the problem that prevents it, if any.
    #[boxed]
    async fn try_follow(
        &self,
        repo: &RepoId,
        name: &str,
        timeout: Duration,
    ) -> Result<Option<String>, RepoError> {
        let branch = self.branch(repo, name);
        let mut attempts = 1;
        loop {
            let fetched = self.fetch(repo, BranchName::OfOrigin(name), timeout).await?;
            let mut failed_replay = branch.failed_replay.lock().await;
            let target = self.target(repo, name)?;
            let advance =
                Advance { origins: self, repo, target: &target, fetched: &fetched, confirmed: &[] };
            let followed = match Box::pin(advance.run(&mut failed_replay)).await {
                Err(RepoError::Conflict(_)) if attempts < ATTEMPTS_MAX => {
                    attempts += 1;
                    continue;
                }
                result => result?,
            };
            *lock(&branch.failing_since) = None;
            self.record_outcome(repo, name, &followed).await?;
            return Ok(match followed {
                Followed::Done | Followed::NoOrigin => None,
                Followed::Stuck(problem) | Followed::NoBranch(problem) => Some(problem),
            });
        }
    }

    /// Fetches a branch of origin into the replica.
    async fn fetch(
        &self,
        repo: &RepoId,
        name: BranchName<'_>,
        timeout: Duration,
    ) -> Result<Fetched, RepoError> {
        if let Some(why) = self.compare_address(repo).await? {
            return Err(RepoError::Unavailable(why));
        }
        let replica = self.replicas.open(repo).await?.until(self.context.jobs.token());
        let fetch_origin = match name {
            BranchName::OfOrigin(_) => OwnerClone::fetch_origin_with_tags,
            BranchName::OfPullRequest(_) | BranchName::Rebased(_) => OwnerClone::fetch_origin,
        };
        let (owner, branch, name) = self.remote_of(repo, name).await?;
        let cluster = self.context.cluster.clone();
        let repo = repo.clone();
        let began = self.context.clock.boot_millis();
        let fetch = move || {
            if !owner.has_origin()? {
                return Ok(Fetched::default());
            }
            // If these were read after the fetch, a newer commit would look like a dropped one.
            let before = target_of(&cluster, &repo, Some(&name)).ok().map(Box::new);
            let mut seen = owner.seen_on_origin(&name)?;
            seen.extend(before.as_ref().and_then(|target| target.origin_tip.clone()));
            Ok(Fetched {
                has_origin: true,
                began,
                before,
                seen,
                tip: fetch_origin(&owner, &replica, &name)?,
            })
        };
        let _transfer = branch.begin("fetch");
        let fetched = branch.fetches.fetch(&self.context.jobs, timeout, fetch).await;
        fetched.map_err(|error| unavailable(&error))
    }

    /// Returns the clone that reaches a branch, this machine's knowledge of it, and its name.
    async fn remote_of(
        &self,
        repo: &RepoId,
        name: BranchName<'_>,
    ) -> Result<(OwnerClone, Arc<Branch>, String), RepoError> {
        let owner = self.replicas.owner_clone(repo).await?;
        Ok(match name {
            BranchName::OfOrigin(name) => (owner, self.branch(repo, name), name.to_owned()),
            BranchName::OfPullRequest(name) | BranchName::Rebased(name) => {
                let branch = self.branch(repo, &format!("{PULL_PREFIX}{name}"));
                (owner.for_pull_requests(), branch, name.to_owned())
            }
        })
    }

    fn target(&self, repo: &RepoId, name: &str) -> Result<Target, RepoError> {
        target_of(&self.context.cluster, repo, Some(name))
    }

    fn branch(&self, repo: &RepoId, name: &str) -> Arc<Branch> {
        Arc::clone(lock(&self.branches).entry((repo.clone(), name.to_owned())).or_default())
    }
}

/// Returns whether a head is only a copy of origin's branch.
pub(crate) fn origin_decides(land: LandMode) -> bool {
    matches!(land, LandMode::Push | LandMode::PullRequest)
}

/// Returns the move that leaves a target as it is, for the caller to amend.
pub(crate) fn staying(repo: &RepoId, target: &Target) -> Follow {
    Follow {
        repo: repo.clone(),
        branch: target.branch.clone(),
        from: Some(target.head.commit.clone()),
        to: target.head.clone(),
        ..Follow::default()
    }
}

/// Returns the error for a lost race, after which origin has to be read again.
fn moved(branch: &str) -> RepoError {
    RepoError::Conflict(format!("{branch} has changed in the meantime: try again"))
}

fn is_server_error(refusal: &str) -> bool {
    let words = refusal.to_lowercase();
    ["internal server error", "internal error", "internal api"].iter().any(|it| words.contains(it))
}

/// Makes an error transient: git does not tell a broken connection from a lasting failure.
fn unavailable(error: &RepoError) -> RepoError {
    RepoError::Unavailable(error.to_string())
}
