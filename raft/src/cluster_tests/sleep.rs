//! Behaviour just before a machine sleeps.

use std::sync::Arc;
use std::time::Duration;

use nexus_rt::SystemClock;

use super::{Node, registration};
use crate::calls::propose::ProposeError;

#[tokio::test(flavor = "multi_thread")]
async fn machine_about_to_sleep_rejects_writes() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::found(&folder, Arc::new(SystemClock)).await;
    node.register("mcp-a").await;
    node.cluster.prepare_for_sleep(Duration::from_millis(200)).await;
    let refused = node.cluster.propose(registration("mcp-a")).await;
    assert!(matches!(refused, Err(ProposeError::Stopping)), "{refused:?}");
    node.cluster.wake_up();
    node.cluster.propose(registration("mcp-a")).await.unwrap();
}
