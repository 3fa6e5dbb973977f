//! Timing profiles, and the timeouts derived from them.
//!
//! openraft's own numbers are fixed when its instance is made. `wired` and `wifi` share them: after
//! the last heartbeat, a follower waits `lease (= election max) + random(election min..max)`, and
//! in `wifi` until the leader has been silent for longer (`leader/campaigns.rs`). Then come two
//! rounds of calls with an fsync. `failover` is the worst-case total. If only the leader's process
//! has ended, a follower waits just for the lease (`leader/crashes.rs`).
//!
//! Users choose a profile instead of five related numbers. The heartbeat interval is at least 290
//! ms, which allows a round trip of 217 ms: Wi-Fi in power save, or a VPN, can take 200.

use std::ops::Range;
use std::time::Duration;

use nexus_domain::command::Timing;
use tokio::sync::watch;

/// The intervals and timeouts of a timing profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Profile {
    pub(crate) heartbeat_millis: u64,
    pub(crate) election_min_millis: u64,
    pub(crate) election_max_millis: u64,
    /// The range of the leader's silence after which a node campaigns. Each node picks a random
    /// time in it, so that two rarely campaign at once. Empty if openraft's own timeouts apply.
    pub(crate) quiet_millis: Range<u64>,
    /// The leader's silence after which a node searches for another route to it.
    ///
    /// It is shorter than a failover by the time needed to find a relay.
    pub(crate) silence_timeout: Duration,
    /// The worst-case duration of a failover.
    pub(crate) failover: Duration,
}

/// Returns the profile for a timing.
pub(crate) const fn profile(timing: Timing) -> Profile {
    match timing {
        // A heartbeat counts only if it is answered within three quarters of its interval. So the
        // interval is set by the longest round trip to support, although a wire is much faster.
        Timing::Wired => Profile {
            heartbeat_millis: 290,
            election_min_millis: 300,
            election_max_millis: 500,
            quiet_millis: 0..0,
            silence_timeout: Duration::from_millis(500),
            failover: Duration::from_millis(1500),
        },
        Timing::Wifi => Profile {
            quiet_millis: 2000..2500,
            silence_timeout: Duration::from_millis(1500),
            failover: Duration::from_millis(3000),
            ..profile(Timing::Wired)
        },
        Timing::Relaxed => Profile {
            heartbeat_millis: 500,
            election_min_millis: 1500,
            election_max_millis: 2500,
            quiet_millis: 0..0,
            silence_timeout: Duration::from_millis(2500),
            failover: Duration::from_millis(5000),
        },
    }
}

impl Profile {
    /// Returns the heartbeat interval that openraft is configured with. Heartbeats actually go out
    /// on the next [tick](nexus_rt::next_aligned_tick), every 384 ms, because they are most of an
    /// idle leader's work. A heartbeat that a majority misses is repeated (`leader/ticks.rs`).
    pub(crate) fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_millis)
    }

    /// Returns how long reads wait for a quorum, and writes for a leader, before they report that
    /// there is none.
    pub(crate) fn quorum_timeout(&self) -> Duration {
        self.failover.saturating_add(Duration::from_secs(1))
    }

    /// Returns the timeout of one call to the leader: enough to detect silence, find a relay and
    /// retry.
    pub(crate) fn round_timeout(&self) -> Duration {
        self.silence_timeout.saturating_add(Duration::from_millis(1500))
    }

    /// Returns openraft's configuration; `waiting_max` is how many proposals may wait in one node.
    ///
    /// # Errors
    /// Fails if openraft rejects the values, which is a bug in this file.
    pub(crate) fn config(
        &self,
        cluster: &str,
        waiting_max: u64,
    ) -> Result<openraft::Config, openraft::ConfigError> {
        let defaults = openraft::Config::default();
        openraft::Config {
            cluster_name: cluster.to_owned(),
            heartbeat_interval: self.heartbeat_millis,
            election_timeout_min: self.election_min_millis,
            election_timeout_max: self.election_max_millis,
            // `leader/ticks.rs` triggers heartbeats, together with the process's other timers.
            enable_tick: false,
            // Otherwise a laptop that wakes raises its term and deposes a healthy leader.
            enable_pre_vote: Some(true),
            // Two election periods. Without it, a partial partition can prevent any leader from
            // being elected.
            quorum_loss_probe_interval: Some(self.election_max_millis.saturating_mul(2)),
            // A restarted leader campaigns only when `leader/campaigns.rs` allows it.
            enable_leader_restore: Some(false),
            // One request is in flight at a time, so it must be able to carry every proposal.
            max_payload_entries: waiting_max,
            // `upkeep` triggers snapshots and purging.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // Snapshots have a limit of their own for each chunk.
            install_snapshot_timeout: 60_000,
            // Four times the bound of waiting proposals: a stalled apply never blocks heartbeats.
            state_machine_channel_size: Some(waiting_max.saturating_mul(4)),
            ..defaults
        }
        .validate()
    }
}

/// The timing that a node follows: the cluster's, unless its own settings say another.
#[derive(Debug)]
pub(crate) struct CurrentTiming {
    is_own: bool,
    now: watch::Sender<Timing>,
    /// The profile's [`Profile::silence_timeout`], for the transport.
    silence: watch::Sender<Duration>,
}

impl CurrentTiming {
    /// Starts with the node's own timing if it has one, and otherwise with the cluster's.
    pub(crate) fn new(own: Option<Timing>, cluster: Option<Timing>) -> Self {
        let now = own.or(cluster).unwrap_or(Timing::Wired);
        Self {
            is_own: own.is_some(),
            now: watch::Sender::new(now),
            silence: watch::Sender::new(profile(now).silence_timeout),
        }
    }

    /// Returns whether the node's own settings decide.
    pub(crate) fn is_own(&self) -> bool {
        self.is_own
    }

    /// Returns the current timing.
    pub(crate) fn get(&self) -> Timing {
        *self.now.borrow()
    }

    /// Returns a channel that signals when it changes.
    pub(crate) fn changes(&self) -> watch::Receiver<Timing> {
        self.now.subscribe()
    }

    /// Returns a channel that holds the current [`Profile::silence_timeout`].
    pub(crate) fn silence(&self) -> watch::Receiver<Duration> {
        self.silence.subscribe()
    }

    /// Follows the cluster's timing, unless the node's own settings decide.
    pub(crate) fn follow(&self, cluster: Timing) {
        if self.is_own || self.get() == cluster {
            return;
        }
        tracing::info!(timing = ?cluster, "timing changed");
        self.silence.send_replace(profile(cluster).silence_timeout);
        self.now.send_replace(cluster);
    }
}
