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
pub async fn request(
    cluster: &Cluster,
    node: NodeId,
    body: &(impl Serialize + Sync),
    timeout: Duration,
) -> Result<Bytes, AskError> {
    let body = serde_json::to_vec(body).map_err(|error| AskError::Failed(error.to_string()))?;
    cluster.ask(node, body, timeout).await
}
