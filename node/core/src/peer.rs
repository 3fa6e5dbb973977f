//! Requests to other nodes, over the cluster's authenticated connections.

use std::time::Duration;

use bytes::Bytes;
use nexus_domain::NodeId;
use nexus_raft::{AskError, Cluster};
use serde::Serialize;

/// Sends a request to a member, and returns the response.
///
/// # Errors
/// If the member does not answer, or does not know the request.
pub async fn put(
    cluster: &Cluster,
    node: NodeId,
    question: &(impl Serialize + Sync),
    limit: Duration,
) -> Result<Bytes, AskError> {
    let question =
        serde_json::to_vec(question).map_err(|error| AskError::Failed(error.to_string()))?;
    cluster.ask(node, question, limit).await
}
