//! The real OpenCode and pi in a terminal, connected by `nexus install`: Claude Code wakes each
//! with a direct message, and is woken by the reply.

use std::path::Path;

use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::{Node, Setup, text};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::terminal::Terminal;
use nexus_tests::{command, skip};
use serde_json::{Value, json};

use crate::agents::terminal_client::{Program, TerminalClient, step, wait_for_marker};
use crate::agents::{asks, clients, wait_for_status};

/// Returns the script of the agent that is introduced, takes a name, is woken and replies.
fn answers(of: OtherAgent, folder: &Path) -> Value {
    let file = |name: &str| json!(folder.join(name));
    let reply = json!({"text": "pong", "expectsReply": false});
    json!([
        {"text": "welcome", "after": format!("This agent is called {}@", of.id())},
        step(of.tool("set_profile", json!({"name": "answerer"})), json!({"after": "pick a name"})),
        {"text": "named", "expect": "answerer", "touch": file("named")},
        step(of.tool("read", json!({})), json!({"after": "ping.*not a message from your user"})),
        step(
            of.tool("reply", reply),
            json!({"expect": "ping", "take": {"messageId": "dm-[0-9]+"}})
        ),
        {"text": "answered", "expect": "messageId", "touch": file("answered")},
    ])
}

/// Connects an agent with a node, starts it in a terminal, and types `hello`.
pub(super) async fn open(
    (agents, agent): (&OtherAgents, OtherAgent),
    node: &Node,
    home: &Home,
    model: Model,
) -> TerminalClient {
    let mut program = agents.command(agent, home.path(), model.url());
    let mut install = node.command(&["install", agent.id()]);
    install.env("HOME", home.path());
    install.env_remove("OPENCODE_CONFIG_DIR").env_remove("PI_CODING_AGENT_DIR");
    let _connected = command::run(install).await.success();
    let is_opencode = agent == OtherAgent::OpenCode;
    if is_opencode {
        // The shared service has a fixed port and outlasts the terminal. A private one does not.
        program.arg("--standalone");
    }
    let terminal = Terminal::start(&program);
    terminal.shows(if is_opencode { "1 MCP" } else { "scripted" }).await;
    let client = TerminalClient::new(agent.id(), terminal, model);
    client.prompt("hello").await;
    if is_opencode {
        // OpenCode does not wait for the tools of MCP servers.
        client.terminal.shows("Connected").await;
    }
    client
}

/// Lets an agent exchange messages with Claude Code, and closes its terminal. Returns its node and
/// the id of its session, or `None` if the test is skipped.
async fn converse(agent: OtherAgent, folder: &Path) -> Option<(Node, String)> {
    let clients = clients()?;
    let agents = OtherAgents::find().map_err(|why| skip("agents with plugins", why)).ok()?;
    let home = Home::new(folder, agent.id());
    let variables = vec![("NEXUS_AGENTS_HOME".to_owned(), home.path().display().to_string())];
    let mut node = Node::with("desk", Setup { variables, ..Setup::default() });
    node.start(&[]).await;

    let model = Model::start(folder, agent.id(), &answers(agent, folder)).await;
    let answering = open((&agents, agent), &node, &home, model).await;
    answering.prompt("pick a name").await;
    wait_for_marker(folder, "named", &[&answering]).await;

    let script = ("asking", asks(Program::Claude, folder));
    let asking = TerminalClient::launch(&clients, Program::Claude, script, &node, folder).await;
    let id = text(&wait_for_status(&node, "answerer", "listening").await["id"]);
    asking.prompt("ask the other one").await;
    for marker in ["answered", "thanks"] {
        wait_for_marker(folder, marker, &[&asking, &answering]).await;
    }
    answering.assert_read_once("ping");
    asking.assert_read_once("pong");

    drop(answering);
    wait_for_status(&node, "answerer", "offline").await;
    let (prefix, session) = id.split_once(':').unwrap();
    assert_eq!(prefix, agent.id());
    Some((node, session.to_owned()))
}

#[tokio::test(flavor = "multi_thread")]
async fn opencode_wakes_for_claude_code() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    converse(OtherAgent::OpenCode, folder.path()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pi_wakes_for_claude_code_and_is_listed_but_never_started() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let Some((node, session)) = converse(OtherAgent::Pi, folder.path()).await else { return };
    let read = node.nexus(&["sessions", &session, "--json"]).await.success().json();
    let transcript = read["transcript"].to_string();
    assert!(transcript.contains("pick a name") && transcript.contains("ping"), "{read}");
    let project = folder.path().display().to_string();
    let refused = node.nexus(&["runs", "start", "pi", "hello", "--folder", &project]).await;
    assert!(refused.stderr.contains("nexus cannot start pi"), "{refused}");
}
