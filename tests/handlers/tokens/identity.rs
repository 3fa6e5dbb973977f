//! A token acts only as its own agents, whatever session, tool use, process or instance it claims.

use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::hooks::{get_peer, hook, wait_for_field};
use nexus_tests::api::tokens::{self, TokenClient, assert_refused};
use nexus_tests::api::{Endpoint, call, codex, mcp, texts, wait_for_status};
use nexus_tests::call::{CallError, Caller};
use serde_json::{Value, json};

use super::client;
use crate::node::Node;

/// The process of the Claude Code that runs on the node's machine.
const PROCESS: &str = "elsewhere/7/1";
/// The message in every inbox that a token must not reach.
const PRIVATE: &str = "for your eyes only";

/// Returns the ways to claim the Claude Code session `own`, and the Codex session `host`.
fn claims() -> [Value; 5] {
    let tool_use = |id: &str| json!({"client": "claude", "toolUseId": id});
    [
        json!({"caller": {"client": "codex", "sessionId": "host"}}),
        json!({"caller": tool_use("toolu_1"), "clientProcess": PROCESS}),
        json!({"caller": tool_use("toolu_2"), "clientProcess": PROCESS}),
        json!({"caller": tool_use("toolu_2"), "clientSession": "own"}),
        json!({"instanceId": "script", "instanceGiven": true}),
    ]
}

async fn call_with(node: &Endpoint, claim: &Value, tool: &str) -> Result<Value, CallError> {
    let mut body = claim.clone();
    body["tool"] = tool.into();
    node.http().post("/api/tools/call", &body).await
}

/// Starts the agents of the node's own machine, each with one unread message.
async fn start_host_agents(node: &Node) {
    let host = Conversation::start(node, "host").await;
    hook(node, "own", "SessionStart", json!({"source": "startup", "process": PROCESS})).await;
    hook(node, "own", "PreToolUse", json!({"tool_use_id": "toolu_1", "process": PROCESS})).await;
    wait_for_field(&[node], "own", "status", "working").await;
    host.send("claude:own", PRIVATE, json!({})).await;
    call(node, &codex("other"), "send", json!({"to": "host", "text": PRIVATE})).await;
}

/// Asserts that those agents still have their identity, their status and their message.
async fn assert_host_agents_are_untouched(node: &Node) {
    assert_eq!(get_peer(node, "own").await["status"], "working");
    let [by_session, by_tool_use, by_process, ..] = claims();
    let own = call_with(node, &by_process, "peers").await.unwrap();
    assert_eq!(own["result"]["self"]["id"], "claude:own");
    for claim in [by_session, by_tool_use] {
        assert_eq!(texts(&call_with(node, &claim, "read").await.unwrap()["result"]), [PRIVATE]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_token_cannot_claim_another_conversation() {
    let node = Node::bootstrap("desk").await;
    start_host_agents(&node).await;
    let ci = client(&node, "ci").await;
    let lab = client(&node, "lab").await;
    call(&lab, &codex("s"), "peers", json!({})).await;
    call(&node, &codex("other"), "send", json!({"to": "lab", "text": PRIVATE})).await;

    let of_lab =
        ["s", "s~token.lab"].map(|id| json!({"caller": {"client": "codex", "sessionId": id}}));
    for claim in claims().into_iter().chain(of_lab) {
        let read = call_with(&ci, &claim, "read").await;
        assert!(!format!("{read:?}").contains(PRIVATE), "{claim}: {read:?}");
        let mut post = claim;
        post["args"] = json!({"message": format!("posted as {post}")});
        call_with(&ci, &post, "send_message").await.unwrap();
    }
    mcp::Client::named(&ci, mcp::PROTOCOLS[1]).say("over MCP", json!({"sessionId": "host"})).await;
    for message in node.http().history().await.unwrap() {
        assert!(message["from"].as_str().is_some_and(|id| id.ends_with("~token.ci")), "{message}");
    }
    for id in ["person:pia", "Person:pia", "bus:worker"] {
        let claimed = ci.http().call_as(&Caller::Other(id.into()), "peers", json!({}), None).await;
        assert_refused(claimed, "conflict", "acts only as its own agents");
    }

    // Its hooks name the host's session, process and tool use.
    let start = json!({"source": "startup", "process": PROCESS, "continued_session": "own"});
    let answers = [
        hook(&ci, "mine", "SessionStart", start).await,
        hook(&ci, "mine", "PreToolUse", json!({"tool_use_id": "toolu_1", "process": PROCESS}))
            .await,
        hook(&ci, "own", "UserPromptSubmit", json!({"process": PROCESS})).await,
        hook(&ci, "own", "SessionEnd", json!({})).await,
    ];
    assert!(!format!("{answers:?}").contains("direct message"), "{answers:?}");
    wait_for_status(&node, "claude:own~token.ci", "offline").await;
    let mine = call_with(&ci, &claims()[1], "peers").await.unwrap();
    assert_eq!(mine["result"]["self"]["id"], "claude:mine~token.ci");

    assert_host_agents_are_untouched(&node).await;
    assert_eq!(texts(&call(&lab, &codex("s"), "read", json!({})).await), [PRIVATE]);
}

#[tokio::test(flavor = "multi_thread")]
async fn run_token_acts_only_as_its_new_and_resumed_sessions() {
    let node = Node::bootstrap("desk").await;
    start_host_agents(&node).await;
    let (name, secret) = node.issue_run_token(None).await;
    let run = TokenClient::connect(node.data(), &secret).await;
    hook(&run, "boxed", "SessionStart", json!({"source": "startup"})).await;
    assert_eq!(call(&run, &codex("new"), "peers", json!({})).await["self"]["id"], "codex:new");
    wait_for_field(&[&node], "boxed", "status", "idle").await;
    let added = Caller::Other("acp:added".to_owned());
    assert_eq!(call(&run, &added, "peers", json!({})).await["self"]["id"], "acp:added");
    assert_eq!(call(&run, &codex("v1.2"), "peers", json!({})).await["self"]["id"], "codex:v1.2");
    // Its MCP server may name another session, such as the one that the run was forked from.
    hook(&run, "boxed", "PreToolUse", json!({"tool_use_id": "toolu_2"})).await;
    let forked = call_with(&run, &claims()[3], "peers").await.unwrap();
    assert_eq!(forked["result"]["self"]["id"], "claude:boxed");

    let (_, secret) = node.issue_run_token(Some("codex:new")).await;
    let next = TokenClient::connect(node.data(), &secret).await;
    assert_eq!(call(&next, &codex("new"), "peers", json!({})).await["self"]["id"], "codex:new");
    let not_own = "acts only as its own agents";
    // `host` is the id of a Codex session.
    for session in ["own", "host", "boxed", "a~token.ci", ".."] {
        let event = json!({"hook_event_name": "SessionEnd", "session_id": session});
        assert_refused(next.http().hook("claude", &event).await, "conflict", not_own);
        let wait = json!({"client": "claude", "sessionId": session, "kind": "idle", "waiter": "w"});
        assert_refused(next.http().post("/api/wait", &wait).await, "conflict", not_own);
    }
    for claim in claims().into_iter().chain([json!({"conversation": "pia:1"})]) {
        let read = call_with(&next, &claim, "read").await.unwrap_err();
        assert!(read.code() == "unidentified" || read.to_string().contains(not_own), "{read}");
    }
    let starts = run.http().call_as(&codex("new"), "coding_agents", json!({}), None).await;
    assert_refused(starts, "conflict", "an agent token cannot use");
    assert_host_agents_are_untouched(&node).await;

    assert_eq!(node.http().get("/api/tokens").await.unwrap()["tokens"], json!([]));
    assert!(node.http().get("/api/tokens?all=true").await.unwrap().to_string().contains(&name));
    tokens::revoke(&node, &name).await;
    assert_refused(run.http().get("/api/tools").await, "unauthorized", "a run that has ended");
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_token_reports_printed_revisions_only_for_its_own_agents() {
    let node = Node::bootstrap("desk").await;
    let ci = client(&node, "ci").await;
    let shell = Caller::Other("cli:shell".to_owned());
    call(&ci, &shell, "create_task", json!({"title": "Buy a domain"})).await;
    let report = async |reader: &str| {
        let outdated = json!({"kind": "task", "id": "1", "revision": 99});
        ci.http().post("/api/readings", &json!({"reader": reader, "readings": [outdated]})).await
    };
    assert_refused(report("person:pia").await, "conflict", "cannot act as person:pia");
    report("cli:shell").await.unwrap();

    let edit = json!({"taskId": "1", "title": "Buy two domains"});
    let refused = ci.http().call_as(&shell, "update_task", edit.clone(), None).await;
    assert_refused(refused, "conflict", "newer submission or edit");

    // The same id without the token is another agent, which has read nothing.
    call(&node, &shell, "update_task", edit).await;
}
