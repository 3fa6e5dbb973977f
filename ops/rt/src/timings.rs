//! The timers that decide how soon work continues on another machine, or raises an alert.

use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::time::Duration;

/// The number by which a test binary divides the timers.
static TEST_SPEED: OnceLock<NonZeroU32> = OnceLock::new();

/// Timers that depend on each other, and that tests shorten together.
#[derive(Clone, Copy, Debug)]
pub struct Timings {
    /// The silence after which the leader records a member as down.
    pub down_after: Duration,
    /// The time for which a machine works on without the leader. It outlasts an election, and ends
    /// before `down_after`, so that no task runs in two places.
    pub lease: Duration,
    /// The pause between two renewals of that lease.
    pub lease_renewal: Duration,
    /// The longest time between two checkpoints of a run.
    pub checkpoint_interval: Duration,
    /// The shortest pause between two polls of a forge. Tests wait for many polls, so with any test
    /// speed it starts from one second.
    pub forge_poll: Duration,
    /// The time after which a push or fetch of the merge queue becomes an alert.
    pub stuck_transfer: Duration,
    /// The time without newly sealed texts after which a node rewrites its files, so that a long
    /// migration does that only once. With any test speed, it starts from two seconds.
    pub scrub_quiet_time: Duration,
}

impl Timings {
    /// The variable with the whole number by which a test binary divides the timers.
    pub const SPEED_VARIABLE: &str = "NEXUS_TEST_SPEED";

    /// Applies [`Self::SPEED_VARIABLE`] to this process. Only the `main` of a test binary may call
    /// this: with timers that differ between machines, a task could run in two places.
    #[cfg(feature = "testing")]
    pub fn apply_test_speed() {
        let variable = std::env::var_os(Self::SPEED_VARIABLE);
        if let Some(speed) = variable.and_then(|speed| speed.to_str()?.parse().ok()) {
            TEST_SPEED.get_or_init(|| speed);
        }
    }

    /// Returns the timers of this process.
    pub fn get() -> Self {
        let test_speed = TEST_SPEED.get().map(|speed| speed.get());
        let seconds = |count| Duration::from_secs(count) / test_speed.unwrap_or(1);
        Self {
            down_after: seconds(10),
            lease: seconds(7),
            lease_renewal: seconds(1),
            checkpoint_interval: seconds(30),
            forge_poll: seconds(if test_speed.is_some() { 1 } else { 30 }),
            stuck_transfer: seconds(60),
            scrub_quiet_time: seconds(if test_speed.is_some() { 2 } else { 30 }),
        }
    }
}
