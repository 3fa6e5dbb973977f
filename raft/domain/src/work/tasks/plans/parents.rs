//! The parent task of a plan: its proposal, the confirmation, and its combined answer.
//!
//! The parent's agent only reads, so the parent never lands anything.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::command::board::{Evidence, Placement, Subtask};
use crate::protocol::command::landing::ChangePlan;
use crate::protocol::limits::team;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::tasks::model::{
    self, CodeChange, Outcome, Phase, Stage, StepDetail, StepKind, Workflow,
};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::tables::PROPOSED_PLANS;
use crate::work::tasks::updates::lifecycle;
use crate::work::tasks::updates::new_tasks::{self, NewTask};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::validation::plan_checks;
use crate::work::{consent, senders, wording};

/// Stores the proposal of a parent's agent, and asks a person to confirm it.
pub(crate) fn propose(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
    given: &[Subtask],
) -> Result<(), CommandError> {
    let Some(plan) = update.workflow.breakdown.as_mut().filter(|it| it.phase == Phase::Planning)
    else {
        return Err(Rejection::invalid("subtasks", "the task is not being planned").into());
    };
    let checked = plan_checks::check_plan(context.state, &update.workflow.project, given)??;
    plan.phase = Phase::Proposed;
    plan.total = count(&checked);
    PROPOSED_PLANS.put(context.state, update.task.id, &checked)?;
    consent::record_instructions(context, &mut update.workflow)?;
    if let Some(owner) = &update.workflow.owner {
        update.by.clone_from(owner);
    }
    lifecycle::add_submission(
        context,
        update,
        StepDetail::Plan,
        texts::shorten(text, team::OUTPUT_CHARS_MAX, ""),
    )?;
    update.enter(Stage::Review);
    let asked = update.workflow.approver.as_ref().unwrap_or(&update.task.created_by);
    // Without a reviewer, the plan appears in every person's Inbox.
    if people::is_person(asked)
        && senders::can_review(context.state, &update.task, &update.workflow, asked)?
    {
        update.workflow.reviewer = Some(asked.clone());
    }
    Ok(())
}

fn count(plan: &[Subtask]) -> u32 {
    u32::try_from(plan.len()).unwrap_or(u32::MAX)
}

/// Confirms a plan, as it was proposed or with a person's edits.
pub(crate) fn confirm_plan(
    context: &mut Context<'_>,
    task: TaskId,
    edited: Option<&[Subtask]>,
    note: Option<&str>,
) -> Result<Reply, CommandError> {
    let note = note.unwrap_or_default();
    texts::check_length("text", note, team::NOTE_CHARS_MAX)?;
    let mut update = TaskUpdate::load(context, task)?;
    if !update.workflow.has_proposal() {
        return Err(update.conflict("it has no proposed plan to confirm").into());
    }
    conversations::mark_active(context)?;
    confirm(context, &mut update, note.trim_matches(texts::is_blank), edited)?;
    update.save(context)
}

/// Creates the subtasks of a proposed plan, and makes the parent wait for them.
pub(crate) fn confirm(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
    edited: Option<&[Subtask]>,
) -> Result<(), CommandError> {
    people::check_person(context)?;
    let proposed = lookup::proposal(context.state, update.task.id)?;
    let plan = plan_checks::check_plan(
        context.state,
        &update.workflow.project,
        edited.unwrap_or(&proposed),
    )??;
    consent::record_instructions(context, &mut update.workflow)?;
    let ids = create_subtasks(context, update, &plan)?;
    PROPOSED_PLANS.delete(context.state, update.task.id)?;
    let breakdown = update.workflow.breakdown.get_or_insert_default();
    breakdown.phase = Phase::Running;
    breakdown.subtasks = ids;
    breakdown.total = count(&plan);
    // From now on, only its subtasks decide when the parent continues.
    let needs = core::mem::take(&mut update.workflow.needs);
    breakdown.needs = (!needs.is_empty()).then_some(needs);
    update.workflow.former.clear();
    update.enter(Stage::Waiting);
    update.add_detailed_step(context, StepKind::Confirmed, Some(StepDetail::Plan), text)?;
    update.workflow.breakdown.get_or_insert_default().confirmed_step = Some(update.workflow.steps);
    Ok(())
}

/// Numbers the subtasks in the order of the plan, and queues each after its dependencies.
fn create_subtasks(
    context: &mut Context<'_>,
    parent: &TaskUpdate,
    plan: &[Subtask],
) -> Result<Vec<TaskId>, CommandError> {
    let mut updates = BTreeMap::new();
    let mut ids = BTreeMap::new();
    for (position, subtask) in (1_u32..).zip(plan) {
        let wanted = NewTask {
            source_meeting: None,
            metadata: None,
            ttl: None,
            title: Some(&subtask.title),
            text: Some(subtask.text.as_str()).filter(|text| !text.is_empty()),
        };
        let update = new_tasks::derive(context, &parent.by, &wanted, settings(parent, subtask))?;
        ids.insert(position, update.task.id);
        updates.insert(position, (update, &subtask.after));
    }
    for position in plan_checks::dependency_order(plan)? {
        let Some((mut update, after)) = updates.remove(&position) else { continue };
        update.workflow.needs =
            after.iter().filter_map(|needed| ids.get(needed).copied()).collect();
        consent::record_creation(context, &mut update.workflow)?;
        update.launch(context)?;
    }
    Ok(ids.into_values().collect())
}

/// Returns the settings of a subtask.
fn settings(parent: &TaskUpdate, subtask: &Subtask) -> Workflow {
    let work = &parent.workflow;
    let is_same_repo = subtask.project.is_empty();
    let placement = work.placement.clone().map(|given| Placement { machine: None, ..given });
    let branch = if is_same_repo { work.branch().map(String::from) } else { None };
    // A subtask's author is a person, whose choice of an agent as approver lets it land changes.
    let is_chosen =
        |id: &String| people::is_person(id) || people::is_person(&parent.task.created_by);
    Workflow {
        criteria: subtask.criteria.clone(),
        project: if is_same_repo { work.project.clone() } else { subtask.project.clone() },
        placement: placement.filter(|placement| !placement.is_empty()),
        change: Some(ChangePlan { branch, is_stacked: true, ..ChangePlan::default() }),
        approver: work.approver.clone().filter(is_chosen),
        breakdown: None,
        parent: Some(parent.task.id),
        ..work.inherited()
    }
}

/// Checks a submission of a parent. Returns `true` if that was its combined answer, which finishes
/// the parent without a review.
pub(crate) fn take_answer(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
    evidence: &Evidence,
) -> Result<bool, CommandError> {
    let Some(phase) = update.workflow.phase() else { return Ok(false) };
    if update.workflow.code.as_ref().is_some_and(CodeChange::has_changes) {
        return Err(Rejection::invalid("result", "a planning agent cannot change files").into());
    }
    if phase != Phase::Combining {
        return Ok(false);
    }
    let answer = [evidence.output.trim(), text.trim()].into_iter().find(|it| !it.is_empty());
    match answer {
        Some(answer) if update.workflow.outcome() != Outcome::GaveUp => {
            lifecycle::finish_with_answer(context, update, answer.into())?;
        }
        Some(_) | None => {
            lifecycle::finish_with_list(context, update, &wording::plans::no_answer())?;
        }
    }
    Ok(true)
}

/// Gives the parent's agent its last turn, if the budget allows it.
pub(super) fn combine(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    update.workflow.set_phase(Phase::Combining);
    for subtask in
        lookup::subtasks(context.state, &update.workflow)?.into_iter().filter_map(|it| it.workflow)
    {
        consent::record_subtask_authors(context, &mut update.workflow, &subtask);
    }
    match model::over_limit(&update.workflow) {
        Some(why) => lifecycle::finish_with_list(context, update, &why),
        None => update.enqueue(context),
    }
}
