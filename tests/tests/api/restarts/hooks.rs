//! Events that hooks have reported survive the restart of their node.

use std::time::Duration;

use nexus_tests::api::hooks::{hook, start, until, using};
use nexus_tests::process::{LIMIT, Node, three_voters};
use nexus_tests::wait;
use serde_json::json;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_node_loses_no_conversation() {
    let mut node = Node::found("sole").await;
    start(&node, "a").await;
    let by = using(&node, "a").await;
    let kept = node.data().join("local/presence.json");
    wait::until("a binding on the disk", LIMIT, async || {
        let said = std::fs::read_to_string(&kept).unwrap_or_default();
        if said.contains("toolu_a_") { Ok(()) } else { Err(said) }
    })
    .await;
    node.kill();
    node.start(&[]).await;
    // The MCP server sends its call again under the same id: it is still the conversation's.
    let own = node.http().call_as(&by, "peers", json!({}), None).await.unwrap()["self"].clone();
    assert_eq!(own["id"], "claude:a", "{own}");
    until(&[&node], "a", "status", "working").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hook_is_answered_at_once_without_a_majority_too() {
    let [mut one, mut two, mut three] = three_voters(["one", "two", "three"]).await;
    start(&one, "known").await;
    until(&[&one], "known", "status", "idle").await;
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
    let by = using(&one, "new").await;
    let read = one.http().call_as(&by, "read", json!({}), None).await.unwrap();
    assert_eq!((&read["messages"], &read["stale"]), (&json!([]), &json!(true)), "{read}");
    // The log takes nothing, so what was told is on the disk, over a restart as well.
    let kept = one.data().join("local/presence.json");
    wait::until("a binding on the disk", LIMIT, async || {
        let said = std::fs::read_to_string(&kept).unwrap_or_default();
        if said.contains("toolu_new_") { Ok(()) } else { Err(said) }
    })
    .await;
    one.kill();
    one.start(&[]).await;
    two.start(&[]).await;
    until(&[&one, &two], "known", "status", "working").await;
    until(&[&one, &two], "new", "name", "claude@app#2").await;
}
