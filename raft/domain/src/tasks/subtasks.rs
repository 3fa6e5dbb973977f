//! Keeps a parent and its subtasks in step: progress, the shared budget, and cancellation. State
//! version 17.
//!
//! Writing a subtask updates its parent's counters. Everything else is left to the parent's timer,
//! which takes a few steps at a time, because all subtasks would not fit one entry.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::{
    Phase, Stage, StepKind, Task, Work, breakdown, failover, leases, notifications, scheduler,
    stacks, task,
};
use crate::compat::Timer;
use crate::context::{CommandError, Context};
use crate::limits::PROGRESS_MAX;
use crate::limits::repos::RELEASED_MAX;
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::{TaskId, wording};

/// The next step that a parent's timer takes.
pub(crate) enum PlanStep {
    /// This subtask is cancelled with its parent.
    Cancel(TaskId),
    /// The cancelled parent has no unfinished subtask left.
    EndCancellation,
    /// All subtasks are finished.
    Combine,
    /// A subtask was reopened before the combined answer, so the parent waits again.
    Wait,
    /// The budget is used up, so a person is asked, with this reason.
    Escalate(String),
    /// This subtask's agent is stopped at the budget.
    Stop(TaskId),
}

/// Returns the kept subtasks of a parent, in the order of its plan.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn subtasks(state: &dyn Read, parent: &Work) -> Result<Vec<Task>, Fault> {
    parent.subtask_ids().iter().filter_map(|id| task(state, *id).transpose()).collect()
}

/// Returns whether a parent lets no agent start for its subtasks.
fn stops_subtasks(parent: &Work) -> bool {
    let Some(plan) = &parent.breakdown else { return false };
    let is_running = plan.phase == Phase::Running && !parent.stage.status().is_finished();
    plan.is_cancelling || (is_running && leases::over_limit(parent).is_some())
}

/// Returns a subtask's parent, if that has no budget left or is being cancelled.
pub(super) fn stopped_by(state: &dyn Read, work: &Work) -> Result<Option<TaskId>, Fault> {
    let Some(id) = work.parent else { return Ok(None) };
    Ok(stacks::work_of(state, id)?.is_some_and(|parent| stops_subtasks(&parent)).then_some(id))
}

/// Fits a parent's plan to the stage and budget that a command has given it.
pub(super) fn before_save(context: &mut Context<'_>, card: &mut Card) -> Result<(), Fault> {
    let stage = card.work.stage;
    let Some(plan) = &mut card.work.breakdown else { return Ok(()) };
    if stage == Stage::Cancelled {
        plan.is_cancelling |= !card.task.status.is_finished() && !plan.subtasks.is_empty();
    } else if plan.phase == Phase::Proposed && stage != Stage::Review {
        plan.phase = Phase::Planning;
    } else if card.task.work.as_ref().is_some_and(stops_subtasks) && !stops_subtasks(&card.work) {
        if stage == Stage::Escalated {
            card.enter(Stage::Waiting, context.now.tick);
        }
        scheduler::schedule_assignment(context)?;
    }
    Ok(())
}

/// Updates the counters of a written subtask's parent, and sets the timer of a plan that needs it.
pub(super) fn on_written(context: &mut Context<'_>, card: &Card) -> Result<(), Fault> {
    let (Some(id), Some(old)) = (card.work.parent, &card.task.work) else {
        return schedule(context, card.task.id, &card.work);
    };
    let Some(before) = task(context.state, id)? else { return Ok(()) };
    let (mut after, new) = (before.clone(), &card.work);
    let Some(Work { breakdown: Some(plan), .. }) = &mut after.work else { return Ok(()) };
    for (count, stage) in [(&mut plan.done, Stage::Done), (&mut plan.cancelled, Stage::Cancelled)] {
        let (was, is) = (u32::from(old.stage == stage), u32::from(new.stage == stage));
        *count = count.saturating_add(is).saturating_sub(was);
    }
    if let Some(used) = new.tokens() {
        let added = used.saturating_sub(old.tokens().unwrap_or_default());
        plan.tokens = Some(plan.tokens.unwrap_or_default().saturating_add(added));
    }
    if !before.status.is_finished() {
        let share = plan.done.saturating_mul(PROGRESS_MAX).checked_div(plan.total);
        after.progress = share.unwrap_or_default();
    }
    if after != before {
        after.updated_at = super::next_updated_at(&before, context.now);
        super::save(context, Some(&before), &after)?;
    }
    after.work.map_or(Ok(()), |parent| schedule(context, id, &parent))
}

fn schedule(context: &mut Context<'_>, id: TaskId, parent: &Work) -> Result<(), Fault> {
    if next_plan_step(context.state, parent)?.is_none() {
        return Ok(());
    }
    context.arm(&Timer::Plan(id).due())
}

/// Returns the next step of a parent's timer; `None` if the parent and its subtasks are in step.
pub(crate) fn next_plan_step(state: &dyn Read, parent: &Work) -> Result<Option<PlanStep>, Fault> {
    let Some(plan) = &parent.breakdown else { return Ok(None) };
    if plan.is_cancelling {
        let mut open = subtasks(state, parent)?;
        open.retain(|task| !task.status.is_finished());
        // Dependents go first, so that none is escalated for its cancelled dependency.
        let is_needed = |id| open.iter().flat_map(|it| &it.work).any(|it| it.needs.contains(&id));
        let next = open.iter().map(|task| task.id).find(|id| !is_needed(*id));
        return Ok(Some(next.map_or(PlanStep::EndCancellation, PlanStep::Cancel)));
    }
    let has_open_subtasks = plan.done.saturating_add(plan.cancelled) < plan.total;
    if plan.phase == Phase::Combining && !parent.stage.status().is_finished() {
        return Ok(has_open_subtasks.then_some(PlanStep::Wait));
    }
    if plan.phase != Phase::Running || parent.stage.status().is_finished() {
        return Ok(None);
    }
    if !has_open_subtasks {
        return Ok(Some(PlanStep::Combine));
    }
    let Some(why) = leases::over_limit(parent) else { return Ok(None) };
    if parent.stage != Stage::Escalated {
        return Ok(Some(PlanStep::Escalate(why)));
    }
    let mut all = subtasks(state, parent)?.into_iter();
    let running = all.find(|task| task.work.as_ref().is_some_and(is_unattended));
    Ok(running.map(|task| PlanStep::Stop(task.id)))
}

/// Returns whether a worker's agent works on a task, and no person directs it.
fn is_unattended(work: &Work) -> bool {
    work.stage == Stage::InProgress
        && work.started.is_some()
        && work.code.as_ref().is_none_or(|code| code.is_follow_up.is_none())
}

/// Handles a parent's timer. Each step sets the timer again if another one follows.
pub(super) fn fire(context: &mut Context<'_>, parent: TaskId) -> Result<Reply, CommandError> {
    for taken in 0..RELEASED_MAX {
        let work = stacks::work_of(context.state, parent)?.unwrap_or_default();
        let Some(step) = next_plan_step(context.state, &work)? else {
            return Ok(Reply::fired(taken));
        };
        let id = if let PlanStep::Cancel(id) | PlanStep::Stop(id) = step { id } else { parent };
        let mut card = Card::load(context, id)?;
        match step {
            PlanStep::Cancel(_) => cancel(context, &mut card, parent)?,
            PlanStep::EndCancellation => {
                card.work.breakdown.get_or_insert_default().is_cancelling = false;
            }
            PlanStep::Combine => breakdown::combine(context, &mut card)?,
            PlanStep::Wait => {
                card.work.set_phase(Phase::Running);
                card.enqueue(context)?;
            }
            PlanStep::Escalate(why) => card.escalate(context, &why)?,
            PlanStep::Stop(_) => {
                failover::interrupt(context, &mut card, wording::plans::stopped_at_budget(parent))?;
            }
        }
        card.save_in_batch(context)?;
    }
    Ok(Reply::fired(RELEASED_MAX))
}

/// Cancels a subtask, which keeps its commits. No failure is counted for its owner.
fn cancel(context: &mut Context<'_>, card: &mut Card, parent: TaskId) -> Result<(), Fault> {
    let why = wording::plans::parent_cancelled(parent);
    notifications::notify_unassigned(context, card, &format!("it was cancelled: {why}"))?;
    card.enter(Stage::Cancelled, context.now.tick);
    card.add_step(context, StepKind::Cancelled, &why, None)?;
    card.work.reason = Some(why);
    Ok(())
}
