//! Approvals in a repository that leaves approved tasks on their branches.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex, refused};
use nexus_tests::call::Caller;
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::task_code::{Shop, add, board};
use crate::task_pages::sign_in;

/// Has an agent claim a task, push a file and submit it. Waits for the check.
async fn submit_file(shop: &Shop, id: &str, file: &str) {
    let act = |action: &str| json!({"action": action, "taskId": id, "output": "12 pass"});
    call(&shop.node, &codex("owner"), "board", act("claim")).await;
    shop.push_to(id, file, "an item\n").await;
    call(&shop.node, &codex("owner"), "board", act("hand_in")).await;
    wait::until("the check of the result", TIMEOUT, async || {
        let code = code(shop, id).await;
        if code["check"].is_null() { Err(code) } else { Ok(()) }
    })
    .await;
}

async fn code(shop: &Shop, id: &str) -> Value {
    person_call(&shop.node, "get_task", json!({"taskId": id})).await["board"]["code"].take()
}

/// Starts a node whose task 2 is stacked on task 1. Both are in review.
async fn stack() -> Shop {
    let shop = Shop::landing("branch").await;
    add(&shop.node, json!({"project": "shop"})).await;
    submit_file(&shop, "1", "cart.txt").await;
    add(&shop.node, json!({"project": "shop", "depends_on": ["1"], "stack": true})).await;
    submit_file(&shop, "2", "till.txt").await;
    shop
}

#[tokio::test(flavor = "multi_thread")]
async fn approval_that_merges_nothing_promises_no_merge() {
    let shop = Shop::landing("branch").await;
    add(&shop.node, json!({"project": "shop"})).await;
    submit_file(&shop, "1", "cart.txt").await;
    let anna = sign_in(&shop.node, "anna").await;
    for path in ["/tasks", "/tasks/1", "/tasks/1/review?submission=1"] {
        let page = anna.get(path).await.1;
        assert!(!page.contains("and merge") && !page.contains("for merging"), "{page}");
        assert_eq!(page.contains("stays on the branch"), path != "/tasks", "{page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stacked_branch_is_approved_only_after_its_dependency() {
    let shop = stack().await;
    assert_eq!(code(&shop, "2").await["approve_after"], json!(["1"]));
    let page = sign_in(&shop.node, "anna").await.get("/tasks/2").await.1;
    assert!(page.contains("Approve task 1 first") && !page.contains("value=\"accept\""), "{page}");
    let approve = json!({"action": "accept", "taskId": "2"});
    let pat = Caller::Other("person:pat".to_owned());
    let (_, why) = refused(&shop.node, &pat, "board", approve.clone()).await;
    assert!(why.contains("approve task 1 first"), "{why}");

    board(&shop.node, "accept").await;
    assert_eq!(code(&shop, "2").await["warnings"], Value::Null);
    assert_eq!(person_call(&shop.node, "board", approve).await["task"]["stage"], "done");
}

#[tokio::test(flavor = "multi_thread")]
async fn stacked_branch_warns_of_a_dependency_that_was_cancelled() {
    let shop = stack().await;
    board(&shop.node, "cancel").await;
    let code = code(&shop, "2").await;
    assert!(code["warnings"].to_string().contains("unapproved changes of task 1"), "{code}");
    assert_eq!(code["approve_after"], Value::Null);
}
