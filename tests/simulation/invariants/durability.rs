//! A leader commits only entries that a majority of the voters has on disk, and a node applies only
//! entries that are on its own disk.

use std::collections::{BTreeMap, BTreeSet};

use nexus_domain::NodeId;

use super::{Latest, Observation};
use crate::workload::Violation;

/// The voters that each leader had when it was last seen.
#[derive(Default)]
pub(super) struct Voters(BTreeMap<NodeId, Vec<BTreeSet<NodeId>>>);

impl Voters {
    pub(super) fn check(
        &mut self,
        seen: &Observation<'_>,
        latest: &Latest,
    ) -> Result<(), Violation> {
        let Observation { node, before, now } = seen;
        if now.applied > now.on_disk {
            return Err(seen.violation("durability", "its state is ahead of its log"));
        }
        if now.leads.is_none() {
            return Ok(());
        }
        let sets = node.cluster.voter_sets();
        // If the voters have changed in this round, either set may have committed the entry.
        let is_same = self.0.insert(seen.id(), sets.clone()).is_some_and(|earlier| earlier == sets);
        if !is_same || before.leads != now.leads || before.committed == now.committed {
            return Ok(());
        }
        for voters in sets {
            let disks = voters.iter().filter_map(|voter| latest.get(voter));
            if disks.filter(|voter| voter.on_disk >= now.committed).count() * 2 <= voters.len() {
                let detail = format!("no majority of {voters:?} has the committed entry");
                return Err(seen.violation("durability", &detail));
            }
        }
        Ok(())
    }
}
