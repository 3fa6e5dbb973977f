//! The state of the link between the leader and a member, for the status.
//!
//! A member is recorded as down only after a long silence, because its tasks then move. People see
//! its silence much earlier.

use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::Timings;

use crate::core::Core;
use crate::messages::status::LinkStatus;

/// The time beyond three heartbeat intervals after which a member counts as silent.
const SILENCE_MARGIN: Duration = Duration::from_millis(130);

impl Core {
    /// Returns the state of the link to a member that the log has as online; `None` if this node
    /// does not observe that link.
    pub(super) fn link_status(&self, node: NodeId, leader: Option<NodeId>) -> Option<LinkStatus> {
        if node == self.node {
            return None;
        }
        let silence_max = self.profile().heartbeat().saturating_mul(3) + SILENCE_MARGIN;

        // A follower hears only the leader.
        if leader != Some(self.node) {
            let is_silent = leader == Some(node) && self.reach.leader_silent_for() >= silence_max;
            return is_silent.then_some(LinkStatus { is_silent, ..LinkStatus::default() });
        }

        let observed = self.liveness.get(node)?;
        // A member that this leader has never heard is silent since the election.
        let silence = self.silence_of(node).unwrap_or_else(|| observed.since.elapsed());
        if observed.up && silence < silence_max {
            let round_trip = self.followers.round_trip(node);
            let round_trip_micros = round_trip.and_then(|it| u64::try_from(it.as_micros()).ok());
            return Some(LinkStatus { round_trip_micros, ..LinkStatus::default() });
        }

        let left = Timings::get().down_after.checked_sub(silence);
        let down_in_millis = left.and_then(|left| u64::try_from(left.as_millis()).ok());
        Some(LinkStatus { is_silent: true, down_in_millis, round_trip_micros: None })
    }
}
