//! The author of a task, whom the audit names for its runs.
//!
//! Such a run has the permissions of the person who offered the machine, but its prompt comes from
//! the author.

use nexus_contract::audit::AuditEntry;
use nexus_domain::{TaskId, tasks};
use nexus_node_core::machines::Machines;
use nexus_raft::Cluster;

/// The author of a task's instructions.
#[derive(Debug, Clone)]
pub(crate) struct Author {
    id: String,
    /// The other machine that has written them, or all of them if several have.
    machine: Option<String>,
}

impl Author {
    /// Looks up the machines of a task that the caller `id` has created.
    pub(crate) fn of_task(cluster: &Cluster, task: TaskId, id: &str) -> Self {
        Self { id: id.to_owned(), machine: other_machines(cluster, task) }
    }

    /// Puts the author in place of an entry's sender.
    pub(crate) fn attribute(&self, entry: &mut AuditEntry) {
        entry.by.clone_from(&self.id);
        if let Some(machine) = &self.machine {
            entry.from.clone_from(machine);
        }
    }
}

fn other_machines(cluster: &Cluster, task: TaskId) -> Option<String> {
    let read = cluster.read_local(|view| Ok((tasks::task(view, task)?, Machines::load(view)?)));
    let (task, machines) = read.ok()?;
    let ledger = task?.workflow?.consent?;
    let others = ledger.authors().filter(|node| *node != cluster.node());
    let names: Vec<_> = others.map(|node| machines.name(node)).collect();
    (!names.is_empty()).then(|| names.join(","))
}
