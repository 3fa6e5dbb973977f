//! The true time of a simulation, and the clocks of its machines.
//!
//! | Clock | Suspend | Pause | Set by a fault |
//! | --- | --- | --- | --- |
//! | monotonic (the machine's runtime) | stops | runs | no |
//! | boot | runs | runs | no |
//! | wall | runs | runs | yes |

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use nexus_rt::{Clock, lock};
use tokio::time::Instant;

/// The true wall time at which every simulation begins: 15 January 2027.
const EPOCH_MILLIS: u64 = 1_800_000_000_000;

/// The true time, in milliseconds since the simulation began; clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Time(Arc<Mutex<Round>>);

#[derive(Clone, Copy, Debug, Default)]
struct Round {
    /// The time at which the round began.
    millis: u64,
    /// The same moment on the monotonic clock of the machine that is being stepped.
    stepping: Option<Instant>,
}

impl Time {
    /// Returns the time of the machine that is being stepped, or else that of the round.
    pub(crate) fn now(&self) -> u64 {
        let Round { millis, stepping } = *lock(&self.0);
        let passed = stepping.map_or(0, |begun| begun.elapsed().as_millis());
        millis + u64::try_from(passed).unwrap_or(0)
    }

    /// Moves the time forward, between rounds.
    pub(crate) fn advance(&self, millis: u64) {
        lock(&self.0).millis += millis;
    }

    /// Lets the time follow the current runtime's clock while `step` runs.
    pub(crate) async fn follow(&self, step: impl Future<Output = ()>) {
        lock(&self.0).stepping = Some(Instant::now());
        step.await;
        lock(&self.0).stepping = None;
    }
}

impl Clock for Time {
    fn wall_millis(&self) -> u64 {
        EPOCH_MILLIS + self.now()
    }

    fn boot_millis(&self) -> u64 {
        self.now()
    }
}

/// The clocks of one machine.
#[derive(Debug)]
pub(crate) struct MachineClock {
    time: Time,
    /// Boot times of two machines cannot be compared, so each has its own origin.
    uptime_millis: u64,
    /// The error of the wall clock.
    ahead_millis: AtomicI64,
    ahead_millis_max: AtomicI64,
}

impl MachineClock {
    pub(crate) fn new(time: Time, uptime_millis: u64, ahead_millis: i64) -> Self {
        let [ahead_millis, ahead_millis_max] = [ahead_millis; 2].map(AtomicI64::new);
        Self { time, uptime_millis, ahead_millis, ahead_millis_max }
    }

    /// Returns the true time.
    pub(crate) fn now(&self) -> u64 {
        self.time.now()
    }

    /// Returns the earliest true time at which this wall clock may have shown a value.
    pub(crate) fn earliest_time_of(&self, wall_millis: u64) -> u64 {
        let ahead = self.ahead_millis_max.load(Ordering::Relaxed);
        wall_millis.saturating_add_signed(-ahead).saturating_sub(EPOCH_MILLIS)
    }

    /// Sets the wall clock, relative to the true time.
    pub(crate) fn set_ahead_millis(&self, millis: i64) {
        self.ahead_millis.store(millis, Ordering::Relaxed);
        self.ahead_millis_max.fetch_max(millis, Ordering::Relaxed);
    }
}

impl Clock for MachineClock {
    fn wall_millis(&self) -> u64 {
        self.time.wall_millis().saturating_add_signed(self.ahead_millis.load(Ordering::Relaxed))
    }

    fn boot_millis(&self) -> u64 {
        self.uptime_millis + self.time.now()
    }
}
