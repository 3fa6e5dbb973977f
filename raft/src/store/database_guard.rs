//! The databases that this process has open.
//!
//! RocksDB refuses to open one twice, too, but only after it has moved the log file of the first
//! instance. If one instance closes at that moment while another one opens, both can fail.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use nexus_rt::{boxed, lock};
use tokio::time::Instant;

use super::StoreError;

static OPEN: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// The interval between checks whether a database is closed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until this process has no database of a data folder open, and returns whether that was in
/// time. Only then may another process use the folder.
#[boxed]
pub async fn wait_until_closed(data: &Path, timeout: Duration) -> bool {
    let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    let begun = Instant::now();
    while lock(&OPEN).iter().any(|open| open.starts_with(&data)) {
        if begun.elapsed() >= timeout {
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    true
}

/// The right to open a database; it has to be dropped after the database.
#[derive(Debug)]
pub(super) struct DatabaseGuard(PathBuf);

impl DatabaseGuard {
    /// Acquires the exclusive right to open a database.
    ///
    /// # Errors
    /// [`StoreError::AlreadyOpen`] when this process has it open already.
    pub(super) fn acquire(path: &Path) -> Result<Self, StoreError> {
        let path = std::path::absolute(path).map_err(StoreError::io(path))?;
        let is_free = lock(&OPEN).insert(path.clone());
        if is_free { Ok(Self(path)) } else { Err(StoreError::AlreadyOpen { path }) }
    }
}

impl Drop for DatabaseGuard {
    fn drop(&mut self) {
        lock(&OPEN).remove(&self.0);
    }
}
