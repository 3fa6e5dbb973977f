//! Raft's internal state, for the invariants of the simulator.

use std::collections::BTreeSet;

use nexus_domain::NodeId;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;

use crate::cluster::Cluster;
use crate::conversion::converts_to;
use crate::messages::status::Conflict;
use crate::types::{LeaderId, LogId};
use crate::wire::{WireEntry, encode};

/// A term and a candidate. A term can have several leaders, in the order of their node ids.
pub type Ballot = (u64, NodeId);

/// The identity of a log entry; ids are ordered as Raft compares them.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    /// The leader that wrote the entry.
    pub leader: Ballot,
    /// The entry's position in the log.
    pub index: u64,
}

/// A node's Raft state at one moment.
#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
pub struct RaftProbe {
    /// The vote on disk.
    pub vote: Ballot,
    /// The ballot under which this node leads, if it does.
    pub leads: Option<Ballot>,
    /// The last entry of the log, whether it is on disk or not.
    pub last: Option<EntryId>,
    /// The highest entry that was on disk.
    pub on_disk: Option<EntryId>,
    /// The last entry that the node knows to be committed.
    pub committed: Option<EntryId>,
    /// The last applied entry.
    pub applied: Option<EntryId>,
    /// The last purged entry.
    pub purged: Option<EntryId>,
}

/// A node's step in the conversion of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConversionStep {
    /// It waits for a Convert entry.
    Waiting,
    /// It leads, and has not written one.
    Leading,
    /// It leads, and its Convert entry is not committed.
    Proposed,
    /// It has just applied its own Convert entry.
    Converted,
    /// It has stopped at another member's Convert entry.
    Behind,
    /// It fetches the converted state.
    Copying,
}

fn ballot(leader: LeaderId) -> Ballot {
    (leader.term, leader.node_id)
}

fn entry_id(id: LogId) -> EntryId {
    EntryId { leader: ballot(id.leader_id), index: id.index }
}

impl Cluster {
    /// Returns this node's Raft state.
    #[must_use]
    pub fn probe(&self) -> RaftProbe {
        let core = &self.core;
        let (leads, committed) = {
            let metrics = core.raft().metrics();
            let metrics = metrics.borrow_watched();
            let leads = metrics.state == ServerState::Leader && metrics.vote.committed;
            let leader = Some(metrics.vote.leader_id).filter(|id| leads && id.node_id == core.node);
            (leader.map(ballot), metrics.local_committed)
        };
        RaftProbe {
            vote: core.log.vote().map(|vote| ballot(vote.leader_id)).unwrap_or_default(),
            leads,
            last: core.log.last().map(entry_id),
            on_disk: core.log.flusher().highest_on_disk().map(entry_id),
            committed: committed.map(entry_id),
            applied: core.progress.applied.borrow().id.map(entry_id),
            purged: core.log.purged().map(entry_id),
        }
    }

    /// Returns this node's step in a conversion, if one is under way.
    #[must_use]
    pub fn conversion_step(&self) -> Option<ConversionStep> {
        let core = &self.core;
        let is_own_convert = |id: Option<LogId>| {
            let entry = id.and_then(|id| core.log.entry(id.index).ok()?);
            entry.is_some_and(|entry| {
                converts_to(&entry).is_some() && entry.log_id.leader_id.node_id == core.node
            })
        };

        let Some(waiting) = *core.progress.waiting.borrow() else {
            let applied = core.progress.applied.borrow().id;
            return is_own_convert(applied).then_some(ConversionStep::Converted);
        };
        Some(if core.progress.is_copying() {
            ConversionStep::Copying
        } else if core.leads() && is_own_convert(core.log.last()) {
            ConversionStep::Proposed
        } else if core.leads() {
            ConversionStep::Leading
        } else if waiting.convert.is_some() {
            ConversionStep::Behind
        } else {
            ConversionStep::Waiting
        })
    }

    /// Returns Raft's voters as this node knows them; two sets while a change is under way.
    #[must_use]
    pub fn voter_sets(&self) -> Vec<BTreeSet<NodeId>> {
        let metrics = self.core.raft().metrics();
        metrics.borrow_watched().membership_config.membership().get_joint_config().clone()
    }

    /// Returns the members that writes wait for, if this node leads as the only voter.
    #[must_use]
    pub fn second_copies(&self) -> Vec<NodeId> {
        self.core.copies.keeping_up()
    }

    /// Returns the conflicts that this node has recorded.
    #[must_use]
    pub fn conflicts(&self) -> Vec<Conflict> {
        self.core.conflicts().reported(self.core.node)
    }

    /// Returns the id and the checksum of a log entry; `None` if it cannot be read.
    #[must_use]
    pub fn log_entry(&self, index: u64) -> Option<(EntryId, u32)> {
        let entry = self.core.log.entry(index).ok()??;
        Some((entry_id(entry.log_id), crc32c::crc32c(&encode(&WireEntry::from(&entry)))))
    }

    /// Stops or resumes applying entries, which this node still stores.
    pub fn stall(&self, is_stalled: bool) {
        self.core.progress.stalled.send_replace(is_stalled);
    }

    /// Purges the log up to the newest snapshot, as upkeep does with a log over its size limit.
    pub async fn purge_log(&self) {
        let upto = self.storage().snapshot;
        if let Err(error) = self.core.raft().trigger().purge_log(upto).await {
            tracing::debug!("log: purge failed: {error}");
        }
    }
}
