//! The stage changes that conversations and people can request. `guard` checks who may.

use alloc::format;

use nexus_ids::{Epoch, TaskId};

use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::wording::Text as _;
use crate::protocol::command::board::Move;
use crate::protocol::command::tasks::{TaskChange, TaskStatus};
use crate::protocol::limits::team;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::tasks::commands::guard::{self, Comment};
use crate::work::tasks::commands::{creation, promises};
use crate::work::tasks::landing::{commits, holds};
use crate::work::tasks::model::{self, Action, Hold, Stage, StepKind, Task};
use crate::work::tasks::plans::parents;
use crate::work::tasks::review::{submissions, verdicts};
use crate::work::tasks::scheduling::releases;
use crate::work::tasks::updates::task_update::{self, TaskUpdate};
use crate::work::tasks::updates::{lifecycle, notifications, timers};
use crate::work::tasks::validation::settings;
use crate::work::tasks::{schedules, tables};
use crate::work::wording::Reason;
use crate::work::{consent, repos};

pub(super) fn run(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Option<Epoch>,
    text: &str,
    what: &Move,
) -> Result<Reply, CommandError> {
    texts::check_length("text", text, team::NOTE_CHARS_MAX)?;
    let text = text.trim_matches(texts::is_blank);
    let load =
        if matches!(what, Move::Depend(_)) { TaskUpdate::load_any } else { TaskUpdate::load };
    let mut update = load(context, task)?;
    epoch.map_or(Ok(()), |epoch| task_update::check_epoch(&update, epoch))?;
    conversations::mark_active(context)?;
    guard::permit(context, &update, Action::from(what), Comment::of(text))?;
    if matches!(
        what,
        Move::Confirm | Move::Return | Move::Reopen | Move::Assign { .. } | Move::Depend(_)
    ) {
        consent::record_instructions(context, &mut update.workflow)?;
    }
    if matches!(what, Move::Assign { .. } | Move::Depend(_)) {
        update.workflow.count_edit();
    }
    // A step of the kind `Commented` would become a part of the agent's prompt.
    if !text.is_empty()
        && let Some(label) = text_label(what)
    {
        update.add_step(context, StepKind::Edited, &format!("{label}: {text}"), None)?;
    }
    match what {
        Move::Confirm | Move::Accept if update.workflow.has_proposal() => {
            parents::confirm(context, &mut update, text, None)?;
        }
        Move::Confirm => confirm(context, &mut update, text)?,
        Move::Claim => claim(context, &mut update)?,
        Move::Renew => lifecycle::renew(&mut update, context.now.tick),
        Move::Release => releases::release(context, &mut update, text)?,
        Move::Submit(evidence) => {
            commits::check_diff_is_pushed(context, &update, &evidence.diff)?;
            submissions::submit(context, &mut update, text, evidence, None)?;
        }
        Move::Accept => verdicts::accept(context, &mut update, text)?,
        Move::Return => verdicts::request_changes(context, &mut update, text)?,
        Move::Reopen => verdicts::reopen(context, &mut update, text)?,
        Move::Assign { owner, tokens_max } => {
            assign(context, &mut update, owner.as_deref(), *tokens_max)?;
        }
        Move::Depend(needs) => creation::depend(context, &mut update, needs)?,
        Move::Cancel => cancel(context, &mut update, text)?,
        Move::Promise { by, at } => promises::make(context, &mut update, by.as_deref(), *at)?,
        Move::Decline => promises::decline(context, &mut update)?,
    }
    schedules::check_retry(context.state, &update)?;
    update.save_any(context)
}

/// Returns the history's label for the text of a move; `None` if the move's own step has the text.
fn text_label(what: &Move) -> Option<&'static str> {
    match what {
        Move::Claim => Some("status (claimed)"),
        Move::Renew => Some("status (renewed)"),
        Move::Assign { .. } => Some("status (assigned)"),
        Move::Depend(_) => Some("dependencies (set)"),
        Move::Promise { .. } => Some("due date (proposed)"),
        Move::Decline => Some("due date (declined)"),
        Move::Confirm
        | Move::Release
        | Move::Submit(_)
        | Move::Accept
        | Move::Return
        | Move::Reopen
        | Move::Cancel => None,
    }
}

/// Applies `update_task` to a task with criteria, and returns the updated task: `running` claims
/// it, and progress renews its lease.
pub(super) fn follow_update(
    context: &mut Context<'_>,
    task: Task,
    change: &TaskChange,
) -> Result<Task, CommandError> {
    if task.workflow.is_none() {
        return Ok(task);
    }
    let mut update = TaskUpdate::load(context, task.id)?;
    let is_author = update.by == task.created_by && !update.workflow.is_confirmed;
    if (change.title.is_some() || change.text.is_some()) && !update.is_by_person() && !is_author {
        let what =
            "caller: only a person may change this task's title or text; create a new task instead";
        return Err(Rejection::forbidden(what).into());
    }
    if change.title.is_some() || change.text.is_some() {
        task_update::check_goal_is_editable(&update)?;
        consent::record_instructions(context, &mut update.workflow)?;
    }
    let is_own = update.workflow.workers().contains(&update.by);
    match change.status.status() {
        None | Some(TaskStatus::Running) if is_own => {
            lifecycle::renew(&mut update, context.now.tick);
        }
        None => update.check_can_manage()?,
        Some(TaskStatus::Running) => {
            guard::permit(context, &update, Action::Claim, Comment::Missing)?;
            claim(context, &mut update)?;
        }
        Some(_) => {
            let why =
                "it has acceptance criteria, so call board with action hand_in, release or cancel";
            return Err(update.conflict(why).into());
        }
    }
    update.save(context)?;
    Ok(tables::TASKS.require(context.state, task.id)?)
}

fn confirm(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
) -> Result<(), CommandError> {
    update.workflow.is_confirmed = true;
    // The agent that wrote the task may have exited by the time of the review.
    if !people::is_person(&update.task.created_by)
        && (update.workflow.approver.is_none() && update.workflow.owner.is_none())
        && repos::by_name(context.state, &update.workflow.project)?.is_some()
    {
        update.workflow.approver = Some(update.by.clone());
    }
    update.add_step(context, StepKind::Confirmed, text, None)?;
    if update.workflow.stage == Stage::Unconfirmed {
        update.enqueue_and_begin(context)?;
    }
    Ok(timers::schedule_assignment(context)?)
}

fn claim(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), CommandError> {
    let by = update.by.clone();
    consent::record_claim(context, &mut update.workflow, &by);
    Ok(update.assign_to(context, &by)?)
}

fn assign(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    owner: Option<&str>,
    tokens_max: Option<u64>,
) -> Result<(), CommandError> {
    if tokens_max.is_some() {
        people::check_person(context)?;
    }
    let owner =
        owner.map(|name| people::resolve(context.state, EntityKind::Owner, name)).transpose()?;
    settings::check_owner(&update.workflow, owner.as_deref())?;
    settings::check_plan_owner(&update.workflow, owner.as_deref())?;
    update.workflow.tokens_max = tokens_max.or(update.workflow.tokens_max).filter(|it| *it > 0);
    if let Some(why) = model::over_limit(&update.workflow) {
        return Err(Rejection::invalid("max_tokens", format!("{why}; give a higher limit")).into());
    }
    if owner != update.workflow.owner {
        let why = Reason::Reassigned.render();
        notifications::notify_unassigned(context, update, &why)?;
    }
    if update.is_by_person() {
        update.workflow.returns = 0;
        update.workflow.is_confirmed = true;
        update.workflow.former.clear();
    }
    lifecycle::drop_cancelled_needs(context, update)?;
    if owner.is_none() && matches!(update.workflow.hold(), Some(Hold::RedBase(_))) {
        return holds::resume(context, update);
    }
    if let Some(code) = &mut update.workflow.code {
        code.is_recheck = false;
    }
    update.workflow.owner = owner;
    update.workflow.started = None;
    consent::record_assignment(context, update.task.id, &mut update.workflow, &update.by)?;
    update.enqueue_and_begin(context)?;
    Ok(timers::schedule_assignment(context)?)
}

fn cancel(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), CommandError> {
    if why.chars().count() < team::REASON_CHARS_MIN {
        let rule = "must give a reason for cancelling, in at least 10 characters";
        return Err(Rejection::invalid("text", rule).into());
    }
    notifications::notify_unassigned(context, update, &format!("it was cancelled: {why}"))?;
    if update.task.status == TaskStatus::Running {
        update.record_outcome(context.state, false)?;
    }
    update.enter(Stage::Cancelled);
    update.workflow.reason = Some(why.into());
    Ok(update.add_step(context, StepKind::Cancelled, why, None)?)
}
