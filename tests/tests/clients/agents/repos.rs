//! The real Claude Code and Codex work on the tasks of a repository, on three machines.
//!
//! A failing test prints what each model answered, besides the tasks and the nodes' logs.
#![cfg(target_os = "linux")]
#![expect(clippy::print_stderr, reason = "all of this module is a test")]

mod applications;
mod built_in_sandbox;
mod containers;
mod endings;
mod failover;
mod landing;
mod logins;
mod managed_settings;
mod meetings;
mod model_written;
mod night;
mod pause;
mod plans;
mod restricted;
mod sandbox;
mod speed;

use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_tests::agent::git;
use nexus_tests::process::text;
use nexus_tests::repos::{Link, NAMES, PROJECT, Task, Team, TeamSetup, write_file};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::{SystemBus, command, skip};
use serde_json::Value;

use crate::agents::terminal_client::Program;

/// The positions of the machines.
const DESK: usize = 0;
const LAP: usize = 1;
const MINI: usize = 2;
/// The project's check. Its real tests would take minutes.
const CHECK: &str = "LC_ALL=C bash -n ops/test";
/// The folder that comes first in each node's `PATH`, relative to the team's.
const WRAPPERS: &str = "wrappers";
/// Maximum characters that a failing test prints of a model's input.
const INPUT_CHARS_MAX: usize = 3_000;

/// A team whose machines have a real agent each, with its own scripted model.
struct RealTeam {
    team: Team,
    programs: [Program; 3],
    models: Vec<Model>,
    /// The system bus of the desk.
    bus: SystemBus,
}

impl RealTeam {
    /// Starts the machines, and clones a small project on each. `scripts` gets the team's folder,
    /// and returns the steps of each model. Returns `None` if the test is skipped.
    async fn start(
        programs: [Program; 3],
        scripts: impl FnOnce(&Path) -> [Value; 3],
    ) -> Option<Self> {
        let real = Box::pin(Self::without_project(programs, scripts)).await?;
        real.team.create_project(&[("ops/test", "true\n")]).await;
        Some(real)
    }

    /// As [`Self::start`], with nexus's own history as the project. Copying it to every clone and
    /// replica takes about half a minute of processor time.
    async fn with_history(
        programs: [Program; 3],
        scripts: impl FnOnce(&Path) -> [Value; 3],
    ) -> Option<Self> {
        let checkout = required("a project with history", full_checkout().await)?;
        let real = Box::pin(Self::without_project(programs, scripts)).await?;
        clone_project(&real.team, &checkout).await;
        Some(real)
    }

    /// As [`Self::start`], for a test that has a project of its own.
    async fn without_project(
        programs: [Program; 3],
        scripts: impl FnOnce(&Path) -> [Value; 3],
    ) -> Option<Self> {
        Box::pin(Self::adjusted(programs, scripts, |_| {})).await
    }

    /// As [`Self::without_project`], with a last change before the nodes start.
    async fn adjusted(
        programs: [Program; 3],
        scripts: impl FnOnce(&Path) -> [Value; 3],
        adjust: impl FnOnce(&mut TeamSetup),
    ) -> Option<Self> {
        let clients = required("the real clients", Clients::find())?;
        let mut setup = TeamSetup::new(Link::proxy());
        let folder = setup.folder().to_owned();
        let bus = SystemBus::start(&folder).await.ok_or("dbus-daemon is missing");
        let bus = required("machines that sleep", bus)?;
        setup.nodes[DESK].variables.push(bus.variable());

        let homes = NAMES.map(|name| Home::new(&folder, name));
        let mut models = Vec::new();
        for (at, steps) in scripts(&folder).iter().enumerate() {
            let node = &mut setup.nodes[at];
            let home = &homes[at];
            let model = Model::start(&folder, NAMES[at], steps).await;
            std::fs::remove_file(home.path().join("bin/claude")).unwrap();
            // Building the command writes the client's settings.
            drop(programs[at].command(&clients, home, &model));
            node.variables.extend(clients.variables(home, &model));
            let (_, path) = node.variables.iter_mut().rfind(|(name, _)| name == "PATH").unwrap();
            path.insert_str(0, &format!("{}:", folder.join(WRAPPERS).display()));
            models.push(model);
        }
        adjust(&mut setup);
        let team = Box::pin(setup.start()).await;
        for (at, machine) in team.machines.iter().enumerate() {
            programs[at].connect(&machine.node, &homes[at]).await;
        }
        Some(Self { team, programs, models, bus })
    }

    /// Adds the repository on a machine, which then starts its agent with these options.
    async fn add_worker(&self, at: usize, options: &[&str]) {
        let agent = ["--check", CHECK, "--agent", self.programs[at].name(), "--max-agents", "1"];
        self.team.machines[at].add_repository(&[&agent[..], options].concat()).await;
    }

    /// Makes Codex on a machine use its default model, which calls all tools from JavaScript.
    fn use_default_model(&self, at: usize) {
        let file = self.team.machines[at].home().join(".codex/config.toml");
        let settings = std::fs::read_to_string(&file).unwrap();
        write_file(&file, &settings.replacen("model = \"scripted\"\n", "", 1));
    }

    /// Waits until a task is in review, and checks that its model's script reached this answer.
    async fn wait_for_review(&self, id: &str, answer: &str) -> Task {
        let task = self.team.wait_for_stage(id, "review").await;
        let summary = text(&task.0["evidence"]["output"]);
        assert!(summary.contains(answer), "task {id} ended with {summary:?}, not {answer:?}");
        assert_eq!(task.code()["check"]["passed"], true, "{task}");
        task
    }

    /// Returns the first input of a machine's model that has these words, as JSON.
    fn first_input(&self, at: usize, words: &str) -> String {
        let requests = self.models[at].requests();
        let steps = requests.iter().filter(|request| !request["step"].is_null());
        let mut inputs = steps.map(|request| request["input"].to_string());
        let found = inputs.find(|input| input.contains(words));
        found.unwrap_or_else(|| panic!("the model on {} never received {words:?}", NAMES[at]))
    }
}

impl Drop for RealTeam {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (name, model) in NAMES.into_iter().zip(&self.models) {
                print_model(name, model);
            }
        }
    }
}

/// Prints a model's answers, and the end of its last input.
fn print_model(machine: &str, model: &Model) {
    eprintln!("--- the model on {machine}");
    let mut requests = model.requests();
    // A request without tools asks for something like a title.
    requests.retain(|request| request["tools"].as_array().is_some_and(|tools| !tools.is_empty()));
    for request in &requests {
        let result = request["result"].to_string();
        eprintln!("step {} after the result {result:.400}: {}", request["step"], request["answer"]);
    }
    if let Some(last) = requests.last() {
        let input = last["input"].to_string();
        let skipped = input.chars().count().saturating_sub(INPUT_CHARS_MAX);
        eprintln!("its last input ends with: {}", String::from_iter(input.chars().skip(skipped)));
    }
}

/// Returns a prerequisite, or skips the test.
fn required<T>(what: &str, found: Result<T, impl std::fmt::Display>) -> Option<T> {
    found.map_err(|why| skip(what, why)).ok()
}

/// Returns the checkout in which the tests run, if it has its whole history.
async fn full_checkout() -> Result<PathBuf, String> {
    let root = command::clients().ancestors().nth(2).unwrap().to_owned();
    if !root.join(".git").exists() {
        return Err(format!("{} is not a git clone", root.display()));
    }
    if git(&root, &["rev-parse", "--is-shallow-repository"]).await.trim() == "true" {
        return Err(format!("{} is shallow: run `git fetch --unshallow`", root.display()));
    }
    let mut promisors = Command::new("git");
    promisors.current_dir(&root).args(["config", "--get-regexp", r"^remote\..*\.promisor$"]);
    if command::run(promisors).await.status.success() {
        return Err(format!("{} is a partial clone: clone without --filter", root.display()));
    }
    Ok(root)
}

/// Creates origin with the checkout's history as `main`, and a clone on each machine.
async fn clone_project(team: &Team, checkout: &Path) {
    let desk = &team.machines[DESK];
    let origin = team.origin();
    let url = origin.to_str().unwrap();
    desk.git_in(team.folder(), &["init", "--bare", url]).await;
    git(&origin, &["fetch", "--no-tags", checkout.to_str().unwrap(), "HEAD:refs/heads/main"]).await;
    for machine in &team.machines {
        machine.git_in(machine.home(), &["clone", url, PROJECT]).await;
    }
}
