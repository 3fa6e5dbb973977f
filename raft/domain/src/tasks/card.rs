//! A task that a command is changing. Saving it updates its indexes, its timer, its promise, its
//! merge queue and its dependent tasks, whatever the change was.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::change::Group;
use super::workers::is_machine_over_budget;
use super::{
    Action, Phase, Stage, Step, StepDetail, StepKind, Work, breakdown, code, dependents, holds,
    notifications, promises, queue, routing, scheduler, stacks, subtasks,
};
use crate::command::board::Evidence;
use crate::command::repos::Check;
use crate::context::{CommandError, Context};
use crate::conversations::caller_row;
use crate::event::Event;
use crate::limits::{PROGRESS_MAX, team};
use crate::rejection::{EntityKind, Rejection};
use crate::reply::Reply;
use crate::store::{Direction, Fault, Read, Store};
use crate::tasks::{self, Task};
use crate::{Epoch, Problem, Rule, TaskId, chat, consent, people, repos, tables, tally};

/// A task with criteria.
pub(super) struct Card {
    /// The task as it is stored.
    pub(super) task: Task,
    /// The task's new criteria, assignment and review.
    pub(super) work: Work,
    /// The id of the caller.
    pub(super) by: String,
}

impl Card {
    /// Loads a task, or returns the refusal if it has no criteria.
    pub(super) fn load(context: &Context<'_>, id: TaskId) -> Result<Self, CommandError> {
        let task = tasks::task(context.state, id)?;
        let task = task.ok_or_else(|| Rejection::not_found(EntityKind::Task, id))?;
        let what = || {
            format!(
                "task {id}: has no acceptance criteria, which this action needs; use update_task"
            )
        };
        let work = task.work.clone().ok_or_else(|| Rejection::conflict(what()))?;
        let by = context.caller.map_or(chat::CLUSTER, |caller| &caller.id).into();
        Ok(Self { task, work, by })
    }

    /// Returns whether the caller is a person.
    pub(super) fn is_by_person(&self) -> bool {
        people::is_person(&self.by)
    }

    /// Returns the refusal of an action that is not possible in the task's current state.
    pub(super) fn conflict(&self, why: &str) -> Rejection {
        Rejection::conflict(format!("task {}: {}; {why}", self.task.id, self.work.words()))
    }

    /// Checks that the task's stage allows an action.
    pub(super) fn check_stage(&self, action: Action, why: &str) -> Result<(), Rejection> {
        let is_allowed = action.stages(true).contains(&self.work.stage);
        let refusal = if is_allowed { self.work.plan_refusal(action) } else { Some(why) };
        refusal.map_or(Ok(()), |why| Err(self.conflict(why)))
    }

    /// Checks that the caller is a person, the task's author or its approver.
    pub(super) fn check_can_manage(&self) -> Result<(), Rejection> {
        let is_named =
            self.by == self.task.created_by || self.work.approver.as_ref() == Some(&self.by);
        if self.is_by_person() || is_named {
            return Ok(());
        }
        Err(Rejection::forbidden(
            "caller: only a person, the task's author or its approver may do this",
        ))
    }

    /// Returns the task of the same schedule whose turn has to end before this one may begin.
    pub(super) fn overlapping_task(&self, state: &dyn Read) -> Result<Option<TaskId>, Fault> {
        tasks::overlapping_task(state, &self.task, &self.work)
    }

    /// Adds a step to the task's history.
    pub(super) fn add_step(
        &mut self,
        context: &mut Context<'_>,
        kind: StepKind,
        text: &str,
        evidence: Option<&Evidence>,
    ) -> Result<(), Fault> {
        let step = Step { evidence: evidence.cloned(), ..self.step(context, kind, text)? };
        self.push_step(context.state, &step)
    }

    /// Adds a step whose kind has several meanings.
    pub(super) fn add_detailed_step(
        &mut self,
        context: &mut Context<'_>,
        (kind, detail): (StepKind, Option<StepDetail>),
        text: &str,
    ) -> Result<(), Fault> {
        let detail = detail.filter(|_| context.has(Rule::StepsHaveDetails));
        let step = Step { detail, ..self.step(context, kind, text)? };
        self.push_step(context.state, &step)
    }

    /// Adds a step for which nexus may have run a check.
    pub(super) fn add_check_step(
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
    pub(super) fn step(
        &self,
        context: &Context<'_>,
        kind: StepKind,
        text: &str,
    ) -> Result<Step, Fault> {
        let (by, text) = (self.by.clone(), text.into());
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

    /// Returns the name of the caller's machine; `None` if nexus acts, or before state version 16.
    pub(super) fn machine(&self, context: &Context<'_>) -> Result<Option<String>, Fault> {
        let is_recorded = context.has(Rule::ActionsAreAudited)
            && context.caller.is_some_and(|caller| caller.id == self.by);
        is_recorded.then(|| crate::cluster::display_name(context.state, context.node)).transpose()
    }

    /// Appends a step to the history, and deletes the oldest one if there are too many.
    pub(super) fn push_step(&mut self, state: &mut dyn Store, step: &Step) -> Result<(), Fault> {
        self.work.steps = self.work.steps.saturating_add(1);
        if let Some(oldest) = self.work.steps.checked_sub(team::STEPS_MAX) {
            tables::STEPS.delete_if_present(state, (self.task.id, oldest))?;
        }
        tables::STEPS.put(state, (self.task.id, self.work.steps), step)
    }

    /// Moves the task to a stage, and clears the state of the previous one.
    pub(super) fn enter(&mut self, stage: Stage, tick: u64) {
        let work = &mut self.work;
        if work.stage == Stage::InProgress {
            let took = tick.saturating_sub(work.began_tick);
            work.worked_ticks = work.worked_ticks.saturating_add(took);
        }
        (work.stage, work.until_tick, work.is_deadline_extended) = (stage, None, false);
        (work.reviewer, work.attention_reason, work.reason) = (None, None, None);
        work.first_reviewer = None;
        if let Some(code) = &mut work.code {
            (code.merger, code.approval, code.blocked) = (None, None, None);
            (code.is_handed_over, code.is_follow_up) = (false, None);
            code.is_check_pending.take_if(|_| stage != Stage::Review);
            code.hold = None;
            code.is_recheck.take_if(|_| !matches!(stage, Stage::Ready | Stage::InProgress));
            if let Some(tracking) = &mut code.tracking
                && (stage == Stage::Escalated || stage.status().is_finished())
            {
                tracking.conflict = None;
            }
        }
    }

    /// Sets the task's deadline to one lease from now.
    pub(super) fn set_deadline(&mut self, tick: u64) {
        self.work.until_tick = Some(tick.saturating_add(self.work.lease()));
    }

    /// Begins an assignment, and notifies the owner unless it is the caller or a machine runs the
    /// task. If an open agent's machine does not consent, the task waits instead.
    pub(super) fn begin(&mut self, context: &mut Context<'_>) -> Result<(), Fault> {
        if self.work.started.is_none() && !routing::may_instruct(context.state, &self.work)? {
            return self.enqueue(context);
        }
        self.enter(Stage::InProgress, context.now.tick);
        let work = &mut self.work;
        (work.earlier_tokens, work.latest_tokens) = (work.tokens(), None);
        work.epoch = work.epoch.next();
        // The prompt has all comments so far, but a recheck may need no prompt.
        if work.code.as_ref().is_none_or(|code| code.is_recheck != Some(true)) {
            work.has_new_comment = None;
        }
        (work.began_tick, work.began_at) = (context.now.tick, context.now.at);
        // People have no hooks that would show their progress.
        if !work.owner.as_deref().is_some_and(people::is_person) {
            self.set_deadline(context.now.tick);
        }
        notifications::assigned(context, self)
    }

    /// Assigns the task to a conversation or person.
    pub(super) fn assign_to(&mut self, context: &mut Context<'_>, to: &str) -> Result<(), Fault> {
        (self.work.owner, self.work.started, self.work.refusals) = (Some(to.into()), None, 0);
        if context.has(Rule::PushedResultsAreChecked) {
            self.work.check_failures = None;
        }
        code::bind_by_project(context.state, &mut self.work)?;
        if let Some(remarks) = self.work.code.as_mut().and_then(|code| code.remarks.as_mut()) {
            // The next submission is not the question of the previous owner.
            remarks.outcome = super::Outcome::Result;
        }
        let name = people::name_of(context.state, to)?;
        self.add_step(context, StepKind::Assigned, &format!("to {name}"), None)?;
        self.begin(context)
    }

    /// Moves a task without a worker to the stage that its dependencies allow.
    pub(super) fn enqueue(&mut self, context: &mut Context<'_>) -> Result<(), Fault> {
        if self.work.phase() == Some(Phase::Running) {
            self.enter(Stage::Waiting, context.now.tick);
            return Ok(());
        }
        self.enter(Stage::Ready, context.now.tick);
        if context.has(Rule::MachinesConsent) {
            // A task from an earlier state version may build on tasks that have sources.
            self.work.consent.get_or_insert_default();
        }
        for (needed, stage) in stacks::unmet_needs(context.state, &self.work)? {
            if stage == Stage::Cancelled {
                let other = tasks::task(context.state, needed)?;
                let why = if other.is_some_and(|it| it.stage() == Stage::Failed) {
                    format!("it depends on task {needed}, which has failed")
                } else {
                    format!("it depends on task {needed}, which is cancelled")
                };
                return self.escalate_silently(context, &why);
            }
            self.work.stage = Stage::Waiting;
        }
        if self.work.stage == Stage::Ready
            && context.has(Rule::TasksInheritProjects)
            && let Some(project) = code::inherited_project(context.state, &self.work)?
        {
            self.work.project = project;
            // The task may have been ready before, for other machines.
            scheduler::schedule_assignment_from(context, self.task.id)?;
        }
        if self.work.stage == Stage::Ready && !self.work.former.is_empty() {
            self.set_deadline(context.now.tick);
        }
        Ok(())
    }

    /// Queues the task, and begins it immediately if it is ready and has an owner.
    pub(super) fn enqueue_and_begin(&mut self, context: &mut Context<'_>) -> Result<(), Fault> {
        self.enqueue(context)?;
        let may_begin = self.work.stage == Stage::Ready
            && self.work.started.is_none()
            && routing::may_instruct(context.state, &self.work)?
            && self.overlapping_task(context.state)?.is_none();
        match self.work.owner.clone().filter(|_| may_begin) {
            Some(owner) if !is_machine_over_budget(context.state, &owner)? => {
                self.assign_to(context, &owner)
            }
            _ => Ok(()),
        }
    }

    /// Escalates the task to a person, and notifies its author. A parent whose subtasks are
    /// finished needs no person, and is done instead.
    pub(super) fn escalate(&mut self, context: &mut Context<'_>, why: &str) -> Result<(), Fault> {
        if self.work.phase() == Some(Phase::Combining) {
            return breakdown::finish_with_list(context, self, why);
        }
        self.escalate_silently(context, why)?;
        notifications::notify_escalated(context, self, why)
    }

    /// Like [`Self::escalate`], and keeps the problem's cause.
    pub(super) fn escalate_for(
        &mut self,
        context: &mut Context<'_>,
        problem: &Problem,
    ) -> Result<(), Fault> {
        self.escalate(context, problem)?;
        self.work.attention_reason.iter_mut().for_each(|reason| reason.clone_from(problem));
        Ok(())
    }

    /// Escalates the task without a notification.
    fn escalate_silently(&mut self, context: &mut Context<'_>, why: &str) -> Result<(), Fault> {
        self.enter(Stage::Escalated, context.now.tick);
        self.work.attention_reason = Some(why.into());
        tally::count(context.state, "tasks_escalated")?;
        self.add_step(context, StepKind::Escalated, why, None)
    }

    /// Records a success or failure in the owner's history.
    pub(super) fn record_outcome(&self, state: &mut dyn Store, is_done: bool) -> Result<(), Fault> {
        let Some(owner) = &self.work.owner else { return Ok(()) };
        if self.work.epoch == Epoch(0) || !tables::CALLERS.has(state, owner)? {
            return Ok(());
        }
        let mut history = tables::HISTORIES.get(state, owner)?.unwrap_or_default();
        let count = if is_done { &mut history.done } else { &mut history.failed };
        *count = count.saturating_add(1);
        tables::HISTORIES.put(state, owner, &history)
    }

    /// Writes the task, and requeues its dependents if it became finished or was reopened.
    pub(super) fn save(mut self, context: &mut Context<'_>) -> Result<Reply, CommandError> {
        self.write_with_queue(context)?;
        if self.task.status.is_finished() != self.work.stage.status().is_finished() {
            Self::enqueue_dependents(context, self.task.id)?;
        }
        holds::on_saved(context, &self)?;
        Ok(Reply::Moved { stage: self.work.stage, epoch: self.work.epoch })
    }

    /// Writes a repository's task in an entry that changes many rows. A timer requeues its
    /// dependents. State version 15.
    pub(super) fn save_in_batch(
        mut self,
        context: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        self.write_with_queue(context)?;
        holds::on_saved(context, &self)?;
        Ok(Reply::Moved { stage: self.work.stage, epoch: self.work.epoch })
    }

    fn write_with_queue(&mut self, context: &mut Context<'_>) -> Result<(), CommandError> {
        subtasks::before_save(context, self)?;
        promises::settle(context, self)?;
        code::forget_old_session(self);
        if self.work.stage.status().is_finished() && !self.task.status.is_finished() {
            notifications::notify_unrecorded_branch(context, self)?;
        }
        let next_to_merge = queue::update(context, self)?;
        self.write(context)?;
        next_to_merge.map_or(Ok(()), |next| queue::advance(context, next, &self.task))
    }

    /// Moves the started tasks that depend on a task to the stage that it now allows.
    pub(super) fn enqueue_dependents(
        context: &mut Context<'_>,
        task: TaskId,
    ) -> Result<(), CommandError> {
        let mut notifications_left = 0..team::ALERTED_MAX;
        for id in dependents(context.state, task)? {
            let mut other = Self { by: chat::CLUSTER.into(), ..Self::load_any(context, id)? };
            if !other.is_to_do()
                && matches!(other.work.stage, Stage::Waiting | Stage::Ready)
                && other.work.hold().is_none()
            {
                other.enqueue(context)?;
                other.write(context)?;
                holds::schedule_release(context)?;
                if let Some(why) = &other.work.attention_reason
                    && notifications_left.next().is_some()
                {
                    notifications::notify_escalated(context, &other, why)?;
                }
            }
        }
        Ok(())
    }

    fn write(&self, context: &mut Context<'_>) -> Result<(), Fault> {
        let mut after = Task { work: Some(self.work.clone()), ..self.task.clone() };
        (after.draft, after.ttl) = (None, None);
        after.set_stage(self.work.stage, context.now);
        if self.work.stage == Stage::Done {
            after.progress = PROGRESS_MAX;
        } else if self.task.status.is_finished() && !after.status.is_finished() {
            after.progress = 0;
        }
        after.updated_at = tasks::next_updated_at(&self.task, context.now);
        after.updated_by.clone_from(&self.by);
        let name = caller_row(context.state, &self.by)?.map(|row| row.name);
        after.updated_by_name = name.unwrap_or_default();
        reindex(context.state, &self.task, &after)?;
        if let Some(owner) = self.task.work.as_ref().and_then(|work| work.owner.clone()) {
            // The owner may have no task in progress any more, which releases its deferred news.
            context.events.push(Event::Inbox { conversation: owner });
        }
        tasks::save(context, Some(&self.task), &after)?;
        subtasks::on_written(context, self)?;
        match (self.task.work.as_ref().map(|work| work.stage), self.work.stage) {
            (before, now) if before == Some(now) => Ok(()),
            (Some(Stage::InProgress), _) => scheduler::schedule_assignment(context),
            // No candidate has become free, so older tasks need no rescan.
            (_, Stage::Ready) => scheduler::schedule_assignment_from(context, self.task.id),
            _ => Ok(()),
        }
    }
}

/// Returns the stage of a task; `None` if it is gone. A failed to-do counts as cancelled.
pub(super) fn stage_of(state: &dyn Read, id: TaskId) -> Result<Option<Stage>, Fault> {
    Ok(tasks::task(state, id)?.as_ref().map(Task::stage_as_dependency))
}

/// Updates the rows that a task has in the indexes of the board.
pub(super) fn reindex(state: &mut dyn Store, before: &Task, after: &Task) -> Result<(), Fault> {
    let (old, new) = (index_keys(before), index_keys(after));
    for key in old.iter().filter(|key| !new.contains(key)) {
        state.delete(key)?;
    }
    for key in new.iter().filter(|key| !old.contains(key)) {
        state.put(key, crate::codec::encode_value(&()))?;
    }
    Ok(())
}

/// Returns the rows that a task has in the indexes of the board.
pub(crate) fn index_keys(task: &Task) -> Vec<Vec<u8>> {
    let needs = task.settings().into_iter().flat_map(|work| &work.needs);
    let mut keys: Vec<_> = needs.map(|needed| tables::DEPENDENTS.key((*needed, task.id))).collect();
    let Some(work) = &task.work else { return keys };
    keys.extend(super::priorities::stage_keys(task.id, work));
    keys.extend(work.workers().iter().map(|worker| tables::IN_PROGRESS.key((worker, task.id))));
    keys.extend(consent::index_key(task.id, work));
    let profile = work.profile().filter(|_| !work.stage.status().is_finished());
    keys.extend(profile.map(|name| tables::PROFILE_TASKS.key((name, task.id))));
    if let Some(code) = &work.code {
        let is_active = !code.is_offered && !work.stage.status().is_finished();
        let group = if is_active { repos::ACTIVE_TASKS } else { repos::OTHER_TASKS };
        keys.push(tables::REPO_TASKS.key((&code.repo, group, task.id)));
        let groups = Group::of(work.stage, code).into_iter();
        keys.extend(groups.map(|group| tables::STAGES.key((group.number(), task.id))));
    }
    keys
}

/// Deletes the board's rows of a deleted task.
pub(super) fn forget(state: &mut dyn Store, task: &Task) -> Result<(), Fault> {
    tables::PROPOSED_PLANS.delete_if_present(state, task.id)?;
    let mut keys = index_keys(task);
    for row in state.scan(tables::STEPS.prefix_range::<TaskId>(task.id), Direction::Forward) {
        keys.push(row?.0);
    }
    keys.iter().try_for_each(|key| state.delete(key))
}
