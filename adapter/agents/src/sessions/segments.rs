//! Lists the files of sessions, and resolves the history of those that span several files.

use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;

use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use nexus_vendors::sessions::files::{SessionFile, sorted};
use nexus_vendors::sessions::lineage::{Lineage, by_file_id};

/// Returns the current file of each session of an agent, newest first.
pub(super) fn current(homes: &Homes, agent: AgentKind) -> Vec<SessionFile> {
    let mut files = all(homes, agent);
    files.dedup_by(|later, first| later.id == first.id);
    files.sort_by(|one, other| (other.modified, &one.id).cmp(&(one.modified, &other.id)));
    files
}

/// Returns all files of an agent, by session, each session's current file first.
pub(super) fn all(homes: &Homes, agent: AgentKind) -> Vec<SessionFile> {
    sorted(homes.vendor(agent).sessions().list(homes.of(agent)))
}

/// Returns the files of one session, the current one first; `None` for single-file formats.
pub(super) fn of_session(homes: &Homes, agent: AgentKind, id: &str) -> Option<Vec<SessionFile>> {
    homes.vendor(agent).sessions().segments(homes.of(agent), id).map(sorted)
}

/// Finds files by their file id, without listing all folders for every session.
#[derive(Debug)]
pub(super) struct SegmentIndex {
    homes: Homes,
    listed: Mutex<BTreeMap<AgentKind, BTreeMap<String, SessionFile>>>,
}

impl SegmentIndex {
    pub(super) fn new(homes: Homes) -> Self {
        Self { homes, listed: Mutex::default() }
    }

    pub(super) fn lineage(&self, head: &SessionFile) -> io::Result<Lineage> {
        Lineage::resolve(head, |id| {
            let mut listed = nexus_rt::lock(&self.listed);
            let listed = listed.entry(head.agent()).or_default();
            listed.get(id).and_then(SessionFile::refreshed).or_else(|| {
                *listed = by_file_id(all(&self.homes, head.agent()));
                listed.get(id).cloned()
            })
        })
    }
}
