//! Submission of a task, and the approver's verdict.

use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::machines::Machines;
use super::{
    Action, Approved, Code, Outcome, Stage, Step, StepDetail, StepKind, code, evidence,
    first_review, last_submission, leases, notifications, plans, queue, result_checks, scheduler,
};
use crate::command::board::Evidence;
use crate::command::repos::Check;
use crate::context::{CommandError, Context};
use crate::limits::repos::QUEUE_MAX;
use crate::limits::team;
use crate::rejection::Rejection;
use crate::store::Fault;
use crate::wording::{Approval, ChangeText, Reason, RepoText};
use crate::{Rule, consent, people, tally, tokens};

/// Submits a task for review. The first two submissions without evidence leave it in progress; the
/// third goes to a person.
pub(super) fn submit(
    context: &mut Context<'_>,
    card: &mut Card,
    text: &str,
    evidence: &Evidence,
    check: Option<&Check>,
) -> Result<(), CommandError> {
    evidence::check(evidence)?;
    if super::breakdown::take_answer(context, card, text, evidence)?
        || result_checks::deliver_comments(context, card)?
    {
        return Ok(());
    }
    let is_shown = evidence::shows_something(evidence, context.version)
        || card.work.code.as_ref().is_some_and(Code::has_changes)
        || matches!(card.work.outcome(), Outcome::Question | Outcome::GaveUp);
    if !is_shown && card.work.refusals < team::STRIKES_MAX {
        card.work.refusals = card.work.refusals.saturating_add(1);
        tally::count(context.state, "evidence_refused")?;
        let why = context.render(&Reason::NoEvidence);
        card.add_step(context, StepKind::Refused, &why, None)?;
        if card.work.started.is_some() {
            // The started agent has ended its turn, so it needs a new assignment.
            match leases::over_limit(&card.work) {
                Some(why) => card.escalate(context, &why)?,
                None => card.begin(context)?,
            }
        }
        return Ok(());
    }
    card.enter(Stage::Review, context.now.tick);
    result_checks::request(&mut card.work, context.version);
    (card.work.refusals, card.work.submissions) = (0, card.work.submissions.saturating_add(1));
    let step = card.step(context, StepKind::Submitted, text)?;
    let commits = card.work.code.as_ref().and_then(Code::commits);
    let commits = commits.filter(|_| context.has(Rule::StepsHaveCommits));
    let detail = card.work.outcome().detail().filter(|_| context.has(Rule::StepsHaveDetails));
    let step =
        Step { evidence: Some(evidence.clone()), check: check.cloned(), commits, detail, ..step };
    card.push_step(context.state, &step)?;
    if !is_shown {
        let why = context.render(&Reason::NoEvidenceThreeTimes);
        return Ok(open_review_to_people(context, card, &why)?);
    }
    if card.work.outcome() == Outcome::Result
        && card.work.breakdown.is_none()
        && (requeue_unchanged(context, card)? || first_review::request(context, card)?)
    {
        return Ok(());
    }
    Ok(ask_approver(context, card, text, evidence, check)?)
}

/// Asks the approver, or else the author, to review the caller's submission.
pub(super) fn ask_approver(
    context: &mut Context<'_>,
    card: &mut Card,
    text: &str,
    evidence: &Evidence,
    check: Option<&Check>,
) -> Result<(), Fault> {
    let author = Some(&card.task.created_by).filter(|id| id.contains(':') && **id != card.by);
    let author = author.filter(|id| tokens::token_at_version(context.version, id).is_none());
    card.work.reviewer = card.work.approver.as_ref().or(author).cloned();
    if context.has(Rule::SendersAreRestricted)
        && let Some(reviewer) = &card.work.reviewer
        && !crate::senders::can_review(context.state, &card.task, &card.work, reviewer)?
    {
        // Without a reviewer, the review appears in every person's Inbox.
        card.work.reviewer = None;
    }
    if card.work.reviewer.as_ref().is_some_and(|id| !people::is_person(id)) {
        card.set_deadline(context.now.tick);
    }
    notifications::notify_submitted(context, card, text, evidence, check)
}

/// Opens the review to any person.
pub(super) fn open_review_to_people(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), Fault> {
    card.enter(Stage::Review, context.now.tick);
    card.work.attention_reason = Some(why.into());
    notifications::notify_escalated(context, card, why)
}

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

pub(super) fn accept(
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
    code::check_submission_is_pushed(context, card)?;
    let approval = reason(context, card, why)?;
    card.add_step(context, StepKind::Accepted, why, None)?;
    consent::record_approval(context, &mut card.work, &card.by);
    let Some(target) = queue::target_to_land_on(context.state, card)? else {
        return Ok(finish(context, card, approval)?);
    };
    if card.work.stage == Stage::Escalated {
        plans::drop_cancelled_needs(context.state, &mut card.work)?;
    }
    if context.has(Rule::TasksLandAsChanges) {
        let (by, reason) = (people::name_of(context.state, &card.by)?, approval.clone());
        let machine = card.machine(context)?;
        let node = machine.is_some().then_some(context.node);
        let is_result = card.work.outcome() == Outcome::Result;
        let code = code::of(card)?;
        let change = code.change.clone().filter(|_| is_result);
        code.approved =
            code.commits().map(|commits| Approved { change, commits, by, reason, node, machine });
    }
    let text = context.render(&RepoText::Queued { branch: &target.branch });
    queue::enqueue(context, card, &target, approval, &text)
}

/// Queues a worker's result if its change is the approved one, and returns whether it did.
fn requeue_unchanged(context: &mut Context<'_>, card: &mut Card) -> Result<bool, CommandError> {
    let Some(code) = card.work.code.as_ref().filter(|_| card.work.started.is_some()) else {
        return Ok(false);
    };
    let approved =
        code.approved.clone().filter(|it| it.change.is_some() && it.change == code.change);
    let (Some(approved), Some(commits)) = (approved, code.commits()) else { return Ok(false) };
    let target = queue::target_to_land_on(context.state, card)?;
    let Some(target) = target.filter(|it| it.queue.len() < QUEUE_MAX) else { return Ok(false) };
    let text =
        context.render(&ChangeText::StillApproved { branch: &target.branch, by: &approved.by });
    let approval = approved.reason.clone();
    code::of(card)?.approved = Some(Approved { commits, ..approved });
    queue::enqueue(context, card, &target, approval, &text).map(|()| true)
}

/// Finishes a task that was accepted and, if it has to, has landed.
pub(super) fn finish(
    context: &mut Context<'_>,
    card: &mut Card,
    approval: String,
) -> Result<(), Fault> {
    card.enter(Stage::Done, context.now.tick);
    card.work.reason = Some(approval);
    if let Some(code) = card.work.code.as_mut().filter(|code| !code.has_open_pull_request()) {
        code.end_change();
    }
    card.record_outcome(context.state, true)?;
    tally::count(context.state, "tasks_accepted")?;
    notifications::accepted(context, card)
}

/// Returns the acceptance summary that is stored with the task.
fn reason(context: &Context<'_>, card: &Card, why: &str) -> Result<String, Fault> {
    let shown = last_submission(context.state, card.task.id)?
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

pub(super) fn request_changes(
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

pub(super) fn reopen(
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
    code::reopen(context, &mut card.work)?;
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
    give_back(context, card)
}

/// Gives a submitted task back to its owner, or makes it wait for a machine that can resume it.
pub(super) fn give_back(context: &mut Context<'_>, card: &mut Card) -> Result<(), Fault> {
    if let Some(why) = leases::over_limit(&card.work) {
        return card.escalate(context, &why);
    }
    if context.has(Rule::TasksLandAsChanges)
        && card.work.owner.is_none()
        && card.work.started.is_none()
    {
        // A revert has no owner until it needs one.
        return card.enqueue(context);
    }
    let machines = Machines::load(context.state)?;
    if !scheduler::resume(context, card, &machines)? {
        card.enter(Stage::Ready, context.now.tick);
    }
    Ok(())
}
