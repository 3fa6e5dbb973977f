//! Real clients with their default settings get an answer that takes longer than any one call.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nexus_tests::api::{call, instance};
use nexus_tests::command::{self, Running};
use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

use super::terminal_client::step;

/// The time that the recipient takes to answer.
const ANSWER_DELAY: Duration = Duration::from_secs(70);

/// Returns the script of a model that asks and follows the advice. It thinks before each wait.
fn asks(tool: impl Fn(&str, Value) -> Value, thinking_seconds: u32) -> Value {
    let waits = json!({"until": "It is 200", "seconds": thinking_seconds});
    json!([
        tool("send", json!({"to": "billing", "text": "Which fee?"})),
        step(tool("read", json!({"waitSeconds": 45})), waits),
        {"text": "The fee is 200."},
    ])
}

/// Runs an asker to its end, and answers its question late.
async fn gets_a_slow_answer(asker: Command, model: &Model, node: &Node) {
    let billing = instance("billing");
    call(node, &billing, "read", json!({})).await;
    let asker = Running::start(asker);

    let question = wait::until("the question", TIMEOUT, async || {
        let mut read = call(node, &billing, "read", json!({"waitSeconds": 1})).await;
        read["messages"].get_mut(0).map(Value::take).ok_or_else(|| asker.stderr())
    });
    let answer = json!({"messageId": question.await["messageId"], "text": "It is 200."});
    tokio::time::sleep(ANSWER_DELAY).await;
    call(node, &billing, "reply", answer).await;

    let output = asker.wait(TIMEOUT).await.success();
    assert_eq!(model.mismatch(), None, "{output}");
    assert!(output.stdout.contains("The fee is 200."), "{output}");

    let results = model.requests().into_iter().map(|request| request["result"].to_string());
    let failed: Vec<String> = results.filter(|result| result.contains("error")).collect();
    assert!(failed.len() <= 1, "{failed:?}");
}

/// Runs a script of `tests/clients/frameworks` with the Python that has a package.
async fn framework_gets_a_slow_answer(package: &str, script: &str, thinking_seconds: u32) {
    let sdks = command::installed("NEXUS_TEST_SDKS", "sdks").unwrap();
    if !sdks.join(package).join("ready").exists() {
        return skip(package, "`ops/test --long` installs it");
    }
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("desk").await;
    let steps = asks(|tool, input| json!({"tool": tool, "input": input}), thinking_seconds);
    let model = Model::start(folder.path(), "shop", &steps).await;

    let variables = json!({"NEXUS_ROOT": node.data()});
    let server = json!({"command": command::binary(), "args": ["mcp"], "env": variables});
    let mut asker = Command::new(sdks.join(package).join("bin/python"));
    asker.arg(command::clients().join(Path::new("frameworks").join(script)));
    asker.arg(server.to_string()).current_dir(folder.path()).env_clear();
    asker.env("OPENAI_BASE_URL", format!("{}/v2", model.url())).env("OPENAI_API_KEY", "none");
    gets_a_slow_answer(asker, &model, &node).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over a minute"]
async fn langchain_gets_a_slow_answer() {
    framework_gets_a_slow_answer("langchain-mcp-adapters", "ask_with_langchain.py", 0).await;
}

/// Its eight waits add up to 36 seconds, so its ten turns suffice only if the model takes time too.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over a minute"]
async fn openai_agents_sdk_gets_a_slow_answer() {
    framework_gets_a_slow_answer("openai-agents", "ask_with_openai_agents.py", 5).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over a minute"]
async fn gemini_cli_gets_a_slow_answer() {
    let Ok(agents) = OtherAgents::find().map_err(|why| skip("other agents", why)) else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("desk").await;
    let home = Home::new(folder.path(), "shop");
    let steps = asks(|tool, input| OtherAgent::Gemini.tool(tool, input), 0);
    let model = Model::start(folder.path(), "shop", &steps).await;

    let mut asker = agents.command(OtherAgent::Gemini, home.path(), model.url());
    asker.args(["--approval-mode=yolo", "-p", "Ask billing for the fee."]);
    let mut install = node.command(&["install", "gemini"]);
    install.env("HOME", home.path());
    let _connected = command::run(install).await.success();
    gets_a_slow_answer(asker, &model, &node).await;
}
