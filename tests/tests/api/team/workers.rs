//! Workers, which start agents for tasks. The agent is a script; `clients/agents/board.rs` uses the
//! real ones.

use nexus_tests::agent::{Home, git, repository};
use nexus_tests::process::{Node, TIMEOUT, text, wait_upgraded};
use nexus_tests::wait;
use serde_json::json;

use crate::team::{Agent, anna, assert_has, wait_for_stage};

/// Waits until an agent is at work on a task, and returns its run.
async fn wait_for_run(node: &Node, task: &str) -> String {
    wait::until("a run", TIMEOUT, async || {
        let run = node.http().get("/api/coding").await.unwrap()["runs"][0].clone();
        let is_it =
            run["status"] == "running" && text(&run["text"]).starts_with(&format!("Task {task}:"));
        let has_begun =
            is_it && std::path::Path::new(&text(&run["workspace"])).join("done.txt").exists();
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
    wait_upgraded(&node).await;
    let offer = ["task", "offer", shop.to_str().unwrap()];
    assert_has(&node.nexus(&offer).await.stderr, "is not in a git repository");
    repository(&shop).await;
    let cursor = node.nexus(&[&offer[..], &["--agent", "cursor"]].concat()).await;
    assert_has(&cursor.stderr, "cannot be restricted to a task's worktree");
    let offered = node.nexus(&[&offer[..], &["--as", "anna"]].concat()).await.success();
    assert_has(&offered.stderr, "run commands on this machine");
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
    wait::until("only the worktree of the open task", TIMEOUT, async || {
        let left = git(&shop, &["worktree", "list"]).await;
        (left.lines().count() == 2).then_some(()).ok_or(left)
    })
    .await;
    assert_eq!(git(&shop, &["branch", "--list", "nexus/*"]).await.lines().count(), 3);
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
    wait_upgraded(&node).await;
    anna(&node, &["task", "offer", shop.to_str().unwrap()]).await;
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

/// Starts a node that offers the repository `shop`, with an agent that does not wait.
async fn worker(home: &Home) -> (Node, String) {
    let shop = home.path().join("shop");
    repository(&shop).await;
    std::fs::write(home.resume_file(), "").unwrap();
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    wait_upgraded(&node).await;
    let shop = shop.to_str().unwrap().to_owned();
    anna(&node, &["task", "offer", &shop]).await;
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

    // A new offer ends the first pause. The second ends by itself, and two failures would escalate.
    home.reach_limit(6);
    anna(&node, &["task", "offer", &shop]).await;
    let shown = wait_for_stage(&node, "1", "review").await;
    assert_eq!(shown["task"]["board"]["epoch"], 3);
    assert_has(&text(&shown["evidence"]["diff"]), "+Task 1\n+Task 1\n+Task 1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_without_a_project_starts_from_the_commit_of_its_dependency() {
    let home = Home::new();
    let (node, shop) = worker(&home).await;
    anna(&node, &["task", "add", "First", "-c", "it shuts", "--project", "shop"]).await;
    anna(&node, &["task", "add", "Second", "-c", "it shuts", "--after", "1"]).await;
    let shown = wait_for_stage(&node, "1", "review").await;
    let list = ["branch", "--list", "--format=%(objectname)", "nexus/task-1-*"];
    let commit = git(std::path::Path::new(&shop), &list).await;
    assert_has(&shown.to_string(), &format!("on desk: commit {commit:.12}"));
    anna(&node, &["task", "approve", "1"]).await;
    let shown = wait_for_stage(&node, "2", "review").await;
    assert_has(&text(&shown["evidence"]["diff"]), " Task 1\n+Task 2\n");
    assert_has(&shown.to_string(), &format!("based on {commit:.12}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn offer_replaces_neither_another_folder_nor_an_added_repository() {
    let home = Home::new();
    let (node, _) = worker(&home).await;
    let twin = home.path().join("south/shop");
    let till = home.path().join("till");
    for folder in [&twin, &till] {
        repository(folder).await;
    }
    let refused = node.nexus(&["task", "offer", twin.to_str().unwrap()]).await;
    assert_has(&refused.stderr, "this machine already offers");
    // Two empty first commits of the same second would be one history.
    git(&till, &["commit", "--amend", "--allow-empty", "-m", "till"]).await;
    let _added = node.nexus(&["repo", "add", till.to_str().unwrap()]).await.success();
    let refused = node.nexus(&["task", "offer", till.to_str().unwrap()]).await;
    assert_has(&refused.stderr, "was added with `nexus repo add` as till");
}
