//! The invariants of the log, checked after every round. The workloads have those of the clients.

pub(crate) mod digests;
mod durability;
mod election_safety;
mod leader_completeness;
mod log_matching;
mod monotonic;
mod node_ids;
mod second_copy;
mod state_machine_safety;

use std::collections::{BTreeMap, BTreeSet};

use nexus_domain::NodeId;
use nexus_raft::{EntryId, RaftProbe};

use crate::workload::{Node, Violation};

/// A node's state before and after a round. Before the first round of a boot, it is empty.
pub(crate) struct Observation<'a> {
    pub(crate) node: &'a Node,
    pub(crate) before: RaftProbe,
    pub(crate) now: RaftProbe,
}

impl Observation<'_> {
    fn id(&self) -> NodeId {
        self.node.cluster.node()
    }

    /// Returns whether the node's log has an entry.
    fn has(&self, id: EntryId) -> bool {
        self.node.cluster.log_entry(id.index).is_some_and(|(found, _)| found == id)
    }

    /// Returns whether the state comes from a snapshot that was installed in this round.
    fn installed_snapshot(&self) -> bool {
        let is_gap = |applied: EntryId| !self.has(applied);
        self.before.applied.is_some()
            && self.now.applied != self.before.applied
            && self.now.applied.is_some_and(is_gap)
    }

    fn violation(&self, invariant: &'static str, detail: &str) -> Violation {
        let Self { node, before, now } = self;
        Violation::new(invariant, format!("{}: {detail}\n  {before:?}\n  {now:?}", node.name))
    }
}

/// The latest state of every node that ever ran.
type Latest = BTreeMap<NodeId, RaftProbe>;

/// The invariants, with what they have seen so far.
#[derive(Default)]
pub(crate) struct Invariants {
    pub(crate) node_ids: node_ids::NodeIds,
    latest: Latest,
    durability: durability::Voters,
    log_matching: log_matching::Entries,
    leader_completeness: leader_completeness::Commits,
    state_machine_safety: state_machine_safety::Applied,
    digests: digests::Digests,
    second_copy: second_copy::Holders,
    /// The voters as the last leader knew them.
    voters: Vec<BTreeSet<NodeId>>,
}

impl Invariants {
    /// Records a node's state. All nodes of a round are recorded before any is checked.
    pub(crate) fn record(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        let previous = self.latest.insert(seen.id(), seen.now);
        monotonic::check(seen, previous.unwrap_or_default())
    }

    pub(crate) fn check(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        self.second_copy.check(seen, &self.latest)?;
        if seen.node.cluster.conflicts().iter().any(|conflict| conflict.is_fork) {
            return Err(seen.violation("no false alarm", "reports a fork"));
        }
        if seen.now == seen.before {
            return Ok(());
        }
        self.trace(seen);
        election_safety::check(seen, &self.latest)?;
        self.durability.check(seen, &self.latest)?;
        self.log_matching.check(seen)?;
        self.leader_completeness.check(seen)?;
        self.state_machine_safety.check(seen)?;
        self.digests.check(seen)
    }

    /// Records the changes that matter to a reader, and counts them.
    fn trace(&mut self, seen: &Observation<'_>) {
        let Observation { node: Node { trace, cluster, .. }, before, now } = seen;
        trace.mix(now);
        if seen.installed_snapshot() {
            trace.event(format_args!("has installed a snapshot at {:?}", now.applied));
            trace.count("snapshots installed");
        }
        if before.last.is_some_and(|last| {
            Some(last) > now.purged && now.last != before.last && !seen.has(last)
        }) {
            trace.count("logs truncated");
        }
        let Some(ballot) = now.leads else { return };
        if before.leads != now.leads {
            trace.event(format_args!("leads under {ballot:?}"));
            trace.count("elections");
        }
        let voters = cluster.voter_sets();
        if voters == self.voters {
            return;
        }
        trace.event(format_args!("has the voters {voters:?}"));
        match voters.iter().map(BTreeSet::len).collect::<Vec<_>>().as_slice() {
            [1, 1] => trace.count("sole vote handed over"),
            [3, 1] => trace.count("voters shrunk to one"),
            _ => {}
        }
        self.voters = voters;
    }
}
