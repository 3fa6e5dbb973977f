//! Predicts what becomes of a machine's tasks if it goes offline.
//!
//! The prediction has no rules of its own. It records the absence in a copy of the state, runs the
//! failover and the scheduler there, and reads the result.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use crate::conversation::assignments::IN_PROGRESS;
use crate::conversation::{conversations, people};
use crate::kernel::clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Overlay, Read};
use crate::protocol::command::presence::{NodeChange, NodeState};
use crate::protocol::entry::Actor;
use crate::protocol::limits::team::SCAN_MAX;
use crate::work::reactions;
use crate::work::tasks::model::{Stage, Task};
use crate::work::tasks::queries::waiting::{Waiting, waiting_for};
use crate::work::tasks::queries::whereabouts;
use crate::work::tasks::scheduling::{failover, scheduler};
use crate::work::tasks::tables::TASKS;
use crate::work::tasks::updates::timers;

/// The most batches of tasks that a prediction moves or assigns.
const BATCHES_MAX: usize = 256;

/// What becomes of a task in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It resumes on this machine.
    Resumes(NodeId),
    /// It leaves its machine, and no other can take it.
    Waits(Option<Waiting>),
    /// It stays with its agent, because it is not a started task of a repository.
    Stays,
}

/// Returns the tasks in progress on a machine, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn in_progress_on(state: &dyn Read, node: NodeId) -> Result<Vec<Task>, Fault> {
    let mut found = Vec::new();
    for task in whereabouts::on_workers(state).take(SCAN_MAX) {
        let task = task?;
        if worker_of(&task) == Some(node) {
            found.push(task);
        }
    }

    let mut agents = conversations::peers(state, None, usize::MAX)?;
    agents.retain(|agent| agent.home == node && !people::is_person(&agent.id));
    for agent in agents {
        let range = IN_PROGRESS.prefix_range::<String>(&agent.id);
        for key in IN_PROGRESS.keys(state, range, Direction::Forward).take(SCAN_MAX) {
            let task = TASKS.require(state, key?.1)?;
            if worker_of(&task).is_none() {
                found.push(task);
            }
        }
    }
    found.sort_by_key(|task| task.id);
    Ok(found)
}

/// Returns the fate of each of a machine's tasks, once the log has recorded its absence.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn fates(state: &dyn Read, absence: NodeChange, tasks: &[TaskId]) -> Result<Vec<Fate>, Fault> {
    if tasks.is_empty() || absence.state == NodeState::Up {
        return Ok(tasks.iter().map(|_| Fate::Stays).collect());
    }

    let mut after = Overlay::new(state);
    let context = &mut Context {
        state: &mut after,
        events: &mut Vec::new(),
        index: 0,
        now: clock::clock(state)?,
        node: absence.node,
        actor: &Actor::Node,
        caller: None,
        shares_names: false,
        react: reactions::react,
    };
    match move_tasks(context, absence) {
        // The real timer would be refused too, and move nothing further.
        Ok(()) | Err(CommandError::Refused(_)) => {}
        Err(CommandError::Fault(fault)) => return Err(fault),
    }

    tasks.iter().map(|id| fate(&after, *id, absence.node)).collect()
}

/// Takes the steps that the leader's timers would take.
fn move_tasks(context: &mut Context<'_>, absence: NodeChange) -> Result<(), CommandError> {
    conversations::nodes::set(context, absence)?;
    for _ in 0..BATCHES_MAX {
        if let Some(due) = timers::take_assignment(context)? {
            scheduler::assign_ready(context, &due)?;
        } else if failover::stranded(context.state)?.is_empty() {
            break;
        } else {
            failover::fail_over(context)?;
        }
    }
    Ok(())
}

fn fate(state: &dyn Read, id: TaskId, absent: NodeId) -> Result<Fate, Fault> {
    let task = TASKS.require(state, id)?;
    if task.workflow.as_ref().is_some_and(|work| work.stage != Stage::InProgress) {
        return Ok(Fate::Waits(waiting_for(state, &task)?));
    }
    Ok(worker_of(&task).filter(|node| *node != absent).map_or(Fate::Stays, Fate::Resumes))
}

fn worker_of(task: &Task) -> Option<NodeId> {
    Some(task.workflow.as_ref()?.started.as_ref()?.node)
}
