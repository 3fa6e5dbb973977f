//! The board's notifications: their recipients, and which of them wake an agent. `wording` has
//! their texts.

use alloc::collections::BTreeSet;
use alloc::string::String;

use crate::conversation::mail::{self, Subject};
use crate::conversation::{chat, people};
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::kernel::wording::Text as _;
use crate::protocol::command::board::Evidence;
use crate::protocol::command::repos::Check;
use crate::protocol::limits::{self, team};
use crate::protocol::texts;
use crate::work::tasks::model::{Stage, Step, StepKind};
use crate::work::tasks::queries::long_texts::history_source;
use crate::work::tasks::queries::{briefs, lookup, routing};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::wording::{ChangeText, TaskNews, TaskNotification};

/// Like [`briefs::brief`], with as much of the description as fits into a message.
fn short_brief(context: &Context<'_>, update: &TaskUpdate) -> Result<String, Fault> {
    let source = history_source(update.task.id);
    let shorten = |text: String| texts::shorten(&text, team::OUTPUT_CHARS_MAX, &source);
    let description = lookup::text(context.state, update.task.id)?.map(shorten);
    let comments = briefs::comments_with_notes(context.state, update.task.id, &update.workflow)?;
    let comments = comments.map(|it| texts::shorten(&it, team::COMMENTS_CHARS_MAX, &source));
    briefs::brief_with(
        context.state,
        &update.task,
        &update.workflow,
        description,
        comments.as_deref(),
    )
}

/// Sends a notification about a task.
pub(crate) fn send(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    to: &str,
    news: TaskNews<'_>,
) -> Result<(), Fault> {
    let task = &update.task;
    let work = &update.workflow;
    if matches!(news, TaskNews::Edited { .. } | TaskNews::Commented { .. })
        && !routing::may_instruct(context.state, work)?
    {
        return Ok(());
    }
    let (subject, wakes) = match news {
        TaskNews::Assigned { .. } => (Subject::Work(task.id, work.epoch), true),
        TaskNews::Submitted { .. } => (Subject::Review(task.id), true),
        TaskNews::Escalated { .. } => (Subject::Review(task.id), false),
        TaskNews::DueDateRequested { .. } => (Subject::Promise(task.id), true),
        TaskNews::DueDateNear { .. }
        | TaskNews::DueDateMissed { .. }
        | TaskNews::Reported { .. } => (Subject::Task(task.id), true),
        TaskNews::Edited { .. } | TaskNews::Commented { .. } => {
            (Subject::Task(task.id), work.stage == Stage::InProgress)
        }
        TaskNews::Unassigned { .. } | TaskNews::Approved => (Subject::Task(task.id), false),
    };
    let is_for_person = people::is_person(to);
    let is_for_token = crate::conversation::tokens::token_of(to).is_some();
    let text =
        TaskNotification { task, workflow: work, is_for_person, is_for_token, news }.render();
    let text = texts::shorten(&text, limits::TEXT_CHARS_MAX, &history_source(task.id));
    mail::notify(context, to, &subject, &text, wakes)
}

/// Returns the owner to notify, unless it is the caller or is driven by its machine.
fn owner(update: &TaskUpdate) -> Option<&str> {
    update
        .workflow
        .owner
        .as_deref()
        .filter(|owner| *owner != update.by && update.workflow.started.is_none())
}

pub(super) fn assigned(context: &mut Context<'_>, update: &TaskUpdate) -> Result<(), Fault> {
    let Some(to) = owner(update) else { return Ok(()) };
    let author = people::name_of(context.state, &update.task.created_by)?;
    let brief = short_brief(context, update)?;
    send(context, update, to, TaskNews::Assigned { author: &author, brief: &brief })
}

/// Tells a working owner to stop. An owner that has already stopped is not woken.
pub(crate) fn notify_unassigned(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    why: &str,
) -> Result<(), Fault> {
    let Some(to) = owner(update) else {
        return Ok(());
    };
    if update.workflow.stage != Stage::InProgress {
        return Ok(());
    }
    send(context, update, to, TaskNews::Unassigned { why })
}

pub(crate) fn notify_submitted(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    comment: &str,
    evidence: &Evidence,
    check: Option<&Check>,
) -> Result<(), Fault> {
    let Some(to) = &update.workflow.reviewer else { return Ok(()) };
    let by = people::name_of(context.state, &update.by)?;
    send(context, update, to, TaskNews::Submitted { by: &by, comment, evidence, check })
}

pub(super) fn accepted(context: &mut Context<'_>, update: &TaskUpdate) -> Result<(), Fault> {
    let Some(to) = owner(update) else { return Ok(()) };
    send(context, update, to, TaskNews::Approved)
}

/// Sends the new brief to a working owner. That includes a started agent, whose prompt is fixed.
pub(crate) fn notify_edited(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    summary: &str,
) -> Result<(), Fault> {
    let is_working = update.workflow.stage == Stage::InProgress;
    let Some(to) =
        update.workflow.owner.as_ref().filter(|owner| is_working && **owner != update.by)
    else {
        return Ok(());
    };
    let by = people::name_of(context.state, &update.by)?;
    let brief = short_brief(context, update)?;
    send(context, update, to, TaskNews::Edited { by: &by, summary, brief: &brief })
}

pub(crate) fn notify_commented(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    comment: &Step,
) -> Result<(), Fault> {
    let Some(to) = update.workflow.owner.as_ref().filter(|owner| **owner != update.by) else {
        return Ok(());
    };
    let by = people::name_of(context.state, &update.by)?;
    send(context, update, to, TaskNews::Commented { by: &by, comment })
}

/// Sends the pending comments one by one, to an owner that gets no brief with all of them.
pub(crate) fn send_pending_comments(
    context: &mut Context<'_>,
    update: &TaskUpdate,
) -> Result<(), Fault> {
    let Some(to) = &update.workflow.owner else { return Ok(()) };
    for (_, comment) in briefs::pending_comments(context.state, update.task.id, &update.workflow)? {
        let by = people::name_of(context.state, &comment.by)?;
        send(context, update, to, TaskNews::Commented { by: &by, comment: &comment })?;
    }
    Ok(())
}

/// Tells the task's author that it needs a person's attention. The web UI shows this to every
/// person.
pub(crate) fn notify_escalated(
    context: &mut Context<'_>,
    update: &TaskUpdate,
    why: &str,
) -> Result<(), Fault> {
    send(context, update, &update.task.created_by, TaskNews::Escalated { why })
}

/// Warns that origin may have a task's branch, with a pull request that nexus does not follow. The
/// warning goes to the history, the author, and the last person who acted on the task.
pub(crate) fn notify_unrecorded_branch(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), Fault> {
    let branch = update.workflow.code.as_ref().and_then(|code| code.unrecorded_branch.as_deref());
    let Some(branch) = branch else { return Ok(()) };
    let task = update.task.id;
    let text = ChangeText::UnrecordedBranch { task, branch }.render();
    let by_person = lookup::steps(context.state, task)
        .find(|step| !step.as_ref().is_ok_and(|step| !people::is_person(&step.by)))
        .transpose()?;
    let mut recipients = BTreeSet::from([update.task.created_by.clone()]);
    recipients.extend(by_person.map(|step| step.by));
    // An agent could take the command for an instruction.
    let with_fix = [text.clone(), ChangeText::WithdrawBranch(branch).render()].join(" ");
    for to in recipients {
        let message = if people::is_person(&to) { &with_fix } else { &text };
        mail::notify(context, &to, &Subject::Task(task), message, false)?;
    }
    let step = update.step(context, StepKind::Commented, &text)?;
    update.push_step(context.state, &Step { by: chat::CLUSTER.into(), machine: None, ..step })
}
