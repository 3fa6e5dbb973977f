//! Workers, which start agents for tasks. The agent is a script; `clients/agents/board.rs` uses the
//! real ones.

use std::path::{Path, PathBuf};

use nexus_tests::agent::{Home, repository};
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::json;

use crate::team::{Agent, anna, assert_has, wait_for_stage};

/// Makes the node a worker whose results stay on their branches.
async fn add(node: &Node, shop: &Path) {
    // The agent waits for a file outside its workspace.
    let options = ["--land", "branch", "--check", "", "--sandbox=false"];
    anna(node, &[&["repo", "add", shop.to_str().unwrap()][..], &options].concat()).await;
}

/// Waits until an agent is at work on a task, and returns its run.
async fn wait_for_run(node: &Node, task: &str) -> String {
    wait::until("a run", TIMEOUT, async || {
        let run = node.http().get("/api/coding").await.unwrap()["runs"][0].clone();
        let is_it =
            run["status"] == "running" && text(&run["text"]).starts_with(&format!("Task {task}:"));
        let has_begun = is_it && Path::new(&text(&run["workspace"])).join("done.txt").exists();
        if has_begun { Ok(text(&run["id"])) } else { Err(run) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_respects_its_agent_limit_and_resumes_after_restart() {
    let home = Home::new();
    let shop = home.path().join("shop");
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    repository(&shop).await;
    add(&node, &shop).await;
    let unasked = json!({"title": "Of an agent", "criteria": ["x"]});
    Agent(&node, "one").call("create_task", unasked).await;
    for title in ["Stopped", "Cancelled", "Finished"] {
        anna(&node, &["task", "add", title, "-c", "it shuts"]).await;
    }
    let run = wait_for_run(&node, "2").await;
    wait_for_stage(&node, "3", "ready").await;
    anna(&node, &["runs", "stop", &run]).await;
    wait_for_stage(&node, "2", "escalated").await;
    wait_for_run(&node, "3").await;
    anna(&node, &["task", "cancel", "3", "nobody needs it"]).await;
    wait_for_run(&node, "4").await;
    node.terminate().await;
    std::fs::write(home.resume_file(), "").unwrap();
    node.start(&[]).await;
    let shown = wait_for_stage(&node, "4", "review").await;
    assert_eq!(shown["task"]["board"]["epoch"], 1);
    assert_has(&text(&shown["evidence"]["diff"]), "+Task 4\n");
    anna(&node, &["task", "accept", "4"]).await;
    wait_for_stage(&node, "4", "done").await;
    assert!(!shop.join("done.txt").exists());
    // A task that an agent created starts only after a person confirms it.
    wait_for_stage(&node, "1", "ready").await;
    anna(&node, &["task", "approve-start", "1"]).await;
    wait_for_stage(&node, "1", "review").await;
    let audit = node.http().get("/api/coding/audit").await.unwrap();
    let sent = audit["entries"].as_array().unwrap().iter().find(|it| it["action"] == "send");
    assert!(text(&sent.unwrap()["by"]).ends_with(":one"), "{audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn token_limits_apply_per_task_and_per_day() {
    let home = Home::new();
    let shop = home.path().join("shop");
    repository(&shop).await;
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    add(&node, &shop).await;
    anna(&node, &["task", "add", "Costly", "-c", "it shuts", "--max-tokens", "50"]).await;
    assert_has(&wait_for_stage(&node, "1", "escalated").await.to_string(), "tokens");
    wait::until("its agent stopped", TIMEOUT, async || {
        let view = node.http().get("/api/coding").await.unwrap();
        (view["runs"][0]["status"] == "stopped").then_some(()).ok_or(view)
    })
    .await;

    assert_has(&anna(&node, &["machine", "limit", "100"]).await, "used up");
    assert_has(
        &anna(&node, &["task", "add", "Later", "-c", "it shuts"]).await,
        "limit is reached \
         on desk",
    );
    wait_for_stage(&node, "2", "ready").await;
    anna(&node, &["machine", "limit", "101"]).await;
    wait_for_run(&node, "2").await;
}

/// Starts a node that has added the repository `shop`, with an agent that does not wait.
async fn worker(home: &Home) -> (Node, PathBuf) {
    let shop = home.path().join("shop");
    repository(&shop).await;
    std::fs::write(home.resume_file(), "").unwrap();
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    add(&node, &shop).await;
    (node, shop)
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_limit_pauses_the_worker_and_counts_as_no_failure() {
    let home = Home::new();
    let (node, shop) = worker(&home).await;
    home.reach_limit(3_600);
    anna(&node, &["task", "add", "Limited", "-c", "it shuts"]).await;
    wait::until("a pause", TIMEOUT, async || {
        let list = anna(&node, &["machine", "workers"]).await;
        list.contains("desk has paused claude until").then_some(()).ok_or(list)
    })
    .await;
    wait_for_stage(&node, "1", "ready").await;

    // Adding the repository again ends the first pause. The second ends by itself, and two failures
    // would escalate.
    home.reach_limit(6);
    add(&node, &shop).await;
    let shown = wait_for_stage(&node, "1", "review").await;
    assert_eq!(shown["task"]["board"]["epoch"], 3);
    assert_has(&text(&shown["evidence"]["diff"]), "+Task 1\n+Task 1\n+Task 1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_without_a_project_starts_from_the_commit_of_its_dependency() {
    let home = Home::new();
    let (node, _) = worker(&home).await;
    anna(&node, &["task", "add", "First", "-c", "it shuts", "--project", "shop"]).await;
    anna(&node, &["task", "add", "Second", "-c", "it shuts", "--after", "1"]).await;
    let shown = wait_for_stage(&node, "1", "review").await;
    let commit = text(&shown["task"]["board"]["code"]["commit"]);
    anna(&node, &["task", "approve", "1"]).await;
    let shown = wait_for_stage(&node, "2", "review").await;
    assert_has(&text(&shown["evidence"]["diff"]), " Task 1\n+Task 2\n");
    assert_eq!(shown["task"]["board"]["code"]["base"], commit);
}

#[tokio::test(flavor = "multi_thread")]
async fn task_offer_is_refused_and_names_its_replacement() {
    let home = Home::new();
    let (node, shop) = worker(&home).await;
    let refused = node.nexus(&["task", "offer"]).await;
    assert_eq!(refused.code(), 2, "{refused}");
    assert_has(&refused.stderr, "`nexus repo add --land branch`");

    let offer = json!({"folder": shop, "agent": "codex", "most": 1});
    let request = json!({"by": "person:anna", "offer": offer});
    assert_has(
        &node.http().post("/api/workshops", &request).await.unwrap_err().to_string(),
        "offer",
    );
}
