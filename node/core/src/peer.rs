//! Requests to other nodes, over the cluster's authenticated connections.

use std::time::Duration;

use bytes::Bytes;
use nexus_domain::NodeId;
use nexus_raft::{AskError, Cluster};
use serde::Serialize;

/// The end of the reply to an unknown request. That reply has no error code, so nodes of all
/// versions recognize it by these words: they are part of the protocol and must not change.
pub const UNKNOWN_REQUEST: &str = "cannot answer that";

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
    cluster.ask(node, question, limit).await.map_err(classify)
}

/// Tells the reply to an unknown request from other failures.
fn classify(error: AskError) -> AskError {
    match error {
        AskError::Failed(text) if text.contains(UNKNOWN_REQUEST) => AskError::Unsupported(text),
        AskError::Failed(_) | AskError::Unsupported(_) => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_node_that_lacks_a_request_is_not_taken_for_offline() {
        let failed = |text: &str| classify(AskError::Failed(text.to_owned()));
        let older = failed("it runs nexus 0.4.0, which cannot answer that");
        assert!(matches!(older, AskError::Unsupported(_)));
        assert!(matches!(failed("the connection was lost"), AskError::Failed(_)));
    }
}
