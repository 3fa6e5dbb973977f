//! nexus brings the target into a pull request that is red or has to be up to date.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_tests::gitea::{ADMIN, Gitea, Project, WORKER};
use nexus_tests::github::GitHub;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::Team;
use nexus_tests::wait;
use serde_json::{Value, json};

use super::forge::Forge;
use super::github::{open, wait_for_step};
use super::pull_requests::{
    number, polling_team, polling_team_with, push_as_reviewer, wait_for_alerts, wait_for_state,
};
use super::{ADD_CART, DESK, MINI, assert_has};

/// Pushes a colleague's commit to origin's `main`, and returns it.
pub(super) async fn move_target(team: &Team, file: &str, content: &str) -> String {
    let mini = &team.machines[MINI];
    mini.git(&["fetch", "origin", "main"]).await;
    mini.git(&["checkout", "--detach", "FETCH_HEAD"]).await;
    let commit = mini.commit("Do other work", &[(file, content)]).await;
    mini.git(&["push", "origin", "HEAD:main"]).await;
    commit
}

/// Returns the settings with which Gitea allows only rebases.
fn only_rebases() -> Value {
    json!({
        "has_pull_requests": true, "allow_merge_commits": false, "allow_squash_merge": false,
        "default_merge_style": "rebase",
    })
}

/// Waits until the branch of task 1 has a commit, and returns its tip.
pub(super) async fn wait_for_update(team: &Team, commit: &str) -> String {
    let mini = &team.machines[MINI];
    wait::until("the update of the branch", TIMEOUT, async || {
        tokio::time::sleep(Duration::from_millis(300)).await;
        mini.git(&["fetch", "origin", "nexus/task-1"]).await;
        let found = mini.try_git(&["merge-base", "--is-ancestor", commit, "FETCH_HEAD"]).await;
        if found.status.success() { Ok(()) } else { Err(found) }
    })
    .await;
    mini.git(&["rev-parse", "FETCH_HEAD"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn red_target_costs_one_turn_and_its_fix_reaches_the_branch() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_CART).await else { return };
    let job = async |conclusion: &str| {
        server.run_job(1, json!({"name": "test", "conclusion": conclusion})).await;
    };
    let broken = move_target(&team, "tax.txt", "broken\n").await;
    job("success").await;
    wait_for_step(&team, "awaits_merge").await;
    let green = server.get("pulls/1").await["head"]["sha"].take();
    assert_eq!(green, team.task("1").await.commit(), "a green branch stays as it is");

    job("failure").await;
    wait_for_update(&team, &broken).await;
    assert_eq!(team.agent.turns("1").len(), 1);
    job("failure").await;
    team.agent.wait_for_turn("1", 2).await;
    wait_for_alerts(&team, &["still fails"]).await;

    let still_broken = move_target(&team, "tax.txt", "still broken\n").await;
    wait_for_update(&team, &still_broken).await;
    wait_for_alerts(&team, &[]).await;
    job("failure").await;
    wait_for_alerts(&team, &["still fails"]).await;

    let fixed = move_target(&team, "tax.txt", "fixed\n").await;
    wait_for_update(&team, &fixed).await;
    job("success").await;
    wait_for_step(&team, "awaits_merge").await;
    wait_for_alerts(&team, &[]).await;
    assert_eq!(team.agent.turns("1").len(), 2);
    let task = team.task("1").await;
    assert_eq!(task.steps("accepted").len(), 1);
    assert_eq!(task.steps("commented").concat().matches("was updated with main").count(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn update_that_fails_the_check_is_not_pushed_and_reaches_the_inbox() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_CART).await else { return };
    let check = "! { test -e cart.txt && test -e basket.txt; }";
    team.machines[DESK].add_repository(&["--check", check]).await;
    let before = server.get("pulls/1").await["head"]["sha"].take();

    server.control(json!({"protection": {"isStrict": true}})).await;
    move_target(&team, "basket.txt", "basket\n").await;
    wait_for_alerts(&team, &["fails once that commit is brought in"]).await;
    assert_eq!(server.get("pulls/1").await["head"]["sha"], before);
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_pull_requests_that_must_be_up_to_date_cause_at_most_twenty_runs() {
    let team = polling_team().await;
    let Some(server) = GitHub::start(&team) else { return };
    server.install(&team.machines[DESK], "").await;
    server.control(json!({"protection": {"required": ["test"], "isStrict": true}})).await;
    merge_in_turns(&team, &Forge::GitHub(server), 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn administrators_login_updates_outdated_pull_requests_on_gitea() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    shop.call(ADMIN, &format!("PUT collaborators/{WORKER}"), json!({"permission": "admin"})).await;
    block_outdated(&shop).await;
    assert!(!adding_output(&team).await.contains("up_to_date"));
    merge_in_turns(&team, &Forge::Gitea(shop), 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_login_updates_outdated_pull_requests_on_gitea_if_the_project_says_so() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team_with(&[(".nexus.toml", "[pull_requests]\nup_to_date = true")]).await;
    let mut shop = gitea.host(&team).await;
    shop.move_to_organization(&team).await;
    block_outdated(&shop).await;
    assert_has(&adding_output(&team).await, "set `up_to_date = true`");
    merge_in_turns(&team, &Forge::Gitea(shop), 4).await;
}

async fn block_outdated(shop: &Project<'_>) {
    let rule = json!({
        "rule_name": "ma*", "block_on_outdated_branch": true, "enable_status_check": true,
        "status_check_contexts": ["ci"],
    });
    shop.call(ADMIN, "POST branch_protections", rule).await;
}

async fn adding_output(team: &Team) -> String {
    let added = team.machines[DESK].try_nexus(&["repo", "add", "shop", "--land", "pr"]).await;
    added.success().to_string()
}

/// Merges pull requests that have to be up to date, with at most two runs of CI for each.
async fn merge_in_turns(team: &Team, forge: &Forge<'_>, count: usize) {
    team.machines[DESK].add_repository(&["--land", "pr", "--max-agents=2"]).await;
    let mut ids = Vec::new();
    for _ in 0..count {
        ids.push(team.add_task("Add a file", "echo new > file-$task", &[]).await);
    }
    for id in &ids {
        team.land(id).await;
    }

    // CI runs for each new commit, and a colleague merges whatever the forge allows.
    let mut tested = BTreeSet::new();
    wait::until("all merges", TIMEOUT * 6, async || {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let open = forge.pulls("open").await;
        for pull in &open {
            let commit = text(&pull["head"]["sha"]);
            if tested.insert(commit.clone()) {
                forge.run_ci(&commit, "success").await;
                continue;
            }
            forge.try_merge(pull["number"].as_u64().unwrap()).await;
        }
        if open.is_empty() { Ok(()) } else { Err(open.len()) }
    })
    .await;

    assert!((count + 1..=count * 2).contains(&tested.len()), "{} runs", tested.len());
    for id in &ids {
        wait_for_state(team, id, "merged").await;
        assert_eq!(team.agent.turns(id).len(), 1);
    }
    wait_for_alerts(team, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rebase_keeps_a_reviewers_commit_and_the_resolution_of_a_conflict() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    shop.configure(only_rebases()).await;
    team.machines[DESK].add_repository(&["--land", "pr"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.land(&id).await;
    let theirs = push_as_reviewer(&team, &id, "note.txt", "note\n").await;
    let head = move_target(&team, "tax.txt", "tax\n").await;

    shop.set_status(&theirs, "failure", "2 tests failed").await;
    let tip = wait_for_update(&team, &head).await;
    let range = format!("{head}..{tip}");
    let log = team.machines[MINI].git(&["log", "--format=%an: %s", &range]).await;
    assert_eq!(log, "Owner of mini: Apply a suggestion\nOwner of desk: Add a cart");
    assert_eq!(team.agent.turns(&id).len(), 1);

    let head = move_target(&team, "cart.txt", "basket\n").await;
    team.agent.wait_for_turn(&id, 2).await;
    let pull = number(&team.land(&id).await);
    let merged = wait::until("the forge's rebase", TIMEOUT, async || {
        tokio::time::sleep(Duration::from_millis(500)).await;
        shop.try_merge(pull, "rebase").await
    })
    .await;

    wait_for_state(&team, &id, "merged").await;
    wait_for_alerts(&team, &[]).await;
    let mini = &team.machines[MINI];
    mini.git(&["fetch", "origin", "main"]).await;
    let log = mini.git(&["log", "--format=%an: %s", &format!("{head}..{merged}")]).await;
    assert_eq!(log, "Owner of mini: Apply a suggestion\nOwner of desk: Add a cart");
    assert_eq!(mini.git(&["show", &format!("{merged}:cart.txt")]).await, "cart");
}

#[tokio::test(flavor = "multi_thread")]
async fn rebase_keeps_each_commit_that_has_changed_a_conflicting_line() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    shop.configure(only_rebases()).await;
    team.machines[DESK].add_repository(&["--land", "pr"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    let pull = number(&team.land(&id).await);
    push_as_reviewer(&team, &id, "cart.txt", "trolley\n").await;

    let head = move_target(&team, "cart.txt", "basket\n").await;
    team.agent.wait_for_turn(&id, 2).await;
    team.land(&id).await;
    let merged = wait::until("the forge's rebase", TIMEOUT, async || {
        tokio::time::sleep(Duration::from_millis(500)).await;
        shop.try_merge(pull, "rebase").await
    })
    .await;

    let mini = &team.machines[MINI];
    mini.git(&["fetch", "origin", "main"]).await;
    let log = mini.git(&["log", "--format=%an: %s", &format!("{head}..{merged}")]).await;
    let expected = [
        "Owner of desk: Resolve the conflicts with main",
        "Owner of mini: Apply a suggestion",
        "Owner of desk: Add a cart",
    ];
    assert_eq!(log, expected.join("\n"));
    assert_eq!(mini.git(&["show", &format!("{merged}:cart.txt")]).await, "cart");
}

#[tokio::test(flavor = "multi_thread")]
async fn update_that_dismisses_an_approval_waits_for_the_next_one() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team_with(&[("list.txt", "a\nb\nc\n")]).await;
    let shop = gitea.host(&team).await;
    team.machines[DESK].add_repository(&["--land", "pr"]).await;
    let id = team.add_task("Add a cart", "echo cart >> list.txt", &[]).await;
    let opened = team.land(&id).await;
    // Gitea keeps an approval unless the update changes one of the pull request's files.
    let head = move_target(&team, "list.txt", "tax\nb\nc\n").await;
    let rule = json!({
        "rule_name": "main", "required_approvals": 1, "ignore_stale_approvals": true,
        "dismiss_stale_approvals": true,
    });
    shop.call(ADMIN, "POST branch_protections", rule).await;
    let approve = async || {
        let reviews = format!("POST pulls/{}/reviews", number(&opened));
        shop.call(ADMIN, &reviews, json!({"event": "APPROVED"})).await;
        wait_for_step(&team, "awaits_merge").await;
    };
    wait_for_step(&team, "awaits_review").await;
    approve().await;

    shop.set_status(&opened.commit(), "failure", "2 tests failed").await;
    wait_for_update(&team, &head).await;
    wait_for_step(&team, "awaits_review").await;
    approve().await;
    wait_for_alerts(&team, &[]).await;
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn target_that_moves_faster_than_ci_ends_in_one_inbox_item() {
    let team = polling_team().await;
    let Some(server) = open(&team, ADD_CART).await else { return };
    server.control(json!({"protection": {"required": ["test"], "isStrict": true}})).await;
    for round in 0..5 {
        let head = move_target(&team, "tax.txt", &format!("{round}\n")).await;
        wait_for_update(&team, &head).await;
    }

    move_target(&team, "tax.txt", "last\n").await;
    wait_for_alerts(&team, &["keeps moving"]).await;
    assert_eq!(team.agent.turns("1").len(), 1);
}
