//! Trips: a machine that leaves takes the only vote along.
//!
//! The state only records the request. The planner moves the vote by an ordinary change of
//! Raft's membership, so there is never more than one log.
//!
//! A trip lasts for its duration, and then until the machines meet. One without a duration
//! needs a cluster of two, and ends after the first absence of either machine.

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{Member, members};
use crate::cluster::{events, tables};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Role;
use crate::protocol::event::Event;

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

pub(crate) fn save(
    context: &mut Context<'_>,
    member: Member,
    trip: Option<Trip>,
) -> Result<(), Fault> {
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
