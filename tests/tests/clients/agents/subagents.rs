//! The subagents of real clients take nothing from their parent, and get their own answers.

use nexus_tests::api::{call, instance};
use nexus_tests::command::{self, Running};
use nexus_tests::process::Node;
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::clients;
use super::terminal_client::{CLIENT_TIMEOUT, Program, step};

const WARNING: &str = "Stop using that table.";

/// Returns the steps with which a parent starts a subagent and waits for it.
fn delegates(program: Program) -> Vec<Value> {
    if program == Program::Claude {
        let input = json!({
            "description": "Find the fee", "subagent_type": "general-purpose", "prompt": "SUBAGENT",
            "run_in_background": false,
        });
        return vec![json!({"tool": "Agent", "input": input})];
    }
    let input = json!({"task_name": "fee", "message": "SUBAGENT", "fork_turns": "none"});
    vec![
        json!({"tool": "spawn_agent", "namespace": "collaboration", "input": input}),
        json!({"tool": "wait_agent", "namespace": "collaboration", "input": {}}),
    ]
}

fn script(program: Program) -> Value {
    let mut parent = delegates(program);
    parent.push(program.tool("read", json!({})));
    parent.push(json!({"text": "I have the warning.", "expect": WARNING}));

    let advice = json!({"expect": "call read with waitSeconds 45"});
    let subagent = json!([
        program.tool("send", json!({"to": "billing", "text": "Which fee?"})),
        step(program.tool("read", json!({"waitSeconds": 45})), advice),
        step(program.tool("read", json!({})), json!({"expect": "It is 200"})),
        {"text": "Found.", "expect": "As a subagent"},
    ]);
    json!({"do as you are told": parent, "SUBAGENT": subagent})
}

async fn subagent_gets_only_its_answer(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("desk").await;
    let billing = instance("billing");
    call(&node, &billing, "read", json!({})).await;

    let home = Home::new(folder.path(), "shop");
    let model = Model::start(folder.path(), "shop", &script(program)).await;
    program.connect(&node, &home).await;
    let parent = Running::start(if program == Program::Claude {
        clients.installed_claude(&home, &model)
    } else {
        clients.default_codex(&home, &model)
    });

    let question = wait::until("the subagent's question", CLIENT_TIMEOUT, async || {
        let mut read = call(&node, &billing, "read", json!({"waitSeconds": 1})).await;
        read["messages"].get_mut(0).map(Value::take).ok_or_else(|| format!("{:?}", model.steps()))
    });
    let question = question.await;
    let warning = json!({"to": question["from"]["id"], "text": WARNING});
    call(&node, &instance("database"), "send", warning).await;
    let answer = json!({"messageId": question["messageId"], "text": "It is 200."});
    call(&node, &billing, "reply", answer).await;

    let output = parent.wait(CLIENT_TIMEOUT).await.success();
    assert_eq!(model.mismatch(), None, "{output}");
    assert!(output.stdout.contains("I have the warning."), "{output}");
    for request in model.requests() {
        let is_of_subagent = !request["input"].to_string().contains("do as you are told");
        assert!(!is_of_subagent || !request["input"].to_string().contains(WARNING), "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn subagent_of_claude_code_gets_only_its_answer() {
    Box::pin(subagent_gets_only_its_answer(Program::Claude)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn subagent_of_codex_gets_only_its_answer() {
    Box::pin(subagent_gets_only_its_answer(Program::Codex)).await;
}
