//! Agent tokens on nodes that are processes: the commands, the TLS listener, and failover.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;

use nexus_contract::client_url::ClientUrl;
use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::tokens::{self, TokenClient, assert_refused, url_of};
use nexus_tests::api::{Endpoint, codex, texts, wait_for_status};
use nexus_tests::call::CallError;
use nexus_tests::process::{Node, Setup, TIMEOUT, text, three_voters};
use nexus_tests::web::Session;
use nexus_tests::{command, wait};
use reqwest::Method;
use serde_json::{Value, json};

/// The message with which a node opens its TLS listener.
const LISTENING: &str = "accepting agent tokens on the LAN";
/// The process of the Claude Code that fails over.
const PROCESS: &str = "box/7/1";
/// Its conversation.
const CONVERSATION: &str = "claude:second~token.ci";

fn on_any_port(name: &str) -> Node {
    let mut setup = Setup::default();
    setup.settings["agentPort"] = 0.into();
    Node::with(name, setup)
}

/// Requests a path from a TLS listener on this machine, and returns the body.
async fn get_over_tls(address: &str, token: &str, path: &str) -> Result<Value, command::Output> {
    let port = address.parse::<SocketAddr>().unwrap().port();
    let mut curl = Command::new("curl");
    curl.args(["-sSk", "--noproxy", "*", "-m", "20", "-H"]);
    curl.arg(format!("Authorization: Bearer {token}"))
        .arg(format!("https://127.0.0.1:{port}{path}"));
    let output = command::run(curl).await;
    if output.status.success() { Ok(output.json()) } else { Err(output) }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_listen_on_the_lan_only_while_a_token_for_it_is_valid() {
    let mut desk = on_any_port("desk");
    let mut lap = on_any_port("lap");
    desk.start(&[]).await;
    lap.join_via(&desk, &["--learner"]).await;

    let created = desk.nexus(&["token", "create", "box", "--for", "90d"]).await.success();
    let local: ClientUrl = created.stdout.split('\'').nth(1).unwrap().parse().unwrap();
    assert!(local.addresses.is_empty() && local.socket.is_some(), "{local:?}");
    assert!(created.stderr.contains(":ro'") && !created.stderr.contains("nxa_"), "{created}");
    let boxed = TokenClient::connect(lap.data(), &local.token).await;
    post(&boxed, "/api/tools/call", &codex("s").body("peers", &json!({}), None)).await;
    assert!(!desk.log().contains(LISTENING) && !lap.log().contains(LISTENING));
    let peers = lap.nexus(&["peers"]).await.success().stdout;
    assert!(peers.contains("token, via lap"), "{peers}");

    let made = desk.nexus(&["token", "create", "ci", "--lan", "--json"]).await.success().json();
    let url = url_of(&made);
    let listed = lap.nexus(&["token", "list", "--json"]).await.success().json();
    assert_eq!(url.authority, Some(text(&listed["ca"])));
    assert!(url.addresses.iter().all(|it| it.starts_with("127.0.0.1:")), "{:?}", url.addresses);
    let at_desk = url.addresses[0].clone();
    let at_lap = wait::until("the other node's listener", TIMEOUT, async || {
        let nodes = get_over_tls(&at_desk, &url.token, "/api/nodes").await.unwrap();
        let port = |address: &str| address.parse::<SocketAddr>().unwrap().port();
        let mut all = nodes["addresses"].as_array().unwrap().iter().map(text);
        let other = all.find(|address| port(address) != port(&at_desk));
        other.ok_or_else(|| nodes.to_string())
    })
    .await;
    assert_eq!(get_over_tls(&at_lap, &url.token, "/health").await.unwrap()["node"], "lap");
    for (token, words) in [(local.token, "works only on"), (desk.http().token(), "is missing")] {
        let refused = get_over_tls(&at_desk, &token, "/api/tools").await.unwrap();
        assert!(refused["code"] == "unauthorized" && text(&refused["error"]).contains(words));
    }
    let refused = desk.nexus(&["machine", "lan", "off"]).await;
    assert!(refused.code() == 1 && refused.stderr.contains("revoke them first"), "{refused}");

    let link = desk.nexus(&["open", "--as", "anna", "--json"]).await.success().json();
    let session = Session::sign_in(&text(&link["url"])).await;
    assert!(session.get("/machines").await.1.contains("id=\"token-ci\""));
    let form = session.request(Method::POST, "/machines").body("do=revoke-token&name=ci");
    form.send().await.unwrap();
    for (node, address) in [(&desk, at_desk), (&lap, at_lap)] {
        let port = address.parse::<SocketAddr>().unwrap().port();
        wait::until("a closed port", TIMEOUT, async || {
            let is_closed = node.log().contains("its listener is closed")
                && TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err();
            is_closed.then_some(()).ok_or("it is open")
        })
        .await;
    }
    let _revoked = lap.nexus(&["token", "revoke", "box"]).await.success();
    let again = lap.nexus(&["token", "revoke", "box"]).await;
    assert!(again.stderr.contains("token box does not exist"), "{again}");
    assert_eq!(desk.nexus(&["token"]).await.success().stdout.trim(), "No agent tokens.");
}

/// Posts a body until the node answers it, as a client does.
async fn post(node: &Endpoint, path: &str, body: &Value) -> Value {
    wait::until(path, TIMEOUT, async || match node.http().post(path, body).await {
        Err(error) if error.is_retryable() => Err(error),
        outcome => Ok(outcome.unwrap_or_else(|error| panic!("{body}: {error}"))),
    })
    .await
}

async fn report(node: &Endpoint, session: &str, event: &str) {
    let input = json!({
        "hook_event_name": event, "session_id": session, "process": PROCESS, "tool_use_id": "t1",
    });
    post(node, "/api/hook", &json!({"client": "claude", "input": input})).await;
}

/// Calls a tool as the MCP server does, which was started for the first session.
async fn call_tool(node: &Endpoint, tool: &str, args: Value, request: &str) -> Value {
    let body = json!({
        "tool": tool, "args": args, "requestId": request, "process": "mcp-1", "instanceId": "mcp-a",
        "caller": {"client": "claude", "toolUseId": "t1"},
        "clientProcess": PROCESS, "clientSession": "first",
    });
    post(node, "/api/tools/call", &body).await["result"].clone()
}

/// Waits on a node, sends the waiting agent a message by its name, and reads that after the wake.
async fn assert_woken(node: &Endpoint, host: &Conversation<'_>, kind: &str, session: &str) {
    let body = json!({
        "client": "claude", "sessionId": session, "kind": kind, "waiter": kind, "process": PROCESS,
    });
    let woken = async { while !post(node, "/api/wait", &body).await["text"].is_string() {} };
    let send = async {
        wait_for_status(host.node, CONVERSATION, "listening").await;
        let message = json!({
            "tool": "send", "args": {"to": "ci", "text": kind}, "requestId": kind,
            "caller": {"client": "codex", "sessionId": host.session},
        });
        post(host.node, "/api/tools/call", &message).await;
    };
    let both = async { tokio::join!(woken, send) };
    tokio::time::timeout(2 * TIMEOUT, Box::pin(both)).await.expect("the agent is woken");
    assert_eq!(texts(&call_tool(node, "read", json!({}), kind).await), [kind]);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_keeps_its_name_inbox_and_wake_ups_when_its_node_freezes() {
    let [first, second, third] = three_voters(["first", "second", "third"]).await;
    let host = Conversation::start(&first, "host").await;
    let secret = tokens::create(&first, "ci").await;
    let before = TokenClient::connect(second.data(), &secret).await;
    let after = TokenClient::connect(third.data(), &secret).await;

    // After `/clear`, the process runs another session than its MCP server and monitor know.
    report(&before, "first", "SessionStart").await;
    report(&before, "first", "SessionEnd").await;
    wait_for_status(&first, "claude:first~token.ci", "offline").await;
    for event in ["SessionStart", "UserPromptSubmit", "PreToolUse"] {
        report(&before, "second", event).await;
    }
    wait_for_status(&first, CONVERSATION, "working").await;
    let message = json!({"to": "host", "text": "once"});
    call_tool(&before, "send", message.clone(), "r1").await;
    wait::until("the message", TIMEOUT, async || {
        let unread = host.call("peers", json!({})).await["self"]["unread"].clone();
        if unread == 1 { Ok(()) } else { Err(unread) }
    })
    .await;

    second.freeze();
    call_tool(&after, "send", message, "r1").await;
    assert_woken(&after, &host, "monitor", "first").await;
    let own = call_tool(&after, "peers", json!({}), "r2").await["self"].clone();
    assert_eq!([&own["id"], &own["name"], &own["node"]], [CONVERSATION, "ci", "third"]);

    // The node that returns still believes that the turn is in progress.
    second.thaw();
    report(&after, "second", "UserPromptSubmit").await;
    wait_for_status(&first, CONVERSATION, "working").await;
    assert_woken(&before, &host, "idle", "second").await;
    assert_eq!(texts(&host.call("read", json!({})).await), ["once"]);

    tokens::revoke(&first, "ci").await;
    let refused = wait::until("an answer", TIMEOUT, async || {
        let outcome = before.http().get("/api/tools").await;
        if outcome.as_ref().is_err_and(CallError::is_retryable) { Err("none") } else { Ok(outcome) }
    });
    assert_refused(refused.await, "unauthorized", "was revoked");
}
