//! Trips: a machine that leaves takes the only vote along.
//!
//! The state only records the request. The planner moves the vote by an ordinary change of
//! Raft's membership, so there is never more than one log.
//!
//! A trip lasts for its duration, and then until the machines meet.

use super::{Member, members};
use crate::cluster::{events, tables};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::event::Event;

/// Returns the member that keeps the vote for a trip.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn traveller(state: &dyn Read) -> Result<Option<Member>, Fault> {
    Ok(members(state)?.into_iter().find(|member| member.trip_until.is_some()))
}

/// Begins, changes or ends a member's trip.
pub(crate) fn save(
    context: &mut Context<'_>,
    member: Member,
    trip_until: Option<u64>,
) -> Result<(), Fault> {
    if member.trip_until.is_some() != trip_until.is_some() {
        let action = if trip_until.is_some() { "node.away" } else { "node.back" };
        events::record(context, action, Some(member.name.clone()), None)?;
        context.events.push(Event::Members { node: member.id });
    }
    tables::MEMBERS.put(context.state, member.id, &Member { trip_until, ..member })
}
