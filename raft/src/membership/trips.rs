//! The leader's part in a trip, on which a machine keeps the only vote.

use nexus_domain::cluster;
use nexus_domain::command::{ClusterCommand, Role};
use nexus_domain::{Actor, Command};
use nexus_rt::Timings;

use crate::calls::propose::Request;
use crate::core::Core;

/// The time for which the machines must be in contact before a trip ends, in units of the time
/// after which a member counts as down. A brief contact on the way must not end it.
const RETURN_FACTOR: u32 = 3;

impl Core {
    /// Ends this leader's trip once its time is over, and another machine is steadily reachable.
    pub(super) async fn end_trip_on_return(&self) {
        let own = self.state.view(|view| cluster::member(view, self.node)).ok().flatten();
        let (_tick, now) = self.stamp();
        let is_due = own.and_then(|own| own.trip_until).is_some_and(|until| until <= now);
        if !is_due || self.condition.is_leaving() {
            return;
        }

        let members = self.state.view(|view| cluster::members(view)).unwrap_or_default();
        let delay = Timings::get().down_after * RETURN_FACTOR;
        let is_back = |member: &cluster::Member| {
            let seen = self.liveness.get(member.id);
            seen.is_some_and(|it| it.up && it.since.elapsed() >= delay)
                && self.copies.keeping_up().contains(&member.id)
        };
        if members.iter().any(|it| it.id != self.node && it.role != Role::Learner && is_back(it)) {
            let command = Command::Cluster(ClusterCommand::EndTrip);
            let ended = self.propose(Request { actor: Actor::Node, id: None, command }).await;
            tracing::info!(has_ended = ended.is_ok(), "membership: back from a trip");
        }
    }
}
