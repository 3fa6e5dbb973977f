//! The person at each machine: adds the repository, creates and reviews tasks, and pushes.

use nexus_domain::Command;
use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Move, Plan};
use nexus_domain::command::repos::{AddRepo, RepoCommand, RepoSettings, Stored};
use nexus_domain::tasks::Stage;

use super::commits::ROOT;
use super::machine::{Board, CHECK_COMMAND, Machine, PROJECT};
use super::replica::{fetch, publish};
use crate::workloads::host::call_from;

/// The number of tasks at which people create no more.
const TASKS_MAX: usize = 10;
/// The number of unfinished tasks at which they wait.
const OPEN_TASKS_MAX: usize = 3;
/// A lease that a stalled worker loses, but a healthy one keeps.
const SHORT_LEASE_TICKS: u64 = 10_000;

/// Acts on the local state at random intervals. The next turn repeats an action that fails.
pub(super) async fn run(machine: Machine) {
    machine.host.pause(50..500).await;
    while let Some(board) = machine.board() {
        if let Err(why) = Box::pin(act(&machine, &board)).await {
            machine.host.node.trace.event(format_args!("person: {why}"));
        }
        machine.host.pause(500..4_000).await;
    }
}

async fn act(machine: &Machine, board: &Board) -> Result<(), String> {
    let is_holder = board.repo.as_ref().is_some_and(|repo| repo.holder(machine.id()).is_some());
    let Some(head) = board.head().filter(|_| is_holder) else {
        return propose(machine, add_repository()).await;
    };
    for (task, work) in &board.tasks {
        let what = if work.stage == Stage::Escalated {
            Move::Assign { owner: None, tokens_max: None }
        } else if work.stage != Stage::Review {
            continue;
        } else if machine.has_setback(10) {
            Move::Return
        } else {
            Move::Accept
        };
        let (task, epoch, text) = (*task, Some(work.epoch), "I have read it.".to_owned());
        propose(machine, Command::Board(BoardCommand::Move { task, epoch, text, what })).await?;
    }
    if machine.has_setback(3) {
        return push(machine, head).await;
    }
    let open = board.tasks.values().filter(|work| work.stage != Stage::Done).count();
    if open >= OPEN_TASKS_MAX || board.tasks.len() >= TASKS_MAX || machine.world().is_winding_down {
        return Ok(());
    }
    let plan = Plan {
        title: "Change a file".to_owned(),
        criteria: vec!["The file has changed.".to_owned()],
        project: PROJECT.to_owned(),
        lease_ticks: machine.host.chance(50).then_some(SHORT_LEASE_TICKS),
        ..Plan::default()
    };
    propose(machine, Command::Board(BoardCommand::Create(Box::new(plan)))).await
}

fn add_repository() -> Command {
    let settings =
        RepoSettings { check: Some(CHECK_COMMAND.to_owned()), ..RepoSettings::default() };
    Command::Repo(RepoCommand::Add(Box::new(AddRepo {
        repo: ROOT.into(),
        name: PROJECT.to_owned(),
        folder: format!("/clones/{PROJECT}"),
        branch: "main".to_owned(),
        head: ROOT.into(),
        settings: Some(settings),
        agent: "codex".to_owned(),
        max_agents: 1,
        ..AddRepo::default()
    })))
}

/// Pushes a commit to the target branch, in a race with the merge queue.
async fn push(machine: &Machine, head: &Stored) -> Result<(), String> {
    fetch(machine, head).await?;
    let commit = machine.commit(&[&head.commit], None);
    let to = publish(machine, &commit).await?;
    let command = RepoCommand::MoveHead { repo: ROOT.into(), from: head.commit.clone(), to };
    machine.propose(Command::Repo(command)).await.map(drop)
}

/// Proposes a command as this machine's person.
async fn propose(machine: &Machine, command: Command) -> Result<(), String> {
    let call = call_from(&format!("person:user{}", machine.id()));
    let outcome = Box::pin(machine.host.context.propose(&call, command)).await;
    outcome.map(drop).map_err(|failed| format!("{:?}, {:?}", failed.error.code, failed.rejection))
}
