//! Handles system sleep. When a sleep is announced, the node delays it briefly to hand over, so
//! that the other machines can continue without it.
//!
//! Without an announcement, the other machines notice the silence. A past sleep is detected on
//! waking, by comparing a clock that runs during sleep with one that stops.

#[cfg(target_os = "linux")]
mod logind;
#[cfg(not(target_os = "linux"))]
mod notices;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
#[cfg(target_os = "linux")]
pub(crate) use logind::can_delay_sleep;
use nexus_node_http::node::Node;
use nexus_rt::{Clock, next_aligned_tick};
#[cfg(not(target_os = "linux"))]
pub(crate) use notices::can_delay_sleep;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The timeout for all steps before a sleep. Windows waits two seconds, logind five, and macOS 30.
const PREPARE_TIMEOUT: Duration = Duration::from_millis(if cfg!(windows) { 1_900 } else { 4_800 });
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

/// Prepares for a sleep. Drop the future if the sleep is cancelled, or it would still be announced.
async fn prepare(node: &Node) {
    if !run_until_wake(node.context.clock.as_ref(), Box::pin(hand_over(node))).await {
        wake_up(node);
    }
}

/// Runs `steps` unless the machine sleeps meanwhile, and returns whether they finished.
///
/// The clocks are compared before every poll, because the system's wake signal can be seconds late.
async fn run_until_wake(clock: &dyn Clock, mut steps: impl Future<Output = ()> + Unpin) -> bool {
    let before = (Instant::now(), clock.boot_millis());
    poll_fn(|context| {
        if slept(before, (Instant::now(), clock.boot_millis())).is_some() {
            return Poll::Ready(false);
        }
        steps.poll_unpin(context).map(|()| true)
    })
    .await
}

/// Hands over the vote, checkpoints the running tasks, and announces the sleep, which moves them.
///
/// The vote comes first, because the network may disappear at any moment. A machine that has the
/// vote can continue the tasks from an earlier checkpoint, even without the announcement.
async fn hand_over(node: &Node) {
    tracing::info!("this machine is going to sleep: handing over");
    let begun = Instant::now();
    let left = || PREPARE_TIMEOUT.saturating_sub(begun.elapsed());
    let step_timeout = PREPARE_TIMEOUT / 3;
    let reserve = PREPARE_TIMEOUT / 8;
    node.cluster.hand_over_before_sleep(step_timeout).await;
    node.agents.worker.hand_over(left().saturating_sub(reserve)).await;
    node.cluster.announce_sleep(left().clamp(reserve, step_timeout)).await;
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

    #[tokio::test]
    async fn handover_does_not_continue_after_a_sleep() {
        let clock = nexus_rt::ManualClock::new(0);
        for (seconds, finishes) in [(0, true), (3_600, false)] {
            let steps = Box::pin(async {
                clock.advance(Duration::from_secs(seconds));
                tokio::task::yield_now().await;
            });
            assert_eq!(run_until_wake(&clock, steps).await, finishes);
        }
    }

    #[test]
    fn sleep_is_detected_from_the_clock_difference() {
        let begun = Instant::now();
        let at = |awake, all: u64| (begun + Duration::from_secs(awake), all * 1_000);
        assert_eq!(slept(at(5, 5), at(6, 6)), None);
        assert_eq!(slept(at(5, 5), at(65, 66)), None, "read a moment apart");
        assert_eq!(slept(at(5, 5), at(6, 3_606)), Some(Duration::from_secs(3_600)));
    }
}
