//! Edits of a task, and comments on it. Neither changes the task's stage.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{Epoch, TaskId};

use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Read;
use crate::protocol::command::board::{Comment, Edit, Placement};
use crate::protocol::limits::{TASK_TEXT_CHARS_MAX, TASK_TITLE_CHARS_MAX, team};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::consent;
use crate::work::tasks::model::{Hold, Stage, Step, StepDetail, StepKind};
use crate::work::tasks::queries::{briefs, lookup, priorities};
use crate::work::tasks::updates::task_update::{self, TaskUpdate};
use crate::work::tasks::updates::{lifecycle, notifications, rows, timers};
use crate::work::tasks::validation::settings;
use crate::work::tasks::{schedules, tables};

/// Changes the given fields. If they already have these values, nothing is recorded.
pub(super) fn edit(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Option<Epoch>,
    given: &Edit,
) -> Result<Reply, CommandError> {
    let edit = validated(given)?;
    let mut update = TaskUpdate::load_any(context, task)?;
    epoch.map_or(Ok(()), |epoch| task_update::check_epoch(&update, epoch))?;
    check_editor(context, &update, &edit)?;
    if let Some(criteria) = edit.criteria.as_deref().filter(|it| it.is_empty())
        && !update.is_to_do()
    {
        settings::criteria(criteria)?;
    }
    let mut changed = Vec::from_iter(set_project(&mut update, edit.project)?);
    if !changed.is_empty() {
        settings::check_plan_settings(context.state, &mut update.workflow)?;
    }
    changed.extend(set_placement(context.state, &mut update, edit.placement.unwrap_or_default())?);
    changed.extend(schedules::edit(context, &mut update, edit.repeat.as_ref())?);
    let is_unstarted =
        !update.is_to_do() && matches!(update.workflow.stage, Stage::Waiting | Stage::Ready);
    if is_unstarted && update.workflow.is_stacked() && changed.contains(&"project") {
        // A task stacks only on dependencies in its own repository.
        update.enqueue(context)?;
    }
    if is_unstarted && !changed.is_empty() && update.workflow.stage == Stage::Ready {
        if let Some(project) = lifecycle::inherited_project(context.state, &update.workflow)? {
            update.workflow.project = project;
        }
        timers::schedule_assignment_from(context, task)?;
    }
    conversations::mark_active(context)?;
    let old_details = lookup::text(context.state, task)?.unwrap_or_default();
    let details = edit.details.filter(|details| *details != old_details);
    rows::save_text(context.state, task, details.as_deref())?;
    if edit.criteria.as_ref().is_some_and(|criteria| *criteria != update.workflow.criteria) {
        update.workflow.withdraw_approval();
    }
    let instructions = [
        ("title", update.task.title.clone().unwrap_or_default()),
        ("description", old_details),
        ("acceptance criteria", update.workflow.criteria.join("\n")),
    ];
    let priority = edit.priority.map(priorities::stored);
    let tokens_max = edit.tokens_max.map(|tokens| (tokens > 0).then_some(tokens));
    let changes = [
        ("title", replace(&mut update.task.title, edit.title.map(Some))),
        ("description", details.is_some()),
        ("acceptance criteria", replace(&mut update.workflow.criteria, edit.criteria)),
        ("idle timeout", replace(&mut update.workflow.lease_ticks, edit.lease_ticks)),
        ("token budget", replace(&mut update.workflow.tokens_max, tokens_max)),
        ("priority", replace(&mut update.workflow.priority, priority)),
    ];
    changed.extend(changed_names(changes));
    let replaced = instructions.into_iter().filter(|(name, _)| changed.contains(name));
    let replaced: Vec<String> = replaced.map(|(_, text)| text).collect();
    if !replaced.is_empty() {
        task_update::check_goal_is_editable(&update)?;
    }
    if changed.is_empty() {
        return Ok(Reply::Moved { stage: update.workflow.stage, epoch: update.workflow.epoch });
    }
    schedules::check_retry(context.state, &update)?;
    let mut summary = changed.join(", ");
    if !edit.reason.is_empty() {
        summary.push_str(&format!(" ({})", edit.reason));
    }
    update.workflow.count_edit();
    update.add_edit(context, &summary, replaced)?;
    if changed.contains(&"priority") {
        // The task may have moved ahead of a scheduler run that is under way.
        timers::schedule_assignment(context)?;
    }
    // The priority is no part of the agent's instructions.
    if changed != ["priority"] {
        consent::record_instructions(context, &mut update.workflow)?;
        notifications::notify_edited(context, &update, &summary)?;
    }
    update.save_any(context)
}

/// Checks the fields as for a new task, and returns them trimmed.
fn validated(given: &Edit) -> Result<Edit, Rejection> {
    if *given == (Edit { reason: given.reason.clone(), ..Edit::default() }) {
        let rule = "must change at least one of title, details, criteria, lease, max_tokens, \
                    project, agent, model and machine";
        return Err(Rejection::invalid("edit", rule));
    }
    let title = given.title.as_deref();
    let title = title.map(|title| texts::trimmed_line("title", title, TASK_TITLE_CHARS_MAX));
    let title = title.transpose()?.map(String::from);
    let details = given.details.as_deref().unwrap_or_default();
    texts::check_length("details", details, TASK_TEXT_CHARS_MAX)?;
    let checked = |lines: &[String]| {
        if lines.is_empty() { Ok(Vec::new()) } else { settings::criteria(lines) }
    };
    let criteria = given.criteria.as_deref().map(checked).transpose()?;
    given.lease_ticks.map_or(Ok(()), settings::check_lease)?;
    texts::check_length("text", &given.reason, team::NOTE_CHARS_MAX)?;
    let reason = given.reason.trim_matches(texts::is_blank).into();
    let project =
        given.project.as_deref().map(|it| settings::project("project", it)).transpose()?;
    Ok(Edit { title, criteria, reason, project, ..given.clone() })
}

/// Sets the project, and returns the field's name if it changed.
fn set_project(
    update: &mut TaskUpdate,
    given: Option<String>,
) -> Result<Option<&'static str>, Rejection> {
    if !replace(&mut update.workflow.project, given) {
        return Ok(None);
    }
    if update.workflow.epoch > Epoch(0) {
        let why = "its project cannot change after work has begun, so add a new task";
        return Err(update.conflict(why));
    }
    Ok(Some("project"))
}

/// Sets the given parts of the placement, and returns the names of those that changed.
fn set_placement(
    state: &dyn Read,
    update: &mut TaskUpdate,
    given: Placement,
) -> Result<Vec<&'static str>, CommandError> {
    if given.is_empty() {
        return Ok(Vec::new());
    }
    let old = update.workflow.placement.clone().unwrap_or_default();
    let part = |given: Option<String>, old: &Option<String>| {
        given.or_else(|| old.clone()).filter(|value| !value.is_empty())
    };
    let profile = part(given.profile, &old.profile);
    // A profile brings its own agent, and takes it along when it is cleared.
    let own_agent =
        if profile.is_none() && old.profile.is_none() { old.agent.clone() } else { None };
    let wanted = Placement {
        agent: part(given.agent, &own_agent),
        model: part(given.model, &old.model),
        machine: part(given.machine, &old.machine),
        profile,
        needs: given.needs.or_else(|| old.needs.clone()),
    };
    update.workflow.placement = settings::placement(state, Some(&wanted))?;
    let new = update.workflow.placement.clone().unwrap_or_default();
    if new != old && update.workflow.started.is_some() && update.workflow.stage == Stage::InProgress
    {
        let why = "its agent, model and machine cannot change while an agent runs";
        return Err(update.conflict(why).into());
    }
    let changes = [
        ("agent", new.agent != old.agent),
        ("model", new.model != old.model),
        ("machine", new.machine != old.machine),
        ("profile", new.profile != old.profile),
        ("needs", new.needs != old.needs),
    ];
    Ok(changed_names(changes).collect())
}

fn changed_names<const N: usize>(
    fields: [(&'static str, bool); N],
) -> impl Iterator<Item = &'static str> {
    fields.into_iter().filter_map(|(name, is_changed)| is_changed.then_some(name))
}

fn check_editor(context: &Context<'_>, update: &TaskUpdate, edit: &Edit) -> Result<(), Rejection> {
    update.check_can_manage()?;
    if update.workflow.stage.status().is_finished() {
        return Err(update.conflict("a finished task cannot be edited"));
    }
    // Workers start agents only for what a person has written or confirmed.
    if update.workflow.is_confirmed && !update.is_by_person() {
        return Err(Rejection::forbidden(
            "caller: only a person may edit a task that a person wrote or confirmed; add a comment \
             instead",
        ));
    }
    if edit.tokens_max.is_some() {
        people::check_person(context)?;
    }
    Ok(())
}

/// Replaces a field if a value is given, and returns whether the field changed.
fn replace<T: PartialEq>(field: &mut T, value: Option<T>) -> bool {
    let Some(value) = value.filter(|value| *value != *field) else { return false };
    *field = value;
    true
}

/// Adds a comment to the history. A person's comment on a parent also goes to its open subtasks.
pub(super) fn comment(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Option<Epoch>,
    comment: &Comment,
) -> Result<Reply, CommandError> {
    settings::check_comment(comment)?;
    let mut update = TaskUpdate::load_any(context, task)?;
    epoch.map_or(Ok(()), |epoch| task_update::check_epoch(&update, epoch))?;
    if update.workflow.owner.as_ref() != Some(&update.by) && update.check_can_manage().is_err() {
        let what = "caller: only a person or the task's author, approver or owner may comment";
        return Err(Rejection::forbidden(what).into());
    }
    if briefs::comments_left(context.state, task)? == 0 {
        return Err(Rejection::full(format!(
            "task {task}: has 25 comments since its latest submission, which is the limit; send a \
             message instead"
        ))
        .into());
    }
    conversations::mark_active(context)?;
    let text = comment.text.trim_matches(texts::is_blank);
    let step = update.step(context, StepKind::Commented, text)?;
    let is_pending =
        update.is_by_person() && update.workflow.stage == Stage::Review && comment.file.is_some();
    let detail = is_pending.then_some(StepDetail::Pending);
    let step = Step { file: comment.file.clone(), line: comment.line, detail, ..step };
    update.push_step(context.state, &step)?;
    consent::record_instructions(context, &mut update.workflow)?;
    if update.is_by_person()
        && update.workflow.epoch != Epoch(0)
        && matches!(
            update.workflow.stage,
            Stage::Waiting | Stage::Ready | Stage::InProgress | Stage::Escalated
        )
    {
        update.workflow.has_new_comment = true;
        if update.workflow.hold() == Some(&Hold::Answer) {
            timers::schedule_release(context)?;
        }
    }
    // A message could not be taken back. The brief of a change request has the comment.
    if !is_pending {
        notifications::notify_commented(context, &update, &step)?;
    }
    let mut open = lookup::subtasks(context.state, &update.workflow)?;
    open.retain(|it| {
        update.is_by_person() && !it.status.is_finished() && it.stage() != Stage::Merging
    });
    let reply = update.save_any(context)?;
    for subtask in open {
        self::comment(context, subtask.id, None, comment)?;
    }
    Ok(reply)
}

/// Replaces the text of the caller's pending comment. Without a text, deletes the comment.
pub(super) fn edit_comment(
    context: &mut Context<'_>,
    task: TaskId,
    number: u64,
    text: Option<&str>,
) -> Result<Reply, CommandError> {
    if let Some(text) = text {
        settings::check_comment(&Comment { text: text.into(), file: None, line: None })?;
    }
    let mut update = TaskUpdate::load(context, task)?;
    let pending = briefs::pending_comments(context.state, task, &update.workflow)?;
    let Some((_, old)) = pending.into_iter().find(|(found, _)| *found == number) else {
        let what = "the comment was sent or deleted, or its review has ended; add a new comment";
        return Err(Rejection::conflict(what).into());
    };
    if old.by != update.by {
        return Err(Rejection::forbidden("caller: only its author may change a comment").into());
    }
    conversations::mark_active(context)?;
    let machine = update.machine(context)?;
    let step = match text {
        Some(text) => Step { text: text.trim_matches(texts::is_blank).into(), machine, ..old },
        None => Step { at: old.at, ..update.step(context, StepKind::Deleted, "")? },
    };
    tables::STEPS.put(context.state, (task, number), &step)?;
    consent::record_instructions(context, &mut update.workflow)?;
    update.save(context)
}
