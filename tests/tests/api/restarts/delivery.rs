//! A wait for news continues after its node was killed.

use nexus_tests::api::delivery::{Conversation, assert_no_news};
use nexus_tests::process::{text, three_voters};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_outlives_its_node() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    {
        let b = Conversation::start(&nodes[2], "b").await;
        b.hook_text("Stop").await;
        assert_no_news(b.wait("idle", "w", json!({}))).await;
    }
    nodes[2].kill();
    {
        let a = Conversation::start(&nodes[1], "a").await;
        a.send("codex:b", "while it was away", json!({})).await;
    }
    nodes[2].start(&[]).await;
    let b = Conversation { node: &nodes[2], session: "b".to_owned() };
    let news = b.wait("idle", "w", json!({})).await;
    assert!(text(&news["text"]).contains("while it was away"), "{news}");
}
