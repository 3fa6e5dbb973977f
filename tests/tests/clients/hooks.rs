//! The hooks of the real Claude Code and Codex report their status to all machines, and attribute
//! their tool calls to their conversation.
//!
//! Skipped, with a line that says why, where the clients are not installed.

use std::path::Path;
use std::time::Duration;

use nexus_tests::call::Caller;
use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

/// The timeout for a client to reach a marker of its script.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);

/// The client, and its transport to the tools.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Transport {
    /// Claude Code, through `nexus mcp`.
    Stdio,
    /// Claude Code, through the node's `/mcp`.
    Http,
    /// Codex, through `nexus mcp`.
    Codex,
}

impl Transport {
    /// Returns the client's name, as ids begin with it.
    fn client(self) -> &'static str {
        if self == Self::Codex { "codex" } else { "claude" }
    }

    /// Returns the conversation's status and last hook event after the client exits. Codex reports
    /// no end here.
    fn end(self) -> (&'static str, &'static str) {
        if self == Self::Codex { ("idle", "Stop") } else { ("offline", "SessionEnd") }
    }
}

/// Returns a script that lists peers, sets a name, and writes to the reader.
fn script(folder: &Path, transport: Transport) -> Value {
    let file = |name: &str| json!(folder.join(name));
    let tool = |tool: &str, input: Value| match transport {
        Transport::Stdio | Transport::Http => {
            let name = format!("mcp__n2n-nexus__{tool}");
            json!({"tool": name, "input": input})
        }
        Transport::Codex => json!({"tool": tool, "namespace": "mcp__n2n_nexus", "input": input}),
    };
    let mut steps = json!([
        tool("peers", json!({})),
        tool("set_profile", json!({"name": "author", "note": "writes"})),
        tool("send", json!({"to": "reader", "text": "from a conversation"})),
        {"text": "all is sent"},
    ]);
    steps[1]["expect"] = json!(format!("{}:", transport.client()));
    steps[2]["expect"] = json!("author");
    steps[2]["touch"] = file("named");
    steps[2]["wait_file"] = file("seen");
    steps[3]["expect"] = json!("messageId");
    steps
}

/// Returns how people see the conversation that has that name, on a node.
async fn named(node: &Node, name: &str) -> Value {
    let list = node.http().get("/api/peers?includeOffline=true").await;
    let list = list.unwrap_or_else(|failed| panic!("peers of {}: {failed}", node.name()));
    let mut peers = list["peers"].as_array().unwrap().iter();
    peers.find(|peer| peer["name"] == name).cloned().unwrap_or(Value::Null)
}

/// Waits until all nodes show the author with a status, and returns its id.
async fn author(nodes: &[Node], status: &str) -> Value {
    let mut id = Value::Null;
    for node in nodes {
        let what = format!("the author {status} on {}", node.name());
        let shown = wait::until(&what, TIMEOUT, async || {
            let shown = named(node, "author").await;
            if shown["status"] == status { Ok(shown) } else { Err(shown) }
        });
        let shown = shown.await;
        assert_eq!(shown["node"], "beside", "{shown}");
        id = shown["id"].clone();
    }
    id
}

/// Waits for a point of the script; fails at once when the client or the script has ended.
async fn wait_for_marker(path: &Path, client: &mut Running, model: &Model, hooks: &Path) {
    let told = || std::fs::read_to_string(hooks).unwrap_or_default();
    wait::until(&format!("the script's {}", path.display()), CLIENT_TIMEOUT, async || {
        if path.exists() {
            return Ok(());
        }
        let steps = json!(model.steps());
        assert!(model.mismatch().is_none(), "{:?}\n{steps:#}\n{}", model.mismatch(), told());
        let said = client.stdout();
        let complained = client.stderr();
        assert!(client.is_running(), "it has ended: {said}\n{complained}\n{steps:#}\n{}", told());
        Err(format!("{steps:#}\n{}", told()))
    })
    .await;
}

async fn writes_as_its_conversation(transport: Transport) {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => {
            skip("the hooks of the real clients", why);
            return;
        }
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let nodes = three_voters(["second", "beside", "third"]).await;
    let [second, beside, _third] = &nodes;
    let reader = Caller::Codex("reader".to_owned());
    // A machine that is busy with clients may lose its leader for a moment.
    let patiently = async |tool: &str, args: Value| {
        wait::until(tool, TIMEOUT, async || {
            let answer = second.http().call_as(&reader, tool, args.clone(), Some(tool)).await;
            answer.map_err(|failed| {
                assert!(failed.is_retryable(), "{tool}: {failed}");
                failed
            })
        })
        .await
    };
    patiently("set_profile", json!({"name": "reader"})).await;

    let model = Model::start(folder, transport.client(), &script(folder, transport)).await;
    let home = Home::new(folder, transport.client());
    let hooks = match transport {
        Transport::Stdio | Transport::Http => home.install_claude_hooks(beside.data()),
        Transport::Codex => home.install_codex_hooks(beside.data()),
    };
    let command = match transport {
        Transport::Stdio => clients.claude(&home, &model, beside.data()),
        Transport::Codex => clients.codex(&home, &model, beside.data()),
        Transport::Http => {
            let url = format!("{}/mcp", beside.http().url());
            let token = format!("Bearer {}", beside.http().token());
            let server = json!({"type": "http", "url": url, "headers": {"Authorization": token}});
            clients.claude_with(&home, &model, &server)
        }
    };
    let mut client = Running::start(command);
    wait_for_marker(&folder.join("named"), &mut client, &model, &hooks).await;
    let id = author(&nodes, "working").await;
    std::fs::write(folder.join("seen"), "").unwrap();
    let ended = client.wait(CLIENT_TIMEOUT).await;
    assert!(ended.status.success() && ended.stdout.contains("all is sent"), "{ended}");
    assert_eq!(model.mismatch(), None, "{:#}", json!(model.steps()));
    let (status, last) = transport.end();
    assert_eq!(author(&nodes, status).await, id);

    // The message carries the conversation's id and name.
    let read = patiently("read", json!({})).await;
    let mail = &read["messages"][0];
    assert_eq!(mail["from"], json!({"id": id, "name": "author"}), "{read}");
    assert_eq!(mail["text"], "from a conversation", "{read}");
    let told = std::fs::read_to_string(&hooks).unwrap();
    let told: Vec<Value> = told.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for line in &told {
        assert!(line["answer"].get("output").is_some(), "{line}");
        let session = line["told"]["session_id"].as_str().unwrap();
        assert_eq!(id, format!("{}:{session}", transport.client()), "{line}");
    }
    let mut events: Vec<&str> =
        told.iter().map(|line| line["told"]["hook_event_name"].as_str().unwrap()).collect();
    events.dedup();
    assert_eq!((events[0], events.last()), ("SessionStart", Some(&last)), "{events:?}");
    for event in ["UserPromptSubmit", "PreToolUse", "PostToolUse", "Stop"] {
        assert!(events.contains(&event), "{event} is not in {events:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_writes_as_its_conversation_through_nexus_mcp() {
    writes_as_its_conversation(Transport::Stdio).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_writes_as_its_conversation_through_the_nodes_mcp() {
    writes_as_its_conversation(Transport::Http).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_is_shown_by_its_hooks_and_writes_as_its_conversation() {
    writes_as_its_conversation(Transport::Codex).await;
}
