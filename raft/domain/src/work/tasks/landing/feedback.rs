//! A round of feedback on a pull request: from the agent's turn until its answer is published.
//!
//! The turn ends with a fix, with replies alone, or with nothing. The first two need an approval.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::CommitId;

use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::kernel::wording::Text as _;
use crate::protocol::command::repos::Stored;
use crate::protocol::limits::repos::{
    FEEDBACK_KEY_BYTES_MAX, FEEDBACK_KEYS_MAX, FEEDBACK_ROUNDS_MAX, IDLE_TURNS_MAX, UNPOSTED_MAX,
};
use crate::protocol::rejection::Rejection;
use crate::work::consent;
use crate::work::tasks::landing::commits;
use crate::work::tasks::landing::pull_requests::pull;
use crate::work::tasks::model::{
    Approved, CodeChange, Commits, FeedbackRound, Outcome, PullRequest, Stage, StepKind, Unposted,
};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::scheduling::scheduler;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::wording::ChangeText;

/// Reopens a task for its owner with new feedback, or else asks a person.
pub(super) fn begin_round(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
    keys: &[String],
    is_counted: bool,
) -> Result<(), CommandError> {
    if keys.iter().any(|key| key.len() > FEEDBACK_KEY_BYTES_MAX) {
        return Err(Rejection::invalid("keys", "must have at most 100 bytes each").into());
    }
    let seen = &pull(update)?.seen;
    let new: Vec<String> = keys.iter().filter(|key| !seen.contains(key)).cloned().collect();
    if new.is_empty() {
        return Ok(());
    }
    if update.workflow.stage != Stage::Done || !update.task.has_open_pull_request() {
        return Err(update.conflict("it takes no feedback now").into());
    }
    let task = update.task.id;
    let step = update.workflow.steps.saturating_add(1);
    let has_landed = code_of(update)?.landed.is_some();
    let key_count = u32::try_from(new.len()).unwrap_or(u32::MAX);
    let pull = pull(update)?;
    pull.seen.extend(new);
    pull.seen.drain(..pull.seen.len().saturating_sub(FEEDBACK_KEYS_MAX));
    if has_landed || pull.rounds > FEEDBACK_ROUNDS_MAX {
        return Ok(());
    }
    pull.round = Some(FeedbackRound { key_count, step, is_counted });
    pull.status = None;
    pull.problem = None;
    pull.rounds = pull.rounds.saturating_add(is_counted.into());
    if pull.rounds > FEEDBACK_ROUNDS_MAX {
        pull.problem = Some(ChangeText::TooMuchFeedback(task).render().into());
        return Ok(update.add_step(context, StepKind::Commented, text, None)?);
    }
    update.add_step(context, StepKind::Reopened, text, None)?;
    consent::record_work(context, &mut update.workflow, context.node);
    commits::reopen(context, &mut update.workflow)?;
    Ok(scheduler::give_back(context, update)?)
}

/// Returns whether the agent has finished a round without changes, and no person has had a say in
/// that round. Such a person would wait for the answer.
pub(super) fn is_idle_turn(context: &Context<'_>, update: &TaskUpdate) -> Result<bool, Fault> {
    let work = &update.workflow;
    let code = work.code.as_ref().filter(|it| !it.has_changes() && !it.has_closed_pull_request());
    let Some(round) = code.and_then(|code| code.pull.as_ref()?.round.as_ref()) else {
        return Ok(false);
    };
    if work.outcome() != Outcome::Answer || work.shortfall().is_some() {
        return Ok(false);
    }
    let later = usize::try_from(work.steps.saturating_sub(round.step)).unwrap_or(usize::MAX);
    for step in lookup::steps(context.state, update.task.id).take(later) {
        let step = step?;
        if people::is_person(&step.by)
            || matches!(step.kind, StepKind::Returned | StepKind::Reopened)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether a submission needs no approval, because it has nothing to publish.
pub(crate) fn needs_no_approval(context: &Context<'_>, update: &TaskUpdate) -> Result<bool, Fault> {
    let may_post = |code: &CodeChange| has_replies(code) && code.has_open_pull_request();
    Ok(!update.workflow.code.as_ref().is_some_and(may_post) && is_idle_turn(context, update)?)
}

/// Ends a round for which [`needs_no_approval`] holds, and gives that round back.
pub(crate) fn end_idle_turn(update: &mut TaskUpdate) -> Result<(), CommandError> {
    let pull = pull(update)?;
    let idle_turns = pull.idle_turns.saturating_add(1);
    pull.idle_turns = idle_turns;
    if idle_turns <= IDLE_TURNS_MAX && pull.round.as_ref().is_some_and(|it| it.is_counted) {
        pull.rounds = pull.rounds.saturating_sub(1);
    }
    return_to_forge(update)
}

/// Records the approval of the answer to a pull request's feedback. Returns whether that has
/// finished the task, because it has no changes.
pub(crate) fn approve_answer(
    context: &Context<'_>,
    update: &mut TaskUpdate,
) -> Result<bool, CommandError> {
    let is_open = update.workflow.code.as_ref().is_some_and(CodeChange::has_open_pull_request);
    if !is_open {
        return Ok(false);
    }
    let mut steps =
        (0..=update.workflow.steps).rev().zip(lookup::steps(context.state, update.task.id));
    let submitted =
        steps.find(|(_, it)| it.as_ref().is_ok_and(|it| it.kind == StepKind::Submitted));
    let step = submitted.map(|(number, _)| number);
    drop(steps);
    let code = code_of(update)?;
    let has_changes = code.has_changes();
    let has_replies = has_replies(code);
    let pull = pull(update)?;
    if has_changes {
        pull.approved_step = step;
        return Ok(false);
    }
    if has_replies && let Some(step) = step {
        add_unposted(pull, Unposted { step, commit: None });
    }
    return_to_forge(update).map(|()| true)
}

/// Records a push to a pull request.
pub(super) fn record_push(
    pull: &mut PullRequest,
    approved: Option<&Approved>,
    onto: &CommitId,
    tip: &CommitId,
) {
    if let Some(step) = pull.approved_step.take() {
        add_unposted(pull, Unposted { step, commit: Some(tip.clone()) });
    }
    if let Some(approved) = approved
        && onto != tip
    {
        let commits = Commits { base: onto.clone(), result: tip.clone() };
        pull.published = Some(Box::new(Approved { commits, ..approved.clone() }));
    }
    pull.round = None;
    pull.status = None;
}

fn has_replies(code: &CodeChange) -> bool {
    code.remarks.as_ref().is_some_and(|remarks| remarks.has_replies == Some(true))
}

fn add_unposted(pull: &mut PullRequest, answer: Unposted) {
    let all = &mut pull.unposted;
    all.push(answer);
    all.drain(..all.len().saturating_sub(UNPOSTED_MAX));
}

/// Makes a task without changes what it was after its last push. It has landed if its pull request
/// was merged meanwhile.
fn return_to_forge(update: &mut TaskUpdate) -> Result<(), CommandError> {
    let pull = pull(update)?;
    pull.round = None;
    pull.approved_step = None;
    let reason = pull.published.as_ref().map(|it| it.reason.clone());
    update.enter(Stage::Done);
    update.workflow.reason = Some(reason.unwrap_or_default());
    let code = code_of(update)?;
    let is_open = code.has_open_pull_request();
    if !is_open {
        code.end_change();
    }

    if let Some(published) = restore_published(update)?
        && is_open
    {
        let code = code_of(update)?;
        let result = published.commits.result.clone();
        code.landing_notes.get_or_insert_default().proposed = Some(result);
        code.approved = Some(published);
    }
    Ok(())
}

/// Gives a task the commits of its last push again, and returns their approval.
pub(super) fn restore_published(update: &mut TaskUpdate) -> Result<Option<Approved>, Rejection> {
    let pull = pull(update)?;
    let Some(published) = pull.published.clone() else { return Ok(None) };
    let copies = pull.tip.copies.clone();
    let Commits { base, result } = published.commits.clone();

    let code = code_of(update)?;
    code.set_result(&base, &Stored { commit: result, copies });
    code.change.clone_from(&published.change);
    Ok(Some(*published))
}
