//! Output on a narrow terminal.

use std::process::Command;

use nexus_tests::approval::Dialog;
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
    let shown = screen(&node, "receipts").await;
    let piped = anna(&node, &["receipts"]).await;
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
    assert!(!terminal.screen().contains("more has arrived"), "{}", terminal.screen());
    assert_has(&one.messages().await.concat(), "8080");
    // The answers may have caused notifications, which count until they are read.
    anna(&node, &["inbox"]).await;
    assert!(!anna(&node, &["inbox"]).await.contains("Waiting for you"));
    assert_has(&anna(&node, &["task", "1"]).await, "Task 1 is done");
}

#[tokio::test(flavor = "multi_thread")]
async fn pass_mentions_items_that_arrived_meanwhile() {
    if let Some(why) = Terminal::missing() {
        return skip("the Inbox in a terminal", why);
    }
    let node = desk().await;
    anna(&node, &["task", "add", "Buy a domain", "--assignee", "anna"]).await;
    let terminal = Terminal::start_and_stay(&node.command(&["inbox", "--as", "anna"]));
    terminal.shows("[d] done").await;
    anna(&node, &["task", "add", "Drop the orders", "-c", "gone", "--high-risk"]).await;
    terminal.answer("[d] done", "d").await;
    terminal.shows("more has arrived meanwhile: run `nexus inbox` again").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pasted_lines_are_one_reply() {
    if let Some(why) = Terminal::missing() {
        return skip("the Inbox in a terminal", why);
    }
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    anna(&node, &["send", "one", "Any questions?"]).await;
    for question in ["Which port?", "Which host?"] {
        one.call("send", json!({"to": "anna", "text": question})).await;
    }
    let terminal = Terminal::start_and_stay(&node.command(&["inbox", "--as", "anna"]));
    terminal.shows("Which port?\nReply, or press Enter").await;
    // As in most pastes, the last line has no line break.
    terminal.press(&["-l", "8080\nor 8081\nor 8082"]);
    terminal.answer("or 8082", "").await;
    terminal.shows("Which host?\nReply, or press Enter").await;
    terminal.answer("Reply, or press Enter", "").await;
    terminal.shows("exit code 0").await;
    let screen = terminal.screen();
    assert_eq!(screen.matches("Sent to").count(), 1, "{screen}");
    let received = one.messages().await.concat();
    for line in ["8080", "or 8081", "or 8082"] {
        assert_has(&received, line);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn task_that_is_edited_during_the_question_is_shown_again() {
    if let Some(why) = Terminal::missing() {
        return skip("the Inbox in a terminal", why);
    }
    let node = desk().await;
    anna(&node, &["task", "add", "Drop the orders", "-c", "gone", "--high-risk"]).await;
    let terminal = Terminal::start_and_stay(&node.command(&["inbox", "--as", "anna"]));
    terminal.shows("[y] start").await;
    anna(&node, &["task", "edit", "1", "--text", "And the customers."]).await;
    terminal.answer("[y] start", "y").await;
    terminal.shows("task 1 was edited").await;
    terminal.shows("And the customers.").await;
    terminal.answer("[y] start", "").await;
    terminal.shows("exit code 0").await;
    assert_has(&anna(&node, &["inbox"]).await, "(task 1, needs approval)");
}

/// Runs `nexus inbox` as anna. Each step is a text to wait for, the question after it, and the
/// answer.
async fn pass(node: &Node, steps: &[[&str; 3]]) {
    let terminal = Terminal::start_and_stay(&node.command(&["inbox", "--as", "anna"]));
    for [shown, question, answer] in steps {
        terminal.shows(shown).await;
        terminal.answer(question, answer).await;
    }
    terminal.shows("exit code 0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pass_answers_approvals_and_drafts() {
    if let Some(why) = Terminal::missing() {
        return skip("the Inbox in a terminal", why);
    }
    let node = desk().await;
    let ben = async |words: &[&str]| {
        node.nexus(&[&["meeting"], words, &["--as", "ben"]].concat()).await.success().stdout
    };
    anna(&node, &["meeting", "start", "Release"]).await;
    ben(&["join", "release"]).await;
    ben(&["say", "release", "--draft", "On Friday."]).await;
    let mut dialogs = Vec::new();
    for (id, command) in [("a1", "make one"), ("a2", "make two"), ("a3", "make three")] {
        let dialog = Dialog::open(&node, id, &format!("session-{id}"), command);
        dialog.wait_until_listed(&node).await;
        dialogs.push(dialog);
    }

    let first = [
        ["make one", "[y] allow", "y"],
        ["make two", "[n] deny", "n"],
        ["make three", "[y] allow", ""],
        ["On Friday.", "[y] endorse", ""],
    ];
    pass(&node, &first).await;
    assert_eq!(dialogs[0].decision().await["behavior"], "allow");
    assert_eq!(dialogs[1].decision().await["behavior"], "deny");

    // Enter has left the other two for later.
    let second = [
        ["make three", "[y] allow", "yes"],
        ["On Friday.", "[n] object", "n"],
        ["On Friday.", "Why do you object?", "too soon"],
    ];
    pass(&node, &second).await;
    assert_eq!(dialogs[2].decision().await["behavior"], "allow");
    assert_has(&ben(&["show", "release"]).await, "Objection from anna: too soon");

    ben(&["say", "release", "--draft", "On Monday."]).await;
    pass(&node, &[["On Monday.", "[y] endorse", "y"]]).await;
    assert_has(&ben(&["show", "release"]).await, "On Monday.\nEndorsed by anna.");
    // The answers may have caused notifications, which count until they are read.
    anna(&node, &["inbox"]).await;
    assert!(!anna(&node, &["inbox"]).await.contains("Waiting for you"));
}

#[tokio::test(flavor = "multi_thread")]
async fn review_pages_the_diff_folds_a_lock_file_and_lists_the_files_last() {
    if let Some(why) = Terminal::missing() {
        return skip("a review in a terminal", why);
    }
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    anna(&node, &["task", "add", "Set the VAT", "-c", "it is 19", "--assignee", "one"]).await;
    let file = |name: &str, lines: String| {
        format!("diff --git a/{name} b/{name}\n--- a/{name}\n+++ b/{name}\n@@ -1 +1 @@\n{lines}")
    };
    let source = file("vat.py", format!("-VAT = 0\n+VAT = 19\u{1b}[2J\n{}", " pass\n".repeat(60)));
    let diff = source + &file("uv.lock", "+pinned\n".repeat(3_000));
    one.call("board", json!({"action": "hand_in", "taskId": "1", "text": "ok", "diff": diff}))
        .await;

    let paged = node.data().join("paged");
    let mut wait = node.command(&["task", "wait", "1", "--as", "anna"]);
    wait.env("GIT_PAGER", format!("cat > {}", paged.display()));
    let terminal = Terminal::start_and_stay(&wait);
    terminal.shows("[y] approve").await;
    assert_has(&terminal.screen(), "+1 -1     vat.py\n  +3000 -0  uv.lock (generated, not shown)");
    let paged = std::fs::read_to_string(paged).unwrap();
    assert_has(&paged, "\u{1b}[31m-VAT = 0\u{1b}[0m\n\u{1b}[32m+VAT = 19");
    assert!(!paged.contains("pinned") && !paged.contains("\u{1b}[2J"), "{paged}");

    // Nobody may be asked to approve a diff that a broken pager has swallowed.
    wait.env("GIT_PAGER", "no-such-pager");
    Terminal::start_and_stay(&wait).shows("(generated, and folded").await;
}
