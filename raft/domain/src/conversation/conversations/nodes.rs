//! Node liveness and accumulated downtime. Time in which a machine slept does not count towards the
//! unread limit of its mail, and a wait for all members skips one that is gone (decision 103).
//!
//! The leader records its observations. The tick of a record survives leader changes and restarts,
//! and is later than the node's last sign of life, so no node counts as gone too early. If leaders
//! change too often to record anything, the other members just wait longer.
//!
//! A node without a record is up. A conversation's downtime is the sum over its home nodes, so it
//! stays correct when the conversation moves.
//!
//! While a node is down, its conversations look offline to everybody, although their rows and names
//! stay unchanged. So callers that wait for the end of a turn on that node are notified.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster::{self, events};
use crate::conversation::conversations::turns;
use crate::conversation::mail;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tables;
use crate::protocol::command::presence::{NodeChange, NodeState};
use crate::protocol::compat::Rule;
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::tasks;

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
    /// Set if its own limit of automatic turns replaces loop protection. State version 26.
    #[n(4)]
    pub(crate) has_turn_limit: Option<bool>,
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

/// The progress of a scan of a node's conversations, stored in its timer's name. Ids up to `after`
/// are done.
pub(crate) struct Walk {
    pub(crate) node: NodeId,
    pub(crate) after: String,
}

impl Walk {
    /// Begins a walk.
    pub(crate) fn of(node: NodeId) -> Self {
        Self { node, after: String::new() }
    }

    /// Parses a timer's name: the node, optionally followed by `/` and a conversation's id.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (node, after) = name.split_once('/').unwrap_or((name, ""));
        Some(Self { node: node.parse().ok()?, after: after.into() })
    }

    /// Returns the name of the timer that continues it.
    pub(crate) fn name(&self) -> String {
        if self.after.is_empty() {
            self.node.to_string()
        } else {
            format!("{}/{}", self.node, self.after)
        }
    }
}

pub(crate) fn row(state: &dyn Read, node: NodeId) -> Result<NodeRow, Fault> {
    Ok(tables::NODES.get(state, node)?.unwrap_or_default())
}

/// Writes a node's row, or deletes it if it only has default values.
pub(crate) fn put(state: &mut dyn Store, node: NodeId, row: &NodeRow) -> Result<(), Fault> {
    let nothing = row.state == NodeState::Up
        && row.away == 0
        && row.due.is_none()
        && row.has_turn_limit.is_none();
    if nothing { tables::NODES.delete(state, node) } else { tables::NODES.put(state, node, row) }
}

/// Returns whether a node has reported its own limit of automatic turns.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_turn_limit(state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
    Ok(row(state, node)?.has_turn_limit.is_some())
}

/// Records whether the proposing node has its own limit of automatic turns.
pub(super) fn set_turn_limit(
    context: &mut Context<'_>,
    is_set: bool,
) -> Result<Reply, CommandError> {
    let before = row(context.state, context.node)?;
    put(
        context.state,
        context.node,
        &NodeRow { has_turn_limit: is_set.then_some(true), ..before },
    )?;
    Ok(Reply::Done)
}

pub(super) fn record_changes(
    context: &mut Context<'_>,
    changes: &[NodeChange],
) -> Result<Reply, CommandError> {
    if changes.len() > limits::MEMBERS_MAX {
        return Err(Rejection::invalid("changes", "must be at most 128").into());
    }
    for change in changes {
        // A node that was removed meanwhile does not block the others.
        if !tables::MEMBERS.has(context.state, change.node)? {
            continue;
        }
        set(context, *change)?;
    }
    Ok(Reply::Done)
}

/// Records that a node is up because it has just started.
pub(crate) fn mark_up(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    set(context, NodeChange { node, state: NodeState::Up })
}

/// Records a node's state, and sets the timers that follow from it.
pub(crate) fn set(context: &mut Context<'_>, change: NodeChange) -> Result<(), Fault> {
    let NodeChange { node, state: now } = change;
    let before = row(context.state, node)?;
    if before.state == now {
        return Ok(());
    }
    let mut after = NodeRow { state: now, ..before };
    // Going from asleep to down, or back, continues the same absence.
    if before.state == NodeState::Up || now == NodeState::Up {
        after.since = context.now.tick;
        after.away = before.away(context.now.tick);
    }
    put(context.state, node, &after)?;
    if context.has(Rule::ActivityIsLogged) {
        let action = match now {
            NodeState::Up => "node.online",
            NodeState::Down => "node.offline",
            NodeState::Asleep => "node.sleep",
        };
        let name = cluster::display_name(context.state, node)?;
        events::record(context, action, Some(name), None)?;
    }
    match now {
        NodeState::Up => {
            mail::arm_unread_timer(context, node)?;
            tasks::schedule_assignment(context)?;
        }
        NodeState::Down => turns::begin_node_down(context, node)?,
        NodeState::Asleep => {}
    }
    if now != NodeState::Up {
        cluster::on_absence(context, node)?;
    }
    context.events.push(Event::Members { node });
    tasks::schedule_failover(context)
}

/// Deletes a removed node's record. It will not return, so it counts as having always been up.
pub(crate) fn forget_node(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    let before = row(context.state, node)?;
    put(context.state, node, &NodeRow { due: before.due, ..NodeRow::default() })?;
    mail::arm_unread_timer(context, node)
}
