//! Removes the plain texts of direct messages from this node's files, after they were sealed.
//!
//! RocksDB keeps a replaced row until a compaction, the newest snapshot links the old files, and
//! the log keeps its entries for lagging members. Those members get a snapshot instead.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::mail::resealing::plain_remains;
use tokio::time::Instant;

use crate::core::Core;

/// The time without newly sealed texts after which the files are rewritten, so that a long
/// migration does that only once.
const QUIET_TIME: Duration = Duration::from_secs(30);
/// The time to wait for openraft to purge the log.
const PURGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut previous = 0;
    // The purge is the last step that has to be done, so after a restart it is the record of all.
    // It is not read again, because an ordinary purge follows any snapshot, such as a backup's.
    let mut scrubbed = purged(&core);
    loop {
        tokio::time::sleep_until(nexus_rt::next_aligned_tick(QUIET_TIME)).await;
        let Ok((until, texts)) = core.state.query(|view| plain_remains(view)) else { continue };
        let is_quiet = std::mem::replace(&mut previous, until) == until;
        if !is_quiet || scrubbed >= until || !can_replace_snapshot(&core) {
            continue;
        }

        match scrub(&core, texts).await {
            Ok(()) => {
                scrubbed = purged(&core);
                tracing::info!("removed the plain direct messages from the files");
            }
            Err(error) => tracing::warn!("the files still have plain direct messages: {error}"),
        }
    }
}

/// Returns whether an entry follows the newest snapshot. Otherwise, that snapshot would be kept.
fn can_replace_snapshot(core: &Core) -> bool {
    let newest = core.snapshots.newest_folder();
    newest.is_none_or(|folder| folder.manifest().index() < core.applied())
}

fn purged(core: &Core) -> u64 {
    core.log.purged().map_or(0, |id| id.index)
}

async fn scrub(core: &Core, texts: nexus_domain::KeyRange) -> io::Result<()> {
    let generation = core.state.current();
    let compact = move || {
        generation.flush().map_err(io::Error::other)?;
        generation.compact_range(Some(&texts.start), texts.end.as_ref());
        Ok::<(), io::Error>(())
    };
    core.jobs.blocking("state compaction", compact).await.map_err(io::Error::other)??;

    let snapshot = core.snapshot_from(core.applied()).await;
    let upto = snapshot.ok_or_else(|| io::Error::other("no snapshot was made"))?.manifest().index();
    core.raft().trigger().purge_log(upto).await.map_err(io::Error::other)?;
    let since = Instant::now();
    while purged(core) < upto && since.elapsed() < PURGE_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    let log = core.log.clone();
    core.jobs.blocking("log compaction", move || log.compact()).await.map_err(io::Error::other)
}
