//! Trips: a machine that leaves takes the only vote along.
//!
//! The state only records the request. The planner moves the vote by an ordinary change of
//! Raft's membership, so there is never more than one log.
//!
//! A trip lasts for its duration, and then until the machines meet. One from before state version
//! 25 has no duration, needs a cluster of two, and ends after the first absence of either machine.

use alloc::format;
use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{Member, existing, members};
use crate::cluster::events;
use crate::conversation::conversations::node_state;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::kernel::tables;
use crate::protocol::command::Role;
use crate::protocol::command::presence::NodeState;
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::consent;

/// The stage of a machine's trip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Trip {
    /// The trip has no duration, and the machines are still together.
    #[n(0)]
    Planned,
    /// The trip ends when the machines meet, once its duration is over.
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

/// Begins a trip of the proposing machine. It replaces any other trip.
pub(super) fn begin(context: &mut Context<'_>, millis: u64) -> Result<Reply, CommandError> {
    if !(1..=limits::TRIP_MILLIS_MAX).contains(&millis) {
        return Err(Rejection::invalid("for", "must be a duration of at most 365 days").into());
    }
    let own = existing(context.state, context.node)?;
    check_may_vote(&own)?;
    if members(context.state)?.len() == 1 {
        let why = "this is the only machine of its cluster, so it already works alone";
        return Err(Rejection::conflict(why).into());
    }
    if let Some(other) = untrusting_voter(context.state, own.id)? {
        return Err(distrust(&other, &own.name).into());
    }

    if let Some(other) = traveller(context.state)?.filter(|other| other.id != own.id) {
        save(context, other, None)?;
    }
    save(context, own, Some(Trip::Begun))?;
    let trip_until = Some(context.now.at.saturating_add(millis));
    let own = Member { trip_until, ..existing(context.state, context.node)? };
    tables::MEMBERS.put(context.state, own.id, &own)?;
    Ok(Reply::Done)
}

/// Returns the name of a machine that may vote, and does not trust `node` with the only vote.
pub(super) fn untrusting_voter(state: &dyn Read, node: NodeId) -> Result<Option<String>, Fault> {
    for other in members(state)? {
        let may_vote = other.id != node && other.role != Role::Learner;
        if may_vote && !consent::trusts(state, other.id, node)? {
            return Ok(Some(other.name));
        }
    }
    Ok(None)
}

fn check_may_vote(own: &Member) -> Result<(), Rejection> {
    if own.role == Role::Learner {
        let why = "this machine was invited with --learner, so it cannot take the vote along";
        return Err(Rejection::conflict(why));
    }
    Ok(())
}

fn distrust(other: &str, own: &str) -> Rejection {
    Rejection::forbidden(format!(
        "{other} could not write while this machine is away, and does not trust it: run `nexus \
         consent always {own}` on {other}"
    ))
}

/// Ends the trip of the proposing machine, or begins one without a duration.
pub(super) fn set_away(context: &mut Context<'_>, is_away: bool) -> Result<Reply, CommandError> {
    let own = existing(context.state, context.node)?;
    if !is_away {
        return Ok(save(context, own, None).map(|()| Reply::Done)?);
    }
    check_may_vote(&own)?;
    let mut others = members(context.state)?;
    others.retain(|member| member.id != own.id && member.role != Role::Learner);
    let Ok([other]) = <[Member; 1]>::try_from(others) else {
        let why = "the vote can be taken along only in a cluster of two machines";
        return Err(Rejection::conflict(why).into());
    };
    if !consent::trusts(context.state, other.id, own.id)? {
        return Err(distrust(&other.name, &own.name).into());
    }
    let is_apart = node_state(context.state, other.id)? != NodeState::Up;
    save(context, other, None)?;
    save(context, own, Some(if is_apart { Trip::Begun } else { Trip::Planned }))?;
    Ok(Reply::Done)
}

/// Follows a member that has gone offline or to sleep. The leader records that, so an absent
/// traveller has left without the vote.
pub(crate) fn on_absence(context: &mut Context<'_>, absent: NodeId) -> Result<(), Fault> {
    let Some(traveller) = traveller_without_duration(context.state)? else { return Ok(()) };
    if traveller.id == absent {
        return save(context, traveller, None);
    }
    let may_vote = super::member(context.state, absent)?.is_some_and(|it| it.role != Role::Learner);
    if may_vote { save(context, traveller, Some(Trip::Begun)) } else { Ok(()) }
}

/// Ends a trip without a duration, because the cluster has several voters.
pub(super) fn end_all(context: &mut Context<'_>) -> Result<(), Fault> {
    traveller_without_duration(context.state)?.map_or(Ok(()), |member| save(context, member, None))
}

fn traveller_without_duration(state: &dyn Read) -> Result<Option<Member>, Fault> {
    Ok(traveller(state)?.filter(|member| member.trip_until.is_none()))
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
    tables::MEMBERS.put(context.state, member.id, &Member { trip, trip_until: None, ..member })
}
