//! Saves a changed task. Whatever the change was, that updates its indexes, its promise, its merge
//! queue, its parent and its dependents.

use alloc::boxed::Box;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::chat;
use crate::conversation::conversations::caller_row;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::event::Event;
use crate::protocol::limits::repos::RELEASED_MAX;
use crate::protocol::limits::{PROGRESS_MAX, team};
use crate::protocol::reply::Reply;
use crate::work::tasks::model::{self, CodeChange, Phase, Stage, Task, Workflow};
use crate::work::tasks::queries::{lookup, plan_steps, stacks};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{due_dates, histories, notifications, queue_order, rows, timers};
use crate::work::timers::Timer;

impl TaskUpdate {
    /// Writes the task, and requeues its dependents if it became finished or was reopened.
    pub(crate) fn save(mut self, context: &mut Context<'_>) -> Result<Reply, CommandError> {
        self.write_with_queue(context)?;
        if self.task.status.is_finished() != self.workflow.stage.status().is_finished() {
            Self::enqueue_dependents(context, self.task.id)?;
        }
        schedule_followers(context, &self)?;
        Ok(Reply::Moved { stage: self.workflow.stage, epoch: self.workflow.epoch })
    }

    /// Writes a repository's task in an entry that changes many rows. A timer requeues its
    /// dependents.
    pub(crate) fn save_in_batch(
        mut self,
        context: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        self.write_with_queue(context)?;
        schedule_followers(context, &self)?;
        Ok(Reply::Moved { stage: self.workflow.stage, epoch: self.workflow.epoch })
    }

    fn write_with_queue(&mut self, context: &mut Context<'_>) -> Result<(), CommandError> {
        histories::check_capacity(context, self)?;
        fit_plan(context, self)?;
        due_dates::settle(context, self)?;
        forget_old_session(self);
        if self.workflow.stage.status().is_finished() && !self.task.status.is_finished() {
            notifications::notify_unrecorded_branch(context, self)?;
        }
        let next_to_merge = queue_order::follow_task(context, self)?;
        self.write(context)?;
        next_to_merge.map_or(Ok(()), |next| queue_order::advance(context, next, &self.task))
    }

    /// Moves the started tasks that depend on a task to the stage that it now allows.
    fn enqueue_dependents(context: &mut Context<'_>, task: TaskId) -> Result<(), CommandError> {
        let mut notifications_left = 0..team::ALERTED_MAX;
        for id in lookup::dependents(context.state, task)? {
            let mut other = Self { by: chat::CLUSTER.into(), ..Self::load_any(context, id)? };
            if !other.is_to_do()
                && matches!(other.workflow.stage, Stage::Waiting | Stage::Ready)
                && other.workflow.hold().is_none()
            {
                other.enqueue(context)?;
                other.write(context)?;
                timers::schedule_release(context)?;
                if let Some(why) = &other.workflow.attention_reason
                    && notifications_left.next().is_some()
                {
                    notifications::notify_escalated(context, &other, why)?;
                }
            } else if other.workflow.stage == Stage::Escalated
                && lookup::stage_of(context.state, task)? == Some(Stage::Cancelled)
            {
                // A retry would now drop this dependency too, which its caller has to know.
                other.workflow.count_edit();
                other.write(context)?;
            }
        }
        Ok(())
    }

    fn write(&self, context: &mut Context<'_>) -> Result<(), Fault> {
        let mut after = Task { workflow: Some(self.workflow.clone()), ..self.task.clone() };
        after.draft = None;
        after.ttl = None;
        after.set_stage(self.workflow.stage, context.now);
        if self.workflow.stage == Stage::Done {
            after.progress = PROGRESS_MAX;
        } else if self.task.status.is_finished() && !after.status.is_finished() {
            after.progress = 0;
        }
        after.updated_at = model::next_updated_at(&self.task, context.now);
        after.updated_by.clone_from(&self.by);
        let name = caller_row(context.state, &self.by)?.map(|row| row.name);
        after.updated_by_name = name.unwrap_or_default();
        rows::reindex(context.state, &self.task, &after)?;
        if let Some(owner) = self.task.workflow.as_ref().and_then(|work| work.owner.clone()) {
            // The owner may have no task in progress any more, which releases its deferred news.
            context.events.push(Event::Inbox { conversation: owner });
        }
        rows::save(context, Some(&self.task), &after)?;
        update_parent(context, self)?;
        match (self.task.workflow.as_ref().map(|work| work.stage), self.workflow.stage) {
            (before, now) if before == Some(now) => Ok(()),
            (Some(Stage::InProgress), _) => timers::schedule_assignment(context),
            // No candidate has become free, so older tasks need no rescan.
            (_, Stage::Ready) => timers::schedule_assignment_from(context, self.task.id),
            _ => Ok(()),
        }
    }

    /// Like [`TaskUpdate::save`], but a to-do stays a to-do.
    pub(crate) fn save_any(self, context: &mut Context<'_>) -> Result<Reply, CommandError> {
        if !self.is_to_do() {
            return self.save(context);
        }
        histories::check_capacity(context, &self)?;
        let stage = self.task.stage();
        let epoch = self.workflow.epoch;
        let draft = Some(Box::new(Workflow { stage: Stage::default(), ..self.workflow }));
        let mut after = Task { draft, ..self.task.clone() };
        // Once a to-do is claimed, the author of its last change counts as its owner.
        match context.caller {
            Some(caller) if stage == Stage::Ready => {
                rows::set_author(&mut after, caller, context.now);
            }
            Some(_) | None => after.updated_at = model::next_updated_at(&self.task, context.now),
        }
        rows::reindex(context.state, &self.task, &after)?;
        rows::save(context, Some(&self.task), &after)?;
        Ok(Reply::Moved { stage, epoch })
    }
}

/// Requeues the tasks that wait for a to-do, if it was finished or reopened.
pub(crate) fn update_dependents(
    context: &mut Context<'_>,
    before: &Task,
    after: &Task,
) -> Result<(), CommandError> {
    let ending = |task: &Task| task.status.is_finished().then_some(task.status);
    if after.workflow.is_some() || ending(before) == ending(after) {
        return Ok(());
    }
    TaskUpdate::enqueue_dependents(context, after.id)
}

/// Drops the checkpoint's session if the task has lost the owner whose session it is.
fn forget_old_session(update: &mut TaskUpdate) {
    let before = update.task.workflow.as_ref().and_then(|work| work.owner.as_ref());
    if before.is_some()
        && before != update.workflow.owner.as_ref()
        && let Some(CodeChange { checkpoint: Some(checkpoint), .. }) = &mut update.workflow.code
    {
        checkpoint.session = None;
    }
}

/// Sets the timers for the tasks that may wait for a task which has just been written.
fn schedule_followers(context: &mut Context<'_>, update: &TaskUpdate) -> Result<(), Fault> {
    if update.workflow.code.is_none() && update.workflow.parent.is_none() {
        return Ok(());
    }
    let progress = |work: &Workflow| {
        let ending = work.code.as_ref().map(|it| (it.landed.is_some(), it.has_open_pull_request()));
        (work.stage, work.awaits_check(), work.started.is_some(), work.hold().cloned(), ending)
    };
    if update.task.workflow.as_ref().map(progress) == Some(progress(&update.workflow)) {
        return Ok(());
    }
    let is_decided =
        update.task.stage().is_submitted() || update.workflow.stage.status().is_finished();
    if is_decided && update.workflow.ledger().is_some() {
        // The tasks that build on this one may no longer need consent for its sources.
        timers::schedule_assignment(context)?;
    }
    if !outdated_dependents(context.state, update.task.id)?.is_empty() {
        context.arm(&Timer::Dependents(update.task.id).due())?;
    }
    timers::schedule_release(context)
}

/// Returns the first dependents of a task whose stage no longer fits their dependencies.
pub(crate) fn outdated_dependents(state: &dyn Read, task: TaskId) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    for id in lookup::dependents(state, task)? {
        let Some(work) = lookup::work_of(state, id)? else { continue };
        let is_waiting = work.stage == Stage::Waiting && work.hold().is_none();
        let is_unstarted = work.stage == Stage::Ready && work.started.is_none();
        if (is_waiting || is_unstarted) && found.len() < RELEASED_MAX {
            let unmet = stacks::unmet_needs(state, &work)?;
            let is_orphaned = unmet.iter().any(|(_, stage)| *stage == Stage::Cancelled);
            found.extend((is_orphaned || is_waiting == unmet.is_empty()).then_some(id));
        }
    }
    Ok(found)
}

/// Fits a parent's plan to the stage and budget that a command has given it.
fn fit_plan(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    let stage = update.workflow.stage;
    let Some(plan) = &mut update.workflow.breakdown else { return Ok(()) };
    if stage == Stage::Cancelled {
        plan.is_cancelling |= !update.task.status.is_finished() && !plan.subtasks.is_empty();
    } else if plan.phase == Phase::Proposed && stage != Stage::Review {
        plan.phase = Phase::Planning;
    } else if update.task.workflow.as_ref().is_some_and(plan_steps::stops_subtasks)
        && !plan_steps::stops_subtasks(&update.workflow)
    {
        if stage == Stage::Escalated {
            update.enter(Stage::Waiting);
        }
        timers::schedule_assignment(context)?;
    }
    Ok(())
}

/// Updates the counters of a written subtask's parent, and sets the timer of a plan that needs it.
pub(crate) fn update_parent(context: &mut Context<'_>, update: &TaskUpdate) -> Result<(), Fault> {
    let (Some(id), Some(old)) = (update.workflow.parent, &update.task.workflow) else {
        return schedule_plan_step(context, update.task.id, &update.workflow);
    };
    let Some(before) = lookup::task(context.state, id)? else { return Ok(()) };
    let mut after = before.clone();
    let new = &update.workflow;
    let Some(Workflow { breakdown: Some(plan), .. }) = &mut after.workflow else { return Ok(()) };
    for (count, stage) in [(&mut plan.done, Stage::Done), (&mut plan.cancelled, Stage::Cancelled)] {
        let was = u32::from(old.stage == stage);
        let is = u32::from(new.stage == stage);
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
        after.updated_at = model::next_updated_at(&before, context.now);
        rows::save(context, Some(&before), &after)?;
    }
    after.workflow.map_or(Ok(()), |parent| schedule_plan_step(context, id, &parent))
}

fn schedule_plan_step(
    context: &mut Context<'_>,
    id: TaskId,
    parent: &Workflow,
) -> Result<(), Fault> {
    if plan_steps::next_plan_step(context.state, parent)?.is_none() {
        return Ok(());
    }
    context.arm(&Timer::Plan(id).due())
}
