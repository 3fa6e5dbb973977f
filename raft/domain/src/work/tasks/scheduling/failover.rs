//! Failover: the tasks and merges of a repository leave a machine that is away, and continue on
//! another worker. No failure is counted.
//!
//! Any change of a machine's state or offers sets one timer. Its entry compares the state with the
//! rules, so a machine that is back by then keeps its work.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId, TaskId};

use crate::cluster;
use crate::conversation::conversations::node_state;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits::team;
use crate::protocol::reply::Reply;
use crate::work::tasks::model::{Stage, Started, StepKind, Workflow};
use crate::work::tasks::queries::machines::Machines;
use crate::work::tasks::queries::{fitness, mergers, routing, whereabouts};
use crate::work::tasks::tables::WORKER_CONFIGS;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::{queue_order, timers};
use crate::work::wording::{Absence, RepoText};
use crate::work::{agents, consent, repos};

/// Moves a batch of stranded tasks, and sets the timer again if there are more.
pub(crate) fn fail_over(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    // Holds for consent and pending settings also depend on the machines that are up.
    timers::schedule_release(context)?;
    for repo in repos::all(context.state)? {
        consent::schedule_settling(context, &repo)?;
    }
    if let Some(id) = routing::first_declined_by_all(context.state)? {
        let mut update = TaskUpdate::load(context, id)?;
        update.escalate(context, "consent was declined on every machine that can take it")?;
        update.save(context)?;
        timers::schedule_failover(context)?;
        return Ok(Reply::fired(1));
    }
    let mut stranded = stranded(context.state)?;
    if stranded.len() > team::ASSIGNED_MAX {
        stranded.truncate(team::ASSIGNED_MAX);
        timers::schedule_failover(context)?;
    }
    for id in &stranded {
        let mut update = TaskUpdate::load(context, *id)?;
        if let Some((node, absence)) = absence(context.state, &update.workflow)? {
            let machine = cluster::display_name(context.state, node)?;
            let why = RepoText::Absent { machine: &machine, absence }.render();
            interrupt(context, &mut update, why)?;
        }
        queue_order::hold_if_needed(context.state, &mut update)?;
        // Saving the first task of a queue corrects its merger.
        update.save(context)?;
    }
    Ok(Reply::fired(stranded.len()))
}

/// Returns the tasks whose worker is absent, and those whose merger has to change.
pub(crate) fn stranded(state: &dyn Read) -> Result<Vec<TaskId>, Fault> {
    let mut stranded = mergers::needing_merger(state)?;
    for task in whereabouts::on_workers(state) {
        let task = task?;
        if let Some(work) = &task.workflow
            && absence(state, work)?.is_some()
        {
            stranded.push(task.id);
        }
    }
    Ok(stranded)
}

/// Returns the machine of a repository's task in progress, if it cannot continue the task.
fn absence(state: &dyn Read, work: &Workflow) -> Result<Option<(NodeId, Absence)>, Fault> {
    let (Stage::InProgress, Some(repo), Some(started)) = (work.stage, work.repo(), &work.started)
    else {
        return Ok(None);
    };
    let config = WORKER_CONFIGS.get(state, started.node)?.unwrap_or_default();
    let absence = match node_state(state, started.node)? {
        NodeState::Asleep => Some(Absence::Asleep),
        NodeState::Down => Some(Absence::Offline),
        NodeState::Up => {
            let needs = fitness::needs(work, repos::repository(state, repo)?.as_ref());
            let is_worker = config.offer_in(repo).is_some() && config.has_labels(&needs);
            (!is_worker).then_some(Absence::NoWorker)
        }
    };
    Ok(absence.map(|absence| (started.node, absence)))
}

/// Makes a task ready again. It keeps its session, its checkpoint and its previous machine.
pub(crate) fn interrupt(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    why: String,
) -> Result<(), Fault> {
    tally::count(context.state, "tasks_interrupted")?;
    update.add_step(context, StepKind::Interrupted, &why, None)?;
    update.enter(Stage::Ready);
    if let Some(code) = &mut update.workflow.code {
        code.interruption = Some(why);
    }
    Ok(())
}

/// Continues the started agent of a repository's task on the best worker. Returns `false` if none
/// can take the task now.
pub(super) fn resume(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    machines: &Machines,
) -> Result<bool, Fault> {
    let last = update.workflow.started.as_ref().map(|started| started.node);
    let previous = whereabouts::moved_to(context.state, &update.workflow)?.or(last);
    let Some((node, offer)) = machines.choose(context.state, &update.workflow, previous)? else {
        return Ok(false);
    };
    update.workflow.started = Some(Started { node, project: offer.project.clone() });
    if let Some(session) =
        update.workflow.owner.as_ref().and_then(|owner| owner.caller_kind().conversation())
    {
        agents::follow_task(context, session, node)?;
    }
    if let Some(last) = last.filter(|last| *last != node) {
        let machine = cluster::display_name(context.state, node)?;
        let text = RepoText::Resumed { machine: &machine }.render();
        update.add_step(context, StepKind::Assigned, &text, None)?;
        let from = cluster::display_name(context.state, last)?;
        let why = RepoText::Moved { from: &from, to: &machine }.render();
        if let Some(code) = &mut update.workflow.code {
            code.interruption.get_or_insert(why);
        }
    }
    update.begin(context)?;
    Ok(true)
}

/// Puts a repository's task on the machine to which a person has moved its session, and returns
/// whether that machine can take it now.
pub(super) fn follow(machines: &Machines, work: &mut Workflow, to: NodeId) -> bool {
    if let Some(started) = &mut work.started {
        started.node = to;
    }
    // The move overrides the machine that the task names.
    if let Some(placement) = &mut work.placement {
        placement.machine = None;
    }
    work.placement.take_if(|placement| placement.is_empty());
    machines.get(to).is_some_and(|machine| machine.check(work, work.repo()).is_ok())
}
