//! Creates a task with criteria, and replaces its dependencies.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::{people, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::board::Plan;
use crate::protocol::limits::{TASK_TITLE_CHARS_MAX, team};
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::consent;
use crate::work::tasks::model::{Breakdown, Stage, StepKind, Workflow};
use crate::work::tasks::queries::{lookup, priorities, stacks};
use crate::work::tasks::updates::new_tasks::{self, NewTask};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{keys, timers};
use crate::work::tasks::validation::settings;
use crate::work::tasks::{schedules, tables};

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
    let work = Workflow {
        criteria: if omits_criteria { Vec::new() } else { settings::criteria(&plan.criteria)? },
        project: settings::project("project", &plan.project)?,
        placement: settings::placement(context.state, plan.placement.as_ref())?,
        owner: named(EntityKind::Owner, &plan.owner)?,
        approver: named(EntityKind::Approver, &plan.approver)?,
        is_risky: plan.is_risky,
        is_confirmed: people::is_person(&by),
        lease_ticks: plan.lease_ticks.unwrap_or(team::LEASE_TICKS),
        tokens_max: plan.tokens_max,
        priority: plan.priority.and_then(priorities::stored),
        change: settings::change(plan.change.as_ref())?,
        breakdown: (plan.is_planned == Some(true)).then(Breakdown::default),
        ..Workflow::default()
    };
    settings::check_owner(&work, work.owner.as_deref())?;
    let approver = work.approver.as_deref().unwrap_or_default();
    if tokens::token_of(approver).is_some() {
        let rule = "uses an agent token, which cannot review tasks; choose another approver";
        return Err(Rejection::invalid("approver", rule).into());
    }
    settings::check_lease(work.lease_ticks)?;
    let wanted = NewTask {
        source_meeting: plan.room.as_deref(),
        metadata: plan.metadata.as_ref(),
        ttl: None,
        title: Some(title),
        text: plan.text.as_deref(),
    };
    let mut update = TaskUpdate { task: new_tasks::new(context, &wanted)?, workflow: work, by };
    let id = update.task.id;
    update.workflow.needs = settings::needs(context, id, &plan.needs)?;
    settings::check_plan_settings(context.state, &mut update.workflow)?;
    keys::assign(context.state, &mut update.task, plan.key.as_deref())?;
    consent::record_creation(context, &mut update.workflow)?;
    if let Some(repeat) = &plan.repeat {
        schedules::create(context, &mut update, repeat)?;
    }
    if plan.is_to_do == Some(true) || plan.repeat.is_some() {
        update.save_any(context)?;
    } else {
        update.launch(context)?;
    }
    Ok(lookup::answer(context.state, &tables::TASKS.require(context.state, id)?)?)
}

/// Replaces a task's dependencies.
pub(super) fn depend(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    given: &[TaskId],
) -> Result<(), CommandError> {
    schedules::check_needs(&update.task, given)?;
    let needs = settings::needs(context, update.task.id, given)?;
    if needs != update.workflow.needs {
        let text = describe_needs(&needs);
        update.add_step(context, StepKind::Edited, &text, None)?;
    }
    update.workflow.needs = needs;
    if stacks::builds_on(context.state, given, update.task.id)? {
        let rule = "has a task that builds on this one's result, so this would create a cycle";
        return Err(Rejection::invalid("depends_on", rule).into());
    }
    if update.is_to_do() {
        return Ok(());
    }
    if matches!(update.workflow.stage, Stage::Waiting | Stage::Ready) {
        update.enqueue_and_begin(context)?;
    }
    if update.workflow.ledger().is_some() {
        // A removed dependency may have been the one that needed consent.
        timers::schedule_assignment_from(context, update.task.id)?;
    }
    Ok(())
}

/// Returns the history's text for a task's new dependencies.
fn describe_needs(needs: &[TaskId]) -> String {
    if needs.is_empty() {
        return "dependencies (none)".into();
    }
    let numbers: Vec<String> = needs.iter().map(|id| format!("#{id}")).collect();
    format!("dependencies (now {})", numbers.join(", "))
}
