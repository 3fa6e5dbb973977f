//! The guard of a task's actions: every condition that does not depend on an action's arguments.
//!
//! The state machine asks it before each action, and `offered` asks it which actions to list. The
//! order and the wording of its refusals are replicated, so changing them needs a state version.

use alloc::format;

use crate::cluster;
use crate::conversation::{assignments, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Read;
use crate::protocol::calendar;
use crate::protocol::limits::team;
use crate::protocol::rejection::Rejection;
use crate::work::consent::{self, TaskSources, Trust};
use crate::work::tasks::commands::promises;
use crate::work::tasks::landing::{commits, queue};
use crate::work::tasks::model::{Action, CodeChange, Outcome, PromiseStatus, Stage};
use crate::work::tasks::queries::{lookup, machines};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::validation::{plan_checks, settings};
use crate::work::token_access;

/// The comment that comes with an action. Some actions need one, and check that in mid-sequence.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Comment {
    Given,
    Missing,
}

impl Comment {
    pub(super) fn of(text: &str) -> Self {
        if text.is_empty() { Self::Missing } else { Self::Given }
    }

    fn require(self, rule: &str) -> Result<(), Rejection> {
        if self == Self::Given { Ok(()) } else { Err(Rejection::invalid("text", rule)) }
    }
}

/// Checks that the caller may take an action on the task now.
pub(super) fn permit(
    context: &Context<'_>,
    update: &TaskUpdate,
    action: Action,
    comment: Comment,
) -> Result<(), CommandError> {
    match action {
        Action::Confirm | Action::Accept if update.workflow.has_proposal() => {
            people::check_person(context)?;
            let proposed = lookup::proposal(context.state, update.task.id)?;
            plan_checks::check_plan(context.state, &update.workflow.project, &proposed)??;
        }
        Action::Confirm => {
            people::check_person(context)?;
            let why = "there is nothing to confirm";
            update.check_stage(action, why)?;
            if !update.workflow.needs_confirmation() {
                return Err(update.conflict(why).into());
            }
        }
        Action::Claim => permit_claim(context, update)?,
        Action::Renew | Action::Release => check_own(context.state, update)?,
        Action::Submit => {
            check_own(context.state, update)?;
            if update.workflow.started.is_some() {
                let why = "end your turn instead: your last answer and your changes are submitted \
                    automatically";
                return Err(update.conflict(why).into());
            }
        }
        Action::Accept => permit_approval(context, update, comment)?,
        Action::Return => {
            check_reviewer(update, action)?;
            comment.require("must say what is missing")?;
        }
        Action::Reopen => {
            update.check_can_manage()?;
            update.check_stage(action, "only a done task can be reopened")?;
            comment.require("must give the new evidence for reopening the task")?;
        }
        Action::Assign => {
            update.check_can_manage()?;
            update.check_stage(action, "it cannot be assigned now")?;
            if !matches!(update.workflow.stage, Stage::Waiting | Stage::Ready) {
                people::check_person(context)?;
            }
        }
        Action::Depend => {
            update.check_can_manage()?;
            update.check_stage(action, "dependencies can only be changed before a task starts")?;
        }
        Action::Promise => permit_promise(update)?,
        Action::Decline => drop(promises::asked(update)?),
        Action::Cancel => {
            update.check_can_manage()?;
            update.check_stage(action, "it can no longer be cancelled")?;
        }
    }
    Ok(())
}

/// Checks that the caller is currently working on the task.
fn check_own(state: &dyn Read, update: &TaskUpdate) -> Result<(), CommandError> {
    if update.workflow.workers().contains(&update.by) {
        return Ok(());
    }
    let why = match &update.workflow.owner {
        Some(owner) if *owner != update.by => {
            format!("it is assigned to {}", people::name_of(state, owner)?)
        }
        None if update.workflow.stage == Stage::Ready => {
            "it is unassigned, so claim it first".into()
        }
        Some(_) | None => "you are not working on it".into(),
    };
    Err(update.conflict(&why).into())
}

fn permit_claim(context: &Context<'_>, update: &TaskUpdate) -> Result<(), CommandError> {
    let state: &dyn Read = &*context.state;
    let by = &update.by;
    if let Some(owner) = update.workflow.owner.as_ref().filter(|owner| *owner != by) {
        let why =
            format!("it is assigned to {}, so claim another task", people::name_of(state, owner)?);
        return Err(update.conflict(&why).into());
    }
    update.check_stage(Action::Claim, "only a ready task can be claimed")?;
    settings::check_owner(&update.workflow, Some(by))?;
    if let Some(other) = update.overlapping_task(state)? {
        let why = format!("task {other} of the same schedule is in progress, so wait for it");
        return Err(update.conflict(&why).into());
    }
    if let Some(refusal) = token_access::refuse_task(state, by, &update.workflow)? {
        return Err(refusal.into());
    }
    if !context.shares_names {
        check_consent(state, update)?;
    }
    if !update.is_by_person() && assignments::load(state, by)? >= team::IN_PROGRESS_MAX {
        return Err(Rejection::full(
            "caller: has 4 tasks in progress, which is the limit; submit or release one first",
        )
        .into());
    }
    if machines::is_machine_over_budget(state, by)? {
        let what =
            "caller: its machine has reached its daily token limit; a person can raise the limit";
        return Err(Rejection::full(what).into());
    }
    Ok(())
}

/// Checks that an agent's owner has agreed to each source of the task. A person's claim is a yes.
fn check_consent(state: &dyn Read, update: &TaskUpdate) -> Result<(), CommandError> {
    if update.is_by_person() {
        return Ok(());
    }
    let Some(machine) = consent::machine_of(state, &update.by)? else { return Ok(()) };
    let trust = Trust::load(state)?;
    let sources = TaskSources::load(state, &update.workflow)?;
    let Some(source) = sources.missing_claim(&trust, machine, &update.by) else { return Ok(()) };

    let machine_name = cluster::display_name(state, source)?;
    let name = trust.person_name(source).unwrap_or(machine_name);
    let why = format!(
        "it comes from {name}, so your user must agree: `nexus access trust NAME`, or once with \
         `nexus task reassign ID AGENT`"
    );
    Err(update.conflict(&why).into())
}

/// Checks that the caller may review the task: a person or its reviewer, and never its owner.
fn check_reviewer(update: &TaskUpdate, action: Action) -> Result<(), Rejection> {
    if action != Action::Accept || !update.workflow.can_be_requeued() {
        update.check_stage(action, "only a submitted task can be reviewed")?;
    }
    if update.workflow.owner.as_ref() == Some(&update.by) {
        return Err(Rejection::forbidden(
            "caller: you worked on this task, so someone else must review it",
        ));
    }
    if update.is_by_person() || update.workflow.reviewer.as_ref() == Some(&update.by) {
        return Ok(());
    }
    Err(Rejection::forbidden(if update.workflow.reviewer.is_some() {
        "caller: only the task's approver or a person can review it"
    } else {
        "caller: only a person can review this task now"
    }))
}

fn permit_approval(
    context: &Context<'_>,
    update: &TaskUpdate,
    comment: Comment,
) -> Result<(), CommandError> {
    check_reviewer(update, Action::Accept)?;
    if !update.is_by_person() {
        comment.require("must say why the criteria are met")?;
    }
    let code = update.workflow.code.as_ref();
    let unfinished = match update.workflow.outcome() {
        Outcome::Question => Some("its agent has asked a question, so reply or cancel the task"),
        Outcome::GaveUp => Some("its agent gave up, so reply to it or cancel the task"),
        Outcome::Result | Outcome::Answer => None,
    };
    if let Some(why) = unfinished {
        return Err(update.conflict(why).into());
    }
    if code.is_some_and(CodeChange::has_closed_pull_request)
        && !code.is_some_and(CodeChange::has_changes)
    {
        let why = "all its work is in a closed pull request, so reopen that or cancel the task";
        return Err(update.conflict(why).into());
    }
    if code.is_some_and(CodeChange::has_closed_pull_request) && !update.is_by_person() {
        let why = "its pull request is closed, and only a person's approval reopens that";
        return Err(update.conflict(why).into());
    }
    commits::check_submission_is_pushed(context, update)?;
    if let Some(target) = queue::target_to_land_on(context.state, update)? {
        queue::check_room(&target)?;
    }
    Ok(())
}

fn permit_promise(update: &TaskUpdate) -> Result<(), Rejection> {
    update.check_stage(Action::Promise, "there is nothing to promise")?;
    if let Some(given) =
        update.workflow.promise.as_ref().filter(|it| it.status == PromiseStatus::Confirmed)
    {
        let why = format!(
            "it is already promised for {}, and that date cannot be changed",
            calendar::text(given.at)
        );
        return Err(update.conflict(&why));
    }
    Ok(())
}
