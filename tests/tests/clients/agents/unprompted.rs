//! An agent that has no address before its first prompt is listed with that reason.

use std::process::Command;

use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::{Node, Setup};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::terminal::Terminal;
use nexus_tests::{command, skip, wait};
use serde_json::json;

use super::clients;
use super::terminal_client::{CLIENT_TIMEOUT, Program, TerminalClient};

const NOTE: &str = "gets no messages yet: type a first prompt in";

/// Starts two machines of one person. The second has the agents of this home.
async fn machines(home: &Home) -> [Node; 2] {
    let variables = vec![("HOME".to_owned(), home.path().display().to_string())];
    let desk = Node::bootstrap("desk").await;
    let mut lap = Node::with("lap", Setup { variables, ..Setup::default() });
    lap.join_via(&desk, &[]).await;
    let _granted = lap.nexus(&["access", "allow", "desk", "read"]).await.success();
    [desk, lap]
}

/// Waits until `nexus peers` has this many notes, and returns its output.
async fn wait_for_notes(node: &Node, count: usize) -> String {
    wait::until(&format!("{count} agents without a prompt"), CLIENT_TIMEOUT, async || {
        let list = node.nexus(&["peers"]).await.success().stdout;
        if list.matches(NOTE).count() == count { Ok(list) } else { Err(list) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_is_listed_with_the_reason_until_its_first_prompt() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "billing");
    let [desk, lap] = machines(&home).await;
    let model = Model::start(folder.path(), "billing", &json!([{"text": "Hi."}])).await;
    let command = Program::Codex.command(&clients, &home, &model);
    Program::Codex.connect(&lap, &home).await;
    let codex = TerminalClient::start(Program::Codex, "billing", model, &command).await;

    let list = wait_for_notes(&desk, 1).await;
    assert!(list.contains("codex@project") && list.contains(&format!("{NOTE} Codex")), "{list}");
    let refused = desk.nexus(&["send", "codex@project", "Which fee?"]).await;
    assert!(!refused.status.success() && refused.stderr.contains("first prompt"), "{refused}");

    codex.prompt("hello").await;
    assert!(wait_for_notes(&desk, 0).await.contains("codex@project"));
}

async fn is_listed_while_open(agent: OtherAgent, prepare: fn(&mut Command), ready: &str) {
    let Ok(agents) = OtherAgents::find().map_err(|why| skip("other agents", why)) else { return };
    if let Some(why) = Terminal::missing() {
        return skip("agents in terminals", why);
    }
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), agent.id());
    let [desk, lap] = machines(&home).await;
    let model = Model::start(folder.path(), agent.id(), &json!([])).await;
    let mut program = agents.command(agent, home.path(), model.url());
    prepare(&mut program);
    let mut install = lap.command(&["install", agent.id()]);
    install.env("HOME", home.path()).env_remove("OPENCODE_CONFIG_DIR").env_remove("COPILOT_HOME");
    let _connected = command::run(install).await.success();

    let terminal = Terminal::start(&program);
    terminal.shows(ready).await;
    let list = wait_for_notes(&desk, 1).await;
    assert!(list.contains(&format!("{}@project", agent.id())), "{list}");

    drop(terminal);
    wait_for_notes(&desk, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn opencode_is_listed_with_the_reason_while_it_is_open() {
    let with_private_server = |program: &mut Command| {
        program.arg("--standalone");
    };
    is_listed_while_open(OtherAgent::OpenCode, with_private_server, "1 MCP").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copilot_cli_is_listed_with_the_reason_while_it_is_open() {
    let without_dialogs = |program: &mut Command| {
        program.env("COPILOT_ALLOW_ALL", "true");
    };
    is_listed_while_open(OtherAgent::Copilot, without_dialogs, "/ commands").await;
}
