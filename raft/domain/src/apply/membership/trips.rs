//! The commands that begin and end a trip. They need the trust of the machines that stay behind.
//! `cluster/trips.rs` describes trips.

use alloc::format;
use alloc::string::String;

use nexus_ids::NodeId;

use crate::cluster::trips::{save, traveller};
use crate::cluster::{Member, existing, members};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Role;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::consent;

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
    let until = context.now.at.saturating_add(millis);
    save(context, own, Some(until))?;
    Ok(Reply::Done)
}

/// Returns the name of a machine that may vote, and does not trust `node` with the only vote.
pub(super) fn untrusting_voter(state: &dyn Read, node: NodeId) -> Result<Option<String>, Fault> {
    for other in members(state)? {
        let may_vote = other.id != node && other.role != Role::Learner;
        if may_vote && !consent::may_administer(state, other.id, node)? {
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
         access trust {own}` on {other}"
    ))
}

/// Ends the trip of the proposing machine, if it has one.
pub(super) fn end(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    let own = existing(context.state, context.node)?;
    save(context, own, None)?;
    Ok(Reply::Done)
}
