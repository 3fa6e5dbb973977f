//! The cluster's status, as exchanged between members.

use minicbor::{Decode, Encode};
use nexus_domain::NodeId;

/// The cluster at a glance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Status {
    /// The cluster's id.
    #[n(0)]
    pub cluster: String,
    /// The node that answered.
    #[n(1)]
    pub node: NodeId,
    /// The leader, if one is known.
    #[n(2)]
    pub leader: Option<NodeId>,
    /// Raft's term.
    #[n(3)]
    pub term: u64,
    /// The last applied index of the node that computed this.
    #[n(4)]
    pub applied: u64,
    /// The number of voters that form a quorum.
    #[n(5)]
    pub quorum: u64,
    /// The number of live voters that can still fail without losing the quorum.
    #[n(6)]
    pub tolerance: u64,
    /// True if this is a local view that no leader has confirmed.
    #[n(7)]
    pub stale: bool,
    /// The time up to which a stale view is known to be complete, in milliseconds since 1970.
    #[n(8)]
    pub as_of: Option<u64>,
    /// The members, by id.
    #[n(9)]
    pub members: Vec<MemberStatus>,
    /// The members whose state differs, as found by the leader.
    #[n(10)]
    pub differs: Option<Difference>,
    /// True if new writes are only on the leader's disk although there are other members.
    #[n(11)]
    pub single_copy: Option<bool>,
    /// The members that have founded another cluster since, as the node that answered was told.
    #[cbor(n(12), default)]
    pub moved_on: Vec<NodeId>,
    /// The members that refuse each other's histories, as far as the leader and this node know.
    #[cbor(n(13), default)]
    pub conflicts: Vec<Conflict>,
    /// The members that answer the leader, but do not store its entries.
    #[cbor(n(14), default)]
    pub stuck: Vec<NodeId>,
    /// The member that has the only vote whenever it is online, if the cluster has one voter.
    #[n(15)]
    pub always_on: Option<NodeId>,
    /// The members whose binary has older rules than another member's, and so needs an upgrade.
    #[cbor(n(16), default)]
    pub outdated: Vec<NodeId>,
    /// True if the answering node applies no entries until the cluster is converted to its rules.
    /// Never sent by the leader.
    #[cbor(skip)]
    pub is_waiting: bool,
    /// The reason why another member rejects the answering node, and the fix. Never sent by the
    /// leader.
    #[cbor(skip)]
    pub refused: Option<String>,
    /// True if that member rejects the answering node because it is not a member: it was removed,
    /// or its admission has not arrived there yet. Never sent by the leader.
    #[cbor(skip)]
    pub is_removed: bool,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MemberStatus {
    /// Its node id.
    #[n(0)]
    pub id: NodeId,
    /// Its name.
    #[n(1)]
    pub name: String,
    /// Its role in Raft.
    #[n(2)]
    pub role: MemberRole,
    /// The member's liveness.
    #[n(3)]
    pub state: MemberState,
    /// The addresses at which it can be reached.
    #[n(4)]
    pub addresses: Vec<String>,
    /// The version of its binary.
    #[n(5)]
    pub version: String,
    /// Its lag, in entries.
    #[n(6)]
    pub lag: u64,
    /// The time at which the member entered this state, in milliseconds since 1970; 0 if unknown.
    #[n(7)]
    pub since: u64,
    /// The lead of its wall clock over the leader's, in milliseconds, if a leader knows it.
    #[n(8)]
    pub clock_ahead_millis: Option<i64>,
    /// The leader's prediction for a member that is online.
    #[n(9)]
    pub writes_without: Option<WritesWithout>,
    /// Its link with the leader, while the log has it as online.
    #[n(10)]
    pub link: Option<LinkStatus>,
}

/// The link between the leader and another member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LinkStatus {
    /// The time that a heartbeat and its answer take.
    #[n(0)]
    pub round_trip_micros: Option<u64>,
    /// True if the member has missed its latest heartbeats.
    #[n(1)]
    pub is_silent: bool,
    /// The time after which a silent member is recorded as down.
    #[n(2)]
    pub down_in_millis: Option<u64>,
}

/// The ability of the other members to write after one has gone offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WritesWithout {
    /// True if they can after an announced sleep or shutdown.
    #[n(0)]
    pub if_asleep: bool,
    /// True if they can after a crash, or the loss of its power or its network.
    #[n(1)]
    pub if_vanished: bool,
}

/// A member's role in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum MemberRole {
    /// A member that votes.
    #[n(0)]
    Voter,
    /// A member that only replicates.
    #[n(1)]
    Learner,
}

/// The liveness of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum MemberState {
    /// The member is acknowledging.
    #[n(0)]
    Up,
    /// The member has announced a sleep.
    #[n(1)]
    Asleep,
    /// The member is not acknowledging.
    #[n(2)]
    Down,
    /// The member was admitted and has not caught up yet.
    #[n(3)]
    Joining,
}

/// A difference between states that must be equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Difference {
    /// The index at which digests were compared.
    #[n(0)]
    pub index: u64,
    /// True if most of the compared members have the same state.
    #[n(1)]
    pub majority: bool,
    /// The members whose state differs from that of the majority; without a majority, all that were
    /// compared.
    #[n(2)]
    pub members: Vec<NodeId>,
}

/// Two members that refuse each other, because a data folder was copied or restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Conflict {
    /// The member whose folder is outdated, or one side of a fork.
    #[n(0)]
    pub member: NodeId,
    /// The member that knows better, or the other side.
    #[n(1)]
    pub other: NodeId,
    /// True if each is known to have entries that the other lacks.
    #[n(2)]
    pub is_fork: bool,
}
