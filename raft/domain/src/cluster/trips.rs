//! Trips: in a cluster of two, a machine that leaves takes the only vote along. State version 23.
//!
//! The state only records the request. The planner moves the vote by an ordinary change of
//! Raft's membership, so there is never more than one log.

use alloc::format;

use minicbor::{Decode, Encode};

use super::{Member, existing, members};
use crate::command::Role;
use crate::command::presence::NodeState;
use crate::context::{CommandError, Context};
use crate::conversations::node_state;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::{NodeId, consent, events, tables};

/// The stage of a machine's trip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Trip {
    /// The machines are still together.
    #[n(0)]
    Planned,
    /// They have been apart, so the trip ends when they meet again.
    #[n(1)]
    Begun,
}

/// Returns the member that keeps the vote for a trip.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn traveller(state: &dyn Read) -> Result<Option<Member>, Fault> {
    Ok(members(state)?.into_iter().find(|member| member.trip.is_some()))
}

/// Begins or ends the trip of the proposing machine. It replaces a trip of the other one.
pub(super) fn set_away(context: &mut Context<'_>, is_away: bool) -> Result<Reply, CommandError> {
    let own = existing(context.state, context.node)?;
    if !is_away {
        return Ok(save(context, own, None).map(|()| Reply::Done)?);
    }
    if own.role == Role::Learner {
        let why = "this machine was invited with --learner, so it cannot take the vote along";
        return Err(Rejection::conflict(why).into());
    }
    let mut others = members(context.state)?;
    others.retain(|member| member.id != own.id && member.role != Role::Learner);
    let Ok([other]) = <[Member; 1]>::try_from(others) else {
        let why = "the vote can be taken along only in a cluster of two machines";
        return Err(Rejection::conflict(why).into());
    };
    if !consent::trusts(context.state, other.id, own.id)? {
        let (other, own) = (&other.name, &own.name);
        return Err(Rejection::forbidden(format!(
            "{other} could not write while this machine is away, and does not trust it: run \
             `nexus consent always {own}` on {other}"
        ))
        .into());
    }
    let is_apart = node_state(context.state, other.id)? != NodeState::Up;
    save(context, other, None)?;
    save(context, own, Some(if is_apart { Trip::Begun } else { Trip::Planned }))?;
    Ok(Reply::Done)
}

/// Follows a member that has gone offline or to sleep. The leader records that, so an absent
/// traveller has left without the vote.
pub(crate) fn on_absence(context: &mut Context<'_>, absent: NodeId) -> Result<(), Fault> {
    let Some(traveller) = traveller(context.state)? else { return Ok(()) };
    if traveller.id == absent {
        return save(context, traveller, None);
    }
    let may_vote = super::member(context.state, absent)?.is_some_and(|it| it.role != Role::Learner);
    if may_vote { save(context, traveller, Some(Trip::Begun)) } else { Ok(()) }
}

/// Ends any trip, because the cluster has several voters.
pub(super) fn end_all(context: &mut Context<'_>) -> Result<(), Fault> {
    traveller(context.state)?.map_or(Ok(()), |member| save(context, member, None))
}

fn save(context: &mut Context<'_>, member: Member, trip: Option<Trip>) -> Result<(), Fault> {
    if member.trip == trip {
        return Ok(());
    }
    if member.trip.is_some() != trip.is_some() {
        let action = if trip.is_some() { "node.away" } else { "node.back" };
        events::record(context, action, Some(member.name.clone()), None)?;
    }
    context.events.push(Event::Members { node: member.id });
    tables::MEMBERS.put(context.state, member.id, &Member { trip, ..member })
}
