//! The agents and tasks on each machine, for `nexus status` and the web UI.

use std::collections::BTreeMap;

use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::people::is_person;
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Fault, NodeId, Read};

/// The work on one machine.
#[derive(Debug, Default)]
pub struct MachineWork {
    /// True if it starts agents for tasks.
    pub is_worker: bool,
    /// The tasks for which it has started an agent.
    pub tasks: Vec<Task>,
    /// The agents that are online there, by name.
    pub agents: Vec<CallerRow>,
}

/// Returns the work of each machine that has any.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn load(state: &dyn Read) -> Result<BTreeMap<NodeId, MachineWork>, Fault> {
    let mut all: BTreeMap<NodeId, MachineWork> = BTreeMap::new();
    for (node, config) in tasks::worker_configs(state)? {
        all.entry(node).or_default().is_worker = !config.offers.is_empty();
    }
    for (node, tasks) in tasks_by_machine(state)? {
        all.entry(node).or_default().tasks = tasks;
    }

    let mut peers = conversations::peers(state, None, usize::MAX)?;
    peers.sort_by(|one, other| one.name.cmp(&other.name));
    for row in peers {
        if !is_person(&row.id) && conversations::node_state(state, row.home)? == NodeState::Up {
            all.entry(row.home).or_default().agents.push(row);
        }
    }
    Ok(all)
}

/// Returns the tasks for which each machine has started an agent.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn tasks_by_machine(state: &dyn Read) -> Result<BTreeMap<NodeId, Vec<Task>>, Fault> {
    let mut found: BTreeMap<NodeId, Vec<Task>> = BTreeMap::new();
    for task in tasks::on_workers(state) {
        let task = task?;
        if let Some(started) = task.workflow.as_ref().and_then(|work| work.started.as_ref()) {
            found.entry(started.node).or_default().push(task);
        }
    }
    Ok(found)
}
