//! The leader's observations of which members are up. `membership/runner.rs` updates them, and
//! `membership/nodes.rs` records them in the log.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::lock;
use tokio::time::Instant;

/// The time without a new entry after which a member that lags counts as stuck.
const STUCK_TIME: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 30 });

/// The leader's observations of a member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Liveness {
    /// True if the member has acknowledged recently, and has not announced a shutdown.
    pub(crate) up: bool,
    /// True if the member has been up at any time since this node became leader.
    pub(crate) heard: bool,
    /// The time at which `up` got its value, in milliseconds since 1970.
    pub(crate) since_wall_millis: u64,
    /// The same time on the runtime's clock.
    pub(crate) since: Instant,
    /// True if the member lags, and has stored no entry for [`STUCK_TIME`].
    pub(crate) is_stuck: bool,
    /// The last index of the member's log.
    matched: Option<u64>,
    /// The latest time at which the member's log grew, or lacked nothing.
    advanced: Instant,
}

/// A member's announcement that it shuts down.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShutdownNotice {
    pub(crate) received: Instant,
    /// The member's boot number at that time. A restart ends the notice.
    pub(crate) boot: u64,
}

/// The liveness of all members, as observed by this node as leader.
#[derive(Debug, Default)]
pub(crate) struct LivenessTable {
    members: Mutex<BTreeMap<NodeId, Liveness>>,
    shutdown_notices: Mutex<BTreeMap<NodeId, ShutdownNotice>>,
}

impl LivenessTable {
    /// Returns the observations of a member; `None` if there are none yet.
    pub(crate) fn get(&self, node: NodeId) -> Option<Liveness> {
        lock(&self.members).get(&node).copied()
    }

    /// Returns the observations of all members at one moment.
    pub(crate) fn all(&self) -> BTreeMap<NodeId, Liveness> {
        lock(&self.members).clone()
    }

    /// Returns the members whose observations meet a condition.
    pub(crate) fn members_where(&self, condition: impl Fn(&Liveness) -> bool) -> Vec<NodeId> {
        let members = lock(&self.members);
        members.iter().filter(|(_, it)| condition(it)).map(|(node, _)| *node).collect()
    }

    /// Forgets the observations, which hold only for one leadership. Shutdown notices are kept.
    pub(crate) fn clear(&self) {
        lock(&self.members).clear();
    }

    /// Records whether each member is up, and how far its log has advanced. `matched` and `lag`
    /// return a member's last index and the number of entries that it lacks.
    pub(crate) fn update(
        &self,
        heard: BTreeMap<NodeId, bool>,
        wall_millis: u64,
        matched: impl Fn(NodeId) -> Option<u64>,
        lag: impl Fn(NodeId) -> Option<u64>,
    ) {
        let now = Instant::now();
        let mut members = lock(&self.members);
        for (node, up) in heard {
            let matched = matched(node);
            let first = Liveness {
                up,
                heard: up,
                since_wall_millis: wall_millis,
                since: now,
                is_stuck: false,
                matched,
                advanced: now,
            };

            let entry = members.entry(node).or_insert(first);
            if entry.up != up {
                // The member is up now, or was up until now.
                *entry = Liveness { heard: true, ..first };
            } else if entry.matched != matched || lag(node).is_none_or(|lag| lag == 0) {
                entry.matched = matched;
                entry.advanced = now;
            }
            entry.is_stuck = now - entry.advanced > STUCK_TIME;
        }
    }

    /// Records that a member has announced its shutdown. `boot` returns its boot number.
    pub(crate) fn record_shutdown(&self, node: NodeId, boot: impl FnOnce() -> u64) {
        let mut notices = lock(&self.shutdown_notices);
        notices.insert(node, ShutdownNotice { received: Instant::now(), boot: boot() });
    }

    /// Forgets the shutdown notices for which `holds` returns false.
    pub(crate) fn retain_shutdowns(&self, mut holds: impl FnMut(NodeId, ShutdownNotice) -> bool) {
        lock(&self.shutdown_notices).retain(|node, notice| holds(*node, *notice));
    }

    /// Returns whether a member's shutdown notice is recorded.
    #[cfg(test)]
    pub(crate) fn has_shutdown_notice(&self, node: NodeId) -> bool {
        lock(&self.shutdown_notices).contains_key(&node)
    }
}
