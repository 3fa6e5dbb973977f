//! The state that a leader's replication streams share with the rest of the node.
//!
//! openraft owns the streams, so the node cannot call them. The streams record here what they learn
//! of each follower, and pick up the node's requests for a commit notice.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use tokio::sync::Notify;

use crate::network::commit_notice::Notices;
use crate::peers::links::Links;
use crate::peers::portables::Portables;
use crate::peers::reconnects::Reconnects;

/// The members that this node replicates to as leader, whether they vote or not.
#[derive(Debug, Default)]
pub(crate) struct Followers {
    links: Links,
    reconnects: Reconnects,
    portables: Portables,
    notices: Notices,
}

impl Followers {
    /// Records how long a heartbeat took; `None` if it was not answered in time.
    pub(super) fn record_heartbeat(&self, node: NodeId, took: Option<Duration>) {
        self.links.record(node, took);
    }

    /// Returns the time that a member needs to answer a heartbeat, if it has answered one.
    pub(crate) fn round_trip(&self, node: NodeId) -> Option<Duration> {
        self.links.round_trip(node)
    }

    /// Returns the percentage of late heartbeats and resets the counts, as [`Links::take`] does.
    pub(crate) fn take_late_percent(&self, other_voters: &[NodeId]) -> Option<u32> {
        self.links.take(other_voters)
    }

    /// Records that the log could not be sent to a member.
    pub(super) fn record_unreachable(&self, node: NodeId) {
        self.reconnects.record_unreachable(node);
    }

    /// Records that a member has answered or called.
    pub(crate) fn record_contact(&self, node: NodeId) {
        self.reconnects.record_contact(node);
    }

    /// Waits until unreachable members are in contact again, and returns them.
    pub(crate) async fn next_reconnected(&self) -> BTreeSet<NodeId> {
        self.reconnects.next().await
    }

    /// Records whether a member's machine is portable. This node records itself too.
    pub(crate) fn record_portable(&self, node: NodeId, is_portable: bool) {
        self.portables.record(node, is_portable);
    }

    /// Returns whether a member has reported a portable machine.
    pub(crate) fn is_portable(&self, node: NodeId) -> bool {
        self.portables.has(node)
    }

    /// Sends a member its commit notice immediately, because a caller there is waiting for it.
    pub(crate) fn send_commit_now(&self, node: NodeId) {
        self.notices.send_now(node);
    }

    /// Returns the signal by which [`Self::send_commit_now`] wakes a member's append stream.
    pub(super) fn commit_signal(&self, node: NodeId) -> Arc<Notify> {
        self.notices.signal_for(node)
    }
}
