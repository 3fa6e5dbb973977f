//! Handles system sleep. When a sleep is announced, the node delays it briefly to hand over, so
//! that the other machines can continue without it.
//!
//! Without an announcement, the other machines notice the silence. A past sleep is detected on
//! waking, by comparing a clock that runs during sleep with one that stops.
//!
//! Only the system's wake notice ends an announced sleep, because a sleeping Mac runs its processes
//! periodically, in a *dark wake*.

#[cfg(target_os = "linux")]
mod logind;
#[cfg(not(target_os = "linux"))]
mod notices;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join;
#[cfg(target_os = "linux")]
pub(crate) use logind::can_delay_sleep;
use nexus_node_http::node::Node;
use nexus_rt::{Clock, next_aligned_tick, platform};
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
/// The interval between checks whether a machine that counts as asleep is awake.
const WAKE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The number of successive such checks that replace a lost wake notice. Together they outlast the
/// 30 seconds for which other programs can delay a sleep on macOS.
const WAKE_CHECKS: u32 = 6;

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
    let notices = logind::follow(&node);
    #[cfg(not(target_os = "linux"))]
    let notices = notices::follow(&node);
    token.run_until_cancelled(join(notices, replace_missed_notices(&node))).await;
}

/// Makes up for the sleep notice that a node misses if it starts in a dark wake, and for a wake
/// notice that is lost, as when logind restarts.
async fn replace_missed_notices(node: &Node) {
    if is_in_dark_wake(node).await {
        tracing::info!("this machine is in a dark wake, and counts as asleep");
        node.cluster.stay_asleep();
    }

    let is_mistaken = || async move { node.cluster.is_asleep() && !is_in_dark_wake(node).await };
    loop {
        wait_for_missed_wake(is_mistaken).await;
        wake_up(node);
    }
}

async fn is_in_dark_wake(node: &Node) -> bool {
    node.context.jobs.blocking("dark wake", platform::is_in_dark_wake).await.unwrap_or(false)
}

/// Waits until [`WAKE_CHECKS`] successive checks find that a machine wrongly counts as asleep.
async fn wait_for_missed_wake<F: Future<Output = bool>>(is_mistaken: impl Fn() -> F) {
    let mut count = 0;
    while count < WAKE_CHECKS {
        tokio::time::sleep_until(next_aligned_tick(WAKE_CHECK_INTERVAL)).await;
        count = if is_mistaken().await { count + 1 } else { 0 };
    }
}

/// Prepares for a sleep. Drop the future if the sleep is cancelled, or it would still be announced.
async fn prepare(node: &Node) {
    if !run_until_wake(node.context.clock.as_ref(), Box::pin(hand_over(node))).await {
        tracing::info!("the sleep has interrupted the handover");
    }
    node.cluster.stay_asleep();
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

    #[tokio::test(start_paused = true)]
    async fn lost_wake_notice_is_replaced_only_after_a_minute_awake() {
        let begun = Instant::now();
        // The machine seems awake while other programs delay its sleep, and after an hour.
        let is_mistaken = || async move { !(30..3_600).contains(&begun.elapsed().as_secs()) };

        wait_for_missed_wake(is_mistaken).await;

        let seconds = begun.elapsed().as_secs();
        assert!((3_645..3_670).contains(&seconds), "{seconds}");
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
