//! Options of the two databases, in one place.
//!
//! Memory: one block cache of 8 MiB for both, and two write buffers of 4 MiB each; the log takes
//! more of them while its disk is slow. Open files keep their index and filter, a few bytes for
//! each row. The format of tables is fixed, because snapshot files travel between versions
//! (decision 4).

use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompressionType, DBRawIterator, DBRecoveryMode, IteratorMode,
    Options, ReadOptions,
};

use nexus_domain::{Direction, Fault, KeyRange};

/// Bytes of the block cache, shared by both databases.
const CACHE_BYTES: usize = 8 << 20;
/// Bytes of one write buffer.
const BUFFER_BYTES: usize = 4 << 20;
/// Write buffers of one database: one fills while the other is flushed.
const BUFFERS: i32 = 2;
/// Bytes of a table file after a compaction.
const FILE_BYTES: u64 = 16 << 20;
/// The maximum bytes of the level that flushed files are merged into. A flushed file of the state
/// spans all tables, so each of those merges rewrites the whole level.
const BASE_LEVEL_BYTES: u64 = 32 << 20;
/// The size of the bloom filter of a write buffer of the state, as a share of the buffer.
const BUFFER_FILTER_SHARE: f64 = 0.02;
/// Begins each insert into a write buffer at the last one of the same table, which is named by the
/// first byte of a key. Most tables grow at their end.
const INSERT_HINT: &str = "memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.1";

/// Makes the block cache that both databases share.
pub(crate) fn cache() -> Cache {
    Cache::new_lru_cache(CACHE_BYTES)
}

/// Returns the options that both databases share.
fn common(cache: &Cache) -> Options {
    let mut tables = BlockBasedOptions::default();
    tables.set_block_cache(cache);
    tables.set_format_version(5);
    tables.set_block_size(8 << 10);
    tables.set_bloom_filter(10.0, false);
    // The index or filter of a large file exceeds a shard of the cache, and would be read from disk
    // for every lookup.
    tables.set_cache_index_and_filter_blocks(false);

    // The option has no setter, and changes only the speed.
    let mut options = Options::default().get_options_from_string(INSERT_HINT).unwrap_or_default();
    options.set_block_based_table_factory(&tables);
    // Flushed files are soon merged into the next level, so compressing them would be wasted. The
    // last type applies to all further levels.
    options.set_compression_per_level(&[DBCompressionType::None, DBCompressionType::Lz4]);
    options.set_write_buffer_size(BUFFER_BYTES);
    options.set_max_write_buffer_number(BUFFERS);
    options.set_max_background_jobs(2);
    options.set_target_file_size_base(FILE_BYTES);
    options.set_max_bytes_for_level_base(BASE_LEVEL_BYTES);

    options.set_max_open_files(64);
    // With the default of 64 shards, two open files in one shard would keep evicting each other.
    options.set_table_cache_num_shard_bits(0);

    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(1 << 20);

    options.set_paranoid_checks(true);
    options.set_track_and_verify_wals_in_manifest(true);

    #[cfg(feature = "testing")]
    if nexus_rt::simulation::Host::current().is_some() {
        // The files of a simulated machine must not depend on the speed of a background thread.
        options.set_disable_auto_compactions(true);
        // With one column family, these limit only the space that is reserved for each new file.
        options.set_max_total_wal_size(64 << 10);
        options.set_manifest_preallocation_size(4 << 10);
    }
    options
}

/// Write buffers of the log, used when its disk is slow. They hold more than all pending proposals.
const LOG_BUFFERS: i32 = 16;
/// More files than the log's first level ever has.
const FILES_UNLIMITED: i32 = 1 << 20;

/// Options of `log/`: its write-ahead log stays in memory until the flush thread syncs it.
///
/// Raft's own task appends, so a write never waits for the disk: while it did, heartbeats would
/// stop, and a second of a slow disk would cost the leadership.
pub(crate) fn log_options(cache: &Cache, recovery: DBRecoveryMode) -> Options {
    let mut options = common(cache);
    options.set_manual_wal_flush(true);
    options.set_max_write_buffer_number(LOG_BUFFERS);
    options.set_level_zero_slowdown_writes_trigger(FILES_UNLIMITED);
    options.set_level_zero_stop_writes_trigger(FILES_UNLIMITED);
    options.set_soft_pending_compaction_bytes_limit(0);
    options.set_hard_pending_compaction_bytes_limit(0);
    options.set_wal_recovery_mode(recovery);
    options
}

/// Options of `state/`: its write-ahead log is never synced, and may lose its tail, which is then
/// replayed from our log.
pub(crate) fn state_options(cache: &Cache) -> Options {
    let mut options = common(cache);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // Most lookups that miss the row cache are for keys that do not exist yet.
    options.set_memtable_prefix_bloom_ratio(BUFFER_FILTER_SHARE);
    options.set_memtable_whole_key_filtering(true);
    options
}

/// Turns a RocksDB error into an I/O error.
pub(crate) fn io_error(error: rocksdb::Error) -> std::io::Error {
    std::io::Error::other(error.into_string())
}

/// Returns read options bounded to a range.
pub(crate) fn bounded(range: &KeyRange) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(range.start.clone());
    if let Some(end) = &range.end {
        options.set_iterate_upper_bound(end.clone());
    }
    options
}

/// Returns where a scan begins.
pub(crate) fn mode(direction: Direction) -> IteratorMode<'static> {
    match direction {
        Direction::Forward => IteratorMode::Start,
        Direction::Reverse => IteratorMode::End,
    }
}

/// Returns the rows of a bounded cursor. It moves only when a row is asked for, because a step may
/// cross many deleted rows, and most scans stop early.
pub(crate) fn lazy_rows(
    mut cursor: DBRawIterator<'_>,
    direction: Direction,
) -> impl Iterator<Item = nexus_domain::store::Row> + '_ {
    let mut is_first = true;
    let rows = std::iter::from_fn(move || {
        match (std::mem::take(&mut is_first), direction) {
            (true, Direction::Forward) => cursor.seek_to_first(),
            (true, Direction::Reverse) => cursor.seek_to_last(),
            // A cursor that has ended or failed must not be moved.
            (false, _) if !cursor.valid() => return None,
            (false, Direction::Forward) => cursor.next(),
            (false, Direction::Reverse) => cursor.prev(),
        }
        if let Some((key, value)) = cursor.item() {
            return Some(Ok((key.to_vec(), value.to_vec())));
        }
        let what = format!("scan failed: {}", cursor.status().err()?.into_string());
        Some(Err(Fault { what, key: String::new() }))
    });
    rows.fuse()
}

/// Scans a range of a database.
pub(crate) fn scan<'a>(
    db: &'a DB,
    range: &KeyRange,
    direction: Direction,
) -> nexus_domain::store::Rows<'a> {
    if range.is_empty() {
        return Box::new(std::iter::empty());
    }
    Box::new(lazy_rows(db.raw_iterator_opt(bounded(range)), direction))
}

/// Reads a database without a view or a cache.
#[derive(Debug)]
pub(crate) struct Direct<'a>(pub(crate) &'a DB);

impl nexus_domain::Read for Direct<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.0.get(key).map_err(|error| Fault::at(key, error.into_string()))
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> nexus_domain::store::Rows<'_> {
        scan(self.0, &range, direction)
    }
}
