//! Submission of a task.

use crate::conversation::{chat, people, questions};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::board::Evidence;
use crate::protocol::command::repos::Check;
use crate::protocol::limits::repos::QUEUE_MAX;
use crate::protocol::limits::team;
use crate::work::tasks::landing::{feedback, queue, result_checks};
use crate::work::tasks::model::{
    self, Approved, CodeChange, Outcome, Shortfall, Stage, Step, StepKind,
};
use crate::work::tasks::plans::parents;
use crate::work::tasks::queries::lookup;
use crate::work::tasks::review::first_review;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::{lifecycle, notifications, review_requests};
use crate::work::tasks::validation::evidence;
use crate::work::wording::{self, ChangeText, Reason, TaskNews};

/// Submits a task for review. The first two submissions without evidence leave it in progress; the
/// third goes to a person.
pub(crate) fn submit(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
    evidence: &Evidence,
    check: Option<&Check>,
) -> Result<(), CommandError> {
    evidence::check(evidence)?;
    let answer = result_checks::with_summary(text, &evidence.output);
    if parents::take_answer(context, update, text, evidence)?
        || result_checks::deliver_comments(context, update, &answer)?
    {
        return Ok(());
    }
    let is_idle = feedback::needs_no_approval(context, update)?;
    let is_shown = is_idle
        || evidence::shows_something(evidence)
        || update.workflow.code.as_ref().is_some_and(CodeChange::has_changes)
        || matches!(update.workflow.outcome(), Outcome::Question | Outcome::GaveUp)
        || update.workflow.shortfall().is_some();
    if !is_shown && update.workflow.refusals < team::STRIKES_MAX {
        update.workflow.refusals = update.workflow.refusals.saturating_add(1);
        tally::count(context.state, "evidence_refused")?;
        let why = Reason::NoEvidence.render();
        let given = Evidence { output: answer, ..evidence.clone() };
        let given = (given != Evidence::default()).then_some(&given);
        update.add_step(context, StepKind::Refused, &why, given)?;
        if update.workflow.started.is_some() {
            // The started agent has ended its turn, so it needs a new assignment.
            match model::over_limit(&update.workflow) {
                Some(why) => update.escalate(context, &why)?,
                None => update.begin(context)?,
            }
        }
        return Ok(());
    }
    update.enter(Stage::Review);
    if let Some(agent) = update.workflow.owner.as_ref()
        && update.workflow.started.is_some()
    {
        questions::end_agent(context, agent)?;
    }
    result_checks::request(&mut update.workflow);
    update.workflow.refusals = 0;
    update.workflow.submissions = update.workflow.submissions.saturating_add(1);
    let step = update.step(context, StepKind::Submitted, text)?;
    let commits = update.workflow.code.as_ref().and_then(CodeChange::commits);
    let detail = update.workflow.outcome().detail();
    let step =
        Step { evidence: Some(evidence.clone()), check: check.cloned(), commits, detail, ..step };
    update.push_step(context.state, &step)?;
    if is_idle {
        return feedback::end_idle_turn(update);
    }
    if !is_shown {
        let why = Reason::NoEvidenceThreeTimes.render();
        return Ok(open_review_to_people(context, update, &why)?);
    }
    if is_scheduled_answer(context, update)? {
        update.by = chat::CLUSTER.into();
        update.add_step(context, StepKind::Finished, "", None)?;
        let remarks = update.workflow.code.as_ref().and_then(|code| code.remarks.as_ref());
        if remarks.is_none_or(|remarks| remarks.is_idle != Some(true)) {
            let news = TaskNews::Reported { answer: &evidence.output };
            notifications::send(context, update, &update.task.created_by, news)?;
        }
        return Ok(lifecycle::finish(context, update, wording::plans::nothing_to_do())?);
    }
    if update.workflow.outcome() == Outcome::Result
        && update.workflow.shortfall() != Some(Shortfall::Partial)
        && update.workflow.breakdown.is_none()
        && (requeue_unchanged(context, update)? || first_review::request(context, update)?)
    {
        return Ok(());
    }
    Ok(review_requests::ask_approver(context, update, text, evidence, check)?)
}

/// Returns whether the agent of a schedule's task has only answered, and no person has had a say in
/// that task. Such a person would want to review the answer.
fn is_scheduled_answer(context: &Context<'_>, update: &TaskUpdate) -> Result<bool, Fault> {
    let TaskUpdate { task, workflow: work, .. } = update;
    let Some(code) = &work.code else { return Ok(false) };
    // With a refused host, the agent may have been unable to look.
    let is_plain_answer = code.remarks.as_ref().is_some_and(|it| {
        it.outcome == Outcome::Answer
            && it.shortfall.is_none()
            && it.warnings.is_empty()
            && it.refused_hosts.is_empty()
    });
    let is_candidate = task.scheduled_by.is_some()
        && work.started.is_some()
        && is_plain_answer
        && !code.has_changes()
        && !code.has_open_pull_request()
        // A history from an earlier release may lack its first steps.
        && lookup::step(context.state, task.id, 1)?.is_some();
    if !is_candidate {
        return Ok(false);
    }
    for step in lookup::steps(context.state, task.id) {
        let step = step?;
        // Steps from before the task are copies of the schedule's comments.
        let is_own = step.at >= task.created_at;
        if is_own && (people::is_person(&step.by) || step.kind.is_rejection()) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Opens the review to any person.
pub(crate) fn open_review_to_people(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), Fault> {
    update.enter(Stage::Review);
    update.workflow.attention_reason = Some(why.into());
    notifications::notify_escalated(context, update, why)
}

/// Queues a worker's result if its change is the approved one, and returns whether it did.
fn requeue_unchanged(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<bool, CommandError> {
    let Some(code) = update.workflow.code.as_ref() else {
        return Ok(false);
    };
    if update.workflow.started.is_none() {
        return Ok(false);
    }
    let approved =
        code.approved.clone().filter(|it| it.change.is_some() && it.change == code.change);
    let (Some(approved), Some(commits)) = (approved, code.commits()) else { return Ok(false) };
    let target = queue::target_to_land_on(context.state, update)?;
    let Some(target) = target.filter(|it| it.queue.len() < QUEUE_MAX) else { return Ok(false) };
    let text = ChangeText::StillApproved { branch: &target.branch, by: &approved.by }.render();
    let approval = approved.reason.clone();
    code_of(update)?.approved = Some(Approved { commits, ..approved });
    queue::enqueue(context, update, &target, approval, &text).map(|()| true)
}
