//! Follows origin on behalf of temporary machines, and of those whose own origin is another.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_domain::repos::{self, Target};
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Event, Fault, NodeId, Read, RepoId, conversations, senders};
use nexus_node_core::machines::temporary_members;
use nexus_rt::boxed;

use super::{Origins, WORKSPACE_TIMEOUT};
use crate::error::RepoError;
use crate::jobs::run_due;
use crate::log::{target_of, wait_for_event};

/// The delay between two fetches of a branch on which such a machine works.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// A repository and one of its branches; `None` for its own.
type BranchKey = (RepoId, Option<String>);

impl Origins {
    /// Returns whether this machine is temporary, and so may not move a target.
    pub(super) fn is_restricted(&self) -> Result<bool, RepoError> {
        let cluster = &self.context.cluster;
        Ok(cluster.read_local(|view| senders::is_restricted(view, cluster.node()))?)
    }

    /// Waits briefly until a permanent machine has made a branch a target.
    pub(super) async fn wait_for_target(
        &self,
        repo: &RepoId,
        name: &str,
    ) -> Result<Target, RepoError> {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let created = async {
            loop {
                if let Ok(target) = target_of(cluster, repo, Some(name)) {
                    return target;
                }
                wait_for_event(&mut hints, |event| matches!(event, Event::Repo { .. })).await;
            }
        };
        tokio::time::timeout(WORKSPACE_TIMEOUT, created).await.ok().ok_or_else(|| {
            RepoError::Unavailable(format!(
                "this machine does not follow origin, and no other has fetched {name} yet: start a \
                 permanent one that has added the repository"
            ))
        })
    }

    /// Follows the branches on which those machines work. Never returns.
    #[boxed]
    pub(super) async fn follow_for_other_machines(&self) {
        let cluster = &self.context.cluster;
        let due = || {
            let mut due = Vec::new();
            let used = cluster.read_local(|view| used_branches(view, cluster.node()));
            for (repo, branch) in used.unwrap_or_default() {
                due.push(((repo.clone(), branch.clone()), async move {
                    self.follow(&repo, branch.as_deref()).await;
                    tokio::time::sleep(POLL_INTERVAL).await;
                }));
            }
            due
        };
        run_due(cluster.background_hints(), |it| matches!(it, Event::Task { .. }), due).await;
    }
}

/// Returns the branches with a task in progress on such a machine, if `node` follows them.
fn used_branches(state: &dyn Read, node: NodeId) -> Result<BTreeSet<BranchKey>, Fault> {
    let mut found = BTreeSet::new();
    let mut with_other_origin = BTreeSet::new();
    for repo in repos::all(state)? {
        for holder in &repo.holders {
            if repos::other_origin(state, &repo, holder.node, holder.origin.as_deref())?.is_some() {
                with_other_origin.insert((repo.id.clone(), holder.node));
            }
        }
    }
    if with_other_origin.is_empty() && temporary_members(state)?.is_empty() {
        return Ok(found);
    }
    for task in tasks::in_stage(state, Stage::InProgress) {
        let Some(work) = task?.workflow else { continue };
        let machine = match (&work.started, &work.owner) {
            (Some(started), _) => Some(started.node),
            (None, Some(owner)) => conversations::caller_row(state, owner)?.map(|row| row.home),
            (None, None) => None,
        };
        if let (Some(repo), Some(machine)) = (work.repo(), machine)
            && (senders::is_restricted(state, machine)?
                || with_other_origin.contains(&(repo.clone(), machine)))
            && repos::origin_followers(state, repo)?.contains(&node)
        {
            found.insert((repo.clone(), work.branch().map(str::to_owned)));
        }
    }
    Ok(found)
}
