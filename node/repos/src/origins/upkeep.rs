//! Pushes the head to origin, and looks for the end of a recorded problem.
//!
//! With `--land push`, the log moves first. A push is due whenever origin's recorded tip is not the
//! head, so any worker completes the push of one that crashed. If nothing is due, no git runs.

use std::time::Duration;

use nexus_agents::repos::PushOutcome;
use nexus_domain::command::repos::LandMode;
use nexus_domain::repos::{self, Repository, Target};
use nexus_domain::{Event, Fault, NodeId, Read, RepoId};
use nexus_node_core::machines::Machines;
use nexus_rt::Backoff;

use super::Origins;
use crate::error::{RepoError, blocking};
use crate::jobs::run_due;
use crate::log::{mergers, read_confirmed, target, wait_for_new_target};

/// The timeout for a fetch that nobody waits for.
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);
/// The delay between the turns of two workers, so that usually only one of them pushes.
const TURN_DELAY: Duration = Duration::from_secs(5);
/// The first and the longest delay before a retry.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(300));

impl Origins {
    /// Pushes and retries while that is due. Never returns.
    pub(crate) async fn run(&self) {
        let cluster = &self.context.cluster;
        let due = || {
            let mut due = Vec::new();
            for repo in cluster.read_local(|view| repos::all(view)).unwrap_or_default() {
                let id = repo.id;
                if self.turn(&id).is_some() {
                    due.push((id.clone(), async move { Box::pin(self.settle(&id)).await }));
                }
            }
            due
        };
        run_due(cluster.background_hints(), |event| matches!(event, Event::Repo { .. }), due).await;
    }

    /// Returns this machine's turn among the workers, if anything is due.
    fn turn(&self, repo: &RepoId) -> Option<u32> {
        let cluster = &self.context.cluster;
        cluster.read_local(|view| turn(view, repo, cluster.node())).ok().flatten()
    }

    /// Works until nothing is due.
    async fn settle(&self, repo: &RepoId) {
        let cluster = &self.context.cluster;
        let mut backoff = Backoff::new(RETRY_DELAYS.0, RETRY_DELAYS.1);
        while let Some(turn) = self.turn(repo) {
            tokio::time::sleep(TURN_DELAY.saturating_mul(turn)).await;
            if self.turn(repo).is_none() {
                return;
            }
            let before = target(cluster, repo).ok();
            if let Err(error) = self.synchronize(repo).await {
                tracing::debug!(%repo, %error, "cannot synchronize with origin");
                self.record_failure(repo, &error).await.ok();
            }
            if self.turn(repo).is_some() {
                let changed = wait_for_new_target(cluster, repo, before.as_ref());
                if tokio::time::timeout(backoff.next(), changed).await.is_ok() {
                    backoff.reset();
                }
            }
        }
    }

    /// Follows origin, and pushes if that is due.
    async fn synchronize(&self, repo: &RepoId) -> Result<(), RepoError> {
        // The first rejection may only mean that origin has moved since the fetch.
        let mut rejection = None;
        for _ in 0..2 {
            if Box::pin(self.try_follow(repo, FETCH_TIMEOUT)).await?.is_some() {
                return Ok(());
            }
            rejection = self.push(repo).await?;
            if rejection.is_none() {
                break;
            }
        }
        let now = target(&self.context.cluster, repo)?;
        let Some(why) = rejection.filter(|_| is_push_due(&now)) else { return Ok(()) };
        let problem = format!(
            "origin rejected the push to {} ({why}): allow the push there, and nexus retries, or \
             open pull requests instead with `nexus repo add --land pr`",
            now.branch
        );
        self.record(repo, None, Some(problem)).await
    }

    /// Pushes the head if that is due, never with force. Returns origin's reason for a rejection.
    async fn push(&self, repo: &RepoId) -> Result<Option<String>, RepoError> {
        let now = read_confirmed(&self.context.cluster, |view| repos::repository(view, repo));
        let Some(now) = now.await?.and_then(|repo| repo.target).filter(is_push_due) else {
            return Ok(None);
        };
        self.replicas.fetch_stored(repo, &now.head).await?;
        let replica = self.replicas.open(repo).await?;
        let owner = self.replicas.owner_clone(repo).await?;
        let head = now.head.commit.clone();
        let push = move || owner.push_origin(&replica, &now.head.commit, &now.branch);
        match blocking(&self.context.jobs, push).await? {
            PushOutcome::Pushed => self.record(repo, Some(head), None).await.map(|()| None),
            PushOutcome::Rejected(why) => Ok(Some(why)),
        }
    }

    /// Records why a push is overdue, unless a more specific problem is known.
    async fn record_failure(&self, repo: &RepoId, error: &RepoError) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let now = target(cluster, repo)?;
        if now.problem.is_some() || !is_push_due(&now) || matches!(error, RepoError::Conflict(_)) {
            return Ok(());
        }
        let machine = cluster.read_local(|view| Machines::load(view))?.name(cluster.node());
        let problem = format!(
            "{machine} cannot push {} to origin ({error}): make sure that `git push origin` works \
             in its clone, and nexus retries",
            now.branch
        );
        self.record(repo, None, Some(problem)).await
    }
}

/// Returns whether the head has yet to be pushed to origin.
pub(crate) fn is_push_due(target: &Target) -> bool {
    target.settings.land == LandMode::Push
        && target.origin_tip.as_ref() != Some(&target.head.commit)
}

/// Returns a worker's position, if a push or a retry is due. Workers that had the head when it
/// moved come first, because they were online then.
fn turn(state: &dyn Read, repo: &RepoId, node: NodeId) -> Result<Option<u32>, Fault> {
    let Some(Repository { target: Some(target), .. }) = repos::repository(state, repo)? else {
        return Ok(None);
    };
    if target.problem.is_none() && !is_push_due(&target) {
        return Ok(None);
    }
    let mut workers = mergers(state, repo)?;
    let copies = &target.head.copies;
    workers.sort_by_key(|worker| copies.iter().position(|it| it == worker).unwrap_or(usize::MAX));
    Ok((0..).zip(workers).find(|(_, worker)| *worker == node).map(|(turn, _)| turn))
}
