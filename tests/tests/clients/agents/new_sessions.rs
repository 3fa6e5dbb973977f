//! After `/clear` or `/new`, an address leads to the session that the terminal shows.

use nexus_tests::api::delivery::Conversation;
use nexus_tests::process::Node;
use nexus_tests::{api, command, wait};
use serde_json::json;

use super::cost::open;
use super::terminal_client::{CLIENT_TIMEOUT, Program, step, wait_for_marker};
use super::{clients, wait_for_status};

async fn address_follows(program: Program, line: &str) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let node = Node::bootstrap("desk").await;
    let quote = json!({"after": "Which fee", "quote": {"messageId": "(dm-[0-9]+)"}});
    let steps = vec![
        json!({"text": "Hello again.", "after": "start afresh", "touch": folder.join("afresh")}),
        step(program.tool("reply", json!({"text": "It is 200."})), quote),
        json!({"text": "I answered on this screen."}),
    ];
    let billing = open(&clients, program, "billing", steps, &node, folder).await;
    let before = wait_for_status(&node, "billing", "listening").await;

    billing.type_until(line, || !billing.terminal.screen().contains("Hi.")).await;
    billing.prompt("start afresh").await;
    wait_for_marker(folder, "afresh", &[&billing]).await;
    wait::until("the new session under the old name", CLIENT_TIMEOUT, async || {
        let now = wait_for_status(&node, "billing", "listening").await;
        if now["id"] == before["id"] { Err(&billing) } else { Ok(()) }
    })
    .await;

    let asker = Conversation::start(&node, "shop").await;
    asker.send("billing", "Which fee?", json!({})).await;
    billing.terminal.shows("I answered on this screen.").await;
    assert_eq!(api::texts(&asker.call("read", json!({})).await), ["It is 200."]);
    let listed = asker.call("peers", json!({})).await;
    assert!(!listed.to_string().contains(before["id"].as_str().unwrap()), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn address_follows_clear_in_claude_code() {
    Box::pin(address_follows(Program::Claude, "/clear")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn address_follows_new_in_codex() {
    Box::pin(address_follows(Program::CodexWithServer, "/new")).await;
}
