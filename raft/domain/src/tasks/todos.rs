//! To-dos: tasks that were not started. State version 17.
//!
//! A to-do keeps its settings, sources and history in a draft, which is a [`Work`] that the
//! scheduler does not see. Edits, comments and dependencies therefore use the same code for every
//! task. Starting the to-do makes the draft its work.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::card::{self, Card};
use super::{Stage, StepKind, Task, Work, commands, edits, plans, profile_choice};
use crate::command::board::Edit;
use crate::command::tasks::TaskChange;
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::rejection::{EntityKind, Rejection};
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::{Rule, TaskId, chat, consent, conversations, people, tables, tasks, tokens};

impl Task {
    /// Returns the stage by which dependent tasks wait. A failed to-do counts as cancelled.
    pub(super) fn stage_as_dependency(&self) -> Stage {
        if self.stage() == Stage::Failed { Stage::Cancelled } else { self.stage() }
    }
}

impl Card {
    /// Like [`Card::load`], but from state version 17 on also loads a to-do with its draft.
    pub(super) fn load_any(context: &Context<'_>, id: TaskId) -> Result<Self, CommandError> {
        if !context.has(Rule::ToDosHaveSettings) {
            return Self::load(context, id);
        }
        let task = tasks::task(context.state, id)?;
        let task = task.ok_or_else(|| Rejection::not_found(EntityKind::Task, id))?;
        let work = Work { stage: task.stage(), ..settings(context, &task)? };
        let by = context.caller.map_or(chat::CLUSTER, |caller| &caller.id).into();
        Ok(Self { task, work, by })
    }

    /// Returns whether the stored task was not started.
    pub(super) fn is_to_do(&self) -> bool {
        self.task.work.is_none()
    }

    /// Like [`Card::save`], but a to-do stays a to-do.
    pub(super) fn save_any(self, context: &mut Context<'_>) -> Result<Reply, CommandError> {
        if !self.is_to_do() {
            return self.save(context);
        }
        let (stage, epoch) = (self.task.stage(), self.work.epoch);
        let draft = Some(Box::new(Work { stage: Stage::default(), ..self.work }));
        let mut after = Task { draft, ..self.task.clone() };
        // Once a to-do is claimed, the author of its last change counts as its owner.
        match context.caller.filter(|_| stage == Stage::Ready) {
            Some(caller) => commands::set_author(&mut after, caller, context.now),
            None => after.updated_at = tasks::next_updated_at(&self.task, context.now),
        }
        card::reindex(context.state, &self.task, &after)?;
        tasks::save(context, Some(&self.task), &after)?;
        Ok(Reply::Moved { stage, epoch })
    }

    /// Starts a new task or a to-do, and writes it. Without criteria, its title is the criterion.
    pub(super) fn launch(mut self, context: &mut Context<'_>) -> Result<Reply, CommandError> {
        if self.work.criteria.is_empty() {
            let missing = || Rejection::invalid("title", "is missing; give the task one first");
            self.work.criteria.push(self.task.title.clone().ok_or_else(missing)?);
        }
        if context.has(Rule::ToDosHaveSettings)
            && let Some(placement) = self.work.placement.as_mut().filter(|it| it.profile.is_some())
        {
            // The profile may have changed since the settings were stored.
            placement.agent = None;
            profile_choice::resolve(context.state, placement)?;
        }
        super::breakdown::check_settings(context.state, &mut self.work)?;
        self.work.stage = Stage::Unconfirmed;
        if !self.work.is_risky {
            self.enqueue_and_begin(context)?;
        }
        self.save(context)
    }
}

/// Returns the draft of a to-do that was created without settings.
fn empty_draft(task: &Task) -> Work {
    Work {
        is_confirmed: people::is_person(&task.created_by),
        // A token can edit its to-do, so a person confirms the text once it is final.
        is_risky: tokens::token_of(&task.created_by).is_some(),
        lease_ticks: team::LEASE_TICKS,
        ..Work::default()
    }
}

/// Returns a task's settings. An old to-do has none, and names only its first and last author.
fn settings(context: &Context<'_>, task: &Task) -> Result<Work, Fault> {
    if let Some(work) = task.settings() {
        return Ok(work.clone());
    }
    let mut draft = empty_draft(task);
    for by in [&task.created_by, &task.updated_by].into_iter().filter(|by| *by != chat::CLUSTER) {
        consent::record_author(context, &mut draft, by)?;
    }
    Ok(draft)
}

/// Records the source of a to-do that has just been created without settings.
pub(super) fn add_draft(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    if !context.has(Rule::ToDosHaveSettings) {
        return Ok(());
    }
    let mut draft = empty_draft(task);
    consent::record_creation(context, &mut draft)?;
    let task = Task { draft: Some(Box::new(draft)), ..task.clone() };
    tables::TASKS.put(context.state, task.id, &task)
}

/// Records the source of a to-do's new title, text or metadata, which anyone may change.
pub(super) fn record_update(
    context: &Context<'_>,
    task: &mut Task,
    change: &TaskChange,
) -> Result<(), Fault> {
    if !context.has(Rule::ToDosHaveSettings) || task.work.is_some() {
        return Ok(());
    }
    let mut draft = settings(context, task)?;
    if change.title.is_some() || change.text.is_some() || change.metadata.is_some() {
        consent::record_instructions(context, &mut draft)?;
    }
    task.draft = Some(Box::new(draft));
    Ok(())
}

/// Returns whether a task is a to-do on which others depend.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_awaited_to_do(state: &dyn Read, id: TaskId) -> Result<bool, Fault> {
    let is_to_do = tasks::task(state, id)?.is_some_and(|task| task.work.is_none());
    Ok(is_to_do && !super::dependents(state, id)?.is_empty())
}

/// Requeues the tasks that wait for a to-do, if it was finished or reopened.
pub(super) fn update_dependents(
    context: &mut Context<'_>,
    before: &Task,
    after: &Task,
) -> Result<(), CommandError> {
    let ending = |task: &Task| task.status.is_finished().then_some(task.status);
    if !context.has(Rule::ToDosHaveSettings)
        || after.work.is_some()
        || ending(before) == ending(after)
    {
        return Ok(());
    }
    Card::enqueue_dependents(context, after.id)
}

/// Applies an edit to a to-do, and starts it.
pub(super) fn start(
    context: &mut Context<'_>,
    task: TaskId,
    owner: Option<&str>,
    edit: &Edit,
) -> Result<Reply, CommandError> {
    let mut card = Card::load_any(context, task)?;
    card.check_can_manage()?;
    if card.task.schedule.is_some() {
        return super::schedules::run_now(context, &card.task, owner, edit);
    }
    check_startable(&card)?;
    if *edit != (Edit { reason: edit.reason.clone(), ..Edit::default() }) {
        edits::edit(context, task, None, edit)?;
        card = Card::load_any(context, task)?;
    }
    if let Some(name) = owner {
        card.work.owner = Some(people::resolve(context.state, EntityKind::Owner, name)?);
    }
    plans::check_owner(&card.work, card.work.owner.as_deref())?;
    conversations::mark_active(context)?;
    // Anyone can rewrite a to-do, so only the start confirms it, and not its creation.
    card.work.is_confirmed = card.is_by_person();
    if card.is_by_person()
        && !people::is_person(&card.task.created_by)
        && card.work.owner.as_ref() != Some(&card.by)
    {
        // The agent that wrote the to-do may have exited by the time of the review.
        card.work.approver.get_or_insert_with(|| card.by.clone());
    }
    (card.task.progress, card.task.result_uri, card.task.error_message) = (0, None, None);
    consent::record_instructions(context, &mut card.work)?;
    card.launch(context)
}

fn check_startable(card: &Card) -> Result<(), Rejection> {
    let why = if !card.is_to_do() {
        "it was started already"
    } else if card.task.status.is_finished() {
        "reopen it first"
    } else if card.work.stage == Stage::InProgress {
        "it was claimed, so release it first"
    } else {
        return Ok(());
    };
    Err(card.conflict(why))
}

/// Copies the comments of a to-do to a task that is made from it.
pub(super) fn copy_comments(
    context: &mut Context<'_>,
    from: TaskId,
    to: &mut Card,
) -> Result<(), Fault> {
    let steps = tasks::steps(context.state, from).collect::<Result<Vec<_>, _>>()?;
    let mut comments = steps.iter().rev().filter(|step| step.kind == StepKind::Commented);
    comments.try_for_each(|step| to.push_step(context.state, step))
}
