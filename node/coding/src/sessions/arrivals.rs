//! Records of sessions that have moved here or are in transit, in `arrivals.json`.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use nexus_agents::sessions::{Abroad, NewFolder};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::NodeId;
use serde::{Deserialize, Serialize};

use super::ids::{key, own_part};
use crate::json_file::Persisted;

/// Maximum number of recorded sessions, enough for years of moves. The oldest is dropped first.
pub(crate) const ARRIVALS_MAX: usize = 2_000;

/// Maximum number of recorded periods that a session spent on other machines. The latest are kept.
pub(crate) const STAYS_MAX: usize = 1_000;

/// The persisted records of arrivals.
#[derive(Debug)]
pub(crate) struct Arrivals(pub(crate) Persisted<Noted>);

impl Arrivals {
    /// Loads the records from a folder.
    pub(crate) fn open(folder: &Path) -> Self {
        let file = folder.join("arrivals.json");
        // Version 0.3 stored them in the index of copies.
        let former = folder.join("copies").join("copies.json");
        let is_former = !file.exists() && former.exists();
        let stored = Persisted::open(file);
        if is_former {
            stored.change(|noted: &mut Noted| {
                noted.clone_from(&Persisted::<Noted>::open(former).read());
            });
        }
        Self(stored)
    }

    /// Returns the machine from which a session is still expected.
    pub(crate) fn awaited(&self, agent: AgentKind, id: &str) -> Option<NodeId> {
        self.0.read().awaited.get(&key(agent, id)).copied()
    }

    /// Records that a session is in transit to this machine.
    pub(crate) fn note_awaited(
        &self,
        agent: AgentKind,
        id: &str,
        from: NodeId,
    ) -> Result<(), ApiError> {
        self.0.try_change(|noted| {
            noted.touch(&key(agent, id));
            noted.awaited.insert(key(agent, id), from);
            Ok(())
        })
    }

    /// Returns the periods that sessions spent on other machines.
    pub(crate) fn abroad(&self) -> Abroad {
        self.0.read().abroad.clone()
    }

    /// Returns the folders of the sessions that have arrived.
    pub(crate) fn placed(&self) -> BTreeMap<String, NewFolder> {
        self.0.read().placed.clone()
    }
}

/// The contents of `arrivals.json`. Sessions are keyed as `claude:ID` unless stated otherwise.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Noted {
    /// The folders of arrived sessions, by unprefixed id.
    pub(crate) placed: BTreeMap<String, NewFolder>,
    /// The sessions in transit, with their source machines.
    pub(crate) awaited: BTreeMap<String, NodeId>,
    /// The periods spent on other machines, which count that usage themselves; by unprefixed id.
    pub(crate) abroad: Abroad,
    /// All recorded sessions, oldest first.
    pub(crate) order: VecDeque<String>,
}

impl Noted {
    /// Marks a session as the most recent, and evicts the oldest beyond the limit.
    pub(crate) fn touch(&mut self, key: &str) {
        self.order.retain(|other| other != key);
        self.order.push_back(key.to_owned());
        for old in self.order.drain(..self.order.len().saturating_sub(ARRIVALS_MAX)) {
            self.awaited.remove(&old);
            self.abroad.remove(own_part(Some(&old)));
            self.placed.remove(own_part(Some(&old)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_records_are_migrated_and_the_oldest_is_evicted() {
        let folder = tempfile::tempdir().unwrap();
        let former = folder.path().join("copies/copies.json");
        std::fs::create_dir(folder.path().join("copies")).unwrap();
        let noted = r#"{"sent": {}, "awaited": {"codex:a": 7},
            "placed": {"a": {"stated": "/x", "folder": "/y"}}}"#;
        std::fs::write(&former, noted).unwrap();
        Arrivals::open(folder.path());
        std::fs::write(&former, "{}").unwrap();
        let arrivals = Arrivals::open(folder.path());
        let from = arrivals.awaited(AgentKind::Codex, "a").unwrap();
        arrivals.note_awaited(AgentKind::Codex, "a", from).unwrap();
        arrivals.0.change(|noted| (1..ARRIVALS_MAX).for_each(|id| noted.touch(&id.to_string())));
        assert_eq!(arrivals.placed().len(), 1);
        arrivals.note_awaited(AgentKind::Codex, "b", from).unwrap();
        assert!(arrivals.placed().is_empty() && arrivals.awaited(AgentKind::Codex, "a").is_none());
    }
}
