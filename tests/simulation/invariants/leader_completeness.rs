//! A leader has every entry that an earlier leader committed.

use std::collections::BTreeMap;

use nexus_raft::{Ballot, EntryId};

use super::Observation;
use crate::workload::Violation;

/// The last entry that each leader knew to be committed.
#[derive(Default)]
pub(super) struct Commits(BTreeMap<Ballot, EntryId>);

impl Commits {
    pub(super) fn check(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        let Some(ballot) = seen.now.leads else { return Ok(()) };
        self.0.extend(seen.now.committed.map(|committed| (ballot, committed)));
        let earlier = self.0.range(..ballot).map(|(_, committed)| *committed);
        let Some(needed) = earlier.max_by_key(|committed| committed.index) else { return Ok(()) };
        // An applied entry may be purged; `state_machine_safety` has compared it.
        let is_applied = seen.now.applied.is_some_and(|applied| applied.index >= needed.index);
        if is_applied || seen.has(needed) {
            return Ok(());
        }
        Err(seen.violation("leader completeness", &format!("it lacks {needed:?}")))
    }
}
