//! The members whose history conflicts with this node's (decision 60).
//!
//! `history` finds a conflict, and refuses the connection. This table decides whether the node may
//! still campaign and write, and what `status` reports. `jobs/conflicts.rs` keeps it current.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use minicbor::{Decode, Encode};
use nexus_domain::NodeId;
use nexus_rt::Clock;
use tokio::sync::watch;

use crate::messages::status::Conflict;
use crate::transport::code;

/// Refusal code: the refused node's data folder is an old copy, or is in use twice.
pub(crate) const OLD_FOLDER: u32 = code::OWNER + 1;
/// Refusal code: the two nodes have applied different entries.
pub(crate) const FORKED: u32 = code::OWNER + 4;
/// Refusal code: the refusing node's own data folder is an old copy.
pub(crate) const OWN_OLD_FOLDER: u32 = code::OWNER + 5;

/// The time without a further refusal after which the other node may have stopped. A node with a
/// conflict calls every member each second.
const QUIET_TIME: Duration = Duration::from_secs(8);
/// The time for which another node must be refused before that is reported. A hello that was
/// overtaken by newer messages is refused once.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// The way in which a member conflicts with this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Finding {
    /// Both have applied entries that the other lacks.
    #[n(0)]
    Forked,
    /// The member knows of a newer state of this node's folder.
    #[n(1)]
    OutdatedHere,
    /// This node knows of a newer state of the member's folder.
    #[n(2)]
    OutdatedThere,
    /// A trusted member has continued with `nexus recover`, so its cluster replaces this one.
    #[n(3)]
    Recovered,
    /// Any other member has done that. This cluster continues beside it.
    #[n(4)]
    Separated,
}

impl Finding {
    /// Returns whether the finding keeps this node from writing as leader.
    fn blocks_writes(self) -> bool {
        matches!(self, Self::Forked | Self::OutdatedHere | Self::Recovered)
    }

    /// Returns the meaning of a refusal that this node has received.
    pub(crate) fn of_refusal(code: u32) -> Option<Self> {
        match code {
            FORKED => Some(Self::Forked),
            OLD_FOLDER => Some(Self::OutdatedHere),
            OWN_OLD_FOLDER => Some(Self::OutdatedThere),
            _ => None,
        }
    }
}

/// The times of a finding's first and latest refusal.
#[derive(Clone, Copy, Debug)]
struct Seen {
    first: Duration,
    last: Duration,
}

/// The contents of [`Conflicts`].
#[derive(Debug, Default)]
pub(crate) struct Table {
    found: BTreeMap<(NodeId, Finding), Seen>,
    /// The members that have not been called since this node has started or woken.
    unchecked: BTreeSet<NodeId>,
    /// The applied index in each member's latest hello.
    applied: BTreeMap<NodeId, u64>,
    /// The time of the latest of these hellos.
    greeted: Option<Duration>,
    /// The conflicts that followers have reported to this node as leader, each list with its time.
    relayed: BTreeMap<NodeId, (Duration, Vec<Conflict>)>,
}

impl Table {
    fn is_forked(&self, node: NodeId) -> bool {
        self.found.contains_key(&(node, Finding::Forked))
    }

    /// Returns the findings that count. The side of a fork that is far behind cannot see the fork,
    /// and takes itself for outdated.
    fn findings(&self) -> impl Iterator<Item = (NodeId, Finding, Seen)> {
        let all = self.found.iter().map(|((node, finding), seen)| (*node, *finding, *seen));
        all.filter(|(node, finding, _)| *finding == Finding::Forked || !self.is_forked(*node))
    }
}

/// This node's conflicts.
#[derive(Debug)]
pub(crate) struct Conflicts {
    table: watch::Sender<Table>,
    /// The table's times count from the machine's boot. The runtime's clock would not do, because
    /// the in-memory network checks a hello on the runtime of the node that dials.
    clock: Arc<dyn Clock>,
}

impl Conflicts {
    /// Creates an empty table.
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { table: watch::Sender::default(), clock }
    }

    fn now(&self) -> Duration {
        Duration::from_millis(self.clock.boot_millis())
    }

    fn since(&self, time: Duration) -> Duration {
        self.now().saturating_sub(time)
    }

    /// Returns a channel that signals when a conflict or a check begins or ends.
    pub(crate) fn changes(&self) -> watch::Receiver<Table> {
        self.table.subscribe()
    }

    /// Records a finding, or renews it.
    pub(crate) fn record(&self, node: NodeId, finding: Finding) {
        let now = self.now();
        self.table.send_if_modified(|table| {
            let first = table.found.get(&(node, finding)).map(|seen| seen.first);
            table.found.insert((node, finding), Seen { first: first.unwrap_or(now), last: now });
            first.is_none()
        });
    }

    /// Records a member's refusal of this node, if it is about a history.
    pub(crate) fn record_refusal(&self, node: NodeId, code: u32) {
        if let Some(finding) = Finding::of_refusal(code) {
            self.record(node, finding);
        }
    }

    /// Records the applied index in a member's hello.
    pub(crate) fn record_applied(&self, node: NodeId, applied: u64) {
        self.table.send_if_modified(|table| {
            table.greeted = Some(self.now());
            table.applied.insert(node, applied) != Some(applied)
        });
    }

    /// Returns whether no member has connected for this long.
    pub(crate) fn is_settled_for(&self, time: Duration) -> bool {
        self.table.borrow().greeted.is_some_and(|at| self.since(at) > time)
    }

    /// Records a follower's conflicts. A leader never meets a copy of itself, but its followers do.
    pub(crate) fn record_relayed(&self, follower: NodeId, conflicts: Option<Vec<Conflict>>) {
        self.table.send_if_modified(|table| {
            table.relayed.remove(&follower);
            table.relayed.extend(conflicts.map(|all| (follower, (self.now(), all))));
            false
        });
    }

    /// Returns the conflicts that followers have reported recently.
    pub(crate) fn relayed(&self) -> Vec<Conflict> {
        let table = self.table.borrow();
        let recent = table.relayed.values().filter(|(at, _)| self.since(*at) < QUIET_TIME);
        recent.flat_map(|(_, all)| all).copied().collect()
    }

    /// Ends a finding.
    pub(crate) fn clear(&self, node: NodeId, finding: Finding) {
        self.table.send_if_modified(|table| table.found.remove(&(node, finding)).is_some());
    }

    /// Forgets the nodes that are not members, except for the findings that `keep` accepts. `keep`
    /// gets the node, and whether the finding has not been renewed for [`QUIET_TIME`].
    pub(crate) fn retain(&self, members: &[NodeId], keep: impl Fn(NodeId, bool) -> bool) {
        self.table.send_if_modified(|table| {
            let before = table.found.len() + table.applied.len();
            table.found.retain(|(node, _), seen| {
                members.contains(node) || keep(*node, self.since(seen.last) > QUIET_TIME)
            });
            table.applied.retain(|node, _| members.contains(node));
            before != table.found.len() + table.applied.len()
        });
    }

    /// Returns whether a finding exists, and has not been renewed for a while.
    pub(crate) fn is_quiet(&self, node: NodeId, finding: Finding) -> bool {
        self.table
            .borrow()
            .found
            .get(&(node, finding))
            .is_some_and(|it| self.since(it.last) > QUIET_TIME)
    }

    /// Returns whether there is no finding.
    pub(crate) fn is_empty(&self) -> bool {
        self.table.borrow().found.is_empty()
    }

    /// Returns the findings that must outlast a restart.
    pub(crate) fn lasting(&self) -> Vec<(NodeId, Finding)> {
        let table = self.table.borrow();
        table.found.keys().filter(|it| it.1 != Finding::OutdatedThere).copied().collect()
    }

    /// Returns whether this node must not write as leader.
    pub(crate) fn blocks_writes(&self) -> bool {
        self.table.borrow().found.keys().any(|(_, finding)| finding.blocks_writes())
    }

    /// Returns the members that have founded another cluster.
    pub(crate) fn moved_on(&self) -> Vec<NodeId> {
        let table = self.table.borrow();
        let has_moved = |finding| matches!(finding, Finding::Recovered | Finding::Separated);
        table.found.keys().filter(|it| has_moved(it.1)).map(|(node, _)| *node).collect()
    }

    /// Returns whether this node's folder may lack votes and entries that it has acknowledged.
    pub(crate) fn is_outdated(&self) -> bool {
        self.table.borrow().findings().any(|(_, finding, _)| finding == Finding::OutdatedHere)
    }

    /// Returns the members of the same history that have applied entries after an index.
    pub(crate) fn applied_beyond(&self, index: u64) -> Vec<NodeId> {
        let table = self.table.borrow();
        let ahead = table.applied.iter().filter(|(_, applied)| **applied > index);
        ahead.map(|(node, _)| *node).filter(|node| !table.is_forked(*node)).collect()
    }

    /// Makes writes wait until these members have been called.
    pub(crate) fn begin_check(&self, members: Vec<NodeId>) {
        self.table.send_modify(|table| table.unchecked.extend(members));
    }

    /// Returns the members that writes wait for.
    pub(crate) fn unchecked(&self) -> BTreeSet<NodeId> {
        self.table.borrow().unchecked.clone()
    }

    /// Records that a member has been called, whether it has answered or not.
    pub(crate) fn end_check(&self, node: NodeId) {
        self.table.send_if_modified(|table| table.unchecked.remove(&node));
    }

    /// Waits for the check that is under way, if any.
    pub(crate) async fn checked(&self) {
        if !self.table.borrow().unchecked.is_empty() {
            drop(self.changes().wait_for(|table| table.unchecked.is_empty()).await);
        }
    }

    /// Returns the conflicts to show to people.
    pub(crate) fn reported(&self, own: NodeId) -> Vec<Conflict> {
        let report = |(node, finding, seen): (NodeId, Finding, Seen)| match finding {
            Finding::Forked => {
                Some(Conflict { member: own.min(node), other: own.max(node), is_fork: true })
            }
            Finding::Recovered | Finding::Separated => None,
            Finding::OutdatedHere => Some(Conflict { member: own, other: node, is_fork: false }),
            Finding::OutdatedThere => (seen.last.saturating_sub(seen.first) >= REPORT_DELAY)
                .then_some(Conflict { member: node, other: own, is_fork: false }),
        };
        self.table.borrow().findings().filter_map(report).collect()
    }
}
