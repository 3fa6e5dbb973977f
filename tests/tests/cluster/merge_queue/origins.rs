//! An origin that is slow, refuses, is rewritten or is gone, and heads that are ahead of it.

use std::fs;

use nexus_rt::Timings;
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
    let head = tip(&shop.clone, "HEAD").await;
    add(&shop.node, &shop.clone, &["--land", "push", "--publish", &head[..10]]).await;
    shop.wait_until_head_is_origins().await;
    assert_eq!(shop.published().await, "news\na\n");

    for (mode, file, cause) in
        [("push", "wip", "no approved task"), ("pr", "b", "through pull requests")]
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
    // Task 4 is based on the commit that origin drops.
    shop.git(&format!("branch --force main {key}")).await;
    shop.submit("4", "c", "").await;
    shop.git(&format!("push --force origin {copy}:refs/heads/main")).await;
    shop.approve("3", "done").await;
    assert_eq!(shop.published().await, "a\nb\n");
    // Origin has kept the change of task 2.
    shop.wait_for_problem(&format!("has dropped task 1 ({key:.7}). ")).await;
    shop.wait_for_problem("nexus task purge").await;
    shop.drop_rescued(&old).await;
    let dropped = shop.wait_for_stage("1", "done").await;
    assert_eq!(dropped["task"]["board"]["code"]["dropped"], key);
    let shown = shop.node.nexus(&["task", "show", "1"]).await.success().to_string();
    assert!(shown.contains("main has dropped") && !shown.contains("It was merged"), "{shown}");
    let refused = shop.node.nexus(&["task", "revert", "1", "--as", "anna"]).await;
    assert!(refused.stderr.contains("has dropped task 1"), "{refused}");

    shop.approve("4", "done").await;
    wait::until("only branches without the dropped commit", TIMEOUT, async || {
        let refs = shop.git("ls-remote nexus").await;
        let served = ["task/1", "task/2", "task/4"].map(|branch| refs.contains(branch));
        if served == [false, true, false] { Ok(()) } else { Err(refs) }
    })
    .await;
    shop.task(&["purge", "1", "--yes"], "anna").await;
    let shown = shop.node.nexus(&["task", "show", "1"]).await.success().to_string();
    assert!(shown.contains("published it\n"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_that_a_switch_to_push_drops_lands_again_after_reopening() {
    let shop = Shop::new(&[]).await;
    shop.submit("1", "key", "public").await;
    shop.approve("1", "done").await;
    let hook = shop.origin.join("hooks/pre-receive");
    write_script(&hook, RULES);
    add(&shop.node, &shop.clone, &["--land", "push"]).await;
    shop.wait_for_problem("has dropped task 1 (").await;
    fs::remove_file(hook).unwrap();
    shop.task(&["reopen", "1", "the key is public"], "bob").await;
    shop.task(&["submit", "1", "--file", "key", "--output", "3 passed"], "anna").await;
    let landed = shop.approve("1", "done").await;
    assert!(landed["task"]["board"]["code"]["dropped"].is_null(), "{landed}");
    assert_eq!(shop.published().await, "key\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_push_is_a_waiting_reason_and_then_an_alert_that_ends() {
    let halved = vec![(Timings::SPEED_VARIABLE.to_owned(), "2".to_owned())];
    let shop = Shop::with_variables(&["--land", "push"], halved).await;
    let hook = shop.origin.join("hooks/pre-receive");
    write_script(&hook, "#!/bin/sh\nwhile [ -e hooks/pre-receive ]; do sleep 0.2; done\n");
    shop.submit("1", "a", "").await;
    shop.approve("1", "merging").await;
    wait::until("the reason", TIMEOUT, async || {
        let shown = shop.wait_for_stage("1", "merging").await.to_string();
        if shown.contains("`git push` is waiting for origin") { Ok(()) } else { Err(shown) }
    })
    .await;
    let problems = shop.listed().await["problems"].to_string();
    assert_eq!(
        problems,
        r#"[{"text":"task 1 is waiting: on desk, `git push` is waiting for origin"}]"#
    );
    wait::until("the alert", TIMEOUT, async || {
        let listed = shop.listed().await.to_string();
        if listed.contains("has waited for over a minute") { Ok(()) } else { Err(listed) }
    })
    .await;
    fs::remove_file(hook).unwrap();
    shop.wait_for_stage("1", "done").await;
    shop.wait_for_problem("[]").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pushed_task_lands_on_its_own_branch() {
    let shop = Shop::new(&["--land", "push"]).await;
    shop.commit("version", "1").await;
    shop.git("push origin HEAD:refs/heads/release/1").await;
    let task = ["add", "Fix", "-c", "it works", "--project", "shop", "--branch", "release/1"];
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

#[tokio::test(flavor = "multi_thread")]
async fn switch_to_push_publishes_only_approved_changes() {
    let shop = Shop::new(&[]).await;
    let first = shop.push_file("nexus", "wip", "").await;
    shop.submit("1", "cart", "").await;
    shop.approve("1", "done").await;
    let head = shop.push_file("nexus", "key", "").await;
    // The head has this change already, so the private commit is recorded as the task's.
    shop.submit("2", "cart", "").await;
    shop.approve("2", "done").await;
    let switch = async |flags: &[&str]| {
        let add = ["repo", "add", shop.clone.to_str().unwrap(), "--land=push", "--as=anna"];
        shop.node.nexus(&[&add, flags].concat()).await
    };
    write_script(&shop.origin.join("hooks/pre-receive"), RULES);
    for (check, commit, words) in [
        ("", "main", "give the id of a commit"),
        ("", &first, &format!("{head:.7} key")),
        ("", &head, "no secrets"),
        ("! test -e wip", &head, "fails with them"),
    ] {
        add(&shop.node, &shop.clone, &["--check", check]).await;
        let refused = switch(&["--publish", commit]).await;
        assert!(refused.code() != 0 && refused.stderr.contains(words), "{refused}");
        let listed = shop.listed().await;
        assert!(listed["head"] == head && listed["land"] == "merge", "{listed}");
    }

    fs::remove_file(shop.origin.join("hooks/pre-receive")).unwrap();
    let switched = switch(&[]).await.success().to_string();
    assert_eq!(switched.matches("belongs to no approved task").count(), 2, "{switched}");
    shop.drop_rescued(&head).await;
    assert_eq!(shop.published().await, "cart\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn switch_to_push_creates_no_branch_on_origin() {
    let shop = Shop::new(&[]).await;
    git(&shop.origin, &["update-ref", "-d", "refs/heads/main"]).await;
    shop.push_file("nexus", "wip", "").await;
    add(&shop.node, &shop.clone, &["--land", "push"]).await;
    shop.wait_for_problem("push that branch to origin").await;
    assert_eq!(git(&shop.origin, &["for-each-ref"]).await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn revert_keeps_a_colleagues_commit_with_the_whole_change() {
    let shop = Shop::new(&["--land", "push"]).await;
    shop.submit("1", "cart", "").await;
    shop.git("commit --amend -m theirs").await;
    shop.git("push origin HEAD:main").await;
    shop.approve("1", "done").await;
    let refused = shop.node.nexus(&["task", "revert", "1", "--as", "anna"]).await;
    assert!(refused.stderr.contains("had its change already"), "{refused}");
}
