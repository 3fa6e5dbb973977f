//! Bad calls and requests get a clear error, change nothing, and leave the node serving.
#![expect(clippy::print_stderr, reason = "all of this file is a test")]

mod agents;
mod chat;
mod coverage;
mod documents;
mod hook;
mod http;
mod large_bodies;
mod mail;
mod maintenance;
mod meetings;
mod projects;
mod table;
mod tasks;
mod team;

use std::collections::BTreeSet;

use nexus_contract::catalog;
use nexus_tests::api::{call, instance};
use nexus_tests::call::Caller;
use serde_json::json;

use crate::log;
use crate::node::Node;

/// The tools that the tables cover, by family.
const FAMILIES: [&[&str]; 9] = [
    team::TOOLS,
    agents::TOOLS,
    chat::TOOLS,
    mail::TOOLS,
    meetings::TOOLS,
    tasks::TOOLS,
    projects::TOOLS,
    documents::TOOLS,
    maintenance::TOOLS,
];

#[test]
fn every_served_tool_has_a_table() {
    let held: BTreeSet<&str> = FAMILIES.into_iter().flatten().copied().collect();
    let served: BTreeSet<&str> = catalog::all().iter().map(|tool| tool.name).collect();
    assert_eq!(held, served);
    assert_eq!(held.len(), FAMILIES.into_iter().flatten().count(), "a tool is held twice");
}

/// A node, with what it held after its last valid call.
struct CheckedNode {
    node: Node,
    content: String,
    messages: usize,
}

impl CheckedNode {
    async fn new() -> Self {
        let node = Node::bootstrap("intact").await;
        let mut intact = Self { node, content: String::new(), messages: 0 };
        intact.post("kept").await;
        intact
    }

    /// Checks that the node holds the same, has not panicked, and still accepts writes.
    async fn check(&mut self, after: &str) {
        assert_eq!(
            self.node.content_digest().await,
            self.content,
            "{after} changed something: {}",
            call(&self.node, &Caller::Anonymous, "list_events", json!({})).await
        );
        assert!(!log::text().contains("panicked"), "{after}");
        let history = self.node.http().history().await.unwrap();
        assert_eq!(history.len(), self.messages, "{after}: {history:#?}");
        self.post(after).await;
    }

    async fn post(&mut self, message: &str) {
        call(&self.node, &instance("writer"), "send_message", json!({"message": message})).await;
        self.messages += 1;
        self.content = self.node.content_digest().await;
    }
}
