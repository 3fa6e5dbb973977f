//! Bad command lines, starts, disks and packets: a clear error on the right stream, nothing
//! changed, no panic, and the node serves on.

mod commands;
mod disk;
mod quic;
mod starts;

use nexus_tests::call::CallOptions;
use nexus_tests::command::Output;
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;
use serde_json::json;

/// A node, with its expected content digest and message count.
struct CheckedNode {
    node: Node,
    content: String,
    messages: usize,
}

impl CheckedNode {
    async fn new() -> Self {
        let node = Node::bootstrap("intact").await;
        // A new cluster records its voter shortly after it starts.
        wait::until("the first voter's entry", TIMEOUT, async || {
            let events =
                node.nexus(&["call", "list_events", r#"{"action": "node.promote"}"#]).await;
            if events.stdout.contains("node.promote") { Ok(()) } else { Err(events) }
        })
        .await;
        say(&node, "kept").await;
        let content = node.content_digest().await;
        Self { node, content, messages: 1 }
    }

    /// Checks that the node's content is unchanged, and that it has not panicked and still serves.
    async fn check(&mut self, after: &str) {
        let digest = self.node.digest().await;
        assert_eq!(
            digest["now"]["content"],
            self.content.as_str(),
            "{after} changed something: {digest}\n{}",
            self.node.nexus(&["call", "list_events"]).await
        );
        self.check_serving(after).await;
    }

    /// As [`Self::check`], where something may have been written that is no message.
    async fn check_serving(&mut self, after: &str) {
        let log = self.node.log();
        assert!(!log.contains("panicked"), "{after}: {log}");
        let history = self.node.http().history().await.unwrap();
        assert_eq!(history.len(), self.messages, "{after}: {history:#?}");
        say(&self.node, after).await;
        self.messages += 1;
        self.content = self.node.content_digest().await;
    }
}

async fn say(node: &Node, message: &str) {
    let who = CallOptions { instance: "writer", request: None };
    let said = node.http().call("send_message", json!({"message": message}), who).await;
    assert!(said.is_ok(), "{message}: {}", said.unwrap_err());
}

/// Asserts that a command failed with this code, an empty standard output, these words on standard
/// error, and no panic.
fn refused(ended: &Output, code: i32, words: &[&str]) {
    assert_eq!((ended.code(), ended.stdout.as_str()), (code, ""), "{ended}");
    assert!(ended.stderr.contains("error: "), "{ended}");
    assert!(!ended.stderr.contains("panicked"), "{ended}");
    for word in words {
        assert!(ended.stderr.contains(word), "{word:?} is not in: {ended}");
    }
}
