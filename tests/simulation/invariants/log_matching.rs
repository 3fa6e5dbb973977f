//! Two entries with the same id have the same content and the same predecessor, so two logs that
//! share an entry are equal up to it.

use std::collections::BTreeMap;

use nexus_raft::EntryId;

use super::Observation;
use crate::workload::Violation;

/// The checksum and the predecessor of every entry that was in any log.
#[derive(Default)]
pub(super) struct Entries(BTreeMap<EntryId, (u32, Option<EntryId>)>);

impl Entries {
    pub(super) fn check(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        let cluster = &seen.node.cluster;
        let mut next = seen.now.last.and_then(|last| cluster.log_entry(last.index));
        while let Some((id, checksum)) = next.filter(|(id, _)| Some(*id) != seen.before.last) {
            next = id.index.checked_sub(1).and_then(|index| cluster.log_entry(index));
            let found = (checksum, next.map(|(id, _)| id).or(seen.now.purged));
            let known = *self.0.entry(id).or_insert(found);
            if known != found {
                let detail = format!("{id:?} is {found:?} here, and {known:?} elsewhere");
                return Err(seen.violation("log matching", &detail));
            }
        }
        Ok(())
    }
}
