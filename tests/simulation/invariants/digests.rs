//! All nodes have the same digests at the same index and version, and the digests match the stored
//! rows.

use std::collections::BTreeMap;

use nexus_domain::{digest, invariants, system};

use super::Observation;
use crate::workload::{Node, Violation};

/// The digests at each index and state version at which a node was seen.
#[derive(Default)]
pub(super) struct Digests(BTreeMap<(u64, u32), digest::Digests>);

impl Digests {
    pub(super) fn check(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        // The state of a waiting node is its own, and is replaced by the converted one.
        if seen.now.applied == seen.before.applied || seen.node.cluster.is_waiting() {
            return Ok(());
        }
        let (index, version, found) = seen.node.cluster.read_local(|view| {
            Ok((view.applied()?, system::state_version(view)?, digest::read(view)?))
        })?;
        if *self.0.entry((index, version)).or_insert(found) != found {
            return Err(seen.violation("equal digests", &format!("they differ at {index}")));
        }
        if seen.installed_snapshot() { check_rows(seen.node) } else { Ok(()) }
    }
}

/// Checks the rows of every node against its digests, and one state against the domain's rules.
pub(crate) fn verify(nodes: &[Node]) -> Result<(), Violation> {
    nodes[1..].iter().try_for_each(check_rows)?;
    let broken = nodes[0].cluster.read_local(|view| invariants::check(view))?;
    broken.first().map_or(Ok(()), |rule| Err(Violation::new("consistent state", rule)))
}

fn check_rows(node: &Node) -> Result<(), Violation> {
    if node.cluster.read_local(|view| Ok(digest::read(view)? == digest::recompute(view)?))? {
        return Ok(());
    }
    Err(Violation::new("equal digests", format!("{}: its rows do not match them", node.name)))
}
