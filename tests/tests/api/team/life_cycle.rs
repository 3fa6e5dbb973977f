//! Tasks with and without criteria, through the same tool, commands and pages.

use futures::future::join_all;
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use nexus_tests::web::Session;
use serde_json::{Value, json};

use crate::team::{Agent, anna, assert_has, desk};

fn action(action: &str, task: &str) -> Value {
    json!({"action": action, "taskId": task})
}

#[tokio::test(flavor = "multi_thread")]
async fn board_moves_a_task_without_criteria_through_its_stages() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    let created = one.call("create_task", json!({"title": "Buy a domain"})).await;
    assert_eq!(created["task"]["actions"], json!(["claim", "hand_in", "assign", "cancel"]));
    for (name, stage, status) in [
        ("claim", "in_progress", "running"),
        ("renew", "in_progress", "running"),
        ("release", "ready", "pending"),
        ("hand_in", "done", "completed"),
        ("accept", "done", "completed"),
        ("reopen", "ready", "pending"),
        ("cancel", "cancelled", "cancelled"),
        ("reopen", "ready", "pending"),
    ] {
        let task = one.call("board", action(name, "1")).await["task"].take();
        assert_eq!((&task["stage"], &task["status"]), (&json!(stage), &json!(status)), "{name}");
        assert_eq!(one.call("get_task", json!({"taskId": "1"})).await, task, "{name}");
    }
    one.call("update_task", json!({"taskId": "1", "status": "failed"})).await;
    let failed = one.call("board", action("show", "1")).await["task"].take();
    assert_eq!((&failed["stage"], &failed["actions"]), (&json!("failed"), &json!(["reopen"])));
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_explain_what_a_task_without_criteria_allows() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    let before = one.call("create_task", json!({"title": "Buy a domain"})).await["task"].take();
    let long = json!({"action": "hand_in", "taskId": "1", "output": "x".repeat(2_049)});
    for (args, reason) in [
        (action("release", "1"), "this needs a task that is in progress"),
        (action("reopen", "1"), "task 1 is ready"),
        (action("accept", "1"), "it needs no review"),
        (action("depend", "1"), "it cannot depend on other tasks"),
        (long, "stores at most 2048"),
    ] {
        assert_has(&one.try_call("board", args).await.unwrap_err(), reason);
    }
    let dependent = json!({"title": "Use it", "criteria": ["it resolves"], "depends_on": ["1"]});
    let refusal = one.try_call("create_task", dependent).await.unwrap_err();
    assert_has(&refusal, "task 1 has no acceptance criteria");
    assert_eq!(one.call("get_task", json!({"taskId": "1"})).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_claims_of_a_task_without_criteria_have_one_winner() {
    let node = desk().await;
    let agents = join_all(["one", "two", "three"].map(|name| Agent::start(&node, name))).await;
    for _ in 0..10 {
        let id = text(&agents[0].call("create_task", json!({})).await["task_id"]);
        let claims = agents.iter().map(|agent| agent.try_call("board", action("claim", &id)));
        let claims = join_all(claims).await;
        let won: Vec<_> = claims.iter().flatten().collect();
        let [winner] = won.as_slice() else { panic!("{claims:?}") };
        let name = text(&winner["task"]["updated_by_name"]);
        for refusal in claims.iter().filter_map(|claim| claim.as_ref().err()) {
            assert_has(refusal, &format!("is in progress, last changed by {name};"));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_action_on_a_task_without_criteria_has_one_effect() {
    let node = desk().await;
    Agent::start(&node, "one").await.call("create_task", json!({})).await;
    let by = Caller::Codex("one".into());
    for name in ["claim", "hand_in", "reopen"] {
        let call = || node.http().call_as(&by, "board", action(name, "1"), Some(name));
        let first = call().await.unwrap();
        assert_eq!(call().await.unwrap(), first, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn assigning_a_task_without_criteria_keeps_its_metadata() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    one.call("create_task", json!({"metadata": {"target": "issue 7"}})).await;
    one.call("board", action("claim", "1")).await;
    assert_has(&anna(&node, &["task", "assign", "1", "anna"]).await, "Task 1 is ready for anna.");
    assert_has(&anna(&node, &["inbox"]).await, "Task 1 (ready): issue 7");
    let unassigned = one.call("board", action("assign", "1")).await;
    assert_eq!(unassigned["task"]["metadata"], json!({"target": "issue 7"}));
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_and_pages_treat_both_kinds_of_task_alike() {
    let node = desk().await;
    anna(&node, &["task", "add", "Buy a domain"]).await;
    anna(&node, &["task", "add", "Add a cart", "--accept", "it works"]).await;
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
        anna(&node, &["task", "reopen", id, "it broke"]).await;
        assert_has(&anna(&node, &["task", "cancel", id]).await, "is cancelled");
        assert_has(&anna(&node, &["task", "list", "--all"]).await, title);
    }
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

#[tokio::test(flavor = "multi_thread")]
async fn tasks_without_criteria_do_not_push_others_off_the_list() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    for _ in 0..51 {
        one.call("create_task", json!({})).await;
    }
    one.call("create_task", json!({"title": "Add a cart", "criteria": ["it works"]})).await;
    let list = one.call("board", json!({"action": "list"})).await;
    let ids: Vec<_> = list["tasks"].as_array().unwrap().iter().map(|it| text(&it["id"])).collect();
    assert_eq!(ids, (2..=52).map(|id: u32| id.to_string()).collect::<Vec<_>>());
    assert_eq!(list["more_in"], json!(["ready"]));
}
