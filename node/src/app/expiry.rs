//! Stops a temporary member that the cluster has removed, for example after a long suspension.
//!
//! Nobody watches such a worker. Its supervisor starts it again, and it then rejoins by its code.

use std::time::Duration;

use nexus_domain::cluster;
use nexus_raft::Cluster;

/// The interval between checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of checks in a row that must find the node refused. A lagging member also refuses a
/// node that has just joined.
const REFUSALS_MIN: u32 = 3;
/// The message with which the node stops.
const REMOVED: &str = "this temporary machine was removed from its cluster, usually because it was \
                       offline for too long. To rejoin, start it again with a valid invite code in \
                       NEXUS_JOIN or --join. Its data is kept";

/// Returns whether this node joined with a reusable invite; `None` if its local state does not list
/// it as a member.
pub(super) fn is_temporary(cluster: &Cluster) -> Option<bool> {
    let own = cluster.read_local(|view| cluster::member(view, cluster.node())).ok()??;
    Some(own.temporary.is_some())
}

/// Waits until this node is a removed temporary member, and returns the message to stop with. Never
/// returns on a permanent member.
pub(super) async fn removal(cluster: &Cluster) -> String {
    loop {
        match is_temporary(cluster) {
            Some(true) => break,
            Some(false) => return std::future::pending().await,
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
    let mut refusals = 0;
    while refusals < REFUSALS_MIN {
        tokio::time::sleep(POLL_INTERVAL).await;
        let is_removed =
            cluster.unavailable_reason().is_some() && Box::pin(cluster.status()).await.is_removed;
        refusals = if is_removed { refusals + 1 } else { 0 };
    }
    REMOVED.to_owned()
}
