//! The reviewer's verdict: approving a task, requesting changes, and reopening it.

use alloc::string::String;
use alloc::vec::Vec;

use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::rejection::Rejection;
use crate::store::Fault;
use crate::tasks::landing::{commits, queue};
use crate::tasks::model::{Action, Approved, Code, Outcome, Stage, StepDetail, StepKind};
use crate::tasks::queries::lookup;
use crate::tasks::scheduling::scheduler;
use crate::tasks::updates::lifecycle;
use crate::tasks::updates::task_update::{Card, code_of};
use crate::wording::{Approval, Reason, RepoText};
use crate::{Rule, consent, people, tally};

/// Checks that the caller may review the task: a person or its reviewer, and never its owner.
fn check_reviewer(card: &Card, action: Action) -> Result<(), Rejection> {
    if action != Action::Accept || !card.work.can_be_requeued() {
        card.check_stage(action, "only a submitted task can be reviewed")?;
    }
    if card.work.owner.as_ref() == Some(&card.by) {
        return Err(Rejection::forbidden(
            "caller: you worked on this task, so someone else must review it",
        ));
    }
    if card.is_by_person() || card.work.reviewer.as_ref() == Some(&card.by) {
        return Ok(());
    }
    Err(Rejection::forbidden(if card.work.reviewer.is_some() {
        "caller: only the task's approver or a person can review it"
    } else {
        "caller: only a person can review this task now"
    }))
}

pub(crate) fn accept(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), CommandError> {
    check_reviewer(card, Action::Accept)?;
    if why.is_empty() && !card.is_by_person() {
        return Err(Rejection::invalid("text", "must say why the criteria are met").into());
    }
    let checkpoint = card.work.code.as_ref().and_then(|code| code.checkpoint.as_ref());
    if matches!(card.work.outcome(), Outcome::Question | Outcome::GaveUp)
        && checkpoint.is_some_and(|checkpoint| !checkpoint.changed.is_empty())
    {
        let why = "its agent has unfinished changes, so reply to it or cancel the task";
        return Err(card.conflict(why).into());
    }
    if card.work.code.as_ref().is_some_and(|it| it.has_closed_pull_request() && !it.has_changes()) {
        let why = "all its work is in a closed pull request, so reopen that or cancel the task";
        return Err(card.conflict(why).into());
    }
    commits::check_submission_is_pushed(context, card)?;
    let approval = reason(context, card, why)?;
    card.add_step(context, StepKind::Accepted, why, None)?;
    consent::record_approval(context, &mut card.work, &card.by);
    let Some(target) = queue::target_to_land_on(context.state, card)? else {
        return Ok(lifecycle::finish(context, card, approval)?);
    };
    if card.work.stage == Stage::Escalated {
        lifecycle::drop_cancelled_needs(context.state, &mut card.work)?;
    }
    if context.has(Rule::TasksLandAsChanges) {
        let (by, reason) = (people::name_of(context.state, &card.by)?, approval.clone());
        let machine = card.machine(context)?;
        let node = machine.is_some().then_some(context.node);
        let is_result = card.work.outcome() == Outcome::Result;
        let code = code_of(card)?;
        let change = code.change.clone().filter(|_| is_result);
        code.approved =
            code.commits().map(|commits| Approved { change, commits, by, reason, node, machine });
    }
    let text = context.render(&RepoText::Queued { branch: &target.branch });
    queue::enqueue(context, card, &target, approval, &text)
}

/// Returns the acceptance summary that is stored with the task.
fn reason(context: &Context<'_>, card: &Card, why: &str) -> Result<String, Fault> {
    let shown = lookup::last_submission(context.state, card.task.id)?
        .and_then(|step| step.evidence)
        .unwrap_or_default();
    let kinds =
        [("files", shown.files.len()), ("diff", shown.diff.len()), ("output", shown.output.len())];
    let kinds: Vec<_> = kinds.iter().filter(|(_, size)| *size > 0).map(|(kind, _)| *kind).collect();
    let kinds: String = if kinds.is_empty() { "none".into() } else { kinds.join(", ") };
    let why = why.split_whitespace().collect::<Vec<_>>().join(" ");
    let why = if why.is_empty() { "the criteria are met" } else { why.trim_end_matches('.') };
    let by = people::name_of(context.state, &card.by)?;
    let (task, work) = (&card.task, &card.work);
    Ok(context.render(&Approval { task, work, by: &by, why, evidence: &kinds }))
}

pub(crate) fn request_changes(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), CommandError> {
    check_reviewer(card, Action::Return)?;
    if why.is_empty() {
        return Err(Rejection::invalid("text", "must say what is missing").into());
    }
    let detail = (card.work.outcome() != Outcome::Result).then_some(StepDetail::Reply);
    card.add_detailed_step(context, (StepKind::Returned, detail), why)?;
    Ok(rework(context, card)?)
}

pub(crate) fn reopen(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), CommandError> {
    card.check_can_manage()?;
    card.check_stage(Action::Reopen, "only a done task can be reopened")?;
    if why.is_empty() {
        return Err(Rejection::invalid(
            "text",
            "must give the new evidence for reopening the task",
        )
        .into());
    }
    card.add_step(context, StepKind::Reopened, why, None)?;
    commits::reopen(context, &mut card.work)?;
    if let Some(Code { pull: Some(pull), .. }) = &mut card.work.code {
        (pull.rounds, pull.problem) = (0, None);
    }
    Ok(rework(context, card)?)
}

fn rework(context: &mut Context<'_>, card: &mut Card) -> Result<(), Fault> {
    tally::count(context.state, "tasks_returned")?;
    card.work.withdraw_approval();
    card.work.returns = card.work.returns.saturating_add(1);
    if card.is_by_person() {
        card.work.returns = 0;
        card.work.former.clear();
    }
    if card.work.returns > team::STRIKES_MAX {
        card.record_outcome(context.state, false)?;
        let why = context.render(&Reason::ChangesRequestedThreeTimes);
        return card.escalate(context, &why);
    }
    scheduler::give_back(context, card)
}
