//! Second names of a machine's owner.
//!
//! Before state version 25, a person's own machine first claimed an owner of its own. That name
//! stayed behind as a person whose messages nobody read.

use alloc::format;

use crate::cluster::existing;
use crate::conversation::conversations::{self, CallerRow, caller_row};
use crate::conversation::{mail, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::work::audit;

/// Makes a person a second name of the proposing machine's owner, who gets its unread messages.
pub(super) fn merge(context: &mut Context<'_>, person: &str) -> Result<Reply, CommandError> {
    let Some(alias) = caller_row(context.state, person)? else {
        return Err(Rejection::not_found(EntityKind::Conversation, person).into());
    };
    if !people::is_spare_name(context.state, person, context.node)? {
        let why = format!("{} owns a machine, or belongs to another one", alias.name);
        return Err(Rejection::conflict(why).into());
    }
    let owner = existing(context.state, context.node)?.owner.unwrap_or_default();
    let Some(owner) = caller_row(context.state, &owner)? else {
        return Err(Rejection::conflict("the owner of this machine has not used nexus yet").into());
    };

    let hidden = CallerRow { alias_of: Some(owner.id.clone()), ..alias.clone() };
    conversations::save(context.state, Some(&alias), &hidden)?;
    conversations::set_offline(context, &[hidden])?;
    mail::forward_unread(context, &alias, &owner)?;
    audit::record(context, "alias", &alias.name, &owner.name)?;
    Ok(Reply::Done)
}

/// Makes a second name a person again, because a machine now belongs to it.
pub(super) fn separate(context: &mut Context<'_>, person: &str) -> Result<(), Fault> {
    let alias = caller_row(context.state, person)?.filter(|row| row.alias_of.is_some());
    let Some(alias) = alias else { return Ok(()) };
    let person = CallerRow { alias_of: None, ..alias.clone() };
    conversations::save(context.state, Some(&alias), &person)
}
