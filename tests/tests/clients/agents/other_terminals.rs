//! The real Gemini CLI, Qwen Code and Copilot CLI in a terminal, connected by `nexus install`.
//! After `/clear`, each exchanges a direct message with Claude Code, which wakes Qwen Code and
//! reaches the other two during a turn.

use std::path::Path;
use std::time::Duration;

use nexus_tests::call::Caller;
use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::{Node, Setup, text};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::terminal::Terminal;
use nexus_tests::{api, command, skip, wait};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};
use crate::agents::{asks, clients, wait_for_status};

/// The answer in the session before `/clear`.
const FIRST_ANSWER: &str = "first answer";
/// The delay after which keys without effect are pressed again.
const KEY_RETRY_DELAY: Duration = Duration::from_secs(3);

/// Returns the script of the agent that checks its name, learns of a message and replies.
fn answers(of: OtherAgent, folder: &Path) -> Value {
    let file = |name: &str| json!(folder.join(name));
    let reply = json!({"text": "pong", "expectsReply": false});
    let mut steps = vec![
        json!({"text": FIRST_ANSWER}),
        step(of.tool("peers", json!({})), json!({"after": "check your name"})),
        json!({"text": "named", "expect": "self"}),
    ];
    if of != OtherAgent::Qwen {
        let waits =
            json!({"after": "keep working", "touch": file("busy"), "wait_file": file("sent")});
        steps.push(step(of.tool("peers", json!({})), waits));
    }
    steps.extend([
        step(of.tool("read", json!({})), json!({"after": "new direct message.*ping"})),
        step(
            of.tool("reply", reply),
            json!({"expect": "ping", "take": {"messageId": "dm-[0-9]+"}}),
        ),
        json!({"text": "answered", "expect": "messageId", "touch": file("answered")}),
    ]);
    steps.into()
}

/// Connects an agent with a node, and starts it in a terminal with all tools allowed.
async fn launch(
    (agents, agent): (&OtherAgents, OtherAgent),
    node: &Node,
    home: &Home,
    folder: &Path,
) -> TerminalClient {
    let model = Model::start(folder, agent.id(), &answers(agent, folder)).await;
    let mut program = agents.command(agent, home.path(), model.url());
    let mut install = node.command(&["install", agent.id()]);
    install.env("HOME", home.path()).env_remove("QWEN_HOME").env_remove("COPILOT_HOME");
    let _connected = command::run(install).await.success();
    let ready = if agent == OtherAgent::Copilot {
        program.env("COPILOT_ALLOW_ALL", "true");
        "/ commands"
    } else {
        // Without the variable, Qwen Code takes prompts before it has the tools of MCP servers.
        program.arg("--approval-mode=yolo").env("QWEN_CODE_LEGACY_MCP_BLOCKING", "1");
        "Type your message"
    };
    let terminal = Terminal::start(&program);
    terminal.shows(ready).await;
    TerminalClient::new(agent.id(), terminal, model)
}

/// Types a line and submits it. Qwen Code discards text that is typed while `/clear` finishes, and
/// Gemini CLI takes an early Enter for a part of pasted text, so both are repeated if needed.
async fn submit(client: &TerminalClient, line: &str, is_done: impl Fn() -> bool) {
    let mut pressed = None::<Instant>;
    let mut is_entered = false;
    wait::until(line, CLIENT_TIMEOUT, async || {
        if is_done() {
            return Ok(());
        }
        let is_due = pressed.is_none_or(|at| at.elapsed() > KEY_RETRY_DELAY);
        let is_shown = pressed.is_some() && client.terminal.screen().contains(line);
        if is_shown && (is_due || !is_entered) {
            client.terminal.press(&["Enter"]);
            pressed = Some(Instant::now());
            is_entered = true;
        } else if is_due {
            client.terminal.press(&["C-u"]);
            client.terminal.press(&["-l", line]);
            pressed = Some(Instant::now());
            is_entered = false;
        }
        Err(client)
    })
    .await;
}

/// Waits until the only online session of an agent has this status and is not `ended`. Returns its
/// id.
async fn wait_for_session(node: &Node, agent: OtherAgent, status: &str, ended: &str) -> String {
    let prefix = format!("{}:", agent.id());
    wait::until(&format!("a session that is {status}"), CLIENT_TIMEOUT, async || {
        let list = node.http().get("/api/peers").await.unwrap_or_default();
        let mut own = list["peers"].as_array().cloned().unwrap_or_default();
        own.retain(|peer| text(&peer["id"]).starts_with(&prefix));
        match own.as_slice() {
            [only] if only["status"] == status && only["id"] != ended => Ok(text(&only["id"])),
            _ => Err(list),
        }
    })
    .await
}

/// Has one turn, names the session and clears it. Returns the id of the next, which has the name.
async fn name_and_clear(client: &TerminalClient, agent: OtherAgent, node: &Node) -> String {
    let at_rest = if agent == OtherAgent::Qwen { "listening" } else { "idle" };
    // Copilot CLI reports a session only with its first prompt.
    let is_copilot = agent == OtherAgent::Copilot;
    if !is_copilot {
        wait_for_session(node, agent, at_rest, "").await;
    }
    submit(client, "hello", || !client.model.steps().is_empty()).await;
    client.terminal.shows(FIRST_ANSWER).await;
    let first = wait_for_session(node, agent, at_rest, "").await;
    api::call(node, &Caller::Other(first.clone()), "set_profile", json!({"name": "answerer"}))
        .await;
    submit(client, "/clear", || !client.terminal.screen().contains(FIRST_ANSWER)).await;
    if is_copilot {
        // It starts the MCP server again, and its prompts do not wait for that.
        client.terminal.shows("1 server connected").await;
    } else {
        wait_for_session(node, agent, at_rest, &first).await;
    }
    submit(client, "check your name", || client.model.steps().len() > 1).await;
    let second = wait_for_session(node, agent, at_rest, &first).await;
    assert_eq!(wait_for_status(node, "answerer", at_rest).await["id"], second);
    second
}

async fn converse(agent: OtherAgent) {
    let Some(clients) = clients() else { return };
    let found = OtherAgents::find().map_err(|why| skip("other agents in terminals", why));
    let Ok(agents) = found else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let home = Home::new(folder, agent.id());
    let variables = vec![("NEXUS_AGENTS_HOME".to_owned(), home.path().display().to_string())];
    let mut node = Node::with("desk", Setup { variables, ..Setup::default() });
    node.start(&[]).await;

    let answering = launch((&agents, agent), &node, &home, folder).await;
    let id = name_and_clear(&answering, agent, &node).await;
    let script = ("asking", asks(Program::Claude, folder));
    let asking = TerminalClient::launch(&clients, Program::Claude, script, &node, folder).await;
    if agent != OtherAgent::Qwen {
        submit(&answering, "keep working", || folder.join("busy").exists()).await;
    }
    asking.prompt("ask the other one").await;
    for marker in ["answered", "thanks"] {
        wait_for_marker(folder, marker, &[&asking, &answering]).await;
    }
    assert_eq!(asking.assert_read_once("pong")["from"]["id"], id);
    let introduction = format!("({id}), on the machine desk");
    let requests = answering.model.requests();
    assert!(requests.iter().any(|it| it.to_string().contains(&introduction)), "{answering}");

    // The agent's id names the session that `/clear` began.
    let (_, session) = id.split_once(':').unwrap();
    let read = node.nexus(&["sessions", session, "--json"]).await.success().json();
    let transcript = read["transcript"].to_string();
    assert!(transcript.contains("check your name") && !transcript.contains(FIRST_ANSWER), "{read}");
    drop(answering);
    wait_for_status(&node, "answerer", "offline").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gemini_cli_answers_claude_code_during_a_turn() {
    converse(OtherAgent::Gemini).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copilot_cli_answers_claude_code_during_a_turn() {
    converse(OtherAgent::Copilot).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn qwen_code_wakes_for_claude_code() {
    converse(OtherAgent::Qwen).await;
}
