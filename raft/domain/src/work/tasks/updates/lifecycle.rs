//! The stage changes that all subjects share: queueing, beginning, escalating and finishing.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::{mail, people};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::board::Evidence;
use crate::protocol::limits::team;
use crate::protocol::problem::{Cause, Problem};
use crate::protocol::texts;
use crate::work::pauses::Work;
use crate::work::tasks::model::{Outcome, Phase, Stage, Step, StepDetail, StepKind, Workflow};
use crate::work::tasks::queries::long_texts::history_source;
use crate::work::tasks::queries::{lookup, machines, routing, stacks};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{notifications, timers};
use crate::work::wording::ChangeText;
use crate::work::{repos, wording};

/// The characters of each answer in a list of subtasks, which leaves room beside a note.
const LISTED_ANSWER_CHARS_MIN: usize = 300;

impl TaskUpdate {
    /// Moves the task to a stage, and clears the state of the previous one.
    pub(crate) fn enter(&mut self, stage: Stage) {
        let work = &mut self.workflow;
        work.stage = stage;
        work.until_tick = None;
        work.is_deadline_extended = false;
        work.reviewer = None;
        work.attention_reason = None;
        work.reason = None;
        work.first_reviewer = None;
        if !matches!(stage, Stage::Waiting | Stage::Ready | Stage::InProgress) {
            work.waits = None;
        }
        if let Some(code) = &mut work.code {
            code.merger = None;
            code.approval_reason = None;
            code.blocked = None;
            code.is_handed_over = false;
            code.is_follow_up = false;
            code.is_dormant = false;
            if stage != Stage::Review {
                code.is_check_pending = false;
            }
            code.hold = None;
            if !matches!(stage, Stage::Ready | Stage::InProgress) {
                code.is_recheck = false;
            }
            if let Some(tracking) = &mut code.landing_notes
                && (stage == Stage::Escalated || stage.status().is_finished())
            {
                tracking.conflict = None;
            }
        }
    }

    /// Sets the task's deadline to one lease from now.
    pub(crate) fn set_deadline(&mut self, tick: u64) {
        self.workflow.until_tick = Some(tick.saturating_add(self.workflow.lease()));
    }

    /// Begins an assignment, and notifies the owner unless it is the caller or a machine runs the
    /// task. If an open agent's machine does not consent, or the task is paused, it waits instead.
    pub(crate) fn begin(&mut self, context: &mut Context<'_>) -> Result<(), Fault> {
        if self.workflow.started.is_none() && !may_give_to_owner(context.state, &self.workflow)? {
            return self.enqueue(context);
        }
        self.enter(Stage::InProgress);
        let work = &mut self.workflow;
        work.epoch = work.epoch.next();
        work.begin_count();
        // The prompt has all comments so far, but a recheck may need no prompt.
        if work.code.as_ref().is_none_or(|code| !code.is_recheck) {
            work.has_new_comment = false;
        }
        // The prompt has the messages that ended a wait, so its machine has to open them.
        if let (Some(waits), Some(started)) = (&work.waits, &work.started)
            && waits.after < waits.upto
        {
            mail::resealing::follow_task(context, &waits.agent, waits.after, started.node)?;
        }
        work.began_tick = context.now.tick;
        work.began_at = context.now.at;
        // People have no hooks that would show their progress.
        if !work.owner.as_deref().is_some_and(people::is_person) {
            self.set_deadline(context.now.tick);
        }
        notifications::assigned(context, self)
    }

    /// Assigns the task to a conversation or person.
    pub(crate) fn assign_to(&mut self, context: &mut Context<'_>, to: &str) -> Result<(), Fault> {
        self.workflow.owner = Some(to.into());
        self.workflow.started = None;
        self.workflow.refusals = 0;
        self.workflow.check_failures = 0;
        bind_by_project(context.state, &mut self.workflow)?;
        if let Some(remarks) = self.workflow.code.as_mut().and_then(|code| code.remarks.as_mut()) {
            // The next submission is not the question of the previous owner.
            remarks.outcome = Outcome::Result;
            remarks.shortfall = None;
        }
        let name = people::name_of(context.state, to)?;
        self.add_step(context, StepKind::Assigned, &format!("to {name}"), None)?;
        self.begin(context)
    }

    /// Moves a task without a worker to the stage that its dependencies allow.
    pub(crate) fn enqueue(&mut self, context: &mut Context<'_>) -> Result<(), Fault> {
        if self.workflow.phase() == Some(Phase::Running) {
            self.enter(Stage::Waiting);
            return Ok(());
        }
        self.enter(Stage::Ready);
        // An exempt task may build on tasks that have sources.
        self.workflow.ledger_mut();
        for (needed, stage) in stacks::unmet_needs(context.state, &self.workflow)? {
            if stage == Stage::Cancelled {
                let other = lookup::task(context.state, needed)?;
                let why = if other.is_some_and(|it| it.stage() == Stage::Failed) {
                    let text = format!("it depends on task {needed}, which has failed");
                    Problem::new(Cause::DependencyCancelled { task: needed }, text)
                } else {
                    cancelled_dependency(needed)
                };
                return self.escalate_silently(context, &why);
            }
            self.workflow.stage = Stage::Waiting;
        }
        if self.workflow.stage == Stage::Ready
            && let Some(project) = inherited_project(context.state, &self.workflow)?
        {
            self.workflow.project = project;
            // The task may have been ready before, for other machines.
            timers::schedule_assignment_from(context, self.task.id)?;
        }
        if self.workflow.stage == Stage::Ready && !self.workflow.former.is_empty() {
            self.set_deadline(context.now.tick);
        }
        Ok(())
    }

    /// Queues the task, and begins it immediately if it is ready and has an owner.
    pub(crate) fn enqueue_and_begin(&mut self, context: &mut Context<'_>) -> Result<(), Fault> {
        self.enqueue(context)?;
        let may_begin = self.workflow.stage == Stage::Ready
            && self.workflow.started.is_none()
            && may_give_to_owner(context.state, &self.workflow)?
            && self.overlapping_task(context.state)?.is_none();
        if !may_begin {
            return Ok(());
        }
        match self.workflow.owner.clone() {
            Some(owner) if !machines::is_machine_over_budget(context.state, &owner)? => {
                self.assign_to(context, &owner)
            }
            _ => Ok(()),
        }
    }

    /// Escalates the task to a person, and notifies its author. A parent whose subtasks are
    /// finished needs no person, and is done instead.
    pub(crate) fn escalate(&mut self, context: &mut Context<'_>, why: &str) -> Result<(), Fault> {
        self.escalate_for(context, &why.into())
    }

    /// Like [`Self::escalate`], and keeps the problem's cause.
    pub(crate) fn escalate_for(
        &mut self,
        context: &mut Context<'_>,
        why: &Problem,
    ) -> Result<(), Fault> {
        if self.workflow.phase() == Some(Phase::Combining) {
            return finish_with_list(context, self, why);
        }
        self.escalate_silently(context, why)?;
        notifications::notify_escalated(context, self, why)
    }

    /// Escalates the task without a notification.
    fn escalate_silently(&mut self, context: &mut Context<'_>, why: &Problem) -> Result<(), Fault> {
        self.enter(Stage::Escalated);
        self.workflow.attention_reason = Some(why.clone());
        tally::count(context.state, "tasks_escalated")?;
        self.add_step(context, StepKind::Escalated, why, None)
    }
}

/// Returns the reason of a task whose dependency is cancelled. A merge of that task ends it.
pub(crate) fn cancelled_dependency(task: TaskId) -> Problem {
    Problem::new(
        Cause::DependencyCancelled { task },
        ChangeText::DependencyCancelled(task).render(),
    )
}

/// Returns whether a task's owner may begin. A pause stops agents, but not people.
fn may_give_to_owner(state: &dyn Read, work: &Workflow) -> Result<bool, Fault> {
    let is_for_person = work.owner.as_deref().is_some_and(people::is_person);
    let is_paused = !is_for_person && Work::Task(work).is_paused(state)?;
    Ok(!is_paused && routing::may_instruct(state, work)?)
}

/// Renews the lease, up to the maximum duration of an assignment.
pub(crate) fn renew(update: &mut TaskUpdate, tick: u64) {
    let work = &mut update.workflow;
    let last = work.began_tick.saturating_add(team::ASSIGNMENT_TICKS_MAX);
    let wanted = tick.saturating_add(work.lease()).min(last);
    if work.until_tick.is_some_and(|until| until < wanted) {
        work.until_tick = Some(wanted);
        work.is_deadline_extended = false;
    }
}

/// Finishes a task that was accepted and, if it has to, has landed.
pub(crate) fn finish(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    approval: String,
) -> Result<(), Fault> {
    update.enter(Stage::Done);
    update.workflow.reason = Some(approval);
    if let Some(code) = update.workflow.code.as_mut().filter(|code| !code.has_open_pull_request()) {
        code.end_change();
    }
    update.record_outcome(context.state, true)?;
    tally::count(context.state, "tasks_accepted")?;
    notifications::accepted(context, update)
}

/// Finishes a parent whose agent cannot combine the answers of its subtasks, with a list of them.
pub(crate) fn finish_with_list(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: &str,
) -> Result<(), Fault> {
    let list = list_answers(context.state, &update.workflow)?;
    update.add_step(context, StepKind::Interrupted, &wording::plans::not_combined(why), None)?;
    finish_with_answer(context, update, list)
}

/// Lists the subtasks of a parent, each with its answer.
pub(crate) fn list_answers(state: &dyn Read, parent: &Workflow) -> Result<String, Fault> {
    let all = lookup::subtasks(state, parent)?;
    let chars_max = team::OUTPUT_CHARS_MAX.checked_div(all.len()).unwrap_or_default();
    let chars_max = chars_max.max(LISTED_ANSWER_CHARS_MIN);
    let mut lines = Vec::new();
    for task in all {
        let is_done = task.stage() == Stage::Done;
        let step = if is_done { lookup::last_submission(state, task.id)? } else { None };
        let answer = step.map(|step| {
            step.evidence.map(|it| it.output).filter(|it| !it.is_empty()).unwrap_or(step.text)
        });
        let source = history_source(task.id);
        let answer = texts::shorten(answer.unwrap_or_default().trim(), chars_max, &source);
        let mark = if is_done { '✓' } else { '✗' };
        let title = task.title.unwrap_or_default();
        let colon = if answer.is_empty() { "" } else { ": " };
        let answer = answer.replace('\n', "\n  ");
        lines.push(format!("- {mark} #{} {title}{colon}{answer}", task.id));
    }
    Ok(lines.join("\n"))
}

pub(crate) fn finish_with_answer(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    answer: String,
) -> Result<(), Fault> {
    add_submission(context, update, StepDetail::CombinedAnswer, answer)?;
    let (done, total) = update.workflow.breakdown.as_ref().map_or((0, 0), |it| (it.done, it.total));
    finish(context, update, wording::plans::finished(done, total))
}

/// Records a proposal's message or the combined answer, in place of any earlier question.
pub(crate) fn add_submission(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    detail: StepDetail,
    output: String,
) -> Result<(), Fault> {
    if let Some(code) = &mut update.workflow.code {
        code.result = None;
        code.remarks = None;
        code.interruption = None;
    }
    update.workflow.refusals = 0;
    update.workflow.submissions = update.workflow.submissions.saturating_add(1);
    let text = texts::shorten(&output, team::NOTE_CHARS_MAX, &history_source(update.task.id));
    let evidence = Some(Evidence { output, ..Evidence::default() });
    let detail = Some(detail);
    let step = Step { evidence, detail, ..update.step(context, StepKind::Submitted, &text)? };
    update.push_step(context.state, &step)
}

/// Links a task that a person or open agent takes to the added repository of its project. The
/// commits of an offer's agent are dropped, because they are not the new owner's work.
pub(crate) fn bind_by_project(state: &dyn Read, work: &mut Workflow) -> Result<(), Fault> {
    if work.repo().is_some() {
        return Ok(());
    }
    work.code = None;
    if !work.project.is_empty()
        && let Some(repo) = repos::by_name(state, &work.project)?
    {
        work.bind(&repo.id, &repo.name);
    }
    Ok(())
}

/// Returns the project for a task without one: that of its first dependency in a repository, from
/// whose work it has to start.
pub(crate) fn inherited_project(
    state: &dyn Read,
    work: &Workflow,
) -> Result<Option<String>, Fault> {
    if !work.project.is_empty() || work.started.is_some() {
        return Ok(None);
    }
    for needed in &work.needs {
        let needed = lookup::task(state, *needed)?.and_then(|task| task.workflow);
        if let Some(needed) = needed.filter(|needed| needed.repo().is_some()) {
            return Ok(Some(needed.project));
        }
    }
    Ok(None)
}

/// Removes the cancelled tasks from a task's dependencies, and records each in its history.
pub(crate) fn drop_cancelled_needs(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), Fault> {
    for cancelled in lookup::cancelled_needs(context.state, &update.workflow)? {
        update.workflow.needs.retain(|needed| *needed != cancelled);
        let text = ChangeText::DependencyDropped(cancelled).render();
        update.add_step(context, StepKind::Edited, &text, None)?;
    }
    Ok(())
}
