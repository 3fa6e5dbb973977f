//! openraft's type configuration, and the names that the rest of the crate uses for its types.
//!
//! Only this crate names openraft. Within it, these names are used, so that changing to another
//! version affects few places.

use std::fmt;

use bytes::Bytes;
use nexus_domain::{NodeId, Rejection, Reply};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::type_config::alias;

openraft::declare_raft_types!(
    /// nexus's choice of types. The leader id mode can never change, because it is on disk:
    /// `leader_id_adv`, the default, whose log ids contain term and node id.
    pub TypeConfig:
        D = LogData,
        R = Outcome,
        NodeId = NodeId,
        Node = openraft::EmptyNode,
);

/// An encoded domain entry, as it is in the log.
#[derive(Clone, PartialEq, Eq)]
pub struct LogData(pub Bytes);

impl fmt::Debug for LogData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Shows only the size: openraft prints this at debug level, and message texts never appear in
/// logs.
impl fmt::Display for LogData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry of {} bytes", self.0.len())
    }
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A blank entry or a change of membership.
    Nothing,
    /// The entry is committed, but this node waits for its cluster's conversion.
    Deferred,
    /// A command was applied or refused.
    Done(Result<Reply, Rejection>),
}

pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
pub(crate) type LeaderId = alias::LeaderIdOf<TypeConfig>;
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type LogEntry = alias::EntryOf<TypeConfig>;
pub(crate) type Payload = alias::PayloadOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<NodeId, openraft::EmptyNode>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
/// openraft's failure to write an entry, or to change the membership.
pub(crate) type WriteError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

/// Creates a log id from its three numbers.
pub(crate) fn log_id(term: u64, node: NodeId, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: node }, index }
}
