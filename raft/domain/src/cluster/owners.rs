//! The records of who owns, owned and is to own each machine.
//!
//! A name stays taken after its machines are gone, so that nobody else can act under it. The rules
//! for changing an owner are in `apply/membership/owners.rs`.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster::tables::{FORMER_OWNERS, MEMBERS, OWNER_NAMES, OWNER_REQUESTS, TAKEOVERS};
use crate::cluster::{Member, keys, member, members};
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::event::Event;

/// The last owner of a removed machine, to whom its agents still belong.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FormerOwner {
    /// The person's id.
    #[n(0)]
    person: String,
    /// True if the machine was temporary.
    #[n(1)]
    was_temporary: bool,
}

/// A machine's agreement to belong to a person whose name is taken.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OwnerRequest {
    /// The person's id.
    #[n(0)]
    pub person: String,
    /// The ids of the people who have confirmed it.
    #[n(1)]
    pub confirmed_by: Vec<String>,
}

/// Returns a machine's open request for another owner.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn request(state: &dyn Read, node: NodeId) -> Result<Option<OwnerRequest>, Fault> {
    OWNER_REQUESTS.get(state, node)
}

/// Returns the owner of a member, or the last one of a removed machine.
pub(crate) fn last_owner(state: &dyn Read, node: NodeId) -> Result<Option<String>, Fault> {
    match member(state, node)? {
        Some(member) => Ok(member.owner),
        None => Ok(FORMER_OWNERS.get(state, node)?.map(|former| former.person)),
    }
}

/// Returns whether a person owns a member.
pub(crate) fn has_machine(state: &dyn Read, person: &str) -> Result<bool, Fault> {
    Ok(members(state)?.iter().any(|member| member.owner.as_deref() == Some(person)))
}

/// Gives a member an owner. If it was the last machine of its former owner, that name and all that
/// belongs to it pass to the new one.
///
/// Every change of an owner goes through this function, except an admission with a shared owner.
/// Both emit [`Event::Members`], and so does a removal. To follow them, read
/// [`super::owner_of`] for each member after that event. A person who gets their name back has a
/// machine again, but nothing that their lost machines kept locally.
pub(crate) fn assign(context: &mut Context<'_>, member: Member, owner: &str) -> Result<(), Fault> {
    let former = member.owner.clone();
    if let Some(former) = former.as_deref().filter(|former| *former != owner) {
        keys::mark_for_replacement(context.state, former)?;
    }
    let member = Member { owner: Some(owner.into()), needs_new_owner: false, ..member };
    MEMBERS.put(context.state, member.id, &member)?;
    OWNER_REQUESTS.delete_if_present(context.state, member.id)?;
    reserve(context.state, owner)?;

    if let Some(former) = former
        && !has_machine(context.state, &former)?
    {
        pass_on(context.state, &former, owner)?;
    }
    context.events.push(Event::Members { node: member.id });
    Ok(())
}

/// Records that a person is their own owner.
pub(crate) fn reserve(state: &mut dyn Store, person: &str) -> Result<(), Fault> {
    OWNER_NAMES.put(state, person, &String::from(person))
}

/// Passes a person's names and removed machines on to another person.
fn pass_on(state: &mut dyn Store, from: &str, to: &str) -> Result<(), Fault> {
    // Otherwise, a rename would undo the limit of a takeover.
    if let Some(last) = TAKEOVERS.get(state, from)? {
        let last = last.max(TAKEOVERS.get(state, to)?.unwrap_or_default());
        TAKEOVERS.put(state, to, &last)?;
    }
    for name in names_of(state, from)? {
        OWNER_NAMES.put(state, &name, &String::from(to))?;
    }
    for (node, former) in removed_machines_of(state, from)? {
        FORMER_OWNERS.put(state, node, &FormerOwner { person: to.into(), ..former })?;
    }
    Ok(())
}

/// Remembers the owner of a member that is about to be removed.
pub(crate) fn remember(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    OWNER_REQUESTS.delete_if_present(state, node)?;
    let Some(Member { owner: Some(person), temporary, .. }) = member(state, node)? else {
        return Ok(());
    };
    FORMER_OWNERS.put(state, node, &FormerOwner { person, was_temporary: temporary.is_some() })
}

/// Forgets the owner of a temporary machine that was removed long ago. Every CI job may bring such
/// a machine, so their names must not stay taken forever.
pub(super) fn forget_temporary(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    let former = FORMER_OWNERS.get(state, node)?.filter(|former| former.was_temporary);
    let Some(FormerOwner { person, .. }) = former else { return Ok(()) };
    FORMER_OWNERS.delete(state, node)?;

    if !has_machine(state, &person)? && removed_machines_of(state, &person)?.is_empty() {
        for name in names_of(state, &person)? {
            OWNER_NAMES.delete(state, &name)?;
        }
    }
    Ok(())
}

/// Returns a person's present and former ids.
fn names_of(state: &dyn Read, person: &str) -> Result<Vec<String>, Fault> {
    let mut names = Vec::new();
    for row in OWNER_NAMES.rows(state, OWNER_NAMES.all(), Direction::Forward) {
        let (name, owner) = row?;
        if owner == person {
            names.push(name);
        }
    }
    Ok(names)
}

/// Returns the removed machine of a person that joined last.
pub(crate) fn removed_machine_of(state: &dyn Read, person: &str) -> Result<Option<NodeId>, Fault> {
    Ok(removed_machines_of(state, person)?.pop().map(|(node, _)| node))
}

fn removed_machines_of(
    state: &dyn Read,
    person: &str,
) -> Result<Vec<(NodeId, FormerOwner)>, Fault> {
    let rows = FORMER_OWNERS.rows(state, FORMER_OWNERS.all(), Direction::Forward);
    let mut all = rows.collect::<Result<Vec<_>, Fault>>()?;
    all.retain(|(_, former)| former.person == person);
    Ok(all)
}
