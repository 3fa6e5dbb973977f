//! With `localTrust: open`, a caller without the token is an agent and nothing more.

use nexus_tests::call::Caller;
use nexus_tests::process::Node;
use serde_json::{Value, json};

use crate::agents::{Desk, get};

/// Posts without the token, and returns the status.
async fn post(node: &Node, path: &str, body: &Value) -> u16 {
    let request = node.http().client().post(format!("{}{path}", node.http().url()));
    request.json(body).send().await.unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_token_nobody_is_a_person_or_starts_an_agent() {
    let desk = Desk::with(json!({"localTrust": "open"})).await;
    let node = &desk.node;
    let call = async |by: &Caller, tool: &str, args: Value| {
        post(node, "/api/tools/call", &by.body(tool, &args, None)).await
    };
    let agent = Caller::Codex("one".to_owned());
    let task = json!({"title": "Fix it", "criteria": ["it works"]});
    assert_eq!(call(&agent, "send_message", json!({"message": "hello"})).await, 200);
    assert_eq!(call(&agent, "create_task", task.clone()).await, 200);
    assert_eq!(call(&agent, "board", json!({"action": "show", "taskId": "1"})).await, 200);

    let run = json!({"action": "send", "agent": "claude", "text": "hello"});
    for id in ["person:anna", "Person:anna"] {
        let person = Caller::Other(id.to_owned());
        assert_eq!(call(&person, "coding_agents", run.clone()).await, 401);
        assert_eq!(call(&person, "create_task", task.clone()).await, 401);
        assert_eq!(call(&person, "read", json!({})).await, 401);
    }
    assert_eq!(call(&agent, "coding_agents", run).await, 401);
    assert_eq!(call(&agent, "coding_agents", json!({"action": "sessions"})).await, 401);
    for action in
        ["accept", "assign", "comment", "confirm", "depend", "edit", "release", "reopen", "return"]
    {
        let args = json!({"action": action, "taskId": "1", "text": "do something else"});
        assert_eq!(call(&agent, "board", args).await, 401, "{action}");
    }
    assert_eq!(call(&agent, "create_task", json!({"title": "Buy a domain"})).await, 200);
    let waiting = json!({"title": "Use it", "start": true, "depends_on": ["2"]});
    assert_eq!(call(&agent, "create_task", waiting).await, 200);
    for (tool, args) in [
        ("board", json!({"action": "start", "taskId": "2"})),
        ("board", json!({"action": "hand_in", "taskId": "2"})),
        ("update_task", json!({"taskId": "2", "status": "completed"})),
    ] {
        assert_eq!(call(&agent, tool, args).await, 401, "{tool}");
    }
    // A hook registers an agent, whatever its session id looks like.
    let input = json!({"hook_event_name": "SessionStart", "session_id": "person:anna", "cwd": "/"});
    post(node, "/api/hook", &json!({"client": "claude", "input": input})).await;
    let peers = get(node, "/api/peers?includeOffline=true").await.to_string();
    assert!(!peers.contains("\"person:anna"), "{peers}");
    for path in [
        "/mcp",
        "/api/ask",
        "/api/wait",
        "/api/browsers",
        "/api/invites",
        "/api/workshops",
        "/api/notifications",
        "/api/notifications/test",
        "/api/notifications/desktop",
        "/api/repos",
        "/api/repos/shop/clone",
        "/api/repos/shop/push",
        "/api/repos/shop/sync",
        "/api/repos/shop/wait-for-origin",
        "/api/tasks/1/revert",
        "/api/tasks/1/purge",
        "/api/coding/send",
        "/api/coding/approvals",
        "/api/coding/grants",
        "/api/coding/rights",
        "/api/coding/access",
        "/agents",
        "/machines",
    ] {
        assert_eq!(post(node, path, &json!({})).await, 401, "{path}");
    }
    assert_eq!(get(node, "/api/coding").await["runs"], json!([]));
    assert!(!desk.home.path().join("arguments").exists());
}
