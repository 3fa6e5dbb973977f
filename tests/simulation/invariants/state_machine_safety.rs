//! No two nodes apply different entries at the same index, and no node does across a restart.

use std::collections::BTreeMap;

use nexus_raft::EntryId;

use super::Observation;
use crate::workload::Violation;

/// The entry that was applied at each index.
#[derive(Default)]
pub(super) struct Applied(BTreeMap<u64, EntryId>);

impl Applied {
    pub(super) fn check(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        let Some(last) = seen.now.applied else { return Ok(()) };
        // Below a snapshot, the log may still hold entries that were never committed.
        let first = seen.before.applied.map_or(0, |before| before.index + 1);
        let first = if first < last.index && seen.has(last) { first } else { last.index };
        let between = (first..last.index).filter_map(|index| seen.node.cluster.log_entry(index));
        for id in between.map(|(id, _)| id).chain([last]) {
            let known = *self.0.entry(id.index).or_insert(id);
            if known != id {
                let detail = format!("it applied {id:?} in place of {known:?}");
                return Err(seen.violation("state machine safety", &detail));
            }
        }
        Ok(())
    }
}
