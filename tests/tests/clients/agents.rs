//! The real Claude Code and Codex, each in a terminal beside a node of its own, connected by
//! `nexus install`: they write to each other, and an idle one wakes with nobody typing.
//!
//! Their models answer only to what they are told, so a step that is taken shows what woke it.
//! Skipped, with a line that says why, where the clients or tmux are not installed.

mod acp;
pub(crate) mod approvals;
mod away;
mod background;
mod board;
mod concurrent_mail;
mod cost;
mod custom_models;
mod decoy_key;
mod guest;
mod interrupted;
mod long_session;
mod meeting_of_all;
mod meeting_turns;
mod moves;
mod new_sessions;
mod other_terminals;
mod phone;
mod plugins;
mod privacy;
mod remote_control;
mod reply_loops;
mod repos;
mod resumed;
mod rewound;
mod sandbox;
mod slow_answers;
mod subagents;
pub(crate) mod terminal_client;
mod tutorial;
mod unanswered;
mod unprompted;
mod with_token;

use std::path::Path;

use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::scripted::Clients;
use nexus_tests::terminal::Terminal;
use nexus_tests::wait;
use nexus_tests::{command, skip};
use serde_json::{Value, json};

use interrupted::Interruption;
use terminal_client::{Program, TerminalClient, step, wait_for_marker};

/// Returns the script of the agent that writes first, and is woken by the reply.
fn asks(of: Program, folder: &Path) -> Value {
    let file = |name: &str| json!(folder.join(name));
    json!([
        {"text": "ready"},
        step(of.tool("peers", json!({})), json!({"after": "ask the other one"})),
        step(
            of.tool("send", json!({"to": "answerer", "text": "ping"})),
            json!({"expect": "answerer"})
        ),
        step(json!({"text": "it is sent"}), json!({"expect": "messageId", "touch": file("sent")})),
        step(of.tool("read", json!({})), json!({"after": "pong"})),
        step(json!({"text": "thanks"}), json!({"expect": "pong", "touch": file("thanks")})),
    ])
}

/// Returns the script of the agent that is woken, reads and replies.
fn answers(of: Program, folder: &Path) -> Value {
    let reply = json!({"text": "pong", "expectsReply": false});
    json!([
        of.tool("set_profile", json!({"name": "answerer"})),
        step(json!({"text": "ready"}), json!({"touch": json!(folder.join("named"))})),
        step(of.tool("read", json!({})), json!({"after": "ping"})),
        step(
            of.tool("reply", reply),
            json!({"expect": "ping", "take": {"messageId": "dm-[0-9]+"}})
        ),
        step(json!({"text": "answered"}), json!({"expect": "messageId"})),
    ])
}

/// Returns the clients, or says why there are none.
fn clients() -> Option<Clients> {
    let found = Terminal::missing().map_or_else(Clients::find, Err);
    found.map_err(|why| skip("clients that wake each other", why)).ok()
}

/// A fault that happens before the message is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    /// The leader dies.
    Leader,
    /// The receiver's node is killed and restarted.
    ReceiverNode,
    /// The receiver's last turn was interrupted.
    Interrupted(Interruption),
}

async fn converse(asker: Program, answerer: Program, fault: Fault) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let mut nodes = three_voters(["leader", "one", "other"]).await;
    let mut steps = answers(answerer, folder);
    if let Fault::Interrupted(cut) = fault {
        steps.as_array_mut().unwrap().insert(2, cut.step(answerer, folder));
    }
    let answering = ("answering", steps);
    let answering = TerminalClient::launch(&clients, answerer, answering, &nodes[2], folder).await;
    let asking = ("asking", asks(asker, folder));
    let asking = TerminalClient::launch(&clients, asker, asking, &nodes[1], folder).await;
    wait_for_marker(folder, "named", &[&asking, &answering]).await;
    if let Fault::Interrupted(cut) = fault {
        cut.trigger(&answering, &nodes[1], folder).await;
    }
    wait_for_status(&nodes[1], "answerer", "listening").await;
    if fault == Fault::ReceiverNode {
        nodes[2].kill();
    }
    asking.prompt("ask the other one").await;
    wait_for_marker(folder, "sent", &[&asking, &answering]).await;
    match fault {
        Fault::None | Fault::Interrupted(_) => {}
        Fault::Leader => nodes[0].kill(),
        Fault::ReceiverNode => {
            nodes[2].start(&[]).await;
        }
    }
    wait_for_marker(folder, "thanks", &[&asking, &answering]).await;
    answering.assert_read_once("ping");
    asking.assert_read_once("pong");
}

/// Waits until a conversation is listed with this status, and returns its entry.
async fn wait_for_status(node: &Node, name: &str, status: &str) -> Value {
    wait::until(&format!("{name} {status}"), TIMEOUT, async || {
        let list = node.http().get("/api/peers?includeOffline=true").await.unwrap_or_default();
        let peers = list["peers"].as_array().cloned().unwrap_or_default();
        let is_it = |peer: &Value| peer["name"] == name && peer["status"] == status;
        peers.into_iter().find(is_it).ok_or(list)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_wakes_for_claude_code_and_claude_code_for_its_answer() {
    converse(Program::Claude, Program::Codex, Fault::None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_wakes_for_codex_though_the_leader_dies() {
    converse(Program::Codex, Program::Claude, Fault::Leader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_wakes_for_claude_code_though_its_node_dies() {
    converse(Program::Claude, Program::Claude, Fault::ReceiverNode).await;
}
