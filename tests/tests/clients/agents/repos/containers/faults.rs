//! Missing engines, images and agents, a container without memory, and the crash of a node.
//!
//! The time that a container adds to a task is a benchmark, with a target of 1 s:
//!
//! ```text
//! cargo test -p nexus-tests --test clients -- --ignored --nocapture container_start_time
//! ```

use std::time::Duration;

use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Link, Machine, PROJECT, Team, TeamSetup, write_file, write_script};
use nexus_tests::{command, skip, wait};
use serde_json::json;
use tokio::time::Instant;

use super::super::{DESK, LAP, required};
use super::wait_for_removal;

/// A stand-in for Claude Code. The title of a task tells it what to do.
pub(super) const AGENT: &str = r#"#!/bin/sh
case "$*" in *stream-json*) ;; *) echo "2.1.0 (Claude Code)"; exit ;; esac
read -r _
echo '{"type":"control_response","response":{"subtype":"success","request_id":"policy"}}'
read -r prompt
session=$(cat /proc/sys/kernel/random/uuid)
while [ $# -gt 0 ]; do [ "$1" != --resume ] || session=$2; shift; done
echo "{\"type\":\"system\",\"subtype\":\"init\",\"session_id\":\"$session\"}"
echo "$MODE $(cat prepared.txt) $PASSED_KEY$ANTHROPIC_API_KEY." > started.txt
case $prompt in
*": Hog"*) exec python3 -c 'b"x" * (1 << 30)' ;;
*": Unique"*) echo "$session" > session.txt ;;
*": Wait"*) exec tail -f /dev/null ;;
esac
echo '{"type":"result","subtype":"success","is_error":false,"result":"Done. Outcome: done"}'
"#;
const DEVCONTAINER: &str = r#"{
    // The host must ignore the mount.
    "build": {"dockerfile": "Dockerfile"},
    "mounts": ["source=/,target=/host,type=bind"],
    "containerEnv": {"MODE": "test"},
    "postCreateCommand": "test ! -e /host && echo prepared > prepared.txt",
}"#;

/// A team whose desk has a project with a `devcontainer.json`.
struct Shop {
    team: Team,
    engine: Engine,
    /// The name of the image that the desk builds.
    image: String,
}

impl Shop {
    async fn start() -> Option<Self> {
        let engine = required("containers", Engine::find())?;
        let mut setup = TeamSetup::new(Link::Loopback);
        let desk = &mut setup.nodes[DESK];
        desk.settings["containerEngine"] = json!("podman");
        desk.settings["containerNetwork"] = json!("none");
        desk.variables.extend(engine.environment());
        let keys = [("PASSED_KEY", "passed"), ("ANTHROPIC_API_KEY", "kept")];
        desk.variables.extend(keys.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let team = Box::pin(setup.start()).await;
        let desk = &team.machines[DESK];
        // A unique first commit gives the image a unique name.
        desk.git_in(desk.home(), &["init", PROJECT]).await;
        write_script(&desk.clone_folder().join(".devcontainer/claude"), AGENT);
        let dockerfile = format!("FROM {BASE_IMAGE}\nCOPY claude /usr/local/bin/claude\n");
        let files = [
            (".devcontainer/Dockerfile", dockerfile.as_str()),
            (".devcontainer/devcontainer.json", DEVCONTAINER),
        ];
        let first = desk.commit(&format!("Start {}", desk.home().display()), &files).await;
        Some(Self { image: format!("localhost/nexus-{first:.12}"), team, engine })
    }

    /// Adds a task whose agent never finishes, and returns its id once that agent runs.
    async fn start_waiting_task(&self) -> String {
        let id = self.team.add_plain_task("Wait", &[]).await;
        wait::until("the start of the agent", TIMEOUT, async || {
            let workspace = self.team.machines[DESK].workspace(&id);
            workspace.filter(|it| it.join("started.txt").exists()).ok_or("it has not started")
        })
        .await;
        id
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        let list = ["image", "ls", "--format", "{{.Repository}}:{{.Tag}}", &self.image];
        let listed =
            self.engine.podman().args(list).output().map(|it| it.stdout).unwrap_or_default();
        for image in String::from_utf8_lossy(&listed).lines() {
            self.engine.podman().args(["rmi", "--force", image]).output().ok();
        }
    }
}

/// Waits until the log says why a machine takes no tasks.
async fn wait_for_problem(machine: &Machine, words: &str) {
    wait::until(&format!("a problem with {words:?}"), TIMEOUT, async || {
        let problems = machine.repository().await["problems"].to_string();
        let is_logged = problems.contains("cannot start tasks") && problems.contains(words);
        if is_logged { Ok(()) } else { Err(problems) }
    })
    .await;
}

/// Changes the repository, and checks that the command and the log both name a problem.
async fn assert_problem(machine: &Machine, options: &[&str], words: &str) {
    let added = machine.nexus(&[&["repo", "add", PROJECT, "--json"][..], options].concat()).await;
    assert!(added.contains(words), "{added}");
    wait_for_problem(machine, words).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_never_falls_back_to_the_host() {
    let mut setup = TeamSetup::new(Link::Loopback);
    let engine = setup.folder().join("no-engine");
    setup.nodes[DESK].settings["containerEngine"] = json!(engine);
    let team = Box::pin(setup.start()).await;
    team.create_project(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let options = ["--image", "shop/dev", "--agent", "claude", "--full"];
    assert_problem(desk, &options, "no-engine is not installed").await;
    assert!(desk.nexus(&["repo", "list"]).await.contains("Container of shop: shop/dev"));
    let id = team.add_task("Add a cart", "echo cart > cart.txt", &[]).await;
    team.wait_for(&id, "the reason", |task| task.waiting().contains("no-engine")).await;

    lap.add_repository(&["--max-agents", "0", "--no-container"]).await;
    wait_for_problem(desk, "was removed on another machine").await;
    assert!(team.agent.turns(&id).is_empty());

    // Full access was given for the container.
    desk.add_repository(&["--no-container"]).await;
    assert!(!desk.repository().await["machines"].to_string().contains("\"full\""));
    team.wait_for_stage(&id, "review").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn container_failures_are_explained_and_leave_nothing_behind() {
    let Some(shop) = Box::pin(Shop::start()).await else { return };
    Box::pin(check_failures(shop)).await;
}

/// `ops/test-runner` leaves this test to root, because of the end of its name.
#[tokio::test(flavor = "multi_thread")]
async fn memory_limit_is_enforced_and_failures_are_explained_with_rootful_podman() {
    let Some(shop) = Box::pin(Shop::start()).await else { return };
    if shop.engine.is_rootless() {
        return skip("a container's memory limit", "run this test by its full name, as root");
    }
    Box::pin(check_failures(shop)).await;
}

async fn check_failures(mut shop: Shop) {
    let team = &shop.team;
    let desk = &shop.team.machines[DESK];
    let missing = ["--image", "localhost/nexus-missing", "--agent", "claude", "--full"];
    assert_problem(desk, &missing, "`podman build -t localhost/nexus-missing DIR`").await;
    assert_problem(desk, &["--image", BASE_IMAGE], "has no `claude`").await;
    assert_problem(desk, &["--devcontainer"], "--allow-builds").await;
    assert_eq!(desk.repository().await["container"]["ignored"], json!(["mounts"]));

    let options = ["--allow-builds", "--pass-env", "PASSED_KEY"];
    let limit = ["--memory", "128MiB"];
    let id = if shop.engine.is_rootless() {
        desk.add_repository(&options).await;
        // As with the limit, the first task also waits for the image's build.
        let id = team.add_plain_task("Wait", &[]).await;
        team.wait_within(TIMEOUT * 2, &id, "a workspace", |task| task.code()["base"].is_string())
            .await;
        id
    } else {
        desk.add_repository(&[&options[..], &limit].concat()).await;
        let id = team.add_plain_task("Hog", &[]).await;
        let error = "ran out of memory at its limit of 128 MiB";
        team.wait_within(TIMEOUT * 2, &id, error, |task| task.0.to_string().contains(error)).await;
        id
    };
    team.wait_for_checkpoint(&id, "started.txt").await;
    assert_eq!(desk.git(&["show", "FETCH_HEAD:started.txt"]).await, "test prepared passed.");
    desk.nexus(&["task", "cancel", &id]).await;

    shop.start_waiting_task().await;
    shop.team.machines[DESK].node.kill();
    let engine = &shop.engine;
    let desk = &mut shop.team.machines[DESK];
    wait_for_removal(engine, desk).await;

    // After a power failure, the engine still has the container, and the node its folder.
    let repo = shop.image.rsplit_once('-').unwrap().1;
    let name = format!("nexus-left-{repo}");
    let folder = desk.node.data().join("coding/containers");
    write_file(&folder.join(&name).join("engine"), "podman");
    let mut create = engine.podman();
    create.args(["create", "--network=none", "--name", &name, BASE_IMAGE, "true"]);
    let container = command::run(create).await.success().stdout;
    desk.node.start(&[]).await;
    wait::until("the removal of the folder", TIMEOUT, async || {
        if folder.join(&name).exists() { Err("it exists") } else { Ok(()) }
    })
    .await;
    let mut exists = engine.podman();
    exists.args(["container", "exists", container.trim()]);
    assert!(!command::run(exists).await.status.success());
    if engine.is_rootless() {
        assert_problem(desk, &limit, "cannot enforce the container's memory limit").await;
    }
    desk.node.terminate().await;
    wait_for_removal(engine, desk).await;
}

/// Returns the median times from `task add` to a running agent, and to a checked result.
async fn task_times(shop: &Shop) -> [Duration; 2] {
    let desk = &shop.team.machines[DESK];
    let mut starts = Vec::new();
    let mut results = Vec::new();
    let cancel = async |id: &str| {
        desk.nexus(&["task", "cancel", id]).await;
        desk.wait_for_cleanup(id).await;
    };
    for _ in 0..7 {
        let since = Instant::now();
        let id = shop.start_waiting_task().await;
        starts.push(since.elapsed());
        cancel(&id).await;

        let since = Instant::now();
        let id = shop.team.add_plain_task("Unique", &[]).await;
        shop.team.wait_for_stage(&id, "review").await;
        results.push(since.elapsed());
        cancel(&id).await;
    }
    [starts, results].map(|mut times| {
        times.sort();
        times[times.len() / 2]
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark"]
async fn container_start_time() {
    let Some(shop) = Box::pin(Shop::start()).await else { return };
    let desk = &shop.team.machines[DESK];
    write_script(&desk.home().join("bin/claude"), AGENT);
    let setup = "echo prepared > prepared.txt";
    desk.add_repository(&["--agent", "claude", "--full", "--setup", setup, "--check", "true"])
        .await;
    let on_host = task_times(&shop).await;
    desk.add_repository(&["--devcontainer", "--allow-builds"]).await;
    let in_container = task_times(&shop).await;
    eprintln!("start and result: {on_host:.2?} on the host, {in_container:.2?} in a container");
}
