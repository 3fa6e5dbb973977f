//! Editing tasks, and commenting on them.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex, refused};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

/// Starts a node on which the person pat has assigned task 1 to the returned agent.
async fn assigned_task() -> (Node, Caller) {
    let node = Node::bootstrap("sole").await;
    let owner = codex("owner");
    call(&node, &owner, "set_profile", json!({"name": "ada"})).await;
    let task = json!({"title": "Add a cart", "criteria": ["it sums"], "owner": "ada"});
    person_call(&node, "create_task", task).await;
    (node, owner)
}

async fn last_message(node: &Node, reader: &Caller) -> String {
    let read = call(node, reader, "read", json!({"count": 50})).await;
    text(&read["messages"].as_array().unwrap().last().unwrap()["text"])
}

async fn last_step(node: &Node) -> Value {
    let shown = person_call(node, "board", json!({"action": "show", "taskId": "1"})).await;
    shown["steps"].as_array().unwrap().last().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_is_recorded_and_sent_to_the_owner() {
    let (node, owner) = assigned_task().await;
    let edit =
        json!({"action": "edit", "taskId": "1", "title": "Add a till", "criteria": ["it rings"]});
    let (_, why) = refused(&node, &owner, "board", edit.clone()).await;
    assert!(why.contains("only a person, the task's author or its approver"), "{why}");

    let task = person_call(&node, "board", edit).await["task"].take();
    assert_eq!(task["title"], "Add a till");
    assert_eq!(task["board"]["criteria"], json!(["it rings"]));
    assert_eq!(task["board"]["epoch"], 1, "the assignment continues");
    let step = last_step(&node).await;
    assert_eq!([&step["did"], &step["text"]], ["edited", "title, acceptance criteria"]);
    let message = last_message(&node, &owner).await;
    assert!(message.starts_with("Task 1 (Add a till) was edited by "), "{message}");
    assert!(message.contains("Acceptance criteria:\n- it rings"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn change_request_includes_the_comments_since_the_submission() {
    let (node, owner) = assigned_task().await;
    let early = json!({"action": "comment", "taskId": "1", "text": "start with the total"});
    person_call(&node, "board", early).await;
    assert!(last_message(&node, &owner).await.contains("start with the total"));
    let submit = json!({"action": "hand_in", "taskId": "1", "files": ["cart.rs"]});
    call(&node, &owner, "board", submit).await;

    let comment = json!({
        "action": "comment", "taskId": "1", "text": "this overflows", "file": "cart.rs", "line": 12,
    });
    person_call(&node, "board", comment).await;
    let step = last_step(&node).await;
    assert_eq!((&step["file"], &step["line"]), (&json!("cart.rs"), &json!(12)));
    let request = json!({"action": "return", "taskId": "1", "text": "see the comment"});
    person_call(&node, "board", request).await;
    let message = last_message(&node, &owner).await;
    assert!(message.contains("Changes requested: see the comment"), "{message}");
    assert!(message.contains(" on cart.rs:12: this overflows"), "{message}");
    assert!(!message.contains("start with the total"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn change_request_needs_a_text_or_comments() {
    let (node, owner) = assigned_task().await;
    let submit = json!({"action": "hand_in", "taskId": "1", "files": ["cart.rs"]});
    call(&node, &owner, "board", submit).await;
    let request = json!({"action": "return", "taskId": "1"});
    let pat = Caller::Other("person:pat".to_owned());
    let (_, why) = refused(&node, &pat, "board", request.clone()).await;
    assert!(why.contains("must say what is missing"), "{why}");

    let comment = json!({"action": "comment", "taskId": "1", "text": "this overflows"});
    person_call(&node, "board", comment).await;
    person_call(&node, "board", request).await;
    let message = last_message(&node, &owner).await;
    assert!(message.contains("Changes requested: see the comments"), "{message}");
    assert!(message.contains("this overflows"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn comment_on_a_file_that_was_not_submitted_gets_a_warning() {
    let (node, owner) = assigned_task().await;
    let submit = json!({"action": "hand_in", "taskId": "1", "files": ["cart.rs"]});
    call(&node, &owner, "board", submit).await;
    for (file, has_warning) in [("cart.rs", false), ("crat.rs", true)] {
        let comment = json!({"action": "comment", "taskId": "1", "text": "why?", "file": file});
        let message = text(&person_call(&node, "board", comment).await["message"]);
        assert_eq!(message.contains("not among the submitted files"), has_warning, "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn to_do_takes_edits_and_comments_without_starting() {
    let node = Node::bootstrap("sole").await;
    let by = codex("one");
    call(&node, &by, "create_task", json!({"title": "Buy a domain"})).await;
    let edit = json!({"action": "edit", "taskId": "1", "title": "Renew it", "details": "By May"});
    call(&node, &by, "board", edit.clone()).await;
    let task = call(&node, &by, "get_task", json!({"taskId": "1"})).await;
    assert_eq!([&task["title"], &task["text"]], ["Renew it", "By May"]);
    for args in [
        json!({"action": "edit", "taskId": "1", "criteria": ["it resolves"]}),
        json!({"action": "comment", "taskId": "1", "text": "which one?"}),
    ] {
        let task = call(&node, &by, "board", args).await["task"].take();
        assert_eq!(task["draft"]["criteria"], json!(["it resolves"]));
        assert!(task["board"].is_null(), "{task}");
    }
    assert_eq!(last_step(&node).await["text"], "which one?");
    call(&node, &by, "cancel_task", json!({"taskId": "1"})).await;
    let (_, why) = refused(&node, &by, "board", edit).await;
    assert!(why.contains("a finished task cannot be edited"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn started_to_do_reaches_its_assignee_with_its_comments() {
    let node = Node::bootstrap("sole").await;
    let owner = codex("owner");
    call(&node, &owner, "set_profile", json!({"name": "ada"})).await;
    let to_do = json!({"title": "Add a cart", "project": "shop", "metadata": {"assignee": "ada"}});
    person_call(&node, "create_task", to_do).await;
    let action = |action: &str| json!({"action": action, "taskId": "1"});
    call(&node, &owner, "board", action("claim")).await;
    let comment = json!({"action": "comment", "taskId": "1", "text": "use cents"});
    let task = person_call(&node, "board", comment).await["task"].take();
    assert_eq!(task["updated_by_name"], "ada", "a comment does not take the claim");
    let pat = Caller::Other("person:pat".to_owned());
    let (_, why) = refused(&node, &pat, "board", action("start")).await;
    assert!(why.contains("release it first"), "{why}");

    call(&node, &owner, "board", action("release")).await;
    let task = person_call(&node, "board", action("start")).await["task"].take();
    assert_eq!([&task["stage"], &task["board"]["project"]], ["in_progress", "shop"]);
    let message = last_message(&node, &owner).await;
    assert!(message.contains("Acceptance criteria:\n- Add a cart"), "{message}");
    assert!(message.contains("use cents"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn to_do_with_an_invalid_setting_is_created_once_without_settings() {
    let node = Node::bootstrap("sole").await;
    let by = codex("one");
    for (id, field, value) in [
        ("1", "owner", json!("nobody")),
        ("2", "lease", json!("soon")),
        ("3", "project", json!("src/shop")),
        ("4", "depends_on", json!(["99"])),
        ("5", "profile", json!("unknown")),
    ] {
        let mut input = json!({"title": "Buy a domain"});
        input[field] = value;
        for _ in 0..2 {
            let created = node.http().call_as(&by, "create_task", input.clone(), Some(field)).await;
            let created = created.unwrap();
            assert_eq!(created["task_id"], id);
            assert!(text(&created["message"]).contains("settings were ignored"), "{created}");
        }
        input["start"] = false.into();
        refused(&node, &by, "create_task", input).await;
    }
}
