//! A command counts as a reading only of the revision that it has printed.

use std::process::Command;

use nexus_tests::command;
use reqwest::Method;

use crate::node::Node;
use crate::task_pages::sign_in;

fn nexus(node: &Node, person: &str, arguments: &[&str]) -> Command {
    let mut nexus = Command::new(command::binary());
    nexus.env_clear().env("NEXUS_ROOT", node.data()).env("HOME", node.data());
    nexus.current_dir(node.data()).args(arguments).args(["--as", person]);
    nexus
}

async fn run(node: &Node, person: &str, arguments: &[&str]) {
    drop(command::run(nexus(node, person, arguments)).await.success());
}

async fn assert_refused(node: &Node, arguments: &[&str], words: &str) {
    let ended = command::run(nexus(node, "ann", arguments)).await;
    assert!(!ended.status.success() && ended.stderr.contains(words), "{ended}");
}

/// Runs a command as ann, with a standard output that takes no data.
#[cfg(target_os = "linux")]
async fn fail_to_print(node: &Node, arguments: &[&str]) {
    let mut shell = Command::new("/bin/sh");
    shell.env_clear().env("NEXUS_ROOT", node.data()).env("HOME", node.data());
    shell.args(["-c", "exec \"$@\" --as ann >/dev/full", "sh"]);
    shell.arg(command::binary()).args(arguments);
    let ended = command::run(shell).await;
    assert!(ended.stderr.contains("cannot write to standard output"), "{ended}");
}

const ADD: [&str; 6] = ["task", "add", "Drop the orders", "-c", "gone", "--high-risk"];
const APPROVE_START: [&str; 3] = ["task", "approve-start", "1"];
const OUTDATED: &str = "newer submission or edit";

#[tokio::test(flavor = "multi_thread")]
async fn show_that_fails_is_no_reading() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &ADD).await;
    run(&node, "ann", &["task", "show", "1"]).await;
    run(&node, "ben", &["task", "edit", "1", "--text", "And the customers."]).await;

    for part in ["--diff", "--resolution", "--plan"] {
        assert_refused(&node, &["task", "show", "1", part], "task 1 has no ").await;
    }
    #[cfg(target_os = "linux")]
    for format in [&[][..], &["--json"], &["--full"]] {
        fail_to_print(&node, &[&["task", "show", "1"][..], format].concat()).await;
    }
    // The Inbox has only the title.
    run(&node, "ann", &["inbox", "--list"]).await;
    assert_refused(&node, &APPROVE_START, OUTDATED).await;

    run(&node, "ann", &["task", "show", "1"]).await;
    run(&node, "ann", &APPROVE_START).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn approval_of_a_start_applies_to_the_row_in_the_inbox() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &ADD).await;
    run(&node, "ann", &["inbox", "--list"]).await;
    run(&node, "ben", &["task", "edit", "1", "--title", "Drop all tables"]).await;
    assert_refused(&node, &APPROVE_START, OUTDATED).await;

    run(&node, "ann", &["inbox", "--list"]).await;
    run(&node, "ann", &["task", "edit", "1", "--max-tokens", "5k"]).await;
    run(&node, "ann", &APPROVE_START).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn document_is_replaced_or_deleted_only_after_it_was_printed() {
    let node = Node::bootstrap("sole").await;
    let file = node.data().join("text.md");
    let write = ["doc", "write", "style", file.to_str().unwrap()];
    std::fs::write(&file, "one").unwrap();
    run(&node, "ben", &write).await;
    run(&node, "ann", &["doc", "show", "style"]).await;
    run(&node, "ben", &["doc", "show", "style"]).await;
    std::fs::write(&file, "two").unwrap();
    run(&node, "ben", &write).await;

    std::fs::write(&file, "three").unwrap();
    #[cfg(target_os = "linux")]
    fail_to_print(&node, &["doc", "show", "style"]).await;
    assert_refused(&node, &write, "have not read").await;
    assert_refused(&node, &["doc", "delete", "style"], "ben changed it").await;

    run(&node, "ann", &["doc", "show", "style"]).await;
    run(&node, "ann", &write).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn own_write_of_a_document_counts_as_reading_only_that_revision() {
    let node = Node::bootstrap("sole").await;
    let file = node.data().join("text.md");
    let write = ["doc", "write", "style", file.to_str().unwrap()];
    for text in ["one", "two"] {
        std::fs::write(&file, text).unwrap();
        run(&node, "ann", &write).await;
    }

    let session = sign_in(&node, "ann").await;
    let editor = session.get("/documents/style?edit=save").await.1;
    let (_, rest) = editor.split_once("name=\"read_at\" value=\"").unwrap();
    let (read_at, _) = rest.split_once('"').unwrap();
    let form = format!("do=save&title=style&before_title=style&read_at={read_at}&text=web");
    session.post("/documents/style", &form).await;
    assert_refused(&node, &write, "have not read").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn to_do_is_not_done_or_cancelled_after_an_edit_that_was_not_read() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &["task", "add", "Buy a domain"]).await;
    run(&node, "ann", &["task", "show", "1"]).await;
    run(&node, "ben", &["task", "edit", "1", "--text", "And a server."]).await;
    for verb in ["done", "submit", "cancel"] {
        assert_refused(&node, &["task", verb, "1"], OUTDATED).await;
    }
    let complete = r#"{"taskId": "1", "status": "completed"}"#;
    assert_refused(&node, &["call", "update_task", complete], OUTDATED).await;
    assert_refused(&node, &["call", "cancel_task", r#"{"taskId": "1"}"#], OUTDATED).await;

    run(&node, "ann", &["task", "show", "1"]).await;
    run(&node, "ann", &["task", "edit", "1", "--title", "Buy both"]).await;
    run(&node, "ann", &["task", "done", "1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancellation_fails_after_an_unread_result_but_not_after_progress() {
    let node = Node::bootstrap("sole").await;
    for id in ["1", "2"] {
        run(&node, "ann", &["task", "add", &format!("Cart {id}"), "-c", "it sums"]).await;
        run(&node, "ann", &["task", "show", id]).await;
        run(&node, "ben", &["task", "claim", id]).await;
    }
    run(&node, "ben", &["task", "comment", "1", "half done"]).await;
    run(&node, "ben", &["call", "update_task", r#"{"taskId": "1", "progress": 0.5}"#]).await;
    run(&node, "ann", &["task", "cancel", "1"]).await;

    run(&node, "ben", &["task", "submit", "2", "--output", "3 passed"]).await;
    assert_refused(&node, &["task", "cancel", "2"], OUTDATED).await;
    run(&node, "ann", &["task", "show", "2"]).await;
    run(&node, "ann", &["task", "cancel", "2"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn page_of_a_task_is_a_reading_only_if_the_person_opens_it() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &ADD).await;
    run(&node, "ann", &["task", "show", "1"]).await;
    run(&node, "ben", &["task", "edit", "1", "--text", "And the customers."]).await;

    let session = sign_in(&node, "ann").await;
    let click = || session.request(Method::GET, "/tasks/1").header("sec-fetch-user", "?1");
    let refresh = session.request(Method::GET, "/tasks/1");
    for request in [refresh, click().header("sec-purpose", "prefetch")] {
        assert!(request.send().await.unwrap().status().is_success());
        assert_refused(&node, &APPROVE_START, OUTDATED).await;
    }

    assert!(click().send().await.unwrap().status().is_success());
    run(&node, "ann", &APPROVE_START).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn epoch_replaces_the_reading_only_for_a_submission() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &["task", "add", "Cart", "-c", "it sums"]).await;
    run(&node, "ben", &["task", "claim", "1"]).await;
    run(&node, "ben", &["task", "show", "1"]).await;
    run(&node, "ann", &["task", "edit", "1", "--text", "In cents."]).await;
    let submit = r#"{"action": "hand_in", "taskId": "1", "epoch": 1, "output": "3 passed"}"#;
    run(&node, "ben", &["call", "board", submit]).await;

    run(&node, "ann", &["task", "show", "1"]).await;
    run(&node, "cal", &["task", "edit", "1", "--text", "In euros."]).await;
    let call = |action: &str| {
        format!(r#"{{"action": "{action}", "taskId": "1", "epoch": 1, "text": "I have read it"}}"#)
    };
    for action in ["accept", "return", "cancel"] {
        assert_refused(&node, &["call", "board", &call(action)], OUTDATED).await;
    }

    run(&node, "ann", &["task", "show", "1"]).await;
    run(&node, "ann", &["call", "board", &call("accept")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn approval_of_a_result_applies_to_the_row_in_the_inbox() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &ADD).await;
    run(&node, "ann", &APPROVE_START).await;
    run(&node, "ben", &["task", "claim", "1"]).await;
    run(&node, "ben", &["task", "submit", "1", "--output", "3 passed"]).await;
    run(&node, "ann", &["inbox", "--list"]).await;
    run(&node, "cal", &["task", "request-changes", "1", "test more"]).await;
    run(&node, "ben", &["task", "submit", "1", "--output", "1 failed"]).await;
    for verb in ["approve", "request-changes"] {
        assert_refused(&node, &["task", verb, "1", "as listed"], OUTDATED).await;
    }

    run(&node, "ann", &["inbox", "--list"]).await;
    run(&node, "ann", &["task", "approve", "1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn creator_cannot_replace_a_text_that_another_person_wrote() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &ADD).await;
    run(&node, "ann", &["task", "add", "Buy a domain"]).await;
    for id in ["1", "2"] {
        for text in ["First.", "Second."] {
            run(&node, "ann", &["task", "edit", id, "--text", text]).await;
        }
        run(&node, "ben", &["task", "edit", id, "--text", "From ben."]).await;
        let edit = ["task", "edit", id, "--text", "Third."];
        assert_refused(&node, &edit, OUTDATED).await;
        let update = format!(r#"{{"taskId": "{id}", "text": "Third."}}"#);
        assert_refused(&node, &["call", "update_task", &update], OUTDATED).await;

        run(&node, "ann", &["task", "show", id]).await;
        run(&node, "ann", &edit).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_id_among_several_changes_no_task() {
    let node = Node::bootstrap("sole").await;
    run(&node, "ann", &ADD).await;
    run(&node, "ann", &["task", "add", "Buy a domain"]).await;
    for (verb, id) in [("approve-start", "1"), ("approve", "1"), ("done", "2"), ("cancel", "2")] {
        assert_refused(&node, &["task", verb, id, "42"], "no task was changed").await;
    }

    for (id, stage) in [("1", "pending_approval"), ("2", "ready")] {
        let show = nexus(&node, "ann", &["task", "show", id, "--json"]);
        assert_eq!(command::run(show).await.success().json()["task"]["stage"], stage);
    }
}
