//! `--land push`, `pr` and `branch`. Origin is a bare repository, and `gh` is a script.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Team, write_script};
use nexus_tests::wait;

use super::trap::Trap;
use super::{ADD_CART, DESK, MINI, assert_has, head};

/// Records its calls, and keeps one file for each pull request. `$4` is the branch.
const GH: &str = r#"#!/bin/sh
echo "$*" >> "$HOME/../gh-calls"
request="$HOME/../pull-request-${4##*/}"
if [ "$2" = create ]; then
  cat > "$request"
  TRAP
fi
if [ -e "$request" ]; then echo "https://forge.example/shop/pull/${4##*/}"; fi
"#;

async fn origin_tip(team: &Team, branch: &str) -> String {
    team.available().git_in(&team.origin(), &["rev-parse", branch]).await
}

/// Waits until origin's `main` is at a commit.
async fn wait_for_push(team: &Team, commit: &str) {
    wait::until(&format!("the push of {commit}"), TIMEOUT, async || {
        let tip = origin_tip(team, "main").await;
        if tip == commit { Ok(()) } else { Err(tip) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn push_mode_follows_origin_and_recovers_from_a_crash_before_the_push() {
    let mut team = Team::with_project(&[], &["--land", "push"]).await;
    let mini = &team.machines[MINI];
    mini.commit("Bypass nexus", &[("news.txt", "news\n")]).await;
    mini.git(&["push", "origin", "main"]).await;
    let id = team.add_task("Copy the news", "cp news.txt copy.txt", &[]).await;
    let pushed = text(&team.land(&id).await.code()["landed"]);
    wait_for_push(&team, &pushed).await;
    mini.git(&["pull", "--ff-only", "origin", "main"]).await;
    assert_eq!(mini.read("copy.txt").unwrap(), "news\n");

    let push = Trap::new(&team, "push");
    let hook = format!("#!/bin/sh\n{}\n", push.command());
    write_script(&team.origin().join("hooks/pre-receive"), &hook);
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "lap"]).await;
    team.wait_for_stage(&id, "review").await;
    push.arm();
    let landed = text(&team.land(&id).await.code()["landed"]);
    let pusher = push.caught().await;
    assert_eq!(origin_tip(&team, "main").await, pushed, "the log moves first");
    team.machines[pusher].lose_power();
    wait_for_push(&team, &landed).await;
    assert_eq!(head(&team).await, landed);
}

#[tokio::test(flavor = "multi_thread")]
async fn rewritten_origin_is_reported_and_neither_history_is_overwritten() {
    let team = Team::with_project(&[("list.txt", "start\n")], &["--land", "push"]).await;
    let first = team.add_task("Add a cart", ADD_CART, &[]).await;
    let pushed = text(&team.land(&first).await.code()["landed"]);
    wait_for_push(&team, &pushed).await;
    let (desk, mini) = (&team.machines[DESK], &team.machines[MINI]);
    mini.git(&["commit", "--amend", "-m", "Rewrite the history"]).await;
    mini.git(&["push", "--force", "origin", "main"]).await;
    let rewritten = origin_tip(&team, "main").await;

    let second = team.add_task("Copy the cart", "cp cart.txt copy.txt", &[]).await;
    assert_has(&team.land(&second).await.steps("prepared").concat(), "rewritten");
    assert_has(&desk.repository().await["problems"].to_string(), "rewritten");
    desk.pull().await;
    assert_eq!(desk.git(&["rev-parse", "HEAD^"]).await, pushed);
    assert_eq!(origin_tip(&team, "main").await, rewritten);

    // The fix that the problem names.
    desk.git(&["pull", "--no-rebase", "--no-edit", "origin", "main"]).await;
    desk.git(&["push", "nexus", "main"]).await;
    // A worker may push at the same moment, and win.
    desk.try_git(&["push", "origin", "main"]).await;
    wait_for_push(&team, &head(&team).await).await;
    wait::until("the end of the problem", TIMEOUT, async || {
        let problems = desk.repository().await["problems"].to_string();
        if problems == "[]" { Ok(()) } else { Err(problems) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pr_mode_opens_one_pull_request_even_if_the_merger_dies() {
    let mut team = Team::with_project(&[], &["--land", "pr"]).await;
    let (gh, start) = (Trap::new(&team, "gh"), head(&team).await);
    for machine in &team.machines {
        write_script(&machine.home().join("bin/gh"), &GH.replace("TRAP", &gh.command()));
    }
    let arguments = ["--on", "lap", "--text", "It holds the goods."];
    let id = team.add_task("Add a cart", ADD_CART, &arguments).await;
    gh.arm();
    let commit = team.approve(&id).await.commit();
    let merger = gh.caught().await;
    team.machines[merger].lose_power();

    let task = team.wait_for_stage(&id, "done").await;
    assert_eq!(task.code()["pull_request"], format!("https://forge.example/shop/pull/task-{id}"));
    let read = |name: &str| std::fs::read_to_string(team.folder().join(name)).unwrap();
    let calls = read("gh-calls");
    assert_eq!(calls.matches("pr create").count(), 1, "{calls}");
    assert_has(&calls, &format!("create --head nexus/task-{id} --base main --title Add a cart"));
    assert_has(&read(&format!("pull-request-task-{id}")), "It holds the goods.");
    assert_eq!(origin_tip(&team, &format!("nexus/task-{id}")).await, commit);
    assert_eq!(origin_tip(&team, "main").await, start);
    assert_eq!(head(&team).await, start);
}

#[tokio::test(flavor = "multi_thread")]
async fn branch_mode_keeps_branches_on_which_later_tasks_build() {
    let team = Team::with_project(&[], &["--land", "branch"]).await;
    let (mini, start) = (&team.machines[MINI], head(&team).await);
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
async fn pull_request_never_publishes_a_commit_that_origin_has_dropped() {
    let team = Team::with_project(&[("key.txt", "secret\n")], &["--land", "pr"]).await;
    let mini = &team.machines[MINI];
    let purged = head(&team).await;
    mini.git(&["push", "--force", "origin", "HEAD^:main"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.approve(&id).await;

    let why = team.wait_for_stage(&id, "escalated").await.steps("escalated").concat();
    assert_has(&why, &format!("1 in all, the newest is {purged:.7}"));
    assert_eq!(mini.git_in(&team.origin(), &["branch", "--format=%(refname:short)"]).await, "main");
}
