//! Tracks members that reconnect after replication to them failed. `leader/catch_up.rs` sends them
//! the log.

use std::collections::BTreeSet;
use std::sync::Mutex;

use nexus_domain::NodeId;
use nexus_rt::lock;
use tokio::sync::Notify;

/// The members that replication failed to reach, and those of them that have reconnected since.
#[derive(Debug, Default)]
pub(crate) struct Reconnects {
    away: Mutex<BTreeSet<NodeId>>,
    back: Mutex<BTreeSet<NodeId>>,
    signal: Notify,
}

impl Reconnects {
    /// Records that the log could not be sent to a member.
    pub(crate) fn record_unreachable(&self, node: NodeId) {
        lock(&self.away).insert(node);
    }

    /// Records that a member has answered or called.
    pub(crate) fn record_contact(&self, node: NodeId) {
        if lock(&self.away).remove(&node) {
            lock(&self.back).insert(node);
            self.signal.notify_one();
        }
    }

    /// Waits until members are back, and returns them.
    pub(crate) async fn next(&self) -> BTreeSet<NodeId> {
        loop {
            let back = std::mem::take(&mut *lock(&self.back));
            if !back.is_empty() {
                return back;
            }
            self.signal.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn reconnected_member_is_reported_once() {
        let reconnects = Reconnects::default();
        reconnects.record_contact(NodeId(2));
        assert!(reconnects.next().now_or_never().is_none(), "it was never away");
        reconnects.record_unreachable(NodeId(2));
        reconnects.record_unreachable(NodeId(3));
        assert!(reconnects.next().now_or_never().is_none());
        reconnects.record_contact(NodeId(2));
        reconnects.record_contact(NodeId(2));
        assert_eq!(reconnects.next().now_or_never(), Some(BTreeSet::from([NodeId(2)])));
        assert!(reconnects.next().now_or_never().is_none(), "it has been told");
    }
}
