//! A conversation that continues in another session keeps its identity over a restart.

use std::time::Duration;

use nexus_tests::api::hooks::hook;
use nexus_tests::api::{call, texts, wait_for_status};
use nexus_tests::call::Caller;
use nexus_tests::process::Node;
use nexus_tests::wait;
use serde_json::{Value, json};

/// Calls a tool as Claude Code does, with a `PreToolUse` hook first.
async fn call_of(node: &Node, session: &str, number: u32, tool: &str, args: Value) -> Value {
    let tool_use = format!("toolu_{session}_{number}");
    let told = json!({"tool_use_id": tool_use, "tool_name": format!("mcp__n2n-nexus__{tool}")});
    hook(node, session, "PreToolUse", told).await;
    call(node, &Caller::Claude { tool_use, instance: "mcp-app".into() }, tool, args).await
}

#[tokio::test(flavor = "multi_thread")]
async fn backgrounded_session_keeps_its_name_and_inbox() {
    let mut node = Node::bootstrap("sole").await;
    let writer = Caller::Codex("writer".to_owned());
    hook(&node, "front", "SessionStart", json!({"source": "startup"})).await;
    call_of(&node, "front", 1, "set_profile", json!({"name": "builder"})).await;
    call(&node, &writer, "send", json!({"to": "builder", "text": "before"})).await;

    let moved = json!({"source": "fork", "continued_session": "front"});
    let told = hook(&node, "back", "SessionStart", moved).await.to_string();
    assert!(told.contains("called builder (claude:front)"), "{told}");
    // The old session's end may be reported later.
    hook(&node, "front", "SessionEnd", json!({"reason": "prompt_input_exit"})).await;
    wait_for_status(&node, "claude:front", "idle").await;
    call(&node, &writer, "send", json!({"to": "builder", "text": "after"})).await;
    let read = call_of(&node, "back", 1, "read", json!({})).await;
    assert_eq!(texts(&read), ["before", "after"]);

    // Hooks do not wait for the disk, so the mapping is saved in the background.
    wait::until("the saved mapping", Duration::from_secs(60), async || {
        let file = std::fs::read(node.data().join("local/presence.json")).unwrap_or_default();
        let saved: Value = serde_json::from_slice(&file).unwrap_or_default();
        if saved["sessions"]["claude:back"] == "claude:front" { Ok(()) } else { Err(saved) }
    })
    .await;
    // The mapping survives a restart, and the old session resumes under another identity.
    node.kill();
    node.start(&[]).await;
    let own = call_of(&node, "back", 2, "peers", json!({})).await["self"].clone();
    assert_eq!((&own["name"], &own["id"]), (&json!("builder"), &json!("claude:front")), "{own}");
    hook(&node, "front", "SessionStart", json!({"source": "resume"})).await;
    let own = call_of(&node, "front", 2, "set_profile", json!({"note": "resumed"})).await;
    assert_eq!(own["profile"]["id"], "claude:back", "{own}");
}
