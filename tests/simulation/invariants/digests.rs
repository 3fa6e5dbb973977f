//! All nodes have the same digests at the same index, and the digests match the stored rows.

use std::collections::BTreeMap;

use nexus_domain::{digest, invariants};

use super::Observation;
use crate::workload::{Node, Violation};

/// The digests at each index at which a node was seen.
#[derive(Default)]
pub(super) struct Digests(BTreeMap<u64, digest::Digests>);

impl Digests {
    pub(super) fn check(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        if seen.now.applied == seen.before.applied {
            return Ok(());
        }
        let read = seen.node.cluster.read_local(|view| Ok((view.applied()?, digest::read(view)?)));
        let (index, found) = read?;
        if *self.0.entry(index).or_insert(found) != found {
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
