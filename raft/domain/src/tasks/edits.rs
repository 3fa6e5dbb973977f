//! Edits of a task, and comments on it. Neither changes the task's stage.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::{
    Stage, Step, StepKind, Work, breakdown, code, commands, leases, notifications, plans,
    scheduler, steps,
};
use crate::command::board::{Comment, Edit, Placement};
use crate::context::{CommandError, Context};
use crate::limits::{TASK_TEXT_CHARS_MAX, TASK_TITLE_CHARS_MAX, team};
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::{Epoch, Rule, TaskId, consent, conversations, people, tasks, texts, wording};

/// Changes the given fields. If they already have these values, nothing is recorded.
pub(super) fn edit(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Option<Epoch>,
    given: &Edit,
) -> Result<Reply, CommandError> {
    let edit = validated(given)?;
    let mut card = Card::load_any(context, task)?;
    epoch.map_or(Ok(()), |epoch| leases::check_epoch(&card, epoch))?;
    check_editor(context, &card, &edit)?;
    let mut changed = Vec::from_iter(set_project(&mut card, edit.project)?);
    if !changed.is_empty() {
        breakdown::check_settings(context.state, &mut card.work)?;
    }
    changed.extend(set_placement(context.state, &mut card, edit.placement.unwrap_or_default())?);
    changed.extend(super::schedules::edit(context, &mut card, edit.repeat.as_ref())?);
    let is_unstarted = !card.is_to_do() && matches!(card.work.stage, Stage::Waiting | Stage::Ready);
    if is_unstarted && card.work.is_stacked() && changed.contains(&"project") {
        // A task stacks only on dependencies in its own repository.
        card.enqueue(context)?;
    }
    if is_unstarted && !changed.is_empty() && card.work.stage == Stage::Ready {
        if let Some(project) = code::inherited_project(context.state, &card.work)? {
            card.work.project = project;
        }
        scheduler::schedule_assignment_from(context, task)?;
    }
    conversations::mark_active(context)?;
    let old_details = tasks::text(context.state, task)?.unwrap_or_default();
    let details = edit.details.filter(|details| *details != old_details);
    commands::save_text(context.state, task, details.as_deref())?;
    if edit.criteria.as_ref().is_some_and(|criteria| *criteria != card.work.criteria) {
        card.work.withdraw_approval();
    }
    let priority = edit.priority.map(super::priorities::stored);
    let changes = [
        ("title", replace(&mut card.task.title, edit.title.map(Some))),
        ("description", details.is_some()),
        ("acceptance criteria", replace(&mut card.work.criteria, edit.criteria)),
        ("idle timeout", replace(&mut card.work.lease_ticks, edit.lease_ticks)),
        ("token budget", replace(&mut card.work.tokens_max, edit.tokens_max.map(Some))),
        ("priority", replace(&mut card.work.priority, priority)),
    ];
    changed.extend(changed_names(changes));
    if ["title", "description", "acceptance criteria"].iter().any(|it| changed.contains(it)) {
        breakdown::check_goal_is_editable(&card)?;
    }
    if changed.is_empty() {
        return Ok(Reply::Moved { stage: card.work.stage, epoch: card.work.epoch });
    }
    super::schedules::check_retry(context.state, &card)?;
    let mut summary = changed.join(", ");
    if !edit.reason.is_empty() {
        summary.push_str(&format!(" ({})", edit.reason));
    }
    card.add_step(context, StepKind::Edited, &summary, None)?;
    if changed.contains(&"priority") {
        // The task may have moved ahead of a scheduler run that is under way.
        scheduler::schedule_assignment(context)?;
    }
    // The priority is no part of the agent's instructions.
    if changed != ["priority"] {
        consent::record_instructions(context, &mut card.work)?;
        notifications::notify_edited(context, &card, &summary)?;
    }
    card.save_any(context)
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
    let criteria = given.criteria.as_deref().map(plans::criteria).transpose()?;
    given.lease_ticks.map_or(Ok(()), plans::check_lease)?;
    texts::check_length("text", &given.reason, team::NOTE_CHARS_MAX)?;
    let reason = given.reason.trim_matches(texts::is_blank).into();
    let project = given.project.as_deref().map(|it| plans::project("project", it)).transpose()?;
    Ok(Edit { title, criteria, reason, project, ..given.clone() })
}

/// Sets the project, and returns the field's name if it changed.
fn set_project(card: &mut Card, given: Option<String>) -> Result<Option<&'static str>, Rejection> {
    if !replace(&mut card.work.project, given) {
        return Ok(None);
    }
    if card.work.epoch > Epoch(0) {
        let why = "its project cannot change after work has begun, so add a new task";
        return Err(card.conflict(why));
    }
    Ok(Some("project"))
}

/// Sets the given parts of the placement, and returns the names of those that changed.
fn set_placement(
    state: &dyn Read,
    card: &mut Card,
    given: Placement,
) -> Result<Vec<&'static str>, CommandError> {
    if given.is_empty() {
        return Ok(Vec::new());
    }
    let old = card.work.placement.clone().unwrap_or_default();
    let part = |given: Option<String>, old: &Option<String>| {
        given.or_else(|| old.clone()).filter(|value| !value.is_empty())
    };
    let profile = part(given.profile, &old.profile);
    // A profile brings its own agent, and takes it along when it is cleared.
    let own_agent = old.agent.clone().filter(|_| profile.is_none() && old.profile.is_none());
    let wanted = Placement {
        agent: part(given.agent, &own_agent),
        model: part(given.model, &old.model),
        machine: part(given.machine, &old.machine),
        profile,
    };
    card.work.placement = plans::placement(state, Some(&wanted))?;
    let new = card.work.placement.clone().unwrap_or_default();
    if new != old && card.work.started.is_some() {
        if card.work.stage == Stage::InProgress {
            let why = "its agent, model and machine cannot change while an agent runs";
            return Err(card.conflict(why).into());
        }
        // An escalated task is reassigned next, which chooses a machine again.
        let is_pinned = card.work.repo().is_none() && card.work.stage != Stage::Escalated;
        if is_pinned && (new.agent != old.agent || new.machine != old.machine) {
            let why = "a task of `nexus task offer` stays with its agent and machine";
            return Err(card.conflict(why).into());
        }
    }
    let changes = [
        ("agent", new.agent != old.agent),
        ("model", new.model != old.model),
        ("machine", new.machine != old.machine),
        ("profile", new.profile != old.profile),
    ];
    Ok(changed_names(changes).collect())
}

fn changed_names<const N: usize>(
    fields: [(&'static str, bool); N],
) -> impl Iterator<Item = &'static str> {
    fields.into_iter().filter_map(|(name, is_changed)| is_changed.then_some(name))
}

fn check_editor(context: &Context<'_>, card: &Card, edit: &Edit) -> Result<(), Rejection> {
    card.check_can_manage()?;
    if card.work.stage.status().is_finished() {
        return Err(card.conflict("a finished task cannot be edited"));
    }
    // Workers start agents only for what a person has written or confirmed.
    if card.work.is_confirmed && !card.is_by_person() {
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
    check_comment(comment)?;
    let mut card = Card::load_any(context, task)?;
    epoch.map_or(Ok(()), |epoch| leases::check_epoch(&card, epoch))?;
    if card.work.owner.as_ref() != Some(&card.by) && card.check_can_manage().is_err() {
        let what = "caller: only a person or the task's author, approver or owner may comment";
        return Err(Rejection::forbidden(what).into());
    }
    if comments_left(context.state, task)? == 0 {
        return Err(Rejection::full(format!(
            "task {task}: has 25 comments since its latest submission, which is the limit; send a \
             message instead"
        ))
        .into());
    }
    conversations::mark_active(context)?;
    let text = comment.text.trim_matches(texts::is_blank);
    let step = card.step(context, StepKind::Commented, text)?;
    let step = Step { file: comment.file.clone(), line: comment.line, ..step };
    card.push_step(context.state, &step)?;
    consent::record_instructions(context, &mut card.work)?;
    if context.has(Rule::CommentsGetATurn)
        && card.is_by_person()
        && card.work.epoch != Epoch(0)
        && matches!(
            card.work.stage,
            Stage::Waiting | Stage::Ready | Stage::InProgress | Stage::Escalated
        )
    {
        card.work.has_new_comment = Some(true);
    }
    notifications::notify_commented(context, &card, &step)?;
    let mut open = tasks::subtasks(context.state, &card.work)?;
    open.retain(|it| {
        card.is_by_person() && !it.status.is_finished() && it.stage() != Stage::Merging
    });
    let reply = card.save_any(context)?;
    for subtask in open {
        self::comment(context, subtask.id, None, comment)?;
    }
    Ok(reply)
}

/// Returns people's comments and notes on a subtask's parent up to the plan's confirmation, oldest
/// first. The subtask has inherited their sources. Later comments are copied to it instead.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn plan_notes(state: &dyn Read, subtask: &Work) -> Result<Vec<Step>, Fault> {
    let Some(id) = subtask.parent else { return Ok(Vec::new()) };
    let parent = super::stacks::work_of(state, id)?.unwrap_or_default();
    let confirmed = parent.breakdown.as_ref().and_then(|plan| plan.confirmed_step).unwrap_or(0);
    let later = usize::try_from(parent.steps.saturating_sub(confirmed)).unwrap_or(usize::MAX);
    let mut notes = steps(state, id).skip(later).collect::<Result<Vec<_>, _>>()?;
    notes.retain(|step| {
        matches!(step.kind, StepKind::Commented | StepKind::Confirmed)
            && people::is_person(&step.by)
            && !step.text.is_empty()
    });
    notes.reverse();
    Ok(notes)
}

/// Returns a paragraph with [`plan_notes`] and the comments of [`comments_for_prompt`].
pub(super) fn comments_with_notes(
    state: &dyn Read,
    task: TaskId,
    work: &Work,
) -> Result<Option<String>, Fault> {
    list_comments(state, task, plan_notes(state, work)?)
}

/// Returns how many more comments a task takes before its next submission.
pub(super) fn comments_left(state: &dyn Read, task: TaskId) -> Result<usize, Fault> {
    Ok(team::COMMENTS_MAX.saturating_sub(recent_comments(state, task)?.steps.len()))
}

pub(super) fn check_comment(comment: &Comment) -> Result<(), Rejection> {
    if comment.text.chars().all(texts::is_blank) {
        return Err(Rejection::invalid("text", "is blank; give the text of the comment"));
    }
    texts::check_length("text", &comment.text, team::NOTE_CHARS_MAX)?;
    match (&comment.file, comment.line) {
        (_, Some(0)) => Err(Rejection::invalid("line", "must be at least 1")),
        (None, Some(_)) => Err(Rejection::invalid("line", "needs a file; give its path too")),
        (Some(file), _) => texts::check_line("file", file, team::LINE_CHARS_MAX),
        (None, None) => Ok(()),
    }
}

/// The comments since a task's latest submission, or all if it has none.
struct RecentComments {
    /// The comments, oldest first.
    steps: Vec<Step>,
    follow_submission: bool,
}

fn recent_comments(state: &dyn Read, task: TaskId) -> Result<RecentComments, Fault> {
    let mut comments = RecentComments { steps: Vec::new(), follow_submission: false };
    for step in steps(state, task) {
        let step = step?;
        if step.kind == StepKind::Submitted {
            comments.follow_submission = true;
            break;
        }
        if step.kind == StepKind::Commented {
            comments.steps.push(step);
        }
    }
    comments.steps.reverse();
    Ok(comments)
}

/// Returns a paragraph with the comments since a task's latest submission, for its owner.
///
/// Before the first submission only those of people count. Otherwise an agent could add to the
/// prompt that a person has confirmed.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn comments_for_owner(state: &dyn Read, task: TaskId) -> Result<Option<String>, Fault> {
    Ok(comments_for_prompt(state, task)?.map(|it| texts::truncate(&it, team::COMMENTS_CHARS_MAX)))
}

/// Like [`comments_for_owner`], without the size limit of a message.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn comments_for_prompt(state: &dyn Read, task: TaskId) -> Result<Option<String>, Fault> {
    list_comments(state, task, Vec::new())
}

fn list_comments(
    state: &dyn Read,
    task: TaskId,
    first: Vec<Step>,
) -> Result<Option<String>, Fault> {
    let comments = recent_comments(state, task)?;
    let mut named = Vec::new();
    for step in first.into_iter().chain(comments.steps) {
        if comments.follow_submission || people::is_person(&step.by) {
            named.push((people::name_of(state, &step.by)?, step));
        }
    }
    Ok((!named.is_empty()).then(|| wording::comment_list(&named)))
}
