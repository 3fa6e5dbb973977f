//! `--land pr` through the real `gh` and `glab`. Their servers are local imitations of GitHub and
//! GitLab, and origin is a bare repository.

use nexus_tests::forge_server::{ForgeServer, PAGE};
use nexus_tests::process::text;
use nexus_tests::repos::{Team, write_script};
use serde_json::{Value, json};

use super::pull_requests::{ADD_LINE, polling_team, wait_for_alerts, wait_for_state};
use super::trap::Trap;
use super::{ADD_CART, DESK, MINI, assert_has, head};

fn github_pull(branch: &str) -> Value {
    json!({
        "number": 7, "html_url": format!("{PAGE}/pull/7"), "state": "open", "merged": false,
        "head": {"ref": branch, "sha": "abc", "repo": {"id": 1}},
        "base": {"ref": "main", "repo": {"id": 1}},
    })
}

/// Sets the routes of pull request 7, which has no feedback. A fork has a branch of the same name.
pub(super) fn serve_github(server: &ForgeServer, branch: &str) {
    let mut of_fork = github_pull(branch);
    of_fork["number"] = json!(6);
    of_fork["head"]["repo"]["id"] = json!(2);
    server.set("GET /pulls", json!([of_fork]));
    for route in ["POST /pulls", "GET /pulls/7", "PATCH /pulls/7"] {
        server.set(route, github_pull(branch));
    }
    for route in ["GET /pulls/7/reviews", "GET /pulls/7/comments", "GET /issues/7/comments"] {
        server.set(route, json!([]));
    }
    server.set("GET /commits/abc/status", json!({"statuses": [], "total_count": 0}));
    server.set("GET /commits/abc/check-runs", json!({"check_runs": []}));
}

/// Lets the login expire, so that the next poll that succeeds reads all later changes together.
async fn expire_login(team: &Team, server: &ForgeServer, advice: &str) {
    server.set_login_expired(true);
    wait_for_alerts(team, &[advice]).await;
    let refused = team.available().try_nexus(&["repo", "add", "shop", "--land", "pr"]).await;
    assert!(!refused.status.success() && refused.stderr.contains(advice), "{refused}");
}

/// Renews the login during a rate limit, and lands the fix for feedback that has these texts.
async fn answer_feedback(team: &Team, server: &ForgeServer, id: &str, parts: &[&str]) {
    server.limit_rate(3);
    server.set_login_expired(false);
    let prompt = team.agent.wait_for_turn(id, 2).await.prompt;
    assert_eq!(server.limited_requests(), 1, "no request is sent during the limit");
    for part in parts {
        assert_has(&prompt, part);
    }
    assert!(!prompt.contains("IGNORED"), "{prompt}");
    team.land(id).await;
    wait_for_alerts(team, &[]).await;
}

/// Moves origin's `main` to the branch of task 1, and returns the commit.
async fn merge_on_origin(team: &Team) -> String {
    let (machine, origin) = (team.available(), team.origin());
    machine.git_in(&origin, &["update-ref", "refs/heads/main", "nexus/task-1"]).await;
    machine.git_in(&origin, &["rev-parse", "main"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn gh_follows_a_pull_request_on_an_enterprise_host_behind_an_ssh_alias() {
    let Some(server) = ForgeServer::start("gh").await else { return };
    let team = polling_team().await;
    let desk = &team.machines[DESK];
    server.install(desk, "").await;
    write_script(&desk.home().join("bin/ssh"), "#!/bin/sh\necho hostname forge.invalid\n");
    desk.git(&["config", "nexus.forgeUrl", "git@work.invalid:acme/shop.git"]).await;
    desk.add_repository(&["--land", "pr"]).await;
    serve_github(&server, "nexus/task-1");
    server.set_with_status("POST /pulls", 422, json!({"message": "Validation Failed"}));
    let id = team.add_task("Add a cart", ADD_LINE, &[]).await;
    team.approve(&id).await;
    let refused = team.wait_for_stage(&id, "escalated").await;
    assert_has(&refused.steps("escalated").concat(), "Validation Failed");
    serve_github(&server, "nexus/task-1");
    desk.nexus(&["task", "approve", &id]).await;
    wait_for_state(&team, &id, "open").await;

    expire_login(&team, &server, "gh auth login").await;
    let (mut reviews, mut comments) = (Vec::new(), Vec::new());
    for (id, login, state, body) in [
        (1, "carla", "PENDING", "IGNORED draft"),
        (2, "eve", "CHANGES_REQUESTED", "IGNORED stranger"),
        (3, "carla", "CHANGES_REQUESTED", "Add a total"),
    ] {
        let user = json!({"login": login, "type": "User"});
        reviews.push(json!({"id": id, "user": user, "state": state, "body": body}));
        comments.push(json!({
            "id": id, "pull_request_review_id": id, "user": user, "body": body,
            "path": "cart.txt", "line": 1,
        }));
    }
    server.set("GET /pulls/7/reviews", reviews.into());
    server.set("GET /pulls/7/comments", comments.into());
    server.set("GET /collaborators/carla/permission", json!({"permission": "write"}));
    server.set("GET /collaborators/eve/permission", json!({"permission": "read"}));
    let runs = json!({"check_runs": [
        {"id": 1, "name": "IGNORED", "conclusion": "success"},
        {"id": 2, "name": "lint", "conclusion": "failure", "output": {"summary": "2 errors"}},
    ]});
    server.set("GET /commits/abc/check-runs", runs);
    answer_feedback(&team, &server, &id, &["Add a total", "cart.txt:1", "lint", "2 errors"]).await;
    assert_eq!(server.requests("PATCH /pulls/7").len(), 1);

    // Polling also works with a fine-grained token, which cannot read check runs.
    server.set("GET /actions/runs", json!({"workflow_runs": [], "total_count": 0}));
    server.set_with_status("GET /commits/abc/check-runs", 403, json!({"message": "Forbidden"}));
    let mut pull = github_pull("nexus/task-1");
    pull["mergeable_state"] = json!("dirty");
    server.set("GET /pulls/7", pull.clone());
    wait_for_alerts(&team, &["conflicts with"]).await;
    let merged = merge_on_origin(&team).await;
    pull["state"] = json!("closed");
    pull["merged"] = json!(true);
    pull["merge_commit_sha"] = json!(merged);
    server.set("GET /pulls/7", pull);
    assert_eq!(wait_for_state(&team, &id, "merged").await.code()["landed"], merged);
    assert_eq!(team.agent.turns(&id).len(), 2, "feedback arrives once");
}

#[tokio::test(flavor = "multi_thread")]
async fn glab_follows_a_merge_request() {
    let Some(server) = ForgeServer::start("glab").await else { return };
    let team = polling_team().await;
    let desk = &team.machines[DESK];
    server.install(desk, "").await;
    desk.add_repository(&["--land", "pr"]).await;
    let mut request = json!({
        "iid": 7, "web_url": format!("{PAGE}/-/merge_requests/7"), "state": "opened",
        "source_branch": "nexus/task-1", "target_branch": "main", "sha": "abc",
        "source_project_id": 1, "target_project_id": 1,
    });
    for route in ["POST /merge_requests", "GET /merge_requests/7", "PUT /merge_requests/7"] {
        server.set(route, request.clone());
    }
    server.set("GET /merge_requests", json!([]));
    server.set("GET /merge_requests/7/discussions", json!([]));
    let url = format!("{PAGE}/-/issues/3");
    server.set("GET /issues/3", json!({"title": "Cart", "description": "/merge", "web_url": url}));
    let id = team.add_task("Add a cart", ADD_LINE, &["--issue", &url]).await;
    team.land(&id).await;
    let body = text(&server.requests("POST /merge_requests")[0]["description"]);
    assert!(body.contains("Closes #3") && !body.contains("/merge"), "{body}");

    expire_login(&team, &server, "glab auth login").await;
    let author = |id: u64| json!({"id": id, "username": format!("user{id}")});
    let position = json!({"new_path": "cart.txt", "new_line": 1});
    let notes = json!([
        {"id": 1, "author": author(2), "body": "IGNORED event", "system": true},
        {"id": 2, "author": author(2), "body": "IGNORED thread", "resolved": true},
        {"id": 3, "author": author(3), "body": "IGNORED reporter"},
        {"id": 4, "author": author(4), "body": "IGNORED stranger"},
        {"id": 5, "author": author(2), "body": "Add a total", "position": position},
        {"id": 6, "author": {"id": 2, "username": "service_account_1"}, "body": "IGNORED bot"},
    ]);
    server.set("GET /merge_requests/7/discussions", json!([{"id": "6a9c", "notes": notes}]));
    server.set("GET /members/all/2", json!({"access_level": 30}));
    server.set("GET /members/all/3", json!({"access_level": 20}));
    let jobs = json!([{"name": "IGNORED", "allow_failure": true}, {"name": "rubocop"}]);
    server.set("GET /pipelines/9/jobs", jobs);
    request["head_pipeline"] = json!({"id": 9, "status": "failed"});
    server.set("GET /merge_requests/7", request.clone());
    answer_feedback(&team, &server, &id, &["Add a total", "cart.txt:1", "rubocop"]).await;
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

#[tokio::test(flavor = "multi_thread")]
async fn task_gets_one_pull_request_if_its_merger_dies_and_its_usual_branch_has_other_work() {
    let Some(server) = ForgeServer::start("gh").await else { return };
    let mut team = polling_team().await;
    let trap = Trap::new(&team, "gh");
    for machine in &team.machines {
        server.install(machine, &format!("case \"$*\" in *POST*) {};; esac", trap.command())).await;
    }
    team.add_repository(&["--land", "pr"]).await;
    let (mini, start) = (&team.machines[MINI], head(&team).await);
    let other = mini.commit("Other work", &[("other.txt", "other\n")]).await;
    mini.git(&["push", "origin", "HEAD:refs/heads/nexus/task-1"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--text", "It holds the goods."]).await;
    let commit = team.wait_for_stage(&id, "review").await.commit();
    let branch = format!("nexus/task-1-{commit:.7}");
    serve_github(&server, &branch);
    trap.arm();
    team.approve(&id).await;
    let merger = trap.caught().await;
    server.set("GET /pulls", json!([github_pull(&branch)]));
    team.machines[merger].lose_power();

    let task = team.wait_for_stage(&id, "done").await;
    assert_eq!(task.code()["pull_request"], format!("{PAGE}/pull/7"));
    let opened = server.requests("POST /pulls");
    assert_eq!(opened.len(), 1);
    let fields = ["head", "base", "title"].map(|field| text(&opened[0][field]));
    assert_eq!(fields, [branch.as_str(), "main", "Add a cart"]);
    assert_has(&text(&opened[0]["body"]), "It holds the goods.");
    let tips = ["rev-parse", branch.as_str(), "nexus/task-1", "main"];
    let tips = team.available().git_in(&team.origin(), &tips).await;
    assert_eq!(tips, format!("{commit}\n{other}\n{start}"));
    assert_eq!(head(&team).await, start);

    // One of the remaining machines polls.
    server.set_with_status("GET /pulls/7", 404, json!({"message": "Not Found"}));
    assert_eq!(wait_for_state(&team, &id, "closed").await.stage(), "escalated");
}
