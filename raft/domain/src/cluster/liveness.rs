//! Node liveness and accumulated downtime. Time in which a machine slept does not count towards the
//! unread limit of its mail, and a wait for all members skips one that is gone (decision 103).
//!
//! The leader records its observations. The tick of a record survives leader changes and restarts,
//! and is later than the node's last sign of life, so no node counts as gone too early. If leaders
//! change too often to record anything, the other members just wait longer.
//!
//! A node without a record is up. A conversation's downtime is the sum over its home nodes, so it
//! stays correct when the conversation moves.

use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster::tables;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;

/// The stored liveness of a node. A node without a row has always been up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NodeRow {
    /// The current state.
    #[n(0)]
    pub(crate) state: NodeState,
    /// The tick since which the node is up or away. Asleep and down count as one absence.
    #[n(1)]
    pub(crate) since: u64,
    /// The total downtime before that, in ticks.
    #[n(2)]
    pub(crate) away: u64,
    /// The tick of its timer for unread mail, if one is set.
    #[n(3)]
    pub(crate) due: Option<u64>,
    /// Set if its own limit of automatic turns replaces loop protection.
    #[cbor(n(4), with = "crate::protocol::omitted", has_nil)]
    pub(crate) has_turn_limit: bool,
    /// The displayed time at which the present absence was recorded. A tick cannot give it, because
    /// ticks stop while all machines are off.
    #[n(5)]
    pub(crate) left_at: Option<u64>,
}

impl NodeRow {
    /// Returns the node's total downtime, in ticks.
    pub(crate) fn away(&self, tick: u64) -> u64 {
        let now = match self.state {
            NodeState::Up => 0,
            NodeState::Asleep | NodeState::Down => tick.saturating_sub(self.since),
        };
        self.away.saturating_add(now)
    }

    /// Returns the node's total uptime, in ticks.
    pub(crate) fn awake(&self, tick: u64) -> u64 {
        tick.saturating_sub(self.away(tick))
    }
}

/// The leader's record of a node's liveness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeRecord {
    /// The node's id.
    pub node: NodeId,
    /// The current state.
    pub state: NodeState,
    /// The tick since which it is up, or away.
    pub since: u64,
}

impl NodeRecord {
    /// Returns whether the node has been away for so long that the other members stop waiting for
    /// it.
    #[must_use]
    pub fn is_gone(&self, now_tick: u64) -> bool {
        self.state != NodeState::Up && now_tick.saturating_sub(self.since) >= limits::GONE_TICKS
    }
}

/// Returns the recorded liveness of nodes, by id. A node that is not included has always been up.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn nodes(state: &dyn Read) -> Result<Vec<NodeRecord>, Fault> {
    let rows = tables::NODES.rows(state, tables::NODES.all(), Direction::Forward);
    let record =
        |(node, row): (NodeId, NodeRow)| NodeRecord { node, state: row.state, since: row.since };
    rows.map(|row| row.map(record)).collect()
}

/// Returns a node's state, as last recorded by the leader; `Up` if there is no record.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn node_state(state: &dyn Read, node: NodeId) -> Result<NodeState, Fault> {
    Ok(row(state, node)?.state)
}

/// Returns the time at which a node's present absence was recorded, in milliseconds since 1970.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn left_at(state: &dyn Read, node: NodeId) -> Result<Option<u64>, Fault> {
    Ok(row(state, node)?.left_at)
}

pub(crate) fn row(state: &dyn Read, node: NodeId) -> Result<NodeRow, Fault> {
    Ok(tables::NODES.get(state, node)?.unwrap_or_default())
}

/// Writes a node's row, or deletes it if it only has default values.
pub(crate) fn put(state: &mut dyn Store, node: NodeId, row: &NodeRow) -> Result<(), Fault> {
    let nothing =
        row.state == NodeState::Up && row.away == 0 && row.due.is_none() && !row.has_turn_limit;
    if nothing { tables::NODES.delete(state, node) } else { tables::NODES.put(state, node, row) }
}

/// Returns whether a node has reported its own limit of automatic turns.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_turn_limit(state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
    Ok(row(state, node)?.has_turn_limit)
}
