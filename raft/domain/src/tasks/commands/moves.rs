//! The stage changes that conversations and people can request, and their permission checks.

use alloc::format;

use crate::command::board::Move;
use crate::command::tasks::{TaskChange, TaskStatus};
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::rejection::{EntityKind, Rejection};
use crate::reply::Reply;
use crate::store::Read;
use crate::tasks::commands::{creation, promises};
use crate::tasks::landing::{commits, holds};
use crate::tasks::model::{self, Action, Hold, Stage, StepKind, Task};
use crate::tasks::plans::parents;
use crate::tasks::queries::{lookup, machines};
use crate::tasks::review::{submissions, verdicts};
use crate::tasks::schedules;
use crate::tasks::scheduling::releases;
use crate::tasks::updates::task_update::{self, Card};
use crate::tasks::updates::{lifecycle, notifications, timers};
use crate::tasks::validation::settings;
use crate::wording::Reason;
use crate::{Epoch, Rule, TaskId, consent, conversations, people, repos, tables, texts};

pub(crate) fn run(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Option<Epoch>,
    text: &str,
    what: &Move,
) -> Result<Reply, CommandError> {
    texts::check_length("text", text, team::NOTE_CHARS_MAX)?;
    let text = text.trim_matches(texts::is_blank);
    let load = if matches!(what, Move::Depend(_)) { Card::load_any } else { Card::load };
    let mut card = load(context, task)?;
    epoch.map_or(Ok(()), |epoch| task_update::check_epoch(&card, epoch))?;
    conversations::mark_active(context)?;
    if matches!(what, Move::Renew | Move::Release | Move::Submit(_)) {
        check_own(context.state, &card)?;
    }
    if matches!(
        what,
        Move::Confirm | Move::Return | Move::Reopen | Move::Assign { .. } | Move::Depend(_)
    ) {
        consent::record_instructions(context, &mut card.work)?;
    }
    match what {
        Move::Confirm | Move::Accept if card.work.has_proposal() => {
            parents::confirm(context, &mut card, text, None)?;
        }
        Move::Confirm => confirm(context, &mut card, text)?,
        Move::Claim => claim(context, &mut card)?,
        Move::Renew => lifecycle::renew(&mut card, context.now.tick),
        Move::Release => releases::release(context, &mut card, text)?,
        Move::Submit(_) if card.work.started.is_some() => {
            let why = "end your turn instead: your last answer and your changes are submitted \
                automatically";
            return Err(card.conflict(why).into());
        }
        Move::Submit(evidence) => {
            commits::check_diff_is_pushed(context, &card, &evidence.diff)?;
            submissions::submit(context, &mut card, text, evidence, None)?;
        }
        Move::Accept => verdicts::accept(context, &mut card, text)?,
        Move::Return => verdicts::request_changes(context, &mut card, text)?,
        Move::Reopen => verdicts::reopen(context, &mut card, text)?,
        Move::Assign { owner, tokens_max } => {
            assign(context, &mut card, owner.as_deref(), *tokens_max)?;
        }
        Move::Depend(needs) => creation::depend(context, &mut card, needs)?,
        Move::Cancel => cancel(context, &mut card, text)?,
        Move::Promise { by, at } => promises::make(context, &mut card, by.as_deref(), *at)?,
        Move::Decline => promises::decline(context, &mut card)?,
    }
    schedules::check_retry(context.state, &card)?;
    card.save_any(context)
}

/// Applies `update_task` to a task with criteria, and returns the updated task: `running` claims
/// it, and progress renews its lease.
pub(crate) fn follow_update(
    context: &mut Context<'_>,
    task: Task,
    change: &TaskChange,
) -> Result<Task, CommandError> {
    if task.work.is_none() {
        return Ok(task);
    }
    let mut card = Card::load(context, task.id)?;
    let is_author = card.by == task.created_by && !card.work.is_confirmed;
    if (change.title.is_some() || change.text.is_some()) && !card.is_by_person() && !is_author {
        let what =
            "caller: only a person may change this task's title or text; create a new task instead";
        return Err(Rejection::forbidden(what).into());
    }
    if change.title.is_some() || change.text.is_some() {
        task_update::check_goal_is_editable(&card)?;
        consent::record_instructions(context, &mut card.work)?;
    }
    let is_own = card.work.workers().contains(&card.by);
    match change.status.status() {
        None | Some(TaskStatus::Running) if is_own => lifecycle::renew(&mut card, context.now.tick),
        None => card.check_can_manage()?,
        Some(TaskStatus::Running) => claim(context, &mut card)?,
        Some(_) => {
            let why =
                "it has acceptance criteria, so call board with action hand_in, release or cancel";
            return Err(card.conflict(why).into());
        }
    }
    card.save(context)?;
    Ok(tables::TASKS.require(context.state, task.id)?)
}

/// Checks that the caller is currently working on the task.
fn check_own(state: &dyn Read, card: &Card) -> Result<(), CommandError> {
    if card.work.workers().contains(&card.by) {
        return Ok(());
    }
    let why = match &card.work.owner {
        Some(owner) if *owner != card.by => {
            format!("it is assigned to {}", people::name_of(state, owner)?)
        }
        None if card.work.stage == Stage::Ready => "it is unassigned, so claim it first".into(),
        Some(_) | None => "you are not working on it".into(),
    };
    Err(card.conflict(&why).into())
}

fn confirm(context: &mut Context<'_>, card: &mut Card, text: &str) -> Result<(), CommandError> {
    people::check_person(context)?;
    let why = "there is nothing to confirm";
    card.check_stage(Action::Confirm, why)?;
    if !card.work.needs_confirmation() {
        return Err(card.conflict(why).into());
    }
    card.work.is_confirmed = true;
    // The agent that wrote the task may have exited by the time of the review.
    if context.has(Rule::ConfirmerApproves)
        && !people::is_person(&card.task.created_by)
        && (card.work.approver.is_none() && card.work.owner.is_none())
        && repos::by_name(context.state, &card.work.project)?.is_some()
    {
        card.work.approver = Some(card.by.clone());
    }
    card.add_step(context, StepKind::Confirmed, text, None)?;
    if card.work.stage == Stage::Unconfirmed {
        card.enqueue_and_begin(context)?;
    }
    Ok(timers::schedule_assignment(context)?)
}

fn claim(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
    let by = card.by.clone();
    if let Some(owner) = card.work.owner.as_ref().filter(|owner| **owner != by) {
        let why = format!(
            "it is assigned to {}, so claim another task",
            people::name_of(context.state, owner)?
        );
        return Err(card.conflict(&why).into());
    }
    card.check_stage(Action::Claim, "only a ready task can be claimed")?;
    settings::check_owner(&card.work, Some(&by))?;
    if let Some(other) = card.overlapping_task(context.state)? {
        let why = format!("task {other} of the same schedule is in progress, so wait for it");
        return Err(card.conflict(&why).into());
    }
    if let Some(refusal) = crate::tokens::refuse_task(context.state, &by, &card.work)? {
        return Err(refusal.into());
    }
    if !card.is_by_person() && lookup::load(context.state, &by)? >= team::IN_PROGRESS_MAX {
        return Err(Rejection::full(
            "caller: has 4 tasks in progress, which is the limit; submit or release one first",
        )
        .into());
    }
    if machines::is_machine_over_budget(context.state, &by)? {
        let what =
            "caller: its machine has reached its daily token limit; a person can raise the limit";
        return Err(Rejection::full(what).into());
    }
    consent::record_claim(context, &mut card.work, &by);
    Ok(card.assign_to(context, &by)?)
}

fn assign(
    context: &mut Context<'_>,
    card: &mut Card,
    owner: Option<&str>,
    tokens_max: Option<u64>,
) -> Result<(), CommandError> {
    card.check_can_manage()?;
    card.check_stage(Action::Assign, "it cannot be assigned now")?;
    if tokens_max.is_some() || !matches!(card.work.stage, Stage::Waiting | Stage::Ready) {
        people::check_person(context)?;
    }
    let owner =
        owner.map(|name| people::resolve(context.state, EntityKind::Owner, name)).transpose()?;
    settings::check_owner(&card.work, owner.as_deref())?;
    settings::check_plan_owner(&card.work, owner.as_deref())?;
    card.work.tokens_max = tokens_max.or(card.work.tokens_max);
    if let Some(why) = model::over_limit(&card.work) {
        return Err(Rejection::invalid("max_tokens", format!("{why}; give a higher limit")).into());
    }
    if owner != card.work.owner {
        let why = context.render(&Reason::Reassigned);
        notifications::notify_unassigned(context, card, &why)?;
    }
    if card.is_by_person() {
        (card.work.returns, card.work.is_confirmed) = (0, true);
        card.work.former.clear();
    }
    lifecycle::drop_cancelled_needs(context.state, &mut card.work)?;
    if owner.is_none() && matches!(card.work.hold(), Some(Hold::RedBase(_))) {
        return holds::resume(context, card);
    }
    if let Some(code) = &mut card.work.code {
        code.is_recheck = None;
    }
    (card.work.owner, card.work.started) = (owner, None);
    card.enqueue_and_begin(context)?;
    Ok(timers::schedule_assignment(context)?)
}

fn cancel(context: &mut Context<'_>, card: &mut Card, why: &str) -> Result<(), CommandError> {
    card.check_can_manage()?;
    card.check_stage(Action::Cancel, "it can no longer be cancelled")?;
    if why.chars().count() < team::REASON_CHARS_MIN {
        let rule = "must give a reason for cancelling, in at least 10 characters";
        return Err(Rejection::invalid("text", rule).into());
    }
    notifications::notify_unassigned(context, card, &format!("it was cancelled: {why}"))?;
    if card.task.status == TaskStatus::Running {
        card.record_outcome(context.state, false)?;
    }
    card.enter(Stage::Cancelled, context.now.tick);
    card.work.reason = Some(why.into());
    Ok(card.add_step(context, StepKind::Cancelled, why, None)?)
}
