//! Tasks in real containers: the real agents with full access, and a failover between them.
//!
//! The containers use the host's network, because the scripted models listen on its loopback.

mod devcontainer;
mod faults;
mod images;
mod plans;

use std::path::{Path, PathBuf};

use nexus_tests::command;
use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, NAMES, Team, TeamSetup, write_file, write_script};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{DESK, LAP, MINI, print_model, required};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, step};

const ANSWER: &str = "Both files are joined.";
/// A command that fails on the host.
const IN_CONTAINER: &str = "test \"$HOME\" = /nexus/home";

/// Waits until a machine has no container, running or not.
async fn wait_for_removal(engine: &Engine, machine: &Machine) {
    let folder = machine.node.data().join("coding/containers");
    let filter = format!("--filter=label=nexus.folder={}", folder.display());
    wait::until("the removal of all containers", TIMEOUT, async || {
        let mut list = engine.podman();
        list.args(["ps", "--all", "--quiet", &filter]);
        let found = command::run(list).await;
        if found.status.success() && found.stdout.is_empty() { Ok(()) } else { Err(found) }
    })
    .await;
}

/// One task that begins on the desk, and ends on the laptop.
struct Failover {
    program: Program,
    folder: PathBuf,
    models: Vec<Model>,
}

impl Failover {
    async fn start(program: Program, clients: &Clients, engine: &Engine) -> (Self, Team) {
        let mut setup = TeamSetup::new(Link::Loopback);
        let folder = setup.folder().to_owned();
        let mut failover = Self { program, folder, models: Vec::new() };
        let data = NAMES.map(|name| failover.folder.join(format!("{name}-data")));
        let scripts = [failover.desk_steps(&data[DESK]), failover.lap_steps(), json!([])];
        for (at, steps) in scripts.iter().enumerate() {
            let home = Home::new(&failover.folder, NAMES[at]);
            let model = Model::start(&failover.folder, NAMES[at], steps).await;
            // Building the command writes the client's settings.
            drop(program.command(clients, &home, &model));
            write_file(&home.path().join("diary.txt"), "private\n");
            let node = &mut setup.nodes[at];
            node.variables.extend(clients.variables(&home, &model));
            node.variables.extend(engine.environment());
            node.data = Some(data[at].clone());
            node.settings["containerEngine"] = json!("podman");
            node.settings["containerNetwork"] = json!("host");
            node.settings["containerFiles"] = json!([".codex/config.toml"]);
            failover.models.push(model);
        }
        (failover, Box::pin(setup.start()).await)
    }

    fn marker(&self, name: &str) -> PathBuf {
        self.folder.join(format!("marker-{name}"))
    }

    fn desk_steps(&self, data: &Path) -> Value {
        let home = self.folder.join(NAMES[DESK]);
        let data = data.display();
        let hidden = format!("'{}/diary.txt' '{data}/token' '{data}'/repos/*/HEAD", home.display());
        let look = format!(
            "cat {hidden} > seen.txt; git log -1 --format=%s > first.txt; echo result-$((6 * 7))"
        );
        let ready = json!({"after": "Task 1: ", "wait_file": self.marker("second-worker")});
        let second = self.program.shell("cat ~/prepared > second.txt");
        let waiting = json!({"touch": self.marker("waiting"), "wait_file": self.marker("never")});
        json!([
            step(self.program.shell(&look), ready),
            self.program.tool("set_profile", json!({"note": "in a container"})),
            step(second, json!({"wait_file": self.marker("saved")})),
            step(json!({"text": "Too late."}), waiting),
        ])
    }

    fn lap_steps(&self) -> Value {
        let join = self.program.shell("cat first.txt second.txt > joined.txt");
        json!([step(join, json!({"after": "Task 1: .*was interrupted"})), {"text": ANSWER}])
    }

    async fn add_worker(&self, machine: &Machine, options: &[&str]) {
        let name = self.program.name();
        let own = ["--agent", name, "--pass-login", name, "--max-agents", "1", "--full"];
        machine.add_repository(&[&own[..], options].concat()).await;
    }

    /// Runs the task on the desk until two checkpoints have its files, and returns its agent's id.
    async fn begin(&self, team: &Team, image: &str) -> String {
        let setup = format!("{IN_CONTAINER} && echo prepared > ~/prepared");
        let check = format!("{IN_CONTAINER} && git diff --quiet && test -s joined.txt");
        let options = ["--image", image, "--setup", &setup, "--check", &check];
        self.add_worker(&team.machines[DESK], &options).await;
        for machine in &team.machines[LAP..] {
            machine.add_repository(&["--max-agents", "0"]).await;
        }
        let id = team.add_plain_task("Join two files", &[]).await;
        let begun =
            team.wait_for(&id, "a session", |it| it.board()["owner"]["id"].is_string()).await;
        self.add_worker(&team.machines[LAP], &[]).await;
        write_file(&self.marker("second-worker"), "");
        // The checkpoint with the second file begins after this one, so it has the first result.
        team.wait_for_checkpoint(&id, "first.txt").await;
        write_file(&self.marker("saved"), "");
        wait::file(&self.marker("waiting"), CLIENT_TIMEOUT).await;
        team.wait_for_checkpoint(&id, "second.txt").await;
        text(&begun.board()["owner"]["id"])
    }
}

impl Drop for Failover {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (name, model) in NAMES.into_iter().zip(&self.models) {
                print_model(name, model);
            }
        }
    }
}

async fn check_failover(program: Program) {
    let Some(clients) = required("the real clients", Clients::find()) else { return };
    let Some(engine) = required("containers", Engine::find()) else { return };
    let (failover, mut team) = Box::pin(Failover::start(program, &clients, &engine)).await;
    team.create_project(&[("cart.txt", "empty\n")]).await;
    let hook = format!("#!/bin/sh\n{IN_CONTAINER} && printf '\\nHooked: yes\\n' >> \"$1\"\n");
    write_script(&team.machines[LAP].clone_folder().join(".git/hooks/commit-msg"), &hook);
    let agent = Box::pin(failover.begin(&team, BASE_IMAGE)).await;
    wait::until("the note that the agent has set with its token", TIMEOUT, async || {
        let http = team.machines[MINI].node.http();
        let peers = http.get("/api/peers?includeOffline=true").await.unwrap_or_default();
        if peers.to_string().contains("in a container") { Ok(()) } else { Err(peers) }
    })
    .await;

    team.machines[DESK].lose_power();
    wait_for_removal(&engine, &team.machines[DESK]).await;
    let reviewed = team.wait_within(CLIENT_TIMEOUT * 2, "1", "review", |it| it.stage() == "review");
    let reviewed = reviewed.await;
    assert_eq!(reviewed.code()["check"]["passed"], true, "{reviewed}");
    assert_eq!(reviewed.board()["owner"]["id"], agent.as_str());
    let requests = failover.models[LAP].requests();
    assert!(requests.iter().any(|request| request["input"].to_string().contains("result-42")));
    let lap = &team.machines[LAP];
    let mini = &team.machines[MINI];
    let session = agent.split_once(':').unwrap().1;
    let transcript = lap.node.nexus(&["sessions", session, "--json"]).await.success().stdout;
    assert!(transcript.contains(ANSWER), "{transcript}");

    team.land("1").await;
    mini.pull().await;
    assert_eq!(mini.read("seen.txt").unwrap(), "");
    assert_eq!(mini.read("joined.txt").unwrap(), "Add the files\nprepared\n");
    let commit = mini.git(&["log", "-1", "--format=%an %B"]).await;
    assert_eq!(commit, "Owner of lap Join two files\n\nHooked: yes");
    wait_for_removal(&engine, lap).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_in_a_container_sees_no_host_files_and_survives_its_machine() {
    Box::pin(check_failover(Program::Claude)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_in_a_container_sees_no_host_files_and_survives_its_machine() {
    Box::pin(check_failover(Program::CodexWithServer)).await;
}
