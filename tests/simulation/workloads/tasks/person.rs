//! The person at each machine: adds the repository, creates and reviews tasks, and pushes.

use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Move, Plan};
use nexus_domain::command::consent::{Answer, ConsentCommand, Subject};
use nexus_domain::command::landing::ChangePlan;
use nexus_domain::command::repos::{AddRepo, LandMode, RepoCommand, RepoSettings, Stored};
use nexus_domain::tasks::{Stage, Workflow};
use nexus_domain::{Command, TaskId, consent};

use super::colleague;
use super::commits::ROOT;
use super::machine::{Board, CHECK_COMMAND, Machine, PROJECT};
use super::replica::{fetch, publish};
use crate::workloads::host::{call_from, read};

/// The number of tasks at which people create no more.
const TASKS_MAX: usize = 10;
/// The number of unfinished tasks at which they wait.
const OPEN_TASKS_MAX: usize = 4;
/// The criterion of each task that a person creates. A follow-up task has another.
pub(super) const CRITERION: &str = "The file has changed.";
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
    let head = if is_holder { board.head() } else { None };
    let Some(head) = head else {
        return propose(machine, add_repository(machine)).await;
    };
    Box::pin(report_head(machine, head)).await?;
    Box::pin(give_consent(machine)).await?;
    let mode = machine.world().mode;
    if machine.host.chance(40) {
        colleague::review(machine);
    }
    // People fix a red branch only if the Inbox tells them to.
    if board.has_alert || machine.has_setback(if mode == LandMode::Merge { 3 } else { 8 }) {
        if mode == LandMode::Merge {
            push(machine, head).await?;
        } else {
            colleague::change_branch(machine);
        }
    }
    for (task, work) in board.tasks.iter().filter(|(_, work)| !work.stage.status().is_finished()) {
        Box::pin(handle(machine, board, *task, work)).await?;
    }
    let open = board.tasks.values().filter(|work| !work.stage.status().is_finished()).count();
    if open >= OPEN_TASKS_MAX || board.tasks.len() >= TASKS_MAX || machine.world().is_winding_down {
        return Ok(());
    }
    let plan = Plan {
        title: "Change a file".to_owned(),
        criteria: vec![CRITERION.to_owned()],
        project: PROJECT.to_owned(),
        lease_ticks: machine.host.chance(50).then_some(SHORT_LEASE_TICKS),
        needs: match board.tasks.keys().last() {
            Some(latest) if machine.host.chance(25) => vec![*latest],
            Some(_) | None => Vec::new(),
        },
        change: machine
            .host
            .chance(60)
            .then(|| ChangePlan { is_stacked: true, ..ChangePlan::default() }),
        ..Plan::default()
    };
    propose(machine, Command::Board(BoardCommand::Create(Box::new(plan)))).await
}

/// Accepts an untrusted machine's head or asks about it, like `consent_reports` in `node/repos`.
/// A declined head stops this worker, so its person asks again with `repo add`.
async fn report_head(machine: &Machine, head: &Stored) -> Result<(), String> {
    let node = &machine.host.node;
    let id = machine.id();
    let subject = Subject::Head(ROOT.into(), None);
    if read(node, |view| consent::missing(view, id, &subject)).is_none_or(|it| it.is_empty()) {
        return Ok(());
    }
    if read(node, |view| consent::is_declined(view, id, &subject)) == Some(true) {
        return propose(machine, add_repository(machine)).await;
    }
    let repo = ROOT.into();
    let branch = None;
    let commit = head.commit.clone();
    let is_on_origin = machine.world().origin.tip == commit;
    let command = if is_on_origin && machine.host.chance(50) {
        ConsentCommand::AcceptHead { repo, branch, commit }
    } else {
        ConsentCommand::AskHead { repo, branch, commit, text: "A file has changed.".to_owned() }
    };
    machine.propose(Command::Consent(command)).await.map(drop)
}

/// Answers this machine's requests for consent. No machine trusts another at first.
async fn give_consent(machine: &Machine) -> Result<(), String> {
    let requests = read(&machine.host.node, |view| consent::requests(view, machine.id()));
    for consent::Request { subject, revision, .. } in requests.unwrap_or_default() {
        let answer = if machine.has_setback(10) {
            Answer::Decline
        } else if machine.has_setback(50) {
            Answer::Once
        } else {
            Answer::Always
        };
        let by = format!("user{}", machine.id());
        let command = ConsentCommand::Answer { subject, revision, answer, by };
        machine.propose(Command::Consent(command)).await?;
        machine.host.node.trace.count("consent answered");
    }
    Ok(())
}

/// Answers a task's Inbox item, if it has one. Rarely, cancels or purges the task instead.
async fn handle(
    machine: &Machine,
    board: &Board,
    task: TaskId,
    work: &Workflow,
) -> Result<(), String> {
    // The time between a push and the record of its pull request is short.
    let is_pushing = work.code.as_ref().is_some_and(|code| code.unrecorded_branch.is_some());
    let is_unwanted = machine.has_setback(if is_pushing { 15 } else { 1 });
    if is_unwanted && machine.host.chance(50) {
        propose(machine, Command::Repo(RepoCommand::Purge { task })).await?;
        machine.host.node.trace.count("task purged");
        return Ok(());
    }
    let is_escalated = work.stage == Stage::Escalated;
    let lacks_dependency = work.needs.iter().any(|id| board.tasks[id].stage == Stage::Cancelled);
    let what = if is_unwanted || (is_escalated && lacks_dependency) {
        Move::Cancel
    } else if is_escalated && machine.has_setback(30) {
        // The log must refuse this unless the result has been approved.
        Move::Accept
    } else if is_escalated {
        Move::Assign { owner: None, tokens_max: None }
    } else if work.stage == Stage::Unconfirmed {
        machine.host.node.trace.count("follow-up task started");
        Move::Confirm
    } else if work.stage != Stage::Review {
        return Ok(());
    } else if machine.has_setback(10) {
        Move::Return
    } else {
        let world = &mut *machine.world();
        world.invariants.reviewed.extend(world.commits.change_of(work));
        Move::Accept
    };
    let epoch = Some(work.epoch);
    let text = "I have read it.".to_owned();
    propose(machine, Command::Board(BoardCommand::Move { task, epoch, text, what, revision: None }))
        .await
}

fn add_repository(machine: &Machine) -> Command {
    let check = Some(CHECK_COMMAND.to_owned());
    let land = machine.world().mode;
    let settings = RepoSettings { check, land, ..RepoSettings::default() };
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
    let commit = machine.edit(&head.commit, None);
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
