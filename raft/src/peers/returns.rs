//! Tracks members that reconnect after replication to them failed. `leader/catch_up.rs` sends them
//! the log.

use std::collections::BTreeSet;
use std::sync::Mutex;

use nexus_domain::NodeId;
use nexus_rt::lock;
use tokio::sync::Notify;

/// The members that replication failed to reach, and those of them that have reconnected since.
#[derive(Debug, Default)]
pub(crate) struct Returns {
    away: Mutex<BTreeSet<NodeId>>,
    back: Mutex<BTreeSet<NodeId>>,
    signal: Notify,
}

impl Returns {
    /// Records that the log could not be sent to a member.
    pub(crate) fn note_away(&self, node: NodeId) {
        lock(&self.away).insert(node);
    }

    /// Records that a member has answered or called.
    pub(crate) fn note_heard(&self, node: NodeId) {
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
        let returns = Returns::default();
        returns.note_heard(2);
        assert!(returns.next().now_or_never().is_none(), "it was never away");
        returns.note_away(2);
        returns.note_away(3);
        assert!(returns.next().now_or_never().is_none());
        returns.note_heard(2);
        returns.note_heard(2);
        assert_eq!(returns.next().now_or_never(), Some(BTreeSet::from([2])));
        assert!(returns.next().now_or_never().is_none(), "it has been told");
    }
}
