//! The state: generations of one RocksDB database, the current one named by `CURRENT`.
//!
//! ```text
//! state/CURRENT      names the generation in use
//! state/g-000012/    a generation: replicated keys only (decision 13)
//! state/before-29/   the last generation before the conversion to that state version; never used
//! state/s-…/         a snapshot: a checkpoint's files and their manifest
//! state/r-…/         a snapshot that is being received
//! ```
//!
//! A snapshot is installed as a new generation, which then becomes the current one. Readers of the
//! old one finish on it, and its folder is deleted after the last of them. Applied log id and
//! membership are in the database itself, under a key that begins with 0x00, and are written in the
//! same batch as the changes that they belong to.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use minicbor::{Decode, Encode};
use nexus_domain::sealed::{PublicKey, Sealed, Unseal};
use nexus_domain::{Direction, Fault, KeyRange, Read};
use rocksdb::{Cache, DB, ErrorKind, WriteBatch};
use tokio::time::Instant;

use super::StoreError;
use super::budget::Budget;
use super::counters::Counters;
use super::database_guard::DatabaseGuard;
use super::failpoint::failpoint;
use super::folder::{sync_folder, write_file};
use super::rocks::{Direct, bounded, io_error, lazy_rows, scan, state_options};
use super::row_cache::{Changes, RowCache};
use crate::types::{LogId, StoredMembership};
use crate::wire::{WireLogId, WireStoredMembership, seal, unseal};

/// The key of [`Position`]; the domain's keys begin above 0x00.
const POSITION_KEY: &[u8] = &[0x00, b'p'];
/// The file that names the generation in use.
const CURRENT: &str = "CURRENT";
/// The maximum time that a query may read one view of the state.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// The initial capacity of a write batch, which holds a few ordinary entries.
const BATCH_CAPACITY_BYTES: usize = 4 << 10;
/// The number of the first generation in a new folder.
const FIRST_GENERATION: u64 = 1;

/// The position up to which the log has been applied to the state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct Position {
    #[n(0)]
    applied: Option<WireLogId>,
    #[n(1)]
    membership: WireStoredMembership,
}

/// The first field of [`Position`], which every read decodes.
#[derive(Decode)]
struct AppliedPosition {
    #[n(0)]
    applied: Option<WireLogId>,
}

/// The state store: the current generation.
pub(crate) struct StateStore {
    root: PathBuf,
    cache: Cache,
    /// The state version of this binary.
    version: u32,
    current: RwLock<Arc<Generation>>,
    /// The node's keys, with which views decrypt texts.
    keyring: OnceLock<Arc<dyn Unseal>>,
    /// The state that a test shows to queries, in place of the current one.
    #[cfg(feature = "testing")]
    shown: RwLock<Option<Arc<Generation>>>,
}

impl std::fmt::Debug for StateStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateStore").field("root", &self.root).finish_non_exhaustive()
    }
}

/// One open database of the state.
#[derive(Debug)]
pub(crate) struct Generation {
    number: u64,
    path: PathBuf,
    /// `None` only while it is being dropped.
    db: Option<DB>,
    /// Every write to the database must go through this cache.
    rows: RowCache,
    pub(crate) counters: Counters,
    /// True if the folder is deleted when the last reader is gone.
    delete_on_drop: AtomicBool,
    /// Released after the database and the folder.
    _guard: DatabaseGuard,
}

impl std::ops::Deref for Generation {
    type Target = DB;

    #[expect(clippy::expect_used, reason = "the database is taken out only in `drop`")]
    fn deref(&self) -> &DB {
        self.db.as_ref().expect("a generation's database is open until it is dropped")
    }
}

impl Drop for Generation {
    fn drop(&mut self) {
        drop(self.db.take());
        if self.delete_on_drop.load(Ordering::Relaxed)
            && let Err(error) = fs::remove_dir_all(&self.path)
        {
            tracing::warn!("{}: old state cannot be deleted: {error}", self.path.display());
        }
    }
}

impl Generation {
    fn open(root: &Path, number: u64, create: bool, cache: &Cache) -> Result<Self, StoreError> {
        let path = root.join(name(number));
        let guard = DatabaseGuard::acquire(&path)?;
        let mut options = state_options(cache);
        options.create_if_missing(create);
        let db = DB::open(&options, &path).map_err(|error| {
            let damaged = error.kind() == ErrorKind::Corruption;
            let path = path.clone();
            let text = error.into_string();
            if damaged {
                StoreError::Damaged { path, text }
            } else {
                StoreError::Database { path, text }
            }
        })?;
        Ok(Self {
            number,
            path,
            db: Some(db),
            rows: RowCache::new(),
            counters: Counters::default(),
            delete_on_drop: AtomicBool::new(false),
            _guard: guard,
        })
    }

    /// Returns its folder.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads how far the log has been applied to it.
    ///
    /// # Errors
    /// Fails if it cannot be read or decoded.
    pub(crate) fn position(&self) -> io::Result<(Option<LogId>, StoredMembership)> {
        position(self)
    }

    /// Writes one batch: the changes, and the position after them.
    ///
    /// # Errors
    /// Fails if the database rejects the write. Nothing is written then.
    pub(crate) fn write(
        &self,
        mut changes: Changes,
        applied: LogId,
        membership: &StoredMembership,
    ) -> io::Result<()> {
        let position = Position { applied: Some(applied.into()), membership: membership.into() };
        changes.insert(POSITION_KEY.to_vec(), Some(seal(&position)));
        failpoint("state.before");
        self.write_rows(changes)?;
        failpoint("state.written");
        Ok(())
    }

    fn view<T>(
        &self,
        limit: Option<Duration>,
        keyring: Option<&dyn Unseal>,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let snapshot = DB::snapshot(self);
        let budget = limit.map(|limit| Budget::new(limit, Instant::now()));
        query(&View { snapshot: &snapshot, generation: self, budget, keyring })
    }

    /// Reads a row as it was at a sequence number: from the cache, or else with `load`.
    fn read_row(
        &self,
        key: &[u8],
        sequence: u64,
        load: impl FnOnce() -> Result<Option<Vec<u8>>, Fault>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        self.counters.reads.add_one();
        self.rows.read(key, sequence, || {
            self.counters.lookups.add_one();
            load()
        })
    }

    /// Writes one batch, and leaves the position as it is.
    ///
    /// # Errors
    /// Fails if the database rejects the write. Nothing is written then.
    pub(crate) fn write_rows(&self, changes: Changes) -> io::Result<()> {
        let mut batch = WriteBatch::with_capacity_bytes(BATCH_CAPACITY_BYTES);
        for (key, change) in &changes {
            self.counters.rows.add_one();
            match change {
                Some(value) => batch.put(key, value),
                None => batch.delete(key),
            }
        }
        self.rows.write(&changes, || {
            self.write_opt(batch, &rocksdb::WriteOptions::default()).map_err(io_error)?;
            Ok(self.latest_sequence_number())
        })
    }

    /// Changes a row without updating the digests or the position. Hides the database's own `put`,
    /// which would bypass the row cache.
    #[cfg(test)]
    pub(crate) fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> io::Result<()> {
        self.write_rows(Changes::from([(key.as_ref().to_vec(), Some(value.as_ref().to_vec()))]))
    }
}

/// Reads how far the log has been applied to a state database.
///
/// # Errors
/// Fails if it cannot be read or decoded.
pub(crate) fn position(db: &DB) -> io::Result<(Option<LogId>, StoredMembership)> {
    let Some(bytes) = db.get(POSITION_KEY).map_err(io_error)? else {
        return Ok((None, StoredMembership::default()));
    };
    let position: Position = unseal(&bytes).map_err(io::Error::other)?;
    let membership = position.membership.to_stored().map_err(io::Error::other)?;
    Ok((position.applied.map(Into::into), membership))
}

fn name(number: u64) -> String {
    format!("g-{number:06}")
}

/// Returns the folder of the first generation in a data folder.
pub(crate) fn first_generation(data: &Path) -> PathBuf {
    data.join("state").join(name(FIRST_GENERATION))
}

/// Returns the folder of the generation that a data folder uses.
///
/// # Errors
/// Fails if the file that names it is damaged.
pub(crate) fn current_generation(data: &Path) -> Result<PathBuf, StoreError> {
    let root = data.join("state");
    let number = named_generation(&root, &root.join(CURRENT))?;
    Ok(root.join(name(number.unwrap_or(FIRST_GENERATION))))
}

fn number_of(name: &str) -> Option<u64> {
    name.strip_prefix("g-")?.parse().ok()
}

impl StateStore {
    /// Opens the current generation of a data folder, or creates the first one; deletes the others.
    ///
    /// # Errors
    /// Fails if the folder or the database cannot be used.
    pub(crate) fn open(data: &Path, cache: &Cache) -> Result<Self, StoreError> {
        let root = data.join("state");
        fs::create_dir_all(&root).map_err(StoreError::io(&root))?;

        let file = root.join(CURRENT);
        let named = named_generation(&root, &file)?;
        let number = named.unwrap_or(FIRST_GENERATION);
        let generation = Generation::open(&root, number, named.is_none(), cache)?;
        if named.is_none() {
            write_file(&file, name(number).as_bytes()).map_err(StoreError::io(&file))?;
        }
        // Any other generation is left over from an installation that a crash interrupted, or was
        // replaced by one.
        sweep(&root, number).map_err(StoreError::io(&root))?;

        // A state whose position cannot be read is not used.
        generation.position().map_err(|error| StoreError::damaged(&generation.path, error))?;
        let current = RwLock::new(Arc::new(generation));
        Ok(Self {
            root,
            cache: cache.clone(),
            version: nexus_domain::STATE_VERSION,
            current,
            keyring: OnceLock::new(),
            #[cfg(feature = "testing")]
            shown: RwLock::default(),
        })
    }

    /// Sets the state version, so that a test can play another release.
    pub(crate) fn with_version(self, version: u32) -> Self {
        Self { version, ..self }
    }

    /// Lets views decrypt texts. Only the first call has an effect.
    pub(crate) fn set_keyring(&self, keyring: Arc<dyn Unseal>) {
        self.keyring.get_or_init(|| keyring);
    }

    fn keyring(&self) -> Option<&dyn Unseal> {
        Some(&**self.keyring.get()?)
    }

    /// Returns the state version to which older states are converted.
    pub(crate) fn version(&self) -> u32 {
        self.version
    }

    /// Returns the folder of generations and snapshots.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the generation in use.
    pub(crate) fn current(&self) -> Arc<Generation> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Installs the next generation: `fill` fills its folder, `check` checks or migrates the open
    /// database, and then it becomes the current one.
    ///
    /// # Errors
    /// Fails if `fill`, `check` or disk I/O fails. The current generation is then kept.
    pub(crate) fn install(
        &self,
        fill: impl FnOnce(&Path) -> io::Result<()>,
        check: impl FnOnce(&Generation) -> io::Result<()>,
    ) -> io::Result<()> {
        let number = self.current().number.saturating_add(1);
        let path = self.root.join(name(number));
        if path.exists() {
            fs::remove_dir_all(&path)?;
        }
        fs::create_dir(&path)?;
        failpoint("install.folder");
        let prepared = fill(&path).and_then(|()| {
            failpoint("install.filled");
            let opened = Generation::open(&self.root, number, false, &self.cache);
            let generation = opened.map_err(io::Error::other)?;
            check(&generation).map(|()| generation)
        });
        // A folder that cannot be deleted now is deleted at the next start.
        let generation = prepared.inspect_err(|_| drop(fs::remove_dir_all(&path)))?;

        // Writing `CURRENT` is the switch: a crash before it restarts on the old generation, and
        // one after it on the new. So the new folder must be durable first.
        sync_folder(&self.root)?;
        failpoint("install.opened");
        write_file(&self.root.join(CURRENT), name(number).as_bytes())?;
        failpoint("install.named");

        let old = {
            let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
            std::mem::replace(&mut *current, Arc::new(generation))
        };
        // Queries that are under way finish on the old generation. The last of them deletes its
        // folder.
        old.delete_on_drop.store(true, Ordering::Relaxed);
        failpoint("install.swapped");
        Ok(())
    }

    /// Runs a query on one view of the state.
    ///
    /// # Errors
    /// Returns the query's error, or a fault if the state's position cannot be read.
    pub(crate) fn view<T>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.current().view(None, self.keyring(), query)
    }

    /// Runs a query that may take long, depending on the caller: after [`QUERY_TIMEOUT`] it reads
    /// nothing more (decision 13).
    ///
    /// # Errors
    /// As [`Self::view`], and when the time is up.
    pub(crate) fn query<T>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.queried().view(Some(QUERY_TIMEOUT), self.keyring(), query)
    }

    fn queried(&self) -> Arc<Generation> {
        #[cfg(feature = "testing")]
        if let Some(shown) = &*self.shown.read().unwrap_or_else(PoisonError::into_inner) {
            return Arc::clone(shown);
        }
        self.current()
    }

    /// Makes queries see these rows. The log, and the state that it changes, are left alone.
    #[cfg(feature = "testing")]
    pub(crate) fn show(&self, rows: Changes) -> io::Result<()> {
        let number = self.queried().number.saturating_add(1);
        let generation =
            Generation::open(&self.root, number, true, &self.cache).map_err(io::Error::other)?;
        generation.delete_on_drop.store(true, Ordering::Relaxed);
        generation.write_rows(rows)?;
        *self.shown.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(generation));
        Ok(())
    }
}

/// Returns the folder of the current generation, without opening it.
///
/// # Errors
/// Fails if the file that names it is damaged or cannot be read.
pub(crate) fn current_folder(data: &Path) -> Result<Option<PathBuf>, StoreError> {
    let root = data.join("state");
    if !root.exists() {
        return Ok(None);
    }
    Ok(named_generation(&root, &root.join(CURRENT))?.map(|number| root.join(name(number))))
}

/// Returns the generation that `CURRENT` names; `None` in a folder that was never used.
///
/// A folder that already had a state never gets a new one: an empty state on a purged log would
/// diverge.
fn named_generation(root: &Path, file: &Path) -> Result<Option<u64>, StoreError> {
    let damaged = |text: &str| Err(StoreError::damaged(file, text));
    match fs::read_to_string(file) {
        Ok(text) => match number_of(text.trim()) {
            Some(number) if root.join(name(number)).is_dir() => Ok(Some(number)),
            Some(_) => damaged("names a generation that is missing"),
            None => damaged("names no generation"),
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            for entry in fs::read_dir(root).map_err(StoreError::io(root))? {
                let entry = entry.map_err(StoreError::io(root))?;
                let found = entry.file_name();
                if number_of(&found.to_string_lossy())
                    .is_some_and(|number| number != FIRST_GENERATION)
                {
                    return damaged("is missing, but generations exist");
                }
            }
            Ok(None)
        }
        Err(error) => Err(StoreError::io(file)(error)),
    }
}

/// Deletes every generation but one.
fn sweep(root: &Path, keep: u64) -> io::Result<()> {
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        let name = entry.file_name();
        if number_of(&name.to_string_lossy()).is_some_and(|number| number != keep) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// One unchanging view of the state: a query on it never sees parts of two batches.
pub struct View<'a> {
    snapshot: &'a rocksdb::Snapshot<'a>,
    generation: &'a Generation,
    /// The time limit. While a view exists, the disk keeps everything that was deleted or replaced
    /// since it was opened.
    budget: Option<Budget>,
    keyring: Option<&'a dyn Unseal>,
}

impl std::fmt::Debug for View<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").finish_non_exhaustive()
    }
}

impl View<'_> {
    fn check_time(&self, key: &[u8]) -> Result<(), Fault> {
        if self.budget.as_ref().is_some_and(|budget| !budget.allows_read(Instant::now())) {
            let text = format!("the query took longer than {} s", QUERY_TIMEOUT.as_secs());
            return Err(Fault::at(key, text));
        }
        Ok(())
    }

    /// Returns the index of the last entry in the view, 0 if there is none.
    ///
    /// # Errors
    /// A fault when it cannot be read.
    pub fn applied(&self) -> Result<u64, Fault> {
        match self.get(POSITION_KEY)? {
            None => Ok(0),
            Some(bytes) => {
                let position: AppliedPosition =
                    unseal(&bytes).map_err(|error| Fault::at(POSITION_KEY, error.to_string()))?;
                Ok(position.applied.map_or(0, |applied| applied.index))
            }
        }
    }
}

impl Read for View<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.check_time(key)?;
        let load = || self.snapshot.get(key).map_err(|error| Fault::at(key, error.into_string()));
        self.generation.read_row(key, self.snapshot.sequence_number(), load)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> nexus_domain::store::Rows<'_> {
        if range.is_empty() {
            return Box::new(std::iter::empty());
        }
        self.generation.counters.scans.add_one();
        let rows = lazy_rows(self.snapshot.raw_iterator_opt(bounded(&range)), direction);
        Box::new(rows.map(move |row| {
            let row = row?;
            self.check_time(&row.0)?;
            Ok(row)
        }))
    }

    fn unseal(&self, sealed: &Sealed) -> Option<String> {
        self.keyring?.unseal(sealed)
    }

    fn has_secret(&self, key: &PublicKey) -> bool {
        self.keyring.is_some_and(|keyring| keyring.has_secret(key))
    }
}

impl Read for Generation {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.read_row(key, self.latest_sequence_number(), || Direct(self).get(key))
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> nexus_domain::store::Rows<'_> {
        self.counters.scans.add_one();
        scan(self, &range, direction)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::rocks;

    #[test]
    fn view_ignores_later_writes_to_cached_rows() {
        let folder = tempfile::tempdir().unwrap();
        let store = StateStore::open(folder.path(), &rocks::cache()).unwrap();
        let generation = store.current();
        generation.put(b"key", b"old").unwrap();
        let before = store.view(|view| {
            generation.put(b"key", b"new").unwrap();
            generation.put(b"added", b"new").unwrap();
            Ok((view.get(b"key")?, view.get(b"added")?))
        });
        assert_eq!(before, Ok((Some(b"old".to_vec()), None)));
        let after = store.view(|view| Ok((view.get(b"key")?, view.get(b"added")?)));
        assert_eq!(after, Ok((Some(b"new".to_vec()), Some(b"new".to_vec()))));
    }

    #[test]
    fn query_stops_reading_after_its_timeout() {
        let folder = tempfile::tempdir().unwrap();
        let store = StateStore::open(folder.path(), &rocks::cache()).unwrap();
        store.current().put(b"key", b"value").unwrap();
        let probe = |limit| {
            store.current().view(limit, None, |view| {
                let rows = view.scan(KeyRange::prefix(b"k"), Direction::Forward).count();
                Ok((view.get(b"key")?, rows))
            })
        };
        let value = Some(b"value".to_vec());
        assert_eq!(probe(None), Ok((value.clone(), 1)));
        assert_eq!(probe(Some(QUERY_TIMEOUT)), Ok((value, 1)));
        let late = probe(Some(Duration::ZERO)).unwrap_err();
        assert!(late.what.contains("longer than 5 s"), "{late}");
        let scanned = store.current().view(Some(Duration::ZERO), None, |view| {
            view.scan(KeyRange::prefix(b"k"), Direction::Forward).collect::<Result<Vec<_>, _>>()
        });
        assert!(scanned.is_err(), "{scanned:?}");
    }
}
