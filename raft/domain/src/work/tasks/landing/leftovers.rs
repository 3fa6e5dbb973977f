//! The unpublished work of a task whose pull request was merged, or whose push was accepted.
//!
//! The resolution of a conflict is dropped, and cancelled work stays under a branch. Any other
//! work moves to a follow-up task, for which no agent starts without a person's approval.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CommitId, TaskId};

use crate::conversation::{chat, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault};
use crate::kernel::wording::Text as _;
use crate::protocol::command::landing::ChangePlan;
use crate::protocol::command::repos::{Checkpoint, Stored};
use crate::protocol::limits::TASK_TITLE_CHARS_MAX;
use crate::protocol::limits::repos::RESCUED_MAX;
use crate::protocol::limits::team::STEPS_CHANGED_MAX;
use crate::protocol::texts;
use crate::work::tasks::landing::pull_requests::pull;
use crate::work::tasks::landing::{feedback, queue};
use crate::work::tasks::model::{
    CodeChange, Commits, Outcome, Remarks, Stage, Step, StepKind, Workflow,
};
use crate::work::tasks::tables;
use crate::work::tasks::updates::new_tasks::{self, NewTask};
use crate::work::tasks::updates::review_requests;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::wording::ChangeText;

/// The work on a task since its last push.
pub(super) struct Leftover {
    /// The task as it was before the merge.
    work: Workflow,
    code: CodeChange,
    /// The steps since it was last done, oldest first.
    steps: Vec<Step>,
}

/// A follow-up task that has a number, but is not yet written.
pub(super) struct Offer {
    update: TaskUpdate,
    /// The submission of its result, if that is complete.
    submission: Option<Step>,
}

impl Leftover {
    /// Takes the unpublished work from a task, which is then as it was after its last push.
    pub(super) fn take(
        context: &mut Context<'_>,
        update: &mut TaskUpdate,
    ) -> Result<Self, CommandError> {
        let (leftover, _) = Self::take_since(context, update, None)?;

        let pull = pull(update)?;
        pull.round = None;
        pull.approved_step = None;
        let tip = pull.tip.clone();
        let branch = pull.branch.clone();
        let own = code_of(update)?;
        own.unrecorded_branch.take_if(|name| *name == branch);
        // A push from before nexus 0.22 has not recorded its base.
        own.set_result(&tip.commit, &tip);
        let published = feedback::restore_published(update)?;
        code_of(update)?.approved = published;
        Ok(leftover)
    }

    /// Like [`Self::take`], for a task whose result `pushed` is on its target branch.
    pub(super) fn take_after_push(
        context: &mut Context<'_>,
        update: &mut TaskUpdate,
        pushed: &Stored,
    ) -> Result<Self, CommandError> {
        let (mut leftover, commits) = Self::take_since(context, update, Some(&pushed.commit))?;
        let own = code_of(update)?;
        if own.has_result(&pushed.commit) {
            own.is_checkpoint_newer = false;
            leftover.code.result = None;
            leftover.code.change = None;
        } else {
            own.set_result(commits.as_ref().map_or(&pushed.commit, |it| &it.base), pushed);
            own.change = None;
            own.approved = None;
        }
        Ok(leftover)
    }

    /// Takes the checkpoint, and the submissions since the task was last done or submitted
    /// `pushed`. Also returns the commits of that submission.
    fn take_since(
        context: &mut Context<'_>,
        update: &mut TaskUpdate,
        pushed: Option<&CommitId>,
    ) -> Result<(Self, Option<Commits>), CommandError> {
        let work = update.workflow.clone();
        let code = code_of(update)?.clone();
        let (steps, commits) = take_steps(context, update, pushed)?;
        let taken = steps.iter().filter(|step| step.commits.is_some()).count();
        let taken = u32::try_from(taken).unwrap_or(u32::MAX);
        update.workflow.submissions = work.submissions.saturating_sub(taken);
        // The revision must never return to an earlier value.
        update.workflow.edits = work.edits.saturating_add(taken.into());

        let own = code_of(update)?;
        own.checkpoint = None;
        own.checkpoint_at = None;
        own.approval_reason = None;
        Ok((Self { work, code, steps }, commits))
    }

    /// Decides what becomes of the work, and says so in the history of its task.
    pub(super) fn settle(
        self,
        context: &mut Context<'_>,
        update: &mut TaskUpdate,
    ) -> Result<Option<Offer>, CommandError> {
        // Without room for another branch, a follow-up task has to keep the work.
        if self.work.stage == Stage::Cancelled && self.code.rescued.len() < RESCUED_MAX {
            self.keep_under_branch(context, update)?;
            return Ok(None);
        }
        if self.is_only_resolution() {
            let text = ChangeText::ResolutionDropped.render();
            update.add_step(context, StepKind::Commented, &text, None)?;
            return Ok(None);
        }
        if !self.has_changes() && !self.has_open_request() {
            return Ok(None);
        }

        let offer = self.into_offer(context, update)?;
        let text = ChangeText::MovedToFollowUp(offer.update.task.id).render();
        update.add_step(context, StepKind::Commented, &text, None)?;
        Ok(Some(offer))
    }

    /// Returns the checkpoint, if it has changes that were not submitted as a result.
    fn draft(&self) -> Option<&Checkpoint> {
        let has_stopped = matches!(self.work.outcome(), Outcome::Question | Outcome::GaveUp);
        let is_newest = (self.code.is_checkpoint_newer || has_stopped) && !self.is_complete();
        self.code.checkpoint.as_ref().filter(|it| is_newest && !it.changed.is_empty())
    }

    /// Returns the last result, if it has changes.
    fn result(&self) -> Option<&Stored> {
        if self.code.has_changes() { self.code.result.as_ref() } else { None }
    }

    fn has_changes(&self) -> bool {
        self.code.has_changes() || self.draft().is_some()
    }

    /// Returns whether the work is a result that lacks only its review or its merge.
    fn is_complete(&self) -> bool {
        let is_submitted = self.work.stage.is_submitted() || self.work.can_be_requeued();
        is_submitted && self.work.outcome() == Outcome::Result && self.code.has_changes()
    }

    /// Returns whether a started agent has only resolved a conflict. A person's work is kept.
    fn is_only_resolution(&self) -> bool {
        let round = self.code.pull.as_ref().and_then(|pull| pull.round.as_ref());
        let is_by_hand = self.work.started.is_none() && self.has_changes();
        round.is_some_and(|round| !round.is_counted)
            && !is_by_hand
            && !self.steps.iter().any(is_instruction)
    }

    /// Returns whether someone still expects work, although the log has no changes.
    fn has_open_request(&self) -> bool {
        let is_answered =
            self.work.stage == Stage::Review && self.work.outcome() == Outcome::Answer;
        // A person or an open agent works in a clone, which has no checkpoints.
        let is_in_clone = self.work.stage == Stage::InProgress && self.work.started.is_none();
        !is_answered && (is_in_clone || self.steps.iter().any(is_instruction))
    }

    fn keep_under_branch(
        &self,
        context: &mut Context<'_>,
        update: &mut TaskUpdate,
    ) -> Result<(), CommandError> {
        let Some(newest) = self.draft().map(|it| &it.files).or(self.result()) else {
            return Ok(());
        };
        let branch = format!("rescued/{}-cancelled-{:.7}", update.task.id, newest.commit);
        let text = ChangeText::CancelledWorkKept(&branch).render();
        let rescued = &mut code_of(update)?.rescued;
        if rescued.iter().all(|(_, it)| it.commit != newest.commit) {
            rescued.push((branch, newest.clone()));
            update.add_step(context, StepKind::Rescued, &text, None)?;
        }
        Ok(())
    }

    fn into_offer(
        self,
        context: &mut Context<'_>,
        merged: &TaskUpdate,
    ) -> Result<Offer, CommandError> {
        let task = merged.task.id;
        let title = merged.task.title.as_deref().unwrap_or_default();
        let title = ChangeText::FollowUpTitle { task, title }.render();
        let title = texts::truncate(&title, TASK_TITLE_CHARS_MAX.saturating_sub(1));
        let is_by_forge = self.code.has_merged_pull_request();
        let url = if is_by_forge { self.code.pull_request.as_deref() } else { None };
        let text = ChangeText::FollowUpText { task, url }.render();
        let wanted = NewTask {
            source_meeting: None,
            metadata: None,
            ttl: None,
            title: Some(&title),
            text: Some(&text),
        };

        let criterion = ChangeText::FollowUpCriterion(task).render();
        let work = self.follow_up(criterion);
        let mut update = new_tasks::derive(context, &merged.task.created_by, &wanted, work)?;
        // Unlike the task's text, its history does not go into a pull request's description.
        for request in self.steps.iter().filter(|it| is_request(it) && !it.text.is_empty()) {
            // The prompt has only the latest rejection, but all comments of people.
            let kind =
                if people::is_person(&request.by) { StepKind::Commented } else { request.kind };
            update.push_step(context.state, &Step { kind, detail: None, ..request.clone() })?;
        }

        let submission = if self.is_complete() {
            self.steps.into_iter().rfind(|step| step.commits.is_some())
        } else {
            None
        };
        Ok(Offer { update, submission })
    }

    /// Returns the settings and commits of the follow-up task.
    fn follow_up(&self, criterion: String) -> Workflow {
        let work = &self.work;
        let branch = work.branch().map(String::from);
        let code = self.follow_up_code();
        Workflow {
            stage: Stage::Unconfirmed,
            criteria: Vec::from([criterion]),
            // The session of a started agent stays with the merged task.
            owner: if work.started.is_none() { work.owner.clone() } else { None },
            tokens_max: work.tokens_max,
            code: Some(code),
            change: branch.is_some().then(|| ChangePlan { branch, ..ChangePlan::default() }),
            // The commits are the same, and so are their sources and their approval.
            consent: work.consent.clone(),
            breakdown: None,
            ..work.inherited()
        }
    }

    fn follow_up_code(&self) -> CodeChange {
        let old = &self.code;
        let mut code = CodeChange { repo: old.repo.clone(), ..CodeChange::default() };
        if !self.has_changes() {
            return code;
        }

        code.base.clone_from(&old.base);
        code.result = self.result().cloned();
        code.change.clone_from(&old.change);
        code.pushed_from = old.pushed_from;
        if self.is_complete() {
            // The replies were for the threads of the merged pull request.
            code.remarks = old.remarks.clone().map(|it| Remarks { has_replies: None, ..it });
            code.is_check_pending = old.is_check_pending;
            if self.work.stage == Stage::Merging {
                code.approved.clone_from(&old.approved);
            }
            return code;
        }

        code.must_merge_head = true;
        if let Some(draft) = self.draft() {
            code.checkpoint = Some(Checkpoint { session: None, ..draft.clone() });
            code.checkpoint_at = old.checkpoint_at;
            code.is_checkpoint_newer = true;
        }
        code
    }
}

impl Offer {
    /// Writes the task: in the queue if it was approved, in review if it is complete, and otherwise
    /// waiting for the approval to start.
    pub(super) fn make(self, context: &mut Context<'_>) -> Result<(), CommandError> {
        let Self { mut update, submission } = self;
        if let Some(step) = submission {
            update.enter(Stage::Review);
            update.workflow.submissions = 1;
            update.push_step(context.state, &step)?;
            if code_of(&mut update)?.approved.is_some() {
                queue::enqueue_approved(context, &mut update)?;
            } else {
                let evidence = step.evidence.unwrap_or_default();
                let check = step.check.as_ref();
                review_requests::ask_approver(context, &mut update, &step.text, &evidence, check)?;
            }
        }
        update.save(context).map(drop)
    }
}

/// Returns whether a step asks for work: the forge's feedback, or an instruction.
fn is_request(step: &Step) -> bool {
    step.kind == StepKind::Reopened || is_instruction(step)
}

/// Returns whether someone has asked for work through nexus.
fn is_instruction(step: &Step) -> bool {
    step.kind == StepKind::Returned
        || (step.kind == StepKind::Reopened && step.by != chat::CLUSTER)
        || (step.kind == StepKind::Commented && people::is_person(&step.by))
}

/// Returns the steps since a task was last done, oldest first, and deletes the submitted changes
/// among them. The task would otherwise show the last one as the change that was merged.
///
/// It stops before the submission of `pushed`, and also returns the commits of that. Steps that do
/// not fit this entry stay with the task.
fn take_steps(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    pushed: Option<&CommitId>,
) -> Result<(Vec<Step>, Option<Commits>), Fault> {
    let task = update.task.id;
    let range = tables::STEPS.prefix_range::<TaskId>(task);
    let mut rows = Vec::new();
    let mut commits = None;
    for row in
        tables::STEPS.rows(&*context.state, range, Direction::Reverse).take(STEPS_CHANGED_MAX)
    {
        let ((_, number), step) = row?;
        if step.commits.as_ref().is_some_and(|it| Some(&it.result) == pushed) {
            commits = step.commits;
            break;
        }
        let is_first = matches!(step.kind, StepKind::Landed | StepKind::Reopened);
        rows.push((number, step));
        if is_first {
            break;
        }
    }

    let mut steps = Vec::new();
    for (number, step) in rows.into_iter().rev() {
        if step.commits.is_some() {
            let deleted = Step { at: step.at, ..update.step(context, StepKind::Deleted, "")? };
            tables::STEPS.put(context.state, (task, number), &deleted)?;
        }
        steps.push(step);
    }
    Ok((steps, commits))
}
