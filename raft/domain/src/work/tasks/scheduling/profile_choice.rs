//! The profile that a task names. Its agent is copied into the task's placement, by which the
//! scheduler chooses a machine. The worker reads the other settings whenever it starts the agent.

use alloc::format;

use crate::kernel::context::{CommandError, Context};
use crate::protocol::limits::profiles::FOLLOWING_TASKS_MAX;
use crate::protocol::rejection::Rejection;
use crate::work::tasks::model::StepKind;
use crate::work::tasks::queries::lists;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::timers;

/// Gives the unfinished tasks of a profile its new agent. Refuses if one has started another.
pub(crate) fn follow_profile(
    context: &mut Context<'_>,
    name: &str,
    agent: &str,
) -> Result<(), CommandError> {
    let ids = lists::with_profile(context.state, name, FOLLOWING_TASKS_MAX.saturating_add(1))?;
    for id in &ids {
        let mut update = TaskUpdate::load(context, *id)?;
        let is_started = update.workflow.started.is_some();
        let placement = update.workflow.placement.get_or_insert_default();
        if placement.agent.as_deref() == Some(agent) {
            continue;
        }
        if is_started {
            return Err(Rejection::conflict(format!(
                "agent: cannot change, because task {id} has started with this profile; finish or \
                 cancel that task, or add another profile"
            ))
            .into());
        }
        if ids.len() > FOLLOWING_TASKS_MAX {
            let what = "agent: cannot change while more than 50 tasks use this profile; add \
                another profile";
            return Err(Rejection::full(what).into());
        }
        placement.agent = Some(agent.into());
        update.add_step(
            context,
            StepKind::Edited,
            &format!("agent (profile {name} changed)"),
            None,
        )?;
        update.save(context)?;
        timers::schedule_assignment_from(context, *id)?;
    }
    Ok(())
}
