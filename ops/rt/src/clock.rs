//! An injectable clock.
//!
//! There are three readings, which are never mixed. *Wall* time is for display, and may jump when
//! the clock is set. *Boot* time is monotonic and keeps running while the machine sleeps, so a
//! sleep shows as a long step. A deadline is a boot time. *Steady* time is for durations that must
//! never be overstated.
//!
//! The last two differ only in WSL 2, where the only trace of a sleep is a forward step of the wall
//! clock. Boot time includes such steps, and steady time does not.

use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use crate::{lock, platform};

/// The smallest step of the wall clock that counts as a sleep. A time server corrects less, and a
/// task's lease ends this long before the task can move.
const STEP_MILLIS_MIN: u64 = 3_000;

/// The sleeps of this machine, if its kernel does not count them.
static HIDDEN_SLEEPS: LazyLock<Option<Mutex<HiddenSleeps>>> =
    LazyLock::new(|| platform::boot_clock_misses_sleep().then(Mutex::default));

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

    /// Like [`Self::boot_millis`], but never faster than real time, however the wall clock is set.
    /// It may miss a sleep.
    fn steady_millis(&self) -> u64 {
        self.boot_millis()
    }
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
        match &*HIDDEN_SLEEPS {
            Some(sleeps) => lock(sleeps).boot_millis(self),
            None => self.steady_millis(),
        }
    }

    fn steady_millis(&self) -> u64 {
        whole_millis(platform::boot_time())
    }
}

/// The sleeps that show only as forward steps of the wall clock.
#[derive(Debug, Default)]
struct HiddenSleeps {
    /// The previous wall time and steady time.
    previous: Option<(u64, u64)>,
    total_millis: u64,
}

impl HiddenSleeps {
    /// Returns a clock's steady time, plus all sleeps since the first call.
    fn boot_millis(&mut self, clock: &dyn Clock) -> u64 {
        let wall = clock.wall_millis();
        let steady = clock.steady_millis();

        if let Some((wall_before, steady_before)) = self.previous.replace((wall, steady)) {
            let awake = steady.saturating_sub(steady_before);
            let step = wall.saturating_sub(wall_before).saturating_sub(awake);
            if step >= STEP_MILLIS_MIN {
                self.total_millis = self.total_millis.saturating_add(step);
            }
        }
        steady.saturating_add(self.total_millis)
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
    fn large_forward_step_of_the_wall_clock_counts_as_a_sleep() {
        let clock = ManualClock::new(10_000_000);
        let mut sleeps = HiddenSleeps::default();
        let mut passed_with_step = |step_millis: i64| {
            let before = sleeps.boot_millis(&clock);
            clock.advance(Duration::from_secs(10));
            clock.set_wall_millis(clock.wall_millis().saturating_add_signed(step_millis));
            sleeps.boot_millis(&clock) - before
        };

        assert_eq!(passed_with_step(0), 10_000);
        assert_eq!(passed_with_step(3_600_000), 3_610_000, "an hour of sleep");
        assert_eq!(passed_with_step(0), 10_000, "it counts once");
        assert_eq!(passed_with_step(2_999), 10_000, "a time server's correction");
        assert_eq!(passed_with_step(-7_200_000), 10_000, "the clock is set back");
        assert_eq!(passed_with_step(60_000), 70_000, "a later sleep still counts");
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
