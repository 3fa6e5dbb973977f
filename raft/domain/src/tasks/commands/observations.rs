//! Observations of a task's agent by its node: progress, cost, and the end of its turn.

use crate::command::board::Observation;
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::Fault;
use crate::tasks::landing::result_checks;
use crate::tasks::model::{self, Action, Stage, Task};
use crate::tasks::plans::parents;
use crate::tasks::review::submissions;
use crate::tasks::scheduling::releases;
use crate::tasks::updates::task_update::{self, Card};
use crate::tasks::updates::{lifecycle, notifications, rows, saving};
use crate::tasks::validation::settings;
use crate::{Epoch, Rule, TaskId, conversations, texts};

/// Applies an observation from the node on which a task is worked on.
pub(crate) fn observe(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Epoch,
    tokens: Option<u64>,
    what: &Observation,
) -> Result<Reply, CommandError> {
    let mut card = Card::load(context, task)?;
    task_update::check_epoch(&card, epoch)?;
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
        Observation::Progress => match model::over_limit(&card.work) {
            Some(why) => {
                notifications::notify_unassigned(context, &card, &why)?;
                card.escalate(context, &why)?;
            }
            None => lifecycle::renew(&mut card, context.now.tick),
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
            settings::check_owner(&card.work, Some(conversation))?;
            card.work.owner = Some(conversation.clone());
        }
        Observation::Ended { text, evidence } => {
            card.by = card.work.owner.clone().unwrap_or(card.by);
            let text = texts::truncate(text, team::NOTE_CHARS_MAX);
            if let Some(code) = &mut card.work.code {
                // This submission has no commit, so an earlier one must not pass for it.
                code.result = None;
            }
            submissions::submit(context, &mut card, &text, evidence, None)?;
        }
        Observation::Proposed { text, subtasks } => {
            if !result_checks::deliver_comments(context, &mut card)? {
                parents::propose(context, &mut card, text, subtasks)?;
            }
        }
        Observation::Failed { why, was_stopped } => {
            let why = texts::truncate(why, team::NOTE_CHARS_MAX);
            if *was_stopped {
                card.escalate(context, &why)?;
            } else {
                releases::release(context, &mut card, &why)?;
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
    let updated_at = model::next_updated_at(&card.task, context.now);
    let after = Task { work: Some(card.work.clone()), updated_at, ..card.task.clone() };
    rows::save(context, Some(&card.task), &after)?;
    saving::update_parent(context, card)?;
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
