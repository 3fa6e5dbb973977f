//! Finds the commits of a head that no approved task accounts for. Only a person publishes those.

use std::collections::BTreeSet;

use nexus_agents::GitError;
use nexus_agents::repos::Replica;
use nexus_contract::repos::UnapprovedCommit;
use nexus_domain::repos::{self, Target};
use nexus_domain::tasks::Task;
use nexus_domain::{CommitId, RepoId};
use nexus_rt::boxed;

use super::BranchName;
use super::advance::{Advance, Followed};
use super::{FETCH_TIMEOUT, Origins};
use crate::error::{RepoError, blocking};
use crate::landed::{Landed, change_of};

impl Origins {
    /// Lists the unapproved commits that origin never had, apart from `confirmed` ones and their
    /// ancestors.
    #[boxed]
    pub(crate) async fn list_unapproved(
        &self,
        repo: &RepoId,
        target: &Target,
        confirmed: &[CommitId],
    ) -> Result<Vec<UnapprovedCommit>, RepoError> {
        let fetched = self.fetch(repo, BranchName::OfOrigin(&target.branch), FETCH_TIMEOUT).await?;
        let Some(tip) = fetched.tip else { return Ok(Vec::new()) };
        self.replicas.fetch_stored(repo, &target.head).await?;
        self.unapproved(repo, target, [&fetched.seen[..], &[tip], confirmed].concat()).await
    }

    /// Returns a target if origin never had its branch, which only a person's push creates.
    #[boxed]
    pub(crate) async fn unpublished_target(
        &self,
        repo: &RepoId,
        name: &str,
    ) -> Result<Option<Target>, RepoError> {
        let target = self.target(repo, name)?;
        if target.origin_tip.is_some() {
            return Ok(None);
        }
        self.replicas.fetch_stored(repo, &target.head).await?;
        let fetched = self.fetch(repo, BranchName::OfOrigin(name), FETCH_TIMEOUT).await?;
        Ok((fetched.has_origin && fetched.tip.is_none() && fetched.seen.is_empty())
            .then_some(target))
    }

    /// Checks and pushes a head whose unapproved commits a person has confirmed.
    #[boxed]
    pub(crate) async fn publish_confirmed(
        &self,
        repo: &RepoId,
        name: &str,
        confirmed: &[CommitId],
    ) -> Result<(), RepoError> {
        let branch = self.branch(repo, name);
        let fetched = self.fetch(repo, BranchName::OfOrigin(name), FETCH_TIMEOUT).await?;
        let _moving = branch.failed_replay.lock().await;
        let target = self.target(repo, name)?;
        let advance =
            Advance { origins: self, repo, target: &target, fetched: &fetched, confirmed };
        match Box::pin(advance.run(&mut None)).await? {
            Followed::Done | Followed::NoOrigin => Ok(()),
            Followed::Stuck(why) | Followed::NoBranch(why) => Err(RepoError::Conflict(why)),
        }
    }

    /// Returns the head's unapproved commits that none of `known` contains, oldest first.
    #[boxed]
    pub(super) async fn unapproved(
        &self,
        repo: &RepoId,
        target: &Target,
        known: Vec<CommitId>,
    ) -> Result<Vec<UnapprovedCommit>, RepoError> {
        let cluster = self.context.cluster.clone();
        let id = repo.clone();
        let replica = self.replicas.open(repo).await?;
        let owner = self.replicas.owner_clone(repo).await?;
        let head = target.head.commit.clone();
        let copy = replica.clone();
        let find_own = move || owner.commits_beyond(&copy, &head, &known);
        let own = blocking(&self.context.jobs, find_own).await?;
        if own.is_empty() {
            return Ok(Vec::new());
        }

        let read = move || cluster.read_local(|view| repos::tasks_of(view, &id).collect());
        let tasks = self.context.jobs.blocking("landed tasks", read).await;
        let tasks: Vec<Task> =
            tasks.map_err(|error| RepoError::Unavailable(error.to_string()))??;
        let find = move || {
            let mut changes = Vec::new();
            for (commit, parents) in own {
                let change =
                    parents.first().map(|it| replica.change_id(it, &commit)).transpose()?;
                changes.push((commit, change));
            }
            let mut unapproved: BTreeSet<_> =
                changes.iter().filter_map(|(_, change)| change.clone()).collect();
            remove_approved(&replica, &tasks, &mut unapproved)?;

            let mut found = Vec::new();
            for (commit, change) in changes {
                if change.is_none_or(|change| unapproved.contains(&change)) {
                    let subject = replica.log(None, &commit, 1)?.pop().map(|it| it.subject);
                    let subject = subject.unwrap_or_default();
                    found.push(UnapprovedCommit { commit: commit.0, subject });
                }
            }
            Ok(found)
        };
        blocking(&self.context.jobs, find).await
    }
}

/// Removes the ids of the landed tasks' changes, both as they were approved and as they landed.
/// Only the diff counts, because an amended commit keeps its author and its message.
fn remove_approved(
    replica: &Replica,
    tasks: &[Task],
    changes: &mut BTreeSet<String>,
) -> Result<(), GitError> {
    // Each task costs runs of git, and the newest ones usually account for all changes.
    for task in tasks.iter().rev() {
        if changes.is_empty() {
            break;
        }
        let code = task.workflow.as_ref().and_then(|work| work.code.as_ref());
        let Some(code) = code.filter(|it| it.landed.is_some() && !it.is_dropped()) else {
            continue;
        };
        if let Some(change) = &code.change {
            changes.remove(&change.id);
        }
        let title = task.title.as_deref().unwrap_or_default();
        let Some(own) = (Landed { replica, code, title }).own_commit()? else { continue };
        for change in change_of(&own).into_iter().chain(code.commits()) {
            changes.remove(&replica.change_id(&change.base, &change.result)?);
        }
    }
    Ok(())
}
