//! Sleep announcements on macOS and Windows, where the system waits for a callback to return.
//!
//! Untested on both: it has only been compiled for them.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use nexus_node_http::node::Node;
use nexus_sleep::SleepEvent;
use tokio::sync::mpsc;

use super::{prepare, wake_up};

/// The maximum number of queued notices. They come one at a time, so a backlog means that the node
/// hangs. The periodic checks make up for lost ones.
const NOTICES_MAX: usize = 8;
/// The longest time that a hung node delays the system. Windows stops waiting earlier.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Returns whether the system lets this process delay a sleep.
pub(crate) fn can_delay_sleep() -> impl Future<Output = bool> {
    std::future::ready(nexus_sleep::subscribe(|_| {}).is_ok())
}

/// Follows the system's notices, if it gives any.
pub(super) async fn follow(node: &Node) {
    let (sender, mut notices) = mpsc::channel(NOTICES_MAX);
    let followed = nexus_sleep::subscribe(move |notice| {
        let (done, wait) = channel::<()>();
        // After the node has stopped, the send fails, and `done` is dropped at once.
        let taken = sender.try_send((notice, done)).is_ok();
        if taken && wait.recv_timeout(WAIT_MAX) == Err(RecvTimeoutError::Timeout) {
            tracing::warn!("the handover did not finish before the sleep");
        }
    });
    if let Err(error) = followed {
        tracing::debug!("sleep notifications are unavailable: {error}");
        return;
    }
    let mut next = notices.recv().await;
    while let Some((notice, done)) = next {
        match notice {
            SleepEvent::WillSleep => tokio::select! {
                biased;
                Some(later) = notices.recv() => {
                    next = Some(later);
                    continue;
                }
                () = prepare(node) => {}
            },
            SleepEvent::Woke => wake_up(node),
        }
        // The machine sleeps as soon as this is dropped.
        drop(done);
        next = notices.recv().await;
    }
}
