//! The routes, tools and actions that an agent token may use. Everything else must be refused.

use nexus_contract::catalog;
use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::tokens::assert_refused;
use nexus_tests::api::{call, codex, mcp};
use nexus_tests::call::{CallError, Caller, Http};
use nexus_tests::process::text;
use serde_json::{Value, json};

use super::client;
use crate::node::Node;
use crate::search::search_as_agent;

/// The reference of routes, which is generated from the main router.
const ROUTES: &str = include_str!("../../../ops/docs/reference/routes.md");
/// The routes of the main router that an agent token may use on its own listeners.
const ALLOWED_ROUTES: [(&str, &str); 8] = [
    ("POST", "/api/tools/call"),
    ("POST", "/mcp"),
    ("POST", "/api/hook"),
    ("POST", "/api/wait"),
    ("POST", "/api/ask"),
    ("POST", "/api/readings"),
    ("GET", "/api/tools"),
    ("GET", "/health"),
];
/// The paths of the main router that look at no bearer token.
const PUBLIC_PATHS: [&str; 4] = ["/health", "/ready", "/api/proof", "/ws"];
/// The tools that an agent token may use.
const ALLOWED_TOOLS: [&str; 23] = [
    "board",
    "broadcast",
    "cancel_task",
    "create_task",
    "decide",
    "get_task",
    "join_meeting",
    "leave_meeting",
    "list_meetings",
    "list_tasks",
    "listen",
    "peers",
    "read",
    "read_messages",
    "receipts",
    "reply",
    "room",
    "search",
    "send",
    "send_message",
    "set_profile",
    "stance",
    "update_task",
];
/// The beginning of every refusal.
const CANNOT: &str = "an agent token cannot";

async fn request(http: &Http, method: &str, path: &str, token: &str) -> Result<Value, CallError> {
    let url = format!("{}{}", http.url(), path.replace(['{', '}'], ""));
    let request = http.client().request(method.parse().unwrap(), url);
    http.send(request.bearer_auth(token).json(&json!({}))).await
}

fn pia() -> Caller {
    Caller::Other("person:pia".to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_token_is_refused_on_every_route_that_is_not_listed() {
    let node = Node::bootstrap("desk").await;
    let ci = client(&node, "ci").await;
    let secret = ci.http().token();
    let routes = ROUTES.lines().filter_map(|line| {
        let (method, rest) = line.strip_prefix("| ")?.split_once(" | `")?;
        Some((method, rest.split_once('`')?.0))
    });
    let routes: Vec<(&str, &str)> = routes.collect();
    assert!(routes.len() > 70 && ALLOWED_ROUTES.iter().all(|route| routes.contains(route)));
    for (method, path) in routes {
        if !PUBLIC_PATHS.contains(&path) {
            let on_main = request(node.http(), method, path, &secret).await;
            assert_refused(on_main, "unauthorized", "is an agent token");
        }
        let on_socket = request(ci.http(), method, path, &secret).await;
        if ALLOWED_ROUTES.contains(&(method, path)) {
            assert!(!format!("{on_socket:?}").contains("agent token"), "{path}: {on_socket:?}");
        } else if ALLOWED_ROUTES.iter().any(|(_, allowed)| *allowed == path) {
            assert_refused(on_socket, "method_not_allowed", "from an agent token");
        } else {
            assert_refused(on_socket, "conflict", CANNOT);
        }
    }
    for page in ["/", "/machines", "/enter/key"] {
        assert_refused(ci.http().get(page).await, "conflict", CANNOT);
    }
    assert_eq!(ci.http().get("/api/nodes").await.unwrap(), json!({"addresses": []}));
    assert_eq!(ci.http().post("/api/ask", &json!({})).await.unwrap()["ended"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_token_is_refused_every_tool_that_is_not_listed() {
    let node = Node::bootstrap("desk").await;
    let ci = client(&node, "ci").await;
    let over_mcp = mcp::Client::new(&ci, mcp::PROTOCOLS[1]);
    for tool in catalog::all().iter().map(|tool| tool.name) {
        let called = ci.http().call_as(&codex("s"), tool, json!({}), None).await;
        let asked = over_mcp.ask("tools/call", json!({"name": tool, "arguments": {}})).await;
        let is_refused = !ALLOWED_TOOLS.contains(&tool);
        for answer in [format!("{called:?}"), asked.to_string()] {
            assert_eq!(answer.contains(&format!("{CANNOT} use {tool}")), is_refused, "{answer}");
        }
    }
    let listed = ci.http().get("/api/tools").await.unwrap();
    for listed in [&listed, &over_mcp.ask("tools/list", json!({})).await["result"]] {
        let tools = listed["tools"].as_array().unwrap();
        let mut names: Vec<String> = tools.iter().map(|tool| text(&tool["name"])).collect();
        names.sort();
        assert_eq!(names, ALLOWED_TOOLS);
    }
    let resources = over_mcp.ask("resources/list", json!({})).await;
    assert_eq!(resources["result"]["resources"], json!([]), "{resources}");

    call(&node, &pia(), "room", json!({"action": "join", "name": "dev"})).await;
    call(&ci, &codex("s"), "set_profile", json!({"note": "builds"})).await;
    let vote =
        json!({"action": "open", "question": "Ship?", "options": ["a", "b"], "default": "a"});
    for (tool, args) in [
        ("set_profile", json!({"name": "pia"})),
        ("room", json!({"action": "join", "name": "dev"})),
        ("room", json!({"action": "join", "name": "new"})),
        ("room", json!({"action": "gates_off", "name": "dev"})),
        ("decide", vote),
        ("search", json!({"query": "rules", "kind": "document"})),
        ("search", json!({"query": "rules", "kind": "project"})),
        ("join_meeting", json!({"meetingId": "any", "seat": "user"})),
    ] {
        assert_refused(ci.http().call_as(&codex("s"), tool, args, None).await, "conflict", CANNOT);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_token_works_on_tasks_but_cannot_start_steer_or_review_them() {
    let node = Node::bootstrap("desk").await;
    let ci = client(&node, "ci").await;
    let agent = codex("s");
    let host = Conversation::start(&node, "host").await;
    let refused = async |tool: &str, args: Value| {
        assert_refused(ci.http().call_as(&agent, tool, args, None).await, "conflict", CANNOT);
    };

    // Its own task waits for a person, even if it names an owner.
    let plan = json!({"title": "Mine", "criteria": ["it works"], "owner": "host"});
    let own = call(&ci, &agent, "create_task", plan).await;
    assert_eq!((&own["task_id"], &own["task"]["stage"]), (&json!("1"), &json!("pending_approval")));
    refused("create_task", json!({"title": "A", "criteria": ["b"], "approver": "host"})).await;
    refused("update_task", json!({"taskId": "1", "text": "and this too"})).await;
    refused("board", json!({"action": "confirm", "taskId": "1"})).await;
    call(&node, &pia(), "board", json!({"action": "confirm", "taskId": "1"})).await;
    host.call("board", json!({"action": "hand_in", "taskId": "1", "files": ["a.rs"]})).await;
    for action in ["accept", "return", "assign", "depend", "reopen", "edit", "comment", "cancel"] {
        refused("board", json!({"action": action, "taskId": "1", "text": "a good reason"})).await;
    }

    // It submits the task that a person has assigned to it.
    let hers = json!({"title": "Hers", "criteria": ["it works"], "owner": "codex:s~token.ci"});
    call(&node, &pia(), "create_task", hers).await;
    call(&ci, &agent, "update_task", json!({"taskId": "2", "progress": 0.5})).await;
    let submit = json!({"action": "hand_in", "taskId": "2", "files": ["b.rs"]});
    assert_eq!(call(&ci, &agent, "board", submit).await["task"]["stage"], "review");

    // Of the tasks without criteria, it edits and cancels only its own.
    call(
        &node,
        &pia(),
        "create_task",
        json!({"title": "Her note", "metadata": {"assignee": "ci"}}),
    )
    .await;
    call(&ci, &agent, "create_task", json!({"title": "My note"})).await;
    refused("update_task", json!({"taskId": "3", "title": "Changed"})).await;
    refused("update_task", json!({"taskId": "3", "status": "cancelled"})).await;
    refused("cancel_task", json!({"taskId": "3"})).await;
    call(&ci, &agent, "update_task", json!({"taskId": "3", "status": "running"})).await;
    call(&ci, &agent, "update_task", json!({"taskId": "4", "title": "Changed"})).await;
    call(&ci, &agent, "cancel_task", json!({"taskId": "4"})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn search_with_an_agent_token_leaves_out_documents() {
    let node = Node::bootstrap("desk").await;
    let ci = client(&node, "ci").await;
    let document = json!({"docId": "rules", "title": "Feed the walrus", "content": "fish"});
    call(&node, &pia(), "sync_global_doc", document).await;
    call(&node, &pia(), "send_message", json!({"message": "a walrus"})).await;
    let args = json!({"query": "feed walrus", "limit": 1});
    assert_eq!(search_as_agent(node.http(), &args).await["hits"][0]["id"], "rules");
    let found = search_as_agent(ci.http(), &args).await;
    assert_eq!(found["hits"][0]["id"], "global");
    assert_eq!((&found["partial"], &found["more"]), (&json!(true), &json!(false)));
}
