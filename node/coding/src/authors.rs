//! The author of a task, whom the audit names for its runs.
//!
//! Such a run has the permissions of the person who offered the machine, but its prompt comes from
//! the author.

use nexus_contract::audit::AuditEntry;
use nexus_domain::{NodeId, TaskId, ownership, tasks};
use nexus_node_core::machines::Machines;
use nexus_raft::Cluster;

/// The author of a task's instructions.
#[derive(Debug, Clone)]
pub(crate) struct Author {
    id: String,
    /// The other machine that has written them, or all of them if several have.
    machine: Option<String>,
    /// The machines that have written them.
    pub(crate) nodes: Vec<NodeId>,
}

impl Author {
    /// Looks up the machines of a task that the caller `id` has created.
    pub(crate) fn of_task(cluster: &Cluster, task: TaskId, id: &str) -> Self {
        let found = cluster.read_local(|view| tasks::task(view, task)).ok().flatten();
        let ledger = found.and_then(|task| task.workflow?.consent);
        let nodes = Vec::from_iter(ledger.iter().flat_map(|ledger| ledger.authors()));
        Self { id: id.to_owned(), machine: other_machines(cluster, &nodes), nodes }
    }

    /// Returns whether another person's machine is among the authors, or that cannot be read.
    pub(crate) fn includes_other_person(&self, cluster: &Cluster) -> bool {
        let own = cluster.node();
        self.nodes.iter().filter(|node| **node != own).any(|node| {
            let is_own = cluster.read_local(|view| ownership::have_same_owner(view, own, *node));
            !is_own.unwrap_or(false)
        })
    }

    /// Puts the author in place of an entry's sender.
    pub(crate) fn attribute(&self, entry: &mut AuditEntry) {
        entry.by.clone_from(&self.id);
        if let Some(machine) = &self.machine {
            entry.from.clone_from(machine);
        }
    }
}

fn other_machines(cluster: &Cluster, nodes: &[NodeId]) -> Option<String> {
    let machines = cluster.read_local(|view| Machines::load(view)).ok()?;
    let others = nodes.iter().copied().filter(|node| *node != cluster.node());
    let names: Vec<_> = others.map(|node| machines.name(node)).collect();
    (!names.is_empty()).then(|| names.join(","))
}
