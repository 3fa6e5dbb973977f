//! Checks on the host that use Compose start clean, leave nothing, and touch no other project.

use nexus_tests::containers::BASE_IMAGE;
use nexus_tests::repos::{Link, Machine, PROJECT, Team, TeamSetup};
use nexus_tests::wait;

use super::{TIMEOUT, assert_has, docker, has_engine};

/// Fails if the server has the data of an earlier run.
const USES_SERVER: &str = "docker compose up -d --wait db && curl -sf localhost:5432 >/dev/null && \
                           docker compose exec -T db mkdir /data/once && sh tests.sh";

fn compose_file() -> String {
    format!(
        "services:
  db:
    image: {BASE_IMAGE}
    command: python3 -m http.server 5432
    init: true
    ports: ['5432:5432']
    volumes: ['data:/data']
    healthcheck: {{test: 'curl -sf localhost:5432', interval: 200ms, retries: 300}}
  tests:
    image: {BASE_IMAGE}
    command: sh -c 'mkdir -p /src/.cache && date >/src/.cache/last && sh /src/tests.sh'
    volumes: ['.:/src']
volumes:
  data:
"
    )
}

async fn start(check: &str, options: &[&str]) -> Team {
    let team = TeamSetup::new(Link::Loopback).start_pair().await;
    let file = compose_file();
    let files = [("compose.yaml", file.as_str()), ("tests.sh", "true\n"), (".gitignore", ".cache")];
    team.create_project(&files).await;
    team.machines[0]
        .add_repository(&[&["--max-agents=1", "--check", check], options].concat())
        .await;
    team
}

/// Runs Compose as the owner does in the clone.
async fn own_compose(desk: &Machine, arguments: &[&str]) -> String {
    let folder = desk.clone_folder().display().to_string();
    let start = ["compose", "--project-directory", &folder];
    docker(&[&start[..], arguments].concat()).await.success().stdout
}

/// Returns the names of the containers, networks and volumes of all Compose projects.
async fn parts() -> Vec<String> {
    let mut names = Vec::new();
    for list in [["ps", "-a", "--format={{.Names}}"], ["network", "ls", "--format={{.Name}}"]] {
        let line = [&list[..], &["--filter=label=com.docker.compose.project"]].concat();
        names.extend(docker(&line).await.success().stdout.lines().map(str::to_owned));
    }
    let volumes = docker(&["volume", "ls", "--quiet"]).await.success().stdout;
    names.extend(volumes.lines().map(str::to_owned));
    names
}

async fn wait_for_parts(what: &str, is_expected: impl Fn(&[String]) -> bool) {
    wait::until(what, TIMEOUT, async || {
        let found = parts().await;
        if is_expected(&found) { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_check_gets_a_new_database_and_leaves_the_owners_alone() {
    if !has_engine() {
        return;
    }
    let team = start(USES_SERVER, &[]).await;
    let desk = &team.machines[0];
    own_compose(desk, &["up", "-d", "--wait", "db"]).await;
    own_compose(desk, &["exec", "-T", "db", "mkdir", "/data/once"]).await;
    let owners = parts().await;

    let refused = desk.try_nexus(&["repo", "check", PROJECT]).await;
    assert_eq!(refused.code(), 1, "{refused}");
    assert_has(&refused.to_string(), "needs port 5432, which is in use");
    assert_has(&refused.to_string(), "--allow-host localhost:5432");
    assert_eq!(parts().await, owners);

    own_compose(desk, &["stop", "db"]).await;
    let first = team.add_task("Add a cart", "echo cart > cart.txt", &[]).await;
    let second = team.add_task("Add a till", "echo till > till.txt", &[]).await;
    for id in [first, second] {
        assert_eq!(team.land(&id).await.code()["check"]["passed"], true);
    }
    wait_for_parts("only the owner's project", |found| found == owners).await;

    own_compose(desk, &["up", "-d", "--wait", "db"]).await;
    assert_eq!(own_compose(desk, &["exec", "-T", "db", "ls", "/data"]).await, "once\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_check_and_killed_node_leave_no_container() {
    if !has_engine() {
        return;
    }
    let again_and_again = "while true; do docker compose up -d --force-recreate db; done";
    let mut team = start(again_and_again, &["--check-timeout=3s"]).await;
    let shown = team.machines[0].try_nexus(&["repo", "check", PROJECT, "--json"]).await.json();
    assert_eq!(shown["result"]["timed_out"], true, "{shown}");
    assert_eq!(parts().await, [""; 0]);

    let hangs = "docker compose up -d db && sleep 600";
    team.machines[0].add_repository(&["--check", hangs, "--check-timeout=10m"]).await;
    let id = team.add_task("Add a cart", "echo cart > cart.txt", &[]).await;
    wait_for_parts("a container", |found| found.iter().any(|it| it.ends_with("-db-1"))).await;
    team.machines[0].node.kill();
    wait_for_parts("no container", <[String]>::is_empty).await;

    team.machines[0].node.start(&[]).await;
    wait_for_parts("a container", |found| found.iter().any(|it| it.ends_with("-db-1"))).await;
    team.machines[0].nexus(&["task", "cancel", &id]).await;
    wait_for_parts("no container", <[String]>::is_empty).await;

    team.machines[0].add_repository(&["--check", USES_SERVER]).await;
    let id = team.add_task("Add a till", "echo till > till.txt", &[]).await;
    team.land(&id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_root_stop_no_task_and_are_named_once() {
    if !has_engine() {
        return;
    }
    let team = start("docker compose run --rm tests", &[]).await;
    let desk = &team.machines[0];
    for name in ["cart", "till"] {
        let id = team.add_task(name, &format!("echo new > {name}.txt"), &[]).await;
        assert_eq!(team.land(&id).await.code()["check"]["passed"], true);
    }
    assert_has(&desk.nexus(&["repo", "check", PROJECT]).await, "passed");

    let listed = desk.try_nexus(&["repo", "list"]).await.to_string();
    assert_eq!(listed.matches("checks have left files of another user").count(), 1, "{listed}");
    assert_has(&desk.node.nexus(&["doctor"]).await.to_string(), "sudo rm -rf");
    // The test's user could not delete them either.
    let data = format!("--volume={}:/data", desk.node.data().display());
    let delete = "rm -rf /data/repos/checks/*/undeletable/* /data/repos/checks/*/*/.cache";
    drop(docker(&["run", "--rm", &data, BASE_IMAGE, "sh", "-c", delete]).await.success());
    let listed = desk.try_nexus(&["repo", "list"]).await.to_string();
    assert!(!listed.contains("another user"), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_in_the_sandbox_names_the_choices_and_runs_on_the_host_if_allowed() {
    if !has_engine() {
        return;
    }
    let team = start(USES_SERVER, &["--sandbox"]).await;
    let desk = &team.machines[0];
    let refused = desk.try_nexus(&["repo", "check", PROJECT]).await.to_string();
    for choice in ["Docker", "service", "--allow-host", "--host-checks"] {
        assert_has(&refused, choice);
    }
    assert!(!refused.contains("secret set"), "{refused}");

    desk.add_repository(&["--sandbox", "--host-checks"]).await;
    let found = desk.try_nexus(&["repo", "check", PROJECT, "--json"]).await.success().json();
    assert!(found["failedInSandbox"].is_object(), "{found}");
    assert_eq!(parts().await, [""; 0]);
}
