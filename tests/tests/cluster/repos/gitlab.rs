//! `--land pr` through the real `glab`. Its server is a local imitation of GitLab, and origin
//! is a bare repository.

use nexus_tests::gitlab::{GitLab, PAGE};
use nexus_tests::process::text;
use nexus_tests::repos::Team;
use serde_json::{Value, json};

use super::branch_updates::{move_target, wait_for_update};
use super::pull_requests::{ADD_LINE, polling_team, wait_for_alerts, wait_for_state};
use super::{DESK, MINI, assert_has};

/// Lets the login expire, so that the next poll that succeeds reads all later changes together.
async fn expire_login(team: &Team, server: &GitLab, advice: &str) {
    server.set_login_expired(true);
    wait_for_alerts(team, &[advice]).await;
    let refused = team.available().try_nexus(&["repo", "add", "shop", "--land", "pr"]).await;
    assert!(!refused.status.success() && refused.stderr.contains(advice), "{refused}");
}

/// Renews the login during a rate limit, and lands the fix for feedback that has these texts.
async fn answer_feedback(team: &Team, server: &GitLab, id: &str, parts: &[&str]) {
    server.limit_rate(3);
    server.set_login_expired(false);
    let prompt = team.agent.wait_for_turn(id, 2).await.prompt;
    assert_eq!(server.limited_requests(), 1, "no request is sent during the limit");
    for part in parts {
        assert_has(&prompt, part);
    }
    assert!(!prompt.contains("IGNORED"), "{prompt}");
    team.land(id).await;
}

/// Moves origin's `main` to the branch of task 1, and returns the commit.
async fn merge_on_origin(team: &Team) -> String {
    let machine = team.available();
    let origin = team.origin();
    machine.git_in(&origin, &["update-ref", "refs/heads/main", "nexus/task-1"]).await;
    machine.git_in(&origin, &["rev-parse", "main"]).await
}

/// Adds the repository, and returns the merge request that the server has for task 1.
async fn prepare_request(team: &Team, server: &GitLab) -> Value {
    let desk = &team.machines[DESK];
    server.install(desk).await;
    desk.add_repository(&["--land", "pr"]).await;
    let request = json!({
        "iid": 7, "web_url": format!("{PAGE}/-/merge_requests/7"), "state": "opened",
        "source_branch": "nexus/task-1", "target_branch": "main", "sha": "abc",
        "source_project_id": 1, "target_project_id": 1,
    });
    for route in ["POST /merge_requests", "GET /merge_requests/7", "PUT /merge_requests/7"] {
        server.set(route, request.clone());
    }
    server.set("GET /merge_requests", json!([]));
    server.set("GET /merge_requests/7/discussions", json!([]));
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn linear_history_on_gitlab_gets_a_rebase() {
    let Some(server) = GitLab::start().await else { return };
    let team = polling_team().await;
    let project =
        json!({"id": 1, "web_url": PAGE, "path_with_namespace": "acme/shop", "merge_method": "ff"});
    server.set("GET ", project);
    let mut request = prepare_request(&team, &server).await;
    let id = team.add_task("Add a cart", ADD_LINE, &[]).await;
    request["sha"] = json!(team.land(&id).await.commit());

    let head = move_target(&team, "tax.txt", "tax\n").await;
    request["detailed_merge_status"] = json!("need_rebase");
    server.set("GET /merge_requests/7", request);
    let tip = wait_for_update(&team, &head).await;
    assert_eq!(team.machines[MINI].git(&["log", "-1", "--format=%P", &tip]).await, head);
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn glab_follows_a_merge_request() {
    let Some(server) = GitLab::start().await else { return };
    let team = polling_team().await;
    let mut request = prepare_request(&team, &server).await;
    let url = format!("{PAGE}/-/issues/3");
    server.set("GET /issues/3", json!({"title": "Cart", "description": "/merge", "web_url": url}));
    let script = format!("{ADD_LINE}; answer=\"$answer\\nReply to note-5: Added.\\n/merge\"");
    let id = team.add_task("Add a cart", &script, &["--issue", &url]).await;
    team.land(&id).await;
    let body = text(&server.requests("POST /merge_requests")[0]["description"]);
    assert!(body.contains("Closes #3") && !body.contains("/merge"), "{body}");

    expire_login(&team, &server, "glab auth login").await;
    let author = |id: u64| json!({"id": id, "username": format!("user{id}")});
    let position = json!({"new_path": "cart.txt", "new_line": 1});
    let notes = json!([
        {"id": 1, "author": author(2), "body": "IGNORED event", "system": true},
        {"id": 2, "author": author(2), "body": "IGNORED", "resolvable": true, "resolved": true},
        {"id": 3, "author": author(3), "body": "IGNORED reporter"},
        {"id": 4, "author": author(4), "body": "IGNORED stranger"},
        {"id": 5, "author": author(2), "body": "Add a total", "position": position},
        {"id": 6, "author": {"id": 2, "username": "service_account_1"}, "body": "IGNORED bot"},
    ]);
    let threads = notes
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json!({"id": format!("d{}", it["id"]), "notes": [it]}));
    server.set("GET /merge_requests/7/discussions", threads.collect());
    for route in ["POST /merge_requests/7/discussions/d5/notes", "POST /merge_requests/7/notes"] {
        server.set(route, json!({}));
    }
    server.set("GET /members/all/2", json!({"access_level": 30}));
    server.set("GET /members/all/3", json!({"access_level": 20}));
    let lost = json!({"name": "IGNORED", "failure_reason": "runner_system_failure"});
    server.set("GET /pipelines/9/jobs", json!([{"name": "IGNORED", "allow_failure": true}, lost]));
    server.set(
        "GET /pipelines/9/bridges",
        json!([{"downstream_pipeline": {"id": 10, "project_id": 1}}]),
    );
    server.set("GET /pipelines/10/jobs", json!([{"id": 4, "name": "rubocop"}]));
    server.set("GET /jobs/4/trace", json!("\u{1b}[31mcart.rb:3: line too long\u{1b}[0m\n"));
    request["head_pipeline"] = json!({"id": 9, "status": "failed"});
    server.set("GET /merge_requests/7", request.clone());
    answer_feedback(
        &team,
        &server,
        &id,
        &["Add a total", "cart.txt:1", "> cart.rb:3: line too long"],
    )
    .await;
    wait_for_alerts(&team, &["the runner of the CI job"]).await;
    let replies = server.requests("POST /merge_requests/7/discussions/d5/notes");
    assert!(
        replies.len() == 1 && text(&replies[0]["body"]).starts_with("Added.\n／merge"),
        "{replies:?}"
    );
    assert_eq!(server.requests("POST /merge_requests/7/notes").len(), 1);
    request["head_pipeline"] = json!({"id": 11, "status": "success"});
    server.set("GET /merge_requests/7", request.clone());
    wait_for_alerts(&team, &[]).await;
    assert_eq!(server.requests("POST /merge_requests").len(), 1);

    server.set_with_status("GET /merge_requests/7", 502, json!({"message": "Bad Gateway"}));
    wait_for_alerts(&team, &["HTTP 502"]).await;
    let merged = merge_on_origin(&team).await;
    request["state"] = json!("merged");
    request["squash_commit_sha"] = json!(merged);
    server.set("GET /merge_requests/7", request);
    assert_eq!(wait_for_state(&team, &id, "merged").await.code()["landed"], merged);
    wait_for_alerts(&team, &[]).await;
}
