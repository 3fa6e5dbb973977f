//! An origin that is slow, refuses, is rewritten or is gone, and heads that are ahead of it.

use std::fs;

use nexus_tests::agent::git;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::Value;

use super::{Shop, add, tip, write_script};

/// A `pre-receive` hook that refuses merges, and commits that change the file `key`.
const RULES: &str = r#"#!/bin/sh
read old new name
if [ -n "$(git rev-list --merges $old..$new)" ]; then echo no merges; exit 1; fi
if [ -n "$(git rev-list $old..$new -- key)" ]; then echo no secrets; exit 1; fi
"#;

impl Shop {
    async fn git(&self, words: &str) -> String {
        git(&self.clone, &words.split(' ').collect::<Vec<_>>()).await
    }

    /// Pushes one more commit to a remote's `main`, and returns it.
    async fn push_file(&self, remote: &str, file: &str, content: &str) -> String {
        self.git(&format!("fetch {remote}")).await;
        self.git(&format!("checkout --detach {remote}/main")).await;
        fs::write(self.clone.join(file), content).unwrap();
        self.git(&format!("add {file}")).await;
        self.git(&format!("commit -m {file}")).await;
        self.git(&format!("push {remote} HEAD:main")).await;
        tip(&self.clone, "HEAD").await
    }

    async fn listed(&self) -> Value {
        let list = self.node.nexus(&["repo", "list", "--json"]).await.success().json();
        list["repositories"][0].clone()
    }

    /// Returns the files that the commits of origin's `main` change, oldest first.
    async fn published(&self) -> String {
        git(&self.origin, &["log", "--reverse", "--name-only", "--format=", "main"]).await
    }

    async fn wait_until_head_is_origins(&self) {
        wait::until("the head to be origin's tip", TIMEOUT, async || {
            let listed = self.listed().await;
            if listed["head"] == tip(&self.origin, "main").await { Ok(()) } else { Err(listed) }
        })
        .await;
    }

    /// Waits until a head is rescued, and deletes its branch.
    async fn drop_rescued(&self, head: &str) {
        let branch = format!("rescued/head-{head:.7}");
        self.wait_for_problem(&branch).await;
        self.git(&format!("fetch nexus {branch}")).await;
        assert_eq!(tip(&self.clone, "FETCH_HEAD").await, head);
        self.git(&format!("push nexus --delete {branch}")).await;
        assert!(!self.listed().await["problems"].to_string().contains(&branch));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn push_mode_returns_only_the_task_that_conflicts_or_is_refused() {
    let shop = Shop::new(&["--land", "push"]).await;
    write_script(&shop.origin.join("hooks/pre-receive"), RULES);
    for (id, file) in [("1", "a"), ("2", "key"), ("3", "b"), ("4", "c")] {
        shop.submit(id, file, "ours").await;
    }
    shop.push_file("origin", "a", "theirs").await;
    git(&shop.clone, &["config", "remote.origin.uploadpack", "sleep 1.5; git-upload-pack"]).await;
    let returned = shop.approve("1", "in_progress").await.to_string();
    assert!(returned.contains("conflicted"), "{returned}");
    shop.git("config --unset remote.origin.uploadpack").await;

    let refused = shop.approve("2", "escalated").await.to_string();
    assert!(refused.contains("no secrets"), "{refused}");
    shop.approve("3", "done").await;
    shop.approve("4", "done").await;
    assert_eq!(shop.published().await, "a\nb\nc\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_origin_or_branch_is_reported_and_landing_resumes() {
    let shop = Shop::new(&["--land", "push"]).await;
    shop.submit("1", "a", "").await;
    let away = shop.origin.with_extension("away");
    git(&shop.origin, &["branch", "-m", "main", "trunk"]).await;
    fs::rename(&shop.origin, &away).unwrap();
    shop.approve("1", "merging").await;
    wait::until("an alert", TIMEOUT, async || {
        let status = shop.node.nexus(&["status", "--json"]).await.success().json();
        let alerts = status["repositoryAlerts"].to_string();
        if alerts.contains("`git fetch` failed") { Ok(()) } else { Err(alerts) }
    })
    .await;

    fs::rename(&away, &shop.origin).unwrap();
    shop.wait_for_problem("it was deleted or renamed").await;
    // This would fail if nexus had created the branch again.
    git(&shop.origin, &["branch", "-m", "trunk", "main"]).await;
    shop.wait_for_stage("1", "done").await;
    shop.wait_for_problem("[]").await;
    assert_eq!(shop.published().await, "a\n");

    shop.git("remote remove origin").await;
    shop.wait_for_problem("its clone has no such remote").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn head_that_is_ahead_is_pushed_linearly_or_rescued() {
    let shop = Shop::new(&[]).await;
    shop.push_file("origin", "news", "").await;
    shop.push_file("origin", "dropped", "").await;
    shop.push_file("nexus", "a", "").await;
    shop.git("merge --no-edit origin/main").await;
    shop.git("push nexus HEAD:main").await;
    shop.git("push --force origin origin/main^:main").await;
    write_script(&shop.origin.join("hooks/pre-receive"), RULES);
    add(&shop.node, &shop.clone, &["--land", "push"]).await;
    shop.wait_until_head_is_origins().await;
    assert_eq!(shop.published().await, "news\na\n");

    for (mode, file, cause) in [("push", "key", "no secrets"), ("pr", "b", "through pull requests")]
    {
        add(&shop.node, &shop.clone, &["--land", "merge"]).await;
        let ahead = shop.push_file("nexus", file, "").await;
        add(&shop.node, &shop.clone, &["--land", mode]).await;
        shop.wait_for_problem(cause).await;
        shop.drop_rescued(&ahead).await;
        assert_eq!(text(&shop.listed().await["head"]), tip(&shop.origin, "main").await);
        assert_eq!(shop.published().await, "news\na\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn done_task_that_origin_drops_is_rescued_and_never_pushed_again() {
    let shop = Shop::new(&["--land", "push"]).await;
    let key = shop.submit("1", "key", "secret").await;
    let copy = shop.submit("2", "a", "").await;
    shop.submit("3", "b", "").await;
    shop.approve("1", "done").await;
    shop.approve("2", "done").await;
    let old = tip(&shop.origin, "main").await;
    shop.git(&format!("push --force origin {copy}:refs/heads/main")).await;
    shop.approve("3", "done").await;
    assert_eq!(shop.published().await, "a\nb\n");
    // Origin has kept the change of task 2.
    shop.wait_for_problem(&format!("has dropped task 1 ({key:.7}). ")).await;
    shop.drop_rescued(&old).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pushed_task_lands_on_its_own_branch() {
    let shop = Shop::new(&["--land", "push"]).await;
    shop.commit("version", "1").await;
    shop.git("push origin HEAD:refs/heads/release/1").await;
    let task = ["add", "Fix", "-a", "it works", "--project", "shop", "--branch", "release/1"];
    shop.task(&task, "anna").await;
    shop.task(&["claim", "1"], "anna").await;
    fs::write(shop.clone.join("version"), "1.1").unwrap();
    shop.git("commit -am Fix").await;
    shop.git("push nexus HEAD:refs/heads/task/1").await;
    shop.task(&["submit", "1", "--file", "version", "--output", "3 passed"], "anna").await;
    shop.approve("1", "done").await;
    assert_eq!(tip(&shop.origin, "release/1").await, tip(&shop.clone, "HEAD").await);

    shop.git("commit --allow-empty -m Release").await;
    shop.git("push nexus HEAD:refs/heads/release/1").await;
    let released = tip(&shop.clone, "HEAD").await;
    assert_eq!(tip(&shop.origin, "release/1").await, released);
    assert_eq!(shop.listed().await["branches"][0]["head"], released);
    assert_eq!(shop.published().await, "");
}
