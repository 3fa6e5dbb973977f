//! Tasks that stay in progress, so that only an absence moves them.

use nexus_domain::command::board::{Placement, Plan};
use nexus_domain::command::repos::{AddRepo, RepoCommand, RepoSettings};
use nexus_domain::command::{BoardCommand, Client, ConsentCommand, ConversationCommand};
use nexus_domain::tasks::{self, Fate, Stage, Task};
use nexus_domain::{Actor, Command};
use nexus_raft::Request;

use crate::director::Director;
use crate::workload::{Node, Violation};

const PROJECT: &str = "routine";
const ROOT: &str = "1111111111111111111111111111111111111111";

/// Makes some machines workers, and adds tasks. Some name a machine, and some lack consent.
pub(super) async fn start_tasks(director: &Director, machines: &[usize]) -> Result<(), Violation> {
    // Those workloads would work on these tasks too.
    let scenario = director.world().scenario.clone();
    if scenario.has_tasks || scenario.has_plans {
        return Ok(());
    }

    let mut workers = machines.to_vec();
    workers.retain(|_| director.chance(0.8));
    for machine in workers.iter().copied() {
        let register = ConversationCommand::Register {
            client: Client::Other,
            cwd: String::new(),
            incarnation: 0,
        };
        propose(director, machine, Some(machine), Command::Conversation(register)).await?;
        if director.chance(0.8) {
            let trust = ConsentCommand::Trust { machine: None, by: "anna".into() };
            propose(director, machine, None, Command::Consent(trust)).await?;
        }
        let max_agents = director.choose(&[1, 2, 3]).unwrap();
        propose(director, machine, Some(machine), add_repository(max_agents)).await?;
    }

    for _ in 0..director.draw(1..=4) {
        let Some(author) = director.choose(&workers) else { break };
        let pinned = match director.choose(&workers) {
            Some(worker) if director.chance(0.25) => Some(worker),
            Some(_) | None => None,
        };
        propose(director, author, Some(author), add_task(pinned)).await?;
    }
    Ok(())
}

/// Checks that each task is where its forecast said.
pub(super) fn check_fates(
    director: &Director,
    node: &Node,
    tasks: &[Task],
    fates: &[Fate],
) -> Result<(), Violation> {
    for (before, expected) in tasks.iter().zip(fates) {
        let found = node.cluster.read_local(|view| {
            let task = tasks::task(view, before.id)?.unwrap();
            let worker = |it: &Task| Some(it.workflow.as_ref()?.started.as_ref()?.node);
            Ok(match worker(&task) {
                _ if task.stage() != Stage::InProgress => {
                    Fate::Waits(tasks::waiting_for(view, &task)?)
                }
                Some(node) if Some(node) != worker(before) => Fate::Resumes(node),
                Some(_) | None => Fate::Stays,
            })
        })?;
        if found != *expected {
            let what = format!("task {}: {expected:?}, but {found:?}", before.id);
            return Err(Violation::new("forecasts are right", what));
        }
        let resumes = matches!(found, Fate::Resumes(_));
        director.count(if resumes { "forecasts of a move" } else { "forecasts of a wait" });
    }
    Ok(())
}

fn add_repository(max_agents: u32) -> Command {
    Command::Repo(RepoCommand::Add(Box::new(AddRepo {
        repo: ROOT.into(),
        name: PROJECT.to_owned(),
        folder: format!("/clones/{PROJECT}"),
        branch: "main".to_owned(),
        head: ROOT.into(),
        settings: Some(RepoSettings::default()),
        agent: "codex".to_owned(),
        max_agents,
        ..AddRepo::default()
    })))
}

fn add_task(pinned: Option<usize>) -> Command {
    let on = |machine| Placement { machine: Some(format!("m{machine}")), ..Placement::default() };
    Command::Board(BoardCommand::Create(Box::new(Plan {
        title: "Keep working".to_owned(),
        criteria: vec!["It never ends.".to_owned()],
        project: PROJECT.to_owned(),
        placement: pinned.map(on),
        ..Plan::default()
    })))
}

/// Proposes a command on a machine, as the person with this number or else as the node.
async fn propose(
    director: &Director,
    machine: usize,
    person: Option<usize>,
    command: Command,
) -> Result<(), Violation> {
    let actor = person.map_or(Actor::Node, |it| Actor::Caller(format!("person:routine{it}")));
    let request = Request { actor, id: None, command };
    let proposed = director.call(machine, async move |it| it.propose(request).await).await.unwrap();
    proposed.map(drop).map_err(|why| Violation::new("a healthy cluster writes", why.to_string()))
}
