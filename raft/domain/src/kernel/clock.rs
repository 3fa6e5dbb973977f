//! The cluster's time: ticks for timers, and a wall-clock time for display (decision 104).
//!
//! A tick is a millisecond of the cluster's uptime. Ticks never run faster than real time, so a
//! leader with a wrong wall clock makes nothing expire early. The displayed time follows the
//! leader's wall clock, but gains or loses at most a tenth of the ticks that have passed; a larger
//! correction is an entry of its own.
//!
//! # Rationale (decision 104)
//!
//! With timers on a wall clock, one leader with a wrong clock could expire everything at once. The
//! leader advances ticks by a monotonic clock that counts sleep. Most members' clocks must agree to
//! a large correction of the displayed time. Ticks stop while all machines are off, so reminders
//! and promises use the displayed time instead.

use minicbor::{Decode, Encode};

use crate::kernel::store::{Fault, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::entry::Stamp;

/// The cluster clock, one row.
pub(crate) const CLOCK: Table<(), Clock> = Table::new(TableId::Clock);

/// The minimum lead of the wall clock, in milliseconds, that calls for a clock step. A brief stall
/// of all nodes causes about this much. Only the leader uses the value, so it may change.
const STEP_MILLIS_MIN: u64 = 2_000;

/// The cluster's clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Clock {
    /// The cluster's uptime in milliseconds.
    #[n(0)]
    pub tick: u64,
    /// The displayed time, in milliseconds since 1970.
    #[n(1)]
    pub at: u64,
}

/// Returns the cluster's clocks after the last entry.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn clock(state: &dyn Read) -> Result<Clock, Fault> {
    Ok(CLOCK.get(state, ())?.unwrap_or_default())
}

/// Returns tick and time for the leader's next entry. `last` is the clock of the newest entry that
/// it stamped or applied; `elapsed_millis` is the time since then, including suspend (0 across a
/// restart).
///
/// A new cluster takes over the wall clock.
#[must_use]
pub fn stamp(last: Clock, elapsed_millis: u64, wall_millis: u64) -> (u64, u64) {
    let tick = last.tick.saturating_add(elapsed_millis);
    if last == Clock::default() {
        return (tick, wall_millis);
    }
    let passed = tick.saturating_sub(last.tick);
    // A tenth, rounded down, so that the slow bound never overtakes the fast one.
    let tenth = passed.checked_div(10).unwrap_or_default();
    let slow = last.at.saturating_add(passed.saturating_sub(tenth));
    let fast = last.at.saturating_add(passed.saturating_add(tenth));
    (tick, wall_millis.clamp(slow, fast.max(slow)))
}

/// Returns the time for a `ClockStep`, if the wall clock is some seconds ahead of `last`, the
/// clock that [`stamp`] would give now.
///
/// The leader proposes it only if the clocks of most live members agree within a minute.
#[must_use]
pub fn needs_step(last: Clock, wall_millis: u64) -> Option<u64> {
    let ahead = wall_millis.saturating_sub(last.at);
    (last != Clock::default() && ahead > STEP_MILLIS_MIN).then_some(wall_millis)
}

/// Moves the clocks to an entry's stamp, but never back. Returns their new values.
pub(crate) fn advance(state: &mut dyn Store, stamp: &Stamp) -> Result<Clock, Fault> {
    let last = clock(state)?;
    let now = Clock { tick: last.tick.max(stamp.tick), at: last.at.max(stamp.at) };
    if now != last {
        CLOCK.put(state, (), &now)?;
    }
    Ok(now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fresh_cluster_takes_the_wall_clock() {
        assert_eq!(stamp(Clock::default(), 0, 1_000_000), (0, 1_000_000));
        assert_eq!(needs_step(Clock::default(), 1_000_000), None);
    }

    #[test]
    fn the_wall_clock_moves_time_by_a_tenth_at_most() {
        let last = Clock { tick: 500, at: 1_000_000 };
        assert_eq!(stamp(last, 100, 1_000_100), (600, 1_000_100));
        assert_eq!(stamp(last, 100, 9_000_000), (600, 1_000_110));
        assert_eq!(stamp(last, 100, 0), (600, 1_000_090));
        assert_eq!(stamp(last, 0, 9_000_000), (500, 1_000_000));
        assert_eq!(stamp(last, 9, 0), (509, 1_000_009));
        assert_eq!(stamp(last, u64::MAX, u64::MAX), (u64::MAX, u64::MAX));
    }

    #[test]
    fn clock_step_is_needed_after_a_stall_of_seconds() {
        let last = Clock { tick: 500, at: 1_000_000 };
        assert_eq!(needs_step(last, 1_002_000), None);
        assert_eq!(needs_step(last, 1_002_001), Some(1_002_001));
        assert_eq!(needs_step(last, 0), None);
    }
}
