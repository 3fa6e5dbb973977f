//! An injectable clock.
//!
//! There are two readings, which are never mixed. *Wall* time is for display, and may jump when the
//! clock is set. *Boot* time is monotonic and keeps running while the machine sleeps, so a sleep
//! shows as a long step. Every duration is a difference of two boot times of one machine.

use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A source of wall time and boot time.
pub trait Clock: Debug + Send + Sync {
    /// Returns the milliseconds since the Unix epoch, according to this machine.
    ///
    /// It may go back or jump; it is zero if the machine's clock is set to before 1970.
    fn wall_millis(&self) -> u64;

    /// Returns the milliseconds since some fixed moment in the past, including sleep.
    ///
    /// It never goes back within one process. Values of two machines or two boots cannot be
    /// compared.
    fn boot_millis(&self) -> u64;
}

/// The clock of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this is the place that asks the machine")]
    fn wall_millis(&self) -> u64 {
        let since_epoch = std::time::SystemTime::now()
            .duration_since(std::time::SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        whole_millis(since_epoch)
    }

    fn boot_millis(&self) -> u64 {
        whole_millis(crate::platform::boot_time())
    }
}

/// A clock that is advanced manually, for tests and simulation.
#[derive(Debug, Default)]
pub struct ManualClock {
    wall_millis: AtomicU64,
    boot_millis: AtomicU64,
}

impl ManualClock {
    /// Makes a clock whose wall time is `wall_millis` and whose boot time is zero.
    #[must_use]
    pub fn new(wall_millis: u64) -> Self {
        Self { wall_millis: AtomicU64::new(wall_millis), boot_millis: AtomicU64::new(0) }
    }

    /// Moves both readings forward.
    pub fn advance(&self, by: Duration) {
        let by = whole_millis(by);
        self.wall_millis.fetch_add(by, Ordering::SeqCst);
        self.boot_millis.fetch_add(by, Ordering::SeqCst);
    }

    /// Sets only the wall time, forward or back, as a person or a time server may.
    pub fn set_wall_millis(&self, wall_millis: u64) {
        self.wall_millis.store(wall_millis, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn wall_millis(&self) -> u64 {
        self.wall_millis.load(Ordering::SeqCst)
    }

    fn boot_millis(&self) -> u64 {
        self.boot_millis.load(Ordering::SeqCst)
    }
}

/// Converts a duration to whole milliseconds; one that does not fit exceeds any machine's life.
fn whole_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_clock_reads_this_century_and_never_goes_back() {
        let clock = SystemClock;
        assert!(clock.wall_millis() > 946_684_800_000, "wall time before the year 2000");
        let mut last = clock.boot_millis();
        for _ in 0..1_000 {
            let now = clock.boot_millis();
            assert!(now >= last, "boot time went back from {last} to {now}");
            last = now;
        }
    }

    #[test]
    fn manual_clock_moves_only_when_advanced() {
        let clock = ManualClock::new(1_000);
        assert_eq!((clock.wall_millis(), clock.boot_millis()), (1_000, 0));
        clock.advance(Duration::from_millis(250));
        assert_eq!((clock.wall_millis(), clock.boot_millis()), (1_250, 250));
    }

    #[test]
    fn setting_wall_time_does_not_change_boot_time() {
        let clock = ManualClock::new(1_000);
        clock.advance(Duration::from_secs(1));
        clock.set_wall_millis(5);
        assert_eq!((clock.wall_millis(), clock.boot_millis()), (5, 1_000));
    }
}
