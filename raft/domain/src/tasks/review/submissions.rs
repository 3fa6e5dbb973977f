//! Submission of a task, and the choice of its reviewer.

use crate::command::board::Evidence;
use crate::command::repos::Check;
use crate::context::{CommandError, Context};
use crate::limits::repos::QUEUE_MAX;
use crate::limits::team;
use crate::store::Fault;
use crate::tasks::landing::{queue, result_checks};
use crate::tasks::model::{self, Approved, Code, Outcome, Stage, Step, StepKind};
use crate::tasks::plans::parents;
use crate::tasks::review::first_review;
use crate::tasks::updates::notifications;
use crate::tasks::updates::task_update::{Card, code_of};
use crate::tasks::validation::evidence;
use crate::wording::{ChangeText, Reason};
use crate::{Rule, people, tally, tokens};

/// Submits a task for review. The first two submissions without evidence leave it in progress; the
/// third goes to a person.
pub(crate) fn submit(
    context: &mut Context<'_>,
    card: &mut Card,
    text: &str,
    evidence: &Evidence,
    check: Option<&Check>,
) -> Result<(), CommandError> {
    evidence::check(evidence)?;
    if parents::take_answer(context, card, text, evidence)?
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
            match model::over_limit(&card.work) {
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
pub(crate) fn ask_approver(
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
pub(crate) fn open_review_to_people(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), Fault> {
    card.enter(Stage::Review, context.now.tick);
    card.work.attention_reason = Some(why.into());
    notifications::notify_escalated(context, card, why)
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
    code_of(card)?.approved = Some(Approved { commits, ..approved });
    queue::enqueue(context, card, &target, approval, &text).map(|()| true)
}
