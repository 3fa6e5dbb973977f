//! Events that hooks have reported survive the restart of their node.

use std::process::{Command, Stdio};
use std::time::Duration;

use nexus_tests::api::hooks::{bind_tool_use, get_peer, hook, start, wait_for_field};
use nexus_tests::command::Running;
use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};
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

/// Starts a process that stands for a client, and reports its prompt with the real hook.
async fn start_client(node: &Node, session: &str) -> Running {
    let mut sleep = Command::new("sleep");
    sleep.arg("600");
    let client = Running::start(sleep);

    let event =
        json!({"hook_event_name": "UserPromptSubmit", "session_id": session, "cwd": "/app"});
    let input = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&input, event.to_string()).unwrap();

    let mut hook = node.command(&["hook", "claude"]);
    hook.env("CLAUDE_PID", client.pid().to_string());
    hook.stdin(input.reopen().unwrap()).stdout(Stdio::null());
    assert!(hook.status().unwrap().success());
    wait_for_field(&[node], session, "status", "working").await;
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_exits_around_a_restart_goes_offline_and_frees_its_name() {
    let mut node = Node::bootstrap("sole").await;
    let first = start_client(&node, "first").await;
    let second = start_client(&node, "second").await;
    let kept = node.data().join("local/presence.json");
    wait::until("both processes on the disk", TIMEOUT, async || {
        let saved: Value =
            serde_json::from_slice(&std::fs::read(&kept).unwrap_or_default()).unwrap_or_default();
        let count = saved["processes"].as_object().map_or(0, |processes| processes.len());
        if count == 2 { Ok(()) } else { Err(saved) }
    })
    .await;

    node.kill();
    drop(first);
    node.start(&[]).await;
    wait_for_field(&[&node], "first", "status", "offline").await;
    let _third = start_client(&node, "third").await;
    assert_eq!(get_peer(&node, "third").await["name"], "claude@app");
    assert_eq!(get_peer(&node, "second").await["status"], "working");

    drop(second);
    wait_for_field(&[&node], "second", "status", "offline").await;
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
