//! Temporary members: workers that joined with a reusable invite.
//!
//! They are learners, so they never vote and never get the authority's key. They cannot invite, so
//! revoking their invite stops all joins that it allowed. The leader removes one that has been away
//! for longer than its invite says, which moves its tasks like any other removal.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{Member, member, members};
use crate::cluster::liveness;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Reuse;
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;

/// The terms of a temporary membership. They outlast the invite.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Temporary {
    /// The id of the invite with which the member joined.
    #[n(0)]
    pub invite: String,
    /// The ticks of absence after which the member is removed.
    #[n(1)]
    pub absence_ticks_max: u64,
}

/// Returns the temporary members that have been away for too long at this tick.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn expired_members(state: &dyn Read, tick: u64) -> Result<Vec<NodeId>, Fault> {
    let mut expired = Vec::new();
    for member in members(state)? {
        if is_expired(state, &member, tick)? {
            expired.push(member.id);
        }
    }
    Ok(expired)
}

pub(crate) fn is_expired(state: &dyn Read, member: &Member, tick: u64) -> Result<bool, Fault> {
    let Some(temporary) = &member.temporary else { return Ok(false) };
    let row = liveness::row(state, member.id)?;
    let away_since = match row.state {
        NodeState::Asleep | NodeState::Down => row.since,
        // The leader records no state for a member that has never started.
        NodeState::Up if member.boot == 0 => member.joined_tick,
        NodeState::Up => return Ok(false),
    };
    Ok(tick.saturating_sub(away_since) >= temporary.absence_ticks_max)
}

/// Validates the limits of a new reusable invite.
pub(super) fn check_limits(reuse: Reuse) -> Result<(), Rejection> {
    if !(1..=limits::INVITE_TICKS_MAX).contains(&reuse.absence_ticks_max) {
        let rule = "must be from one millisecond to 30 days";
        return Err(Rejection::invalid("removeAfter", rule));
    }
    if reuse.uses_max == Some(0) {
        return Err(Rejection::invalid("uses", "must be at least 1"));
    }
    Ok(())
}

/// Refuses an invite that a temporary member proposes.
pub(super) fn check_may_invite(context: &Context<'_>) -> Result<(), CommandError> {
    if member(context.state, context.node)?.is_some_and(|member| member.temporary.is_some()) {
        let what = "this machine joined with a reusable invite, so it cannot invite others; run \
                    `nexus invite` on a permanent machine";
        return Err(Rejection::forbidden(what).into());
    }
    Ok(())
}

/// Refuses a temporary member as a signer. The others give the key to every recorded signer, also
/// to one that has only claimed to have it.
pub(super) fn check_may_sign(member: &Member) -> Result<(), Rejection> {
    if member.temporary.is_none() {
        return Ok(());
    }
    let node = member.id;
    Err(Rejection::forbidden(format!("node {node}: is temporary, so it cannot be a signer")))
}
