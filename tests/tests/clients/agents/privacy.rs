//! Prompts and answers of the real clients never reach a machine that has no permission.

use std::process::Command;

use nexus_tests::command;
use nexus_tests::process::{Node, TIMEOUT, converge};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::json;

use crate::agents::terminal_client::{Program, TerminalClient};
use crate::agents::{clients, wait_for_status};

const SECRET: &str = "hunter2";

/// Waits until a node lists the only agent with this title.
async fn has_title(node: &Node, title: &str) {
    wait::until(title, TIMEOUT, async || {
        let list = node.http().get("/api/peers").await.unwrap_or_default();
        if list["peers"][0]["title"] == title { Ok(()) } else { Err(list) }
    })
    .await;
}

async fn keeps_prompts_private(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let desk = Node::bootstrap("desk").await;
    let other = Node::join("other", &desk, &["--learner"]).await;
    let answer = json!({"text": format!("migrated with {SECRET}")});
    let name = |name: &str| program.tool("set_profile", json!({"name": name}));
    let steps = json!([name("first"), answer, name("second"), answer]);
    let home = Home::new(folder.path(), "private");
    let model = Model::start(folder.path(), "private", &steps).await;
    let command = program.command(&clients, &home, &model);
    program.connect(&desk, &home).await;
    let client = TerminalClient::start(program, "private", model, &command).await;

    client.prompt(&format!("use the password {SECRET} to migrate")).await;
    wait_for_status(&other, "first", "listening").await;
    if program == Program::Claude {
        // The branch is named after the first prompt.
        client.type_until("/branch", || client.terminal.screen().contains("Branched")).await;
    }
    client.prompt(&format!("{SECRET} again")).await;
    wait_for_status(&other, "second", "listening").await;

    converge(&[&desk, &other], TIMEOUT).await;
    let found = Command::new("grep").args(["-rlF", SECRET]).arg(other.data()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "", "files with the prompt");
    let peers = other.nexus(&["peers", "--all", "--json"]).await.success().stdout;
    assert!(!peers.contains(SECRET), "{peers}");

    if program == Program::Claude {
        client
            .type_until("/rename Migration", || client.terminal.screen().contains("renamed"))
            .await;
        client.terminal.enter("go on").await;
        has_title(&other, "Migration").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_prompts_stay_on_their_machine() {
    keeps_prompts_private(Program::Codex).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_prompts_stay_on_their_machine() {
    keeps_prompts_private(Program::Claude).await;
}
