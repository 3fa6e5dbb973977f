//! Events that hooks have reported survive the restart of their node.

use std::time::Duration;

use nexus_tests::api::hooks::{bind_tool_use, hook, start, wait_for_field};
use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::wait;
use serde_json::json;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_node_loses_no_conversation() {
    let mut node = Node::bootstrap("sole").await;
    start(&node, "a").await;
    let by = bind_tool_use(&node, "a").await;
    let kept = node.data().join("local/presence.json");
    wait::until("a binding on the disk", TIMEOUT, async || {
        let said = std::fs::read_to_string(&kept).unwrap_or_default();
        if said.contains("toolu_a_") { Ok(()) } else { Err(said) }
    })
    .await;
    node.kill();
    node.start(&[]).await;
    // The MCP server sends its call again under the same id: it is still the conversation's.
    let own = node.http().call_as(&by, "peers", json!({}), None).await.unwrap()["self"].clone();
    assert_eq!(own["id"], "claude:a", "{own}");
    wait_for_field(&[&node], "a", "status", "working").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_respond_promptly_without_quorum() {
    let [mut one, mut two, mut three] = three_voters(["one", "two", "three"]).await;
    start(&one, "known").await;
    wait_for_field(&[&one], "known", "status", "idle").await;
    two.kill();
    three.kill();
    let mut times = Vec::new();
    for round in 0..20 {
        for session in ["known", "new"] {
            let since = Instant::now();
            let event = if round % 2 == 0 { "UserPromptSubmit" } else { "PostToolUse" };
            hook(&one, session, event, json!({})).await;
            times.push(since.elapsed());
        }
    }
    // A wait for the log takes seconds, and would hit all ten hooks of one kind. Load hits a few.
    let slow = times.iter().filter(|time| **time >= Duration::from_secs(1));
    assert!(slow.count() < 5, "{times:?}");
    // It works at once under its id; its name comes when the log takes it.
    let by = bind_tool_use(&one, "new").await;
    let read = one.http().call_as(&by, "read", json!({}), None).await.unwrap();
    assert_eq!((&read["messages"], &read["stale"]), (&json!([]), &json!(true)), "{read}");
    // The log takes nothing, so what was told is on the disk, over a restart as well.
    let kept = one.data().join("local/presence.json");
    wait::until("a binding on the disk", TIMEOUT, async || {
        let said = std::fs::read_to_string(&kept).unwrap_or_default();
        if said.contains("toolu_new_") { Ok(()) } else { Err(said) }
    })
    .await;
    one.kill();
    one.start(&[]).await;
    two.start(&[]).await;
    wait_for_field(&[&one, &two], "known", "status", "working").await;
    wait_for_field(&[&one, &two], "new", "name", "claude@app#2").await;
}
