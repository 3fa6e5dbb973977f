//! After `/clear` or `/new`, an address leads to the session that the terminal shows.

use std::path::Path;

use nexus_tests::api::delivery::Conversation;
use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::Node;
use nexus_tests::scripted::{Home, Model};
use nexus_tests::{api, command, skip, wait};
use serde_json::{Value, json};

use super::terminal_client::{CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker};
use super::{clients, cost, plugins, wait_for_status};

/// Returns the steps of the new session. `reply` is its agent's call of that tool.
fn new_session_steps(reply: Value, folder: &Path) -> Vec<Value> {
    let quote = json!({"after": "Which fee", "quote": {"messageId": "(dm-[0-9]+)"}});
    vec![
        json!({"text": "Hello again.", "after": "start afresh", "touch": folder.join("afresh")}),
        step(reply, quote),
        json!({"text": "I answered on this screen."}),
    ]
}

async fn address_follows(program: Program, line: &str) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let node = Node::bootstrap("desk").await;
    let steps = new_session_steps(program.tool("reply", json!({"text": "It is 200."})), folder);
    let billing = cost::open(&clients, program, "billing", steps, &node, folder).await;
    let before = wait_for_status(&node, "billing", "listening").await;

    billing.type_until(line, || is_cleared(&billing)).await;
    ask_new_session(&billing, &before, &node, folder).await;
}

async fn address_follows_with_plugin(agent: OtherAgent) {
    let Ok(agents) = OtherAgents::find().map_err(|why| skip("other agents", why)) else { return };
    let Some(_terminals) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let node = Node::bootstrap("desk").await;
    let name = agent.tool("set_profile", json!({"name": "billing"}));
    let mut steps = vec![
        json!({"text": "Welcome."}),
        step(name, json!({"after": "pick a name"})),
        json!({"text": "Hi."}),
    ];
    steps.extend(new_session_steps(agent.tool("reply", json!({"text": "It is 200."})), folder));

    let model = Model::start(folder, agent.id(), &steps.into()).await;
    let home = Home::new(folder, agent.id());
    let billing = plugins::open((&agents, agent), &node, &home, model).await;
    billing.prompt("pick a name").await;
    billing.terminal.shows("Hi.").await;
    let before = wait_for_status(&node, "billing", "listening").await;

    if agent == OtherAgent::OpenCode {
        // `/new` would open a second tab. These keys close the first.
        billing.press_until(&["C-x", "w"], || is_cleared(&billing)).await;
    } else {
        billing.type_until("/new", || is_cleared(&billing)).await;
    }
    ask_new_session(&billing, &before, &node, folder).await;
}

fn is_cleared(client: &TerminalClient) -> bool {
    !client.terminal.screen().contains("Hi.")
}

/// Prompts a new session, and checks that it answers in the place of the peer `before`.
async fn ask_new_session(billing: &TerminalClient, before: &Value, node: &Node, folder: &Path) {
    billing.prompt("start afresh").await;
    wait_for_marker(folder, "afresh", &[billing]).await;
    wait::until("the new session under the old name", CLIENT_TIMEOUT, async || {
        let now = wait_for_status(node, "billing", "listening").await;
        if now["id"] == before["id"] { Err(billing) } else { Ok(()) }
    })
    .await;

    let asker = Conversation::start(node, "shop").await;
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

#[tokio::test(flavor = "multi_thread")]
async fn address_follows_a_closed_tab_in_opencode() {
    Box::pin(address_follows_with_plugin(OtherAgent::OpenCode)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn address_follows_new_in_pi() {
    Box::pin(address_follows_with_plugin(OtherAgent::Pi)).await;
}
