//! Handles system sleep. When a sleep is announced, the node delays it briefly to hand over, so
//! that the other machines can continue without it.
//!
//! Without an announcement, the other machines notice the silence. A past sleep is detected on
//! waking, by comparing a clock that runs during sleep with one that stops.

#[cfg(target_os = "linux")]
mod logind;
#[cfg(not(target_os = "linux"))]
mod notices;

use std::sync::Arc;
use std::time::Duration;

use nexus_node_http::node::Node;
use nexus_rt::{Clock, next_aligned_tick};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The timeout for checkpointing tasks. For this and the next step together, Windows waits two
/// seconds, logind five, and macOS 30.
const TASKS_TIMEOUT: Duration = Duration::from_millis(if cfg!(windows) { 400 } else { 3_000 });
/// The timeout for handing over the node's duties in the cluster.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The interval between clock comparisons.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest sleep that counts. On a busy machine, some time may pass between reading one clock
/// and the other.
const SLEEP_MIN: Duration = Duration::from_secs(2);

/// Calls `woke` after each sleep of this machine, with its length, until the node stops.
pub(crate) async fn detect_wakes(
    clock: Arc<dyn Clock>,
    woke: impl Fn(Duration) + Send,
    token: CancellationToken,
) {
    let work = async {
        let mut before = (Instant::now(), clock.boot_millis());
        loop {
            tokio::time::sleep_until(next_aligned_tick(CLOCK_CHECK_INTERVAL)).await;
            let now = (Instant::now(), clock.boot_millis());
            if let Some(slept) = slept(before, now) {
                woke(slept);
            }
            before = now;
        }
    };
    token.run_until_cancelled(work).await;
}

/// Returns the time slept between two readings, if any. A reading has the clock that stops during
/// sleep, and the one that keeps running.
fn slept(before: (Instant, u64), now: (Instant, u64)) -> Option<Duration> {
    let passed = Duration::from_millis(now.1.saturating_sub(before.1));
    let slept = passed.saturating_sub(now.0.saturating_duration_since(before.0));
    (slept >= SLEEP_MIN).then_some(slept)
}

/// Hands over before each sleep, until the node stops.
pub(crate) async fn follow(node: Arc<Node>, token: CancellationToken) {
    #[cfg(target_os = "linux")]
    token.run_until_cancelled(logind::follow(&node)).await;
    #[cfg(not(target_os = "linux"))]
    token.run_until_cancelled(notices::follow(&node)).await;
}

/// Checkpoints the running tasks, and then announces the sleep, which moves them elsewhere.
async fn prepare(node: &Node) {
    tracing::info!("this machine is going to sleep: handing over");
    node.agents.worker.hand_over(TASKS_TIMEOUT).await;
    node.cluster.prepare_for_sleep(HANDOVER_TIMEOUT).await;
}

/// Undoes [`prepare`].
fn wake_up(node: &Node) {
    tracing::info!("this machine is awake again");
    node.cluster.wake_up();
    node.agents.worker.wake_up();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sleep_is_detected_from_the_clock_difference() {
        let begun = Instant::now();
        let at = |awake, all: u64| (begun + Duration::from_secs(awake), all * 1_000);
        assert_eq!(slept(at(5, 5), at(6, 6)), None);
        assert_eq!(slept(at(5, 5), at(65, 66)), None, "read a moment apart");
        assert_eq!(slept(at(5, 5), at(6, 3_606)), Some(Duration::from_secs(3_600)));
    }
}
