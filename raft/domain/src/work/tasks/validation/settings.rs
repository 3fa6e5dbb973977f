//! Checks a task's texts and settings, and returns them as they are stored.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{Epoch, TaskId};

use crate::conversation::{meetings, profiles};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Read;
use crate::protocol::command::board::{Comment, Placement};
use crate::protocol::command::landing::{Change, ChangePlan};
use crate::protocol::command::tasks::Metadata;
use crate::protocol::limits::repos::CHANGE_ID_BYTES_MAX;
use crate::protocol::limits::{self, AGENT_NAME_CHARS_MAX, TASK_URI_BYTES_MAX, team};
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::texts;
use crate::work::repos;
use crate::work::tasks::model::{Stage, Workflow};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::validation::plan_checks;

/// Checks the choices about a task's change; `None` if there are none.
pub(crate) fn change(given: Option<&ChangePlan>) -> Result<Option<ChangePlan>, Rejection> {
    let Some(plan) = given.filter(|plan| **plan != ChangePlan::default()) else { return Ok(None) };
    plan.branch.as_deref().map_or(Ok(()), repos::check_target_branch)?;
    if let Some(url) = &plan.issue {
        texts::check_line("issue", url, TASK_URI_BYTES_MAX)?;
        if url.contains(' ') || !(url.starts_with("https://") || url.starts_with("http://")) {
            return Err(Rejection::invalid("issue", "must be an http or https URL"));
        }
    }
    if plan.reverts.is_some() {
        return Err(Rejection::invalid("reverts", "is set only by `nexus task revert`"));
    }
    Ok(Some(plan.clone()))
}

/// Checks that the owner is not also the approver.
pub(crate) fn check_owner(work: &Workflow, owner: Option<&str>) -> Result<(), Rejection> {
    if owner.is_some() && owner == work.approver.as_deref() {
        return Err(Rejection::invalid("owner", "is the task's approver; choose another owner"));
    }
    Ok(())
}

/// Checks the name of an offer or repository, and returns it as it is compared.
pub(crate) fn project_name(field: &str, given: &str) -> Result<String, Rejection> {
    project(field, texts::trimmed_line(field, given, team::LINE_CHARS_MAX)?)
}

/// Checks a placement, and returns it trimmed and with its profile's agent; `None` if it requires
/// nothing.
pub(crate) fn placement(
    state: &dyn Read,
    given: Option<&Placement>,
) -> Result<Option<Placement>, CommandError> {
    let Some(Placement { agent, model, machine, profile, needs }) = given else { return Ok(None) };
    let line = |field: &str, text: &Option<String>| {
        let text = text.as_deref().map(|it| texts::trimmed_line(field, it, AGENT_NAME_CHARS_MAX));
        text.transpose().map(|text| text.map(String::from))
    };
    let mut placement = Placement {
        agent: line("agent", agent)?,
        model: line("model", model)?,
        machine: line("machine", machine)?,
        profile: line("profile", profile)?,
        needs: Some(crate::protocol::labels::normalized(
            "needs",
            needs.as_deref().unwrap_or_default(),
        )?)
        .filter(|needs| !needs.is_empty()),
    };
    resolve_profile(state, &mut placement)?;
    Ok((!placement.is_empty()).then_some(placement))
}

/// Checks the name of a project, which may be empty, and returns it as it is compared.
pub(crate) fn project(field: &str, given: &str) -> Result<String, Rejection> {
    let name = given.trim();
    if name.contains(['/', '\\']) || !texts::is_plain(name) || name.len() > team::LINE_CHARS_MAX {
        return Err(Rejection::invalid(field, "must be the name of a folder, without its path"));
    }
    Ok(name.to_ascii_lowercase())
}

pub(crate) fn check_lease(ticks: u64) -> Result<(), Rejection> {
    if (1_000..=team::ASSIGNMENT_TICKS_MAX).contains(&ticks) {
        return Ok(());
    }
    Err(Rejection::invalid("lease", "must be between 1 second and 1 day"))
}

/// Checks acceptance criteria, and returns them trimmed.
pub(crate) fn criteria(given: &[String]) -> Result<Vec<String>, Rejection> {
    if !(1..=team::CRITERIA_MAX).contains(&given.len()) {
        let rule = "must be 1 to 20 acceptance criteria, one line each";
        return Err(Rejection::invalid("criteria", rule));
    }
    let checked = |(index, line): (usize, &String)| {
        texts::trimmed_line(&format!("criteria[{index}]"), line, team::LINE_CHARS_MAX)
            .map(String::from)
    };
    given.iter().enumerate().map(checked).collect()
}

pub(crate) fn needs(
    context: &Context<'_>,
    task: TaskId,
    given: &[TaskId],
) -> Result<Vec<TaskId>, CommandError> {
    let state: &dyn Read = &*context.state;
    let refuse = |rule: String| Err(Rejection::invalid("depends_on", rule).into());
    let needs: BTreeSet<TaskId> = given.iter().copied().collect();
    if needs.len() > team::DEPENDENCIES_MAX {
        return refuse("must be at most 16 tasks; group more under an intermediate task".into());
    }
    for needed in &needs {
        if *needed == task {
            return refuse(format!("task {task} cannot depend on itself; leave it out"));
        }
        let missing = || Rejection::not_found(EntityKind::Dependency, needed);
        let other = lookup::task(state, *needed)?.ok_or_else(missing)?;
        if other.live_schedule().is_some() {
            return refuse(format!(
                "task {needed} is a schedule, which is never done; leave it out"
            ));
        }
        if other.stage_as_dependency() == Stage::Cancelled {
            return refuse(format!("task {needed} {}; leave it out", other.stage().words()));
        }
        let others = lookup::dependents(state, *needed)?;
        if others.len() >= team::DEPENDENTS_MAX && !others.contains(&task) {
            return refuse(format!(
                "100 tasks already depend on task {needed}, which is the limit; depend on one of \
                 those"
            ));
        }
    }
    // A new task has no dependents, so the walk follows dependents.
    let mut behind = BTreeSet::new();
    let mut next = lookup::dependents(state, task)?;
    while let Some(other) = next.pop() {
        if needs.contains(&other) {
            return refuse(format!(
                "task {other} depends on task {task}, so this would create a cycle"
            ));
        }
        if behind.len() >= team::SCAN_MAX {
            return refuse(
                "more than 1,000 tasks depend on this one; create a new task instead".into(),
            );
        }
        if behind.insert(other) {
            next.extend(lookup::dependents(state, other)?);
        }
    }
    Ok(needs.into_iter().collect())
}

/// Gives a placement the agent of its profile, if it has one.
pub(crate) fn resolve_profile(
    state: &dyn Read,
    placement: &mut Placement,
) -> Result<(), CommandError> {
    let Some(name) = &placement.profile else { return Ok(()) };
    let profile = profiles::existing(state, name)?;
    let name = profile.name;
    let agent = profile.settings.agent;
    if placement.agent.as_ref().is_some_and(|given| !given.eq_ignore_ascii_case(&agent)) {
        let rule = format!("differs from that of the profile {name}; give only one of the two");
        return Err(Rejection::invalid("agent", rule).into());
    }
    placement.profile = Some(name);
    placement.agent = Some(agent);
    Ok(())
}

/// Checks the settings of a parent that has not begun. Its repository defaults to the only one.
pub(crate) fn check_plan_settings(
    state: &dyn Read,
    work: &mut Workflow,
) -> Result<(), CommandError> {
    if work.breakdown.is_none() || work.epoch > Epoch(0) {
        return Ok(());
    }
    check_plan_owner(work, work.owner.as_deref())?;
    if work.is_stacked() {
        let rule = "cannot be used with a plan, whose subtasks are always stacked; leave it out";
        return Err(Rejection::invalid("stack", rule).into());
    }
    let known = plan_checks::repository_names(state)?;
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
pub(crate) fn check_plan_owner(work: &Workflow, owner: Option<&str>) -> Result<(), Rejection> {
    if work.breakdown.is_some() && owner.is_some() {
        return Err(Rejection::invalid("owner", "only a worker's agent can plan; leave it out"));
    }
    Ok(())
}

pub(crate) fn check_title_and_text(
    title: Option<&str>,
    text: Option<&str>,
) -> Result<(), Rejection> {
    if let Some(title) = title {
        texts::check_line("title", title, limits::TASK_TITLE_CHARS_MAX)?;
    }
    if text.is_some_and(|text| !texts::has_at_most(text, limits::TASK_TEXT_CHARS_MAX)) {
        return Err(Rejection::invalid("text", "must have at most 32,000 characters"));
    }
    Ok(())
}

pub(crate) fn check_metadata(metadata: &Metadata) -> Result<(), Rejection> {
    if metadata.json.len() > limits::TASK_METADATA_BYTES_MAX {
        let rule =
            "must have at most 16,384 bytes; put longer content in a document and refer to it here";
        return Err(Rejection::invalid("metadata", rule));
    }
    if metadata.target.len() > limits::TASK_TARGET_BYTES_MAX {
        return Err(Rejection::invalid("metadata.target", "must have at most 512 bytes"));
    }
    Ok(())
}

/// Checks that a task's source meeting exists; the task may outlive it.
pub(crate) fn check_meeting(state: &dyn Read, meeting: Option<&str>) -> Result<(), CommandError> {
    match meeting {
        Some(id) if !meetings::exists(state, id)? => {
            Err(Rejection::not_found(EntityKind::Meeting, id).into())
        }
        Some(_) | None => Ok(()),
    }
}

pub(crate) fn check_comment(comment: &Comment) -> Result<(), Rejection> {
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

pub(crate) fn check_change(change: &Change) -> Result<(), Rejection> {
    let is_hex = change.id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_hex || !(1..=CHANGE_ID_BYTES_MAX).contains(&change.id.len()) {
        return Err(Rejection::invalid("change", "must have an id of 1 to 128 hex digits"));
    }
    Ok(())
}
