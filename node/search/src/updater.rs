//! Brings an index up to date before each search, and builds it again if it cannot be used.
//!
//! One update runs at a time, on a blocking thread, and continues if its search stops waiting. A
//! long update commits about once a second; searches then use the last commit, and report the
//! progress. The writer ends with its update, and the reader a minute after a search.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_rt::{Jobs, disk, lock};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep};

use crate::Matches;
use crate::index::{Batch, Cursors, Error, Snapshot, fingerprint, invalid};

/// The interval between the commits of a long update.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The disk space that the next commit may need, besides the reserve of the log.
const COMMIT_BYTES: u64 = 32 * 1024 * 1024;
/// The progress of an update that is about to end.
const PERCENT_MAX: u8 = 99;
/// The time for which an index stays open after a search.
const OPEN_TIME: Duration = Duration::from_secs(60);

/// The key of a source that is new, changed or gone, and an estimate of the work to index it.
pub(crate) type Change = (String, u64);

/// The content of an index. Its methods block.
pub(crate) trait Content: Send + Sync + 'static {
    /// The record of how much of a source is indexed.
    type Cursor: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static;
    /// The sources at the start of an update.
    type Listing: Send + 'static;

    /// Lists the sources, and the changes since these cursors, the most urgent first.
    fn changes(
        &self,
        cursors: &Cursors<Self::Cursor>,
    ) -> Result<(Self::Listing, Vec<Change>), Error>;

    /// Updates the entries of one source, and returns its cursor; `None` if it has no entries.
    fn index(
        &self,
        listing: &Self::Listing,
        key: &str,
        cursor: Option<&Self::Cursor>,
        batch: &mut Batch,
    ) -> Result<Option<Self::Cursor>, Error>;
}

/// An index to search.
pub(crate) struct Searchable<C: Content> {
    pub(crate) snapshot: Arc<Snapshot<C::Cursor>>,
    /// The sources that the snapshot covers; `None` if it is not up to date.
    pub(crate) listing: Option<C::Listing>,
}

/// An index, and the content that it follows.
pub(crate) struct Updater<C: Content> {
    content: C,
    folder: PathBuf,
    jobs: Jobs,
    /// The fingerprint of the files after the last update. Locked during an update.
    trusted_files: Arc<tokio::sync::Mutex<Option<u64>>>,
    /// The last commit, while the index is open.
    snapshot: Mutex<Option<Arc<Snapshot<C::Cursor>>>>,
    /// The progress of a long update, in percent.
    progress: watch::Sender<Option<u8>>,
    /// Set if a search failed, so that the next update verifies the files.
    is_suspect: AtomicBool,
    /// Set while a job waits to close the index.
    will_close: AtomicBool,
}

impl<C: Content> fmt::Debug for Updater<C> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Updater").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl<C: Content> Updater<C> {
    /// Creates an updater, without touching any file.
    pub(crate) fn new(content: C, folder: PathBuf, jobs: &Jobs) -> Arc<Self> {
        Arc::new(Self {
            content,
            folder,
            jobs: jobs.clone(),
            trusted_files: Arc::default(),
            snapshot: Mutex::default(),
            progress: watch::Sender::new(None),
            is_suspect: AtomicBool::new(false),
            will_close: AtomicBool::new(false),
        })
    }

    /// Waits at most `wait` for an update, and runs a search on a blocking thread.
    pub(crate) async fn search<F>(
        self: &Arc<Self>,
        wait: Duration,
        search: F,
    ) -> Result<Matches, ApiError>
    where
        F: Fn(&C, Searchable<C>) -> Result<Matches, Error> + Clone + Send + 'static,
    {
        let mut outcome = self.try_search(wait, search.clone()).await;
        if matches!(outcome, Err(Error::Index(_))) {
            self.is_suspect.store(true, Ordering::Relaxed);
            outcome = self.try_search(wait, search).await;
        }
        outcome.map_err(|error| match error {
            Error::Other(error) => *error,
            Error::Index(error) => {
                // The cause names files of this machine, so only the log gets it.
                tracing::warn!(%error, "cannot use the search index");
                ApiError::internal(
                    "cannot use the search index: check the free disk space, and see `nexus logs`",
                )
            }
        })
    }

    async fn try_search<F>(self: &Arc<Self>, wait: Duration, search: F) -> Result<Matches, Error>
    where
        F: Fn(&C, Searchable<C>) -> Result<Matches, Error> + Send + 'static,
    {
        let mut receiver = self.progress.subscribe();
        let is_long = async { receiver.wait_for(Option::is_some).await.is_ok() };
        let updated = tokio::select! {
            biased;
            updated = self.update() => Some(updated?),
            _ = is_long => None,
            () = sleep(wait) => None,
        };
        let percent = self.progress.borrow().unwrap_or(0);
        let progress = updated.is_none().then_some(percent);
        let last = || Some(Searchable { snapshot: lock(&self.snapshot).clone()?, listing: None });
        let Some(searchable) = updated.or_else(last) else {
            return Ok(Matches { progress, ..Matches::default() });
        };
        let this = Arc::clone(self);
        let searching = self.jobs.blocking("search", move || search(&this.content, searchable));
        let matches = searching.await.map_err(invalid)??;
        Ok(Matches { progress, ..matches })
    }

    /// Runs an update that starts after this call, so that it sees all earlier writes.
    async fn update(self: &Arc<Self>) -> Result<Searchable<C>, Error> {
        let mut trusted = Arc::clone(&self.trusted_files).lock_owned().await;
        self.close_later();
        let this = Arc::clone(self);
        let (sender, receiver) = oneshot::channel();
        // The work starts at once, and answers before it waits for merges.
        drop(self.jobs.blocking("update search index", move || {
            let before = trusted.take();
            *trusted = this.run(before, sender);
            this.progress.send_replace(None);
        }));
        receiver.await.map_err(|_dropped| stopping())?
    }

    /// Updates the index, answers, and returns the fingerprint of the files if they are intact.
    fn run(
        &self,
        trusted: Option<u64>,
        answer: oneshot::Sender<Result<Searchable<C>, Error>>,
    ) -> Option<u64> {
        let mut outcome = catching(|| self.catch_up(self.open(trusted)?));
        if let Err(Error::Index(error)) = &outcome {
            tracing::warn!(%error, "the search index cannot be used, and is built again");
            *lock(&self.snapshot) = None;
            outcome = catching(|| self.catch_up(self.publish(Snapshot::create(&self.folder)?)));
        }
        // A long update ends with merges, for which searches should not wait.
        self.progress.send_modify(|progress| *progress = progress.map(|_| PERCENT_MAX));
        // The search may have stopped waiting for the answer.
        let (searchable, batch) = match outcome {
            Ok(updated) => updated,
            Err(error) => {
                answer.send(Err(error)).ok();
                return None;
            }
        };
        let last = Arc::clone(&searchable.snapshot);
        answer.send(Ok(searchable)).ok();
        if batch.finish().ok()? {
            // Releases the files that merges have replaced.
            self.publish(Snapshot::load(last.searcher.index(), Arc::clone(&last.cursors)).ok()?);
        }
        fingerprint(&self.folder).ok()
    }

    /// Returns the last commit. Files that changed since the last update are verified first:
    /// reading a mapped file that was truncated would end the process.
    fn open(&self, trusted: Option<u64>) -> tantivy::Result<Arc<Snapshot<C::Cursor>>> {
        let is_suspect = self.is_suspect.swap(false, Ordering::Relaxed);
        let is_intact =
            !is_suspect && trusted.is_some() && fingerprint(&self.folder).ok() == trusted;
        let open = if is_intact { lock(&self.snapshot).clone() } else { None };
        if let Some(open) = open {
            return Ok(open);
        }
        *lock(&self.snapshot) = None;
        let snapshot = if self.folder.exists() {
            Snapshot::open(&self.folder, !is_intact)?
        } else {
            Snapshot::create(&self.folder)?
        };
        Ok(self.publish(snapshot))
    }

    /// Indexes all changes since a commit.
    fn catch_up(
        &self,
        mut last: Arc<Snapshot<C::Cursor>>,
    ) -> Result<(Searchable<C>, Batch), Error> {
        let (listing, changes) = self.content.changes(&last.cursors)?;
        let mut batch = Batch::new(last.searcher.index());
        let mut cursors = Arc::clone(&last.cursors);
        let total: u64 = changes.iter().map(|(_, work)| work).sum();
        let mut done = 0_u64;
        let mut committed_at = Instant::now();
        for (key, work) in changes {
            if self.jobs.token().is_cancelled() {
                return Err(stopping());
            }
            if committed_at.elapsed() >= COMMIT_INTERVAL && batch.is_dirty {
                last = self.publish(batch.commit(&cursors)?);
                let percent = u8::try_from(done.saturating_mul(100) / total.max(1)).ok();
                self.progress.send_replace(percent.map(|percent| percent.min(PERCENT_MAX)));
                committed_at = Instant::now();
            }
            if !batch.is_dirty {
                disk::check_space(&self.folder, COMMIT_BYTES).map_err(|error| {
                    ApiError::internal(format!("cannot update the search index: {error}"))
                })?;
            }
            // This copies the cursors only once after each commit.
            let cursors = Arc::make_mut(&mut cursors);
            let old = cursors.remove(&key);
            let new = self.content.index(&listing, &key, old.as_ref(), &mut batch)?;
            batch.is_dirty |= old != new;
            cursors.extend(new.map(|cursor| (key, cursor)));
            done += work;
        }
        if batch.is_dirty {
            last = self.publish(batch.commit(&cursors)?);
        }
        Ok((Searchable { snapshot: last, listing: Some(listing) }, batch))
    }

    fn publish(&self, snapshot: Snapshot<C::Cursor>) -> Arc<Snapshot<C::Cursor>> {
        let snapshot = Arc::new(snapshot);
        *lock(&self.snapshot) = Some(Arc::clone(&snapshot));
        snapshot
    }

    /// Frees the memory of the index after [`OPEN_TIME`], once no update runs.
    fn close_later(self: &Arc<Self>) {
        if self.will_close.swap(true, Ordering::Relaxed) {
            return;
        }
        let this = Arc::clone(self);
        let stop = self.jobs.token();
        self.jobs.spawn("close search index", async move {
            let close = async {
                sleep(OPEN_TIME).await;
                let _no_update = this.trusted_files.lock().await;
                this.will_close.store(false, Ordering::Relaxed);
                *lock(&this.snapshot) = None;
            };
            stop.run_until_cancelled(close).await;
        });
    }
}

/// Treats a panic as damage, because Tantivy trusts its files.
fn catching<T>(work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_panic| Err(invalid("a panic").into()))
}

fn stopping() -> Error {
    ApiError::busy("the search was interrupted: try again").into()
}
