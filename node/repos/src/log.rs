//! Reads and writes of the replicated log that the components of this crate share.

use nexus_domain::command::repos::RepoCommand;
use nexus_domain::repos::{self, Repository};
use nexus_domain::{Actor, Command, Event};
use nexus_raft::{Cluster, Hint, Request};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use crate::error::RepoError;

/// Proposes a repository command as this node, and waits until it is applied here.
///
/// # Errors
/// [`RepoError::Conflict`] if a compare-and-set fails, and [`RepoError::Unavailable`] if there is
/// no quorum or the outcome is unknown.
pub async fn propose(cluster: &Cluster, command: RepoCommand) -> Result<(), RepoError> {
    let request = Request { actor: Actor::Node, id: None, command: Command::Repo(command) };
    cluster.propose(request).await?;
    Ok(())
}

/// Returns a repository from the local state.
///
/// # Errors
/// [`RepoError::Invalid`] if the cluster has no repository with this id.
pub fn repository(cluster: &Cluster, repo: &str) -> Result<Repository, RepoError> {
    cluster.read_local(|view| repos::repository(view, repo))?.ok_or_else(|| {
        RepoError::Invalid(format!(
            "repository {repo} is not in the cluster: add it with `nexus repo add`"
        ))
    })
}

/// Waits for a matching event, and drops the events behind it: the caller reads the state next.
pub async fn wait_for_event(hints: &mut Receiver<Hint>, is_relevant: impl Fn(&Event) -> bool) {
    loop {
        match hints.recv().await {
            Ok(Hint::Applied { events, .. }) if !events.iter().any(&is_relevant) => {}
            Ok(_) | Err(RecvError::Lagged(_)) => break,
            // The node is stopping, and will cancel this future.
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
    *hints = hints.resubscribe();
}
