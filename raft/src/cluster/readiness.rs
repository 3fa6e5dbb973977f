//! A check for a leader with a quorum, for callers that want to know before they send anything.

use std::time::Duration;

use nexus_rt::boxed;

use crate::calls::catching_up::CatchUp;
use crate::cluster::Cluster;
use crate::peers::pauses::Pause;

/// The time in which a node that misses its leader has asked the other members.
const SEEK_MARGIN: Duration = Duration::from_secs(1);
/// The number of quorum timeouts after which a majority that elects no leader counts as an outage.
const ELECTION_TIMEOUTS_MAX: u32 = 4;

impl Cluster {
    /// Returns why writes and fresh reads fail at present, and what to do about it; `None` if a
    /// leader with a quorum was active a moment ago. It uses only local knowledge, and makes no
    /// calls.
    #[must_use]
    pub fn unavailable_reason(&self) -> Option<String> {
        let core = &self.core;
        // A leader that still sends heartbeats may have lost its quorum. Reads have then been
        // failing for a while, which `quorum_lost` reports.
        let is_served = core.has_live_quorum() && !core.quorum_lost();
        if is_served && core.reach.refusal().is_none() && core.version_obstacle().is_none() {
            return None;
        }
        Some(core.outage_reason())
    }

    /// Given that no leader has answered, returns whether the cause may be an election, which needs
    /// nobody's help. It uses only local knowledge, and makes no calls.
    #[must_use]
    pub fn is_electing(&self) -> bool {
        let core = &self.core;
        let voters = core.voters();
        let has_obstacle = core.reach.refusal().is_some()
            || core.version_obstacle().is_some()
            || core.conflicts().blocks_writes();
        if voters.len() < 3 || has_obstacle {
            return false;
        }

        if core.has_leader_contact() {
            // A leader whose port is closed is replaced at once, long before it counts as silent.
            return core.has_live_quorum() && !core.quorum_lost();
        }

        // A follower asks the other voters only once it misses its leader.
        let timeout = core.profile().quorum_timeout();
        let silence = core.reach.leader_silent_for();
        let answers =
            |voter: &&_| **voter == core.node || core.reach.has_answered(**voter, timeout);
        let has_majority = voters.iter().filter(answers).count() > voters.len() / 2;
        silence < timeout.saturating_add(SEEK_MARGIN)
            || (has_majority && silence < timeout.saturating_mul(ELECTION_TIMEOUTS_MAX))
    }

    /// Returns this node's progress if it reaches its cluster, but lacks committed entries for
    /// longer than a moment. It uses only local knowledge, and makes no calls.
    #[must_use]
    pub fn catching_up(&self) -> Option<CatchUp> {
        self.core.catching_up()
    }

    /// Waits a moment until this node has applied the index in a leader's status, and returns its
    /// progress if it has not.
    #[boxed]
    pub async fn catch_up_to(&self, index: u64) -> Option<CatchUp> {
        self.core.catch_up_to(index).await
    }

    /// Returns whether this node applies no entries until its cluster is converted to its rules.
    /// Its state is then as old as its upgrade.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.core.progress.is_waiting()
    }

    /// Returns whether the local state has all writes that are older than `age`. It uses only local
    /// knowledge, and is false in doubt.
    #[must_use]
    pub fn is_current_within(&self, age: Duration) -> bool {
        let now = self.core.clock.wall_millis();
        let is_recent = |as_of| Duration::from_millis(now.saturating_sub(as_of)) <= age;
        self.core.freshness.as_of().is_some_and(is_recent)
    }

    /// Returns the latest times at which this node had no leader, newest first.
    #[must_use]
    pub fn pauses(&self) -> Vec<Pause> {
        self.core.reach.pauses().newest()
    }

    /// Checks in the background whether a leader answers again. Otherwise,
    /// [`Self::unavailable_reason`] would report the old state until the next read or write.
    pub fn probe_leader(&self) {
        self.core.probe_leader();
    }
}
