//! Hook events: they register conversations, set their status, and bind tool calls to them.

use std::ops::Deref;

use nexus_tests::api::Endpoint;
use nexus_tests::api::hooks::{bind_tool_use, claude, get_peer, hook, start, wait_for_field};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, every_role, three_voters};

/// Calls a tool as Claude Code does, with a `PreToolUse` hook first.
async fn call(node: &Node, session: &str, tool: &str, args: Value) -> Value {
    let by = bind_tool_use(node, session).await;
    let answer = node.http().call_as(&by, tool, args.clone(), None).await;
    answer.unwrap_or_else(|failed| panic!("{tool} {args} of {session}: {failed}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_events_update_status_on_every_node() {
    let nodes = every_role(["one", "two", "three", "four"]).await;
    let all: Vec<&Endpoint> = nodes.iter().map(Deref::deref).collect();
    for (at, node) in nodes.iter().enumerate() {
        let session = format!("s-{at}");
        start(node, &session).await;
        wait_for_field(&all, &session, "status", "idle").await;
        let row = get_peer(node, &session).await;
        assert_eq!((&row["client"], &row["cwd"]), (&json!("claude"), &json!("/src/app")));
        assert_eq!(row["node"], node.name(), "{row}");
        let prompt = json!({"title": "\n Mend the ü\nand more"});
        hook(node, &session, "UserPromptSubmit", prompt).await;
        wait_for_field(&all, &session, "status", "working").await;
        wait_for_field(&all, &session, "title", "Mend the ü").await;
        hook(node, &session, "SessionStart", json!({"source": "compact"})).await;
        let own = call(node, &session, "peers", json!({})).await["self"].clone();
        assert_eq!((&own["id"], &own["status"]), (&row["id"], &json!("working")), "{own}");
        let unknown = json!({"tool_use_id": null, "title": null, "tool_response": [1, {"a": 2}]});
        hook(node, &session, "PostToolUse", unknown).await;
        hook(node, &session, "Stop", json!({"stop_hook_active": true})).await;
        wait_for_field(&all, &session, "status", "idle").await;
    }
    // One directory, four conversations: names are unique in the whole cluster.
    let mut names = Vec::new();
    for at in 0..4 {
        names.push(text(&get_peer(&nodes[0], &format!("s-{at}")).await["name"]));
    }
    assert_eq!(names, ["claude@app", "claude@app#2", "claude@app#3", "claude@app#4"]);
    // Ending a session frees its name. A returning session gets a new one if it is taken.
    hook(&nodes[1], "s-1", "SessionEnd", json!({"reason": "clear"})).await;
    wait_for_field(&all, "s-1", "status", "offline").await;
    start(&nodes[2], "s-5").await;
    wait_for_field(&all, "s-5", "name", "claude@app#2").await;
    hook(&nodes[1], "s-1", "UserPromptSubmit", json!({})).await;
    wait_for_field(&all, "s-1", "name", "claude@app#5").await;
    // Unknown events are ignored.
    hook(&nodes[3], "s-9", "SubagentStop", json!({"agent_id": 7})).await;
    assert_eq!(get_peer(&nodes[3], "s-9").await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_identifies_itself_and_hooks_set_its_status() {
    let nodes = three_voters(["one", "two", "three"]).await;
    let told = async |event: &str| {
        let input = json!({
            "hook_event_name": event, "session_id": "x", "cwd": "/srv/app", "tool_use_id": "call_1",
        });
        nodes[1].http().hook("codex", &input).await.unwrap();
    };
    let by = Caller::Codex("x".into());
    for (event, status) in
        [("SessionStart", "idle"), ("UserPromptSubmit", "working"), ("Stop", "idle")]
    {
        told(event).await;
        for node in &nodes {
            wait::until(&format!("codex:x {status}"), TIMEOUT, async || {
                let list = node.http().get("/api/peers").await.map_err(|e| e.to_string())?;
                let shown = list["peers"][0].clone();
                let is = shown["id"] == "codex:x" && shown["status"] == status;
                if is { Ok(()) } else { Err(list.to_string()) }
            })
            .await;
        }
    }
    let own = nodes[1].http().call_as(&by, "peers", json!({}), None).await.unwrap();
    assert_eq!(own["self"]["name"], "codex@app", "{own}");
    // Codex's tool uses are not bound, so their ids identify no Claude Code conversation.
    told("PreToolUse").await;
    let other = nodes[1].http().call_as(&claude("call_1"), "peers", json!({}), None).await;
    assert_eq!(other.unwrap()["self"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn conversations_of_one_mcp_server_are_kept_apart() {
    let node = Node::bootstrap("sole").await;
    let sessions = ["a", "b", "c", "d", "e"];
    for session in sessions {
        start(&node, session).await;
        wait_for_field(&[&node], session, "status", "idle").await;
    }
    for round in 0..10 {
        for (at, session) in sessions.iter().enumerate() {
            let to = sessions[(at + 1) % sessions.len()];
            let note = json!({"to": format!("claude:{to}"), "text": format!("{round} for {to}")});
            call(&node, session, "send", note).await;
        }
    }
    for session in sessions {
        let read = call(&node, session, "read", json!({"count": 50})).await;
        let texts: Vec<String> =
            read["messages"].as_array().unwrap().iter().map(|one| text(&one["text"])).collect();
        let expected: Vec<String> = (0..10).map(|round| format!("{round} for {session}")).collect();
        assert_eq!(texts, expected);
    }
    // Their calls at once do not mix either.
    let mut calls = Vec::new();
    for session in sessions {
        calls.push((session, bind_tool_use(&node, session).await));
    }
    let asked = calls.iter().map(|(_, by)| node.http().call_as(by, "peers", json!({}), None));
    let asked: Vec<_> = asked.collect();
    for ((session, _), own) in calls.iter().zip(asked) {
        let own = own.await.unwrap()["self"].clone();
        assert_eq!(own["id"], format!("claude:{session}"), "{own}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unbound_call_does_not_fall_back_to_its_instance() {
    let node = Node::bootstrap("sole").await;
    // Before any hook has bound one of its calls, the instance is the caller.
    let unknown = claude("toolu_unknown");
    let said = node.http().call_as(&unknown, "send_message", json!({"message": "x"}), None).await;
    assert_eq!(said.unwrap()["identity"], "instance");
    // As when the conversation began before nexus was installed: it is a peer without hooks.
    node.http().call_as(&unknown, "read", json!({}), None).await.unwrap();
    let list = node.http().call_as(&unknown, "peers", json!({}), None).await.unwrap();
    assert_eq!(list["self"]["name"], "mcp-app", "{list}");
    let said = call(&node, "a", "send_message", json!({"message": "y"})).await;
    assert_eq!(said["identity"], "session", "{said}");
    // From now on, an unbound call is treated as one whose hook was late.
    for tool in ["send_message", "read_messages", "peers", "send"] {
        let args = match tool {
            "send_message" => json!({"message": "z"}),
            "send" => json!({"to": "claude:a", "text": "z"}),
            _ => json!({}),
        };
        match node.http().call_as(&unknown, tool, args, None).await {
            Err(CallError::Refused { status: 403, body }) => {
                let said = text(&body["error"]);
                assert!(said.contains("had one in the last 30 minutes"), "{tool}: {said}");
                assert!(said.ends_with("call again"), "{tool}: {said}");
            }
            other => panic!("{tool}: {other:?}"),
        }
    }
    assert_eq!(node.http().history().await.unwrap().len(), 2);
    // Called again, with its hook in time, it works.
    call(&node, "a", "peers", json!({})).await;
    // Tools that need no caller still work, and so do instances that never had a conversation.
    node.http().call_as(&unknown, "list_tasks", json!({}), None).await.unwrap();
    let other = Caller::Instance("script".into());
    node.http().call_as(&other, "send_message", json!({"message": "x"}), None).await.unwrap();
}

/// The client crashed before it showed the result. It sends no process id, but its hook reports the
/// resume.
#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_messages_are_redelivered_after_resume() {
    let node = Node::bootstrap("sole").await;
    start(&node, "b").await;
    for (tool, args) in [
        ("send", json!({"to": "claude:b", "text": "for b"})),
        ("send_message", json!({"message": "for all"})),
    ] {
        let read = if tool == "send" { "read" } else { "read_messages" };
        call(&node, "b", read, json!({})).await;
        call(&node, "a", tool, args).await;
        let first = call(&node, "b", read, json!({})).await["messages"].clone();
        assert_eq!(first.as_array().unwrap().len(), 1, "{first}");
        hook(&node, "b", "SessionStart", json!({"source": "resume"})).await;
        let again = call(&node, "b", read, json!({})).await["messages"].clone();
        assert_eq!((&again[0]["text"], &again[0]["again"]), (&first[0]["text"], &json!(true)));
        let rest = call(&node, "b", read, json!({})).await["messages"].clone();
        assert_eq!(rest, json!([]), "{read}");
    }
}

/// Names are free when their conversation is gone, and `senderName` is what `send` takes.
#[tokio::test(flavor = "multi_thread")]
async fn reused_name_is_not_shown_for_its_former_owner() {
    let node = Node::bootstrap("sole").await;
    call(&node, "a", "send_message", json!({"message": "from a"})).await;
    hook(&node, "a", "SessionEnd", json!({"reason": "other"})).await;
    wait_for_field(&[&node], "a", "status", "offline").await;
    call(&node, "b", "send_message", json!({"message": "from b"})).await;
    let read = call(&node, "c", "read_messages", json!({"latest": true})).await;
    let names: Vec<&Value> = (0..2).map(|at| &read["messages"][at]["senderName"]).collect();
    assert_eq!(names, [&json!("claude:a"), &json!("claude@app")], "{read}");
}

#[tokio::test(flavor = "multi_thread")]
async fn conversation_belongs_to_the_node_of_its_last_event() {
    let nodes = three_voters(["one", "two", "three"]).await;
    let all: Vec<&Endpoint> = nodes.iter().map(Deref::deref).collect();
    call(&nodes[0], "a", "set_profile", json!({"name": "roamer"})).await;
    wait_for_field(&all, "a", "node", "one").await;
    hook(&nodes[1], "a", "SessionStart", json!({"source": "resume"})).await;
    wait_for_field(&all, "a", "node", "two").await;
    // A `SessionEnd` from the previous node does not end the conversation.
    hook(&nodes[0], "a", "SessionEnd", json!({"reason": "other"})).await;
    hook(&nodes[1], "a", "UserPromptSubmit", json!({})).await;
    wait_for_field(&all, "a", "status", "working").await;
    let own = call(&nodes[1], "a", "peers", json!({})).await["self"].clone();
    assert_eq!((&own["name"], &own["status"]), (&json!("roamer"), &json!("working")), "{own}");
    // A use of a tool is known where it was bound and nowhere else.
    let by = bind_tool_use(&nodes[1], "a").await;
    let elsewhere = nodes[2].http().call_as(&by, "peers", json!({}), None).await.unwrap();
    assert_eq!(elsewhere["self"], Value::Null, "{elsewhere}");
    nodes[1].http().call_as(&by, "peers", json!({}), None).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_have_a_separate_rate_limit() {
    let settings = json!({"timing": "wired", "rateLimit": 1, "rateBurst": 3});
    let node = Node::with_settings("strict", &settings).await;
    let event = json!({"hook_event_name": "Stop", "session_id": "a"});
    let mut refused = 0;
    for _ in 0..6 {
        match node.http().hook("claude", &event).await {
            Ok(_) => {}
            Err(failed) => {
                assert_eq!(failed.code(), "rate_limited", "{failed}");
                assert!(failed.to_string().contains("Rate limit exceeded"), "{failed}");
                refused += 1;
            }
        }
    }
    assert!((1..=3).contains(&refused), "{refused} of 6 were refused");
    // Another conversation, and the tools of this one, are not held up by it.
    let other = json!({"hook_event_name": "Stop", "session_id": "b"});
    node.http().hook("claude", &other).await.unwrap();
    let codex = Caller::Codex("a".into());
    node.http().call_as(&codex, "peers", json!({}), None).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn directory_lists_the_agents_of_other_machines_by_state() {
    let nodes = three_voters(["one", "two", "three"]).await;
    let all: Vec<&Endpoint> = nodes.iter().map(Deref::deref).collect();
    start(&nodes[0], "busy").await;
    hook(&nodes[0], "busy", "UserPromptSubmit", json!({})).await;
    start(&nodes[1], "quiet").await;
    wait_for_field(&all, "busy", "status", "working").await;
    wait_for_field(&all, "quiet", "status", "idle").await;
    let list = nodes[2].http().get("/api/directory?by=person:ann").await.unwrap();
    let agents = list["agents"].as_array().unwrap().iter();
    let rows: Vec<_> = agents.map(|it| [text(&it["id"]), text(&it["state"])].join(" ")).collect();
    assert_eq!(rows, ["claude:busy working", "claude:quiet idle"]);
}
