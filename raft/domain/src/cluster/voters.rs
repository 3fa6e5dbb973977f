//! The set of voters, recorded for display: promotions and demotions become events.
//!
//! Raft's membership is authoritative. This row holds the leader's last record of it, so it may lag
//! behind.

use alloc::format;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{Member, display_name, existing};
use crate::cluster::{events, tables};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// The setting `availability`, which says when one of three voters may decide alone. It is not part
/// of the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Availability {
    /// Once the second of the others has announced a sleep or a shutdown.
    #[default]
    Late,
    /// Also as soon as one of the others sleeps.
    Prefer,
    /// Never.
    Keep,
}

/// The recorded set of voters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Voters {
    /// Their ids, in order.
    #[n(0)]
    pub(crate) voters: Vec<NodeId>,
}

/// Returns the voters as last recorded by the leader, ordered by id.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn voters(state: &dyn Read) -> Result<Vec<NodeId>, Fault> {
    Ok(tables::VOTERS.get(state, ())?.unwrap_or_default().voters)
}

pub(crate) fn record(context: &mut Context<'_>, wanted: &[NodeId]) -> Result<Reply, CommandError> {
    let ordered = wanted.iter().zip(wanted.iter().skip(1)).all(|(one, next)| one < next);
    if wanted.is_empty() || wanted.len() > limits::VOTERS_MAX || !ordered {
        let rule = "must be 1 to 16 node ids, each once and in order";
        return Err(Rejection::invalid("voters", rule).into());
    }
    for node in wanted {
        existing(context.state, *node)?;
    }

    let known = voters(context.state)?;
    if known == wanted {
        return Ok(Reply::Done);
    }

    let new = wanted.iter().filter(|node| !known.contains(node)).map(|node| (node, "node.promote"));
    let old = known.iter().filter(|node| !wanted.contains(node)).map(|node| (node, "node.demote"));
    for (node, action) in new.chain(old) {
        let name = display_name(context.state, *node)?;
        let detail = format!("node {node}, {} voters", wanted.len());
        events::record(context, action, Some(name), Some(detail))?;
        context.events.push(Event::Members { node: *node });
    }

    remember(context.state, &known)?;
    remember(context.state, wanted)?;
    tables::VOTERS.put(context.state, (), &Voters { voters: wanted.into() })?;
    Ok(Reply::Done)
}

/// Marks the members of a set of several voters. They get their votes back after an absence without
/// a new trial period, and even before they have returned.
pub(crate) fn remember(state: &mut dyn Store, voters: &[NodeId]) -> Result<(), Fault> {
    if voters.len() <= 1 {
        return Ok(());
    }
    for node in voters {
        if let Some(member) = super::member(state, *node)? {
            tables::MEMBERS.put(state, *node, &Member { has_voted: true, ..member })?;
        }
    }
    Ok(())
}

/// Removes a removed node from the voters.
pub(crate) fn forget(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    let mut row = Voters { voters: voters(state)? };
    if row.voters.contains(&node) {
        row.voters.retain(|voter| *voter != node);
        tables::VOTERS.put(state, (), &row)?;
    }
    Ok(())
}
