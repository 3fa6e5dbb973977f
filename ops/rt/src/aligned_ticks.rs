//! Timer coalescing: periodic jobs share their wake-up times.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::Instant;

/// The granularity of ticks. It equals the leader's heartbeat interval, so that other periodic work
/// wakes the machine together with heartbeats.
///
/// Tokio's timer wheel has slots of 64 ms on its second level. A timer that is due inside a slot
/// wakes the process twice: when the slot begins, and when the timer is due. So this is a multiple
/// of 64 ms.
const STEP: Duration = Duration::from_millis(6 * 64);

/// Aligns the ticks with the slots of Tokio's timer wheel. Call it first in the runtime.
pub fn init_aligned_ticks() {
    // A due time is rounded up to the next millisecond.
    origin(Instant::now().checked_sub(Duration::from_millis(1)));
}

fn origin(begin: Option<Instant>) -> Instant {
    static ORIGIN: OnceLock<Instant> = OnceLock::new();
    #[cfg(feature = "testing")]
    if let Some(host) = crate::simulation::Host::current() {
        return host.started;
    }
    *ORIGIN.get_or_init(|| begin.unwrap_or_else(Instant::now))
}

/// Returns the next tick of `period`, which is rounded up to a multiple of 384 ms. All jobs of this
/// process count ticks from the same origin.
///
/// Polling jobs therefore wake the machine together. On an idle laptop, the wake-up costs more than
/// the poll.
#[must_use]
pub fn next_aligned_tick(period: Duration) -> Instant {
    let now = Instant::now();
    let steps = period.as_nanos().div_ceil(STEP.as_nanos()).max(1);
    let period = STEP.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX));
    let passed = now.saturating_duration_since(origin(None));
    let since = passed.as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    now + period.saturating_sub(Duration::from_nanos(u64::try_from(since).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ticks_of_all_periods_are_aligned() {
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
