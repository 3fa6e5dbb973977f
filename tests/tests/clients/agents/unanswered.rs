//! Every asker gets the answer or a notice: one that nothing wakes, and one whose recipient fails.

use std::path::Path;
use std::process::Command;

use nexus_tests::api::delivery::Conversation;
use nexus_tests::command::{self, Running};
use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::{Node, three_voters};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::{api, skip};
use serde_json::{Value, json};

use super::cost::{GREETING, open, turns};
use super::terminal_client::{CLIENT_TIMEOUT, Program, step};
use super::{clients, wait_for_status};

const CODEX: Program = Program::CodexWithServer;

/// Returns the script of a model that asks, and waits only if the result advises it.
fn asks(tool: impl Fn(&str, Value) -> Value) -> Value {
    let advice = json!({"expect": "call read with waitSeconds 45"});
    json!([
        tool("send", json!({"to": "billing", "text": "Which fee?"})),
        step(tool("read", json!({"waitSeconds": 45})), advice),
        {"text": "The fee is 200.", "expect": "It is 200"},
    ])
}

/// Runs an asker to its end, while Codex in a terminal on another node answers it.
#[expect(clippy::print_stderr, reason = "the manual quotes the count")]
async fn gets_its_answer(asker: Command, model: &Model, node: &Node, folder: &Path) {
    let Some(clients) = clients() else { return };
    let quote = json!({"after": "Which fee", "quote": {"messageId": "(dm-[0-9]+)"}});
    let reply = step(CODEX.tool("reply", json!({"text": "It is 200."})), quote);
    let steps = vec![reply, json!({"text": "I answered."})];
    let billing = open(&clients, CODEX, "billing", steps, node, folder).await;

    let output = Running::start(asker).wait(CLIENT_TIMEOUT).await.success();
    assert_eq!(model.mismatch(), None, "{output}\n{billing}");
    assert!(output.stdout.contains("The fee is 200."), "{output}");

    wait_for_status(node, "billing", "listening").await;
    let count = turns(model).len() + turns(&billing.model).len() - GREETING;
    eprintln!("the question takes {count} requests");
    assert!(count <= 6, "{output}\n{billing}");
}

async fn headless_run_gets_its_answer(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    let home = Home::new(folder, "shop");
    let model = Model::start(folder, "shop", &asks(|tool, input| program.tool(tool, input))).await;
    program.connect(&nodes[2], &home).await;
    let asker = if program == Program::Claude {
        clients.installed_claude(&home, &model)
    } else {
        clients.installed_codex(&home, &model)
    };
    Box::pin(gets_its_answer(asker, &model, &nodes[1], folder)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_in_print_mode_gets_its_answer_in_six_requests() {
    Box::pin(headless_run_gets_its_answer(Program::Claude)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_exec_gets_its_answer_in_six_requests() {
    Box::pin(headless_run_gets_its_answer(Program::Codex)).await;
}

/// Runs another agent with `flags`, which a prompt follows.
async fn other_agent_gets_its_answer(agent: OtherAgent, flags: &[&str]) {
    let found = OtherAgents::find().map_err(|why| skip("other agents", why));
    let Ok(agents) = found else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    let home = Home::new(folder, "shop");
    let model = Model::start(folder, "shop", &asks(|tool, input| agent.tool(tool, input))).await;

    let mut asker = agents.command(agent, home.path(), model.url());
    asker.args(flags).arg("Ask billing for the fee.");
    let mut install = nodes[2].command(&["install", agent.id()]);
    install.env("HOME", home.path()).env_remove("PI_CODING_AGENT_DIR");
    let _connected = command::run(install).await.success();
    Box::pin(gets_its_answer(asker, &model, &nodes[1], folder)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gemini_cli_gets_its_answer_in_six_requests() {
    let flags = ["--approval-mode=yolo", "-p"];
    Box::pin(other_agent_gets_its_answer(OtherAgent::Gemini, &flags)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn qwen_code_without_a_terminal_gets_its_answer_in_six_requests() {
    let flags = ["--approval-mode=yolo", "-p"];
    Box::pin(other_agent_gets_its_answer(OtherAgent::Qwen, &flags)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pi_in_print_mode_gets_its_answer_in_six_requests() {
    Box::pin(other_agent_gets_its_answer(OtherAgent::Pi, &["-p"])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn asker_is_told_when_codex_reaches_its_usage_limit() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("desk").await;
    let limit = json!({"error": 429, "type": "usage_limit_reached", "after": "Which fee"});
    let billing = open(&clients, CODEX, "billing", vec![limit], &node, folder.path()).await;

    let asker = Conversation::start(&node, "shop").await;
    asker.send("billing", "Which fee?", json!({})).await;
    let notice = nexus_tests::wait::until("the notice", CLIENT_TIMEOUT, async || {
        let read = asker.call("read", json!({"waitSeconds": 10})).await;
        api::texts(&read).pop().ok_or(&billing)
    });
    let expected = "billing has ended its turn without answering your question: Which fee?";
    assert_eq!(notice.await, expected);
}
