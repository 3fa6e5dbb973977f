//! A machine's disk: slow and failing syncs, and the files that survive a crash.
//!
//! The files are real. A crash copies them as they are, so the copy lacks whatever RocksDB still
//! held in the process's memory. A power failure also cuts the unsynced end off the copied
//! write-ahead logs.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use nexus_rt::lock;
use rand::RngExt as _;
use rand::rngs::StdRng;

/// The size of a block in RocksDB's write-ahead log, and of a fragment's header.
const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;

/// The disk during one boot.
#[derive(Debug)]
pub(crate) struct Disk {
    data: PathBuf,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    random: StdRng,
    sync_millis: RangeInclusive<u64>,
    fails: bool,
    /// The write-ahead log of `log/`. No run writes enough to begin a second one.
    wal: Option<File>,
    synced_bytes: u64,
}

impl Disk {
    pub(crate) fn new(data: PathBuf, sync_millis: RangeInclusive<u64>, random: StdRng) -> Self {
        let state = State { random, sync_millis, fails: false, wal: None, synced_bytes: 0 };
        Self { data, state: Arc::new(Mutex::new(state)) }
    }

    /// Sets the duration of the syncs that begin from now on.
    pub(crate) fn set_sync_millis(&self, millis: RangeInclusive<u64>) {
        lock(&self.state).sync_millis = millis;
    }

    /// Makes all further syncs fail.
    pub(crate) fn fail(&self) {
        lock(&self.state).fails = true;
    }

    pub(crate) fn fails(&self) -> bool {
        lock(&self.state).fails
    }

    /// Copies the data folder as the end of the process leaves it.
    pub(crate) fn copy_to(&self, target: &Path) {
        copy_folder(&self.data, target);
    }

    /// Cuts unsynced data off a copy, and returns whether the log lost any.
    pub(crate) fn lose_unsynced(&self, copy: &Path) -> bool {
        let state = &mut *lock(&self.state);
        let generation = fs::read_to_string(copy.join("state/CURRENT")).unwrap_or_default();
        if let Some(wal) = newest_wal(&copy.join("state").join(generation)) {
            cut(&wal, 0, &mut state.random);
        }
        let wal = newest_wal(&copy.join("log"));
        wal.is_some_and(|wal| cut(&wal, state.synced_bytes, &mut state.random))
    }
}

impl nexus_rt::simulation::Disk for Disk {
    fn sync(&self) -> BoxFuture<'static, Result<(), String>> {
        let state = &mut *lock(&self.state);
        let open = || File::open(newest_wal(&self.data.join("log")).unwrap()).unwrap();
        let written = state.wal.get_or_insert_with(open).metadata().unwrap().len();
        let duration = Duration::from_millis(state.random.random_range(state.sync_millis.clone()));
        let state = self.state.clone();
        async move {
            tokio::time::sleep(duration).await;
            let mut state = lock(&state);
            if state.fails {
                return Err("the simulated disk fails".to_owned());
            }
            state.synced_bytes = written;
            Ok(())
        }
        .boxed()
    }
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let source = entry.path();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_folder(&source, &target);
        } else if let Err(error) = fs::copy(&source, &target) {
            // RocksDB deletes obsolete files in the background.
            assert_eq!(error.kind(), ErrorKind::NotFound, "{}", source.display());
        }
    }
}

fn newest_wal(database: &Path) -> Option<PathBuf> {
    let files = fs::read_dir(database).ok()?.map(|entry| entry.unwrap().path());
    files.filter(|path| path.is_file() && path.extension().is_some_and(|it| it == "log")).max()
}

/// Keeps the synced records of a write-ahead log, a random number of the others, and sometimes the
/// first half of the next. Returns whether a record was lost.
fn cut(wal: &Path, synced_bytes: u64, random: &mut StdRng) -> bool {
    let mut ends = record_ends(&fs::read(wal).unwrap());
    ends.retain(|end| *end > synced_bytes);
    ends.insert(0, synced_bytes);
    let kept = if random.random() { 0 } else { random.random_range(0..ends.len()) };
    let Some(next) = ends.get(kept + 1) else { return false };
    let length = if random.random() { ends[kept] } else { ends[kept].midpoint(*next) };
    File::options().write(true).open(wal).unwrap().set_len(length).unwrap();
    true
}

/// Returns the offset after each record of a write-ahead log.
fn record_ends(bytes: &[u8]) -> Vec<u64> {
    let mut ends = Vec::new();
    let mut offset = 0;
    while let Some(&[_, _, _, _, low, high, kind]) = bytes.get(offset..offset + HEADER_BYTES) {
        offset += HEADER_BYTES + usize::from(u16::from_le_bytes([low, high]));
        // Kinds 2 and 3 are the first and the middle fragments of a record.
        if !matches!(kind, 2 | 3) {
            ends.push(offset as u64);
        }
        if BLOCK_BYTES - offset % BLOCK_BYTES < HEADER_BYTES {
            offset = offset.next_multiple_of(BLOCK_BYTES);
        }
    }
    ends
}
