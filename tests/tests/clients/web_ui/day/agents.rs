//! The day's agents that have no task: two in terminals, and two runs.

use nexus_tests::process::{Node, text};
use nexus_tests::repos::Team;
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{DESK, LAP, MINI, scripts};
use crate::agents::approvals::asked;
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, TerminalClient, wait_for_marker};

/// The ids of the agents, as the paths of their pages have them.
pub(crate) struct Agents {
    pub(crate) idle: String,
    pub(crate) ended: String,
    /// It waits for the approval of an edit.
    pub(crate) editing: String,
    /// It waits for the approval of a command.
    pub(crate) deleting: String,
    _terminals: Terminals,
}

/// The open terminals on the third machine.
pub(super) struct Terminals {
    _auditor: TerminalClient,
    _fixer: TerminalClient,
}

/// Opens Claude Code in the third machine's clone, and types a prompt.
async fn open(
    clients: &Clients,
    team: &Team,
    (name, steps): (&'static str, Value),
    prompt: &str,
) -> TerminalClient {
    let mini = &team.machines[MINI];
    let model = Model::start(team.folder(), name, &steps).await;
    let mut command = clients.interactive_claude(&Home::new(team.folder(), mini.name()), &model);
    command.current_dir(mini.clone_folder());
    let client = TerminalClient::start(Program::Claude, name, model, &command).await;
    client.prompt(prompt).await;
    client
}

/// Starts the agent that becomes idle, and the one that wants to edit a file.
pub(super) async fn start_terminals(clients: &Clients, team: &Team) -> Terminals {
    let mini = &team.machines[MINI];
    let file = mini.home().join(".claude.json");
    let mut state: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    let trusted = json!({"hasTrustDialogAccepted": true, "hasCompletedProjectOnboarding": true});
    state["projects"][mini.clone_folder().display().to_string()] = trusted;
    std::fs::write(&file, state.to_string()).unwrap();

    let script = ("auditor", scripts::auditor(team.folder()));
    let auditor = open(clients, team, script, "Which modules have no tests? Tell the team.").await;
    wait_for_marker(team.folder(), scripts::IDLE, &[&auditor]).await;
    let script = ("fixer", scripts::fixer());
    let fixer = open(clients, team, script, "Make sure that a retry never charges twice.").await;
    Terminals { _auditor: auditor, _fixer: fixer }
}

/// Starts two runs of Codex, and waits until the desk sees all agents in their final states.
pub(super) async fn start_runs(team: &Team, terminals: Terminals) -> Agents {
    let desk = &team.machines[DESK].node;
    let lap = &team.machines[LAP];
    let folder = lap.clone_folder().display().to_string();
    let start = ["runs", "start", "codex", "--folder", folder.as_str()];
    let question = ["Why was order 8412 charged twice? Do not change anything yet.", "--full"];
    lap.nexus(&[&start[..], &question[..]].concat()).await;
    let runs = lap.node.http().get("/api/coding").await.unwrap();
    let ended = format!("codex:{}@{}", text(&runs["runs"][0]["session_id"]), lap.name());
    let cleanup = ["The disk is nearly full. Delete the old builds.", "--detach"];
    lap.nexus(&[&start[..], &cleanup[..]].concat()).await;

    // The desk refuses, and shows an access request.
    team.machines[MINI].node.http().get("/api/coding?device=desk").await.ok();
    Agents {
        idle: wait_until_idle(desk, "claude@audit").await,
        ended,
        editing: asking_agent(&asked(desk, "Edit").await),
        deleting: asking_agent(&asked(desk, "shell").await),
        _terminals: terminals,
    }
}

fn asking_agent(approval: &Value) -> String {
    let [agent, session, machine] = ["agent", "session_id", "device"].map(|it| text(&approval[it]));
    format!("{agent}:{session}@{machine}")
}

/// Waits until the agent with this name is idle, and returns its id.
async fn wait_until_idle(node: &Node, name: &str) -> String {
    wait::until(&format!("{name} to be idle"), CLIENT_TIMEOUT, async || {
        let list = node.http().get("/api/peers").await.unwrap_or_default();
        let peers = list["peers"].as_array().cloned().unwrap_or_default();
        let idle = peers.iter().find(|peer| peer["name"] == name && peer["status"] != "working");
        idle.map(|peer| text(&peer["id"])).ok_or(list)
    })
    .await
}
