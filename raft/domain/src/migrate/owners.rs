//! The owners of machines, whom any machine could name up to version 28.
//!
//! Only their names need a record. Every other caller gets its owner from its machine.

use nexus_ids::NodeId;

use super::Pass;
use crate::apply::membership;
use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, Member, owners};
use crate::conversation::people;
use crate::kernel::codec::decode_value;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Store};
use crate::protocol::command::ClusterCommand;
use crate::work::{consent, senders};

pub(super) fn pass() -> Pass {
    Pass { range: MEMBERS.all(), migrate: reserve_name }
}

fn reserve_name(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let member: Member = decode_value(key, value)?;
    member.owner.map_or(Ok(()), |owner| owners::reserve(store, &owner))
}

/// Makes an old entry's change of an owner, where today's rules would decide otherwise. The entry
/// itself then changes nothing, and only gets its answer.
pub(super) fn replay(
    context: &mut Context<'_>,
    command: &ClusterCommand,
) -> Result<(), CommandError> {
    if let ClusterCommand::ClaimOwner { person } = command {
        claim(context, person)
    } else if let ClusterCommand::SetOwner { node, person } = command {
        set(context, *node, person)
    } else {
        Ok(())
    }
}

/// Gives a machine a name that no other machine has as its owner, or is about to claim.
fn claim(context: &mut Context<'_>, person: &str) -> Result<(), CommandError> {
    let member = cluster::existing(context.state, context.node)?;
    let first_machine = people::own_machine(context.state, person)?;
    let is_taken = cluster::members(context.state)?.iter().any(|other| match &other.owner {
        Some(owner) => owner == person,
        None => other.id != member.id && first_machine == Some(other.id),
    });
    if member.owner.is_none() && !is_taken && people::is_person(person) {
        owners::assign(context, member, person)?;
    }
    Ok(())
}

/// Changes an owner, which needed only the machine's trust.
fn set(context: &mut Context<'_>, node: NodeId, person: &str) -> Result<(), CommandError> {
    cluster::existing(context.state, context.node)?;
    let member = cluster::existing(context.state, node)?;
    let is_allowed = node == context.node
        || (!senders::is_restricted(context.state, context.node)?
            && consent::may_administer(context.state, node, context.node)?);
    if is_allowed && member.owner.as_deref() != Some(person) {
        membership::change_owner(context, member, person)?;
    }
    Ok(())
}
