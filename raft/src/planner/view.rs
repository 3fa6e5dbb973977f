//! Collects what the planner needs to know, on the leader.

use std::time::Duration;

use nexus_domain::Fault;
use nexus_domain::command::Role;
use nexus_domain::command::presence::NodeState;
use openraft::async_runtime::WatchReceiver as _;

use super::forecast::writes_without;
use super::plan::{Member, VOTERS, View, always_on};
use crate::core::Core;
use crate::messages::status::{MemberState, Status};

/// A member that lags by at most this many entries is caught up.
const CAUGHT_UP_ENTRIES: u64 = 64;
/// The time that a machine invited without a role must be steady before it becomes a voter.
const PROMOTION_DELAY: Duration = Duration::from_secs(600);

impl Core {
    /// Returns the cluster as the planner sees it on this leader.
    pub(crate) fn planner_view(&self) -> Result<View, Fault> {
        let (rows, recorded) = self.state.view(|view| {
            let members = nexus_domain::cluster::members(view)?;
            Ok((members, nexus_domain::conversations::nodes(view)?))
        })?;
        let is_recorded = |id, state| recorded.iter().any(|it| it.node == id && it.state == state);

        let metrics = self.raft().server_metrics();
        let membership = metrics.borrow_watched().membership_config.clone();
        let liveness = self.liveness.all();

        let traveller = rows.iter().find(|row| row.trip_until.is_some()).map(|row| row.id);
        let chosen = rows.iter().find(|row| row.is_always_on).map(|row| row.id);
        let members = rows
            .into_iter()
            .map(|row| {
                let observed = liveness.get(&row.id).filter(|observed| observed.up);
                let near = self.lag(row.id).is_some_and(|lag| lag <= CAUGHT_UP_ENTRIES);
                Member {
                    id: row.id,
                    role: row.role,
                    host: row.host,
                    caught_up: near && observed.is_some(),
                    steady: near
                        && observed.is_some_and(|it| it.since.elapsed() >= PROMOTION_DELAY),
                    has_voted: row.has_voted,
                    asleep: is_recorded(row.id, NodeState::Asleep),
                    down: is_recorded(row.id, NodeState::Down),
                    portable: self.followers.is_portable(row.id),
                }
            })
            .collect();

        Ok(View {
            leader: self.node,
            voters: membership.membership().get_joint_config().clone(),
            learners: membership.membership().non_write_voter_ids().collect(),
            members,
            availability: self.membership.availability(),
            traveller,
            chosen,
        })
    }

    /// Adds the planner's predictions to this leader's status.
    pub(crate) fn with_forecasts(&self, mut status: Status) -> Status {
        let Ok(mut view) = self.planner_view() else { return status };
        // The predictions must fit the states that are shown beside them.
        for member in &mut view.members {
            let shown = status.members.iter().find(|shown| shown.id == member.id);
            member.set_online(shown.is_some_and(|shown| shown.state == MemberState::Up));
        }

        for member in status.members.iter_mut().filter(|it| it.state == MemberState::Up) {
            member.writes_without = Some(writes_without(&view, member.id));
        }
        // With a third machine, a choice matters only while it has the vote alone.
        let is_pair = view.members.iter().filter(|it| it.role != Role::Learner).count() < VOTERS;
        status.always_on = always_on(&view).filter(|home| is_pair || self.voters() == [*home]);
        status
    }
}
