//! Tests of the stores' guarantees: openraft's suite, models, crashes, damage, equal digests and
//! bounded disk use.

mod crash;
mod damage;
mod digests;
mod disk;
mod hanging;
mod log_model;
mod measure;
mod migration;
mod suite;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nexus_domain::codec::encode_entry;
use nexus_domain::digest::{self, Digests};
use nexus_domain::{Entry, MemoryStore, NodeId, STATE_VERSION, testing};
use nexus_rt::{Jobs, SystemClock};
use openraft::StorageError;
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, RaftLogStorage as _, RaftStateMachine as _, StorageHelper};
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::OneshotReceiverOf;

use crate::machine::Machine;
use crate::peers::raft_view::RaftView;
use crate::peers::second_copy::SecondCopy;
use crate::progress::Progress;
use crate::snapshot::Snapshots;
use crate::store::StoreError;
use crate::store::log::LogStore;
use crate::store::rocks;
use crate::store::state::StateStore;
use crate::types::{LogData, LogEntry, LogId, Payload, TypeConfig, log_id};

/// The node that writes all logs here.
const NODE: NodeId = NodeId(1);

/// Open stores of one folder.
struct Stores {
    log: LogStore,
    state: Arc<StateStore>,
    snapshots: Arc<Snapshots>,
    machine: Machine,
}

impl Stores {
    /// Opens a folder as a node does.
    fn open(data: &Path) -> Result<Self, StoreError> {
        let cache = rocks::cache();
        let log = LogStore::open(data, &cache)?;
        let state = StateStore::open(data, &cache)?;
        let state = Arc::new(state);
        let snapshots = Snapshots::open(&state, Jobs::new()).map_err(StoreError::io(data))?;
        let snapshots = Arc::new(snapshots);
        let progress = Arc::new(Progress::new());
        let clock = Arc::new(SystemClock);
        let copies = Arc::new(SecondCopy::new(NODE, Duration::ZERO, RaftView::default()));
        let machine = Machine::new(
            NODE,
            state.clone(),
            log.clone(),
            snapshots.clone(),
            progress,
            copies,
            clock,
        )?;
        Ok(Self { log, state, snapshots, machine })
    }

    /// Has openraft read the stores as at a start: it applies what is committed, and checks it.
    async fn start(&mut self) -> Result<(), StorageError<TypeConfig>> {
        let mut helper = StorageHelper::new(&mut self.log, &mut self.machine).with_id(NODE);
        helper.get_initial_state().await.map(drop)
    }

    /// Appends and waits for the disk.
    async fn append(&mut self, entries: Vec<LogEntry>) {
        self.append_soon(entries).await.await.unwrap().unwrap();
    }

    /// Appends, and returns a receiver that resolves after the flush.
    async fn append_soon(
        &mut self,
        entries: Vec<LogEntry>,
    ) -> OneshotReceiverOf<TypeConfig, std::io::Result<()>> {
        let (done, wait) = TypeConfig::oneshot();
        self.log.append(entries, IOFlushed::signal(done)).await.unwrap();
        wait
    }

    /// Applies entries as openraft does.
    async fn apply(&mut self, entries: Vec<LogEntry>) {
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        self.machine.apply(futures::stream::iter(entries)).await.unwrap();
    }

    fn applied(&self) -> Option<LogId> {
        self.state.current().position().unwrap().0
    }

    /// Returns the digests, after comparing them with a scan of all rows.
    fn digests(&self) -> Digests {
        let generation = self.state.current();
        let kept = digest::read(&*generation).unwrap();
        assert_eq!(
            kept,
            digest::recompute(&*generation).unwrap(),
            "kept digests differ from a scan"
        );
        kept
    }

    /// Builds a snapshot as openraft does, and returns its index.
    async fn build(&mut self) -> u64 {
        use openraft::RaftSnapshotBuilder as _;
        let mut builder = self.machine.get_snapshot_builder().await;
        builder.build_snapshot().await.unwrap().snapshot.manifest().index()
    }
}

/// A log whose commands are generated from a seed, after those entries that consensus itself
/// writes.
struct Script {
    entries: Vec<Entry>,
}

impl Script {
    fn new(seed: u64, count: usize) -> Self {
        let mut entries = testing::entries(seed, count);
        for entry in &mut entries {
            // An entry that needs a newer program stops a node, and no leader lets one into the
            // log.
            entry.proposal.version = STATE_VERSION;
        }
        Self { entries }
    }

    /// Returns the last index.
    fn last(&self) -> u64 {
        self.entries.last().unwrap().index
    }

    /// Returns the entry at an index, as a leader of this term writes it.
    fn entry(&self, term: u64, index: u64) -> LogEntry {
        let payload = match self.entries.iter().find(|entry| entry.index == index) {
            Some(entry) => {
                let bytes = encode_entry(&entry.stamp, &entry.proposal);
                Payload::Normal(LogData(Bytes::from(bytes)))
            }
            None => Payload::Blank,
        };
        LogEntry::new(log_id(term, NODE, index), payload)
    }

    fn range(&self, term: u64, range: std::ops::Range<u64>) -> Vec<LogEntry> {
        range.map(|index| self.entry(term, index)).collect()
    }

    /// Returns the digests after each index, from a state in memory; 0 and 1 are entries of
    /// consensus.
    fn digests(&self) -> Vec<Digests> {
        let mut state = MemoryStore::default();
        let mut all = vec![Digests::default(); 2];
        for entry in &self.entries {
            testing::apply_batch(&mut state, std::slice::from_ref(entry)).unwrap();
            all.push(digest::read(&state).unwrap());
        }
        all
    }
}

/// Returns the names in a folder that begin with `prefix`.
fn names(folder: &Path, prefix: &str) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap();
    let mut names: Vec<String> = entries
        .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
        .filter(|name| name.starts_with(prefix))
        .collect();
    names.sort();
    names
}
