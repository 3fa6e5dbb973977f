//! Tasks of one repository, through the real scheduler, failover and merge queue.
//!
//! Every machine is a holder and a worker, and has a person. `person`, `worker` and `merger` send
//! the commands that their real counterparts send. git cannot run here, so `commits` models the
//! history and the disks, and `replica` copies commits between machines by the product's rules.
//! In most runs, a `colleague` changes `origin`, which is the authority, and `follower` reads it.
//! People act only on Inbox items, so a task that is stuck without one never finishes.
//! `invariants` checks every state that a node shows, and every report that the log accepts.

mod colleague;
mod commits;
mod follower;
mod invariants;
mod machine;
mod merger;
mod origin;
mod person;
mod replica;
mod worker;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use nexus_domain::command::repos::LandMode;
use nexus_domain::tasks::{PullRequestState, Stage, Workflow};
use nexus_domain::{CommitId, Event};
use nexus_raft::Hint;
use nexus_rt::lock;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use self::machine::{Assignment, Board, Machine, World};
use super::host::{Host, read};
use crate::workload::{Node, Violation, Workload};

/// The workload of tasks and merges.
pub(crate) struct Tasks(Arc<Mutex<World>>);

impl Tasks {
    pub(crate) fn new(mode: LandMode) -> Self {
        Self(Arc::new(Mutex::new(World { mode, ..World::default() })))
    }
}

impl Workload for Tasks {
    fn boot(&self, node: &Node, seed: u64) {
        let machine = Machine::new(Host::new(node, seed), &self.0);
        machine.world().commits.add_disk(machine.id(), node.machine);
        replica::serve(&machine);
        machine.host.spawn("task assignments", follow_board(machine.clone()));
        machine.host.spawn("task reviews", person::run(machine.clone()));
        machine.host.spawn("origin", follower::run(machine.clone()));
    }

    fn check(&self, _node: &Node) -> Result<(), Violation> {
        // Each node checks its state when a task or a ref changes, which is far less often.
        lock(&self.0).invariants.result()
    }

    fn machine_lost(&self, machine: usize) {
        lock(&self.0).commits.lose_disk(machine);
    }

    fn wind_down(&self) {
        lock(&self.0).is_winding_down = true;
    }

    fn unfinished(&self, nodes: &[Node]) -> Option<String> {
        let boards = nodes.iter().filter_map(|node| read(node, |view| Board::read(view)));
        let (id, work) = boards.flat_map(|it| it.tasks).find(|(_, it)| is_unfinished(it))?;
        Some(format!("task {id} {}: {work:?}", work.stage.words()))
    }

    fn verify(&self, nodes: &[Node]) -> Result<(), Violation> {
        let mut guard = lock(&self.0);
        let world = &mut *guard;
        for node in nodes {
            let board = node.cluster.read_local(|view| Board::read(view))?;
            world.check(&board);
            world.invariants.check_final_head(&board);
        }
        world.invariants.result()
    }
}

fn is_unfinished(work: &Workflow) -> bool {
    let pull = work.code.as_ref().and_then(|code| code.pull.as_ref());
    let is_proposed = pull.is_some_and(|pull| pull.state != PullRequestState::Merged)
        && work.code.as_ref().is_some_and(|code| code.landed.is_none());
    work.stage != Stage::Cancelled && (work.stage != Stage::Done || is_proposed)
}

/// Checks each new state of a node, and starts the work that the log gives to the node.
async fn follow_board(machine: Machine) {
    let mut hints = machine.host.node.cluster.hints();
    let mut started = BTreeSet::new();
    let mut previous_head = None;
    while let Some(board) = machine.board() {
        check_board(&machine, &board, &mut previous_head);
        for (id, work) in &board.tasks {
            let Some(assignment) = Assignment::of(*id, work) else { continue };
            if assignment.node == machine.id() && started.insert((*id, assignment.epoch)) {
                machine.host.spawn("task", carry_out(machine.clone(), assignment));
            }
        }
        if !wait_for_change(&mut hints).await {
            return;
        }
    }
}

fn check_board(machine: &Machine, board: &Board, previous_head: &mut Option<CommitId>) {
    let mut guard = machine.world();
    let world = &mut *guard;
    world.check(board);
    let Some(head) = board.head() else { return };
    if world.mode != LandMode::Merge {
        return;
    }
    if let Some(previous) = previous_head.replace(head.commit.clone()) {
        world.invariants.check_advance(&world.commits, &previous, &head.commit);
    }
}

/// Waits until a task or a ref may have changed. Returns `false` if the node has stopped.
async fn wait_for_change(hints: &mut Receiver<Hint>) -> bool {
    let is_relevant = |event: &Event| matches!(event, Event::Task { .. } | Event::Repo { .. });
    loop {
        match hints.recv().await {
            Ok(Hint::Applied { events, .. }) if !events.iter().any(is_relevant) => {}
            Ok(_) | Err(RecvError::Lagged(_)) => return true,
            Err(RecvError::Closed) => return false,
        }
    }
}

/// Repeats attempts until this node knows that an assignment has ended. Unlike a real machine, it
/// never cancels an attempt, so the log gets many reports for old epochs.
async fn carry_out(machine: Machine, assignment: Assignment) {
    machine.host.node.trace.event(format_args!("begins {assignment:?}"));
    while machine.board().is_some_and(|board| board.work_of(assignment).is_some()) {
        let attempt = if assignment.is_merge {
            Box::pin(merger::attempt(&machine, assignment)).await
        } else {
            Box::pin(worker::attempt(&machine, assignment)).await
        };
        if let Err(why) = attempt {
            machine.host.node.trace.event(format_args!("task {}: {why}", assignment.task));
            Box::pin(machine.report_blocked(assignment, why)).await;
        }
        machine.host.pause(1_000..2_000).await;
    }
}
