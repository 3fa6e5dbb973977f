//! The forge decides whether a pull request can merge, git decides whether its change has landed,
//! and an ordinary member's login is enough.

use nexus_tests::gitea::{ADMIN, Gitea, READER};
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::json;

use super::branch_updates::{move_target, wait_for_update};
use super::github::{open, wait_for_step};
use super::pull_requests::{
    ADD_LINE, number, polling_team, polling_team_with, wait_for_alerts, wait_for_state,
};
use super::{ADD_CART, DESK, MINI, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn optional_checks_block_nothing_on_github() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_LINE).await else { return };
    server.control(json!({"protection": {"required": ["test"]}})).await;
    wait_for_alerts(&team, &["requires the check test"]).await;
    assert_eq!(wait_for_step(&team, "checking").await["awaited"], json!(["test"]));
    let shown = team.machines[DESK].nexus(&["task", "show", "1"]).await;
    assert_has(&shown, "it waits for its checks: test");

    server.run_job(1, json!({"name": "preview", "conclusion": "failure"})).await;
    server.run_job(1, json!({"name": "coverage"})).await;
    server.run_job(1, json!({"name": "test", "conclusion": "success"})).await;
    wait_for_step(&team, "awaits_merge").await;
    wait_for_alerts(&team, &[]).await;
    assert_eq!(team.agent.turns("1").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_gets_the_failure_behind_a_required_summary_job() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_LINE).await else { return };
    server.control(json!({"protection": {"required": ["ci-ok"]}})).await;
    for (turn, summary) in [(2, "failure"), (3, "skipped")] {
        let log = format!("FAILED before {summary}\n");
        server.run_job(1, json!({"name": "test", "conclusion": "failure", "log": log})).await;
        server.run_job(1, json!({"name": "ci-ok", "conclusion": summary})).await;
        let prompt = team.agent.wait_for_turn("1", turn).await.prompt;
        assert_has(&prompt, "CI failed: test");
        assert_has(&prompt, &format!("> FAILED before {summary}"));
        team.land("1").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_gets_the_failure_of_an_unnamed_check_that_blocks_the_merge() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_LINE).await else { return };
    server.control(json!({"protection": {"required": ["test"]}})).await;
    server.run_job(1, json!({"name": "test", "conclusion": "success"})).await;
    server.control(json!({"pull": {"number": 1, "mergeStateStatus": "BLOCKED"}})).await;
    server.run_job(1, json!({"name": "policy", "conclusion": "failure"})).await;
    assert_has(&team.agent.wait_for_turn("1", 2).await.prompt, "CI failed: policy");
}

#[tokio::test(flavor = "multi_thread")]
async fn fine_grained_token_sees_that_a_required_job_has_passed() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_LINE).await else { return };
    let blocked = json!({"number": 1, "mergeStateStatus": "BLOCKED"});
    let required = json!({"required": ["test"]});
    server.control(json!({"canReadChecks": false, "protection": required, "pull": blocked})).await;
    assert_eq!(wait_for_step(&team, "checking").await["awaited"], json!(["test"]));

    server.run_job(1, json!({"name": "test", "workflow": "ci", "conclusion": "success"})).await;
    wait_for_step(&team, "blocked").await;
    wait_for_alerts(&team, &["a rule of the forge blocks its merge"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ruleset_names_the_required_checks_and_the_merge_method() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_CART).await else { return };
    let checks = json!({
        "required_status_checks": [{"context": "test"}],
        "strict_required_status_checks_policy": false,
    });
    let methods = json!({
        "allowed_merge_methods": ["rebase"], "dismiss_stale_reviews_on_push": false,
        "require_code_owner_review": false, "require_last_push_approval": false,
        "required_approving_review_count": 0, "required_review_thread_resolution": false,
    });
    let rules = json!([
        {"type": "required_status_checks", "parameters": checks},
        {"type": "pull_request", "parameters": methods},
    ]);
    server.control(json!({"rules": rules})).await;
    server.run_job(1, json!({"name": "preview", "conclusion": "failure"})).await;
    wait_for_alerts(&team, &["requires the check test"]).await;

    let head = move_target(&team, "tax.txt", "tax\n").await;
    server.run_job(1, json!({"name": "test", "conclusion": "failure"})).await;
    let tip = wait_for_update(&team, &head).await;
    let parents = team.machines[MINI].git(&["log", "-1", "--format=%P", &tip]).await;
    assert_eq!(parents, head);
    assert_eq!(team.agent.turns("1").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn fine_grained_token_needs_one_request_for_a_poll_and_sees_a_status() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_LINE).await else { return };
    server.control(json!({"canReadChecks": false})).await;
    let wait_for_polls = async |count: u64| {
        server.control(json!({"resetCounts": true})).await;
        wait::until("the polls", TIMEOUT, async || {
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            let counts = server.control(json!({})).await;
            if counts["reads"]["1"].as_u64() >= Some(count) { Ok(counts) } else { Err(counts) }
        })
        .await
    };
    wait_for_polls(3).await;
    let counts = wait_for_polls(4).await;
    let routes = Vec::from_iter(counts["requests"].as_object().unwrap().keys());
    assert_eq!(routes.len(), 2, "only the query and the list of runs: {counts}");

    let commit = team.task("1").await.commit();
    let status = json!({"context": "ci", "state": "failure", "description": "2 tests failed"});
    server.call(ADMIN, &format!("POST statuses/{commit}"), status).await;
    assert_has(&team.agent.wait_for_turn("1", 2).await.prompt, "2 tests failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn required_status_that_never_comes_is_named_on_gitea() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    let rule = json!({
        "rule_name": "main", "enable_status_check": true, "status_check_contexts": ["unit/*"],
    });
    shop.call(ADMIN, "POST branch_protections", rule).await;
    team.machines[DESK].add_repository(&["--land", "pr"]).await;
    let id = team.add_task("Add a cart", ADD_LINE, &[]).await;
    let commit = team.land(&id).await.commit();

    shop.set_status(&commit, "failure", "The preview has failed").await;
    wait_for_alerts(&team, &["requires the check unit/*"]).await;
    let status = json!({"context": "unit/linux", "state": "success"});
    shop.call(ADMIN, &format!("POST statuses/{commit}"), status).await;
    wait_for_step(&team, "awaits_merge").await;
    wait_for_alerts(&team, &[]).await;
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_member_gets_the_owners_review_and_the_log_of_a_job() {
    let Some(gitea) = Gitea::start().await else { return };
    let workflow = "on: pull_request\njobs:\n  test:\n    runs-on: any\n    steps: [{run: make}]\n";
    let team = polling_team_with(&[(".gitea/workflows/ci.yml", workflow)]).await;
    let mut shop = gitea.host(&team).await;
    shop.move_to_organization(&team).await;
    shop.configure(json!({"has_actions": true})).await;
    team.machines[DESK].add_repository(&["--land", "pr"]).await;
    let id = team.add_task("Add a cart", ADD_LINE, &[]).await;
    let pull = number(&team.land(&id).await);

    let comment = json!({"body": "Preview deployed"});
    shop.call(READER, &format!("POST issues/{pull}/comments"), comment).await;
    team.wait_for(&id, "a withheld comment", |task| {
        task.code()["pull_request_status"]["withheld"] == json!([READER])
    })
    .await;
    wait_for_alerts(&team, &[]).await;

    shop.fail_next_job("FAILED test_total").await;
    assert_has(&team.agent.wait_for_turn(&id, 2).await.prompt, "> FAILED test_total");
    team.land(&id).await;
    shop.review(ADMIN, pull, "REQUEST_CHANGES", "cart.txt", "Add a total").await;
    assert_has(&team.agent.wait_for_turn(&id, 3).await.prompt, "Add a total");
}

#[tokio::test(flavor = "multi_thread")]
async fn change_that_a_bot_lands_finishes_its_task_before_or_after_the_closing() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    team.machines[DESK].add_repository(&["--land", "pr"]).await;
    let first = team.add_task("Add a cart", ADD_CART, &[]).await;
    let pull = number(&team.land(&first).await);
    let second = team.add_task("Add tax", "echo tax > tax.txt", &["--after", &first]).await;
    team.approve(&second).await;

    move_target(&team, "cart.txt", "cart\n").await;
    shop.set_state(pull, "closed").await;
    assert!(wait_for_state(&team, &first, "merged").await.steps("escalated").is_empty());

    let pull = number(&team.wait_for_stage(&second, "done").await);
    // An emptied branch adds nothing to the target, and yet its task has not landed.
    let emptied = format!("HEAD:refs/heads/nexus/task-{second}");
    team.machines[MINI].git(&["push", "--force", "origin", &emptied]).await;
    shop.set_state(pull, "closed").await;
    assert_eq!(wait_for_state(&team, &second, "closed").await.stage(), "escalated");
    move_target(&team, "tax.txt", "tax\n").await;
    assert_eq!(wait_for_state(&team, &second, "merged").await.stage(), "done");
}
