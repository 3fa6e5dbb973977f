//! Creation of tasks and their dependencies.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::card::{Card, stage_of};
use super::{Action, Stage, Work, dependents, keys, priorities, profile_choice, scheduler, stacks};
use crate::command::board::{Placement, Plan};
use crate::command::landing::ChangePlan;
use crate::context::{CommandError, Context};
use crate::limits::{AGENT_NAME_CHARS_MAX, TASK_TITLE_CHARS_MAX, TASK_URI_BYTES_MAX, team};
use crate::rejection::{EntityKind, Rejection};
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::tasks::{self, NewTask};
use crate::{Rule, TaskId, consent, people, repos, tables, texts, tokens};

pub(super) fn create(context: &mut Context<'_>, plan: &Plan) -> Result<Reply, CommandError> {
    let by = context.caller()?.id.clone();
    if let Some(id) = keys::find(context.state, plan.key.as_deref())? {
        return Ok(Reply::Numbered { id: id.0 });
    }
    let omits_criteria = plan.is_to_do.is_some() && plan.criteria.is_empty();
    let title = texts::trimmed_line("title", &plan.title, TASK_TITLE_CHARS_MAX)?;
    let named = |part, name: &Option<String>| {
        name.as_ref().map(|name| people::resolve(context.state, part, name)).transpose()
    };
    let work = Work {
        criteria: if omits_criteria { Vec::new() } else { criteria(&plan.criteria)? },
        project: project("project", &plan.project)?,
        placement: placement(context.state, plan.placement.as_ref())?,
        owner: named(EntityKind::Owner, &plan.owner)?,
        approver: named(EntityKind::Approver, &plan.approver)?,
        is_risky: plan.is_risky,
        is_confirmed: people::is_person(&by),
        lease_ticks: plan.lease_ticks.unwrap_or(team::LEASE_TICKS),
        tokens_max: plan.tokens_max,
        priority: plan.priority.and_then(priorities::stored),
        change: change(plan.change.as_ref())?,
        breakdown: (plan.is_planned == Some(true)).then(super::Breakdown::default),
        ..Work::default()
    };
    check_owner(&work, work.owner.as_deref())?;
    let approver = work.approver.as_deref().unwrap_or_default();
    if tokens::token_at_version(context.version, approver).is_some() {
        let rule = "uses an agent token, which cannot review tasks; choose another approver";
        return Err(Rejection::invalid("approver", rule).into());
    }
    check_lease(work.lease_ticks)?;
    let wanted = NewTask {
        source_meeting: plan.room.as_deref(),
        metadata: plan.metadata.as_ref(),
        ttl: None,
        title: Some(title),
        text: plan.text.as_deref(),
    };
    let mut card = Card { task: tasks::new(context, &wanted)?, work, by };
    let id = card.task.id;
    card.work.needs = needs(context, id, &plan.needs)?;
    super::breakdown::check_settings(context.state, &mut card.work)?;
    keys::assign(context.state, &mut card.task, plan.key.as_deref())?;
    consent::record_creation(context, &mut card.work)?;
    if let Some(repeat) = &plan.repeat {
        super::schedules::create(context, &mut card, repeat)?;
    }
    if plan.is_to_do == Some(true) || plan.repeat.is_some() {
        card.save_any(context)?;
    } else {
        card.launch(context)?;
    }
    Ok(tasks::answer(context.state, &tables::TASKS.require(context.state, id)?)?)
}

/// Creates a task on behalf of an author, with settings from [`Work::inherited`]. The entry needs
/// no caller. [`Card::launch`] then starts the task.
pub(super) fn derive(
    context: &mut Context<'_>,
    author: &str,
    wanted: &NewTask<'_>,
    mut work: Work,
) -> Result<Card, CommandError> {
    let task = super::commands::new_by(context, wanted, Some(author))?;
    work.needs = needs(context, task.id, &work.needs)?;
    let by = context.caller.map_or(crate::chat::CLUSTER, |caller| &caller.id).into();
    Ok(Card { task, work, by })
}

/// Replaces a task's dependencies.
pub(super) fn depend(
    context: &mut Context<'_>,
    card: &mut Card,
    given: &[TaskId],
) -> Result<(), CommandError> {
    card.check_can_manage()?;
    card.check_stage(Action::Depend, "dependencies can only be changed before a task starts")?;
    super::schedules::check_needs(&card.task, given)?;
    card.work.needs = needs(context, card.task.id, given)?;
    if context.has(Rule::TasksLandAsChanges)
        && stacks::builds_on(context.state, given, card.task.id)?
    {
        let rule = "has a task that builds on this one's result, so this would create a cycle";
        return Err(Rejection::invalid("depends_on", rule).into());
    }
    if card.is_to_do() {
        return Ok(());
    }
    if matches!(card.work.stage, Stage::Waiting | Stage::Ready) {
        card.enqueue_and_begin(context)?;
    }
    if card.work.consent.is_some() {
        // A removed dependency may have been the one that needed consent.
        scheduler::schedule_assignment_from(context, card.task.id)?;
    }
    Ok(())
}

/// Removes the cancelled tasks from a task's dependencies.
pub(super) fn drop_cancelled_needs(state: &dyn Read, work: &mut Work) -> Result<(), Fault> {
    for needed in core::mem::take(&mut work.needs) {
        if stage_of(state, needed)? != Some(Stage::Cancelled) {
            work.needs.push(needed);
        }
    }
    Ok(())
}

/// Checks the choices about a task's change; `None` if there are none.
fn change(given: Option<&ChangePlan>) -> Result<Option<ChangePlan>, Rejection> {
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
pub(super) fn check_owner(work: &Work, owner: Option<&str>) -> Result<(), Rejection> {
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
pub(super) fn placement(
    state: &dyn Read,
    given: Option<&Placement>,
) -> Result<Option<Placement>, CommandError> {
    let Some(Placement { agent, model, machine, profile }) = given else { return Ok(None) };
    let line = |field: &str, text: &Option<String>| {
        let text = text.as_deref().map(|it| texts::trimmed_line(field, it, AGENT_NAME_CHARS_MAX));
        text.transpose().map(|text| text.map(String::from))
    };
    let mut placement = Placement {
        agent: line("agent", agent)?,
        model: line("model", model)?,
        machine: line("machine", machine)?,
        profile: line("profile", profile)?,
    };
    profile_choice::resolve(state, &mut placement)?;
    Ok((!placement.is_empty()).then_some(placement))
}

/// Checks the name of a project, which may be empty, and returns it as it is compared.
pub(super) fn project(field: &str, given: &str) -> Result<String, Rejection> {
    let name = given.trim();
    if name.contains(['/', '\\']) || !texts::is_plain(name) || name.len() > team::LINE_CHARS_MAX {
        return Err(Rejection::invalid(field, "must be the name of a folder, without its path"));
    }
    Ok(name.to_ascii_lowercase())
}

pub(super) fn check_lease(ticks: u64) -> Result<(), Rejection> {
    if (1_000..=team::ASSIGNMENT_TICKS_MAX).contains(&ticks) {
        return Ok(());
    }
    Err(Rejection::invalid("lease", "must be between 1 second and 1 day"))
}

/// Checks acceptance criteria, and returns them trimmed.
pub(super) fn criteria(given: &[String]) -> Result<Vec<String>, Rejection> {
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

fn needs(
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
        let other = tasks::task(state, *needed)?;
        let other = other.filter(|it| it.work.is_some() || context.has(Rule::ToDosHaveSettings));
        let other = other.ok_or_else(missing)?;
        if other.live_schedule().is_some() {
            return refuse(format!(
                "task {needed} is a schedule, which is never done; leave it out"
            ));
        }
        if other.stage_as_dependency() == Stage::Cancelled {
            return refuse(format!("task {needed} {}; leave it out", other.stage().words()));
        }
        let others = dependents(state, *needed)?;
        if others.len() >= team::DEPENDENTS_MAX && !others.contains(&task) {
            return refuse(format!(
                "100 tasks already depend on task {needed}, which is the limit; depend on one of \
                 those"
            ));
        }
    }
    // A new task has no dependents, so the walk follows dependents.
    let (mut behind, mut next) = (BTreeSet::new(), dependents(state, task)?);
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
            next.extend(dependents(state, other)?);
        }
    }
    Ok(needs.into_iter().collect())
}
