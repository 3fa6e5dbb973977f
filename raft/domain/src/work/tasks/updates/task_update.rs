//! A task that a command is changing: loading it, checking the caller, and adding to its history.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{Epoch, TaskId};

use crate::conversation::assignments::HISTORIES;
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::{chat, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::command::board::Evidence;
use crate::protocol::command::repos::Check;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::work::tasks::model::{Action, CodeChange, Step, StepDetail, StepKind, Task, Workflow};
use crate::work::tasks::queries::{lookup, occurrences};
use crate::work::tasks::tables;
use crate::work::tasks::updates::drafts;

/// A task with criteria.
pub(crate) struct TaskUpdate {
    /// The task as it is stored.
    pub(crate) task: Task,
    /// The task's new criteria, assignment and review.
    pub(crate) workflow: Workflow,
    /// The id of the caller.
    pub(crate) by: String,
}

impl TaskUpdate {
    /// Loads a task, or returns the refusal if it has no criteria.
    pub(crate) fn load(context: &Context<'_>, id: TaskId) -> Result<Self, CommandError> {
        let task = lookup::task(context.state, id)?;
        let task = task.ok_or_else(|| Rejection::not_found(EntityKind::Task, id))?;
        let what = || {
            format!(
                "task {id}: has no acceptance criteria, which this action needs; use update_task"
            )
        };
        let work = task.workflow.clone().ok_or_else(|| Rejection::conflict(what()))?;
        let by = context.caller.map_or(chat::CLUSTER, |caller| &caller.id).into();
        Ok(Self { task, workflow: work, by })
    }

    /// Returns whether the caller is a person.
    pub(crate) fn is_by_person(&self) -> bool {
        people::is_person(&self.by)
    }

    /// Returns the refusal of an action that is not possible in the task's current state.
    pub(crate) fn conflict(&self, why: &str) -> Rejection {
        Rejection::conflict(format!("task {}: {}; {why}", self.task.id, self.workflow.words()))
    }

    /// Checks that the task's stage allows an action.
    pub(crate) fn check_stage(&self, action: Action, why: &str) -> Result<(), Rejection> {
        let is_allowed = action.stages(true).contains(&self.workflow.stage);
        let refusal = if is_allowed { self.workflow.plan_refusal(action) } else { Some(why) };
        refusal.map_or(Ok(()), |why| Err(self.conflict(why)))
    }

    /// Checks that the caller is a person, the task's author or its approver.
    pub(crate) fn check_can_manage(&self) -> Result<(), Rejection> {
        let is_named =
            self.by == self.task.created_by || self.workflow.approver.as_ref() == Some(&self.by);
        if self.is_by_person() || is_named {
            return Ok(());
        }
        Err(Rejection::forbidden(
            "caller: only a person, the task's author or its approver may do this",
        ))
    }

    /// Returns the task of the same schedule whose turn has to end before this one may begin.
    pub(crate) fn overlapping_task(&self, state: &dyn Read) -> Result<Option<TaskId>, Fault> {
        occurrences::overlapping_task(state, &self.task, &self.workflow)
    }

    /// Adds a step to the task's history.
    pub(crate) fn add_step(
        &mut self,
        context: &mut Context<'_>,
        kind: StepKind,
        text: &str,
        evidence: Option<&Evidence>,
    ) -> Result<(), Fault> {
        let step = Step { evidence: evidence.cloned(), ..self.step(context, kind, text)? };
        self.push_step(context.state, &step)
    }

    /// Adds the step of an edit. The replaced instructions are its evidence, which only a full
    /// history shows, so that no agent takes them for the current ones.
    pub(crate) fn add_edit(
        &mut self,
        context: &mut Context<'_>,
        summary: &str,
        mut replaced: Vec<String>,
    ) -> Result<(), Fault> {
        replaced.retain(|text| !text.is_empty());
        let evidence = (!replaced.is_empty())
            .then(|| Evidence { output: replaced.join("\n\n"), ..Evidence::default() });
        self.add_step(context, StepKind::Edited, summary, evidence.as_ref())
    }

    /// Adds the stored result and error message to the history, if they differ from the new ones.
    pub(crate) fn keep_replaced_outcome(
        &mut self,
        context: &mut Context<'_>,
        result: Option<&str>,
        error: Option<&str>,
    ) -> Result<(), Fault> {
        for (label, old, new) in [
            (Step::EARLIER_RESULT, self.task.result_uri.clone(), result),
            (Step::EARLIER_REASON, self.task.error_message.clone(), error),
        ] {
            if let Some(old) = old
                && !old.is_empty()
                && new != Some(old.as_str())
            {
                self.add_step(context, StepKind::Edited, &format!("{label}{old}"), None)?;
            }
        }
        Ok(())
    }

    /// Adds a step whose kind has several meanings.
    pub(crate) fn add_detailed_step(
        &mut self,
        context: &mut Context<'_>,
        kind: StepKind,
        detail: Option<StepDetail>,
        text: &str,
    ) -> Result<(), Fault> {
        let step = Step { detail, ..self.step(context, kind, text)? };
        self.push_step(context.state, &step)
    }

    /// Adds a step for which nexus may have run a check.
    pub(crate) fn add_check_step(
        &mut self,
        context: &mut Context<'_>,
        kind: StepKind,
        text: &str,
        check: Option<&Check>,
    ) -> Result<(), Fault> {
        let step = Step { check: check.cloned(), ..self.step(context, kind, text)? };
        self.push_step(context.state, &step)
    }

    /// Returns a step of the caller that has only a text.
    pub(crate) fn step(
        &self,
        context: &Context<'_>,
        kind: StepKind,
        text: &str,
    ) -> Result<Step, Fault> {
        let by = self.by.clone();
        let text = text.into();
        Ok(Step {
            at: context.now.at,
            by,
            kind,
            text,
            evidence: None,
            file: None,
            line: None,
            check: None,
            commits: None,
            machine: self.machine(context)?,
            detail: None,
        })
    }

    /// Returns the name of the caller's machine; `None` if nexus acts.
    pub(crate) fn machine(&self, context: &Context<'_>) -> Result<Option<String>, Fault> {
        let is_recorded = context.caller.is_some_and(|caller| caller.id == self.by);
        is_recorded.then(|| crate::cluster::display_name(context.state, context.node)).transpose()
    }

    /// Appends a step to the history.
    pub(crate) fn push_step(&mut self, state: &mut dyn Store, step: &Step) -> Result<(), Fault> {
        self.workflow.steps = self.workflow.steps.saturating_add(1);
        tables::STEPS.put(state, (self.task.id, self.workflow.steps), step)
    }

    /// Records a success or failure in the owner's history.
    pub(crate) fn record_outcome(&self, state: &mut dyn Store, is_done: bool) -> Result<(), Fault> {
        let Some(owner) = &self.workflow.owner else { return Ok(()) };
        if self.workflow.epoch == Epoch(0) || !CALLERS.has(state, owner)? {
            return Ok(());
        }
        let mut history = HISTORIES.get(state, owner)?.unwrap_or_default();
        let count = if is_done { &mut history.done } else { &mut history.failed };
        *count = count.saturating_add(1);
        HISTORIES.put(state, owner, &history)
    }

    /// Like [`TaskUpdate::load`], but also loads a to-do with its draft.
    pub(crate) fn load_any(context: &Context<'_>, id: TaskId) -> Result<Self, CommandError> {
        let task = lookup::task(context.state, id)?;
        let task = task.ok_or_else(|| Rejection::not_found(EntityKind::Task, id))?;
        let work = Workflow { stage: task.stage(), ..drafts::settings(&task) };
        let by = context.caller.map_or(chat::CLUSTER, |caller| &caller.id).into();
        Ok(Self { task, workflow: work, by })
    }

    /// Returns whether the stored task was not started.
    pub(crate) fn is_to_do(&self) -> bool {
        self.task.workflow.is_none()
    }
}

/// Returns a task's commits, or the refusal if it has no repository.
pub(crate) fn code_of(update: &mut TaskUpdate) -> Result<&mut CodeChange, Rejection> {
    let id = update.task.id;
    update.workflow.code.as_mut().ok_or_else(|| {
        Rejection::conflict(format!("task {id}: belongs to no repository, so it has no commits"))
    })
}

/// Checks that an assignment is the latest.
pub(crate) fn check_epoch(update: &TaskUpdate, epoch: Epoch) -> Result<(), Rejection> {
    if epoch == update.workflow.epoch {
        return Ok(());
    }
    let now = update.workflow.epoch;
    Err(update.conflict(&format!(
        "the assignment has changed (its epoch is {now}, not {epoch}): read the task again"
    )))
}

/// Checks that a task is as its caller has read it. The command itself refuses a missing task.
pub(crate) fn check_revision(state: &dyn Read, id: TaskId, read: u64) -> Result<(), CommandError> {
    let Some(task) = lookup::task(state, id)? else { return Ok(()) };
    let now = task.revision();
    if now == read {
        return Ok(());
    }
    Err(Rejection::conflict(format!(
        "task {id} has a newer submission or edit than you have read (revision {now}, not \
         {read}): read its result and history again"
    ))
    .into())
}

/// Checks that a task's goal may change. The prompts of subtasks quote their parent's goal, and
/// their sources would not include its editor.
pub(crate) fn check_goal_is_editable(update: &TaskUpdate) -> Result<(), Rejection> {
    if update.workflow.subtask_ids().is_empty() {
        return Ok(());
    }
    Err(update.conflict("its plan is confirmed, so edit its subtasks instead"))
}
