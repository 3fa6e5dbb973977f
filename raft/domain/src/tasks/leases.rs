//! Lease renewal and expiry. Leases run on ticks, so a wrong wall clock cannot end one.

use alloc::format;
use alloc::string::String;

use super::card::Card;
use super::{
    Action, Phase, Stage, StepKind, Work, breakdown, first_review, notifications, queue, review,
    subtasks,
};
use crate::command::board::Observation;
use crate::context::{CommandError, Context};
use crate::due::Due;
use crate::limits::team;
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::Fault;
use crate::wording::Reason;
use crate::{Epoch, Rule, TaskId, conversations, tally, texts};

/// Checks that an assignment is the latest.
pub(super) fn check_epoch(card: &Card, epoch: Epoch) -> Result<(), Rejection> {
    if epoch == card.work.epoch {
        return Ok(());
    }
    let now = card.work.epoch;
    Err(card.conflict(&format!(
        "the assignment has changed (its epoch is {now}, not {epoch}): read the task again"
    )))
}

/// Renews the lease, up to the maximum duration of an assignment.
pub(super) fn renew(card: &mut Card, tick: u64) {
    let work = &mut card.work;
    let last = work.began_tick.saturating_add(team::ASSIGNMENT_TICKS_MAX);
    let wanted = tick.saturating_add(work.lease()).min(last);
    if work.until_tick.is_some_and(|until| until < wanted) {
        (work.until_tick, work.is_deadline_extended) = (Some(wanted), false);
    }
}

/// Takes the task from its owner and requeues it. A second release escalates it.
pub(super) fn release(context: &mut Context<'_>, card: &mut Card, why: &str) -> Result<(), Fault> {
    if card.work.phase() == Some(Phase::Combining) {
        return breakdown::finish_with_list(context, card, why);
    }
    let is_second = !card.work.former.is_empty();
    card.add_step(context, StepKind::Released, why, None)?;
    if is_second {
        let why = context.render(&Reason::ReleasedTwice(why));
        return card.escalate(context, &why);
    }
    if let Some(why) = over_limit(&card.work) {
        return card.escalate(context, &why);
    }
    card.work.former = card.work.workers();
    (card.work.owner, card.work.started) = (None, None);
    card.enqueue(context)
}

/// Returns a message if the task has exceeded its token budget.
pub(super) fn over_limit(work: &Work) -> Option<String> {
    let (used, most) = (work.total_tokens()?, work.tokens_max?);
    if !work.subtask_ids().is_empty() {
        return (used >= most).then(|| crate::wording::plans::over_budget(used, most));
    }
    (used >= most).then(|| format!("it has used {used} tokens, and its limit is {most}"))
}

/// Handles the timer of a task that is not finished.
pub(super) fn expire(
    context: &mut Context<'_>,
    id: TaskId,
    due: &Due,
) -> Result<Reply, CommandError> {
    let (mut card, tick) = (Card::load(context, id)?, context.now.tick);
    if tick.saturating_sub(due.due) > team::MINUTE_TICKS && !card.work.is_deadline_extended {
        // The cluster was stalled, so no lease could have been renewed.
        card.set_deadline(tick);
        card.work.is_deadline_extended = true;
    } else if card.work.stage == Stage::InProgress {
        let why = context.render(&Reason::TimedOut);
        tally::count(context.state, "leases_ended")?;
        card.record_outcome(context.state, false)?;
        notifications::notify_unassigned(context, &card, &why)?;
        release(context, &mut card, &why)?;
    } else if card.work.stage == Stage::Merging {
        queue::expire(context, &mut card)?;
    } else if card.work.first_reviewer.is_some() {
        first_review::expire(context, &mut card)?;
    } else if card.work.stage == Stage::Review {
        let why = context.render(&Reason::ReviewTimedOut);
        review::open_review_to_people(context, &mut card, &why)?;
    } else if subtasks::stopped_by(context.state, &card.work)?.is_some()
        || card.overlapping_task(context.state)?.is_some()
    {
        // The parent is in the Inbox already, or the other task has a lease of its own.
        card.set_deadline(tick);
    } else {
        let why = context.render(&Reason::NotTakenOver);
        card.escalate(context, &why)?;
    }
    card.save(context)?;
    Ok(Reply::fired(1))
}

/// Applies an observation from the node on which a task is worked on.
pub(super) fn observe(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Epoch,
    tokens: Option<u64>,
    what: &Observation,
) -> Result<Reply, CommandError> {
    let mut card = Card::load(context, task)?;
    check_epoch(&card, epoch)?;
    if context.has(Rule::FinalCostsCount)
        && matches!(what, Observation::Cost)
        && card.work.stage != Stage::InProgress
        && card.work.started.is_some()
    {
        check_observer(context, &card, what)?;
        return Ok(record_final_cost(context, &mut card, tokens)?);
    }
    card.check_stage(Action::Renew, "nobody is working on it")?;
    check_observer(context, &card, what)?;
    card.work.latest_tokens = card.work.latest_tokens.max(tokens);
    match what {
        Observation::Cost => {}
        Observation::Progress => match over_limit(&card.work) {
            Some(why) => {
                notifications::notify_unassigned(context, &card, &why)?;
                card.escalate(context, &why)?;
            }
            None => renew(&mut card, context.now.tick),
        },
        Observation::Prepared(commit) => {
            let is_hex = commit.bytes().all(|byte| byte.is_ascii_hexdigit());
            if !is_hex || !matches!(commit.len(), 40 | 64) {
                return Err(Rejection::invalid("base", "must be the id of a commit").into());
            }
            card.work.base = Some(commit.clone());
        }
        Observation::Began(conversation) => {
            conversations::check_id(conversation)?;
            super::plans::check_owner(&card.work, Some(conversation))?;
            card.work.owner = Some(conversation.clone());
        }
        Observation::Ended { text, evidence } => {
            card.by = card.work.owner.clone().unwrap_or(card.by);
            let text = texts::truncate(text, team::NOTE_CHARS_MAX);
            if let Some(code) = &mut card.work.code {
                // This submission has no commit, so an earlier one must not pass for it.
                code.result = None;
            }
            review::submit(context, &mut card, &text, evidence, None)?;
        }
        Observation::Proposed { text, subtasks } => {
            if !super::result_checks::deliver_comments(context, &mut card)? {
                breakdown::propose(context, &mut card, text, subtasks)?;
            }
        }
        Observation::Failed { why, was_stopped } => {
            let why = texts::truncate(why, team::NOTE_CHARS_MAX);
            if *was_stopped {
                card.escalate(context, &why)?;
            } else {
                release(context, &mut card, &why)?;
            }
        }
    }
    card.save(context)
}

/// Counts the tokens that a stopped agent has used since its last report. State version 17.
fn record_final_cost(
    context: &mut Context<'_>,
    card: &mut Card,
    tokens: Option<u64>,
) -> Result<Reply, Fault> {
    card.work.latest_tokens = card.work.latest_tokens.max(tokens);
    let updated_at = super::next_updated_at(&card.task, context.now);
    let after = super::Task { work: Some(card.work.clone()), updated_at, ..card.task.clone() };
    super::save(context, Some(&card.task), &after)?;
    subtasks::on_written(context, card)?;
    Ok(Reply::Moved { stage: card.work.stage, epoch: card.work.epoch })
}

/// Checks that a node is in a position to make the observation.
fn check_observer(
    context: &Context<'_>,
    card: &Card,
    what: &Observation,
) -> Result<(), CommandError> {
    let node = match (&card.work.started, &card.work.owner, what) {
        (Some(started), _, _) => Some(started.node),
        (None, Some(owner), Observation::Progress | Observation::Cost) => {
            conversations::caller_row(context.state, owner)?.map(|row| row.home)
        }
        (None, _, _) => None,
    };
    if node == Some(context.node) {
        Ok(())
    } else {
        Err(card.conflict("its agent is not on this machine").into())
    }
}
