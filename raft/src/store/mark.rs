//! The durable mark: how far the log was on disk a moment ago, in a small file of its own.
//!
//! A thread of its own writes the mark, so it delays no answer, and trails the log by about
//! [`MARK_INTERVAL`]. When a damaged log has been opened as far as it can be read, the mark tells
//! whether something acknowledged is missing. The mark may be behind the disk but never ahead of
//! it: it is lowered before entries are removed.
//!
//! A mark for every group would double the syncs and slow all writes.

use std::convert::Infallible;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_rt::lock;

use super::StoreError;
use super::failpoint::failpoint;
use super::worker::Worker;

/// The least time between two marks: each is an fsync that delays those of the log. A mark for
/// every group would cost a quarter of the throughput and more.
///
/// Entries acknowledged within this time before a crash can be lost unnoticed if the disk also
/// damages synced data. Tests write marks often, so that a kill interrupts a write.
const MARK_INTERVAL: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 50 });
/// The size of the file: three numbers, within one sector.
const MARK_BYTES: usize = 24;

/// A durable position of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    /// The log's last index.
    pub(crate) index: u64,
    /// Term and node of the vote.
    pub(crate) vote: (u64, u64),
}

/// The change that a write makes to the mark once the write is on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MarkUpdate {
    /// The log's last index.
    pub(crate) last: Option<u64>,
    /// Term and node of the vote.
    pub(crate) vote: Option<(u64, u64)>,
}

impl Mark {
    fn to_bytes(self) -> [u8; MARK_BYTES] {
        let mut bytes = [0; MARK_BYTES];
        let numbers = [self.index, self.vote.0, self.vote.1];
        for (place, number) in bytes.chunks_exact_mut(8).zip(numbers) {
            place.copy_from_slice(&number.to_be_bytes());
        }
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (index, rest) = bytes.split_first_chunk::<8>()?;
        let (term, node) = rest.split_first_chunk::<8>()?;
        let vote = (u64::from_be_bytes(*term), u64::from_be_bytes(node.try_into().ok()?));
        Some(Self { index: u64::from_be_bytes(*index), vote })
    }

    /// Reads the mark of a log. A missing file gives the empty mark.
    ///
    /// # Errors
    /// Fails if the file exists and cannot be read, or is not a mark.
    pub(crate) fn read(path: &Path) -> Result<Self, StoreError> {
        let bytes = match std::fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(StoreError::io(path)(error)),
        };
        if bytes.is_empty() {
            // Created, but killed before the first write.
            return Ok(Self::default());
        }
        let damaged = || StoreError::Damaged {
            path: path.to_owned(),
            text: format!("the durable mark has {} bytes, not {MARK_BYTES}", bytes.len()),
        };
        Self::from_bytes(&bytes).ok_or_else(damaged)
    }
}

/// The mark's file.
#[derive(Debug)]
pub(super) struct MarkFile {
    path: PathBuf,
    file: File,
    newest: Mutex<Newest>,
    /// The file's contents; locked during a write.
    written: Mutex<Mark>,
}

#[derive(Debug)]
struct Newest {
    mark: Mark,
    /// The number of the latest truncation. Earlier writes must not raise the mark's index, because
    /// their entries may have been removed.
    barrier: u64,
}

impl MarkFile {
    /// Opens the file, or creates it.
    ///
    /// # Errors
    /// Fails if the file cannot be read or made.
    pub(super) fn open(path: &Path) -> Result<Self, StoreError> {
        let mark = Mark::read(path)?;
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path)
            .map_err(StoreError::io(path))?;
        let newest = Mutex::new(Newest { mark, barrier: 0 });
        let written = Mutex::new(mark);
        Ok(Self { path: path.to_owned(), file, newest, written })
    }

    /// Starts the thread that writes the file; it ends when the waker is dropped.
    ///
    /// # Errors
    /// Fails if the thread cannot be made.
    pub(super) fn start_thread(self: &Arc<Self>) -> io::Result<(MarkWaker, Worker)> {
        let (wake, wakeups) = sync_channel(1);
        let (open, closed) = sync_channel(0);
        let writer = self.clone();
        let thread = Worker::start("nexus-mark", move || writer.run(&wakeups, &closed))?;
        Ok((MarkWaker { wake, _open: open }, thread))
    }

    fn run(&self, wakeups: &Receiver<()>, closed: &Receiver<Infallible>) {
        while wakeups.recv().is_ok() {
            // One mark covers all groups that are synced during this pause. The pause ends early
            // only if the store is closed. Waiting on `wakeups` instead would wake this thread for
            // each group.
            let _closed = closed.recv_timeout(MARK_INTERVAL);
            self.write_newest();
        }
    }

    /// Writes the newest mark, unless the file has it.
    pub(super) fn write_newest(&self) {
        #[cfg(test)]
        if !tests::WRITING.load(std::sync::atomic::Ordering::Relaxed) {
            return;
        }
        let mut written = lock(&self.written);
        let mark = lock(&self.newest).mark;
        if mark == *written {
            return;
        }
        match self.write(mark) {
            Ok(()) => *written = mark,
            Err(error) => {
                tracing::warn!("{}: durable mark cannot be written: {error}", self.path.display());
            }
        }
    }

    fn write(&self, mark: Mark) -> io::Result<()> {
        failpoint("mark.write");
        self.file.write_all_at(&mark.to_bytes(), 0)?;
        failpoint("mark.written");
        self.file.sync_data()
    }

    /// Records that the write with this number is on disk.
    pub(super) fn record(&self, number: u64, update: MarkUpdate) {
        let mut newest = lock(&self.newest);
        if let Some(last) = update.last
            && number >= newest.barrier
        {
            newest.mark.index = last;
        }
        if let Some(vote) = update.vote {
            newest.mark.vote = newest.mark.vote.max(vote);
        }
    }

    /// Durably lowers the mark to `keep` at most, before the write `number` removes entries.
    ///
    /// Otherwise a kill right after that write would leave a mark beyond the end of the log, which
    /// looks like damage.
    ///
    /// # Errors
    /// Fails if disk I/O fails.
    pub(super) fn lower(&self, keep: u64, number: u64) -> io::Result<()> {
        {
            let mut newest = lock(&self.newest);
            newest.barrier = number;
            newest.mark.index = newest.mark.index.min(keep);
        }
        let mut written = lock(&self.written);
        if written.index > keep {
            let mark = Mark { index: keep, ..*written };
            self.write(mark)?;
            *written = mark;
        }
        Ok(())
    }
}

/// Wakes the thread that writes the mark.
#[derive(Debug)]
pub(super) struct MarkWaker {
    wake: SyncSender<()>,
    /// Nothing is ever sent on it: it is dropped when the store is closed.
    _open: SyncSender<Infallible>,
}

impl MarkWaker {
    pub(super) fn wake(&self) {
        match self.wake.try_send(()) {
            // Full: the thread is pausing or at work, and will look again.
            Ok(()) | Err(TrySendError::Full(()) | TrySendError::Disconnected(())) => {}
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    pub(super) static WRITING: AtomicBool = AtomicBool::new(true);

    /// Stops writing marks, to measure what they cost.
    pub(crate) fn set_writing(on: bool) {
        WRITING.store(on, Ordering::Relaxed);
    }
}
