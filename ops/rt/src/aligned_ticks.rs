//! Moments that the jobs of a process share.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::Instant;

/// The time between two moments: how often a leader sends heartbeats, so that everything else that
/// is done now and then wakes the machine with them.
///
/// Tokio keeps timers in a wheel whose larger steps have 64 ms. One that is due within such a step
/// wakes the process twice: when the step begins, and when the timer is due. So this is six of
/// them.
const STEP: Duration = Duration::from_millis(6 * 64);

/// Has the moments of [`next_aligned_tick`] begin with tokio's own: called first thing in its runtime, it
/// makes them fall on the steps of its wheel.
pub fn init_aligned_ticks() {
    // A due time is rounded up to the next millisecond.
    first_beat(Instant::now().checked_sub(Duration::from_millis(1)));
}

fn first_beat(begin: Option<Instant>) -> Instant {
    static FIRST: OnceLock<Instant> = OnceLock::new();
    *FIRST.get_or_init(|| begin.unwrap_or_else(Instant::now))
}

/// Returns the next of the moments that lie `period` apart, or up to 384 ms more, and are the same
/// for all jobs of this process.
///
/// Jobs that look at something now and then wake the machine together in this way. An idle laptop
/// has little else to do: what costs is each wake-up, not the look.
#[must_use]
pub fn next_aligned_tick(period: Duration) -> Instant {
    let now = Instant::now();
    let steps = period.as_nanos().div_ceil(STEP.as_nanos()).max(1);
    let period = STEP.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX));
    let passed = now.saturating_duration_since(first_beat(None));
    let since = passed.as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    now + period.saturating_sub(Duration::from_nanos(u64::try_from(since).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn jobs_with_periods_that_fit_wake_together() {
        init_aligned_ticks();
        let periods = [250, 500, 1_000].map(Duration::from_millis);
        for pause in [0, 1, 250, 499, 700, 1_000] {
            tokio::time::sleep(Duration::from_millis(pause)).await;
            let now = Instant::now();
            let soon = next_aligned_tick(periods[0]);
            assert!(soon > now && soon <= now + STEP);
            for period in periods {
                let later = next_aligned_tick(period);
                assert!(later >= soon && later <= now + period + STEP);
                assert_eq!((later - soon).as_millis() % STEP.as_millis(), 0);
            }
        }
        assert!(next_aligned_tick(Duration::ZERO) <= Instant::now() + STEP);
    }
}
