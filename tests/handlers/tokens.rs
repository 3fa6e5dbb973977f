//! Agent tokens: their life cycle, and their use on other nodes. The submodules test their limits.

mod colleagues;
mod identity;
mod permissions;
mod repositories;
mod scope;

use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::hooks::{get_peer, start, wait_for_field};
use nexus_tests::api::tokens::{self, TokenClient, assert_refused, url_of};
use nexus_tests::api::{call, codex, instance, texts, wait_for_status};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::log;
use crate::node::{Node, three_voters};

/// Creates a token, and connects to the node with it.
async fn client(node: &Node, name: &str) -> TokenClient {
    TokenClient::connect(node.data(), &tokens::create(node, name).await).await
}

/// Long-polls for the Codex session `s`, until there is news or an error.
async fn poll(client: &TokenClient) -> Result<Value, CallError> {
    let body = json!({"client": "codex", "sessionId": "s", "kind": "idle", "waiter": "w"});
    loop {
        let answer = client.http().post("/api/wait", &body).await?;
        if answer != json!({}) {
            return Ok(answer);
        }
    }
}

async fn peers(client: &TokenClient) -> Result<Value, CallError> {
    client.http().call_as(&codex("s"), "peers", json!({}), None).await
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_a_token_ends_its_open_wait_and_takes_its_agents_offline() {
    let node = Node::bootstrap("desk").await;
    assert!(!node.data().join("sockets").exists(), "there is no socket without a token");
    let ci = client(&node, "ci").await;
    let id = "codex:s~token.ci";
    let host = Conversation::start(&node, "host").await;
    let revoke = async {
        wait_for_status(&node, id, "listening").await;
        let listed = node.http().get("/api/tokens").await.unwrap();
        assert_eq!(listed["tokens"][0]["agents"], json!(["ci"]), "{listed}");
        tokens::revoke(&node, "ci").await;
    };
    let (waited, ()) = tokio::join!(poll(&ci), revoke);
    assert_refused(waited, "unauthorized", "agent token ci was revoked");
    assert_refused(peers(&ci).await, "unauthorized", "was revoked");
    let event = json!({"hook_event_name": "Stop", "session_id": "s"});
    assert_refused(ci.http().hook("codex", &event).await, "unauthorized", "was revoked");
    wait_for_status(&node, id, "offline").await;
    assert_eq!(node.http().get("/api/tokens").await.unwrap()["tokens"], json!([]));
    let all = node.http().get("/api/tokens?all=true").await.unwrap();
    assert_eq!(all["tokens"][0]["state"], "revoked");
    let events = call(&node, &instance("me"), "list_events", json!({"action": "token"})).await;
    let events = events.to_string();
    assert!(events.contains("token.create") && events.contains("token.revoke"), "{events}");

    // A new secret for the same name continues the agent, and the old one stays revoked.
    host.send(id, "meanwhile", json!({})).await;
    let rotated = client(&node, "ci").await;
    assert_eq!(texts(&call(&rotated, &codex("s"), "read", json!({})).await), ["meanwhile"]);
    assert_refused(peers(&ci).await, "unauthorized", "was revoked");
    assert!(!log::text().contains("nxa_"), "a secret is in the log");
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_foreign_and_missing_tokens_are_refused() {
    let (node, other) = tokio::join!(Node::bootstrap("desk"), Node::bootstrap("other"));
    // On a busy machine, the token may expire before the log has it.
    let brief = json!({"name": "brief", "ttlSeconds": 1});
    let create = async || node.http().post("/api/tokens", &brief).await;
    let made = wait::until("a token", TIMEOUT, create).await;
    let brief = TokenClient::connect(node.data(), &url_of(&made).token).await;
    assert_refused(poll(&brief).await, "unauthorized", "agent token brief expired at");
    for (secret, words) in [
        (tokens::create(&other, "ci").await, "from another cluster"),
        (node.http().token(), "agent token is missing"),
        ("x".to_owned(), "agent token is missing"),
    ] {
        let stranger = TokenClient::connect(node.data(), &secret).await;
        assert_refused(peers(&stranger).await, "unauthorized", words);
        assert_refused(stranger.http().get("/health").await, "unauthorized", words);
    }
    tokens::create(&node, "ci").await;
    for (body, code, words) in [
        (json!({"name": "ci"}), "conflict", "a token named ci exists"),
        (json!({"name": "C I"}), "invalid_arguments", "1 to 32 characters"),
        (json!({"name": "a", "ttlSeconds": 0}), "invalid_arguments", "ttlSeconds"),
        (json!({"name": "a", "ttl": 5}), "bad_request", "unknown field ttl"),
    ] {
        assert_refused(node.http().post("/api/tokens", &body).await, code, words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_checks_do_not_count_towards_a_tokens_rate() {
    let node = Node::with_settings("desk", &json!({"rateLimit": 1, "rateBurst": 1})).await;
    let ci = client(&node, "ci").await;
    for _ in 0..50 {
        ci.http().get("/health").await.unwrap();
    }
    peers(&ci).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_quorum_refuses_tokens_that_the_others_can_revoke() {
    let [first, second, third] = three_voters(["first", "second", "third"]).await;
    let secret = tokens::create(&first, "ci").await;
    let on_second = TokenClient::connect(second.data(), &secret).await;
    let on_third = TokenClient::connect(third.data(), &secret).await;
    let own = wait::until("the token on another node", TIMEOUT, async || peers(&on_third).await);
    let own = own.await;
    assert_eq!((&own["self"]["name"], &own["self"]["node"]), (&json!("ci"), &json!("third")));

    let cut_off = async {
        wait_for_status(&first, "codex:s~token.ci", "listening").await;
        third.disconnect();
    };
    let (waited, ()) = tokio::join!(poll(&on_third), cut_off);
    assert_refused(waited, "no_quorum", "cannot check the agent token");
    assert_refused(peers(&on_third).await, "no_quorum", "use another node");

    tokens::revoke(&first, "ci").await;
    let refused =
        wait::until("an answer of a node with a quorum", TIMEOUT, async || {
            match peers(&on_second).await {
                Err(error) if error.is_retryable() => Err(error),
                outcome => Ok(outcome),
            }
        });
    assert_refused(refused.await, "unauthorized", "was revoked");
    assert_refused(peers(&on_third).await, "no_quorum", "use another node");
    third.reconnect_all();
    wait::until("the revocation on the third node", TIMEOUT, async || {
        let error = peers(&on_third).await.unwrap_err();
        if error.code() == "unauthorized" { Ok(()) } else { Err(error) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_read_is_sent_away_from_a_node_without_a_quorum() {
    let [first, second, third] = three_voters(["first", "second", "third"]).await;
    let secret = tokens::create(&first, "ci").await;
    let on_second = TokenClient::connect(second.data(), &secret).await;
    let on_third = TokenClient::connect(third.data(), &secret).await;
    let bot = Caller::Other("vscode:s".to_owned());
    let id = "vscode:s~token.ci";
    let arguments = json!({"waitSeconds": 50});

    let cut_off = async {
        wait_for_status(&first, id, "listening").await;
        third.disconnect();
    };
    let waiting = on_third.http().call_as(&bot, "read", arguments.clone(), None);
    assert_refused(tokio::join!(waiting, cut_off).0, "no_quorum", "use another node");

    call(&first, &codex("host"), "send", json!({"to": id, "text": "meanwhile"})).await;
    assert_eq!(texts(&call(&on_second, &bot, "read", arguments).await), ["meanwhile"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_known_by_its_process_fails_over_without_its_cleared_session() {
    let [first, second, _third] = three_voters(["first", "second", "third"]).await;
    let secret = tokens::create(&first, "ci").await;
    let before = TokenClient::connect(first.data(), &secret).await;
    let after = TokenClient::connect(second.data(), &secret).await;
    let process = "box/7/1";
    let old = "qwen:old~token.ci";
    let new = "qwen:new~token.ci";
    for (name, id) in [("SessionStart", "old"), ("SessionEnd", "old"), ("SessionStart", "new")] {
        let event = json!({"hook_event_name": name, "session_id": id, "process": process});
        before.http().hook("qwen", &event).await.unwrap();
    }
    wait_for_status(&second, old, "offline").await;

    let late = json!({
        "client": "qwen", "sessionId": "old", "kind": "idle", "waiter": "w", "process": process,
    });
    let ended = async || after.http().post("/api/wait", &late).await;
    assert!(wait::until("an answer", TIMEOUT, ended).await["ended"].is_string());
    let body = json!({"tool": "peers", "clientProcess": process});
    let listed = async || after.http().post("/api/tools/call", &body).await;
    let listed = wait::until("the peers", TIMEOUT, listed).await;
    assert_eq!(listed["result"]["self"]["id"], new);
    assert!(!listed.to_string().contains(old), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_report_does_not_take_an_agent_back_from_its_new_node() {
    let [first, second, _third] = three_voters(["first", "second", "third"]).await;
    let secret = tokens::create(&first, "ci").await;
    let before = TokenClient::connect(first.data(), &secret).await;
    let after = TokenClient::connect(second.data(), &secret).await;
    let report = async |client: &TokenClient, name: &str| {
        let event = json!({"hook_event_name": name, "session_id": "s"});
        wait::until(name, TIMEOUT, async || client.http().hook("claude", &event).await).await;
    };
    report(&before, "SessionStart").await;
    wait_for_field(&[&second], "s~token.ci", "status", "idle").await;
    // A node writes once a second, so this report is usually pending when the client moves.
    report(&before, "UserPromptSubmit").await;
    report(&after, "UserPromptSubmit").await;
    // Reports are written in order.
    start(&first, "later").await;
    wait_for_field(&[&first], "later", "status", "idle").await;
    assert_eq!(get_peer(&first, "s~token.ci").await["node"], "second");
}
