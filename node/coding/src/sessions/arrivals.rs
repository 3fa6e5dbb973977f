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

/// How many sessions are noted: years of moves. Beyond that, the one that came first is forgotten.
pub(crate) const ARRIVALS_MAX: usize = 2_000;

/// How many stays of one session on other machines are noted: the last ones.
pub(crate) const STAYS_MAX: usize = 1_000;

/// What a machine notes of them.
#[derive(Debug)]
pub(crate) struct Arrivals(pub(crate) Persisted<Noted>);

impl Arrivals {
    /// Reads what was noted in a folder before the last stop.
    pub(crate) fn open(folder: &Path) -> Self {
        let file = folder.join("arrivals.json");
        // Version 0.3 has noted them with the copies.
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

    /// Returns the machine from which a session has not come yet.
    pub(crate) fn awaited(&self, agent: AgentKind, id: &str) -> Option<NodeId> {
        self.0.read().awaited.get(&key(agent, id)).copied()
    }

    /// Notes that a session is on its way here.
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

    /// Returns when sessions have worked on other machines.
    pub(crate) fn abroad(&self) -> Abroad {
        self.0.read().abroad.clone()
    }

    /// Returns the folders of the sessions that have come.
    pub(crate) fn placed(&self) -> BTreeMap<String, NewFolder> {
        self.0.read().placed.clone()
    }
}

/// Sessions, as `claude:ID`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Noted {
    /// The folders of those that have come, by their ids alone.
    pub(crate) placed: BTreeMap<String, NewFolder>,
    /// Those on their way, with the machines that have them.
    pub(crate) awaited: BTreeMap<String, NodeId>,
    /// When they have worked elsewhere: that is counted there.
    pub(crate) abroad: Abroad,
    /// All of them, the latest one last.
    pub(crate) order: VecDeque<String>,
}

impl Noted {
    /// Makes a session the latest one, and room for it.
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
    fn what_was_noted_with_the_copies_is_kept_until_it_is_the_oldest_of_too_many() {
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
