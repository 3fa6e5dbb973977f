//! The parent task of a plan: its proposal, the confirmation, and its combined answer. State
//! version 17.
//!
//! ```text
//! phase:  planning ⇄ proposed → running              → combining
//! stage:  any        review     waiting or escalated   ready, in progress, done
//! ```
//!
//! The parent's agent only reads, so the parent never lands anything. `subtasks` keeps a running
//! parent and its subtasks in step.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::card::Card;
use super::plan_checks::{check_plan, dependency_order, repository_names};
use super::{
    Action, Code, NewTask, Outcome, Stage, Step, StepDetail, StepKind, Work, last_submission,
    leases, plans, review, subtasks,
};
use crate::command::board::{Evidence, Placement, Subtask};
use crate::command::landing::ChangePlan;
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::tables::PROPOSED_PLANS;
use crate::{Epoch, Rule, TaskId, consent, conversations, people, senders, texts, wording};

/// The phase of a plan. A finished parent keeps its last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Phase {
    /// The parent's agent has yet to propose subtasks.
    #[default]
    #[n(0)]
    Planning,
    /// The proposal waits for a person.
    #[n(1)]
    Proposed,
    /// The parent waits for its subtasks.
    #[n(2)]
    Running,
    /// The parent's agent combines their answers.
    #[n(3)]
    Combining,
}

/// The state of a parent task. Its counters include subtasks that retention has deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Breakdown {
    /// The phase.
    #[n(0)]
    pub phase: Phase,
    /// The number of proposals so far.
    #[n(1)]
    pub revision: u32,
    /// The confirmed subtasks, in the order of the plan.
    #[n(2)]
    pub subtasks: Vec<TaskId>,
    /// The tokens that the subtasks have used, if any were reported.
    #[n(3)]
    pub tokens: Option<u64>,
    /// The number of subtasks that were proposed last, or confirmed.
    #[n(4)]
    pub total: u32,
    /// The number of subtasks that are done.
    #[n(5)]
    pub done: u32,
    /// The number of subtasks that are cancelled.
    #[n(6)]
    pub cancelled: u32,
    /// True from the parent's cancellation until all its subtasks are finished.
    #[n(7)]
    pub is_cancelling: bool,
    /// The number of the confirmation's step in the parent's history.
    #[n(8)]
    pub confirmed_step: Option<u64>,
    /// The parent's dependencies at the confirmation, on which its subtasks build. State version
    /// 18.
    #[n(9)]
    pub needs: Option<Vec<TaskId>>,
}

impl Work {
    /// Returns the phase of the task's plan; `None` if the task is no parent.
    #[must_use]
    pub fn phase(&self) -> Option<Phase> {
        self.breakdown.as_ref().map(|plan| plan.phase)
    }

    /// Returns the tokens that the task and its subtasks have used, if any were reported.
    #[must_use]
    pub fn total_tokens(&self) -> Option<u64> {
        let of_subtasks = self.breakdown.as_ref().and_then(|plan| plan.tokens);
        self.tokens().into_iter().chain(of_subtasks).reduce(u64::saturating_add)
    }

    /// Returns whether the task has a plan that waits for a person.
    #[must_use]
    pub fn has_proposal(&self) -> bool {
        self.stage == Stage::Review && self.phase() == Some(Phase::Proposed)
    }

    pub(super) fn subtask_ids(&self) -> &[TaskId] {
        self.breakdown.as_ref().map(|plan| plan.subtasks.as_slice()).unwrap_or_default()
    }

    pub(super) fn set_phase(&mut self, phase: Phase) {
        if let Some(plan) = &mut self.breakdown {
            plan.phase = phase;
        }
    }

    /// Returns why a parent cannot take an action that its stage allows.
    pub(super) fn plan_refusal(&self, action: Action) -> Option<&'static str> {
        let has_subtasks = !self.breakdown.as_ref()?.subtasks.is_empty();
        if action == Action::Claim {
            Some("only a worker's agent can plan it")
        } else if has_subtasks && matches!(action, Action::Depend | Action::Reopen) {
            Some("its plan is confirmed, so do this to one of its subtasks instead")
        } else {
            None
        }
    }
}

/// Returns the subtasks that were proposed last; none once the plan is confirmed.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn proposal(state: &dyn Read, task: TaskId) -> Result<Vec<Subtask>, Fault> {
    Ok(PROPOSED_PLANS.get(state, task)?.unwrap_or_default())
}

/// Checks the settings of a parent that has not begun. Its repository defaults to the only one.
pub(super) fn check_settings(state: &dyn Read, work: &mut Work) -> Result<(), CommandError> {
    if work.breakdown.is_none() || work.epoch > Epoch(0) {
        return Ok(());
    }
    check_owner(work, work.owner.as_deref())?;
    if work.is_stacked() {
        let rule = "cannot be used with a plan, whose subtasks are always stacked; leave it out";
        return Err(Rejection::invalid("stack", rule).into());
    }
    let known = repository_names(state)?;
    if let ([only], true) = (known.as_slice(), work.project.is_empty()) {
        work.project.clone_from(only);
    }
    if known.contains(&work.project) {
        return Ok(());
    }
    let fix = if known.is_empty() {
        "run `nexus repo add` in its clone".into()
    } else {
        format!("use one of: {}", known.join(", "))
    };
    Err(Rejection::invalid("project", format!("a plan needs an added repository; {fix}")).into())
}

/// Refuses a chosen owner for a parent, because only a worker can keep an agent read-only.
pub(super) fn check_owner(work: &Work, owner: Option<&str>) -> Result<(), Rejection> {
    if work.breakdown.is_some() && owner.is_some() {
        return Err(Rejection::invalid("owner", "only a worker's agent can plan; leave it out"));
    }
    Ok(())
}

/// Checks that a task's goal may change. The prompts of subtasks quote their parent's goal, and
/// their sources would not include its editor.
pub(super) fn check_goal_is_editable(card: &Card) -> Result<(), Rejection> {
    if card.work.subtask_ids().is_empty() {
        return Ok(());
    }
    Err(card.conflict("its plan is confirmed, so edit its subtasks instead"))
}

/// Stores the proposal of a parent's agent, and asks a person to confirm it.
pub(super) fn propose(
    context: &mut Context<'_>,
    card: &mut Card,
    text: &str,
    given: &[Subtask],
) -> Result<(), CommandError> {
    let Some(plan) = card.work.breakdown.as_mut().filter(|it| it.phase == Phase::Planning) else {
        return Err(Rejection::invalid("subtasks", "the task is not being planned").into());
    };
    let checked = check_plan(context.state, &card.work.project, given)??;
    (plan.phase, plan.revision) = (Phase::Proposed, plan.revision.saturating_add(1));
    plan.total = count(&checked);
    PROPOSED_PLANS.put(context.state, card.task.id, &checked)?;
    consent::record_instructions(context, &mut card.work)?;
    if let Some(owner) = &card.work.owner {
        card.by.clone_from(owner);
    }
    add_submission(context, card, StepDetail::Plan, texts::truncate(text, team::OUTPUT_CHARS_MAX))?;
    card.enter(Stage::Review, context.now.tick);
    let asked = card.work.approver.as_ref().unwrap_or(&card.task.created_by);
    // Without a reviewer, the plan appears in every person's Inbox.
    if people::is_person(asked)
        && senders::can_review(context.state, &card.task, &card.work, asked)?
    {
        card.work.reviewer = Some(asked.clone());
    }
    Ok(())
}

fn count(plan: &[Subtask]) -> u32 {
    u32::try_from(plan.len()).unwrap_or(u32::MAX)
}

/// Records a proposal's message or the combined answer, in place of any earlier question.
fn add_submission(
    context: &mut Context<'_>,
    card: &mut Card,
    detail: StepDetail,
    output: String,
) -> Result<(), Fault> {
    if let Some(code) = &mut card.work.code {
        (code.result, code.remarks, code.interruption) = (None, None, None);
    }
    (card.work.refusals, card.work.submissions) = (0, card.work.submissions.saturating_add(1));
    let text = texts::truncate(&output, team::NOTE_CHARS_MAX);
    let evidence = Some(Evidence { output, ..Evidence::default() });
    let detail = (context.has(Rule::StepsHaveDetails)).then_some(detail);
    let step = Step { evidence, detail, ..card.step(context, StepKind::Submitted, &text)? };
    card.push_step(context.state, &step)
}

/// Confirms a plan, as it was proposed or with a person's edits.
pub(super) fn confirm_plan(
    context: &mut Context<'_>,
    task: TaskId,
    revision: u32,
    edited: Option<&[Subtask]>,
    note: Option<&str>,
) -> Result<Reply, CommandError> {
    let note = note.unwrap_or_default();
    texts::check_length("text", note, team::NOTE_CHARS_MAX)?;
    let mut card = Card::load(context, task)?;
    let Some(plan) = card.work.breakdown.as_ref().filter(|_| card.work.has_proposal()) else {
        return Err(card.conflict("it has no proposed plan to confirm").into());
    };
    if plan.revision != revision {
        let now = plan.revision;
        let why = format!("its plan has changed (revision {now}, not {revision}): read it again");
        return Err(card.conflict(&why).into());
    }
    conversations::mark_active(context)?;
    confirm(context, &mut card, note.trim_matches(texts::is_blank), edited)?;
    card.save(context)
}

/// Creates the subtasks of a proposed plan, and makes the parent wait for them.
pub(super) fn confirm(
    context: &mut Context<'_>,
    card: &mut Card,
    text: &str,
    edited: Option<&[Subtask]>,
) -> Result<(), CommandError> {
    people::check_person(context)?;
    let proposed = proposal(context.state, card.task.id)?;
    let plan = check_plan(context.state, &card.work.project, edited.unwrap_or(&proposed))??;
    consent::record_instructions(context, &mut card.work)?;
    let ids = create_subtasks(context, card, &plan)?;
    PROPOSED_PLANS.delete(context.state, card.task.id)?;
    let breakdown = card.work.breakdown.get_or_insert_default();
    (breakdown.phase, breakdown.subtasks, breakdown.total) = (Phase::Running, ids, count(&plan));
    // From now on, only its subtasks decide when the parent continues.
    let needs = core::mem::take(&mut card.work.needs);
    breakdown.needs =
        (context.has(Rule::SubtasksBuildOnParent) && !needs.is_empty()).then_some(needs);
    card.work.former.clear();
    card.enter(Stage::Waiting, context.now.tick);
    card.add_detailed_step(context, (StepKind::Confirmed, Some(StepDetail::Plan)), text)?;
    card.work.breakdown.get_or_insert_default().confirmed_step = Some(card.work.steps);
    Ok(())
}

/// Numbers the subtasks in the order of the plan, and queues each after its dependencies.
fn create_subtasks(
    context: &mut Context<'_>,
    parent: &Card,
    plan: &[Subtask],
) -> Result<Vec<TaskId>, CommandError> {
    let (mut cards, mut ids) = (BTreeMap::new(), BTreeMap::new());
    for (position, subtask) in (1_u32..).zip(plan) {
        let wanted = NewTask {
            source_meeting: None,
            metadata: None,
            ttl: None,
            title: Some(&subtask.title),
            text: Some(subtask.text.as_str()).filter(|text| !text.is_empty()),
        };
        let card = plans::derive(context, &parent.by, &wanted, settings(parent, subtask))?;
        ids.insert(position, card.task.id);
        cards.insert(position, (card, &subtask.after));
    }
    for position in dependency_order(plan)? {
        let Some((mut card, after)) = cards.remove(&position) else { continue };
        card.work.needs = after.iter().filter_map(|needed| ids.get(needed).copied()).collect();
        consent::record_creation(context, &mut card.work)?;
        card.launch(context)?;
    }
    Ok(ids.into_values().collect())
}

/// Returns the settings of a subtask.
fn settings(parent: &Card, subtask: &Subtask) -> Work {
    let (work, is_same_repo) = (&parent.work, subtask.project.is_empty());
    let placement = work.placement.clone().map(|given| Placement { machine: None, ..given });
    let branch = work.branch().filter(|_| is_same_repo).map(String::from);
    // A subtask's author is a person, whose choice of an agent as approver lets it land changes.
    let is_chosen =
        |id: &String| people::is_person(id) || people::is_person(&parent.task.created_by);
    Work {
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
pub(super) fn take_answer(
    context: &mut Context<'_>,
    card: &mut Card,
    text: &str,
    evidence: &Evidence,
) -> Result<bool, CommandError> {
    let Some(phase) = card.work.phase() else { return Ok(false) };
    if card.work.code.as_ref().is_some_and(Code::has_changes) {
        return Err(Rejection::invalid("result", "a planning agent cannot change files").into());
    }
    if phase != Phase::Combining {
        return Ok(false);
    }
    let answer = [evidence.output.trim(), text.trim()].into_iter().find(|it| !it.is_empty());
    match answer.filter(|_| card.work.outcome() != Outcome::GaveUp) {
        Some(answer) => finish(context, card, answer.into())?,
        None => finish_with_list(context, card, &wording::plans::no_answer())?,
    }
    Ok(true)
}

/// Gives the parent's agent its last turn, if the budget allows it.
pub(super) fn combine(context: &mut Context<'_>, card: &mut Card) -> Result<(), Fault> {
    card.work.set_phase(Phase::Combining);
    for subtask in subtasks(context.state, &card.work)?.into_iter().filter_map(|it| it.work) {
        consent::record_subtask_authors(context, &mut card.work, &subtask);
    }
    match leases::over_limit(&card.work) {
        Some(why) => finish_with_list(context, card, &why),
        None => card.enqueue(context),
    }
}

/// Finishes a parent whose agent cannot combine the answers of its subtasks, with a list of them.
pub(super) fn finish_with_list(
    context: &mut Context<'_>,
    card: &mut Card,
    why: &str,
) -> Result<(), Fault> {
    let list = list_answers(context.state, &card.work)?;
    card.add_step(context, StepKind::Interrupted, &wording::plans::not_combined(why), None)?;
    finish(context, card, list)
}

/// Lists the subtasks of a parent, each with its answer.
pub(super) fn list_answers(state: &dyn Read, parent: &Work) -> Result<String, Fault> {
    let all = subtasks(state, parent)?;
    let chars_max = team::OUTPUT_CHARS_MAX.checked_div(all.len()).unwrap_or_default();
    let mut lines = Vec::new();
    for task in all {
        let is_done = task.stage() == Stage::Done;
        let step = last_submission(state, task.id)?.filter(|_| is_done);
        let answer = step.map(|step| {
            step.evidence.map(|it| it.output).filter(|it| !it.is_empty()).unwrap_or(step.text)
        });
        let answer = texts::truncate(answer.unwrap_or_default().trim(), chars_max);
        let (mark, title) = (if is_done { '✓' } else { '✗' }, task.title.unwrap_or_default());
        let colon = if answer.is_empty() { "" } else { ": " };
        let answer = answer.replace('\n', "\n  ");
        lines.push(format!("- {mark} #{} {title}{colon}{answer}", task.id));
    }
    Ok(lines.join("\n"))
}

fn finish(context: &mut Context<'_>, card: &mut Card, answer: String) -> Result<(), Fault> {
    add_submission(context, card, StepDetail::CombinedAnswer, answer)?;
    let (done, total) = card.work.breakdown.as_ref().map_or((0, 0), |it| (it.done, it.total));
    review::finish(context, card, wording::plans::finished(done, total))
}
