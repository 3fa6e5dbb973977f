//! A bounded cache of the rows that were last read from one state database.
//!
//! Every entry and every call reads the same few rows: the clock, the version, the caller, the
//! room. A write updates the rows that are cached, and adds none. Messages and request records are
//! never cached, because they would only evict the others.
//!
//! The cache cannot differ from its database. A write changes both under one lock. A row records
//! the sequence number since which it is valid, so an older view ignores it, and a view that is
//! older than the last write adds nothing. A snapshot is installed as a new database with an empty
//! cache. Readers never wait for the lock: they read the database instead.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Mutex;

use lru::LruCache;
use nexus_domain::is_write_once;
use nexus_rt::lock;

/// The maximum number of rows.
const ROWS_MAX: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();
/// The size in bytes of the largest row that is cached, including its key.
const ROW_BYTES_MAX: usize = 1_024;

/// New values by key; `None` deletes.
pub(crate) type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The cached rows of one database.
pub(super) struct RowCache(Mutex<Cached>);

struct Cached {
    rows: LruCache<Vec<u8>, Row>,
    /// The database's sequence number after the last write; 0 before the first one.
    sequence: u64,
}

struct Row {
    /// `None` if the database has no such key.
    value: Option<Vec<u8>>,
    /// The sequence number since which the value has not changed.
    since: u64,
}

impl std::fmt::Debug for RowCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RowCache").finish_non_exhaustive()
    }
}

impl RowCache {
    pub(super) fn new() -> Self {
        Self::with_capacity(ROWS_MAX)
    }

    fn with_capacity(rows: NonZeroUsize) -> Self {
        Self(Mutex::new(Cached { rows: LruCache::sparse(rows), sequence: 0 }))
    }

    /// Returns a key's value for a reader at a sequence number. `load` reads it from the database.
    ///
    /// # Errors
    /// Returns the error of `load`.
    pub(super) fn read<E>(
        &self,
        key: &[u8],
        sequence: u64,
        load: impl FnOnce() -> Result<Option<Vec<u8>>, E>,
    ) -> Result<Option<Vec<u8>>, E> {
        if is_write_once(key) {
            return load();
        }
        if let Ok(mut cached) = self.0.try_lock()
            && let Some(row) = cached.rows.get(key)
            && row.since <= sequence
        {
            return Ok(row.value.clone());
        }

        let value = load()?;
        // A reader from before the last write may have loaded a value that is no longer current.
        if fits(key, value.as_deref())
            && let Ok(mut cached) = self.0.try_lock()
            && cached.sequence <= sequence
        {
            let row = Row { value: value.clone(), since: cached.sequence };
            cached.rows.put(key.to_vec(), row);
        }
        Ok(value)
    }

    /// Records changes. `store` writes them to the database, all or none, and returns the sequence
    /// number after them.
    ///
    /// # Errors
    /// Returns the error of `store`. The cache is unchanged then.
    pub(super) fn write<E>(
        &self,
        changes: &Changes,
        store: impl FnOnce() -> Result<u64, E>,
    ) -> Result<(), E> {
        // Locked across the database write, so that no reader finds the old row in the cache once
        // the database has the new one.
        let mut cached = lock(&self.0);
        let sequence = store()?;
        cached.sequence = sequence;
        for (key, value) in changes.iter().filter(|(key, _)| !is_write_once(key)) {
            if !fits(key, value.as_deref()) {
                cached.rows.pop(key);
            } else if let Some(row) = cached.rows.peek_mut(key) {
                row.value.clone_from(value);
                row.since = sequence;
            }
        }
        Ok(())
    }
}

fn fits(key: &[u8], value: Option<&[u8]>) -> bool {
    key.len().saturating_add(value.map_or(0, <[u8]>::len)) <= ROW_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use nexus_domain::testing::Random;

    use super::*;

    /// Returns a deletion, a small value or one that is too large to be cached.
    fn random_value(random: &mut Random) -> Option<Vec<u8>> {
        let repeats = if random.chance(20) { ROW_BYTES_MAX } else { 1 };
        random.chance(80).then(|| random.number().to_be_bytes().repeat(repeats))
    }

    #[test]
    fn readers_of_any_age_see_their_own_version() {
        let all_keys: Vec<_> = (0..16_u8).map(|number| vec![0, number]).collect();
        for seed in 0..64 {
            let mut random = Random::new(seed);
            let keys: Vec<_> = all_keys.iter().step_by(1 << (seed % 4)).collect();
            let cache = RowCache::with_capacity(NonZeroUsize::new(4).unwrap());
            // The database at each sequence number.
            let mut versions = vec![Changes::new()];
            for _ in 0..500 {
                let key = *random.one(&keys).unwrap();
                let newest = u64::try_from(versions.len()).unwrap() - 1;
                if random.chance(30) {
                    let changes = Changes::from([(key.clone(), random_value(&mut random))]);
                    let stored = if random.chance(90) { Ok(newest + 1) } else { Err(()) };
                    if cache.write(&changes, || stored).is_ok() {
                        let mut next = versions.last().unwrap().clone();
                        next.extend(changes);
                        versions.push(next);
                    }
                } else {
                    let sequence = newest.saturating_sub(random.below(4));
                    let version = &versions[usize::try_from(sequence).unwrap()];
                    let expected: Result<_, ()> = Ok(version.get(key).cloned().flatten());
                    let found = cache.read(key, sequence, || expected.clone());
                    assert_eq!(found, expected, "seed {seed}");
                }
            }
        }
    }

    #[test]
    fn row_is_loaded_once_however_many_rows_are_written() {
        let cache = RowCache::new();
        assert_eq!(cache.read(b"key", 0, || Ok::<_, ()>(None)), Ok(None));
        assert_eq!(cache.read(b"key", 0, || Err(())), Ok(None));
        let others = (0..2 * ROWS_MAX.get()).map(|number| number.to_be_bytes().to_vec());
        let changes = others.chain([b"key".to_vec()]).map(|key| (key, Some(vec![1]))).collect();
        assert_eq!(cache.write(&changes, || Ok::<_, ()>(1)), Ok(()));
        assert_eq!(cache.read(b"key", 1, || Err(())), Ok(Some(vec![1])));
    }

    #[test]
    fn reads_that_overlap_a_write_leave_nothing_stale() {
        let cache = RowCache::new();
        let set = |value: u8| Changes::from([(b"key".to_vec(), Some(vec![value]))]);
        let overtaken = cache.read(b"key", 0, || cache.write(&set(1), || Ok(1)).map(|()| None));
        assert_eq!(overtaken, Ok::<_, ()>(None));
        assert_eq!(cache.read(b"key", 1, || Ok::<_, ()>(Some(vec![1]))), Ok(Some(vec![1])));
        // The database already has the next value, and the cache does not.
        let written = cache.write(&set(2), || {
            assert_eq!(cache.read(b"key", 2, || Ok::<_, ()>(Some(vec![2]))), Ok(Some(vec![2])));
            Ok::<_, ()>(2)
        });
        assert_eq!(written, Ok(()));
    }
}
