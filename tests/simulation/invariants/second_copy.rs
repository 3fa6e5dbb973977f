//! While another member keeps up with the only voter, that voter applies only entries that are on a
//! second disk. `heal` checks that a healthy member does count as keeping up.

use std::collections::BTreeMap;

use nexus_domain::NodeId;

use super::{Latest, Observation};
use crate::workload::Violation;

/// The members that kept up with each leader in the previous round.
#[derive(Default)]
pub(super) struct Holders(BTreeMap<NodeId, Vec<NodeId>>);

impl Holders {
    pub(super) fn check(
        &mut self,
        seen: &Observation<'_>,
        latest: &Latest,
    ) -> Result<(), Violation> {
        let Observation { node, before, now } = seen;
        if now.leads.is_none() {
            return Ok(());
        }
        let holders = node.cluster.second_copies();
        let earlier = self.0.insert(seen.id(), holders.clone()).unwrap_or_default();
        let was_held = before.leads == now.leads && holders.iter().any(|id| earlier.contains(id));
        if !was_held || now.applied == before.applied {
            return Ok(());
        }
        node.trace.count("second copies");
        if latest.iter().any(|(id, other)| *id != seen.id() && other.on_disk >= now.applied) {
            return Ok(());
        }
        Err(seen.violation("second copy", &format!("{holders:?} lack the applied entry")))
    }
}
