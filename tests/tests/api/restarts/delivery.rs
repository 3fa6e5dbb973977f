//! A wait for news continues after its node was killed.

use nexus_tests::api::delivery::{Talker, stays_silent};
use nexus_tests::process::{text, three_voters};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_outlives_its_node() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    {
        let b = Talker::start(&nodes[2], "b").await;
        b.told("Stop").await;
        stays_silent(b.wait("idle", "w", json!({}))).await;
    }
    nodes[2].kill();
    {
        let a = Talker::start(&nodes[1], "a").await;
        a.send("codex:b", "while it was away", json!({})).await;
    }
    nodes[2].start(&[]).await;
    let b = Talker { node: &nodes[2], session: "b".to_owned() };
    let news = b.wait("idle", "w", json!({})).await;
    assert!(text(&news["text"]).contains("while it was away"), "{news}");
}
