//! A cache of scanned sessions. Only changed files are read again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use nexus_vendors::sessions::files::SessionFile;

use super::scan::{Depth, Scan};
use super::segments::SegmentIndex;
use super::threads::parallel_map;

/// Number of cached sessions. Beyond that the cache is cleared.
const CACHED_MAX: usize = 20_000;

type Entries = BTreeMap<(AgentKind, String), Arc<Scanned>>;

/// A session that was read.
#[derive(Debug)]
pub(super) struct Scanned {
    pub(super) file: SessionFile,
    pub(super) scan: Scan,
    depth: Depth,
}

/// The scanned sessions.
#[derive(Debug)]
pub(super) struct Cache {
    entries: Mutex<Entries>,
    pub(super) index: SegmentIndex,
}

impl Cache {
    pub(super) fn new(homes: Homes) -> Self {
        Self { entries: Mutex::default(), index: SegmentIndex::new(homes) }
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        // Entries are inserted whole, so a poisoned lock is safe to use.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the cached scan of a session, which may be outdated.
    pub(super) fn get(&self, agent: AgentKind, id: &str) -> Option<Arc<Scanned>> {
        self.entries().get(&(agent, id.to_owned())).cloned()
    }

    /// Drops the cached scan of a session.
    pub(super) fn forget(&self, agent: AgentKind, id: &str) {
        self.entries().remove(&(agent, id.to_owned()));
    }

    /// Reads files, several at a time, and returns the results in the same order.
    pub(super) fn read_all(
        &self,
        files: &[SessionFile],
        depth: Depth,
    ) -> Vec<Option<Arc<Scanned>>> {
        parallel_map(files, |file| self.read(file, depth))
    }

    /// Reads what has changed in a file; `None` if it cannot be read.
    pub(super) fn read(&self, file: &SessionFile, depth: Depth) -> Option<Arc<Scanned>> {
        let before = self.get(file.agent(), &file.id).filter(|scanned| {
            scanned.file.segment == file.segment
                && scanned.file.other_home == file.other_home
                && scanned.scan.lineage.is_current()
                && !(depth == Depth::Whole && scanned.scan.is_partial)
                && (scanned.file == *file || scanned.scan.continues_in(file))
        });
        let mut scan = match before {
            Some(scanned) if scanned.file == *file && scanned.depth >= depth => {
                return Some(scanned);
            }
            Some(scanned) => scanned.scan.clone(),
            None => Scan::default(),
        };
        scan.read_more(file, depth, &self.index).ok()?;
        let depth = if depth == Depth::Summary && !scan.is_partial { Depth::Whole } else { depth };
        let scanned = Arc::new(Scanned { file: file.clone(), scan, depth });
        let mut entries = self.entries();
        if entries.len() >= CACHED_MAX {
            entries.clear();
        }
        entries.insert((file.agent(), file.id.clone()), scanned.clone());
        Some(scanned)
    }
}
