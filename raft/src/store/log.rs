//! The log store: entries, vote and committed marker in RocksDB, with the newest entries in memory.
//!
//! Keys: `e` + index (big-endian) for an entry, `m` + name for a marker, `k` + index for a byte
//! count (`milestones`). An entry is readable when `append` returns, and durable when its callback
//! runs. A vote is durable when `save_vote` returns.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::{Arc, Mutex};

use minicbor::Decode;
use nexus_domain::{Direction, KeyRange};
use nexus_rt::lock;
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use rocksdb::{Cache, DB, WriteBatch, WriteOptions};

use super::database_guard::DatabaseGuard;
use super::failpoint::failpoint;
use super::flush::Flusher;
use super::mark::{Mark, MarkUpdate};
use super::milestones::Milestones;
use super::rocks::{bounded, io_error, mode};
use super::{LogRowError, StoreError};
use crate::types::{LogEntry, LogId, TypeConfig, Vote};
use crate::wire::{WireEntry, WireError, WireLogId, WireVote, seal, unseal};

/// Bytes of entries that stay in memory for replication and `apply`.
const CACHE_BYTES_MAX: usize = 4 << 20;
/// The most bytes of entries that one read returns (decision 121); a single entry is always
/// returned.
pub(crate) const READ_BYTES_MAX: usize = 1 << 20;

/// An estimate of the bytes that a row needs in a write batch, besides its value.
const ROW_OVERHEAD_BYTES: usize = 32;

/// The number of remembered starts of the folder. A copy of the folder can pass for the original
/// only if it is started more often than this, after all others have seen the original (decision
/// 60).
const STARTS_MAX: usize = 64;

/// The log store; clones share one log.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    db: Arc<DB>,
    flusher: Flusher,
    memory: Mutex<Memory>,
    /// Released after the database, or by the flush thread if that lasts longer.
    _guard: Arc<DatabaseGuard>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        let mut batch = WriteBatch::default();
        lock(&self.memory).put_commit(&mut batch);
        if let Err(error) = self.db.write_opt(batch, &no_sync()) {
            tracing::debug!("log: the committed marker was not written: {error}");
        }
    }
}

/// The part of the log's state that is kept in memory.
#[derive(Debug, Default)]
struct Memory {
    last: Option<LogId>,
    purged: Option<LogId>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    /// True if the database does not have `committed` yet.
    is_commit_unwritten: bool,
    /// The newest entries, without gaps up to the last one.
    cache: BTreeMap<u64, LogEntry>,
    cache_bytes: usize,
    milestones: Milestones,
}

impl LogStore {
    /// Opens the log of a data folder, or creates it.
    ///
    /// # Errors
    /// Fails if the database cannot be opened, or acknowledged entries are damaged or missing.
    pub(crate) fn open(data: &Path, cache: &Cache) -> Result<Self, StoreError> {
        let path = data.join("log");
        let mark = data.join("log.mark");
        let guard = Arc::new(DatabaseGuard::acquire(&path)?);
        let db = Arc::new(super::log_recovery::open(&path, Mark::read(&mark)?, cache)?);
        let memory = Memory::read(&db).map_err(|error| StoreError::damaged(&path, error))?;

        let flusher = Flusher::start(db.clone(), guard.clone(), &mark)?;
        if let Some(last) = memory.last {
            flusher.record_on_disk(last);
        }
        Ok(Self {
            inner: Arc::new(Inner { db, flusher, memory: Mutex::new(memory), _guard: guard }),
        })
    }

    /// Returns the handle of the flush thread, which knows how far the log is on disk.
    pub(crate) fn flusher(&self) -> &Flusher {
        &self.inner.flusher
    }

    /// Returns the last log id, whether it is on disk yet or not.
    pub(crate) fn last(&self) -> Option<LogId> {
        lock(&self.inner.memory).last
    }

    /// Returns the vote that is on disk.
    pub(crate) fn vote(&self) -> Option<Vote> {
        lock(&self.inner.memory).vote
    }

    /// Returns the log id up to which entries have been purged.
    pub(crate) fn purged(&self) -> Option<LogId> {
        lock(&self.inner.memory).purged
    }

    /// Rewrites the files without the purged entries. Blocks on the disk.
    pub(crate) fn compact(&self) {
        self.inner.db.compact_range(None::<&[u8]>, None::<&[u8]>);
    }

    /// Returns the size in bytes of the entries after an index; it is the same after a restart.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        lock(&self.inner.memory).milestones.bytes_after(index)
    }

    /// Returns the last index that is followed by at least `bytes` of entries; 0 if there is none.
    pub(crate) fn last_followed_by(&self, bytes: u64) -> u64 {
        lock(&self.inner.memory).milestones.last_followed_by(bytes)
    }

    /// Returns the size in bytes of the entries in the log, whether they are in tables yet or not.
    pub(crate) fn kept_bytes(&self) -> u64 {
        let memory = lock(&self.inner.memory);
        let purged = memory.purged.map(|id| id.index);
        purged
            .map_or_else(|| memory.milestones.total(), |index| memory.milestones.bytes_after(index))
    }

    /// Returns an entry, if it is there.
    ///
    /// # Errors
    /// Fails if disk I/O fails, or the entry is damaged.
    pub(crate) fn entry(&self, index: u64) -> io::Result<Option<LogEntry>> {
        Ok(self.read(index, index.saturating_add(1), READ_BYTES_MAX)?.pop())
    }

    /// Raises the boot number, and makes it durable with the nonce of this start (decision 60) and
    /// the binary's state version.
    ///
    /// Returns boot numbers and nonces of the folder's latest starts, this one last.
    ///
    /// # Errors
    /// Fails if disk I/O fails.
    pub(crate) async fn begin_start(
        &self,
        nonce: u64,
        version: u32,
    ) -> io::Result<Vec<(u64, u64)>> {
        let boot = self.marker::<u64>("boot")?.unwrap_or(0).saturating_add(1);
        let mut starts: Vec<(u64, u64)> = self.marker("starts")?.unwrap_or_default();
        starts.push((boot, nonce));
        starts.drain(..starts.len().saturating_sub(STARTS_MAX));

        let mut batch = WriteBatch::default();
        batch.put(meta_key("boot"), seal(&boot));
        batch.put(meta_key("starts"), seal(&starts));
        batch.put(meta_key("version"), seal(&version));
        self.write_durable(batch, MarkUpdate::default()).await?;
        Ok(starts)
    }

    /// Returns the state version of the binary that started last; `None` before the first start.
    /// Releases that recorded none count as version 1.
    ///
    /// # Errors
    /// Fails if disk I/O fails.
    pub(crate) fn last_version(&self) -> io::Result<Option<u32>> {
        let has_started = self.marker::<u64>("boot")?.is_some();
        Ok(self.marker("version")?.or(has_started.then_some(1)))
    }

    fn marker<T: for<'b> Decode<'b, ()>>(&self, name: &str) -> io::Result<Option<T>> {
        let bytes = self.inner.db.get(meta_key(name)).map_err(io_error)?;
        bytes.map(|bytes| unseal(&bytes).map_err(io::Error::other)).transpose()
    }

    /// Writes a batch, and waits until the flush thread has synced it.
    async fn write_durable(&self, batch: WriteBatch, update: MarkUpdate) -> io::Result<()> {
        let write = || self.inner.db.write_opt(batch, &no_sync()).map_err(io_error);
        let wait = self.inner.flusher.write(update, write)?;
        wait.await.map_err(|_closed| io::Error::other("log flush thread: has ended"))?
    }

    /// Reads entries from memory, or from the disk if memory does not reach back far enough.
    fn read(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        if start >= end {
            return Ok(Vec::new());
        }
        {
            let memory = lock(&self.inner.memory);
            if memory.cache.first_key_value().is_some_and(|(first, _)| *first <= start) {
                let entries = memory.cache.range(start..end).map(|(_, entry)| Ok(entry.clone()));
                return take_bytes(entries, bytes_max);
            }
        }

        let range = KeyRange { start: entry_key(start), end: Some(entry_key(end)) };
        let rows = self.inner.db.iterator_opt(mode(Direction::Forward), bounded(&range));
        let entries = rows.map(|row| decode_entry(&row?.1));
        let entries = take_bytes(entries.map(|entry| entry.map_err(io::Error::other)), bytes_max)?;
        self.check_contiguous(start, &entries)?;
        Ok(entries)
    }

    /// Checks that the entries read from `start` on have no gaps.
    fn check_contiguous(&self, start: u64, entries: &[LogEntry]) -> io::Result<()> {
        let Some(first) = entries.first() else { return Ok(()) };
        // Entries may have been purged meanwhile, so the marker is read afterwards. A log of which
        // nothing was purged begins with its first entry.
        let begin = if start == 0 { first.log_id.index } else { 0 };
        let kept = self.purged().map_or(begin, |purged| purged.index.saturating_add(1));

        let expected = (start.max(kept).min(first.log_id.index)..).zip(entries);
        match expected.into_iter().find(|(index, entry)| entry.log_id.index != *index) {
            None => Ok(()),
            Some((index, _)) => Err(io::Error::other(format!(
                "log entry {index} is missing on this disk; replace this member: remove it from \
                 another node, then join again"
            ))),
        }
    }
}

/// Takes entries until the limit is reached, but at least one.
fn take_bytes(
    entries: impl Iterator<Item = io::Result<LogEntry>>,
    bytes_max: usize,
) -> io::Result<Vec<LogEntry>> {
    let mut taken = Vec::new();
    let mut bytes = 0_usize;
    for entry in entries {
        let entry = entry?;
        bytes = bytes.saturating_add(entry_bytes(&entry));
        if bytes > bytes_max && !taken.is_empty() {
            break;
        }
        taken.push(entry);
    }
    Ok(taken)
}

impl Memory {
    /// Reads the markers, the end of the log and the milestones. The cache starts empty.
    fn read(db: &DB) -> Result<Self, LogRowError> {
        let get = |name: &str| db.get(meta_key(name));
        let mut memory = Self::default();
        if let Some(bytes) = get("vote")? {
            memory.vote = Some(unseal::<WireVote>(&bytes)?.into());
        }
        if let Some(bytes) = get("committed")? {
            memory.committed = unseal::<Option<WireLogId>>(&bytes)?.map(Into::into);
        }
        if let Some(bytes) = get("purged")? {
            memory.purged = Some(unseal::<WireLogId>(&bytes)?.into());
        }
        memory.last = last_entry(db)?.or(memory.purged);
        memory.milestones = Milestones::read(db)?;
        Ok(memory)
    }

    /// Adds an appended entry to the cache, and evicts the oldest ones beyond its size limit.
    fn push(&mut self, entry: LogEntry) {
        let bytes = entry_bytes(&entry);
        let index = entry.log_id.index;
        // The cache has no gaps: an entry that does not follow the last one starts a new cache.
        if self.cache.last_key_value().is_some_and(|(last, _)| last.checked_add(1) != Some(index)) {
            self.clear();
        }

        self.last = Some(entry.log_id);
        self.cache_bytes = self.cache_bytes.saturating_add(bytes);
        self.cache.insert(index, entry);

        while self.cache_bytes > CACHE_BYTES_MAX && self.cache.len() > 1 {
            if let Some((_, oldest)) = self.cache.pop_first() {
                self.cache_bytes = self.cache_bytes.saturating_sub(entry_bytes(&oldest));
            }
        }
    }

    /// Adds the committed marker to a batch, if it has changed.
    fn put_commit(&mut self, batch: &mut WriteBatch) {
        if std::mem::take(&mut self.is_commit_unwritten) {
            batch.put(meta_key("committed"), seal(&self.committed.map(WireLogId::from)));
        }
    }

    fn clear(&mut self) {
        self.cache.clear();
        self.cache_bytes = 0;
    }

    fn recount(&mut self) {
        self.cache_bytes = self.cache.values().map(entry_bytes).sum();
    }
}

/// Returns an estimate of an entry's size, in memory or encoded.
pub(crate) fn entry_bytes(entry: &LogEntry) -> usize {
    const OVERHEAD: usize = 64;
    match &entry.payload {
        openraft::EntryPayload::Normal(data) => data.0.len().saturating_add(OVERHEAD),
        openraft::EntryPayload::Blank | openraft::EntryPayload::Membership(_) => OVERHEAD,
    }
}

pub(crate) fn entry_key(index: u64) -> Vec<u8> {
    [b"e".as_slice(), &index.to_be_bytes()].concat()
}

fn meta_key(name: &str) -> Vec<u8> {
    [b"m", name.as_bytes()].concat()
}

fn decode_entry(bytes: &[u8]) -> Result<LogEntry, LogRowError> {
    let entry = unseal::<WireEntry>(bytes).map_err(LogRowError::Entry)?;
    entry.into_entry().map_err(|error| LogRowError::Entry(WireError::Membership(error)))
}

/// Returns the id of the last entry in the database.
pub(super) fn last_entry(db: &DB) -> Result<Option<LogId>, LogRowError> {
    let range = KeyRange::prefix(b"e");
    let mut rows = db.iterator_opt(mode(Direction::Reverse), bounded(&range));
    let Some(row) = rows.next() else { return Ok(None) };
    let (_key, value) = row?;
    Ok(Some(decode_entry(&value)?.log_id))
}

/// Returns term and node of the vote in the database.
pub(super) fn voted(db: &DB) -> Result<(u64, u64), LogRowError> {
    let Some(bytes) = db.get(meta_key("vote"))? else { return Ok((0, 0)) };
    let vote: WireVote = unseal(&bytes)?;
    Ok((vote.term, vote.node.0))
}

/// Returns the index up to which entries have been purged, as the database says.
pub(super) fn purged_index(db: &DB) -> Result<Option<u64>, LogRowError> {
    match db.get(meta_key("purged"))? {
        Some(bytes) => Ok(Some(unseal::<WireLogId>(&bytes)?.index)),
        None => Ok(None),
    }
}

fn no_sync() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(false);
    options
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let (start, end) = index_bounds(&range);
        self.read(start, end, usize::MAX)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(lock(&self.inner.memory).vote)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        self.read(start, end, READ_BYTES_MAX)
    }

    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl futures::Stream<Item = Result<LogEntry, io::Error>> + Send
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (start, end) = index_bounds(&range);
        Box::pin(stream_entries(self.clone(), start, end))
    }
}

/// Streams entries in chunks, so that a long replay never loads its whole range.
fn stream_entries(
    log: LogStore,
    start: u64,
    end: u64,
) -> impl futures::Stream<Item = Result<LogEntry, io::Error>> + Send {
    use futures::StreamExt as _;
    let chunks = futures::stream::unfold(Some((log, start)), move |place| async move {
        let (log, start) = place?;
        match log.read(start, end, READ_BYTES_MAX) {
            Ok(entries) => {
                let next = entries.last()?.log_id.index.checked_add(1)?;
                let chunk: Vec<io::Result<LogEntry>> = entries.into_iter().map(Ok).collect();
                Some((futures::stream::iter(chunk), Some((log, next))))
            }
            Err(error) => Some((futures::stream::iter(vec![Err(error)]), None)),
        }
    });
    chunks.flatten()
}

fn index_bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let memory = lock(&self.inner.memory);
        Ok(LogState { last_purged_log_id: memory.purged, last_log_id: memory.last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        failpoint("vote.before");
        let update =
            MarkUpdate { last: None, vote: Some((vote.leader_id.term, vote.leader_id.node_id.0)) };
        let mut batch = WriteBatch::default();
        batch.put(meta_key("vote"), seal(&WireVote::from(*vote)));

        // Memory changes only after the sync. Reads are confirmed by this vote, and rely on it
        // surviving a crash (`calls/read_index.rs`).
        self.write_durable(batch, update).await?;
        lock(&self.inner.memory).vote = Some(*vote);
        Ok(())
    }

    /// Leaves the marker to the next append, since openraft tolerates its loss. A write of its own
    /// would reach the file no earlier, because only a sync writes out the database's buffer.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let mut memory = lock(&self.inner.memory);
        memory.committed = committed;
        memory.is_commit_unwritten = true;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(lock(&self.inner.memory).committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + Send,
        I::IntoIter: Send,
    {
        let entries: Vec<LogEntry> = entries.into_iter().collect();
        let Some(last) = entries.last().map(|entry| entry.log_id) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };

        let sealed = |entry: &LogEntry| (entry.log_id().index, seal(&WireEntry::from(entry)));
        let rows: Vec<(u64, Vec<u8>)> = entries.iter().map(sealed).collect();
        let bytes: usize = rows.iter().map(|(_, value)| value.len() + ROW_OVERHEAD_BYTES).sum();
        let mut batch = WriteBatch::with_capacity_bytes(bytes + 2 * ROW_OVERHEAD_BYTES);
        lock(&self.inner.memory).put_commit(&mut batch);
        for (index, value) in &rows {
            batch.put(entry_key(*index), value);
        }

        // This returns before the sync. The flush thread runs the callback, and only then does
        // openraft count the entries as stored.
        let inner = &self.inner;
        inner.flusher.append(last, callback, || {
            failpoint("append.before");
            let added = lock(&inner.memory).milestones.put(&mut batch, &rows);
            inner.db.write_opt(batch, &no_sync()).map_err(io_error)?;
            failpoint("append.written");

            // Memory follows the database, so a failed write leaves it unchanged.
            let mut memory = lock(&inner.memory);
            memory.milestones.add(added);
            for entry in entries {
                memory.push(entry);
            }
            Ok(())
        })
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let end = match self.last() {
            Some(end) if last.is_none_or(|last| last.index < end.index) => end.index,
            Some(_) | None => return Ok(()),
        };

        let start = last.map_or(0, |last| last.index.saturating_add(1));
        let mut batch = WriteBatch::default();
        for index in start..=end {
            batch.delete(entry_key(index));
        }

        let inner = &self.inner;
        let keep = last.map_or(0, |last| last.index);
        inner.flusher.truncate(keep, || {
            lock(&inner.memory).milestones.truncate(&mut batch, start);
            inner.db.write_opt(batch, &no_sync()).map_err(io_error)?;
            failpoint("truncate.written");

            let mut memory = lock(&inner.memory);
            drop(memory.cache.split_off(&start));
            memory.recount();
            memory.last = last.or(memory.purged);
            memory.milestones.truncated(&inner.db, start).map_err(io::Error::other)
        })
    }

    /// Deletes entries up to and including an id; the marker is written with that.
    ///
    /// The caller has to make sure that `state/` holds them durably (decision 4).
    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        if self.purged().is_some_and(|purged| purged.index >= upto.index) {
            return Ok(());
        }

        let mut batch = WriteBatch::default();
        batch.put(meta_key("purged"), seal(&WireLogId::from(upto)));
        let first = self.purged().map_or(0, |purged| purged.index.saturating_add(1));
        let end = upto.index.saturating_add(1);
        if first < end {
            batch.delete_range(entry_key(first), entry_key(end));
        }

        // Nobody waits for the sync: a purge that is lost in a crash only leaves a longer log.
        let inner = &self.inner;
        let _later = inner.flusher.write(MarkUpdate::default(), || {
            failpoint("purge.before");
            let last = {
                let memory = lock(&inner.memory);
                let last = memory.last.map_or(0, |id| id.index);
                memory.milestones.purge(&mut batch, upto.index, last);
                last
            };
            inner.db.write_opt(batch, &no_sync()).map_err(io_error)?;
            failpoint("purge.written");

            let mut memory = lock(&inner.memory);
            memory.milestones.purged(upto.index, last);
            memory.cache = memory.cache.split_off(&end);
            memory.recount();
            memory.purged = Some(upto);
            // After a snapshot is installed, the purge may reach beyond the last entry.
            if memory.last.is_none_or(|last| last < upto) {
                memory.last = Some(upto);
            }
            Ok(())
        })?;
        Ok(())
    }
}
