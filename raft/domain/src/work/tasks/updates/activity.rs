//! Records the milestones of tasks as events.
//!
//! They are derived from the difference between a task's stored row and its new one, so no command
//! can forget them. An event's target is the task's number, and its detail the title, because the
//! event outlives the task.

use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::cluster::{self, events};
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::work::tasks::model::{Stage, StepKind, Task};
use crate::work::tasks::tables;

/// Records the events for a change of a task; `before` is absent for a new task.
pub(super) fn record(
    context: &mut Context<'_>,
    before: Option<&Task>,
    after: &Task,
) -> Result<(), Fault> {
    let target = || Some(after.id.to_string());
    let Some(before) = before else {
        return events::record(context, "task.create", target(), after.title.clone());
    };
    let mut actions = Vec::new();
    for number in step_count(before)..step_count(after) {
        let step = tables::STEPS.get(context.state, (after.id, number.saturating_add(1)))?;
        actions.extend(step.and_then(|step| action_of_step(step.kind)));
    }
    if before.stage() != after.stage() && !actions.contains(&"task.land") {
        actions.extend(action_of_stage(after));
    }
    let is_reopened = before.status.is_finished() && !after.status.is_finished();
    if is_reopened && !actions.contains(&"task.reopen") {
        actions.insert(0, "task.reopen");
    }
    if before.live_schedule().is_some() && after.live_schedule().is_none() {
        actions.retain(|action| *action != "task.cancel");
        actions.push("task.unschedule");
    }
    // A task lacks settings only during its creation, and its first dependencies are no change.
    if before.settings().zip(after.settings()).is_some_and(|(old, new)| old.needs != new.needs) {
        actions.insert(0, "task.depend");
    }
    let moved_to = machine(after).filter(|to| machine(before).is_some_and(|from| from != *to));
    if let Some(node) = moved_to {
        actions.retain(|action| *action != "task.assign");
        let name = cluster::display_name(context.state, node)?;
        let detail = format!("to {name}: {}", after.title.as_deref().unwrap_or_default());
        events::record(context, "task.move", target(), Some(detail))?;
    }
    for action in actions {
        events::record(context, action, target(), after.title.clone())?;
    }
    Ok(())
}

fn step_count(task: &Task) -> u64 {
    task.workflow.as_ref().map_or(0, |work| work.steps)
}

/// Returns the machine on which an agent was started for the task.
fn machine(task: &Task) -> Option<NodeId> {
    Some(task.workflow.as_ref()?.started.as_ref()?.node)
}

fn action_of_step(kind: StepKind) -> Option<&'static str> {
    Some(match kind {
        StepKind::Confirmed => "task.confirm",
        StepKind::Assigned => "task.assign",
        StepKind::Released => "task.release",
        StepKind::Submitted => "task.submit",
        StepKind::Returned => "task.return",
        StepKind::Accepted => "task.accept",
        StepKind::Escalated => "task.escalate",
        StepKind::Cancelled => "task.cancel",
        StepKind::Reopened => "task.reopen",
        StepKind::CheckFailed => "task.check_fail",
        StepKind::Interrupted => "task.interrupt",
        StepKind::Conflicted => "task.conflict",
        StepKind::Landed => "task.land",
        StepKind::Refused
        | StepKind::Promised
        | StepKind::Edited
        | StepKind::Commented
        | StepKind::Prepared
        | StepKind::Queued
        | StepKind::Reviewed
        | StepKind::Waited
        | StepKind::Heard
        | StepKind::Finished
        | StepKind::Deleted
        | StepKind::Superseded
        | StepKind::Rescued => return None,
    })
}

/// Returns the action for entering a stage, unless a step has it. Only tasks with criteria have
/// steps.
fn action_of_stage(task: &Task) -> Option<&'static str> {
    match (task.stage(), task.workflow.is_some()) {
        (Stage::Done, _) => Some("task.finish"),
        (Stage::InProgress, false) => Some("task.assign"),
        (Stage::Cancelled, false) => Some("task.cancel"),
        (Stage::Failed, false) => Some("task.fail"),
        _ => None,
    }
}
