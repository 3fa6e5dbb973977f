//! Handles the timers of tasks. Leases run on ticks, so a wrong wall clock cannot end one.

use nexus_ids::TaskId;

use crate::conversation::chat;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::Fault;
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::limits::team;
use crate::protocol::reply::Reply;
use crate::work::consent;
use crate::work::pauses::Work;
use crate::work::tasks::landing::{holds, queue};
use crate::work::tasks::model::{self, Stage, Workflow};
use crate::work::tasks::plans::subtasks;
use crate::work::tasks::queries::{lookup, plan_steps};
use crate::work::tasks::review::{first_review, submissions};
use crate::work::tasks::scheduling::{failover, releases};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{histories, notifications, rows, saving, text_parts};
use crate::work::timers::Timer;
use crate::work::wording::Reason;

/// Handles a task's timer: an open task fails, a finished one becomes dormant.
pub(crate) fn expire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Ok(id) = due.id.parse() else {
        return Err(due.misnamed("a task").into());
    };
    let Some(before) = lookup::task(context.state, id)? else { return Ok(Reply::fired(0)) };
    if before.finished_tick.is_some() {
        rows::make_dormant(context, &before)?;
        return Ok(Reply::fired(1));
    }
    if before.workflow.is_some() {
        return end_lease(context, id, due);
    }
    let now = context.now;
    let mut after = before.clone();
    after.set_stage(Stage::Failed, now);
    after.error_message = Some("TTL expired".into());
    let mut update = TaskUpdate::load_any(context, id)?;
    update.keep_replaced_outcome(
        context,
        after.result_uri.as_deref(),
        after.error_message.as_deref(),
    )?;
    histories::count_steps(context, update, &mut after)?;
    after.updated_at = model::next_updated_at(&before, now);
    after.updated_by = chat::CLUSTER.into();
    after.updated_by_name.clear();
    rows::save(context, Some(&before), &after)?;
    saving::update_dependents(context, &before, &after)?;
    Ok(Reply::fired(1))
}

/// Handles a [`Timer`].
pub(crate) fn fire_timer(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    match Timer::of(due) {
        Timer::Failover => failover::fail_over(context),
        Timer::Holds(first) => holds::release_some(context, first),
        Timer::Dependents(task) => holds::update_dependents(context, task, due),
        Timer::Plan(parent) => subtasks::fire(context, parent),
        Timer::Settings => consent::settle_some(context),
        Timer::Texts(task) => Ok(text_parts::sweep(context, task)?),
        Timer::Erase(task, newest) => Ok(Reply::fired(histories::erase(context, task, newest)?)),
        Timer::History(task) => Ok(Reply::fired(histories::delete(context, task)?)),
    }
}

/// Returns whether a task, or an open agent for which it waits, was paused during its lease.
fn was_paused(context: &Context<'_>, work: &Workflow) -> Result<bool, Fault> {
    let is_with_open_agent = work.stage == Stage::InProgress && work.started.is_none();
    let open_agent = if is_with_open_agent { &work.owner } else { &work.reviewer }.as_deref();
    for subject in open_agent.map(Work::Caller).into_iter().chain([Work::Task(work)]) {
        if subject.was_paused_within(context, work.lease())? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Handles the timer of a task that is not finished.
fn end_lease(context: &mut Context<'_>, id: TaskId, due: &Due) -> Result<Reply, CommandError> {
    let mut update = TaskUpdate::load(context, id)?;
    let tick = context.now.tick;
    if was_paused(context, &update.workflow)? {
        update.set_deadline(tick);
    } else if tick.saturating_sub(due.due) > team::MINUTE_TICKS
        && !update.workflow.is_deadline_extended
    {
        // The cluster was stalled, so no lease could have been renewed.
        update.set_deadline(tick);
        update.workflow.is_deadline_extended = true;
    } else if update.workflow.stage == Stage::InProgress {
        let why = Reason::TimedOut.render();
        tally::count(context.state, "leases_ended")?;
        update.record_outcome(context.state, false)?;
        notifications::notify_unassigned(context, &update, &why)?;
        releases::release(context, &mut update, &why)?;
    } else if update.workflow.stage == Stage::Merging {
        queue::expire(context, &mut update)?;
    } else if update.workflow.first_reviewer.is_some() {
        first_review::expire(context, &mut update)?;
    } else if update.workflow.stage == Stage::Review {
        let why = Reason::ReviewTimedOut.render();
        submissions::open_review_to_people(context, &mut update, &why)?;
    } else if plan_steps::stopped_by(context.state, &update.workflow)?.is_some()
        || update.overlapping_task(context.state)?.is_some()
    {
        // The parent is in the Inbox already, or the other task has a lease of its own.
        update.set_deadline(tick);
    } else {
        let why = Reason::NotTakenOver.render();
        update.escalate(context, &why)?;
    }
    update.save(context)?;
    Ok(Reply::fired(1))
}
