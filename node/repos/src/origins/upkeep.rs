//! Polls origin while something waits for it: a pending push, a head that differs from origin's, a
//! recorded problem or a task on a red base. Otherwise no git runs.

use std::time::Duration;

use nexus_domain::command::repos::LandMode;
use nexus_domain::repos::{self, Repository, Target};
use nexus_domain::tasks::Hold;
use nexus_domain::{Event, Fault, NodeId, Read, RepoId};
use nexus_rt::Backoff;

use super::{Origins, origin_decides};
use crate::error::RepoError;
use crate::jobs::run_due;
use crate::log::{wait_for_event, wait_for_new_target};

/// The delay before the first worker's turn, in which a merger usually settles its own push.
const FIRST_DELAY: Duration = Duration::from_secs(1);
/// The delay between the turns of two workers, so that usually only one of them acts.
const TURN_DELAY: Duration = Duration::from_secs(5);
/// The first and the longest delay between two polls.
const POLL_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

impl Origins {
    /// Polls the targets for which that is due. Never returns.
    pub(crate) async fn run(&self) {
        let cluster = &self.context.cluster;
        let due = || {
            let mut due = Vec::new();
            for repo in cluster.read_local(|view| repos::all(view)).unwrap_or_default() {
                for Target { branch, .. } in repo.targets() {
                    let id = repo.id.clone();
                    if self.turn(&id, &branch).is_some() {
                        let key = (id.clone(), branch.clone());
                        due.push((key, async move { Box::pin(self.poll(&id, &branch)).await }));
                    }
                }
            }
            due
        };
        let is_relevant = |event: &Event| matches!(event, Event::Repo { .. } | Event::Task { .. });
        let polls = run_due(cluster.background_hints(), is_relevant, due);
        tokio::join!(polls, self.follow_for_other_machines(), self.report_addresses());
    }

    /// Returns this machine's turn among the workers, if polling is due.
    fn turn(&self, repo: &RepoId, name: &str) -> Option<u32> {
        let cluster = &self.context.cluster;
        cluster.read_local(|view| turn(view, repo, name, cluster.node())).ok().flatten()
    }

    /// Polls for as long as that is due.
    async fn poll(&self, repo: &RepoId, name: &str) {
        let mut backoff = Backoff::new(POLL_DELAYS.0, POLL_DELAYS.1);
        while let Some(turn) = self.turn(repo, name) {
            tokio::time::sleep(FIRST_DELAY + TURN_DELAY.saturating_mul(turn)).await;
            if self.turn(repo, name).is_none() {
                return;
            }
            let before = self.target(repo, name).ok();
            let mut hints = self.context.cluster.background_hints();
            let followed = self.follow_strictly(repo, name).await;
            if matches!(followed, Err(RepoError::NeedsConsent { .. })) {
                let answered =
                    wait_for_event(&mut hints, |it| matches!(it, Event::Repo { .. } | Event::Team));
                tokio::time::timeout(POLL_DELAYS.1, answered).await.ok();
                continue;
            }
            if let Err(error) = followed {
                tracing::debug!(%repo, %error, "cannot synchronize with origin");
            }
            if self.turn(repo, name).is_some() {
                let changed = wait_for_new_target(&self.context.cluster, repo, before.as_ref());
                if tokio::time::timeout(backoff.next(), changed).await.is_ok() {
                    backoff.reset();
                }
            }
        }
    }
}

/// Returns whether the head has yet to be pushed, after an upgrade or a change of the mode.
pub(crate) fn is_push_due(target: &Target) -> bool {
    target.settings.land == LandMode::Push && differs_from_origin(target)
}

fn differs_from_origin(target: &Target) -> bool {
    target.origin_tip.as_ref() != Some(&target.head.commit)
}

/// Returns a worker's position, if polling is due. Workers that had the head when it moved come
/// first, because they were online then.
fn turn(state: &dyn Read, repo: &RepoId, name: &str, node: NodeId) -> Result<Option<u32>, Fault> {
    let found = repos::repository(state, repo)?.filter(|found| found.holder(node).is_some());
    let Some(found) = found else { return Ok(None) };
    let Some(target) = found.target_for(Some(name)) else { return Ok(None) };
    let is_due = target.problem.is_some()
        || !target.pushes.is_empty()
        || (origin_decides(target.settings.land) && differs_from_origin(&target))
        || has_red_base(state, &found, name)?;
    if !is_due {
        return Ok(None);
    }
    let mut workers = repos::origin_followers(state, repo)?;
    let copies = &target.head.copies;
    workers.sort_by_key(|worker| copies.iter().position(|it| it == worker).unwrap_or(usize::MAX));
    Ok((0..).zip(workers).find(|(_, worker)| *worker == node).map(|(turn, _)| turn))
}

/// Returns whether a task waits for a fix of this branch.
fn has_red_base(state: &dyn Read, repo: &Repository, name: &str) -> Result<bool, Fault> {
    let own = repo.target.as_ref().map(|target| target.branch.as_str());
    for task in repos::unfinished_tasks_of(state, &repo.id) {
        let work = task?.workflow.filter(|work| work.branch().or(own) == Some(name));
        if matches!(work.and_then(|work| work.code?.hold), Some(Hold::RedBase(_))) {
            return Ok(true);
        }
    }
    Ok(false)
}
