//! One attempt to land a task, with the reports of `node/repos/src/queue/landing.rs`.

use nexus_domain::command::repos::{Landing, Report};

use super::machine::{Assignment, Machine};
use super::replica::{fetch, publish};

/// Merges the result onto the head that this node knows, checks it, and reports the outcome. No
/// quorum confirms the assignment first: the log must refuse the report of a replaced merger.
pub(super) async fn attempt(machine: &Machine, assignment: Assignment) -> Result<(), String> {
    let Some(board) = machine.board() else { return Ok(()) };
    let result = board.work_of(assignment).and_then(|work| work.code.as_ref()?.result.as_ref());
    let (Some(result), Some(stored_head)) = (result, board.head()) else { return Ok(()) };
    fetch(machine, result).await?;
    fetch(machine, stored_head).await?;

    let head = stored_head.commit.clone();
    if !machine.is_ancestor(&head, &result.commit) && machine.has_setback(20) {
        let files = vec!["shared.txt".to_owned()];
        return machine.report(assignment, Report::Conflict { head, files }).await;
    }
    // A real merger skips a result that the head contains, which would hide a second landing.
    let merged = machine.commit(&[&head, &result.commit], Some(assignment.task));
    let check = machine.check(&merged).await;
    if !check.passed() {
        return machine.report(assignment, Report::MergeCheckFailed { head, check }).await;
    }
    let landing = Landing::Head { from: head, to: publish(machine, &merged).await? };
    machine.report(assignment, Report::Landed { landing, check: Some(check) }).await?;
    machine.host.node.trace.count("task landed");
    Ok(())
}
