//! The owners of machines, whom any machine could name up to version 28.
//!
//! Only their names need a record. Every other caller gets its owner from its machine.
//!
//! Permanent machines that show one owner keep that owner. The state cannot tell a false claim from
//! a true one: an invite is deleted a day after its expiry, `--invite-file` leaves no grant, and a
//! claim was also the documented way to join one's own machines. A temporary machine never joined
//! with a shared owner, so it has to claim a name of its own, or ask for the other.

use nexus_ids::NodeId;

use super::Pass;
use crate::apply::membership;
use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, Member, owners};
use crate::conversation::people;
use crate::kernel::codec::decode_value;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::command::ClusterCommand;
use crate::work::{consent, senders};

pub(super) fn pass() -> Pass {
    Pass { range: MEMBERS.all(), migrate: reserve_name }
}

fn reserve_name(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let member: Member = decode_value(key, value)?;
    let Some(owner) = &member.owner else { return Ok(()) };
    if is_borrowed(store, &member, owner)? {
        let member = Member { owner: None, needs_new_owner: true, ..member };
        return MEMBERS.put(store, member.id, &member);
    }
    owners::reserve(store, owner)
}

/// Returns whether a machine is temporary, and a permanent or earlier one has this owner.
fn is_borrowed(state: &dyn Read, member: &Member, owner: &str) -> Result<bool, Fault> {
    let has_priority = |other: &Member| other.temporary.is_none() || other.id < member.id;
    let mut holders = cluster::members(state)?;
    holders.retain(|other| other.owner.as_deref() == Some(owner));
    Ok(member.temporary.is_some() && holders.iter().any(has_priority))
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
    if is_allowed
        && member.owner.as_deref() != Some(person)
        && !is_borrowed(context.state, &member, person)?
    {
        membership::change_owner(context, member, person)?;
    }
    Ok(())
}
