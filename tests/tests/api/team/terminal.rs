//! Output on a narrow terminal.

use std::process::Command;

use nexus_tests::process::Node;
use nexus_tests::terminal::Terminal;
use nexus_tests::{command, skip};
use serde_json::json;

use crate::team::{Agent, anna, assert_has, desk};

/// Runs a command as anna in a terminal of 50 columns, and returns the screen.
async fn screen(node: &Node, arguments: &str) -> String {
    let script = format!("\"$0\" {arguments} --as anna; echo ended; read -r line");
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &script]).arg(command::binary());
    shell.env("NEXUS_ROOT", node.data()).env("HOME", node.data()).env("COLUMNS", "50");
    let terminal = Terminal::start(&shell);
    terminal.shows("ended").await;
    terminal.screen()
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_have_short_times_on_a_terminal_and_full_ones_in_a_pipe() {
    if let Some(why) = Terminal::missing() {
        return skip("tables on a terminal", why);
    }
    let node = desk().await;
    Agent::start(&node, "one").await;
    anna(&node, &["send", "one", "hello"]).await;
    let (shown, piped) = (screen(&node, "receipts").await, anna(&node, &["receipts"]).await);
    assert!(shown.contains("just now") || shown.contains("min ago"), "{shown}");
    assert_eq!(piped.matches(':').count(), 2, "{piped}");
    anna(&node, &["remind", "in", "2h", "tea"]).await;
    let shown = screen(&node, "remind").await;
    assert_has(&shown, "tea");
    assert!(shown.matches(':').count() < 2 && !shown.contains('…'), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_are_wrapped_on_a_terminal() {
    if let Some(why) = Terminal::missing() {
        return skip("errors on a terminal", why);
    }
    let node = desk().await;
    let shown = screen(&node, "room close backend").await;
    assert_has(
        &shown,
        "error: room \"backend\" does not exist or is already\n  closed (not_found)\n",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn one_pass_empties_the_inbox() {
    if let Some(why) = Terminal::missing() {
        return skip("the Inbox in a terminal", why);
    }
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    anna(&node, &["task", "add", "Add a cart", "-c", "it sums", "--assignee", "one"]).await;
    let result =
        json!({"action": "hand_in", "taskId": "1", "text": "ok", "output": "12 tests pass"});
    one.call("board", result).await;
    anna(&node, &["task", "add", "Drop the orders", "-c", "gone", "--high-risk"]).await;
    anna(&node, &["task", "add", "Buy a domain", "--assignee", "anna"]).await;
    one.call("send", json!({"to": "anna", "text": "Which port?"})).await;
    one.join(false).await;
    anna(&node, &["room", "join", "dev"]).await;
    let vote =
        json!({"action": "open", "room": "dev", "question": "Which?", "options": ["a", "b"]});
    one.call("decide", vote).await;

    let terminal = Terminal::start_and_stay(&node.command(&["inbox", "--as", "anna"]));
    terminal.answer("Reply, or press Enter", "8080").await;
    terminal.answer("[y] start", "x").await;
    terminal.answer("Cancel task 2?", "y").await;
    terminal.shows("12 tests pass").await;
    terminal.answer("[y] approve", "y").await;
    terminal.answer("[2] b", "2").await;
    terminal.answer("[d] done", "d").await;
    terminal.shows("exit code 0").await;
    assert_has(&one.messages().await.concat(), "8080");
    assert!(!anna(&node, &["inbox"]).await.contains("Waiting for you"));
    assert_has(&anna(&node, &["task", "1"]).await, "Task 1 is done");
}
