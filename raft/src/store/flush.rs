//! The flush thread of `log/`: gathers writes, syncs once, and releases all waiters.
//!
//! Each append or truncation gets a number when it is written; `flushed` is the newest number that
//! is on disk. A caller that must not get ahead of the disk waits for the number of the append that
//! wrote its entry (decision 15), not for the newest number: that would be a second flush in
//! series.
//!
//! # Rationale (decision 15)
//!
//! openraft hands entries to `apply` before they are flushed, so a crash could leave the state
//! ahead of the log, and the node unable to start. So `apply` waits for the flush of its batch. A
//! leader whose disk hangs can therefore answer nobody, and transfers its leadership.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_rt::{KnownBug, lock};
use openraft::storage::IOFlushed;
use rocksdb::DB;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::StoreError;
use super::database_guard::DatabaseGuard;
use super::failpoint::failpoint;
use super::mark::{MarkFile, MarkUpdate, MarkWaker};
use super::rocks::io_error;
use super::worker::Worker;
use crate::types::{LogId, TypeConfig};

/// The time that closing the store waits for a thread that is blocked on the disk. After that, the
/// thread keeps the database, which cannot be reopened until the process ends.
const JOIN_TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 300 } else { 5_000 });

/// A waiter for a flush.
enum Waiter {
    /// openraft's callback for an append, and the last entry of that append.
    Append(LogId, IOFlushed<TypeConfig>),
    /// A waiter inside this crate.
    Own(oneshot::Sender<io::Result<()>>),
}

/// A write that has to be flushed.
struct Job {
    number: u64,
    update: MarkUpdate,
    waiter: Waiter,
}

/// The handle of the flush thread.
#[derive(Debug)]
pub(crate) struct Flusher {
    /// Held from a database write until that write has its number, so that the numbers are in the
    /// order of the writes. It is separate from `order`, so that a stalled write blocks no reader.
    writing: Mutex<()>,
    /// Never held during I/O.
    order: Mutex<Order>,
    flushed: watch::Receiver<Flushed>,
    mark: Arc<MarkFile>,
    disk: Arc<Disk>,
    threads: Vec<Worker>,
}

/// The disk's status, as reported by the flush thread.
#[derive(Debug, Default)]
struct Disk {
    /// The start time of the running flush.
    busy_since: Mutex<Option<Instant>>,
    /// The highest log id that was ever on the disk.
    highest: Mutex<Option<LogId>>,
    /// The fault injected by a test.
    #[cfg(test)]
    fault: super::failpoint::DiskFaults,
}

impl Disk {
    fn sync(&self, db: &DB) -> io::Result<()> {
        #[cfg(test)]
        self.fault.wait_or_fail()?;
        db.flush_wal(true).map_err(io_error)
    }

    fn record_on_disk(&self, id: LogId) {
        let mut highest = lock(&self.highest);
        if *highest < Some(id) {
            *highest = Some(id);
        }
    }
}

/// The numbering of the writes, and their queue to the flush thread.
#[derive(Debug)]
struct Order {
    /// `None` once the store is closed.
    jobs: Option<UnboundedSender<Job>>,
    /// The number of the latest write.
    number: u64,
    /// Last index and number of appends that may not be on disk yet, oldest first.
    unflushed: VecDeque<(u64, u64)>,
}

/// The durable position of the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flushed {
    /// The number of the latest write that is on disk.
    number: u64,
    /// The first error of a flush; after it, nothing is durable any more.
    failed: Option<String>,
}

impl Flusher {
    /// Starts the flush thread, and the thread that writes the mark.
    ///
    /// `guard` is the right to have the database open; the flush thread releases it last.
    ///
    /// # Errors
    /// Fails if a thread or the mark file cannot be made.
    pub(super) fn start(
        db: Arc<DB>,
        guard: Arc<DatabaseGuard>,
        mark: &Path,
    ) -> Result<Self, StoreError> {
        let mark_file = Arc::new(MarkFile::open(mark)?);
        let (jobs, inbox) = unbounded_channel();
        let (flushed_to, flushed) = watch::channel(Flushed::default());
        let disk = Arc::new(Disk::default());
        let groups = Groups {
            db,
            _guard: guard,
            inbox,
            flushed: flushed_to,
            mark: mark_file.clone(),
            disk: disk.clone(),
            group: Vec::new(),
            failed: None,
        };
        let threads = groups.start().map_err(StoreError::io(mark))?;

        let order = Order { jobs: Some(jobs), number: 0, unflushed: VecDeque::new() };
        let writing = Mutex::default();
        let order = Mutex::new(order);
        Ok(Self { writing, order, flushed, mark: mark_file, disk, threads })
    }

    /// Returns for how long the flush that is running has been waiting for the disk.
    pub(crate) fn busy_for(&self) -> Option<Duration> {
        lock(&self.disk.busy_since).map(|since| since.elapsed())
    }

    /// Returns the highest log id that this folder ever had on its disk, as far as is known since
    /// it was opened. Truncation does not lower it: the entries that follow have a newer term.
    pub(crate) fn highest_on_disk(&self) -> Option<LogId> {
        *lock(&self.disk.highest)
    }

    /// Records that everything up to a log id is on the disk, in the log or in a snapshot.
    pub(crate) fn record_on_disk(&self, id: LogId) {
        self.disk.record_on_disk(id);
    }

    /// Makes the disk misbehave from now on.
    #[cfg(test)]
    pub(crate) fn set_fault(&self, fault: super::failpoint::DiskFault) {
        self.disk.fault.set(fault);
    }

    /// Appends entries: `write` puts them into the database, then the callback waits for the disk.
    ///
    /// Writes are numbered in their order, because both happen under one lock.
    ///
    /// # Errors
    /// Fails if `write` fails, or the flush thread has ended.
    pub(crate) fn append(
        &self,
        last: LogId,
        callback: IOFlushed<TypeConfig>,
        write: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let _writing = lock(&self.writing);
        write()?;

        // The job is submitted after the write, so the sync that answers it includes the write.
        let mut order = lock(&self.order);
        let update = MarkUpdate { last: Some(last.index), vote: None };
        if KnownBug::AnswerBeforeSync.is_on() {
            callback.io_completed(Ok(()));
            return order.submit(update, Waiter::Own(oneshot::channel().0)).map(drop);
        }
        let number = order.submit(update, Waiter::Append(last, callback))?;

        // Forget the appends that are on disk by now, and remember this one for `entry_on_disk`.
        let done = self.flushed.borrow().number;
        while order.unflushed.front().is_some_and(|(_, number)| *number <= done) {
            order.unflushed.pop_front();
        }
        order.unflushed.push_back((last.index, number));
        Ok(())
    }

    /// Makes another kind of write, and returns a handle that waits until it is on disk.
    ///
    /// # Errors
    /// Fails if `write` fails, or the flush thread has ended.
    pub(crate) fn write(
        &self,
        update: MarkUpdate,
        write: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<oneshot::Receiver<io::Result<()>>> {
        let (done, wait) = oneshot::channel();
        let _writing = lock(&self.writing);
        write()?;
        lock(&self.order).submit(update, Waiter::Own(done))?;
        Ok(wait)
    }

    /// Writes a truncation that keeps the entries up to `keep`, without waiting for the flush.
    ///
    /// The append that follows waits for the same flush, or a later one.
    ///
    /// # Errors
    /// Fails if `write` fails, the mark cannot be lowered, or the flush thread has ended.
    pub(crate) fn truncate(
        &self,
        keep: u64,
        write: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let (done, _nobody_waits) = oneshot::channel();
        let _writing = lock(&self.writing);

        // The mark is lowered first. After a crash, a mark beyond the end of the log looks like
        // damage.
        let number = lock(&self.order).number.saturating_add(1);
        self.mark.lower(keep, number)?;
        failpoint("truncate.marked");
        write()?;

        let mut order = lock(&self.order);
        // A truncated append must still reach the disk, for the entries that stay.
        for (index, _) in &mut order.unflushed {
            *index = keep.min(*index);
        }
        order.submit(MarkUpdate { last: Some(keep), vote: None }, Waiter::Own(done))?;
        Ok(())
    }

    /// Waits until the append that wrote `index`, which must have returned, is on disk.
    ///
    /// # Errors
    /// Fails if a flush failed.
    pub(crate) async fn entry_on_disk(&self, index: u64) -> io::Result<()> {
        // An index without an unflushed append is on disk already, and 0 needs no wait.
        let number = lock(&self.order)
            .unflushed
            .iter()
            .find(|(last, _)| *last >= index)
            .map_or(0, |(_, number)| *number);
        self.number_on_disk(number).await
    }

    /// Waits until everything that has been written so far is on disk.
    ///
    /// # Errors
    /// Fails if a flush failed.
    pub(crate) async fn all_on_disk(&self) -> io::Result<()> {
        let number = lock(&self.order).number;
        self.number_on_disk(number).await
    }

    async fn number_on_disk(&self, number: u64) -> io::Result<()> {
        let mut flushed = self.flushed.clone();
        let seen = flushed
            .wait_for(|flushed| flushed.number >= number || flushed.failed.is_some())
            .await
            .map_err(|_closed| gone())?;
        match &seen.failed {
            Some(text) => Err(io::Error::other(text.clone())),
            None => Ok(()),
        }
    }
}

impl Drop for Flusher {
    /// Waits for both threads, so that the database can be opened again afterwards. The wait has a
    /// limit, since a disk that hangs would otherwise keep the node from stopping.
    fn drop(&mut self) {
        drop(lock(&self.order).jobs.take());
        for thread in self.threads.drain(..) {
            if !thread.join(JOIN_TIMEOUT) {
                tracing::error!("log: the disk is not responding, the log stays open");
                // The other thread ends after this one.
                return;
            }
        }
    }
}

impl Order {
    fn submit(&mut self, update: MarkUpdate, waiter: Waiter) -> io::Result<u64> {
        self.number += 1;
        let number = self.number;
        let jobs = self.jobs.as_ref().ok_or_else(gone)?;
        jobs.send(Job { number, update, waiter }).map_err(|_closed| gone())?;
        Ok(number)
    }
}

fn gone() -> io::Error {
    io::Error::other("log flush thread: has ended")
}

/// Gathers writes into groups, and releases each group's waiters after its sync.
struct Groups {
    db: Arc<DB>,
    /// Released after the database.
    _guard: Arc<DatabaseGuard>,
    inbox: UnboundedReceiver<Job>,
    flushed: watch::Sender<Flushed>,
    mark: Arc<MarkFile>,
    disk: Arc<Disk>,
    group: Vec<Job>,
    /// The first error of a sync; nothing is synced after it.
    failed: Option<String>,
}

impl Groups {
    /// Starts the flush thread and the thread that writes the mark, and returns them in that order.
    fn start(self) -> io::Result<Vec<Worker>> {
        #[cfg(feature = "testing")]
        if let Some(host) = nexus_rt::simulation::Host::current() {
            host.jobs.spawn("flush", self.run_simulated(host.disk.clone()));
            return Ok(Vec::new());
        }
        let (waker, mark_thread) = self.mark.start_thread()?;
        Ok(vec![Worker::start("nexus-flush", move || self.run(&waker))?, mark_thread])
    }

    /// The flush thread; it ends when the last sender is gone.
    fn run(mut self, waker: &MarkWaker) {
        while let Some(first) = self.inbox.blocking_recv() {
            if self.begin(first) {
                let result = self.disk.sync(&self.db);
                self.synced(result);
            }
            self.release();
            waker.wake();
        }
    }

    /// Replaces both threads on a simulated machine. The mark follows each group at once, which is
    /// the furthest that it can be.
    #[cfg(feature = "testing")]
    async fn run_simulated(mut self, disk: Arc<dyn nexus_rt::simulation::Disk>) {
        while let Some(first) = self.inbox.recv().await {
            if self.begin(first) {
                let result = match self.db.flush_wal(false) {
                    Ok(()) => disk.sync().await.map_err(io::Error::other),
                    Err(error) => Err(io_error(error)),
                };
                self.synced(result);
            }
            self.release();
            self.mark.write_newest();
        }
    }

    /// Begins a group with all waiting writes, and returns whether it is to be synced.
    fn begin(&mut self, first: Job) -> bool {
        self.group.push(first);
        while let Ok(job) = self.inbox.try_recv() {
            self.group.push(job);
        }

        // After a failed sync, the kernel may have dropped the data. A later sync could succeed
        // without it, so none is tried.
        if self.failed.is_some() {
            return false;
        }

        failpoint("flush.before");
        *lock(&self.disk.busy_since) = Some(Instant::now());
        true
    }

    /// Records the result of the group's sync.
    fn synced(&mut self, result: io::Result<()>) {
        let begun = lock(&self.disk.busy_since).take();
        let took = begun.map(|begun| begun.elapsed()).unwrap_or_default();
        metrics::histogram!("nexus_fsync_seconds").record(took);
        let size = u32::try_from(self.group.len()).unwrap_or(u32::MAX);
        metrics::histogram!("nexus_fsync_group").record(size);
        failpoint("flush.after");

        if let Err(error) = result {
            let text = format!("log: flush to disk failed: {error}");
            tracing::error!("{text}");
            self.failed = Some(text);
        }
    }

    /// Ends the group: answers all its waiters.
    fn release(&mut self) {
        let failed = &self.failed;
        let number = self.group.last().map_or(0, |job| job.number);
        self.flushed.send_modify(|flushed| match failed {
            Some(text) => flushed.failed = Some(text.clone()),
            None => flushed.number = number,
        });
        failpoint("flush.numbered");

        for job in self.group.drain(..) {
            if failed.is_none() {
                self.mark.record(job.number, job.update);
            }
            let result = failed.clone().map_or(Ok(()), |text| Err(io::Error::other(text)));
            match job.waiter {
                Waiter::Append(last, callback) => {
                    // Recorded before the acknowledgement. The leader remembers that, and would
                    // refuse a hello of this node that reports less.
                    if result.is_ok() {
                        self.disk.record_on_disk(last);
                    }
                    callback.io_completed(result);
                }
                // The receiver may have stopped waiting.
                Waiter::Own(done) => drop(done.send(result)),
            }
        }
        failpoint("flush.released");
    }
}
