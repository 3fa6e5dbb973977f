//! A day of a small team that runs a web shop, as data for the pages.
//!
//! Anna works at the desk. Claude Code does tasks there, Codex does on the laptop, and two
//! terminals with Claude Code are open on the third machine. The agents are the real ones, and
//! `scripts` has their models' answers. `shop` is the repository, `tasks` fills the board, `agents`
//! starts the other agents, and `content` adds chat, documents and projects.

mod agents;
mod content;
mod scripts;
mod shop;
mod tasks;

use std::path::{Path, PathBuf};

use nexus_tests::process::{Node, TIMEOUT, converge};
use nexus_tests::repos::{Link, NAMES, Team, TeamSetup};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::terminal::Terminal;
use nexus_tests::webhook::Webhook;

use crate::agents::terminal_client::Program;

/// The positions of the machines.
const DESK: usize = 0;
const LAP: usize = 1;
const MINI: usize = 2;
/// The agent of each machine.
const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithApprovals, Program::Claude];
/// The time for which Claude Code lets a command run, in milliseconds. It outlasts any demo.
const COMMAND_TIMEOUT_MILLIS: &str = "36000000";

/// The running cluster, and the ids that differ from run to run.
pub(super) struct Day {
    /// The agents outside the board. They are dropped before their machines.
    pub(super) agents: agents::Agents,
    pub(super) tasks: tasks::Tasks,
    /// The meeting with an open draft.
    pub(super) meeting: String,
    pub(super) team: Team,
    _models: Vec<Model>,
    _webhook: Webhook,
}

impl Day {
    /// Starts the cluster and plays the day.
    ///
    /// # Errors
    /// If the clients or tmux are not installed.
    pub(super) async fn start() -> Result<Self, String> {
        let clients = Terminal::missing().map_or_else(Clients::find, Err)?;
        let (team, models) = Box::pin(start_team(&clients)).await;
        let webhook = Webhook::start(&[]).await;
        let desk = &team.machines[DESK];
        desk.nexus(&["notify", "add", &webhook.url, "--format", "ntfy"]).await;
        Box::pin(add_repository(&team)).await;
        // The chat comes first, because its vote and mentions would wake the agents in terminals.
        let meeting = Box::pin(content::add(&team)).await;
        let (tasks, agents) = tokio::join!(
            Box::pin(tasks::add(&team, &models)),
            Box::pin(agents::start_terminals(&clients, &team)),
        );
        let agents = Box::pin(agents::start_runs(&team, agents)).await;
        let nodes: Vec<&Node> = team.machines.iter().map(|machine| &machine.node).collect();
        converge(&nodes, TIMEOUT).await;
        Ok(Self { agents, tasks, meeting, team, _models: models, _webhook: webhook })
    }

    /// Returns the node at which Anna sits.
    pub(super) fn desk(&self) -> &Node {
        &self.team.machines[DESK].node
    }

    /// Returns the file whose deletion lets the merge queue continue.
    pub(super) fn freeze_file(&self) -> PathBuf {
        freeze_file(self.team.folder())
    }
}

fn freeze_file(folder: &Path) -> PathBuf {
    folder.join("release-freeze")
}

/// Starts three machines with real agents, and returns them with the model of each.
async fn start_team(clients: &Clients) -> (Team, Vec<Model>) {
    let mut setup = TeamSetup::new(Link::Loopback);
    let folder = setup.folder().to_owned();
    let homes = NAMES.map(|name| Home::new(&folder, name));
    let steps = [scripts::desk(&folder), scripts::lap(), serde_json::json!([])];
    let mut models = Vec::new();
    for (at, home) in homes.iter().enumerate() {
        let model = Model::start(&folder, NAMES[at], &steps[at]).await;
        std::fs::remove_file(home.path().join("bin/claude")).unwrap();
        // Building the command writes the client's settings.
        drop(PROGRAMS[at].command(clients, home, &model));
        let variables = &mut setup.nodes[at].variables;
        variables.extend(clients.variables(home, &model));
        for name in ["BASH_DEFAULT_TIMEOUT_MS", "BASH_MAX_TIMEOUT_MS"] {
            variables.push((name.to_owned(), COMMAND_TIMEOUT_MILLIS.to_owned()));
        }
        models.push(model);
    }
    let team = Box::pin(setup.start_without_grants()).await;
    for (at, machine) in team.machines.iter().enumerate() {
        PROGRAMS[at].connect(&machine.node, &homes[at]).await;
    }
    // The third machine gets no access to the desk, so that it has something to request.
    for (at, who) in [(DESK, "lap"), (LAP, "all"), (MINI, "all")] {
        team.machines[at].nexus(&["access", "allow", who, "steer"]).await;
    }
    (team, models)
}

/// Shares the repository, and makes the desk and the laptop its workers.
async fn add_repository(team: &Team) {
    team.create_project(&shop::FILES).await;
    let check = ["--check", "sh check.sh", "--check-timeout", "10h"];
    for at in [DESK, LAP] {
        let worker = ["--agent", PROGRAMS[at].name(), "--max-agents", "2", "--full"];
        team.machines[at].add_repository(&[&check[..], &worker[..]].concat()).await;
    }
    team.machines[MINI].add_repository(&["--max-agents", "0"]).await;
}
