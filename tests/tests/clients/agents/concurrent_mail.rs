//! Two Claude Code conversations in one folder message each other concurrently. Each keeps its
//! identity, name and read cursor.

use nexus_tests::command;
use nexus_tests::process::{Node, Setup, text};
use nexus_tests::scripted::{Home, Model};
use serde_json::{Value, json};

use crate::agents::terminal_client::{Program, TerminalClient, step, wait_for_marker};
use crate::agents::{clients, wait_for_status};

/// The number of messages that each sends.
const MESSAGES: usize = 100;
/// The number of messages per batch. The model reads between batches.
const AT_ONCE: usize = 10;

/// Returns the message of a conversation with that number.
fn message(from: &str, number: usize) -> String {
    format!("{from} {number:03}")
}

/// Sends all messages, and reads whenever nexus says that there is something.
fn steps(own: &str, other: &str, folder: &std::path::Path) -> Value {
    let of = Program::Claude;
    let file = |name: &str| json!(folder.join(format!("{own}-{name}")));
    // With a higher count, the last message could be read before the step that waits for it.
    let read = || of.tool("read", json!({"count": AT_ONCE}));
    let mut steps = vec![
        of.tool("set_profile", json!({"name": own})),
        step(json!({"text": "ready"}), json!({"touch": file("named")})),
    ];
    let numbers: Vec<usize> = (1..=MESSAGES).collect();
    for numbers in numbers.chunks(AT_ONCE) {
        let send =
            |number: &usize| of.tool("send", json!({"to": other, "text": message(own, *number)}));
        let calls: Vec<Value> = numbers.iter().map(send).collect();
        // Only the first waits for the user's word: the others follow in the same turn.
        let after = if numbers[0] == 1 { "write to the other one" } else { "" };
        steps.extend([json!({"calls": calls, "after": after}), read()]);
    }
    let news = r"\[nexus\]|remaining[^0-9]+[1-9]";
    let last = message(other, MESSAGES);
    steps.push(step(read(), json!({"after": news, "until": last})));
    steps.push(json!({"text": "that was all", "touch": file("done")}));
    json!(steps)
}

/// Returns what the model was given to read: the sender's name, and the text.
fn read(model: &Model) -> Vec<(String, String)> {
    let mut requests = model.requests();
    requests.retain(|request| request["tools"].as_array().is_some_and(|tools| !tools.is_empty()));
    let mut found = Vec::new();
    for pair in requests.windows(2) {
        let tool = pair[0]["answer"]["tool"].as_str().unwrap_or_default();
        if tool.ends_with("__read") {
            let result = text(&pair[1]["result"]);
            let read: Value = serde_json::from_str(&result).unwrap_or_else(|_| panic!("{result}"));
            let messages = read["messages"].as_array().unwrap().iter();
            found.extend(messages.map(|it| (text(&it["from"]["name"]), text(&it["text"]))));
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn two_agents_in_one_folder_get_messages_once_and_in_order() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    // With loop protection, the last messages would not wake the agent that finishes first.
    let mut setup = Setup::default();
    setup.settings["maxAutoTurns"] = json!(0);
    let mut node = Node::with("desk", setup);
    node.start(&[]).await;
    let home = Home::new(folder, "home");
    let mut terminals = Vec::new();
    for (own, other) in [("left", "right"), ("right", "left")] {
        let model = Model::start(folder, own, &steps(own, other, folder)).await;
        let command = Program::Claude.command(&clients, &home, &model);
        if terminals.is_empty() {
            Program::Claude.connect(&node, &home).await;
        }
        let client = TerminalClient::start(Program::Claude, own, model, &command).await;
        client.prompt("hello").await;
        wait_for_marker(folder, &format!("{own}-named"), &[&client]).await;
        terminals.push(client);
    }
    let [left, right] = terminals.as_slice() else { panic!("two were started") };
    let ids = [
        wait_for_status(&node, "left", "listening").await,
        wait_for_status(&node, "right", "listening").await,
    ];
    assert_ne!(ids[0]["id"], ids[1]["id"]);
    let line = "write to the other one";
    tokio::join!(left.prompt(line), right.prompt(line));
    for (client, own, other) in [(left, "left", "right"), (right, "right", "left")] {
        wait_for_marker(folder, &format!("{own}-done"), &[client]).await;
        let sent = (1..=MESSAGES).map(|number| (other.to_owned(), message(other, number)));
        assert_eq!(read(&client.model), sent.collect::<Vec<_>>(), "{own}");
    }
}
