//! The cost of a question and of a meeting, counted at the model server.
//!
//! The models act on notices alone. One that lacks a text says "waiting", which counts too.

use std::path::Path;

use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, Setup, start_voters, three_voters};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::terminal_client::{CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker};
use super::{clients, wait_for_status};

const CLAUDE: Program = Program::Claude;
const CODEX: Program = Program::CodexWithServer;
/// The requests before an agent is ready.
pub(super) const GREETING: usize = 2;

/// Opens an agent under a name, and waits until it is idle.
pub(super) async fn open(
    clients: &Clients,
    program: Program,
    name: &'static str,
    steps: Vec<Value>,
    node: &Node,
    folder: &Path,
) -> TerminalClient {
    let greeted = format!("{name}-greeted");
    let last = json!({"text": "Hi.", "touch": folder.join(&greeted)});
    let greeting = vec![program.tool("set_profile", json!({"name": name})), last];
    let steps = (name, [greeting, steps].concat().into());
    let client = TerminalClient::launch(clients, program, steps, node, folder).await;
    // A prompt that is typed before the model's last answer would join the greeting's turn.
    wait_for_marker(folder, &greeted, &[&client]).await;
    wait_for_status(node, name, "listening").await;
    client
}

/// Returns the requests of a conversation, without those for titles.
pub(super) fn turns(model: &Model) -> Vec<Value> {
    let mut requests = model.requests();
    requests.retain(|request| request["tools"].as_array().is_some_and(|it| !it.is_empty()));
    requests
}

/// Returns the texts and ids in a request's input, without the marks of the cache.
fn contents(input: &Value) -> Vec<&str> {
    match input {
        Value::String(text) => vec![text.trim()],
        Value::Array(items) => items.iter().flat_map(contents).collect(),
        Value::Object(fields) => {
            let kept = fields
                .iter()
                .filter(|(name, _)| !["cache_control", "type"].contains(&name.as_str()));
            kept.flat_map(|(_, value)| contents(value)).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    }
}

/// Counts the requests, and checks that each begins with all of the one before.
fn count_with_cached_prefix(model: &Model) -> usize {
    let requests = turns(model);
    // A client may send its first request before its MCP servers have connected.
    for pair in requests.windows(2).skip(1) {
        assert_eq!(
            pair[0]["tools_hash"], pair[1]["tools_hash"],
            "{} {}",
            pair[0]["tools"], pair[1]["tools"]
        );
        let mut instructions = pair.iter().map(|it| contents(&it["instructions"]).pop());
        assert_eq!(instructions.next(), instructions.next());
        let [before, after] = [0, 1].map(|at| contents(&pair[at]["input"]));
        assert_eq!(before, after[..before.len()]);
    }
    requests.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn question_between_machines_with_one_edit_takes_eight_requests() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    let reply = json!({"after": "Which fee", "quote": {"messageId": "(dm-[0-9]+)"}});
    let answering = vec![
        step(CODEX.shell("echo 200"), json!({"after": "Which fee"})),
        step(CODEX.tool("reply", json!({"text": "It is 200."})), json!({"quote": reply["quote"]})),
        json!({"text": "I answered.", "touch": folder.join("answered")}),
    ];
    let asking = vec![
        CLAUDE.tool("send", json!({"to": "billing", "text": "Which fee?"})),
        json!({"text": "I wait.", "expect": "End your turn; the reply wakes you"}),
        step(CLAUDE.shell("echo 200 > fee.txt"), json!({"after": "It is 200"})),
        json!({"text": "Done.", "touch": folder.join("done")}),
    ];
    let billing = open(&clients, CODEX, "billing", answering, &nodes[1], folder).await;
    let shop = open(&clients, CLAUDE, "shop", asking, &nodes[2], folder).await;
    shop.prompt("Ask billing for the fee, and add it.").await;
    for (marker, name) in [("answered", "billing"), ("done", "shop")] {
        wait_for_marker(folder, marker, &[&shop, &billing]).await;
        wait_for_status(&nodes[0], name, "listening").await;
    }
    let count = count_with_cached_prefix(&shop.model) + count_with_cached_prefix(&billing.model);
    eprintln!("a question takes {} requests", count - 2 * GREETING);
    assert!(count - 2 * GREETING <= 8, "{shop}\n{billing}");
}

#[tokio::test(flavor = "multi_thread")]
async fn message_that_asks_nothing_takes_three_requests() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    let noting =
        vec![json!({"text": "Noted.", "after": "I renamed", "touch": folder.join("noted")})];
    let telling = vec![
        CLAUDE.tool("send", json!({"to": "billing", "text": "FYI: I renamed total to amount."})),
        json!({"text": "I told them.", "touch": folder.join("told")}),
    ];
    let billing = open(&clients, CODEX, "billing", noting, &nodes[1], folder).await;
    let shop = open(&clients, CLAUDE, "shop", telling, &nodes[2], folder).await;

    shop.prompt("Tell billing about the new name.").await;
    for (marker, name) in [("noted", "billing"), ("told", "shop")] {
        wait_for_marker(folder, marker, &[&shop, &billing]).await;
        wait_for_status(&nodes[0], name, "listening").await;
    }
    let count = turns(&shop.model).len() + turns(&billing.model).len();
    assert_eq!(count - 2 * GREETING, 3, "{shop}\n{billing}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nexus_adds_at_most_five_kilobytes_to_a_request_of_claude_code() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let node = Node::bootstrap("desk").await;
    let mut requests = Vec::new();
    for name in ["with", "none"] {
        let home = Home::new(folder, name);
        let model = Model::start(folder, name, &json!([{"text": "Hi."}])).await;
        if name == "with" {
            CLAUDE.connect(&node, &home).await;
        }
        // Unlike a terminal, this sends no request before its MCP servers have connected.
        let claude = Running::start(clients.installed_claude(&home, &model));
        let _ended = claude.wait(CLIENT_TIMEOUT).await.success();
        requests.extend(turns(&model).pop());
    }
    assert!(requests[0]["tools"].to_string().contains("n2n-nexus__send"), "{}", requests[0]);
    let [with, without] = [0, 1].map(|at| requests[at]["bytes"].as_u64().unwrap());
    eprintln!("nexus adds {} bytes to {without}", with - without);
    assert!(with - without <= 5_000);
}

pub(super) fn post(program: Program, after: &str, input: Value, then: &str) -> [Value; 2] {
    let mut quote = json!({"meetingId": r"with meetingId \W+(\w{4})\b"});
    let tool = if input["stance"].is_null() { "send_message" } else { "stance" };
    if tool == "stance" {
        quote["messageId"] = r"and messageId (\d+)".into();
    }
    [
        step(program.tool(tool, input), json!({"after": after, "quote": quote})),
        json!({"text": then}),
    ]
}

/// Three members, two drafts, three questions, and two posts of a person.
#[tokio::test(flavor = "multi_thread")]
async fn meeting_of_three_with_two_drafts_takes_thirty_requests() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let say = |text: &str| json!({"message": text});
    let draft = |text: &str| json!({"message": text, "draft": true});
    let mut drafter = [
        post(CLAUDE, "Cursors or pages", say("Cursors."), "I wait."),
        post(CLAUDE, "agent.s draft", say("@critic does anything delete orders?"), "I wait."),
        post(CLAUDE, "Nothing deletes", say("@critic are ids ordered?"), "I wait."),
        post(CLAUDE, "They are ordered", say("@api is there an index?"), "I wait."),
        post(CLAUDE, "There is one", draft("Use cursors."), "I wait."),
        post(CLAUDE, "nightly job", draft("Use cursors, and keep pages."), "I wait."),
    ];
    drafter[5][0]["wait_file"] = json!(folder.join("objected"));
    let object = json!({"stance": "object", "note": "It lacks pages."});
    let mut api = [
        post(CODEX, "Cursors or pages", say("Either."), "I wait."),
        post(CODEX, "is there an index", say("There is one."), "I wait."),
        post(CODEX, "agent.s stance", object, "I wait."),
        post(CODEX, "and keep pages", json!({"stance": "endorse"}), "I wait."),
    ];
    for (name, first) in [("shop", &mut drafter[0][0]), ("api", &mut api[0][0])] {
        first["touch"] = json!(folder.join(format!("{name}-thinks")));
        first["wait_file"] = json!(folder.join("advised"));
    }
    api[2][0]["wait_file"] = json!(folder.join("corrected"));
    api[2][1]["touch"] = json!(folder.join("objected"));
    let critic = json!([
        {"text": "Keep it simple."},
        {"text": "Nothing deletes them.", "after": "delete orders"},
        {"text": "They are ordered.", "after": "ids ordered"},
        {"text": "ENDORSE", "after": "Use cursors", "wait_file": folder.join("corrected")},
        {"text": "ENDORSE", "after": "nightly job"},
        {"text": "ENDORSE"},
    ]);
    let critic = Model::start(folder, "critic", &critic).await;
    let home = Home::new(folder, "critic");
    let setup = Setup { variables: clients.variables(&home, &critic), ..Setup::default() };
    let nodes =
        start_voters([Node::with("desk", setup), Node::new("lap"), Node::new("mini")]).await;
    let project = home.path().join("project").display().to_string();
    let add = ["profile", "add", "critic", "--agent", "claude", "--folder", &project];
    let _added = nodes[0].nexus(&add).await.success();
    let shop = open(&clients, CLAUDE, "shop", drafter.concat(), &nodes[1], folder).await;
    let api = open(&clients, CODEX, "api", api.concat(), &nodes[2], folder).await;

    let start = [
        "meeting",
        "start",
        "Orders",
        "--with=shop,api,critic",
        "-q",
        "Cursors or pages?",
        "--wait",
    ];
    let meeting = Running::start(nodes[0].command(&start));
    let say = async |words: &str, marker: &str| {
        let _posted = nodes[0].nexus(&["meeting", "say", "Orders", words]).await.success();
        std::fs::write(folder.join(marker), "").unwrap();
    };
    for marker in ["shop-thinks", "api-thinks"] {
        wait_for_marker(folder, marker, &[&shop, &api]).await;
    }
    say("Keep the change small.", "advised").await;
    wait::until("the first draft", CLIENT_TIMEOUT, async || {
        let shown = meeting.stderr();
        if shown.contains("Use cursors.") { Ok(()) } else { Err(format!("{shop}\n{api}\n{shown}")) }
    })
    .await;
    say("Wait: the nightly job needs page numbers.", "corrected").await;
    let output = meeting.wait(CLIENT_TIMEOUT).await.success();
    assert_eq!(output.stdout.trim(), "Use cursors, and keep pages.");
    for name in ["shop", "api"] {
        wait_for_status(&nodes[0], name, "listening").await;
    }
    let counts = [&shop.model, &api.model, &critic].map(count_with_cached_prefix);
    let count = counts.iter().sum::<usize>() - 2 * GREETING;
    eprintln!("{output}\nthe meeting takes {count} requests: {counts:?} with the greetings");
    assert!(count <= 30, "{shop}\n{api}");
}
