//! `--land push` and `branch`. Origin is a bare repository.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{PROJECT, Team, write_script};
use nexus_tests::wait;

use super::trap::Trap;
use super::{ADD_CART, DESK, LAP, MINI, assert_has, head, team_with_clones};

async fn origin_tip(team: &Team, branch: &str) -> String {
    team.available().git_in(&team.origin(), &["rev-parse", branch]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn push_mode_follows_origin_and_recovers_from_a_crash_before_the_push() {
    let mut team = Team::with_project(&[], &["--land", "push"]).await;
    let mini = &team.machines[MINI];
    mini.commit("Bypass nexus", &[("news.txt", "news\n")]).await;
    mini.git(&["push", "origin", "main"]).await;
    let id = team.add_task("Copy the news", "cp news.txt copy.txt", &[]).await;
    let pushed = text(&team.land(&id).await.code()["landed"]);
    assert_eq!(origin_tip(&team, "main").await, pushed);
    mini.git(&["pull", "--ff-only", "origin", "main"]).await;
    assert_eq!(mini.read("copy.txt").unwrap(), "news\n");

    let push = Trap::new(&team, "push");
    let hook = format!("#!/bin/sh\n{}\n", push.command());
    write_script(&team.origin().join("hooks/pre-receive"), &hook);
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "lap"]).await;
    team.wait_for_stage(&id, "review").await;
    push.arm();
    team.approve(&id).await;
    let pusher = push.caught().await;
    assert_eq!(head(&team).await, pushed, "origin moves first");
    assert_eq!(team.task(&id).await.stage(), "merging");
    team.machines[pusher].lose_power();
    let landed = text(&team.wait_for_stage(&id, "done").await.code()["landed"]);
    assert_eq!(origin_tip(&team, "main").await, landed);
    assert_eq!(origin_tip(&team, "main^@").await, pushed);
    assert_eq!(head(&team).await, landed);
}

#[tokio::test(flavor = "multi_thread")]
async fn head_follows_a_rewritten_origin_and_dropped_commits_stay_unpublished() {
    let team = Team::with_project(&[("key.txt", "secret\n")], &["--land", "push"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for_stage(&id, "review").await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    mini.git(&["push", "--force", "origin", "HEAD^:main"]).await;
    let rewound = origin_tip(&team, "main").await;

    desk.commit("Add news", &[("news.txt", "news\n")]).await;
    let refused = desk.try_git(&["push", "nexus", "main"]).await;
    assert_has(&refused.stderr, "would publish it again");
    assert_eq!(head(&team).await, rewound);
    team.land(&id).await;
    assert_eq!(origin_tip(&team, "main^@").await, rewound);
    let forced = desk.try_git(&["push", "--force", "nexus", "main"]).await;
    assert_has(&forced.stderr, "refuses force pushes");

    desk.git(&["rebase", "--onto", &desk.fetch("main").await, "HEAD^"]).await;
    desk.git(&["push", "nexus", "main"]).await;
    assert_eq!(origin_tip(&team, "main").await, head(&team).await);
    let files = desk.git_in(&team.origin(), &["ls-tree", "--name-only", "main"]).await;
    assert_eq!(files, "README.md\ncart.txt\nnews.txt");
    assert_eq!(desk.repository().await["problems"].to_string(), "[]");
}

#[tokio::test(flavor = "multi_thread")]
async fn branch_mode_keeps_branches_on_which_later_tasks_build() {
    let team = Team::with_project(&[], &["--land", "branch"]).await;
    let mini = &team.machines[MINI];
    let start = head(&team).await;
    let first = team.add_task("Add a cart", ADD_CART, &["--on", "desk"]).await;
    let arguments = ["--on", "lap", "--after", &first];
    let second = team.add_task("Copy the cart", "cp cart.txt copy.txt", &arguments).await;
    for id in [&first, &second] {
        let task = team.land(id).await;
        assert!(task.code()["landed"].is_null(), "{task}");
        assert_eq!(mini.fetch(&format!("task/{id}")).await, task.commit());
    }
    assert_eq!(mini.git(&["show", "FETCH_HEAD:copy.txt"]).await, "cart");
    assert_eq!(mini.pull().await, start);
    assert_eq!(mini.git_in(&team.origin(), &["branch", "--format=%(refname:short)"]).await, "main");
}

#[tokio::test(flavor = "multi_thread")]
async fn merge_mode_replays_only_what_origin_lacks_and_can_be_reset() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    let cart = desk.commit("Add a cart", &[("cart.txt", "one\n")]).await;
    desk.commit("Add a tax", &[("tax.txt", "ours\n")]).await;
    desk.git(&["push", "nexus", "main"]).await;
    mini.fetch("main").await;
    mini.commit("Add news", &[("news.txt", "news\n")]).await;
    mini.git(&["cherry-pick", &cart]).await;
    let theirs = mini.commit("Fill the cart", &[("cart.txt", "one\ntwo\n")]).await;
    mini.git(&["push", "origin", "main"]).await;
    let id = team.add_task("Copy the files", "cat cart.txt tax.txt > copy.txt", &[]).await;
    team.land(&id).await;
    let old = mini.fetch("main").await;
    assert_eq!(mini.git(&["rev-parse", "FETCH_HEAD~2"]).await, theirs);
    assert_eq!(mini.git(&["show", "FETCH_HEAD:copy.txt"]).await, "one\ntwo\nours");

    let theirs = mini.commit("Add another tax", &[("tax.txt", "theirs\n")]).await;
    mini.git(&["push", "origin", "main"]).await;
    let id = team.add_task("Add a coupon", "echo coupon > coupon.txt", &[]).await;
    team.wait_for_stage(&id, "review").await;
    assert_has(&mini.repository().await["problems"].to_string(), "conflict with origin in tax.txt");
    mini.git(&["push", "--force", "nexus", "main"]).await;
    assert_eq!(mini.fetch(&format!("rescued/head-{old:.7}")).await, old);
    team.land(&id).await;
    mini.fetch("main").await;
    assert_eq!(mini.git(&["rev-parse", "FETCH_HEAD^@"]).await, theirs);
}

#[tokio::test(flavor = "multi_thread")]
async fn task_of_a_worker_with_a_fork_lands_on_the_recorded_origin() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    desk.add_repository(&["--land", "push", "--max-agents", "0"]).await;
    let origin = team.origin();
    let fork = team.folder().join("fork.git");
    let fork_url = fork.to_str().unwrap();
    lap.git(&["clone", "--bare", origin.to_str().unwrap(), fork_url]).await;
    lap.git(&["remote", "set-url", "origin", fork_url]).await;
    let before = origin_tip(&team, "main").await;
    let add = ["repo", "add", PROJECT, "--sandbox=false"];
    let added = lap.try_nexus(&add).await.success().to_string();
    assert_has(&added, "/fork instead of");

    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    let landed = text(&team.land(&id).await.code()["landed"]);
    assert_eq!(origin_tip(&team, "main").await, landed);
    assert_eq!(lap.git_in(&fork, &["rev-parse", "main"]).await, before);
    lap.pull().await;
    lap.commit("Add news", &[("news.txt", "news\n")]).await;
    assert_has(&lap.try_git(&["push", "nexus", "main"]).await.stderr, "instead of");
    assert_eq!(head(&team).await, landed);

    lap.git(&["remote", "set-url", "origin", &format!("file://{}", origin.display())]).await;
    lap.git(&["push", "nexus", "main"]).await;
    assert_eq!(origin_tip(&team, "main^").await, landed);
}

#[tokio::test(flavor = "multi_thread")]
async fn push_url_of_another_repository_lands_nothing() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let fork = team.folder().join("fork.git");
    desk.git(&["clone", "--bare", team.origin().to_str().unwrap(), fork.to_str().unwrap()]).await;
    desk.git(&["remote", "set-url", "--push", "origin", fork.to_str().unwrap()]).await;
    desk.add_repository(&["--land", "push"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    let before = origin_tip(&team, "main").await;
    assert_has(&desk.try_nexus(&["repo", "list"]).await.to_string(), "pushurl leads to");
    team.approve(&id).await;
    wait::until("the reason", TIMEOUT, async || {
        let shown = desk.nexus(&["task", "show", &id]).await;
        if shown.contains("pushurl leads to") { Ok(()) } else { Err(shown) }
    })
    .await;
    assert_eq!(desk.git_in(&fork, &["rev-parse", "main"]).await, before);

    // A wrong alias does not make the task count as landed.
    desk.add_repository(&["--origin", "alias"]).await;
    let task = team.wait_for_stage(&id, "escalated").await;
    assert!(task.code()["landed"].is_null());
    assert_has(&desk.nexus(&["task", "show", &id]).await, "has not changed");
}
