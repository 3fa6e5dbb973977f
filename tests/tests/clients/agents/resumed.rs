//! A conversation that is closed gets a message, and is resumed a day later: the message is offered
//! then, and read once.
//!
//! The day passes on the clocks of the node alone, as on a machine that sleeps that long.

use std::path::Path;

use nexus_tests::process::{Node, Setup, text};
use nexus_tests::scripted::Home;
use nexus_tests::{command, skip};
use serde_json::{Value, json};

use crate::agents::terminal_client::{Program, TerminalClient, step, wait_for_marker};
use crate::agents::{answers, clients, wait_for_status};

const DAY_MILLIS: u64 = 24 * 60 * 60 * 1_000;

/// Returns the sender's script. An offline conversation has no name, so the first attempt fails,
/// and the error gives its id.
fn asks(of: Program, folder: &Path) -> Value {
    let file = |name: &str| json!(folder.join(name));
    let id = "(claude|codex):[0-9a-f-]{36}";
    json!([
        {"text": "ready"},
        step(
            of.tool("send", json!({"to": "answerer", "text": "ping"})),
            json!({"after": "ask the other one"})
        ),
        step(
            of.tool("send", json!({"text": "ping"})),
            json!({"expect": "can be reached by id", "take": {"to": id}})
        ),
        step(json!({"text": "it is sent"}), json!({"expect": "messageId", "touch": file("sent")})),
        step(of.tool("read", json!({})), json!({"after": "pong"})),
        step(json!({"text": "thanks"}), json!({"expect": "pong", "touch": file("thanks")})),
    ])
}

async fn check_resume(answerer: Program) {
    let Some(clients) = clients() else { return };
    let binary = match command::conformance_binary() {
        Ok(binary) => Some(binary),
        Err(why) => {
            skip("a day passes", why);
            return;
        }
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let mut node = Node::with("laptop", Setup { binary, ..Setup::default() });
    node.start(&[]).await;

    let answering = ("answering", answers(answerer, folder));
    let answering = TerminalClient::launch(&clients, answerer, answering, &node, folder).await;
    let asking = ("asking", asks(Program::Claude, folder));
    let asking = TerminalClient::launch(&clients, Program::Claude, asking, &node, folder).await;
    wait_for_marker(folder, "named", &[&asking, &answering]).await;
    let id = text(&wait_for_status(&node, "answerer", "listening").await["id"]);
    let model = answering.close();
    wait_for_status(&node, "answerer", "offline").await;
    asking.prompt("ask the other one").await;
    wait_for_marker(folder, "sent", &[&asking]).await;

    std::fs::write(node.data().join("clock-ahead"), DAY_MILLIS.to_string()).unwrap();
    let home = Home::new(folder, "answering");
    let mut resume = answerer.command(&clients, &home, &model);
    let (_, session) = id.split_once(':').unwrap();
    resume.args([if answerer == Program::Claude { "--resume" } else { "resume" }, session]);
    let answering = TerminalClient::start(answerer, "answering", model, &resume).await;
    // Codex runs no hook before its first prompt.
    if answerer == Program::Codex {
        answering.prompt("good morning").await;
    }
    wait_for_marker(folder, "thanks", &[&asking, &answering]).await;
    let ping = answering.assert_read_once("ping");
    let pong = asking.assert_read_once("pong");
    // A day lies between them.
    let day = |message: &Value| text(&message["createdAt"])[..10].to_owned();
    assert!(day(&ping) < day(&pong), "{ping} {pong}");
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_reads_a_message_when_it_is_resumed_a_day_later() {
    check_resume(Program::Claude).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_reads_a_message_when_it_is_resumed_a_day_later() {
    check_resume(Program::Codex).await;
}
