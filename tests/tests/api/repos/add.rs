//! Adding and listing repositories.

use std::os::unix::fs::PermissionsExt as _;

use nexus_tests::command::Running;
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::json;

use super::{Machine, assert_refused, assert_says, assert_succeeded, commit, git, init, path};

/// A git that does not pack objects while the file `slow` exists.
const SLOW_GIT: &str = r#"#!/bin/sh
case "$*" in *pack-objects*) while [ -e "${0%/*}/../slow" ]; do sleep 0.05; done ;; esac
PATH=${PATH#*:} exec git "$@"
"#;

#[tokio::test(flavor = "multi_thread")]
async fn add_says_what_it_permits_and_changes_only_the_given_settings() {
    let desk = Machine::desk().await;
    assert_says(&desk.repo(&[]).await, "No repositories yet.");
    std::fs::write(desk.shop.join("draft.txt"), "mine").unwrap();
    let head = git(&desk.shop, &["rev-parse", "HEAD"]).await;
    let flags = ["--check", "make test", "--check-timeout", "10m", "--max-agents", "2", "--full"];
    let added = desk.add(&flags).await;
    for part in ["starts claude", "Check command: make test", "without a sandbox"] {
        assert_says(&added, part);
    }
    assert!(!added.stderr.contains("every machine"), "{added}");
    let first = desk.listed().await;
    assert_eq!((&first["name"], &first["branch"]), (&json!("shop"), &json!("main")));
    assert_eq!((&first["head"], &first["checkTimeoutSeconds"]), (&json!(head), &json!(600)));
    assert_eq!((&first["problems"], &first["machines"][0]["full"]), (&json!([]), &json!(true)));
    assert_eq!(desk.add(&["--json"]).await.success().json()["repository"], first);

    assert_succeeded(
        &desk.add(&["--setup", "make deps", "--land", "branch", "--full=false"]).await,
    );
    let mut expected = first;
    expected["setup"] = json!("make deps");
    expected["land"] = json!("branch");
    expected["machines"][0].as_object_mut().unwrap().remove("full");
    expected["environment"]["sandbox"] = json!(true);
    assert_eq!(desk.listed().await, expected);
    let table = desk.repo(&["list"]).await.success().stdout;
    let row: Vec<&str> = table.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row.join(" "), format!("shop main {} desk (claude) branch 0 make test", &head[..7]));
    assert_says(&desk.add(&["--check", ""]).await, "Tasks are not checked");
    assert_eq!(git(&desk.shop, &["status", "--porcelain"]).await, "?? draft.txt");
    assert_eq!(git(&desk.shop, &["branch"]).await, "* main");
}

#[tokio::test(flavor = "multi_thread")]
async fn newest_of_a_flag_and_a_committed_check_applies() {
    let desk = Machine::desk().await;
    commit(&desk.shop, ".nexus.toml", "check = 'echo file'\n").await;
    assert_says(&desk.add(&["--check", "echo flag", "--full"]).await, "Check command: echo flag");
    let push = async |file: &str| {
        commit(&desk.shop, ".nexus.toml", file).await;
        git(&desk.shop, &["push", "nexus", "main"]).await;
        desk.listed().await["check"].take()
    };
    assert_eq!(push("check = 'echo file'\nsetup = 'true'\n").await, "echo flag");
    assert_eq!(push("check = 'echo strict; false'\n").await, "echo strict; false");
    let tried = desk.repo(&["check", "shop"]).await;
    assert!(tried.code() == 1 && tried.to_string().contains("strict"), "{tried}");

    assert_says(&desk.add(&["--check", "echo flag"]).await, "Check command: echo flag");
    assert_says(&desk.add(&["--check", ".nexus.toml"]).await, "Check command: echo strict");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_url_of_origin_needs_the_flag_on_a_single_machine_too() {
    let desk = Machine::desk().await;
    let [old, new] = ["old.git", "new.git"].map(|name| desk.shop.with_file_name(name));
    for bare in [&old, &new] {
        git(&desk.shop, &["clone", "--bare", ".", path(bare)]).await;
    }
    git(&desk.shop, &["remote", "add", "origin", path(&old)]).await;
    assert_succeeded(&desk.add(&["--land", "push"]).await);

    git(&desk.shop, &["remote", "set-url", "origin", path(&new)]).await;
    assert_says(&desk.add(&[]).await, "`nexus repo add --origin replace`");
    assert_says(&desk.repo(&["list"]).await, "/new instead of");
    assert_succeeded(&desk.add(&["--origin", "replace"]).await);
    let listed = desk.repo(&["list"]).await.to_string();
    assert!(!listed.contains("instead of"), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn file_name_returns_the_other_keys_to_the_project_file() {
    let desk = Machine::desk().await;
    let file = "check_timeout = 90\ncaches = ['out']\nserial_checks = true\n";
    commit(&desk.shop, ".nexus.toml", file).await;
    assert_succeeded(&desk.add(&["--check-timeout=5m", "--cache=", "--serial-checks=false"]).await);
    let mixed = desk.add(&["--cache", ".nexus.toml", "--cache", "dist"]).await;
    assert_refused(&mixed, "cannot be combined with the pattern \"dist\"");
    assert_refused(&desk.add(&["--serial-checks=maybe"]).await, "maybe");
    assert_eq!(desk.listed().await["checkTimeoutSeconds"], 300);

    for reset in
        ["--check-timeout .nexus.toml", "--cache .nexus.toml", "--serial-checks=.nexus.toml"]
    {
        assert_succeeded(&desk.add(&reset.split(' ').collect::<Vec<_>>()).await);
    }
    let listed = desk.listed().await;
    let values = json!([listed["checkTimeoutSeconds"], listed["caches"], listed["serialChecks"]]);
    assert_eq!(values, json!([90, ["out"], true]));
}

#[tokio::test(flavor = "multi_thread")]
async fn second_machine_joins_by_history_and_learns_the_commands() {
    let desk = Machine::desk().await;
    let mut lap = Machine::lap(&desk).await;
    lap.copy_clone_of(&desk).await;
    let head = commit(&desk.shop, ".nexus.toml", "setup = \"make deps\"\n").await;
    assert_succeeded(&desk.add(&["--check", "make test"]).await);
    let elsewhere = lap.shop.with_file_name("my-checkout");
    std::fs::rename(&lap.shop, &elsewhere).unwrap();
    lap.shop = elsewhere;
    assert_refused(&lap.add(&["--name", "store"]).await, "already added as shop");
    assert_refused(&lap.add(&["--branch", "next"]).await, "target branch main");

    let added = lap.add(&[]).await;
    for part in ["Added shop", "make deps", "make test", "behind", "`git pull nexus main`"] {
        assert_says(&added, part);
    }
    assert_eq!(git(&lap.replica().await, &["--git-dir=.", "rev-parse", "main"]).await, head);
    assert_eq!(lap.listed().await["machines"].as_array().unwrap().len(), 2);
    commit(&lap.shop, "lap.txt", "").await;
    assert_says(&lap.add(&[]).await, "diverged");
    commit(&desk.shop, "desk.txt", "").await;
    assert_says(&desk.add(&[]).await, "ahead of the cluster's: share your commits with `git push");
    assert_eq!(desk.listed().await["head"], head);
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_clone_is_reported_and_can_be_added_again() {
    let mut desk = Machine::desk().await;
    assert_succeeded(&desk.add(&["--max-agents", "3"]).await);
    let doctor = desk.node.nexus(&["doctor"]).await;
    assert!(doctor.stdout.contains("repository shop is in"), "{doctor}");
    let moved = desk.shop.with_file_name("moved");
    std::fs::rename(&desk.shop, &moved).unwrap();
    desk.shop = moved;
    assert_says(&desk.repo(&["list"]).await, "deleted or moved");
    assert_refused(&desk.node.nexus(&["doctor"]).await, "deleted or moved");

    assert_says(&desk.add(&[]).await, "instead of");
    let listed = desk.listed().await;
    assert_eq!((&listed["name"], &listed["problems"]), (&json!("shop"), &json!([])));
    assert_eq!(listed["machines"][0]["folder"], path(&desk.shop));
    assert_eq!(listed["machines"][0]["maxAgents"], 3);
    git(&desk.shop, &["remote", "remove", "nexus"]).await;
    assert_says(&desk.repo(&["list"]).await, "is missing or points elsewhere");
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_clones_and_settings_are_refused_with_the_fix() {
    let desk = Machine::desk().await;
    let other = desk.home.path().join("south/shop");
    assert_refused(&desk.repo(&["add", path(&other)]).await, "deleted or moved");
    assert_refused(&desk.add(&["--branch", "mian"]).await, "--branch");
    assert_refused(&desk.add(&["--agent", "cluade"]).await, "claude");
    git(&desk.shop, &["branch", "task/1"]).await;
    assert_refused(&desk.add(&["--branch", "task/1"]).await, "nexus uses these branches");
    git(&desk.shop, &["remote", "add", "nexus", "../backup.git"]).await;
    assert_refused(&desk.add(&[]).await, "git remote rename nexus");
    assert_eq!(git(&desk.shop, &["remote", "get-url", "nexus"]).await, "../backup.git");
    git(&desk.shop, &["remote", "rename", "nexus", "backup"]).await;
    commit(&desk.shop, "second.txt", "").await;
    let url = format!("file://{}", path(&desk.shop));
    let shallow = desk.home.path().join("shallow");
    git(&desk.shop, &["clone", "--depth=1", &url, path(&shallow)]).await;
    assert_refused(&desk.repo(&["add", path(&shallow)]).await, "git fetch --unshallow");
    assert!(desk.listed().await.is_null());

    assert_succeeded(&desk.add(&[]).await);
    init(&other).await;
    assert_refused(&desk.repo(&["add", path(&other)]).await, "another repository called shop");
    assert_says(&desk.repo(&["add", path(&other), "--name", "south"]).await, "Added south");
    assert_eq!(desk.listed().await["machines"][0]["folder"], path(&desk.shop));
}

#[tokio::test(flavor = "multi_thread")]
async fn project_file_names_the_branch_even_an_odd_one() {
    const BRANCH: &str = "größe/1.0;$x";
    let desk = Machine::desk().await;
    commit(&desk.shop, ".nexus.toml", "branch = ").await;
    assert_refused(&desk.add(&[]).await, ".nexus.toml is invalid");
    commit(&desk.shop, ".nexus.toml", &format!("branch = \"{BRANCH}\"\n")).await;
    git(&desk.shop, &["checkout", "-b", BRANCH]).await;
    assert_succeeded(&desk.add(&[]).await);
    let head = commit(&desk.shop, "cart.txt", "").await;
    assert_says(&desk.add(&[]).await, &format!("`git push nexus '{BRANCH}'`"));
    git(&desk.shop, &["push", "nexus", BRANCH]).await;
    let listed = desk.listed().await;
    assert_eq!((&listed["branch"], &listed["head"]), (&json!(BRANCH), &json!(head)));
    commit(&desk.shop, ".nexus.toml", "branch = \"next\"\n").await;
    assert_says(&desk.add(&[]).await, "but the target branch stays");
}

#[tokio::test(flavor = "multi_thread")]
async fn repository_that_lands_on_origin_starts_without_unpushed_commits() {
    let desk = Machine::desk().await;
    git(&desk.shop, &["clone", "--bare", ".", "../origin.git"]).await;
    git(&desk.shop, &["remote", "add", "origin", "../origin.git"]).await;
    let published = git(&desk.shop, &["rev-parse", "HEAD"]).await;
    commit(&desk.shop, "draft.txt", "").await;
    assert_says(&desk.add(&["--land", "pr"]).await, "unpushed commits");
    assert_eq!(desk.listed().await["head"], published);
    let pushed = super::try_git(&desk.shop, &["push", "nexus", "main"]).await;
    assert_refused(&pushed, "only follows origin");
}

#[tokio::test(flavor = "multi_thread")]
async fn push_mode_creates_a_branch_that_origin_never_had() {
    let desk = Machine::desk().await;
    git(&desk.shop, &["init", "--bare", "../origin.git"]).await;
    git(&desk.shop, &["remote", "add", "origin", "../origin.git"]).await;
    assert_succeeded(&desk.add(&["--land", "push", "--max-agents", "0"]).await);
    let head = commit(&desk.shop, "cart.txt", "").await;
    git(&desk.shop, &["push", "nexus", "main"]).await;
    assert!(git(&desk.shop, &["ls-remote", "origin", "main"]).await.starts_with(&head));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_person_adds_or_removes_a_repository() {
    let desk = Machine::desk().await;
    let request = |by: &str| json!({"by": by, "folder": desk.shop, "check": "true"});
    let refusal = desk.node.http().post("/api/repos", &request("codex:one")).await.unwrap_err();
    assert!(refusal.to_string().contains("must be a person"), "{refusal}");
    assert!(desk.listed().await.is_null());

    desk.node.http().post("/api/repos", &request("person:anna")).await.unwrap();
    let http = desk.node.http();
    let remove = http.client().delete(format!("{}/api/repos/shop?by=codex:one", http.url()));
    let refusal = http.send(remove.bearer_auth(http.token())).await.unwrap_err();
    assert!(refusal.to_string().contains("must be a person"), "{refusal}");
    assert_eq!(desk.listed().await["check"], "true");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_add_shows_progress_and_outlasts_the_call_timeout() {
    let desk = Machine::desk().await;
    let program = desk.home.path().join("bin/git");
    let slow = desk.home.path().join("slow");
    std::fs::write(&slow, "").unwrap();
    std::fs::write(&program, SLOW_GIT).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let add = Running::start(desk.node.command(&["repo", "add", path(&desk.shop)]));
    // Six notes take 18 seconds, and other calls time out after 15.
    wait::until("six notes of progress", TIMEOUT, async || {
        let notes = add.stderr();
        if notes.matches("Copying shop: ").count() >= 6 { Ok(()) } else { Err(notes) }
    })
    .await;
    std::fs::remove_file(slow).unwrap();
    assert_says(&add.wait(TIMEOUT).await, "Added shop");
}

#[tokio::test(flavor = "multi_thread")]
async fn add_refuses_names_that_a_workspace_cannot_have() {
    let desk = Machine::desk().await;
    for name in [".", "..", ".shop", ".shop.nexus"] {
        assert_refused(&desk.add(&["--name", name]).await, "is reserved");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workspace_of_a_task_cannot_become_the_owners_clone() {
    let desk = Machine::desk().await;
    let workspace = desk.node.data().join("task-worktrees/task-1-0000/shop");
    init(&workspace).await;
    let refused = desk.repo(&["add", workspace.to_str().unwrap()]).await;
    assert_refused(&refused, "in your own clone");
}
