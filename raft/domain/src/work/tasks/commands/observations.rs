//! Observations of a task's agent by its node: progress, cost, and the end of its turn.

use nexus_ids::{Epoch, TaskId};

use crate::conversation::conversations;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::command::board::Observation;
use crate::protocol::limits::team;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::repos;
use crate::work::tasks::landing::result_checks;
use crate::work::tasks::model::{self, Action, Task, Used};
use crate::work::tasks::plans::parents;
use crate::work::tasks::scheduling::releases;
use crate::work::tasks::updates::task_update::{self, TaskUpdate};
use crate::work::tasks::updates::{lifecycle, notifications, rows, saving};
use crate::work::tasks::validation::settings;

/// Applies an observation from the node on which a task is worked on.
pub(super) fn observe(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Epoch,
    used: Used,
    what: &Observation,
) -> Result<Reply, CommandError> {
    let mut update = TaskUpdate::load(context, task)?;
    let ended = update.workflow.uncounted_attempts().find(|count| count.epoch == epoch).copied();
    if let (Observation::Cost, Some(ended)) = (what, ended) {
        if ended.node != context.node {
            return Err(update.conflict("its agent is not on this machine").into());
        }
        update.workflow.close_count(epoch, used);
        return Ok(save_cost(context, &update)?);
    }
    task_update::check_epoch(&update, epoch)?;
    update.check_stage(Action::Renew, "nobody is working on it")?;
    check_observer(context, &update, what)?;
    update.workflow.count(used);
    match what {
        Observation::Cost => {}
        Observation::Progress => match model::over_limit(&update.workflow) {
            Some(why) => {
                notifications::notify_unassigned(context, &update, &why)?;
                update.escalate(context, &why)?;
            }
            None => lifecycle::renew(&mut update, context.now.tick),
        },
        Observation::Began(conversation) => {
            conversations::check_id(conversation)?;
            settings::check_owner(&update.workflow, Some(conversation))?;
            update.workflow.owner = Some(conversation.clone());
        }
        Observation::Proposed { text, subtasks } => {
            if !result_checks::deliver_comments(context, &mut update, text)? {
                parents::propose(context, &mut update, text, subtasks)?;
            }
        }
        Observation::Failed { why, was_stopped } => {
            let why = texts::shorten(why, team::NOTE_CHARS_MAX, "");
            if *was_stopped {
                update.escalate(context, &why)?;
            } else {
                releases::release(context, &mut update, &why)?;
            }
        }
    }
    // An agent that is stopped at its limit still runs, so its totals are not final.
    if used.tokens.is_some() && !matches!(what, Observation::Progress) {
        update.workflow.close_count(epoch, used);
    }
    update.save(context)
}

/// Records that a run of a task's first review is about to start.
pub(crate) fn begin_review_cost(
    context: &mut Context<'_>,
    task: TaskId,
) -> Result<Reply, CommandError> {
    let mut update = load_for_reviewer(context, task)?;
    update.workflow.open_reviews = update.workflow.open_reviews.saturating_add(1);
    Ok(save_cost(context, &update)?)
}

/// Counts a run of a task's first review.
pub(crate) fn record_review_cost(
    context: &mut Context<'_>,
    task: TaskId,
    used: Used,
) -> Result<Reply, CommandError> {
    let mut update = load_for_reviewer(context, task)?;
    update.workflow.count_review(used);
    Ok(save_cost(context, &update)?)
}

/// Loads a task for a report on its first review, which any machine with its repository may make.
fn load_for_reviewer(context: &mut Context<'_>, task: TaskId) -> Result<TaskUpdate, CommandError> {
    let mut update = TaskUpdate::load(context, task)?;
    let repo = repos::existing(context.state, &task_update::code_of(&mut update)?.repo)?;
    repos::check_holder(&repo, context.node)?;
    Ok(update)
}

/// Saves a task of which only the cost has changed. The task keeps its revision, so that a late
/// report does not outdate what a person is looking at.
fn save_cost(context: &mut Context<'_>, update: &TaskUpdate) -> Result<Reply, Fault> {
    let after = Task { workflow: Some(update.workflow.clone()), ..update.task.clone() };
    rows::reindex(context.state, &update.task, &after)?;
    rows::save(context, Some(&update.task), &after)?;
    saving::update_parent(context, update)?;
    Ok(Reply::Moved { stage: update.workflow.stage, epoch: update.workflow.epoch })
}

/// Checks that a node is in a position to make the observation.
fn check_observer(
    context: &Context<'_>,
    update: &TaskUpdate,
    what: &Observation,
) -> Result<(), CommandError> {
    let node = match (&update.workflow.started, &update.workflow.owner, what) {
        (Some(started), _, _) => Some(started.node),
        (None, Some(owner), Observation::Progress | Observation::Cost) => {
            conversations::caller_row(context.state, owner)?.map(|row| row.home)
        }
        (None, _, _) => None,
    };
    if node == Some(context.node) {
        Ok(())
    } else {
        Err(update.conflict("its agent is not on this machine").into())
    }
}
