//! Tracks which members answer, and which one leads. `calls/reach.rs` collects the data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::{Clock, lock};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::peers::pauses::Pauses;
use crate::transport::Refusal;

/// The shortest gap between two appends at which the leader counts as idle.
const IDLE_GAP: Duration = Duration::from_millis(200);
/// The lifetime of a received refusal. It covers several rounds of `seek` and the longest wait of a
/// write, so that the write's error can still give the reason.
pub(crate) const REFUSAL_TTL: Duration = Duration::from_secs(12);

/// This node's knowledge of the other members' reachability.
#[derive(Debug)]
pub(crate) struct Reachability {
    contacts: Mutex<Contacts>,
    /// The starting position of the next search for the leader.
    next_asked: AtomicUsize,
    /// Signals an append that ends a gap of at least [`IDLE_GAP`].
    idle_append: Notify,
    /// The time at which this node started.
    since: Instant,
    /// The reason and time of another member's refusal of this node's connection, unless a member
    /// has answered since.
    refused: Mutex<Option<(Refusal, Instant)>>,
    pauses: Pauses,
}

#[derive(Debug, Default)]
struct Contacts {
    /// The time at which each member last answered a call.
    answered: BTreeMap<NodeId, Instant>,
    /// The time at which each member last sent an append.
    heard: BTreeMap<NodeId, Instant>,
    /// The leader that did not answer.
    lost_leader: Option<NodeId>,
    /// The members with a ping in flight.
    pinging: BTreeSet<NodeId>,
    /// The result of the search for a leader that is under way.
    search: Option<watch::Receiver<Option<Option<Leader>>>>,
}

/// The leader, as seen from this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    /// This node leads.
    ThisNode,
    /// Another node leads, as far as is known.
    Other(NodeId),
}

impl Leader {
    /// Returns the leader's id, given this node's.
    pub(crate) fn id(self, this_node: NodeId) -> NodeId {
        match self {
            Self::ThisNode => this_node,
            Self::Other(leader) => leader,
        }
    }
}

impl Reachability {
    /// Creates a record that knows nothing yet.
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            contacts: Mutex::default(),
            next_asked: AtomicUsize::new(0),
            idle_append: Notify::new(),
            since: Instant::now(),
            refused: Mutex::default(),
            pauses: Pauses::new(clock),
        }
    }

    /// Returns the record of the times at which this node had no leader.
    pub(crate) fn pauses(&self) -> &Pauses {
        &self.pauses
    }

    /// Records that a member has refused this node's connection.
    pub(crate) fn record_refusal(&self, refusal: Refusal, at: Instant) {
        *lock(&self.refused) = Some((refusal, at));
    }

    /// Forgets the refusal, because a member has answered.
    pub(crate) fn clear_refusal(&self) {
        *lock(&self.refused) = None;
    }

    /// Returns why another member refuses this node, while one does.
    ///
    /// A refusal expires unless it is repeated. A refused node without a leader polls all members
    /// each second, but a leader makes no such calls, so no answer would ever clear its refusal.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        let refused = lock(&self.refused);
        let lasting = refused.as_ref().filter(|(_, at)| at.elapsed() < REFUSAL_TTL);
        lasting.map(|(refusal, _)| refusal.clone())
    }

    /// Returns the position at which a search begins to ask members, and advances it by `count`.
    /// Successive searches thus ask different members.
    pub(crate) fn next_turn(&self, count: usize) -> usize {
        self.next_asked.fetch_add(count, Ordering::Relaxed)
    }

    /// Records that a leader has sent an append.
    pub(crate) fn record_append(&self, leader: NodeId) {
        let now = Instant::now();
        let before = lock(&self.contacts).heard.insert(leader, now);
        if before.is_none_or(|before| now.duration_since(before) >= IDLE_GAP) {
            self.idle_append.notify_one();
        }
    }

    /// Waits for an append from a leader that was idle, which usually is a heartbeat.
    pub(crate) async fn idle_append(&self) {
        self.idle_append.notified().await;
    }

    /// Records that a member has answered a call.
    pub(crate) fn answered(&self, node: NodeId) {
        let mut contacts = lock(&self.contacts);
        contacts.answered.insert(node, Instant::now());
        if contacts.lost_leader == Some(node) {
            contacts.lost_leader = None;
            drop(contacts);
            tracing::info!(leader = node.0, "the leader answers again");
        }
    }

    /// Records that a leader does not answer.
    pub(crate) fn mark_lost(&self, leader: NodeId) {
        let new = lock(&self.contacts).lost_leader.replace(leader) != Some(leader);
        if new {
            tracing::info!(leader = leader.0, "the leader does not answer");
        }
    }

    /// Returns the leader that does not answer.
    pub(crate) fn lost_leader(&self) -> Option<NodeId> {
        lock(&self.contacts).lost_leader
    }

    /// Forgets a leader that did not answer, if another one leads now.
    pub(crate) fn leader_changed(&self, leader: NodeId) {
        let mut contacts = lock(&self.contacts);
        if contacts.lost_leader.is_some_and(|lost| lost != leader) {
            contacts.lost_leader = None;
        }
    }

    /// Returns when a member last answered.
    pub(crate) fn last_answer(&self, node: NodeId) -> Option<Instant> {
        lock(&self.contacts).answered.get(&node).copied()
    }

    /// Returns whether a member has answered, or sent an append, within this time.
    pub(crate) fn seen_within(&self, node: NodeId, within: Duration) -> bool {
        let contacts = lock(&self.contacts);
        let recent = |at: Option<&Instant>| at.is_some_and(|at| at.elapsed() < within);
        recent(contacts.answered.get(&node)) || recent(contacts.heard.get(&node))
    }

    /// Returns whether any leader has sent an append within this time.
    pub(crate) fn leader_seen_within(&self, within: Duration) -> bool {
        lock(&self.contacts).heard.values().any(|at| at.elapsed() < within)
    }

    /// Returns how long no leader has sent an append, or how long this node has been running.
    pub(crate) fn leader_silent_for(&self) -> Duration {
        let heard = lock(&self.contacts).heard.values().max().copied();
        heard.unwrap_or(self.since).elapsed()
    }

    /// Returns whether a member has answered within this time.
    pub(crate) fn has_answered(&self, node: NodeId, within: Duration) -> bool {
        self.last_answer(node).is_some_and(|at| at.elapsed() < within)
    }

    /// Begins a ping, unless one is under way.
    pub(crate) fn begin_ping(&self, node: NodeId) -> Option<PingGuard<'_>> {
        let begun = lock(&self.contacts).pinging.insert(node);
        // A guard that is built and dropped would end the other caller's ping.
        begun.then(|| PingGuard { reach: self, node })
    }

    /// Begins to search for the leader, or joins the search that is under way.
    pub(crate) fn begin_search(&self) -> Search {
        let mut contacts = lock(&self.contacts);
        if let Some(found) = contacts.search.as_ref().filter(|found| found.has_changed().is_ok()) {
            return Search::Join(found.clone());
        }
        let (done, found) = watch::channel(None);
        contacts.search = Some(found);
        Search::Run(done)
    }

    /// Forgets members that were removed.
    pub(crate) fn forget(&self, gone: &[NodeId]) {
        let mut contacts = lock(&self.contacts);
        contacts.answered.retain(|node, _| !gone.contains(node));
        contacts.heard.retain(|node, _| !gone.contains(node));
    }
}

/// A search for the leader, shared by all who need one.
pub(crate) enum Search {
    /// The caller searches, and sends the result. The outer `None` means that there is none yet.
    Run(watch::Sender<Option<Option<Leader>>>),
    /// Another caller is searching.
    Join(watch::Receiver<Option<Option<Leader>>>),
}

/// A ping under way: one for each member, however many callers wait for it.
pub(crate) struct PingGuard<'a> {
    reach: &'a Reachability,
    node: NodeId,
}

impl Drop for PingGuard<'_> {
    fn drop(&mut self) {
        lock(&self.reach.contacts).pinging.remove(&self.node);
    }
}

#[cfg(test)]
mod tests {
    use nexus_rt::ManualClock;

    use super::*;

    #[test]
    fn refused_ping_does_not_end_the_one_under_way() {
        let reach = Reachability::new(Arc::new(ManualClock::new(0)));
        let first = reach.begin_ping(NodeId(1)).unwrap();
        assert!(reach.begin_ping(NodeId(1)).is_none());
        assert!(reach.begin_ping(NodeId(1)).is_none());

        drop(first);
        assert!(reach.begin_ping(NodeId(1)).is_some());
    }
}
