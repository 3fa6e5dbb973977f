//! Starts clusters of node processes, and waits for their states.

use std::time::Duration;

use super::{Node, TIMEOUT};
use crate::api::{self, Endpoint};
use crate::wait;

/// Waits until all nodes have the same digests, and returns the content digest.
///
/// # Panics
/// On timeout, with each node's digests.
pub async fn converge(nodes: &[&Node], limit: Duration) -> String {
    let endpoints: Vec<&Endpoint> = nodes.iter().map(|node| &node.endpoint).collect();
    api::converge(&endpoints, limit).await
}

/// Starts a leader, two followers and a learner, in that order.
///
/// # Panics
/// On timeout, with the last status.
pub async fn every_role(names: [&str; 4]) -> [Node; 4] {
    let [first, second, third, learner] = names;
    let [first, second, third] = three_voters([first, second, third]).await;
    let learner = Node::join(learner, &first, &["--learner"]).await;
    wait::until("a learner that has everything", TIMEOUT, async || {
        let status = learner.status().await;
        let members = status["members"].as_array().into_iter().flatten();
        let mut own = members.filter(|member| member["name"] == learner.name());
        let own = own.next().map(|own| (own["role"] == "learner", own["state"] == "up"));
        if own == Some((true, true)) { Ok(()) } else { Err(format!("{status:#}")) }
    })
    .await;
    converge(&[&first, &second, &third, &learner], TIMEOUT).await;
    [first, second, third, learner]
}

/// Waits until a new cluster of release 0.28 has climbed to its newest state version.
///
/// # Panics
/// On timeout, with the upgrade events so far.
pub async fn wait_upgraded(node: &Node) {
    wait::until("the newest state version", TIMEOUT, async || {
        let asked = r#"{"action": "cluster.upgrade"}"#;
        let found = node.nexus(&["call", "list_events", asked]).await.stdout;
        found.contains(" to 28").then_some(()).ok_or(found)
    })
    .await;
}

/// Starts three nodes that become three voters; the first one leads.
///
/// # Panics
/// On timeout, with the last status.
pub async fn three_voters(names: [&str; 3]) -> [Node; 3] {
    start_voters(names.map(Node::new)).await
}

/// As [`three_voters`], with nodes that were made before.
///
/// # Panics
/// On timeout, with the last status.
pub async fn start_voters(nodes: [Node; 3]) -> [Node; 3] {
    let [mut first, mut second, mut third] = nodes;
    first.start(&[]).await;
    second.join_via(&first, &["--voter"]).await;
    third.join_via(&first, &["--voter"]).await;
    for node in [&first, &second, &third] {
        wait::until("three voters, led by the first", TIMEOUT, async || {
            let status = node.status().await;
            let members = status["members"].as_array().into_iter().flatten();
            let voters = members.filter(|member| member["role"] == "voter").count();
            if voters == 3 && status["leader"] == first.name() {
                Ok(())
            } else {
                Err(format!("{status:#}"))
            }
        })
        .await;
    }
    [first, second, third]
}
