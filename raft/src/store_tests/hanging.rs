//! A disk that hangs.

use std::time::Duration;

use openraft::storage::RaftLogStorage as _;

use super::{NODE, Script, Stores};
use crate::store::failpoint::DiskFault;
use crate::store::log::LogStore;
use crate::store::{StoreError, database_guard, rocks};
use crate::types::log_id;

#[tokio::test(flavor = "multi_thread")]
async fn only_flushed_entries_are_reported_to_peers() {
    let data = tempfile::tempdir().unwrap();
    let mut stores = Stores::open(data.path()).unwrap();
    let log = stores.log.clone();
    let highest = || log.flusher().highest_on_disk().map(|id| id.index);
    let script = Script::new(7, 8);
    stores.append(script.range(1, 0..3)).await;
    assert_eq!(highest(), Some(2));
    log.flusher().set_fault(DiskFault::Hangs);
    let waiting = stores.append_soon(script.range(1, 3..5)).await;
    assert_eq!((log.last().map(|id| id.index), highest()), (Some(4), Some(2)));
    log.flusher().set_fault(DiskFault::None);
    waiting.await.unwrap().unwrap();
    assert_eq!(highest(), Some(4));
    // Between a truncation and the next entries, the log must not look like an old folder's.
    stores.log.truncate_after(Some(log_id(1, NODE, 1))).await.unwrap();
    assert_eq!((log.last().map(|id| id.index), highest()), (Some(1), Some(4)));
}

#[tokio::test(flavor = "multi_thread")]
async fn log_on_hanging_disk_can_be_dropped_but_not_reopened() {
    let data = tempfile::tempdir().unwrap();
    let log = LogStore::open(data.path(), &rocks::cache()).unwrap();
    log.flusher().set_fault(DiskFault::Hangs);
    let starting = tokio::time::timeout(
        Duration::from_millis(50),
        log.begin_start(1, nexus_domain::STATE_VERSION),
    )
    .await;
    assert!(starting.is_err(), "{starting:?}");
    assert!(log.flusher().busy_for().is_some());
    drop(log);
    assert!(!database_guard::wait_until_closed(data.path(), Duration::ZERO).await);
    let second = LogStore::open(data.path(), &rocks::cache());
    assert!(matches!(second, Err(StoreError::AlreadyOpen { .. })), "{second:?}");
}
