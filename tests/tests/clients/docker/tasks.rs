//! Tasks in Docker's containers: their services, variables, user and groups.

use nexus_tests::containers::BASE_IMAGE;
use nexus_tests::process::text;
use nexus_tests::repos::{Link, PROJECT, Team, TeamSetup, write_file};
use serde_json::{Value, json};

use super::{assert_has, build, docker, has_engine};

const IMAGE: &str = "localhost/shop";
/// A stand-in for Claude Code, which runs the project's `work.sh`.
pub(super) const AGENT: &str = r#"#!/bin/sh
case "$*" in *stream-json*) ;; *) echo "2.1.0 (Claude Code)"; exit ;; esac
read -r line
case $line in *'"subtype":"initialize"'*)
  echo '{"type":"control_response","response":{"subtype":"success","request_id":"policy"}}'
  read -r line ;;
esac
session=$(cat /proc/sys/kernel/random/uuid)
echo "{\"type\":\"system\",\"subtype\":\"init\",\"session_id\":\"$session\"}"
sh work.sh >&2
echo '{"type":"result","subtype":"success","is_error":false,"result":"Done. Outcome: done"}'
"#;

/// Starts a team whose image has a user with a group, as the dev container feature for Go has.
async fn start(setup: TeamSetup, files: &[(&str, &str)], options: &[&str]) -> Team {
    // The build folder, and so each workspace, may lie below /root.
    let dockerfile = format!(
        "FROM {BASE_IMAGE}\nCOPY claude /usr/local/bin/\nRUN chmod 755 /root\n\
         RUN groupadd golang && useradd --create-home --groups golang vscode && \
         install -d -m 2775 -o vscode -g golang /go\nUSER vscode\n"
    );
    build(IMAGE, &dockerfile, &[("claude", AGENT)]).await;
    let team = setup.start_pair().await;
    team.create_project(files).await;
    let own = ["--image", IMAGE, "--agent=claude", "--full"];
    team.machines[0].add_repository(&[&own[..], options].concat()).await;
    team
}

async fn try_check(team: &Team, check: &str) -> Value {
    let desk = &team.machines[0];
    desk.add_repository(&["--check", check]).await;
    desk.try_nexus(&["repo", "check", PROJECT, "--json"]).await.json()["result"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_and_check_get_the_services_and_variables_of_the_project() {
    if !has_engine() {
        return;
    }
    let file = "setup = '! curl -s $SHOP_URL'\ncheck = 'curl -sf $SHOP_URL/seen.txt'\n\
                [env]\nSHOP_URL = 'localhost:8000'\nODD = \"it's $(not) run\"\n\
                [services.web]\nrun = 'sleep 1; exec python3 -m http.server 8000'\nready = 8000\n";
    let work = "curl -sf $SHOP_URL/README.md > seen.txt; echo \"$ODD\" >> seen.txt";
    let files = [(".nexus.toml", file), ("work.sh", work)];
    let team = start(TeamSetup::new(Link::Loopback), &files, &["--max-agents=1"]).await;

    let id = team.add_plain_task("Read the page", &[]).await;
    let reviewed = team.approve(&id).await;
    assert_eq!(reviewed.code()["check"]["output"], "# Shop\nit's $(not) run\n", "{reviewed}");
    assert!(!reviewed.code()["warnings"].to_string().contains("without the services"));
    team.wait_for_stage(&id, "done").await;
    assert_eq!(docker(&["ps", "--all", "--quiet"]).await.success().stdout, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_in_a_container_fails_with_its_service() {
    if !has_engine() {
        return;
    }
    let team = start(TeamSetup::new(Link::Loopback), &[], &["--max-agents=0"]).await;
    let desk = &team.machines[0];
    let dies = "run = 'until test -e /tmp/stop; do sleep 0.1; done; echo dying; exit 3'\n\
                ready = 'true'";
    let stop = "touch /tmp/stop; until test -e /tmp/nexus-services/.failure; do sleep 0.1; done";

    for (service, check, words) in [
        ("run = 'echo slow; sleep 600'\nready = 1\ntimeout = 1", "true", "not ready after 1 s"),
        ("run = 'sleep 600'\nready = 'sleep 600'\ntimeout = 1", "true", "not ready after 1 s"),
        ("run = 'shopdb'\nready = 8000", "true", "shopdb: not found"),
        (dies, stop, "web of .nexus.toml has exited with code 3. Its output ends with:\ndying"),
    ] {
        let file = format!("[services.web]\n{service}");
        desk.commit("Change the service", &[(".nexus.toml", &file)]).await;
        desk.git(&["push", "nexus", "main"]).await;
        let result = try_check(&team, check).await;
        assert_eq!(result["passed"], false, "{result}");
        assert_has(&text(&result["output"]), words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn user_keeps_its_name_and_groups_and_gets_no_password_of_a_proxy() {
    if !has_engine() {
        return;
    }
    let setup = TeamSetup::new(Link::Loopback);
    let config = json!({"proxies": {"default": {"httpsProxy": "http://ann:hunter2@proxy:3128"}}});
    write_file(&setup.folder().join("desk/.docker/config.json"), &config.to_string());
    let team = start(setup, &[], &["--max-agents=0"]).await;

    let result = try_check(&team, "mkdir /go/pkg && touch mine && id -un && env").await;
    let output = text(&result["output"]);
    assert!(result["passed"] == true && output.starts_with("vscode\n"), "{result}");
    assert!(!output.contains("hunter2"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn build_on_a_named_network_is_refused_with_the_reason() {
    if !has_engine() {
        return;
    }
    drop(docker(&["network", "create", "web_default"]).await.success());
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[0].settings["containerNetwork"] = json!("web_default");
    let team = setup.start_pair().await;
    let dockerfile = format!("FROM {BASE_IMAGE}\nRUN true\n");
    team.create_project(&[
        (".devcontainer/devcontainer.json", r#"{"build": {"dockerfile": "Dockerfile"}}"#),
        (".devcontainer/Dockerfile", &dockerfile),
    ])
    .await;

    let desk = &team.machines[0];
    let options = ["--devcontainer", "--allow-builds", "--max-agents=0", "--check=true"];
    desk.add_repository(&options).await;
    let refused = desk.try_nexus(&["repo", "check", PROJECT]).await;
    assert_eq!(refused.code(), 1, "{refused}");
    assert_has(&refused.to_string(), "only on the networks default, none and host");
}
