//! Addresses of agents: `NAME@MACHINE`, tasks, and names that were reused.

use nexus_tests::api::hooks::{bind_tool_use, hook, start, wait_for_field};
use nexus_tests::api::mail::{receipts, register};
use nexus_tests::api::{call, codex, refused, texts};
use nexus_tests::process::text;
use serde_json::json;

use crate::node::{Node, three_colleagues};

#[tokio::test(flavor = "multi_thread")]
async fn agents_with_one_name_are_told_apart_by_machine() {
    let [desk, lap, _mini] = three_colleagues(["desk", "lap", "mini"]).await;
    start(&desk, "a").await;
    wait_for_field(&[&desk, &lap], "a", "name", "claude@app").await;
    let introduction = hook(&lap, "b", "SessionStart", json!({"source": "startup"})).await;
    assert!(introduction.to_string().contains("is called claude@app@lap "), "{introduction}");
    wait_for_field(&[&desk, &lap], "b", "address", "claude@app@lap").await;
    let sender = codex("sender");
    call(&desk, &sender, "send_message", json!({"message": "@claude@app@lap look"})).await;
    let reader = bind_tool_use(&lap, "b").await;
    let mail = call(&lap, &reader, "read", json!({})).await;
    assert!(texts(&mail).concat().contains("look"), "{mail}");
    for (to, shown) in [
        ("claude@app@desk", "claude@app@desk"),
        ("claude:a", "claude@app@desk"),
        ("claude@app#2", "claude@app@lap"),
        ("claude@app@lap", "claude@app@lap"),
    ] {
        let sent = call(&desk, &sender, "send", json!({"to": to, "text": "hello"})).await;
        assert_eq!(sent["to"]["name"], shown, "{sent}");
    }
    for to in ["claude@app", "Claude@App", "claude"] {
        let message = json!({"to": to, "text": "?"});
        let sent = call(&desk, &sender, "send", message.clone()).await;
        assert_eq!(sent["to"]["id"], "claude:a", "the sender's own agent came first: {sent}");
        // On the lap, the name meant the desk's agent until its own agent started.
        let (code, error) = refused(&lap, &codex("colleague"), "send", message).await;
        let hint = "is ambiguous; use claude@app@desk or claude@app@lap";
        assert!(code == "conflict" && error.contains(hint), "{to}: {error}");
    }
    let mistyped = json!({"to": "claude@app@lpa", "text": "hello"});
    let (_, error) = refused(&desk, &sender, "send", mistyped).await;
    assert!(error.contains("did you mean claude@app@lap?"), "{error}");
    let introduction = hook(&desk, "c", "SessionStart", json!({"source": "startup"})).await;
    assert!(introduction.to_string().contains("claude@app@lap on lap"), "{introduction}");
    let elsewhere = json!({"to": "claude@app@mini", "text": "hello"});
    assert_eq!(refused(&desk, &sender, "send", elsewhere).await.0, "not_found");
}

#[tokio::test(flavor = "multi_thread")]
async fn name_of_an_own_offline_agent_does_not_reach_a_colleague() {
    let [desk, lap, mini] = three_colleagues(["desk", "lap", "mini"]).await;
    start(&desk, "a").await;
    wait_for_field(&[&desk, &lap], "a", "name", "claude@app").await;
    hook(&desk, "a", "SessionEnd", json!({})).await;
    wait_for_field(&[&desk, &lap, &mini], "a", "status", "offline").await;
    // The colleague's agent gets the freed name, without a number.
    start(&lap, "b").await;
    wait_for_field(&[&desk, &lap, &mini], "b", "name", "claude@app").await;

    let sender = codex("sender");
    let message = |to: &str| json!({"to": to, "text": "hello"});
    let (code, error) = refused(&desk, &sender, "send", message("claude@app")).await;
    assert!(code == "conflict" && error.contains("claude@app@lap"), "{error}");
    let sent = call(&desk, &sender, "send", message("claude@app@lap")).await;
    assert_eq!(sent["to"]["id"], "claude:b", "{sent}");

    // The owner of the mini never had an agent of that name.
    let sent = call(&mini, &codex("third"), "send", message("claude@app")).await;
    assert_eq!(sent["to"]["id"], "claude:b", "{sent}");
}

#[tokio::test(flavor = "multi_thread")]
async fn name_of_a_client_addresses_its_only_open_agent() {
    let node = Node::bootstrap("desk").await;
    let sender = codex("sender");
    let message = |to: &str| json!({"to": to, "text": "hello"});
    let open = async |session: &str, cwd: &str, name: &str| {
        hook(&node, session, "SessionStart", json!({"source": "startup", "cwd": cwd})).await;
        wait_for_field(&[&node], session, "name", name).await;
    };
    open("worker", "/data/task-worktrees/task-1-00ab/app", "task-1").await;
    // Neither the agent of a task nor the sender counts.
    assert_eq!(refused(&node, &sender, "send", message("claude")).await.0, "not_found");
    refused(&node, &sender, "send", message("codex")).await;
    open("a", "/src/app", "claude@app").await;
    let send = async || node.http().call_as(&sender, "send", message("claude"), Some("s-1")).await;
    let sent = send().await.unwrap();
    assert_eq!(sent["to"]["id"], "claude:a", "{sent}");

    open("b", "/src/shop", "claude@shop").await;
    let (_, error) = refused(&node, &sender, "send", message("claude")).await;
    assert!(error.contains("is ambiguous; use claude@app or claude@shop"), "{error}");
    assert_eq!(send().await.unwrap()["messageId"], sent["messageId"], "a retry is not refused");

    register(&node, &codex("named"), "claude").await;
    assert_eq!(call(&node, &sender, "send", message("claude")).await["to"]["id"], "codex:named");
}

#[tokio::test(flavor = "multi_thread")]
async fn namesakes_on_one_machine_are_listed_with_an_address_only_in_a_task() {
    let node = Node::bootstrap("desk").await;
    let workspace = "/data/task-worktrees/task-1-00ab/app";
    for (session, cwd, name) in [
        ("a", "/src/app", "claude@app"),
        ("b", "/src/app", "claude@app#2"),
        ("c", workspace, "task-1"),
        ("d", workspace, "task-1#2"),
    ] {
        hook(&node, session, "SessionStart", json!({"source": "startup", "cwd": cwd})).await;
        wait_for_field(&[&node], session, "name", name).await;
    }
    let list = node.http().get("/api/peers").await.unwrap();
    let peers = list["peers"].as_array().unwrap().iter();
    let addresses: Vec<_> = peers.filter_map(|peer| peer.get("address")).collect();
    assert_eq!(addresses, ["task-1#2@desk"], "{list}");
}

#[tokio::test(flavor = "multi_thread")]
async fn send_to_a_task_that_is_not_running_says_what_to_do() {
    let node = Node::bootstrap("desk").await;
    let sender = codex("sender");
    let task = json!({"title": "Add a cart", "criteria": ["it sums"]});
    call(&node, &sender, "create_task", task).await;
    let message = json!({"to": "1", "text": "use cents"});
    let (_, error) = refused(&node, &sender, "send", message.clone()).await;
    assert!(error.contains("`nexus task comment 1 TEXT`"), "{error}");

    let cwd = json!({"source": "startup", "cwd": "/data/task-worktrees/task-1-00ab/app"});
    hook(&node, "worker", "SessionStart", cwd).await;
    wait_for_field(&[&node], "worker", "name", "task-1").await;
    let sent = call(&node, &sender, "send", message).await;
    assert!(text(&sent["delivery"]).contains("`nexus task comment 1 TEXT`"), "{sent}");
    let found = node.http().get("/api/peers?address=%231").await.unwrap();
    assert_eq!(found["holders"], json!(["claude:worker"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn receipts_of_a_reused_name_include_its_former_holder() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("reader"), "reader").await;
    let first = bind_tool_use(&node, "first").await;
    let sent = call(&node, &first, "send", json!({"to": "reader", "text": "hello"})).await;
    hook(&node, "first", "SessionEnd", json!({"reason": "other"})).await;
    wait_for_field(&[&node], "first", "status", "offline").await;
    start(&node, "second").await;
    wait_for_field(&[&node], "second", "name", "claude@app").await;
    for query in ["of=claude@app", "of=claude@app@desk"] {
        let list = receipts(node.http(), query).await;
        assert_eq!(list["receipts"][0]["messageId"], sent["messageId"], "{list}");
    }
}
