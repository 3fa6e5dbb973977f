//! Requests to other nodes, over the cluster's authenticated connections.

use std::time::Duration;

use bytes::Bytes;
use nexus_domain::NodeId;
use nexus_raft::Cluster;
use serde::Serialize;

/// Asks a member.
///
/// # Errors
/// Why there is no answer, in words.
pub async fn put(
    cluster: &Cluster,
    node: NodeId,
    question: &(impl Serialize + Sync),
    limit: Duration,
) -> Result<Bytes, String> {
    let question = serde_json::to_vec(question).map_err(|error| error.to_string())?;
    cluster.ask(node, question, limit).await
}
