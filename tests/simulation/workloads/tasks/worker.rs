//! One attempt at a task, with the reports of `node/coding/src/worker/repository_task.rs`.

use nexus_domain::CommitId;
use nexus_domain::command::board::{Evidence, Observation};
use nexus_domain::command::landing::Change;
use nexus_domain::command::repos::{Checkpoint, Report, Submission};
use nexus_domain::tasks::{CodeChange, Stage, Workflow};

use super::colleague;
use super::commits::ROOT;
use super::machine::{Assignment, Board, Machine};
use super::replica::{fetch, publish};

/// Prepares a workspace, runs an agent with checkpoints, and submits its checked result.
pub(super) async fn attempt(machine: &Machine, assignment: Assignment) -> Result<(), String> {
    // After sleeping, this node may not know yet that the task was reassigned.
    let fresh = Box::pin(machine.host.node.cluster.read(|view| Board::read(view))).await;
    let Ok(fresh) = fresh else { return Ok(()) };
    let current = if fresh.stale.is_none() { fresh.value.work_of(assignment) } else { None };
    let (Some(work), Some(head)) = (current, fresh.value.head()) else { return Ok(()) };
    let code = work.code.as_ref().unwrap();

    let base = Box::pin(choose_base(machine, assignment, &fresh.value, work)).await?;
    let mut tip = Box::pin(prepare(machine, assignment, code, &base)).await?;
    let session = format!("codex:task-{}", assignment.task);
    machine.observe(assignment, Observation::Began(session)).await?;
    loop {
        // A stalled machine loses its lease, and does not notice.
        machine.host.pause(if machine.has_setback(6) { 12_000..20_000 } else { 200..2_500 }).await;
        // A turn without an edit keeps the task's approval.
        if tip == base || machine.host.chance(60) {
            tip = machine.edit(&tip, Some(assignment.task));
        }
        let files = publish(machine, &tip).await?;
        let checkpoint = Checkpoint { files, session: None, changed: changed_files(assignment) };
        machine.report(assignment, Report::Checkpoint(checkpoint)).await?;
        if colleague::overtake(machine, assignment.task) {
            // The turn goes on while a poll finds the merge.
            machine.host.pause(2_000..9_000).await;
        }
        if !machine.has_setback(40) {
            break;
        }
        machine.observe(assignment, Observation::Progress).await?;
    }
    if machine.has_setback(5) {
        let why = "the agent has reached a usage limit".to_owned();
        return machine.report(assignment, Report::Interrupted { why }).await;
    }

    let check = machine.check(&head.commit, &tip).await;
    let edits = machine.world().commits.change(&base, &tip);
    let id =
        edits.iter().fold(0_usize, |id, edit| id.wrapping_mul(8_191).wrapping_add(edit.number));
    let submission = Submission {
        base,
        result: publish(machine, &tip).await?,
        check: Some(check),
        text: "The work is done.".to_owned(),
        evidence: Evidence { files: changed_files(assignment), ..Evidence::default() },
        remarks: None,
        change: Some(Change { id: format!("{id:040x}"), message: "Change a file".to_owned() }),
    };
    machine.report(assignment, Report::Submitted(Box::new(submission))).await
}

/// Returns the branch of the task's pull request, or the head with the changes that it builds on.
async fn choose_base(
    machine: &Machine,
    assignment: Assignment,
    board: &Board,
    work: &Workflow,
) -> Result<CommitId, String> {
    if let Some(tip) = machine.fetch_proposal(assignment.task) {
        return Ok(tip);
    }
    let head = board.head().unwrap();
    fetch(machine, head).await?;
    let mut base = head.commit.clone();
    let below = work.needs.iter().chain(&work.code.as_ref().unwrap().stacked_on);
    for other in below.map(|id| &board.tasks[id]).filter(|it| it.stage != Stage::Done) {
        let change = machine.world().commits.change_of(other);
        base = machine.apply(&base, &change);
        machine.host.node.trace.count("task stacked");
    }
    Ok(base)
}

/// Moves the task's edits from its checkpoint onto the base, and returns the files.
async fn prepare(
    machine: &Machine,
    assignment: Assignment,
    code: &CodeChange,
    base: &CommitId,
) -> Result<CommitId, String> {
    if let Some(checkpoint) = &code.checkpoint {
        fetch(machine, &checkpoint.files).await?;
        machine.host.node.trace.count("task resumed from a checkpoint");
        let mut own = machine.world().commits.content(&checkpoint.files.commit);
        let taken_over = machine.world().invariants.taken_over_by(assignment.task);
        own.retain(|edit| edit.task == Some(assignment.task) || taken_over.contains(edit));
        return Ok(machine.apply(base, &own));
    }
    let stored = publish(machine, base).await?;
    let prepared = Report::Prepared { repo: ROOT.into(), base: stored, notes: Vec::new() };
    machine.report(assignment, prepared).await?;
    Ok(base.clone())
}

fn changed_files(assignment: Assignment) -> Vec<String> {
    vec![format!("task-{}.txt", assignment.task)]
}
