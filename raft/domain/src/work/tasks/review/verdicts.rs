//! The reviewer's verdict: approving a task, requesting changes, and reopening it.
//! `commands/guard.rs` has checked that the caller may give it.

use alloc::string::String;
use alloc::vec::Vec;

use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::limits::team;
use crate::work::consent;
use crate::work::tasks::landing::{commits, feedback, queue};
use crate::work::tasks::model::{Approved, CodeChange, Outcome, Stage, StepDetail, StepKind};
use crate::work::tasks::queries::{briefs, lookup};
use crate::work::tasks::scheduling::scheduler;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::{lifecycle, notifications};
use crate::work::wording::{Approval, Reason, RepoText};

pub(crate) fn accept(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), CommandError> {
    let approval = reason(context, update, why)?;
    update.add_step(context, StepKind::Accepted, why, None)?;
    consent::record_approval(context, &mut update.workflow, &update.by);
    if feedback::approve_answer(context, update)? {
        return Ok(());
    }
    let Some(target) = queue::target_to_land_on(context.state, update)? else {
        return Ok(lifecycle::finish(context, update, approval)?);
    };
    if update.workflow.stage == Stage::Escalated {
        lifecycle::drop_cancelled_needs(context, update)?;
    }
    let by = people::name_of(context.state, &update.by)?;
    let reason = approval.clone();
    let machine = update.machine(context)?;
    let node = machine.is_some().then_some(context.node);
    let is_result = update.workflow.outcome() == Outcome::Result;
    let code = code_of(update)?;
    let change = if is_result { code.change.clone() } else { None };
    code.approved =
        code.commits().map(|commits| Approved { change, commits, by, reason, node, machine });
    let text = RepoText::Queued { branch: &target.branch }.render();
    queue::enqueue(context, update, &target, approval, &text)
}

/// Returns the acceptance summary that is stored with the task.
fn reason(context: &Context<'_>, update: &TaskUpdate, why: &str) -> Result<String, Fault> {
    let shown = lookup::last_submission(context.state, update.task.id)?
        .and_then(|step| step.evidence)
        .unwrap_or_default();
    let kinds =
        [("files", shown.files.len()), ("diff", shown.diff.len()), ("output", shown.output.len())];
    let kinds: Vec<_> = kinds.iter().filter(|(_, size)| *size > 0).map(|(kind, _)| *kind).collect();
    let kinds: String = if kinds.is_empty() { "none".into() } else { kinds.join(", ") };
    let why = why.split_whitespace().collect::<Vec<_>>().join(" ");
    let why = match (why.as_str(), update.workflow.shortfall()) {
        ("", None) => "the criteria are met",
        ("", Some(_)) => "the work may be unfinished",
        (given, _) => given.trim_end_matches('.'),
    };
    let by = people::name_of(context.state, &update.by)?;
    Ok(Approval { workflow: &update.workflow, by: &by, why, evidence: &kinds }.render())
}

pub(crate) fn request_changes(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), CommandError> {
    // The brief of an open agent is a message, which may be too short for all comments.
    let comments = briefs::comments_with_notes(context.state, update.task.id, &update.workflow)?;
    let is_cut = comments.is_some_and(|it| it.chars().count() > team::COMMENTS_CHARS_MAX);
    if is_cut && update.workflow.started.is_none() {
        notifications::send_pending_comments(context, update)?;
    }
    let detail = (update.workflow.outcome() != Outcome::Result).then_some(StepDetail::Reply);
    update.add_detailed_step(context, StepKind::Returned, detail, why)?;
    Ok(rework(context, update)?)
}

pub(crate) fn reopen(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), CommandError> {
    update.add_step(context, StepKind::Reopened, why, None)?;
    commits::reopen(context, &mut update.workflow)?;
    if let Some(CodeChange { pull: Some(pull), .. }) = &mut update.workflow.code {
        pull.rounds = 0;
        pull.problem = None;
        pull.status = None;
    }
    Ok(rework(context, update)?)
}

fn rework(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    tally::count(context.state, "tasks_returned")?;
    update.workflow.withdraw_approval();
    update.workflow.returns = update.workflow.returns.saturating_add(1);
    if update.is_by_person() {
        update.workflow.returns = 0;
        update.workflow.former.clear();
    }
    if update.workflow.returns > team::STRIKES_MAX {
        update.record_outcome(context.state, false)?;
        let why = Reason::ChangesRequestedThreeTimes.render();
        return update.escalate(context, &why);
    }
    scheduler::give_back(context, update)
}
