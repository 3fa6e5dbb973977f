//! Ends the leadership of a node whose disk hangs.
//!
//! Such a leader still sends heartbeats, but applies nothing (decision 15), so no write would be
//! answered.

use std::sync::Arc;
use std::time::Duration;

use nexus_rt::next_aligned_tick;

use crate::core::Core;

/// The interval between checks whether the disk responds.
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Notices when the log's disk hangs, and then hands leadership over.
///
/// Raft would keep this leader, because the followers' disks are a majority and entries still
/// commit. But this node applies only entries that are on its own disk, so it would answer no
/// write.
pub(crate) async fn watch_disk(core: Arc<Core>) {
    loop {
        tokio::time::sleep_until(next_aligned_tick(DISK_CHECK_INTERVAL)).await;
        let timeout = core.profile().failover;
        let hangs = core.log.flusher().busy_for().is_some_and(|busy| busy >= timeout);
        let changed = core.condition.set_disk_hangs(hangs);
        if changed && hangs {
            tracing::error!("log: the disk has not responded for {} ms", timeout.as_millis());
        } else if changed {
            tracing::info!("log: the disk responds again");
        }

        if hangs
            && core.leads()
            && let Some(to) = core.successor()
        {
            tracing::warn!(to = to.0, "leadership: handed over, because the disk hangs");
            core.hand_over(to, timeout).await;
        }
    }
}
