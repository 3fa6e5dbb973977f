//! The choice of the machine that has the only vote whenever it is online.
//!
//! The state only records the choice. The planner moves the vote, and picks a machine itself if
//! nobody has chosen.

use alloc::format;

use nexus_ids::NodeId;

use crate::cluster::tables::MEMBERS;
use crate::cluster::{Member, existing, members};
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::Role;
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::audit;

/// Chooses the machine. One that chooses itself needs the trust of the others.
pub(super) fn choose(context: &mut Context<'_>, node: NodeId) -> Result<Reply, CommandError> {
    let chosen = existing(context.state, node)?;
    if chosen.role == Role::Learner {
        let why = format!("{} was invited with --learner, so it never has the vote", chosen.name);
        return Err(Rejection::conflict(why).into());
    }
    if node == context.node
        && let Some(other) = super::trips::untrusting_voter(context.state, node)?
    {
        return Err(Rejection::forbidden(format!(
            "{other} would depend on this machine, and does not trust it: run `nexus machine \
             always-on {}` on {other}",
            chosen.name
        ))
        .into());
    }

    for member in members(context.state)? {
        let is_always_on = member.id == node;
        if member.is_always_on != is_always_on {
            context.events.push(Event::Members { node: member.id });
            MEMBERS.put(context.state, member.id, &Member { is_always_on, ..member })?;
        }
    }
    audit::record(context, "always-on", &chosen.name, "")?;
    Ok(Reply::Done)
}
