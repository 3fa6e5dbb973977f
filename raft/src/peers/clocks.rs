//! The members' wall clocks, by which a leader decides whether to set the cluster's time forward
//! (decision 104).
//!
//! For each member, the difference between its wall clock and this machine's steady clock is
//! kept. It changes neither as time passes nor when somebody sets the clock here, so this machine's
//! wall clock can be compared at any time with what members showed before.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use nexus_domain::NodeId;
use nexus_rt::{Clock, lock};

/// The wall clocks of the members and of this machine.
#[derive(Debug)]
pub(crate) struct Clocks {
    own: Arc<dyn Clock>,
    /// Members' wall clocks minus our steady clock, in milliseconds.
    offsets: Mutex<BTreeMap<NodeId, i128>>,
}

impl Clocks {
    /// Creates a record that knows only this machine's clock.
    pub(crate) fn new(own: Arc<dyn Clock>) -> Self {
        Self { own, offsets: Mutex::default() }
    }

    /// Returns the time on this machine's wall clock.
    pub(crate) fn wall_millis(&self) -> u64 {
        self.own.wall_millis()
    }

    /// Records the present time on a member's wall clock.
    pub(crate) fn record(&self, node: NodeId, wall_millis: u64) {
        let ahead = i128::from(wall_millis) - i128::from(self.own.steady_millis());
        lock(&self.offsets).insert(node, ahead);
    }

    /// Returns by how many milliseconds a member's wall clock is ahead of this machine's; `None` if
    /// it is not known.
    pub(crate) fn ahead(&self, node: NodeId) -> Option<i64> {
        let ours = i128::from(self.own.wall_millis()) - i128::from(self.own.steady_millis());
        let ahead = lock(&self.offsets).get(&node)?.saturating_sub(ours);
        Some(i64::try_from(ahead).unwrap_or(if ahead < 0 { i64::MIN } else { i64::MAX }))
    }

    /// Returns the time on the wall clock that is furthest ahead, which may be this machine's.
    pub(crate) fn latest_wall_millis(&self) -> u64 {
        let offset = lock(&self.offsets).values().max().copied();
        let theirs = offset.map(|offset| offset + i128::from(self.own.steady_millis()));
        theirs.and_then(|it| u64::try_from(it).ok()).unwrap_or(0).max(self.own.wall_millis())
    }

    /// Returns whether a member's wall clock differs from this machine's by at most `millis`; never
    /// for one whose clock is not known.
    pub(crate) fn agrees(&self, node: NodeId, millis: u64) -> bool {
        self.ahead(node).is_some_and(|ahead| ahead.unsigned_abs() <= millis)
    }

    /// Forgets members that were removed.
    pub(crate) fn forget(&self, gone: &[NodeId]) {
        lock(&self.offsets).retain(|node, _| !gone.contains(node));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use nexus_rt::ManualClock;

    use super::*;

    /// The wall clock at the beginning of each test.
    const WALL: u64 = 1_800_000_000_000;
    const HOUR: Duration = Duration::from_secs(3_600);
    const HOUR_MILLIS: u64 = 3_600_000;
    const MINUTE_MILLIS: u64 = 60_000;

    #[test]
    fn changed_local_clock_disagrees_with_earlier_readings() {
        let own = Arc::new(ManualClock::new(WALL));
        let clocks = Clocks::new(own.clone());
        assert!(!clocks.agrees(NodeId(2), u64::MAX), "nothing is known of it");
        clocks.record(NodeId(2), WALL + 100);
        clocks.record(NodeId(3), WALL + HOUR_MILLIS);
        let agree = || [2, 3].map(|node| clocks.agrees(NodeId(node), MINUTE_MILLIS));
        assert_eq!(agree(), [true, false]);
        assert_eq!(
            [2, 3, 4].map(|node| clocks.ahead(NodeId(node))),
            [Some(100), Some(3_600_000), None]
        );
        assert_eq!(clocks.latest_wall_millis(), WALL + HOUR_MILLIS);

        // A connection may last for weeks without another hello.
        own.advance(24 * 30 * HOUR);
        assert_eq!(agree(), [true, false]);

        let right = own.wall_millis();
        own.set_wall_millis(right + HOUR_MILLIS);
        assert_eq!(agree(), [false, true]);
        own.set_wall_millis(right + 2 * HOUR_MILLIS);
        assert_eq!(clocks.latest_wall_millis(), right + 2 * HOUR_MILLIS);
        own.set_wall_millis(right - HOUR_MILLIS);
        assert_eq!(agree(), [false, false]);
        own.set_wall_millis(right);
        assert_eq!(agree(), [true, false]);

        // The other clock was corrected too, and has reported its new time.
        clocks.record(NodeId(3), right);
        assert_eq!(agree(), [true, true]);
        clocks.forget(&[NodeId(2)]);
        assert_eq!(agree(), [false, true]);
    }
}
