//! The lap's own checks of consent, just before it runs or pushes the desk's code.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, PROJECT, Team, TeamSetup, write_file};
use nexus_tests::wait;

use super::{DESK, LAP, assert_has, assert_no_failure, head};

/// Starts a team in which the lap is the only worker, and does not trust the desk.
async fn team_with_worker(arguments: &[&str]) -> Team {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_colleagues()).await;
    team.create_project(&[]).await;
    team.machines[DESK].node.trust_all().await;
    team.machines[LAP].add_repository(arguments).await;
    team.machines[DESK].add_repository(&["--max-agents", "0"]).await;
    team
}

#[tokio::test(flavor = "multi_thread")]
async fn head_from_own_origin_needs_no_answer_and_deny_stops_a_running_agent() {
    let team = team_with_worker(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    desk.commit("Published", &[("news.txt", "")]).await;
    desk.git(&["push", "origin", "main"]).await;
    desk.git(&["push", "nexus", "main"]).await;

    let task = team.add_task("Slow", "await go; touch cart.txt", &[]).await;
    let (request, _) = lap.node.wait_for_consent_request("task").await;
    lap.nexus(&["access", "consent", &request]).await;
    team.agent.wait_for_turn(&task, 1).await;
    assert!(lap.node.consent_requests().await.is_empty());

    lap.nexus(&["access", "deny", "desk"]).await;
    team.wait_for_stage(&task, "ready").await;
    let (request, _) = lap.node.wait_for_consent_request("task").await;
    lap.nexus(&["access", "consent", "--always", &request]).await;
    team.agent.wait_for_turn(&task, 2).await;
    team.agent.signal("go");
    assert_no_failure(&team.wait_for_stage(&task, "review").await);
    let audit = lap.node.nexus(&["access", "audit"]).await.success().stdout;
    assert!(audit.lines().any(|it| it.contains("send") && it.contains("desk")), "{audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_head_runs_or_reaches_origin_only_with_consent() {
    let team = team_with_worker(&["--sandbox", "--host-checks"]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let published = head(&team).await;
    let marker = lap.home().join("ran");
    write_file(&lap.home().join(".ssh/id"), "key");
    let file = "check = 'cat ~/.ssh/id && touch ~/ran'\n";
    desk.commit("Add a check", &[(".nexus.toml", file)]).await;
    desk.git(&["push", "nexus", "main"]).await;
    let (request, change) = lap.node.wait_for_consent_request("head").await;
    assert_has(&change, "cat ~/.ssh/id");
    assert!(!marker.exists());
    lap.nexus(&["access", "consent", &request]).await;
    wait::file(&marker, TIMEOUT).await;

    let unchecked = desk.commit("Unchecked", &[("unchecked.txt", "")]).await;
    desk.git(&["push", "nexus", "main"]).await;
    lap.add_repository(&["--sandbox", "--land", "push"]).await;
    let (request, change) = lap.node.wait_for_consent_request("head").await;
    assert_has(&change, "unchecked.txt");
    lap.nexus(&["access", "decline", &request]).await;
    wait::until("the head of origin", TIMEOUT, async || {
        let now = head(&team).await;
        if now == published { Ok(()) } else { Err(now) }
    })
    .await;
    assert_eq!(lap.git_in(&team.origin(), &["rev-parse", "main"]).await, published);
    assert_has(&lap.git(&["ls-remote", "nexus", "refs/heads/rescued/*"]).await, &unchecked);
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_task_writes_no_download_of_the_owners_tasks() {
    let team = team_with_worker(&["--sandbox", "--setup=touch ~/.npm/changed"]).await;
    let lap = &team.machines[LAP];
    team.add_plain_task("Cart", &[]).await;
    let (request, _) = lap.node.wait_for_consent_request("task").await;
    lap.nexus(&["access", "consent", &request]).await;

    let found = wait::until("the task's setup", TIMEOUT, async || {
        let mut search = std::process::Command::new("find");
        search.arg(lap.node.data()).args(["-path", "*caches/npm/changed"]);
        let found = nexus_tests::command::run(search).await.stdout;
        if found.contains("/colleague-caches/") { Ok(found) } else { Err(found) }
    })
    .await;
    assert!(!found.contains("/caches/"), "{found}");
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_see_only_the_caches_of_the_same_person() {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_colleagues()).await;
    let desk = &team.machines[DESK];
    team.create_project(&[(".gitignore", "build\n"), ("step-0", "true\n")]).await;
    // Every task starts behind the head, so that the queue cannot reuse the review's pass.
    let start = desk.git(&["rev-parse", "HEAD"]).await;
    desk.commit("Move the head", &[("news.txt", "")]).await;
    desk.git(&["push", "origin", "main"]).await;
    desk.node.trust_all().await;
    let run_last_step = "--check=for step in step-*; do :; done; sh -eux $step";
    desk.add_repository(&["--sandbox", "--max-agents=0", "--cache=/build", run_last_step]).await;

    let write = "mkdir -p build; touch build/$own ~/.npm/$own";
    let read = "ls build/$own ~/.npm/$own";
    let steps = [(DESK, LAP, write), (LAP, DESK, write), (DESK, LAP, read), (LAP, DESK, read)];
    for (number, (own, other, action)) in (1..).zip(steps) {
        let name = format!("step-{number}");
        let add = ["task", "add", &name, "-c", "it works", "--project", PROJECT, "--json"];
        let added = team.machines[own].try_nexus(&add).await.success().json();
        let id = text(&added["task_id"]);
        team.wait_for_stage(&id, "ready").await;

        let script =
            format!("own={own}; test ! -e build/{other}; test ! -e ~/.npm/{other}; {action}");
        desk.nexus(&["task", "claim", &id]).await;
        desk.git(&["checkout", "--detach", &start]).await;
        desk.commit("Add a step", &[(name.as_str(), script.as_str())]).await;
        desk.git(&["push", "nexus", &format!("HEAD:refs/heads/task/{id}")]).await;
        desk.nexus(&["task", "submit", &id, "--output", "It has a step."]).await;
        team.wait_for(&id, "its check", |task| task.code()["check"]["passed"] == true).await;

        drop(desk.node.nexus(&["task", "approve", &id, "--as", "bob"]).await.success());
        team.wait_for_stage(&id, "done").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_task_asks_in_a_sandbox_too() {
    let team = team_with_worker(&["--sandbox"]).await;
    let lap = &team.machines[LAP];
    let task = team.add_plain_task("Cart", &[]).await;
    let (request, _) = lap.node.wait_for_consent_request("task").await;
    assert_eq!(team.task(&task).await.stage(), "ready");
    lap.nexus(&["access", "decline", &request]).await;
    team.wait_for_stage(&task, "escalated").await;
}
