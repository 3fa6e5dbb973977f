//! Records of sessions that have moved here or are in transit, in `arrivals.json`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;

use nexus_agents::sessions::{FolderOverride, RemotePeriods};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::NodeId;
use serde::{Deserialize, Serialize};

use super::ids::{session_key, without_prefix};
use crate::persisted::Persisted;

/// Maximum number of recorded sessions, enough for years of moves. The oldest is dropped first.
pub(crate) const ARRIVALS_MAX: usize = 2_000;

/// Maximum number of recorded periods that a session spent on other machines. The latest are kept.
pub(crate) const REMOTE_PERIODS_MAX: usize = 1_000;

/// The persisted records of arrivals.
#[derive(Debug)]
pub(crate) struct Arrivals(pub(crate) Persisted<ArrivalRecords>);

impl Arrivals {
    /// Loads the records from a folder.
    pub(crate) fn open(folder: &Path) -> Self {
        let file = folder.join("arrivals.json");
        // Version 0.3 stored them in the index of copies.
        let legacy = folder.join("copies").join("copies.json");
        let needs_migration = !file.exists() && legacy.exists();
        let stored = Persisted::open(file);
        if needs_migration {
            stored.update(|records: &mut ArrivalRecords| {
                records.clone_from(&Persisted::<ArrivalRecords>::open(legacy).read());
            });
        }
        Self(stored)
    }

    /// Returns the machine from which a session is still expected.
    pub(crate) fn expected_from(&self, agent: AgentKind, id: &str) -> Option<NodeId> {
        self.0.read().in_transit.get(&session_key(agent, id)).copied()
    }

    /// Records that a session is in transit to this machine.
    pub(crate) fn record_expected(
        &self,
        agent: AgentKind,
        id: &str,
        from: NodeId,
    ) -> Result<(), ApiError> {
        self.0.try_update(|records| {
            records.touch(&session_key(agent, id));
            records.in_transit.insert(session_key(agent, id), from);
            Ok(())
        })
    }

    /// Returns the periods that sessions spent on other machines.
    pub(crate) fn remote_periods(&self) -> RemotePeriods {
        self.0.read().remote_periods.clone()
    }

    /// Returns the ids of the sessions whose files are here only as the history of a fork.
    pub(crate) fn history_only(&self) -> BTreeSet<String> {
        self.0.read().history_only.clone()
    }

    /// Returns the folders of the sessions that have arrived.
    pub(crate) fn folders(&self) -> BTreeMap<String, FolderOverride> {
        self.0.read().folders.clone()
    }
}

/// The contents of `arrivals.json`. Sessions are keyed as `claude:ID` unless stated otherwise.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ArrivalRecords {
    /// The folders of arrived sessions, by unprefixed id.
    #[serde(rename = "placed")]
    pub(crate) folders: BTreeMap<String, FolderOverride>,
    /// The sessions in transit, with their source machines.
    #[serde(rename = "awaited")]
    pub(crate) in_transit: BTreeMap<String, NodeId>,
    /// The periods spent on other machines, which count that usage themselves; by unprefixed id.
    #[serde(rename = "abroad")]
    pub(crate) remote_periods: RemotePeriods,
    /// The sessions whose files have arrived only as the history of a fork, by unprefixed id.
    pub(crate) history_only: BTreeSet<String>,
    /// All recorded sessions, oldest first.
    #[serde(rename = "order")]
    pub(crate) recency: VecDeque<String>,
}

impl ArrivalRecords {
    /// Marks a session as the most recent, and evicts the oldest beyond the limit.
    pub(crate) fn touch(&mut self, key: &str) {
        self.recency.retain(|other| other != key);
        self.recency.push_back(key.to_owned());
        for old in self.recency.drain(..self.recency.len().saturating_sub(ARRIVALS_MAX)) {
            self.in_transit.remove(&old);
            self.history_only.remove(without_prefix(Some(&old)));
            self.remote_periods.remove(without_prefix(Some(&old)));
            self.folders.remove(without_prefix(Some(&old)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_records_are_migrated_and_the_oldest_is_evicted() {
        let folder = tempfile::tempdir().unwrap();
        let legacy = folder.path().join("copies/copies.json");
        std::fs::create_dir(folder.path().join("copies")).unwrap();
        let json = r#"{"sent": {}, "awaited": {"codex:a": 7},
            "placed": {"a": {"stated": "/x", "folder": "/y"}}}"#;
        std::fs::write(&legacy, json).unwrap();
        Arrivals::open(folder.path());
        std::fs::write(&legacy, "{}").unwrap();
        let arrivals = Arrivals::open(folder.path());
        let from = arrivals.expected_from(AgentKind::Codex, "a").unwrap();
        arrivals.record_expected(AgentKind::Codex, "a", from).unwrap();
        arrivals
            .0
            .update(|records| (1..ARRIVALS_MAX).for_each(|id| records.touch(&id.to_string())));
        assert_eq!(arrivals.folders().len(), 1);
        arrivals.record_expected(AgentKind::Codex, "b", from).unwrap();
        assert!(
            arrivals.folders().is_empty()
                && arrivals.expected_from(AgentKind::Codex, "a").is_none()
        );
    }
}
