//! Records the changes of a node's liveness (`cluster/liveness.rs`), and their effects on its
//! conversations.
//!
//! While a node is down, its conversations look offline to everybody, although their rows and names
//! stay unchanged. So callers that wait for the end of a turn on that node are notified.

use alloc::format;
use alloc::string::{String, ToString};

use nexus_ids::NodeId;

use crate::cluster::liveness::{NodeRow, put, row};
use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, events};
use crate::conversation::conversations::turns;
use crate::conversation::mail;
use crate::kernel::context::{CommandError, Context, Trigger};
use crate::kernel::store::Fault;
use crate::protocol::command::presence::{NodeChange, NodeState};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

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

/// Records whether the proposing node has its own limit of automatic turns.
pub(super) fn set_turn_limit(
    context: &mut Context<'_>,
    is_set: bool,
) -> Result<Reply, CommandError> {
    let before = row(context.state, context.node)?;
    put(context.state, context.node, &NodeRow { has_turn_limit: is_set, ..before })?;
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
        if !MEMBERS.has(context.state, change.node)? {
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
        after.left_at = (now != NodeState::Up).then_some(context.now.at);
        after.away = before.away(context.now.tick);
    }
    put(context.state, node, &after)?;

    let action = match now {
        NodeState::Up => "node.online",
        NodeState::Down => "node.offline",
        NodeState::Asleep => "node.sleep",
    };
    let name = cluster::display_name(context.state, node)?;
    events::record(context, action, Some(name), None)?;

    match now {
        NodeState::Up => {
            mail::arm_unread_timer(context, node)?;
            context.trigger(Trigger::NodeOnline)?;
        }
        NodeState::Down => turns::begin_node_down(context, node)?,
        NodeState::Asleep => {}
    }

    context.events.push(Event::Members { node });
    context.trigger(Trigger::NodeStateChanged)
}

/// Deletes a removed node's record. It will not return, so it counts as having always been up.
pub(crate) fn forget_node(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    let before = row(context.state, node)?;
    put(context.state, node, &NodeRow { due: before.due, ..NodeRow::default() })?;
    mail::arm_unread_timer(context, node)
}
