//! Removes plain messages, reminders and webhook URLs from this node's files once they are sealed.
//!
//! RocksDB keeps a replaced row until a compaction, the newest snapshot links the old files, and
//! the log keeps its entries for lagging members. Those members get a snapshot instead.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::mail::resealing::plain_remains;
use nexus_domain::notifications;
use nexus_rt::Timings;
use tokio::time::Instant;

use crate::core::Core;

/// The file in `local/` with the index of the last sealing entry after which the files were
/// rewritten. A purged log does not show that, because the log is purged for other reasons too.
const SCRUBBED_FILE: &str = "scrubbed";
/// The time to wait for openraft to purge the log.
const PURGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let quiet_time = if cfg!(test) { POLL_INTERVAL } else { Timings::get().scrub_quiet_time };
    let mut scrubbed: u64 = core.peers.local().read(SCRUBBED_FILE);
    let mut previous = 0;
    loop {
        tokio::time::sleep_until(nexus_rt::next_aligned_tick(quiet_time)).await;
        let Ok((until, texts)) = core.state.query(|view| plain_remains(view)) else { continue };
        let is_quiet = std::mem::replace(&mut previous, until) == until;
        if !is_quiet || scrubbed >= until || !can_replace_snapshot(&core) {
            continue;
        }

        match scrub(&core, until, texts).await {
            Ok(()) => {
                scrubbed = until;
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

async fn scrub(core: &Core, until: u64, texts: [nexus_domain::KeyRange; 2]) -> io::Result<()> {
    let generation = core.state.current();
    let compact = move || {
        generation.flush().map_err(io::Error::other)?;
        for keys in texts.into_iter().chain([notifications::target_keys()]) {
            generation.compact_range(Some(&keys.start), keys.end.as_ref());
        }
        Ok::<(), io::Error>(())
    };
    core.jobs.blocking("state compaction", compact).await.map_err(io::Error::other)??;

    let snapshot = core.snapshot_from(core.applied()).await;
    let upto = snapshot.ok_or_else(|| io::Error::other("no snapshot was made"))?.manifest().index();
    let since = Instant::now();
    while purged(core) < upto {
        if since.elapsed() >= PURGE_TIMEOUT {
            return Err(io::Error::other("the log was not purged"));
        }
        // openraft purges only up to a snapshot that it knows, and hears of a new one after us.
        core.raft().trigger().purge_log(upto).await.map_err(io::Error::other)?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    let log = core.log.clone();
    let local = core.peers.local().clone();
    let finish = move || {
        log.compact();
        local.write(SCRUBBED_FILE, &until)
    };
    core.jobs.blocking("log compaction", finish).await.map_err(io::Error::other)?
}
