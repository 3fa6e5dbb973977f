//! One attempt at a task, with the reports of `node/coding/src/worker/repository_task.rs`.

use nexus_domain::CommitId;
use nexus_domain::command::board::{Evidence, Observation};
use nexus_domain::command::repos::{Checkpoint, Report, Stored, Submission};
use nexus_domain::tasks::Code;

use super::commits::ROOT;
use super::machine::{Assignment, Board, Machine};
use super::replica::{fetch, publish};

/// The commits that a workspace starts from.
struct Workspace {
    base: CommitId,
    /// The latest snapshot of the files.
    tip: CommitId,
}

/// Prepares a workspace, runs an agent with checkpoints, and submits its checked result.
pub(super) async fn attempt(machine: &Machine, assignment: Assignment) -> Result<(), String> {
    // After sleeping, this node may not know yet that the task was reassigned.
    let fresh = Box::pin(machine.host.node.cluster.read(|view| Board::read(view))).await;
    let Ok(fresh) = fresh else { return Ok(()) };
    let current = fresh.value.work_of(assignment).filter(|_| fresh.stale.is_none());
    let (Some(work), Some(head)) = (current, fresh.value.head()) else { return Ok(()) };
    let code = work.code.as_ref().unwrap();

    let Workspace { base, mut tip } = Box::pin(prepare(machine, assignment, code, head)).await?;
    let session = format!("codex:task-{}", assignment.task);
    machine.observe(assignment, Observation::Began(session)).await?;
    loop {
        // A stalled machine loses its lease, and does not notice.
        machine.host.pause(if machine.has_setback(6) { 12_000..20_000 } else { 200..2_500 }).await;
        tip = if machine.is_ancestor(&base, &tip) {
            machine.commit(&[&tip], None)
        } else {
            machine.commit(&[&tip, &base], None)
        };
        let files = publish(machine, &tip).await?;
        let checkpoint = Checkpoint { files, session: None, changed: changed_files(assignment) };
        machine.report(assignment, Report::Checkpoint(checkpoint)).await?;
        if !machine.has_setback(40) {
            break;
        }
        machine.observe(assignment, Observation::Progress).await?;
    }
    if machine.has_setback(5) {
        let why = "the agent has reached a usage limit".to_owned();
        return machine.report(assignment, Report::Interrupted { why }).await;
    }

    let check = machine.check(&tip).await;
    let submission = Submission {
        base,
        result: publish(machine, &tip).await?,
        check: Some(check),
        text: "The work is done.".to_owned(),
        evidence: Evidence { files: changed_files(assignment), ..Evidence::default() },
        remarks: None,
    };
    machine.report(assignment, Report::Submitted(Box::new(submission))).await
}

/// Resumes from the checkpoint, or else starts from the head.
async fn prepare(
    machine: &Machine,
    assignment: Assignment,
    code: &Code,
    head: &Stored,
) -> Result<Workspace, String> {
    if let (Some(checkpoint), Some(base)) = (&code.checkpoint, &code.base) {
        let base = if code.must_merge_head { head } else { base };
        fetch(machine, &checkpoint.files).await?;
        fetch(machine, base).await?;
        machine.host.node.trace.count("task resumed from a checkpoint");
        return Ok(Workspace { base: base.commit.clone(), tip: checkpoint.files.commit.clone() });
    }
    fetch(machine, head).await?;
    let base = publish(machine, &head.commit).await?;
    let prepared = Report::Prepared { repo: ROOT.into(), base, notes: Vec::new() };
    machine.report(assignment, prepared).await?;
    Ok(Workspace { base: head.commit.clone(), tip: head.commit.clone() })
}

fn changed_files(assignment: Assignment) -> Vec<String> {
    vec![format!("task-{}.txt", assignment.task)]
}
