//! Trips, on which a machine takes the only vote along, and the choice of the machine that is
//! always on.

use std::time::Duration;

use nexus_domain::NodeId;
use nexus_domain::clock::{self, Clock};
use nexus_domain::command::ClusterCommand;
use nexus_domain::limits::TRIP_MILLIS_MAX;
use nexus_rt::boxed;

use crate::calls::propose::ProposeError;
use crate::cluster::Cluster;

/// The interval between checks whether the vote has arrived.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Cluster {
    /// Asks for the only vote, and returns whether this node has written alone within `timeout`.
    /// It then keeps the vote across sleeps and restarts, until it meets another machine after
    /// `duration`.
    ///
    /// # Errors
    /// If the log refuses the trip, or no quorum answers.
    #[boxed]
    pub async fn take_vote_along(
        &self,
        duration: Duration,
        timeout: Duration,
    ) -> Result<bool, ProposeError> {
        let request = || ClusterCommand::BeginTrip { millis: self.trip_millis(duration) };
        self.act(request()).await?;

        let core = &self.core;
        let arrival = async {
            while !(core.leads() && core.voters() == [core.node]) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            // This also renews a trip that another machine has ended meanwhile.
            self.act(request()).await
        };
        Ok(tokio::time::timeout(timeout, arrival).await.is_ok_and(|written| written.is_ok()))
    }

    /// Returns a trip's duration from the cluster's time. After an outage, that time is behind
    /// until the leader corrects it, and the correction must not shorten the trip.
    fn trip_millis(&self, duration: Duration) -> u64 {
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let (tick, at) = self.core.stamp();
        let corrected = clock::needs_step(Clock { tick, at }, self.core.clock.wall_millis());
        let lag = corrected.map_or(0, |wall| wall.saturating_sub(at));

        // The log refuses a duration above its limit, for which the lag must not be the reason.
        millis + lag.min(TRIP_MILLIS_MAX.saturating_sub(millis))
    }

    /// Ends this node's trip, so that the usual rules choose the voter again.
    ///
    /// # Errors
    /// If no quorum answers.
    #[boxed]
    pub async fn end_trip(&self) -> Result<(), ProposeError> {
        self.act(ClusterCommand::EndTrip).await
    }

    /// Chooses the machine that has the only vote whenever it is online.
    ///
    /// # Errors
    /// If the log refuses that machine, or no quorum answers.
    #[boxed]
    pub async fn set_always_on(&self, node: NodeId) -> Result<(), ProposeError> {
        self.act(ClusterCommand::SetAlwaysOn { node }).await
    }
}
