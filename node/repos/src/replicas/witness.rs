//! Makes a witness keep copies, so that commits pass between machines that are never on together.
//!
//! A witness is a machine without a clone: a voter, of a repository that at least two machines have
//! added, or any machine, of a repository that its owner has added elsewhere.

use std::path::PathBuf;
use std::time::Duration;

use nexus_domain::command::repos::RepoCommand;
use nexus_domain::{Event, Fault, NodeId, Read, RepoId, cluster, repos};
use nexus_rt::{Backoff, boxed};
use tokio::time::sleep;

use super::Replicas;
use crate::error::RepoError;
use crate::log::{propose, wait_for_event};

/// The first delay before a failed copy is retried, and the longest one.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);

impl Replicas {
    /// Becomes a holder of the repositories of which this machine is a witness. Never returns.
    #[boxed]
    pub(super) async fn keep_witness_copies(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        loop {
            let mut has_failed = false;
            let lacking = cluster.read_local(|view| lacking(view, cluster.node()));
            for repo in lacking.unwrap_or_default() {
                if let Err(error) = self.keep_copy(&repo).await {
                    tracing::info!(%repo, "cannot keep a copy of the repository yet: {error}");
                    has_failed = true;
                }
            }
            if has_failed {
                sleep(backoff.next()).await;
                continue;
            }
            backoff.reset();
            let is_relevant =
                |event: &Event| matches!(event, Event::Repo { .. } | Event::Members { .. });
            wait_for_event(&mut hints, is_relevant).await;
        }
    }

    /// Records that a person has removed a repository here, so that no copy comes back by itself.
    pub(crate) fn decline_copy(&self, repo: &RepoId) -> Result<(), RepoError> {
        let path = self.declined_marker(repo)?;
        std::fs::write(&path, "").map_err(|error| {
            RepoError::Unavailable(format!("cannot write {}: {error}", path.display()))
        })
    }

    async fn keep_copy(&self, repo: &RepoId) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let declined = self.declined_marker(repo)?;
        if declined.exists() {
            return Ok(());
        }
        // Copying first keeps a machine without git or disk space from holding up the others.
        self.sync(repo).await?;
        if declined.exists() {
            return Ok(());
        }
        propose(cluster, RepoCommand::KeepCopy { repo: repo.clone() }).await
    }

    fn declined_marker(&self, repo: &RepoId) -> Result<PathBuf, RepoError> {
        Ok(self.folder(repo)?.with_extension("declined"))
    }
}

/// Returns the repositories of which a node is a witness, and not yet a holder.
fn lacking(state: &dyn Read, node: NodeId) -> Result<Vec<RepoId>, Fault> {
    let is_voter = cluster::voters(state)?.contains(&node);
    let members = cluster::members(state)?;
    let owner = cluster::owner_of(state, node)?;
    let is_own = |id: NodeId| {
        members.iter().any(|it| it.id == id && it.temporary.is_none() && it.owner == owner)
    };
    let mut all = repos::all(state)?;
    all.retain(|repo| {
        let added = || repo.holders.iter().filter(|it| it.is_added);
        let is_owners = owner.is_some() && is_own(node) && added().any(|it| is_own(it.node));
        repo.holder(node).is_none() && (is_owners || (is_voter && added().count() >= 2))
    });
    Ok(all.into_iter().map(|repo| repo.id).collect())
}
