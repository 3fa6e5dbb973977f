//! The tables of agents.

use alloc::collections::BTreeMap;
use alloc::string::String;

use nexus_ids::NodeId;

use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::agents::{Grantee, Level, Terms};
use crate::work::agents::{Approval, SessionOwner, TemporaryGrant};

/// The access levels granted for a machine's agents, by its node. A machine without such grants has
/// no row.
pub(crate) const ACCESS_LEVELS: Table<NodeId, BTreeMap<Grantee, Level>> =
    Table::new(TableId::AccessLevels);
/// Approvals: the node of the agent's machine, the approval's id.
pub(crate) const APPROVALS: Table<(NodeId, String), Approval> = Table::new(TableId::Approvals);
/// The owners of moved sessions: the agent, the session.
pub(crate) const SESSION_OWNERS: Table<(String, String), SessionOwner> =
    Table::new(TableId::SessionOwners);
/// The same as [`ACCESS_LEVELS`] for fine-grained permissions. No grantee is in both.
pub(crate) const FINE_GRAINED_GRANTS: Table<NodeId, BTreeMap<Grantee, Terms>> =
    Table::new(TableId::FineGrainedGrants);
/// Temporary grants by the granting machine; each hides the permanent grant of its grantee.
pub(crate) const TEMPORARY_GRANTS: Table<NodeId, BTreeMap<Grantee, TemporaryGrant>> =
    Table::new(TableId::TemporaryGrants);
