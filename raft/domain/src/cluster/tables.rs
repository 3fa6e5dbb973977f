//! The tables of the cluster.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::cluster::liveness::NodeRow;
use crate::cluster::owners::{FormerOwner, OwnerRequest};
use crate::cluster::{ClusterRow, Invite, Member, Signers, Voters};
use crate::kernel::tables::{Table, TableId};

/// The cluster, one row.
pub(crate) const CLUSTER: Table<(), ClusterRow> = Table::new(TableId::Cluster);
/// Members by node id.
pub(crate) const MEMBERS: Table<NodeId, Member> = Table::new(TableId::Members);
/// Invites by the public part of their code.
pub(crate) const INVITES: Table<String, Invite> = Table::new(TableId::Invites);
/// The last recorded voters, one row.
pub(crate) const VOTERS: Table<(), Voters> = Table::new(TableId::Voters);
/// The signers, one row.
pub(crate) const SIGNERS: Table<(), Signers> = Table::new(TableId::Signers);
/// The state of nodes, if anything was recorded.
pub(crate) const NODES: Table<NodeId, NodeRow> = Table::new(TableId::Nodes);
/// The names of the most recently removed machines, oldest first; one row.
pub(crate) const FORMER_NAMES: Table<(), Vec<(NodeId, String)>> = Table::new(TableId::FormerNames);
/// The id of everybody who owns or owned a machine, with their present id.
pub(crate) const OWNER_NAMES: Table<String, String> = Table::new(TableId::OwnerNames);
/// The last owners of removed machines.
pub(crate) const FORMER_OWNERS: Table<NodeId, FormerOwner> = Table::new(TableId::FormerOwners);
/// The open requests of members for another owner.
pub(crate) const OWNER_REQUESTS: Table<NodeId, OwnerRequest> = Table::new(TableId::OwnerRequests);
/// For each person who took a name that had no machine: the id of the last message before that.
pub(crate) const TAKEOVERS: Table<String, u64> = Table::new(TableId::Takeovers);
