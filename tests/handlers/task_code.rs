//! Why a task waits, its commits and check, and its diff.

use std::path::PathBuf;

use nexus_tests::agent::{git, repository};
use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::{command, wait};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::node::Node;

/// A node that keeps a copy of the repository `shop`, and starts no agents.
pub(crate) struct Shop {
    pub(crate) node: Node,
    pub(crate) clone: PathBuf,
    replica: PathBuf,
    _folder: TempDir,
}

impl Shop {
    pub(crate) async fn new() -> Self {
        Self::landing("merge").await
    }

    /// Like [`Self::new`], with this value of `--land`.
    pub(crate) async fn landing(land: &str) -> Self {
        let node = Node::bootstrap("desk").await;
        let folder = tempfile::tempdir_in(command::scratch()).unwrap();
        let clone = folder.path().join("shop");
        repository(&clone).await;
        git(&clone, &["branch", "-M", "main"]).await;
        let add = json!({
            "by": "person:pat", "folder": clone, "maxAgents": 0, "check": "ls cart.txt",
            "land": land,
            // A sandbox needs the nexus binary.
            "environment": {"sandbox": false},
        });
        let added = node.http().post("/api/repos", &add).await.unwrap();
        let replica = node.data().join(format!("repos/{}.git", text(&added["repository"]["id"])));
        Self { node, clone, replica, _folder: folder }
    }

    /// Commits a file, pushes it as the result of task 1, and returns the commit.
    pub(crate) async fn push(&self, file: &str, contents: &str) -> String {
        self.push_to("1", file, contents).await
    }

    /// Like [`Self::push`], for any task.
    pub(crate) async fn push_to(&self, task: &str, file: &str, contents: &str) -> String {
        std::fs::write(self.clone.join(file), contents).unwrap();
        git(&self.clone, &["add", file]).await;
        git(&self.clone, &["commit", "-m", file]).await;
        let commit = git(&self.clone, &["rev-parse", "HEAD"]).await.trim().to_owned();
        // A real push needs the nexus binary, which would copy the objects and then call the route.
        git(&self.replica, &["fetch", self.clone.to_str().unwrap(), "main"]).await;
        let push = json!({"name": format!("refs/heads/task/{task}"), "to": commit});
        self.node.http().post("/api/repos/shop/push", &push).await.unwrap();
        commit
    }
}

/// Creates a task with these further arguments, as a person.
pub(crate) async fn add(node: &Node, mut args: Value) -> Value {
    args["title"] = json!("Add a cart");
    args["criteria"] = json!(["it sums"]);
    person_call(node, "create_task", args).await
}

pub(crate) async fn board(node: &Node, action: &str) -> Value {
    person_call(node, "board", json!({"action": action, "taskId": "1"})).await
}

/// Has an agent claim task 1.
pub(crate) async fn claim(node: &Node) {
    call(node, &codex("owner"), "board", json!({"action": "claim", "taskId": "1"})).await;
}

pub(crate) async fn submit(node: &Node, diff: &str) {
    let args = json!({"action": "hand_in", "taskId": "1", "output": "12 pass", "diff": diff});
    call(node, &codex("owner"), "board", args).await;
}

async fn diff(node: &Node, task: &str) -> (u16, String) {
    let http = node.http();
    let request = http.client().get(format!("{}/api/tasks/{task}/diff", http.url()));
    let response = request.bearer_auth(http.token()).send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn task_says_why_it_waits_and_what_to_do() {
    let Shop { node, .. } = &Shop::new().await;
    for (args, expected) in [
        (json!({"project": "shpo"}), "No machine has the project shpo; did you mean shop?"),
        (json!({"project": "shop"}), "No machine starts agents for shop: run `nexus repo add"),
        (json!({"depends_on": ["1"]}), "It waits for task 1"),
        (json!({"risk": "high"}), "`nexus task approve-start 4`"),
        (json!({}), "It goes to the next free agent."),
    ] {
        let created = add(node, args).await;
        let waiting = text(&created["task"]["board"]["waiting"]);
        assert!(waiting.contains(expected), "{waiting}");
        assert!(text(&created["message"]).ends_with(&waiting), "{created}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_starts_a_task_is_told_of_unshared_commits() {
    let shop = Shop::new().await;
    let agent = codex("a");
    let create = async |mut args: Value| {
        args["title"] = json!("Add a cart");
        args["criteria"] = json!(["it sums"]);
        call(&shop.node, &agent, "create_task", args).await["note"].take()
    };
    assert_eq!(create(json!({"project": "shop", "key": "first"})).await, Value::Null);
    git(&shop.clone, &["commit", "--allow-empty", "-m", "unshared"]).await;
    let note = create(json!({"project": "shop"})).await;
    assert!(text(&note).contains("has commits on main that the task will lack"), "{note}");

    let to_do = json!({"project": "shop", "start": false});
    for args in [to_do, json!({"project": "shop", "key": "first"}), json!({})] {
        assert_eq!(create(args.clone()).await, Value::Null, "{args}");
    }
    let started = call(&shop.node, &agent, "board", json!({"action": "start", "taskId": "3"}));
    assert_eq!(started.await["note"], note);
    // The command line and the web UI have warned a person already.
    assert_eq!(add(&shop.node, json!({"project": "shop"})).await["note"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_fixes_the_project_and_placement() {
    let Shop { node, .. } = &Shop::new().await;
    let created = add(node, json!({"project": "shpo", "agent": "codex", "model": "large"})).await;
    let waiting = text(&created["task"]["board"]["waiting"]);
    assert!(waiting.contains("Run `nexus task edit 1 --project shop`"), "{waiting}");
    let expected = json!({
        "kind": "worker", "cause": "unknown_project", "name": "shpo", "suggestion": "shop",
        "editable": true,
    });
    assert_eq!(created["task"]["board"]["waiting_for"], expected);

    let edit =
        json!({"action": "edit", "taskId": "1", "project": "shop", "model": "", "machine": "desk"});
    let work = person_call(node, "board", edit).await["task"]["board"].take();
    assert_eq!(work["project"], "shop");
    assert_eq!(work["placement"], json!({"agent": "codex", "machine": "desk"}));
    assert!(text(&work["waiting"]).starts_with("Machine desk starts no agents for shop"), "{work}");
}

#[tokio::test(flavor = "multi_thread")]
async fn placement_is_stored_and_needs_a_worker() {
    let Shop { node, .. } = &Shop::new().await;
    let placement = json!({"agent": "codex", "model": "vendor/large", "machine": "desk"});
    let mut args = placement.clone();
    args["project"] = json!("shop");
    let work = add(node, args).await["task"]["board"].take();
    assert_eq!(work["placement"], placement);
    assert!(text(&work["waiting"]).starts_with("Machine desk starts no agents for shop"), "{work}");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_with_an_unknown_agent_or_machine_waits() {
    let node = Node::bootstrap("desk").await;
    for field in ["agent", "machine"] {
        for name in ["99", "..", "a#b"] {
            let created = add(&node, json!({field: name})).await;
            assert_eq!(created["task"]["board"]["placement"], json!({field: name}));
            let message = text(&created["message"]);
            assert!(message.contains(" is not assigned yet. "), "{message}");
            assert!(message.ends_with(&text(&created["task"]["board"]["waiting"])), "{message}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dependency_that_is_already_done_is_pointed_out() {
    let node = Node::bootstrap("desk").await;
    add(&node, json!({})).await;
    claim(&node).await;
    submit(&node, "+cart\n").await;
    board(&node, "accept").await;
    let message = text(&add(&node, json!({"depends_on": ["1"]})).await["message"]);
    assert!(message.contains("Task 1 is already done"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_of_a_task_without_a_commit_is_its_evidence() {
    let node = Node::bootstrap("desk").await;
    add(&node, json!({})).await;
    for (task, why) in [("1", "nothing was submitted"), ("2", "not exist"), ("x", "not exist")] {
        let (status, body) = diff(&node, task).await;
        assert!(status == 404 && body.contains(why), "{task}: {status} {body}");
    }
    claim(&node).await;
    submit(&node, "").await;
    assert_eq!(diff(&node, "1").await.0, 404);
    person_call(&node, "board", json!({"action": "return", "taskId": "1", "text": "diff?"})).await;
    submit(&node, "+cart\n").await;
    assert_eq!(diff(&node, "1").await, (200, "+cart\n".to_owned()));
    assert_eq!(board(&node, "show").await["evidence"]["diff_incomplete"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn model_is_told_when_the_diff_does_not_fit_its_result() {
    let node = Node::bootstrap("desk").await;
    add(&node, json!({})).await;
    claim(&node).await;
    submit(&node, &"+cart\n".repeat(10_000)).await;
    let mut body = codex("reviewer").body("board", &json!({"action": "show", "taskId": "1"}), None);
    body["resultBytesMax"] = json!(30_000);
    let shown = node.http().post("/api/tools/call", &body).await.unwrap()["result"].take();
    assert!(text(&shown["message"]).contains("run `nexus task show 1 --diff`"), "{shown}");
    assert_eq!(shown["evidence"]["diff_incomplete"], true);
    assert!(text(&shown["message"]).contains("The diff here is incomplete."), "{shown}");
    assert_eq!(shown["next"], Value::Null, "everything else fits");
    assert_eq!(shown["task"]["board"]["criteria"], json!(["it sums"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_is_reviewed_from_git_and_lands_with_its_check() {
    let shop = Shop::new().await;
    let node = &shop.node;
    let base = git(&shop.clone, &["rev-parse", "HEAD"]).await;
    add(node, json!({"project": "shop"})).await;
    claim(node).await;
    let commit = shop.push("cart.txt", &"an item\n".repeat(50_000)).await;
    submit(node, "+only one line\n").await;

    let mut shown = wait::until("the check of the result", TIMEOUT, async || {
        let shown = board(node, "show").await;
        if shown["task"]["board"]["code"]["check"].is_null() { Err(shown) } else { Ok(shown) }
    })
    .await;
    let check = shown["task"]["board"]["code"].as_object_mut().unwrap().remove("check").unwrap();
    assert_eq!((&check["commit"], &check["passed"]), (&json!(commit), &json!(true)));
    let expected = json!({
        "repository": "shop", "target": "main", "branch": "task/1", "base": base.trim(),
        "commit": commit, "land": "merge",
    });
    assert_eq!(shown["task"]["board"]["code"], expected);
    assert_eq!(shown["evidence"]["diff_incomplete"], true, "the owner's diff is only its word");
    assert!(text(&shown["message"]).contains("`git fetch nexus task/1`"), "{shown}");
    let (status, whole) = diff(node, "1").await;
    assert_eq!((status, whole.matches("+an item\n").count()), (200, 50_000));

    // The queue may be faster than the read that follows the approval.
    let message = text(&board(node, "accept").await["message"]);
    assert!(
        message.contains("number 1 in the merge queue") || message.contains("was merged"),
        "{message}"
    );
    let done = wait::until("the task landed", TIMEOUT, async || {
        let shown = board(node, "show").await;
        if shown["task"]["stage"] == "done" { Ok(shown) } else { Err(shown) }
    })
    .await;
    assert!(text(&done["message"]).contains("It was merged into main as"), "{done}");
    let code = &done["task"]["board"]["code"];
    assert_eq!([&code["landed"], &code["check"]["commit"]], [&json!(commit); 2]);
    assert_eq!(code["check"]["passed"], true);
    assert!(text(&code["check"]["output"]).contains("cart.txt"), "{code}");
}
