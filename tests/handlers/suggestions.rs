//! Errors about an unknown name suggest the closest existing ones.

use nexus_tests::api::documents::document;
use nexus_tests::api::mail::register;
use nexus_tests::api::projects::{create_project, manifest};
use nexus_tests::api::{call, codex, refused, wait_for_status};
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

/// Calls a tool as `codex:me`, and returns the text of its `not_found` error.
async fn not_found(node: &Node, tool: &str, args: Value) -> String {
    let (code, error) = refused(node, &codex("me"), tool, args).await;
    assert_eq!(code, "not_found", "{error}");
    error
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_recipient_suggests_other_agents() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("me"), "codex@own").await;
    register(&node, &codex("other"), "codex@shop").await;
    for (to, hint) in [("codex@shpo", "if Codex is open there"), ("shop", "peers shows")] {
        let error = not_found(&node, "send", json!({"to": to, "text": "hi"})).await;
        assert!(error.contains(&format!(" (did you mean codex@shop?); {hint}")), "{error}");
    }
    let error = not_found(&node, "send", json!({"to": "nobody", "text": "hi"})).await;
    assert!(!error.contains("did you mean"), "{error}");

    let reminder = json!({"to": "codex", "at": "5m", "text": "hi"});
    let error = not_found(&node, "remind", reminder).await;
    assert!(error.contains("(did you mean codex@own or codex@shop?)"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_room_suggests_rooms_and_says_how_to_create_it() {
    let node = Node::bootstrap("desk").await;
    call(&node, &codex("me"), "room", json!({"action": "join", "name": "dev"})).await;
    let vote = json!({"action": "open", "room": "dve", "question": "Q", "options": ["a", "b"]});
    for (tool, args) in [
        ("send_message", json!({"meetingId": "dve", "message": "hi"})),
        ("read_messages", json!({"meetingId": "dve", "latest": true})),
        ("room", json!({"action": "leave", "name": "dve"})),
        ("decide", vote),
    ] {
        let error = not_found(&node, tool, args).await;
        let expected = "room dve does not exist (did you mean dev?); to create it, call room with \
                        action join and name dve";
        assert!(error.contains(expected), "{tool}: {error}");
    }
    let error = not_found(&node, "send_message", json!({"meetingId": "a#b", "message": "x"})).await;
    assert!(!error.contains("to create it"), "no room can have that name: {error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_meeting_document_or_project_suggests_the_closest_id() {
    let node = Node::bootstrap("desk").await;
    let started = call(&node, &codex("me"), "start_meeting", json!({"topic": "Release"})).await;
    let meeting = text(&started["meetingId"]);
    call(&node, &codex("me"), "sync_global_doc", document("style", "# Style")).await;
    create_project(&node, &manifest("web_shop")).await;
    for (tool, args, meant) in [
        ("join_meeting", json!({"meetingId": "release"}), meeting.as_str()),
        ("get_global_doc", json!({"docId": "styel"}), "style"),
        ("get_project", json!({"projectId": "shop"}), "web_shop"),
        ("rename_project", json!({"oldId": "web_shpo", "newId": "web_store"}), "web_shop"),
    ] {
        let error = not_found(&node, tool, args).await;
        assert!(error.contains(&format!("does not exist (did you mean {meant}?)")), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_agent_is_reported_with_its_id() {
    let node = Node::bootstrap("desk").await;
    for event in ["SessionStart", "SessionEnd"] {
        let input = json!({"hook_event_name": event, "session_id": "gone", "cwd": "/src/shop"});
        node.http().hook("claude", &input).await.unwrap();
        let status = if event == "SessionStart" { "idle" } else { "offline" };
        wait_for_status(&node, "claude:gone", status).await;
    }
    let task = json!({"title": "Add a cart", "criteria": ["it sums"], "owner": "claude@shop"});
    let error = not_found(&node, "create_task", task).await;
    assert!(error.contains("claude@shop is offline; name it by its id: claude:gone"), "{error}");
}
