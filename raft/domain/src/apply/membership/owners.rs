//! The choice of a machine's owner, who is the only person that it can act for.
//!
//! A machine takes a free name at once. For a taken name, it has to ask, and a machine of that
//! name's owner confirms. If they have none left, all other people confirm. A majority would not
//! do, because anybody can invite more machines.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId};

use crate::cluster::owners::{self, OwnerRequest};
use crate::cluster::tables::{OWNER_NAMES, OWNER_REQUESTS, TAKEOVERS};
use crate::cluster::{self, Member, existing, members};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::mail::{self, tell_owners};
use crate::conversation::ownership::{owner_of_name, person_id, short_name};
use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::names;
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::NAME_CHARS_MAX;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::{agents, audit, consent};

/// Records a machine's first owner. An invited machine is another person even if the login names
/// are equal, and so gets a free name. One that is older than owners, or has founded or restored
/// the cluster, keeps its person.
pub(super) fn claim(context: &mut Context<'_>, person: &str) -> Result<Reply, CommandError> {
    let wanted = checked_name(person)?;
    let member = existing(context.state, context.node)?;
    if member.owner.is_some() {
        return Ok(Reply::Done);
    }

    let state: &dyn Read = &*context.state;
    let owner = if !member.needs_new_owner {
        OWNER_NAMES.get(state, person)?.unwrap_or_else(|| person.into())
    } else if is_taken(state, wanted, member.id)? {
        let longer = format!("{wanted}-{}", member.name.to_ascii_lowercase());
        let is_taken = |name: &str| is_taken(state, name, member.id);
        let name = names::free(&longer, &longer, '-', NAME_CHARS_MAX, is_taken)?;
        let taken = || Rejection::conflict("person: is taken, choose another name");
        person_id(&name.ok_or_else(taken)?)
    } else {
        person.into()
    };
    save(context, member, &owner)?;
    Ok(Reply::Done)
}

/// Asks for another owner of one of the sender's own machines, or confirms another machine's
/// request.
pub(super) fn set(
    context: &mut Context<'_>,
    node: NodeId,
    person: &str,
) -> Result<Reply, CommandError> {
    checked_name(person)?;
    let member = existing(context.state, node)?;
    let sender = cluster::owner_of(context.state, context.node)?;
    let is_own = node == context.node || (sender.is_some() && sender == member.owner);

    if member.owner.as_deref() == Some(person) {
        if is_own {
            OWNER_REQUESTS.delete_if_present(context.state, node)?;
        }
    } else if is_own {
        ask(context, member, person)?;
    } else {
        confirm(context, member, person, sender)?;
    }
    Ok(Reply::Done)
}

/// Returns the ids of the people who have yet to confirm a machine's request for another owner.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn missing_confirmations(state: &dyn Read, node: NodeId) -> Result<Vec<String>, Fault> {
    let found = cluster::member(state, node)?.zip(owners::request(state, node)?);
    let Some((member, request)) = found else { return Ok(Vec::new()) };
    let mut missing = confirmers(state, &member, &request.person)?;
    missing.retain(|person| !request.confirmed_by.contains(person));
    Ok(missing.into_iter().collect())
}

/// Returns the people who decide whether a machine may belong to a person.
fn confirmers(state: &dyn Read, member: &Member, person: &str) -> Result<BTreeSet<String>, Fault> {
    let holder = owner_of_name(state, short_name(person))?;
    let Some(holder) = holder.filter(|holder| member.owner.as_ref() != Some(holder)) else {
        return Ok(BTreeSet::new());
    };
    if owners::has_machine(state, &holder)? {
        return Ok(BTreeSet::from([holder]));
    }

    let permanent = members(state)?.into_iter().filter(|other| other.temporary.is_none());
    Ok(permanent.filter(|other| other.owner != member.owner).filter_map(|it| it.owner).collect())
}

fn ask(context: &mut Context<'_>, member: Member, person: &str) -> Result<(), CommandError> {
    let earlier = owners::request(context.state, member.id)?;
    let is_new = earlier.is_none_or(|request| request.person != person);
    if is_new {
        let request = OwnerRequest { person: person.into(), confirmed_by: Vec::new() };
        OWNER_REQUESTS.put(context.state, member.id, &request)?;
    }

    let missing = missing_confirmations(context.state, member.id)?;
    if missing.is_empty() {
        return grant(context, member, person);
    }
    if is_new {
        let mut asked = members(context.state)?;
        asked.retain(|other| other.owner.as_ref().is_some_and(|owner| missing.contains(owner)));
        let asked: Vec<NodeId> = asked.iter().map(|other| other.id).collect();
        let machine = &member.name;
        let name = short_name(person);
        let text = format!(
            "{machine} asks to act as {name}. Only if you know that it belongs to {name}, run \
             `nexus machine owner {name} --on {machine}`."
        );
        tell_owners(context, &asked, &text)?;
    }
    Ok(())
}

fn confirm(
    context: &mut Context<'_>,
    member: Member,
    person: &str,
    sender: Option<String>,
) -> Result<(), CommandError> {
    let machine = &member.name;
    let name = short_name(person);
    let request = owners::request(context.state, member.id)?;
    let Some(mut request) = request.filter(|request| request.person == person) else {
        let what = format!(
            "{machine} is not yours, and has not agreed; first run `nexus machine owner {name}` \
             on {machine}"
        );
        return Err(Rejection::forbidden(what).into());
    };
    let confirmers = confirmers(context.state, &member, person)?;
    let Some(sender) = sender.filter(|sender| confirmers.contains(sender)) else {
        let what = format!("the name {name} is not yours; ask its owner to run this command");
        return Err(Rejection::forbidden(what).into());
    };

    // People who have left since are dropped, which bounds the list.
    request.confirmed_by.retain(|other| *other != sender && confirmers.contains(other));
    request.confirmed_by.push(sender);
    if request.confirmed_by.len() == confirmers.len() {
        return grant(context, member, person);
    }
    Ok(OWNER_REQUESTS.put(context.state, member.id, &request)?)
}

/// Grants a request. If the name's owner has no machine, they could not agree. So everybody is
/// told, and the new owner gets no earlier message, grant or place in a list of approvers.
fn grant(context: &mut Context<'_>, member: Member, person: &str) -> Result<(), CommandError> {
    let name = short_name(person);
    let is_takeover = match owner_of_name(context.state, name)? {
        Some(holder) => !owners::has_machine(context.state, &holder)?,
        None => false,
    };
    if !is_takeover {
        return change(context, member, person);
    }

    let last = mail::last_id(context.state)?;
    TAKEOVERS.put(context.state, person, &last)?;
    // "Always" for the person has already ended, with the removal of their last machine.
    agents::forget_person(context, person)?;
    consent::retire_approver(context, person)?;

    let machine = member.name.clone();
    change(context, member, person)?;

    audit::record(context, "owner", &machine, &format!("took over the name {name}"))?;
    let all: Vec<NodeId> = members(context.state)?.iter().map(|other| other.id).collect();
    let text = format!(
        "The name {name} had no machine, and now belongs to the owner of {machine}. They get new \
         messages to {name}, but no earlier ones."
    );
    Ok(tell_owners(context, &all, &text)?)
}

/// Changes a machine's owner without any check.
pub(crate) fn change(
    context: &mut Context<'_>,
    member: Member,
    person: &str,
) -> Result<(), CommandError> {
    let name = checked_name(person)?;
    audit::record(context, "owner", &member.name, name)?;
    Ok(save(context, member, person)?)
}

fn checked_name(person: &str) -> Result<&str, Rejection> {
    conversations::check_id_in("person", person)?;
    let name = person.caller_kind().person().unwrap_or_default();
    names::check("person", name, NAME_CHARS_MAX)?;
    if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Err(Rejection::invalid("person", "must be in lower case"));
    }
    Ok(name)
}

/// Returns whether a name belongs to an owner, or to another machine that has not claimed one yet.
fn is_taken(state: &dyn Read, name: &str, own: NodeId) -> Result<bool, Fault> {
    let first_machine = people::own_machine(state, &person_id(name))?;
    Ok(first_machine.is_some_and(|node| node != own) || owner_of_name(state, name)?.is_some())
}

fn save(context: &mut Context<'_>, member: Member, owner: &str) -> Result<(), Fault> {
    restore_second_name(context, owner)?;
    let node = member.id;
    // Joining another person is no rename: nobody has agreed to trust that person's machines.
    let can_rename = member.temporary.is_none() && !owners::has_machine(context.state, owner)?;
    let former = if can_rename { member.owner.clone() } else { None };
    owners::assign(context, member, owner)?;

    if let Some(former) = former
        && !owners::has_machine(context.state, &former)?
    {
        consent::rename_person(context, node, &former, owner)?;
    }
    Ok(())
}

/// Makes a second name a person again, because a machine now belongs to it.
fn restore_second_name(context: &mut Context<'_>, person: &str) -> Result<(), Fault> {
    let row = conversations::caller_row(context.state, person)?;
    let Some(alias) = row.filter(|row| row.alias_of.is_some()) else { return Ok(()) };
    let person = CallerRow { alias_of: None, ..alias.clone() };
    conversations::save(context.state, Some(&alias), &person)
}
