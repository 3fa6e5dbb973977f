//! Resumes replication to a member as soon as it reconnects.
//!
//! openraft backs off for up to a second between attempts to reach a member, and once more before
//! its second request after a reconnect. Contact with the member resets that backoff.

use std::sync::Arc;

use crate::core::Core;

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    loop {
        let back = core.followers.next_reconnected().await;
        if let Err(error) = core.raft().trigger().reset_backoff(back).await {
            tracing::debug!("replication backoff cannot be reset: {error}");
            return;
        }
    }
}
