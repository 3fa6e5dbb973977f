//! Instances that are peers.
//!
//! An instance becomes a peer when it gets a name. It keeps its id, and with it its cursors, its
//! tasks and its request ids.

use alloc::format;
use alloc::string::String;

use super::presence::{free_name, save, touch};
use super::tables::STORED_INSTANCES;
use super::{CallerRow, task_number};
use crate::conversation::{chat, ownership, people, profiles, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::names;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Status;
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::reply::Reply;

/// Returns the id under which an instance is stored, if that is not the one of its calls.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn stored_instance(state: &dyn Read, id: &str) -> Result<Option<String>, Fault> {
    // An id that a user has chosen is always stored as it is, so its calls save this read.
    let is_derived = id.starts_with("mcp-") || tokens::token_of(id).is_some();
    if is_derived { STORED_INSTANCES.get(state, id) } else { Ok(None) }
}

/// Makes the caller a peer, unless it is one.
pub(super) fn appear(context: &mut Context<'_>, wanted: &str) -> Result<Reply, CommandError> {
    names::check("name", wanted, limits::NAME_CHARS_MAX)?;
    let before = context.caller()?;
    if before.is_peer() {
        return Ok(Reply::Named { name: before.name.clone() });
    }

    let wanted = match tokens::token_of(&before.id) {
        Some(token) => {
            if let Some(refusal) = tokens::refuse_another_agent(context.state, token)? {
                return Err(refusal.into());
            }
            token.into()
        }
        None if is_reserved(context.state, wanted)? => format!("{wanted}@mcp"),
        None => String::from(wanted),
    };
    let name = free_name(context.state, &before.id, &wanted)?;
    let mut after = CallerRow { name, status: Status::Idle, ..before.clone() };
    touch(&mut after, context.now);
    save(context.state, Some(before), &after)?;

    context.events.push(Event::Conversation { id: after.id });
    Ok(Reply::Named { name: after.name })
}

/// Returns whether a name addresses something else, whose messages the instance must not get.
fn is_reserved(state: &dyn Read, name: &str) -> Result<bool, Fault> {
    Ok(name == chat::CLUSTER
        || task_number(name).is_some()
        || ownership::withholds_name(state, name, "")?
        || profiles::profile(state, name)?.is_some()
        || people::find(state, name)?.is_some_and(|row| people::is_person(&row.id)))
}
