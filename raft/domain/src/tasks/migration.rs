//! Task migration: when a started agent moves to another machine, its task moves too, and continues
//! under that machine's offer.

use alloc::format;
use alloc::string::String;

use super::card::Card;
use super::machines::Machines;
use super::{Stage, StepKind, Work, failover, leases, routing, scheduler};
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::store::{Direction, Fault, Read};
use crate::tasks::Task;
use crate::{NodeId, agents, cluster, tables};

/// Returns the task in progress for which a session was started.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn started_for(state: &dyn Read, agent: &str, session: &str) -> Result<Option<Task>, Fault> {
    let range = tables::IN_PROGRESS.prefix_range::<String>(&format!("{agent}:{session}"));
    for key in tables::IN_PROGRESS.keys(state, range, Direction::Forward).take(team::SCAN_MAX) {
        let task = tables::TASKS.require(state, key?.1)?;
        if task.work.as_ref().is_some_and(|work| work.started.is_some()) {
            return Ok(Some(task));
        }
    }
    Ok(None)
}

/// Returns the machine to which the session of a task's owner was moved, if it ever was.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn moved_to(state: &dyn Read, work: &Work) -> Result<Option<NodeId>, Fault> {
    let Some((agent, session)) = work.owner.as_ref().and_then(|owner| owner.split_once(':')) else {
        return Ok(None);
    };
    Ok(agents::session_owner(state, agent, session)?.map(|owner| owner.node))
}

/// Continues a session's task on the machine to which the session has just moved, or queues it
/// until that machine has capacity. The task of a repository may then go to any of its workers.
pub(crate) fn follow_session(
    context: &mut Context<'_>,
    (agent, session): (&str, &str),
    to: NodeId,
) -> Result<(), CommandError> {
    let Some(task) = started_for(context.state, agent, session)? else { return Ok(()) };
    let mut card = Card::load(context, task.id)?;
    let machine_name = cluster::display_name(context.state, to)?;
    card.add_step(
        context,
        StepKind::Assigned,
        &format!("to {machine_name}, where its agent has moved"),
        None,
    )?;
    let machines = Machines::load(context.state)?;
    let has_capacity = if card.work.repo().is_some() {
        failover::follow(&machines, &mut card.work, to)
            && routing::may_run(context.state, &machines.trust, &card.work, to)?
    } else {
        scheduler::find_capacity(context.state, &machines, &mut card.work)? == Some(true)
    };
    if has_capacity {
        // Late reports from the old machine must not count, but tokens and time keep accumulating.
        card.work.epoch = card.work.epoch.next();
        leases::renew(&mut card, context.now.tick);
    } else {
        card.enter(Stage::Ready, context.now.tick);
    }
    card.save(context)?;
    Ok(scheduler::schedule_assignment(context)?)
}
