//! The merge queue and origin, with results that a person pushes.

mod origins;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nexus_tests::agent::{Home, git, repository};
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::Value;

/// A cluster of one machine, with the repository `shop`, which has an origin.
pub(crate) struct Shop {
    pub(crate) node: Node,
    pub(crate) home: Home,
    pub(crate) clone: PathBuf,
    origin: PathBuf,
}

impl Shop {
    /// `options` are further arguments of `nexus repo add`.
    pub(crate) async fn new(options: &[&str]) -> Self {
        Box::pin(Self::with_variables(options, Vec::new())).await
    }

    /// As [`Self::new`], with more environment variables for the node.
    async fn with_variables(options: &[&str], variables: Vec<(String, String)>) -> Self {
        let home = Home::new();
        let clone = home.path().join("shop");
        let origin = home.path().join("origin.git");
        repository(&clone).await;
        git(&clone, &["branch", "-M", "main"]).await;
        git(&clone, &["config", "user.name", "Anna"]).await;
        git(&clone, &["config", "user.email", "anna@example.com"]).await;
        git(home.path(), &["clone", "--bare", "shop", "origin.git"]).await;
        git(&clone, &["remote", "add", "origin", origin.to_str().unwrap()]).await;
        let mut setup = home.setup();
        setup.variables.extend(variables);
        let mut node = Node::with("desk", setup);
        node.start(&[]).await;
        add(&node, &clone, options).await;
        Self { node, home, clone, origin }
    }

    async fn task(&self, words: &[&str], person: &str) {
        drop(self.node.nexus(&[&["task"], words, &["--as", person]].concat()).await.success());
    }

    /// Commits a file on top of the clone's `main`, and returns the commit.
    async fn commit(&self, file: &str, content: &str) -> String {
        git(&self.clone, &["checkout", "--quiet", "--detach", "main"]).await;
        fs::write(self.clone.join(file), content).unwrap();
        git(&self.clone, &["add", file]).await;
        git(&self.clone, &["commit", "-m", file]).await;
        tip(&self.clone, "HEAD").await
    }

    /// Adds task `id`, and submits one file as its result. Returns that commit.
    pub(crate) async fn submit(&self, id: &str, file: &str, content: &str) -> String {
        self.task(&["add", file, "-c", "it works", "--project", "shop"], "anna").await;
        self.task(&["claim", id], "anna").await;
        let commit = self.commit(file, content).await;
        git(&self.clone, &["push", "nexus", &format!("HEAD:refs/heads/task/{id}")]).await;
        self.task(&["submit", id, "--file", file, "--output", "3 passed"], "anna").await;
        commit
    }

    /// Approves a task, and returns the task once it is in a stage.
    pub(crate) async fn approve(&self, id: &str, stage: &str) -> Value {
        self.task(&["approve", id], "bob").await;
        self.wait_for_stage(id, stage).await
    }

    async fn wait_for_stage(&self, id: &str, stage: &str) -> Value {
        wait::until(&format!("task {id} {stage}"), TIMEOUT, async || {
            let shown = self.node.nexus(&["task", "show", id, "--json"]).await.success().json();
            if shown["task"]["stage"] == stage { Ok(shown) } else { Err(shown) }
        })
        .await
    }

    /// Waits until the repository's problems mention a text; for `[]`, until there are none.
    async fn wait_for_problem(&self, part: &str) {
        wait::until(part, TIMEOUT, async || {
            let list = self.node.nexus(&["repo", "list", "--json"]).await.success().json();
            let problems = list["repositories"][0]["problems"].to_string();
            if problems.contains(part) { Ok(()) } else { Err(problems) }
        })
        .await;
    }

    /// Returns the files of the cluster's head.
    async fn files(&self) -> String {
        git(&self.clone, &["fetch", "nexus"]).await;
        git(&self.clone, &["ls-tree", "--name-only", "nexus/main"]).await
    }
}

/// Adds a clone on a machine that starts no agents.
pub(crate) async fn add(node: &Node, clone: &Path, options: &[&str]) {
    let add =
        ["repo", "add", clone.to_str().unwrap(), "--max-agents=0", "--sandbox=false", "--as=anna"];
    drop(node.nexus(&[&add[..], options].concat()).await.success());
}

pub(crate) async fn tip(folder: &Path, name: &str) -> String {
    git(folder, &["rev-parse", name]).await.trim().to_owned()
}

fn write_script(path: &Path, script: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, script).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_lands_only_what_merges_and_passes_the_check() {
    let shop = Shop::new(&["--check", "! { test -e a && test -e b; }"]).await;
    let first = shop.submit("1", "a", "one").await;
    let landed = shop.approve("1", "done").await;
    assert_eq!(landed["task"]["board"]["code"]["landed"], first, "a fast-forward");
    shop.submit("2", "c", "").await;
    shop.approve("2", "done").await;
    for (id, file, content, step) in
        [("3", "a", "two", "conflicted"), ("4", "b", "", "check failed")]
    {
        shop.submit(id, file, content).await;
        let returned = shop.approve(id, "in_progress").await.to_string();
        assert!(returned.contains(step), "{returned}");
    }
    shop.submit("5", ".nexus.toml", "check = ").await;
    let returned = shop.wait_for_stage("5", "in_progress").await.to_string();
    assert!(returned.contains("invalid .nexus.toml"), "{returned}");
    assert_eq!(shop.files().await, "a\nc\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn pushed_result_is_checked_during_its_review() {
    let shop =
        Shop::new(&["--check", "test -e a || exit 0; cat a; grep -q good a || exit 3"]).await;
    let bad = shop.submit("1", "a", "bad").await;
    let returned = shop.wait_for_stage("1", "in_progress").await;
    let check = &returned["task"]["board"]["code"]["check"];
    assert_eq!((text(&check["commit"]), text(&check["output"])), (bad, "bad".to_owned()));
    assert_eq!(check["exit_code"], 3);

    let good = shop.submit("2", "a", "good").await;
    let checked = wait::until("the check of task 2", TIMEOUT, async || {
        let shown = shop.wait_for_stage("2", "review").await;
        if shown["task"]["board"]["code"]["check"].is_null() { Err(shown) } else { Ok(shown) }
    })
    .await;
    let check = &checked["task"]["board"]["code"]["check"];
    assert_eq!((text(&check["commit"]), check["passed"].as_bool()), (good, Some(true)));
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_merge_never_lands_and_an_interrupted_one_lands_once() {
    let gate = tempfile::tempdir_in(nexus_tests::command::scratch()).unwrap();
    let path = gate.path().display();
    // The checks during the reviews never end, so that the queue has no pass to reuse.
    let check = format!(
        "case $(pwd) in */queue) ;; *) sleep 600 ;; esac
         cp [ab] '{path}'; while [ -d '{path}' -a ! -e '{path}/go' ]; do sleep 0.05; done"
    );
    let mut shop = Shop::new(&["--check", &check]).await;
    shop.submit("1", "a", "").await;
    let second = shop.submit("2", "b", "").await;
    shop.approve("1", "merging").await;
    wait::file(&gate.path().join("a"), TIMEOUT).await;
    shop.approve("2", "merging").await;
    shop.task(&["cancel", "1", "nobody needs it"], "anna").await;
    wait::file(&gate.path().join("b"), TIMEOUT).await;
    shop.node.kill();
    fs::write(gate.path().join("go"), "").unwrap();
    shop.node.start(&[]).await;
    shop.wait_for_stage("2", "done").await;
    assert_eq!(shop.files().await, "b\n");
    assert_eq!(tip(&shop.clone, "nexus/main").await, second);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_task_lands_after_a_second_approval() {
    let shop = Shop::new(&["--land", "push"]).await;
    shop.submit("1", "a", "").await;
    let theirs = shop.commit("theirs", "").await;
    git(&shop.clone, &["push", "origin", "HEAD:main"]).await;
    let hook = shop.origin.join("hooks/pre-receive");
    write_script(&hook, "#!/bin/sh\necho frozen for the release\nexit 1\n");
    let refused = shop.approve("1", "escalated").await.to_string();
    assert!(refused.contains("frozen for the release"), "{refused}");
    fs::remove_file(hook).unwrap();
    shop.approve("1", "done").await;
    assert_eq!(shop.files().await, "a\ntheirs\n");
    assert_eq!(tip(&shop.origin, "main").await, tip(&shop.clone, "nexus/main").await);
    assert_eq!(tip(&shop.origin, "main^@").await, theirs);
}

#[tokio::test(flavor = "multi_thread")]
async fn approve_waits_for_the_push_and_fails_with_its_problem() {
    let shop = Shop::new(&["--land", "push"]).await;
    let first = shop.submit("1", "a", "").await;
    shop.task(&["approve", "1", "--wait"], "bob").await;
    assert_eq!(tip(&shop.origin, "main").await, first);

    write_script(&shop.origin.join("hooks/pre-receive"), "#!/bin/sh\necho frozen\nexit 1\n");
    shop.submit("2", "b", "").await;
    let failed = shop.node.nexus(&["task", "approve", "2", "--wait", "--as", "bob"]).await;
    assert!(!failed.status.success() && failed.to_string().contains("frozen"), "{failed}");
    assert_eq!(shop.files().await, "a\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn land_mode_changes_only_with_an_origin_and_an_empty_queue() {
    let shop = Shop::new(&["--check", "sleep 60"]).await;
    let folder = shop.clone.to_str().unwrap();
    let push = ["repo", "add", folder, "--land", "push", "--as", "anna"];
    git(&shop.clone, &["remote", "rename", "origin", "other"]).await;
    let refused = shop.node.nexus(&push).await;
    assert!(refused.stderr.contains("needs a remote named origin"), "{refused}");
    git(&shop.clone, &["remote", "rename", "other", "origin"]).await;

    shop.submit("1", "a", "").await;
    shop.approve("1", "merging").await;
    let refused = shop.node.nexus(&push).await;
    assert!(refused.stderr.contains("task 1 is in the merge queue"), "{refused}");
    add(&shop.node, &shop.clone, &["--land", "merge"]).await;
    shop.task(&["cancel", "1", "nobody needs it"], "anna").await;
    let changed = shop.node.nexus(&push).await.success();
    assert!(changed.to_string().contains("also pushes earlier merges"), "{changed}");
}
