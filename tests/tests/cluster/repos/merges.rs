//! A merge finishes its task, whatever work on it is under way.

use nexus_tests::gitea::{ADMIN, Gitea};
use nexus_tests::repos::Team;

use super::branch_updates::move_target;
use super::github::open;
use super::pull_requests::{
    ADD_LINE, number, polling_team, push_as_reviewer, wait_for_alerts, wait_for_state,
};
use super::{ADD_CART, DESK, MINI, assert_has};

async fn on_main(team: &Team, file: &str) -> String {
    let mini = &team.machines[MINI];
    mini.git(&["fetch", "origin", "main"]).await;
    mini.git(&["show", &format!("FETCH_HEAD:{file}")]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn fix_in_review_becomes_a_follow_up_task_and_the_dependent_goes_on() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--land", "pr"]).await;
    let first = team.add_task("Add a cart", ADD_LINE, &[]).await;
    let opened = team.land(&first).await;
    let second = team.add_task("Add tax", "echo tax > tax.txt", &["--after", &first]).await;
    team.approve(&second).await;
    shop.set_status(&opened.commit(), "failure", "2 tests failed").await;
    team.agent.wait_for_turn(&first, 2).await;
    team.wait_for_stage(&first, "review").await;

    let merged = shop.squash(number(&opened)).await;
    let done = wait_for_state(&team, &first, "merged").await;
    assert_eq!((done.stage(), &done.code()["landed"]), ("done", &merged.into()));
    assert_has(&done.steps("commented").concat(), "is now task 3");
    let diff = desk.nexus(&["task", "show", &first, "--diff"]).await;
    assert!(diff.contains("+turn 1") && !diff.contains("turn 2"), "{diff}");
    wait_for_state(&team, &second, "open").await;

    assert_has(&desk.nexus(&["task", "show", "3", "--diff"]).await, "+turn 2");
    shop.squash(number(&team.land("3").await)).await;
    assert_eq!(on_main(&team, "cart.txt").await, "turn 1\nturn 2");
    assert!(team.agent.turns("3").is_empty());
    desk.wait_for_cleanup(&first).await;
    assert!(team.task(&first).await.code()["rescued"].is_null());
    wait_for_alerts(&team, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn resolution_is_dropped_when_a_reviewer_resolves_the_conflict_first() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_CART).await else { return };
    move_target(&team, "cart.txt", "basket\n").await;
    team.agent.wait_for_turn("1", 2).await;
    team.wait_for_stage("1", "review").await;

    let mini = &team.machines[MINI];
    mini.git(&["fetch", "origin", "nexus/task-1"]).await;
    mini.git(&["merge", "--strategy=ours", "--no-edit", "FETCH_HEAD"]).await;
    mini.commit("Keep both", &[("cart.txt", "basket and cart\n")]).await;
    mini.git(&["push", "origin", "HEAD:nexus/task-1"]).await;
    server.squash(1).await;

    let done = wait_for_state(&team, "1", "merged").await;
    assert_eq!(done.stage(), "done");
    assert_has(&done.steps("commented").concat(), "is dropped");
    let desk = &team.machines[DESK];
    desk.wait_for_cleanup("1").await;
    assert!(team.task("1").await.code()["rescued"].is_null());
    assert!(desk.task("2").await.is_err(), "there is no follow-up task");
    assert_eq!(on_main(&team, "cart.txt").await, "basket and cart");
}

#[tokio::test(flavor = "multi_thread")]
async fn turn_that_a_merge_cuts_off_continues_only_after_an_approval() {
    let team = polling_team().await;
    let script = "if [ $turn = 1 ]; then echo cart > cart.txt
        else tool sh -c 'echo half > total.txt'; await never; fi";
    let Some(server) = open(&team, script).await else { return };
    server.review(ADMIN, 1, "cart.txt", "Add a total").await;
    team.wait_for_checkpoint("1", "total.txt").await;

    server.squash(1).await;
    assert_eq!(wait_for_state(&team, "1", "merged").await.stage(), "done");
    team.wait_for_stage("2", "pending_approval").await;
    let desk = &team.machines[DESK];
    assert_has(&desk.nexus(&["inbox"]).await, "Follow up on task 1");
    desk.wait_for_cleanup("1").await;
    assert!(team.agent.turns("2").is_empty());

    team.agent.set_script("Follow up on task 1: Add a cart", "echo whole >> total.txt");
    desk.nexus(&["task", "approve-start", "2"]).await;
    assert_has(&team.agent.wait_for_turn("2", 1).await.prompt, "Add a total");
    server.squash(number(&team.land("2").await)).await;
    let description = server.get("pulls/2").await["body"].to_string();
    assert!(
        description.contains("/pull/1") && !description.contains("Add a total"),
        "{description}"
    );
    assert_eq!(on_main(&team, "total.txt").await, "half\nwhole");
}

#[tokio::test(flavor = "multi_thread")]
async fn change_that_a_reviewer_has_edited_and_a_bot_lands_finishes_its_task() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_CART).await else { return };
    push_as_reviewer(&team, "1", "cart.txt", "trolley\n").await;
    server.call(ADMIN, "PATCH pulls/1", serde_json::json!({"state": "closed"})).await;
    assert_eq!(wait_for_state(&team, "1", "closed").await.stage(), "escalated");

    let squash = move_target(&team, "cart.txt", "trolley\n").await;
    let done = wait_for_state(&team, "1", "merged").await;
    assert_eq!((done.stage(), &done.code()["landed"]), ("done", &squash.into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn task_that_is_closed_and_cancelled_is_done_after_a_later_merge() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_CART).await else { return };
    let second = team.add_task("Add tax", "echo tax > tax.txt", &["--after", "1"]).await;
    team.approve(&second).await;
    server.call(ADMIN, "PATCH pulls/1", serde_json::json!({"state": "closed"})).await;
    wait_for_state(&team, "1", "closed").await;
    team.machines[DESK].nexus(&["task", "cancel", "1"]).await;
    team.wait_for_stage(&second, "escalated").await;

    server.call(ADMIN, "PATCH pulls/1", serde_json::json!({"state": "open"})).await;
    server.squash(1).await;
    assert_eq!(wait_for_state(&team, "1", "merged").await.stage(), "done");
    wait_for_state(&team, &second, "open").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_fix_stays_under_a_branch_when_its_open_pull_request_is_merged() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_LINE).await else { return };
    server.review(ADMIN, 1, "cart.txt", "Add a total").await;
    team.agent.wait_for_turn("1", 2).await;
    team.wait_for_stage("1", "review").await;
    let desk = &team.machines[DESK];
    assert_has(&desk.try_nexus(&["task", "cancel", "1"]).await.to_string(), "is still open");

    server.squash(1).await;
    let done = wait_for_state(&team, "1", "merged").await;
    assert_eq!(done.stage(), "done");
    let fix = desk.fetch(done.code()["rescued"][0].as_str().unwrap()).await;
    assert_eq!(desk.git(&["show", &format!("{fix}:cart.txt")]).await, "turn 1\nturn 2");
}

#[tokio::test(flavor = "multi_thread")]
async fn revert_is_named_after_the_task_and_not_its_last_fix() {
    let team = polling_team().await;
    let script = "echo \"turn $turn\" >> cart.txt; answer=\"Commit message: Line $turn\"";
    let Some(server) = open(&team, script).await else { return };
    server.review(ADMIN, 1, "cart.txt", "Add a total").await;
    team.agent.wait_for_turn("1", 2).await;
    team.land("1").await;
    server.squash(1).await;
    wait_for_state(&team, "1", "merged").await;
    let shown = team.machines[DESK].nexus(&["task", "show", "1"]).await;
    assert_has(&shown, "Its diff is only its latest change");

    team.machines[DESK].nexus(&["task", "revert", "1"]).await;
    wait_for_state(&team, "2", "open").await;
    assert_eq!(server.get("pulls/2").await["title"], "Revert \"Add a cart\"");
}
