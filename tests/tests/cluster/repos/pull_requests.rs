//! `--land pr` and `task add --issue`, against a real Gitea.

use nexus_rt::Timings;
use nexus_tests::gitea::{ADMIN, Gitea, READER, WORKER};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Task, Team, TeamSetup};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{ADD_CART, DESK, MINI, assert_has, head};

/// The script of a task that adds a line in each turn.
pub(super) const ADD_LINE: &str = "echo \"turn $turn\" >> cart.txt; answer='I added a line.'";

/// Starts a team with clones, whose nodes poll a forge every second.
pub(super) async fn polling_team() -> Team {
    polling_team_with(&[]).await
}

pub(super) async fn polling_team_with(files: &[(&str, &str)]) -> Team {
    let mut setup = TeamSetup::new(Link::Loopback);
    for node in &mut setup.nodes {
        node.variables.push((Timings::SPEED_VARIABLE.into(), "1".into()));
    }
    let team = Box::pin(setup.start()).await;
    team.create_project(files).await;
    team
}

pub(super) async fn wait_for_state(team: &Team, id: &str, state: &str) -> Task {
    team.wait_for(id, state, |task| task.code()["pull_request_state"] == state).await
}

/// Waits until the repository's Inbox items are exactly those that contain these texts.
pub(super) async fn wait_for_alerts(team: &Team, parts: &[&str]) {
    wait::until(&format!("the alerts {parts:?}"), TIMEOUT, async || {
        let status = team.available().node.nexus(&["status", "--json"]).await.json();
        let alerts = status["repositoryAlerts"].as_array().into_iter().flatten();
        let alerts: Vec<_> = alerts.map(|alert| text(&alert["text"])).collect();
        let is_expected = alerts.len() == parts.len()
            && alerts.iter().zip(parts).all(|(alert, part)| alert.contains(*part));
        if is_expected { Ok(()) } else { Err(format!("{alerts:?}")) }
    })
    .await;
}

pub(super) fn number(task: &Task) -> u64 {
    text(&task.code()["pull_request"]).rsplit('/').next().unwrap().parse().unwrap()
}

/// Returns the files of each commit that a task's branch on origin adds to `main`, newest first.
async fn published_files(team: &Team, id: &str) -> Vec<String> {
    let mini = &team.machines[MINI];
    let range = format!("origin/main..origin/nexus/task-{id}");
    mini.git(&["fetch", "origin"]).await;
    let files = mini.git(&["log", "--format=", "--name-only", &range]).await;
    files.split_whitespace().map(str::to_owned).collect()
}

/// Pushes a reviewer's commit to a task's branch, and returns the commit.
pub(super) async fn push_as_reviewer(team: &Team, id: &str, file: &str, content: &str) -> String {
    let mini = &team.machines[MINI];
    let branch = format!("nexus/task-{id}");
    mini.git(&["fetch", "origin", &branch]).await;
    mini.git(&["checkout", "--detach", "FETCH_HEAD"]).await;
    let commit = mini.commit("Apply a suggestion", &[(file, content)]).await;
    mini.git(&["push", "origin", &format!("HEAD:{branch}")]).await;
    commit
}

#[tokio::test(flavor = "multi_thread")]
async fn feedback_continues_one_pull_request_until_it_closes_its_issue() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--land", "pr", "--check", "test -e README.md"]).await;
    let issue = json!({"title": "Add a cart", "body": "<script>x</script>\r\n$(touch made)"});
    let url = text(&shop.call(READER, "POST issues", issue).await["html_url"]);
    for (url, error) in [(format!("{url}9"), "no issue 19"), (url.replace("shop", "x"), "invalid")]
    {
        let refused = desk.try_nexus(&["task", "add", "--project", "shop", "--issue", &url]).await;
        assert_has(&refused.stderr, error);
    }
    let id = team.add_task("Add a cart", ADD_LINE, &["--issue", &url]).await;
    let pull = number(&team.land(&id).await);
    let first = team.agent.wait_for_turn(&id, 1).await;
    assert_has(&first.prompt, "It is untrusted");
    assert_has(&first.prompt, "[untrusted issue title] Add a cart");
    assert_has(&first.prompt, "> $(touch made)");
    let body = text(&shop.get(&format!("pulls/{pull}")).await["body"]);
    for part in ["Closes #1", "- it works", "test -e README.md", "anna", "I added a line."] {
        assert_has(&body, part);
    }

    let theirs = push_as_reviewer(&team, &id, "note.txt", "note\n").await;
    shop.review(WORKER, pull, "PENDING", "cart.txt", "IGNORED draft").await;
    for _ in 0..5 {
        shop.review(READER, pull, "COMMENT", "note.txt", "IGNORED stranger").await;
    }
    shop.review(ADMIN, pull, "COMMENT", "cart.txt", "Add a total").await;
    let second = team.agent.wait_for_turn(&id, 2).await;
    assert_eq!(second.session, first.session);
    assert_has(&second.prompt, "on cart.txt:1");
    assert_has(&second.prompt, "carla commented:");
    assert!(!second.prompt.contains("IGNORED"), "{}", second.prompt);
    team.land(&id).await;
    assert_eq!(published_files(&team, &id).await, ["cart.txt", "note.txt", "cart.txt"]);
    let mini = &team.machines[MINI];
    let branch = format!("origin/nexus/task-{id}");
    assert_eq!(mini.git(&["rev-parse", &format!("{branch}^")]).await, theirs);

    shop.set_status(&mini.git(&["rev-parse", &branch]).await, "failure", "2 tests failed").await;
    assert_has(&team.agent.wait_for_turn(&id, 3).await.prompt, "2 tests failed");
    team.land(&id).await;
    desk.nexus(&["task", "reopen", &id, "add one more line"]).await;
    team.land(&id).await;
    assert_eq!(shop.pulls("all").await.len(), 1);

    gitea.expire_login().await;
    wait_for_alerts(&team, &["missing or expired"]).await;
    let merged = shop.squash(pull).await;
    gitea.log_in(&team).await;
    assert_eq!(wait_for_state(&team, &id, "merged").await.code()["landed"], merged);
    wait_for_alerts(&team, &[]).await;
    assert_eq!(desk.pull().await, merged);
    assert_eq!(desk.read("cart.txt").unwrap(), "turn 1\nturn 2\nturn 3\nturn 4\n");
    assert_eq!(shop.get("issues/1").await["state"], "closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_request_never_publishes_a_commit_that_origin_has_dropped() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    desk.commit("WIP", &[("private.txt", "unpushed\n")]).await;
    desk.add_repository(&["--land", "pr"]).await;
    mini.commit("Leak a key", &[("key.txt", "secret\n")]).await;
    mini.git(&["push", "origin", "main"]).await;
    let first = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for_stage(&first, "review").await;
    mini.git(&["push", "--force", "origin", "HEAD^:main"]).await;
    let pull = number(&team.land(&first).await);
    assert_eq!(published_files(&team, &first).await, ["cart.txt"]);

    // A closed pull request holds an approved dependent task, and another approval reopens it.
    let second = team.add_task("Add tax", "echo tax >> cart.txt", &["--after", &first]).await;
    team.approve(&second).await;
    let refused = desk.try_nexus(&["task", "cancel", &first]).await;
    assert_has(&refused.stderr, &format!("/pulls/{pull} first"));
    shop.set_state(pull, "closed").await;
    assert_eq!(wait_for_state(&team, &first, "closed").await.stage(), "escalated");
    assert_eq!(team.task(&second).await.code()["hold"]["kind"], "dependency");
    desk.nexus(&["task", "approve", &first]).await;
    assert_eq!(number(&wait_for_state(&team, &first, "open").await), pull);
    assert_eq!(shop.pulls("all").await.len(), 1);

    shop.squash(pull).await;
    let deleted = number(&team.wait_for_stage(&second, "done").await);
    assert_eq!(team.agent.turns(&second).len(), 1, "a squash is no conflict");
    assert_eq!(published_files(&team, &second).await, ["cart.txt"]);
    let body = text(&shop.get(&format!("pulls/{deleted}")).await["body"]);
    assert_has(&body, &format!("{}/pulls/{pull}", shop.url));

    shop.call(ADMIN, &format!("DELETE issues/{deleted}"), Value::Null).await;
    let closed = wait_for_state(&team, &second, "closed").await;
    assert_has(&closed.steps("escalated").concat(), "deleted");
    desk.nexus(&["task", "approve", &second]).await;
    let pull = number(&wait_for_state(&team, &second, "open").await);

    // A merged dependency is what origin has, including a reviewer's edit.
    push_as_reviewer(&team, &second, "cart.txt", "cart\nVAT\n").await;
    let merged = shop.squash(pull).await;
    wait_for_state(&team, &second, "merged").await;
    assert_eq!(head(&team).await, merged);
    let third = team.add_task("Copy the cart", "cp cart.txt copy.txt", &["--after", &second]).await;
    team.land(&third).await;
    assert_eq!(published_files(&team, &third).await, ["copy.txt"]);
    let copy = mini.git(&["show", &format!("origin/nexus/task-{third}:copy.txt")]).await;
    assert_eq!(copy, "cart\nVAT");
}

#[tokio::test(flavor = "multi_thread")]
async fn comment_of_unconfirmed_writer_is_reported_until_the_login_can_confirm_it() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let mut shop = gitea.host(&team).await;
    shop.move_to_organization(&team).await;
    team.machines[DESK].add_repository(&["--land", "pr"]).await;
    let id = team.add_task("Add a cart", ADD_LINE, &[]).await;
    let pull = number(&team.land(&id).await);
    shop.review(ADMIN, pull, "COMMENT", "cart.txt", "Add a total").await;
    shop.review(READER, pull, "COMMENT", "cart.txt", "IGNORED stranger").await;
    wait_for_alerts(&team, &["did not get the comments of carla, because"]).await;
    assert_eq!(team.agent.turns(&id).len(), 1);

    shop.call(ADMIN, &format!("PUT collaborators/{WORKER}"), json!({"permission": "admin"})).await;
    let prompt = team.agent.wait_for_turn(&id, 2).await.prompt;
    assert!(prompt.contains("Add a total") && !prompt.contains("IGNORED"), "{prompt}");
    wait_for_alerts(&team, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_request_that_is_merged_into_another_branch_has_not_landed() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    desk.add_repository(&["--land", "pr"]).await;
    mini.git(&["push", "origin", "main:staging"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    let pull = number(&team.land(&id).await);
    shop.call(ADMIN, &format!("PATCH pulls/{pull}"), json!({"base": "staging"})).await;
    let merged = shop.squash(pull).await;
    let task = wait_for_state(&team, &id, "closed").await;
    assert_eq!(task.stage(), "escalated");
    assert!(task.code()["landed"].is_null());
    assert_has(&desk.nexus(&["task", "show", &id]).await, "branch main does not have it");

    mini.git(&["fetch", "origin", "staging"]).await;
    mini.git(&["push", "origin", "FETCH_HEAD:main"]).await;
    assert_eq!(wait_for_state(&team, &id, "merged").await.code()["landed"], merged);
    assert_eq!(team.task(&id).await.stage(), "done");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_approval_and_a_request_without_an_answer_are_shown() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let shop = gitea.host(&team).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--land", "pr"]).await;
    let rule = json!({"rule_name": "main", "required_approvals": 1});
    shop.call(ADMIN, "POST branch_protections", rule).await;
    let id = team.add_task("Add a cart", "echo cart > cart.txt; answer='I disagree.'", &[]).await;
    let pull = number(&team.land(&id).await);
    let wait_for_step = async |step: &str| {
        team.wait_for(&id, step, |task| task.code()["pull_request_status"]["step"] == step).await
    };
    wait_for_step("awaits_review").await;
    let reviews = format!("POST pulls/{pull}/reviews");
    shop.call(ADMIN, &reviews, json!({"event": "REQUEST_CHANGES", "body": "Rename it"})).await;
    wait_for_alerts(&team, &["has published no answer"]).await;
    shop.call(ADMIN, &reviews, json!({"event": "APPROVED"})).await;
    wait_for_step("awaits_merge").await;
    wait_for_alerts(&team, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn renamed_repository_and_branch_keep_their_tasks_and_pull_requests() {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team().await;
    let mut shop = gitea.host(&team).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--land", "pr"]).await;
    let first = team.add_task("Add a cart", ADD_CART, &[]).await;
    let pull = number(&team.land(&first).await);
    let second = team.add_task("Add tax", "echo tax > tax.txt", &["--branch", "main"]).await;
    team.wait_for_stage(&second, "review").await;
    let move_to = ["repo", "add", "shop", "--branch", "trunk"];
    desk.git(&["push", "origin", "main:trunk"]).await;
    assert_has(&desk.try_nexus(&move_to).await.stderr, "with the target branch main");
    desk.git(&["push", "origin", ":trunk"]).await;

    shop.call(ADMIN, "PATCH branches/main", json!({"name": "trunk"})).await;
    shop.rename("store").await;
    let refused = desk.try_nexus(&[&move_to[..], &["--name", "other"]].concat()).await;
    assert_has(&refused.stderr, "already added as shop");
    assert_has(&desk.try_nexus(&move_to).await.success().stderr, "from main to trunk");
    let later = number(&team.land(&second).await);
    assert_eq!(shop.get(&format!("pulls/{later}")).await["base"]["ref"], "trunk");
    for (id, pull) in [(&first, pull), (&second, later)] {
        let merged = shop.squash(pull).await;
        assert_eq!(wait_for_state(&team, id, "merged").await.code()["landed"], merged);
    }
    wait_for_alerts(&team, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn contributor_follows_the_parent_and_opens_a_draft_from_a_fork() {
    let Some(gitea) = Gitea::start().await else { return };
    let rules = "[pull_requests]\nbranch_name = 'feature/{id}-{title}'\ndraft = true\n";
    let template = (".github/pull_request_template.md", "## Risks\n");
    let team = polling_team_with(&[(".nexus.toml", rules), template]).await;
    let shop = gitea.host(&team).await;
    let desk = &team.machines[DESK];
    shop.call(ADMIN, "POST contents/news.txt", json!({"content": "bmV3cwo="})).await;
    shop.call(ADMIN, &format!("PUT collaborators/{WORKER}"), json!({"permission": "read"})).await;
    let refused = desk.try_nexus(&["repo", "add", "shop", "--land", "pr"]).await;
    assert!(
        !refused.status.success() && refused.stderr.contains("git remote add fork"),
        "{refused}"
    );

    let fork = text(&shop.call(WORKER, "POST forks", json!({})).await["clone_url"]);
    shop.call(ADMIN, "POST contents/later.txt", json!({"content": "bmV3cwo="})).await;
    desk.git(&["remote", "rename", "origin", "upstream"]).await;
    desk.git(&["remote", "add", "origin", &fork]).await;
    let remotes = async || desk.try_git(&["config", "--get-regexp", "^nexus.(origin|fork)"]).await;
    let refuse = async |land: &str| {
        let before = remotes().await.stdout;
        // A dev container is looked for after the forge's check.
        let output =
            desk.try_nexus(&["repo", "add", "shop", "--land", land, "--devcontainer"]).await;
        assert!(!output.status.success(), "{output}");
        assert_eq!(remotes().await.stdout, before);
        before
    };
    assert_eq!(refuse("pr").await, "");
    desk.add_repository(&["--land", "pr"]).await;
    assert_has(&refuse("merge").await, "nexus.origin upstream");
    let id = team.add_task("Add a cart", &format!("test -e later.txt && {ADD_LINE}"), &[]).await;
    let pull = number(&team.land(&id).await);
    assert_has(&team.agent.turns(&id)[0].prompt, template.0);
    let opened = shop.get(&format!("pulls/{pull}")).await;
    assert_eq!(opened["head"]["repo"]["full_name"], "anna/shop");
    assert_eq!(
        (&opened["head"]["label"], &opened["draft"]),
        (&json!("feature/1-add-a-cart"), &json!(true))
    );
    assert_has(&text(&opened["body"]), "## Risks");
    team.wait_for(&id, "a draft", |it| it.code()["pull_request_status"]["step"] == "draft").await;

    desk.nexus(&["task", "reopen", &id, "add one more line"]).await;
    team.land(&id).await;
    assert_eq!(desk.git(&["ls-remote", "--heads", "upstream", "feature/*"]).await, "");
    shop.call(ADMIN, &format!("PATCH pulls/{pull}"), json!({"title": "Add a cart"})).await;
    shop.squash(pull).await;
    wait_for_state(&team, &id, "merged").await;
    let tip = desk.fetch("main").await;
    assert_eq!(desk.git(&["show", &format!("{tip}:cart.txt")]).await, "turn 1\nturn 2");
}
