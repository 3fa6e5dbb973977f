//! The commands that begin and end a trip. They need the trust of the machines that stay behind.
//! `cluster/trips.rs` describes trips.

use alloc::format;
use alloc::string::String;

use nexus_ids::NodeId;

use crate::cluster::liveness::node_state;
use crate::cluster::tables::MEMBERS;
use crate::cluster::trips::{Trip, save, traveller};
use crate::cluster::{Member, existing, members};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Role;
use crate::protocol::command::presence::NodeState;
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
    save(context, own, Some(Trip::Begun))?;
    let trip_until = Some(context.now.at.saturating_add(millis));
    let own = Member { trip_until, ..existing(context.state, context.node)? };
    MEMBERS.put(context.state, own.id, &own)?;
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
         access trust {own}` on {other}"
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
