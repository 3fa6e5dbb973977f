//! Reads that move the cursor, but whose answer does not reach the reader.

use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, converge, three_voters};

/// The inbox or the global chat of the conversation `reader`.
#[derive(Clone, Copy)]
enum Source {
    Inbox,
    Chat,
}

impl Source {
    fn tool(self) -> &'static str {
        match self {
            Self::Inbox => "read",
            Self::Chat => "read_messages",
        }
    }

    async fn send(self, node: &Node, words: &str) {
        let (tool, args) = match self {
            Self::Inbox => ("send", json!({"to": "reader", "text": words})),
            Self::Chat => ("send_message", json!({"message": words})),
        };
        call(node, &codex("writer"), tool, args).await;
    }

    /// Repeats a read until a majority answers, and returns its texts.
    async fn read(self, node: &Node, count: u32, id: &str) -> Vec<String> {
        let answer = wait::until("a read with a majority", TIMEOUT, async || {
            let args = json!({"count": count});
            match node.http().call_as(&reader(), self.tool(), args, Some(id)).await {
                Ok(answer) if answer.get("cursorMoved").is_none() => Ok(answer),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
        let words = |message: &Value| text(&message["text"]);
        answer["messages"].as_array().unwrap().iter().map(words).collect()
    }

    /// Starts a cluster in which the reader is up to date.
    async fn cluster(self) -> [Node; 3] {
        let nodes = three_voters(["one", "two", "three"]).await;
        register(&nodes[0], &codex("writer"), "writer").await;
        for node in [&nodes[1], &nodes[2]] {
            register(node, &reader(), "reader").await;
        }
        assert!(self.read(&nodes[2], 5, "start").await.is_empty());
        nodes
    }
}

fn reader() -> Caller {
    codex("reader")
}

/// Checks that the next read returns the lost message, also when it is retried, and no later one.
async fn assert_recovered(source: Source, [one, _, three]: &[Node; 3]) {
    three.reconnect_all();
    source.send(one, "later").await;
    assert_eq!(source.read(three, 7, "next").await, ["lost"]);
    assert_eq!(source.read(three, 7, "next").await, ["lost"]);
    assert_eq!(source.read(three, 7, "last").await, ["later"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_without_a_majority_does_not_skip_the_taken_messages() {
    for source in [Source::Inbox, Source::Chat] {
        let nodes = source.cluster().await;
        let [one, two, three] = &nodes;
        source.send(one, "lost").await;
        assert_eq!(source.read(three, 5, "first").await, ["lost"]);
        converge(&[one, two, three], TIMEOUT).await;
        three.disconnect();
        let caller = reader();
        let args = json!({"count": 5});
        let retry = three.http().call_as(&caller, source.tool(), args, Some("first")).await;
        assert_eq!(retry.unwrap_err().code(), "no_quorum");
        assert_recovered(source, &nodes).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_on_a_node_that_missed_the_read_does_not_lose_its_messages() {
    for source in [Source::Inbox, Source::Chat] {
        let nodes = source.cluster().await;
        let [one, two, three] = &nodes;
        three.disconnect();
        source.send(one, "lost").await;
        assert_eq!(source.read(two, 5, "first").await, ["lost"]);
        let caller = reader();
        let args = json!({"count": 5});
        for id in ["first", "second"] {
            let preview =
                three.http().call_as(&caller, source.tool(), args.clone(), Some(id)).await;
            assert_eq!(preview.unwrap()["messages"], json!([]));
        }
        assert_recovered(source, &nodes).await;
    }
}
