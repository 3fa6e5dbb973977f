//! The people who own machines.
//!
//! The owner is the person that a machine's commands act as, and who is told what happens to it.
//! Any machine can name any person, so ownership gives no permission: only trust does.

use alloc::format;
use alloc::string::String;

use nexus_ids::{CallerId as _, NodeId};

use crate::cluster::tables::MEMBERS;
use crate::cluster::{Member, existing, members};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::people::{self, PERSON};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::names;
use crate::kernel::store::{Fault, Read};
use crate::protocol::event::Event;
use crate::protocol::limits::NAME_CHARS_MAX;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::audit;

/// Records a machine's first owner. A machine that is older than owners keeps its person. Any
/// other is another person even if the login names are equal, and so gets a free name.
pub(super) fn claim(context: &mut Context<'_>, person: &str) -> Result<Reply, CommandError> {
    let wanted = checked_name(person)?;
    let member = existing(context.state, context.node)?;
    if member.owner.is_some() {
        return Ok(Reply::Done);
    }
    let state: &dyn Read = &*context.state;
    let mut name = String::from(wanted);
    if member.needs_new_owner && is_taken(state, wanted, member.id)? {
        let longer = format!("{wanted}-{}", member.name.to_ascii_lowercase());
        let is_taken = |name: &str| is_taken(state, name, member.id);
        name = names::free(&longer, &longer, '-', NAME_CHARS_MAX, is_taken)?
            .ok_or_else(|| Rejection::conflict("person: is taken, choose another name"))?;
    }
    save(context, member, format!("{PERSON}{name}"))
}

/// Changes a machine's owner. The former owner keeps all messages and tasks.
pub(super) fn set(
    context: &mut Context<'_>,
    node: NodeId,
    person: &str,
) -> Result<Reply, CommandError> {
    let name = checked_name(person)?;
    let member = existing(context.state, node)?;
    if member.owner.as_deref() == Some(person) {
        return Ok(Reply::Done);
    }
    audit::record(context, "owner", &member.name, name)?;
    save(context, member, person.into())
}

fn checked_name(person: &str) -> Result<&str, Rejection> {
    conversations::check_id_in("person", person)?;
    let name = person.caller_kind().person().unwrap_or_default();
    names::check("person", name, NAME_CHARS_MAX)?;
    Ok(name)
}

/// Returns whether a name belongs to another machine, which may not have claimed it yet.
fn is_taken(state: &dyn Read, name: &str, own: NodeId) -> Result<bool, Fault> {
    let person = format!("{PERSON}{name}");
    let first_machine = people::own_machine(state, &person)?;
    Ok(members(state)?.iter().filter(|other| other.id != own).any(|other| match &other.owner {
        Some(owner) => *owner == person,
        None => first_machine == Some(other.id),
    }))
}

fn save(context: &mut Context<'_>, member: Member, owner: String) -> Result<Reply, CommandError> {
    restore_second_name(context, &owner)?;
    let member = Member { owner: Some(owner), needs_new_owner: false, ..member };
    MEMBERS.put(context.state, member.id, &member)?;
    context.events.push(Event::Members { node: member.id });
    Ok(Reply::Done)
}

/// Makes a second name a person again, because a machine now belongs to it.
fn restore_second_name(context: &mut Context<'_>, person: &str) -> Result<(), Fault> {
    let row = conversations::caller_row(context.state, person)?;
    let Some(alias) = row.filter(|row| row.alias_of.is_some()) else { return Ok(()) };
    let person = CallerRow { alias_of: None, ..alias.clone() };
    conversations::save(context.state, Some(&alias), &person)
}
