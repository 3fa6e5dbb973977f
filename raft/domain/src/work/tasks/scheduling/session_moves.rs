//! Moves a task to the machine to which its agent's session has moved.

use alloc::format;

use nexus_ids::NodeId;

use crate::cluster;
use crate::kernel::context::{CommandError, Context};
use crate::work::tasks::model::{Stage, StepKind};
use crate::work::tasks::queries::machines::Machines;
use crate::work::tasks::queries::{routing, whereabouts};
use crate::work::tasks::scheduling::failover;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{lifecycle, timers};

/// Continues a session's task on the machine to which the session has just moved, or queues it
/// until that machine has capacity. The task may then go to any of its workers.
pub(crate) fn follow_session(
    context: &mut Context<'_>,
    agent: &str,
    session: &str,
    to: NodeId,
) -> Result<(), CommandError> {
    let Some(task) = whereabouts::started_for(context.state, agent, session)? else {
        return Ok(());
    };
    let mut update = TaskUpdate::load(context, task.id)?;
    let machine_name = cluster::display_name(context.state, to)?;
    update.add_step(
        context,
        StepKind::Assigned,
        &format!("to {machine_name}, where its agent has moved"),
        None,
    )?;
    let machines = Machines::load(context.state)?;
    let has_capacity = failover::follow(&machines, &mut update.workflow, to)
        && routing::may_run(context.state, &machines.trust, &update.workflow, to)?;
    if has_capacity {
        // Late reports from the old machine must not count, but tokens and time keep accumulating.
        update.workflow.move_attempt(to);
        lifecycle::renew(&mut update, context.now.tick);
    } else {
        update.enter(Stage::Ready);
    }
    update.save(context)?;
    Ok(timers::schedule_assignment(context)?)
}
