//! Tasks with and without criteria, through the same tool, commands and pages.

use nexus_tests::process::text;
use nexus_tests::web::Session;
use serde_json::{Value, json};

use crate::team::{Agent, anna, assert_has, desk};

fn action(action: &str, task: &str) -> Value {
    json!({"action": action, "taskId": task})
}

#[tokio::test(flavor = "multi_thread")]
async fn assigning_a_task_without_criteria_keeps_its_metadata() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    one.call("create_task", json!({"metadata": {"target": "issue 7"}})).await;
    one.call("board", action("claim", "1")).await;
    assert_has(&anna(&node, &["task", "assign", "1", "anna"]).await, "Task 1 is ready for anna.");
    assert_has(&anna(&node, &["inbox"]).await, "issue 7 (task 1, to-do)");
    let stale = one.try_call("board", action("assign", "1")).await.unwrap_err();
    assert_has(&stale, "newer submission or edit");
    one.call("get_task", json!({"taskId": "1"})).await;
    let unassigned = one.call("board", action("assign", "1")).await;
    assert_eq!(unassigned["task"]["metadata"], json!({"target": "issue 7"}));
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_and_pages_treat_both_kinds_of_task_alike() {
    let node = desk().await;
    anna(&node, &["task", "add", "Buy a domain"]).await;
    anna(&node, &["task", "add", "Add a cart", "--criterion", "it works"]).await;
    assert_has(&node.nexus(&["task", "add", "Later", "--after", "2"]).await.stderr, "--criterion");
    let link: Value = anna(&node, &["open", "--json"]).await.parse().unwrap();
    let session = Session::sign_in(&text(&link["url"])).await;
    for (id, title) in [("1", "Buy a domain"), ("2", "Add a cart")] {
        assert_has(&anna(&node, &["task"]).await, title);
        assert_has(&session.get("/tasks").await.1, title);
        assert_has(&session.get(&format!("/tasks/{id}")).await.1, "value=\"claim\"");
        assert_has(&anna(&node, &["task", "claim", id]).await, "is in progress with anna");
        assert_has(&anna(&node, &["task", "show", id]).await, "submit, release");
        anna(&node, &["task", "done", id, "--output", "3 passed"]).await;
        assert_has(
            &node.nexus(&["task", "approve", id, "--as", "bob"]).await.success().stdout,
            "is done",
        );
        assert_has(&anna(&node, &["task", "show", id]).await, "3 passed");
        assert_has(&anna(&node, &["task", "show", id, "--full"]).await, "3 passed");
        anna(&node, &["task", "reopen", id, "it broke"]).await;
        assert_has(&anna(&node, &["task", "cancel", id]).await, "is cancelled");
        assert_has(&anna(&node, &["task", "list", "--all"]).await, title);
    }
    assert_has(&anna(&node, &["task", "reopen", "1"]).await, "is ready");
    let refused = node.nexus(&["task", "reopen", "2", "--as", "anna"]).await;
    assert_has(&refused.stderr, "add a new task with `nexus task add");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_agents_need_a_reason_to_cancel_a_task_with_criteria() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    one.call("create_task", json!({"title": "Add a cart", "criteria": ["it works"]})).await;
    assert_has(
        &one.try_call("board", action("cancel", "1")).await.unwrap_err(),
        "must give a reason",
    );
    anna(&node, &["task", "cancel", "1", "typo"]).await;
    assert_has(&anna(&node, &["task", "show", "1"]).await, "reason given: typo");
}
