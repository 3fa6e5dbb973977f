//! Identification of people, and resolution of names. A node marks a caller as a person by the id
//! under which it acts for a logged-in user; no field of a command can do that.

use alloc::format;
use alloc::string::String;

use nexus_ids::{CallerId as _, NodeId};

use crate::cluster;
use crate::cluster::tables::MEMBERS;
use crate::conversation::conversations::{CallerRow, by_address, caller_row, shown_address};
use crate::conversation::profiles::tables::PROFILES;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::entry::Actor;
use crate::protocol::rejection::{EntityKind, Rejection};

/// The prefix of a person's id.
pub(crate) const PERSON: &str = nexus_ids::callers::PERSON;

/// Returns whether an id is that of a person's conversation.
#[must_use]
pub fn is_person(id: &str) -> bool {
    id.caller_kind().person().is_some_and(|name| !name.is_empty())
}

/// Returns the id of the person who sent a command, or a refusal if the sender is not a person.
pub(crate) fn check_person<'a>(context: &Context<'a>) -> Result<&'a str, Rejection> {
    match context.actor {
        Actor::Caller(id) if is_person(id) => Ok(id),
        Actor::Caller(_) | Actor::Node => Err(Rejection::forbidden(
            "caller: only a person may do this, not an agent; ask a person (their ids begin with \
             person:)",
        )),
    }
}

/// Returns a person's own machine: the first permanent member on which they acted. Their home
/// cannot tell, because it follows every `--as`.
pub(crate) fn own_machine(state: &dyn Read, person: &str) -> Result<Option<NodeId>, Fault> {
    let Some(row) = caller_row(state, person)? else { return Ok(None) };
    for node in row.first_home.into_iter().chain([row.home]) {
        if MEMBERS.get(state, node)?.is_some_and(|member| member.temporary.is_none()) {
            return Ok(Some(node));
        }
    }
    Ok(None)
}

/// Returns the machine of an owner who has not acted yet, and so has no row; `None` for any other
/// id.
///
/// A new machine does not register its owner, because `--mine` replaces that owner a moment later.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unregistered_owner(state: &dyn Read, id: &str) -> Result<Option<NodeId>, Fault> {
    if !is_person(id) || caller_row(state, id)?.is_some() {
        return Ok(None);
    }
    let members = cluster::members(state)?.into_iter();
    let owned = members.filter(|member| member.owner.as_deref() == Some(id));
    Ok(owned.min_by_key(|member| member.temporary.is_some()).map(|member| member.id))
}

/// Finds a conversation or person by id or address. A person's name also resolves while they are
/// offline.
pub(crate) fn find(state: &dyn Read, name: &str) -> Result<Option<CallerRow>, Fault> {
    find_literally(state, name)?.map(|row| follow_alias(state, row)).transpose()
}

/// Returns the person of whom a caller is a second name, or else that caller.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn follow_alias(state: &dyn Read, row: CallerRow) -> Result<CallerRow, Fault> {
    let person = row.alias_of.as_deref().map(|id| caller_row(state, id)).transpose()?;
    Ok(person.flatten().unwrap_or(row))
}

fn find_literally(state: &dyn Read, name: &str) -> Result<Option<CallerRow>, Fault> {
    if name.caller_kind().is_conversation() {
        return caller_row(state, name);
    }

    let lowercase = name.to_ascii_lowercase();
    // People come first. Otherwise a conversation could take a person's name, and be asked in their
    // place.
    if let Some(person) = caller_row(state, &format!("{PERSON}{lowercase}"))? {
        return Ok(Some(person));
    }

    let found = match by_address(state, name)? {
        None if lowercase != name => by_address(state, &lowercase)?,
        found => found,
    };
    match found {
        // The id of an instance has no colon either.
        None if name.len() <= crate::protocol::limits::ACTOR_ID_BYTES_MAX => {
            Ok(caller_row(state, name)?.filter(CallerRow::is_peer))
        }
        found => Ok(found),
    }
}

/// Resolves the name given for a role to an id, or returns a refusal if it is unknown.
pub(crate) fn resolve(
    state: &dyn Read,
    part: EntityKind,
    name: &str,
) -> Result<String, CommandError> {
    let name = name.trim().trim_start_matches('@');
    Ok(find(state, name)?.ok_or_else(|| Rejection::not_found(part, name))?.id)
}

/// Like [`name_of`], but tells agents with one name apart.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn address_of(state: &dyn Read, id: &str) -> Result<String, Fault> {
    match caller_row(state, id)? {
        Some(row) if !row.name.is_empty() && !id.caller_kind().is_profile() => {
            shown_address(state, &row)
        }
        Some(_) | None => name_of(state, id),
    }
}

/// Returns the name of a caller or a profile, or else the id.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn name_of(state: &dyn Read, id: &str) -> Result<String, Fault> {
    let name = caller_row(state, id)?.map(|row| row.name).filter(|name| !name.is_empty());
    if let Some(profile) = id.caller_kind().profile()
        && (PROFILES.has(state, profile)? || name.is_none())
    {
        return Ok(profile.into());
    }
    Ok(name.unwrap_or_else(|| id.into()))
}
