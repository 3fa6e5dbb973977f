//! The input of the models behind the real Claude Code and Codex: they see nexus without searching
//! for it, and get every message and document in full.
//!
//! Skipped, with a line that says why, where the clients are not installed.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nexus_contract::limits::MODEL_RESULT_BYTES_MAX;
use nexus_tests::call::Caller;
use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};
use tokio::time::Instant;

/// The timeout for a client to reach a marker of its script.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of reads for each kind of message. Five and four of 5,000 characters fit into one
/// result each, and the long one needs its own.
const READS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Client {
    Claude,
    Codex,
}

impl Client {
    fn name(self) -> &'static str {
        if self == Self::Claude { "claude" } else { "codex" }
    }

    /// Returns the step that calls a tool, as this client names it.
    fn calls(self, tool: &str, input: &Value) -> Value {
        match self {
            Self::Claude => json!({"tool": format!("mcp__n2n-nexus__{tool}"), "input": input}),
            Self::Codex => json!({"tool": tool, "namespace": "mcp__n2n_nexus", "input": input}),
        }
    }

    fn command(self, clients: &Clients, home: &Home, model: &Model, data: &Path) -> Command {
        if self == Self::Codex {
            return clients.codex(home, model, data);
        }
        let mut command = clients.claude(home, model, data);
        // As people have it: the model sees only names of most tools, until it searches for them.
        command.env("ENABLE_TOOL_SEARCH", "true");
        command
    }
}

/// Returns ten texts: one as long as a message can be, among nine of 5,000 characters.
fn texts(kind: &str) -> Vec<String> {
    let text = |at: usize| {
        let length = if at == 5 { 32_000 } else { 5_000 };
        let begin = format!("{kind} {at} ");
        let rest = "0123456789".repeat(length / 10);
        format!("{begin}{}", &rest[begin.len()..])
    };
    (0..10).map(text).collect()
}

/// Calls a tool of the node as somebody else than the client.
async fn call(node: &Node, tool: &str, args: Value) -> Value {
    let author = Caller::Codex("author".to_owned());
    let answer = node.http().call_as(&author, tool, args, None).await;
    answer.unwrap_or_else(|failed| panic!("{tool}: {failed}"))
}

/// Returns where each part of a document begins, as the node cuts it for a model.
async fn offsets(node: &Node, document: &str) -> Vec<u64> {
    let mut offsets = vec![0];
    loop {
        let args = json!({"docId": document, "offset": offsets.last()});
        let mut body = Caller::Anonymous.body("get_global_doc", &args, None);
        body["resultBytesMax"] = MODEL_RESULT_BYTES_MAX.into();
        let request = node.http().client().post(format!("{}/api/tools/call", node.http().url()));
        let request = request.json(&body).bearer_auth(node.http().token());
        let answer = node.http().send(request).await.unwrap();
        let Some(next) = answer["result"]["nextOffset"].as_u64() else { return offsets };
        offsets.push(next);
    }
}

/// The client takes a name and its place in the chat; then it reads all that has come meanwhile,
/// and the document, going on each time as the answer before it said.
fn script(client: Client, folder: &Path, offsets: &[u64]) -> Value {
    let mut steps = vec![
        client.calls("set_profile", &json!({"name": "reader"})),
        client.calls("read_messages", &json!({})),
    ];
    let first_read = steps.len();
    for tool in ["read_messages", "read"] {
        steps.extend(std::iter::repeat_n(client.calls(tool, &json!({})), READS));
    }
    steps[first_read]["touch"] = json!(folder.join("ready"));
    steps[first_read]["wait_file"] = json!(folder.join("sent"));
    for offset in offsets {
        let mut step = client.calls("get_global_doc", &json!({"docId": "spec", "offset": offset}));
        if *offset > 0 {
            step["expect"] = format!("call get_global_doc again .* offset {offset}\\.").into();
        }
        steps.push(step);
    }
    steps.push(json!({"text": "all is read"}));
    json!(steps)
}

/// Returns the results that the model saw of a tool, as JSON.
fn results(model: &Model, tool: &str) -> Vec<Value> {
    let steps = model.steps();
    let calls = steps.iter().map(|(answer, _)| answer["tool"].as_str().unwrap_or_default());
    let results = steps.iter().skip(1).map(|(_, result)| result.as_str().unwrap_or_default());
    let of_tool = calls.zip(results).filter(|(name, _)| name.rsplit("__").next() == Some(tool));
    // Codex puts a line about the time before it.
    of_tool
        .map(|(_, text)| {
            let json = text.find('{').map(|at| &text[at..]).unwrap_or_default();
            serde_json::from_str(json).unwrap_or_else(|error| panic!("{error}: {text}"))
        })
        .collect()
}

fn messages(model: &Model, tool: &str) -> Vec<String> {
    let results = results(model, tool);
    let messages = results.iter().flat_map(|result| result["messages"].as_array().unwrap());
    messages.map(|message| message["text"].as_str().unwrap().to_owned()).collect()
}

async fn reads_everything(client: Client) {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => {
            skip("what the models of real clients see", why);
            return;
        }
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let node = Node::bootstrap("desk").await;
    let line = |at: usize| format!("{at:06} a line of a long \"document\"\n");
    let document: String = (0..18_000).map(line).collect();
    assert!(document.len() > 600_000);
    let args = json!({"docId": "spec", "title": "Spec", "content": document});
    call(&node, "sync_global_doc", args).await;

    let offsets = offsets(&node, "spec").await;
    let model = Model::start(folder, client.name(), &script(client, folder, &offsets)).await;
    let home = Home::new(folder, client.name());
    if client == Client::Claude {
        home.install_claude_hooks(node.data());
    }
    let mut running = Running::start(client.command(&clients, &home, &model, node.data()));
    wait::until("the client's place in the chat", CLIENT_TIMEOUT, async || {
        let shown =
            || format!("{:#} {}", json!(model.steps()), model.mismatch().unwrap_or_default());
        assert!(running.is_running(), "{} {}", running.stdout(), shown());
        if folder.join("ready").exists() { Ok(()) } else { Err(shown()) }
    })
    .await;
    for text in texts("chat") {
        call(&node, "send_message", json!({"message": text})).await;
    }
    for text in texts("mail") {
        call(&node, "send", json!({"to": "reader", "text": text, "expectsReply": false})).await;
    }
    std::fs::write(folder.join("sent"), "").unwrap();
    let ended = running.wait(CLIENT_TIMEOUT).await;
    assert!(ended.stdout.contains("all is read"), "{ended}\n{:?}", model.mismatch());

    assert!(messages(&model, "read_messages") == texts("chat"), "{:#}", json!(model.steps()));
    assert!(messages(&model, "read") == texts("mail"), "{:#}", json!(model.steps()));
    let parts = results(&model, "get_global_doc");
    let read: String = parts.iter().map(|part| part["content"].as_str().unwrap()).collect();
    assert!(read == document, "{} of {} bytes", read.len(), document.len());
    sees_nexus_from_the_start(client, &model);
}

/// Checks that the model is told what nexus is for before it has called anything, and that Claude
/// Code's has the first tools at hand.
fn sees_nexus_from_the_start(client: Client, model: &Model) {
    let first = &model.requests()[0];
    let told = first.to_string();
    if client == Client::Claude {
        assert!(told.contains("Connects you with the team's other AI agents"), "{told}");
        let tools = first["tools"].as_array().unwrap().iter().filter_map(Value::as_str);
        let ours: Vec<&str> =
            tools.filter_map(|name| name.strip_prefix("mcp__n2n-nexus__")).collect();
        assert_eq!(ours, ["peers", "read", "reply", "send"]);
    } else {
        assert!(told.contains("mcp__n2n_nexus"), "{told}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_model_sees_nexus_and_untruncated_results() {
    reads_everything(Client::Claude).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_model_sees_untruncated_results() {
    reads_everything(Client::Codex).await;
}

/// Claude Code waits for a server's lists before it shows the model any of its tools.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_node_claude_code_has_the_tools_at_once_and_says_how_to_start_one() {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => {
            skip("Claude Code without a node", why);
            return;
        }
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let steps = json!([
        Client::Claude.calls("peers", &json!({})),
        {"text": "no node", "expect": "nexus up"},
    ]);
    let model = Model::start(folder, "claude", &steps).await;
    let home = Home::new(folder, "claude");
    let command = Client::Claude.command(&clients, &home, &model, &folder.join("data"));
    let since = Instant::now();
    let running = Running::start(command);
    let first = wait::until("the first request with our tools", TIMEOUT, async || {
        let requests = model.requests();
        let asked =
            requests.iter().any(|request| request.to_string().contains("mcp__n2n-nexus__peers"));
        if asked { Ok(since.elapsed()) } else { Err(format!("{} requests", requests.len())) }
    });
    let first = first.await;
    let ended = running.wait(CLIENT_TIMEOUT).await;
    assert!(ended.stdout.contains("no node"), "{ended}\n{:?}", model.mismatch());
    eprintln!(
        "Claude Code had the tools {:.1} s after its start, without a node",
        first.as_secs_f32()
    );
}
