//! The machine owner to whom each caller and each name belongs.
//!
//! Only owners are recorded. Any other caller belongs to the owner of a machine, which stays true
//! because no other owner's machine can become its home (`work/senders/identity.rs`).

use alloc::format;
use alloc::string::String;

use nexus_ids::{CallerId as _, NodeId};

use crate::cluster::tables::OWNER_NAMES;
use crate::cluster::{self, owners};
use crate::conversation::conversations::{CallerRow, by_name, caller_row};
use crate::conversation::people::{self, PERSON};
use crate::conversation::tokens;
use crate::kernel::store::{Fault, Read};

/// Returns the id of the machine owner to whom a caller belongs; `None` for an unknown caller, or
/// one on a machine without an owner.
///
/// | Caller | Belongs to |
/// | --- | --- |
/// | A person who owns or owned a machine | Themselves, or after a rename, their new name |
/// | Any other person | The owner of the machine that used the name first |
/// | An agent of a token | The owner of the machine that created the token |
/// | Any other agent or instance | The owner of its home |
///
/// # Errors
/// A fault if the state cannot be read.
pub fn owner_of_caller(state: &dyn Read, id: &str) -> Result<Option<String>, Fault> {
    if let Some(token) = tokens::token_of(id) {
        return owner_of_token(state, token);
    }
    if people::is_person(id)
        && let Some(owner) = OWNER_NAMES.get(state, &id.to_ascii_lowercase())?
    {
        return Ok(Some(owner));
    }
    let Some(row) = caller_row(state, id)? else { return Ok(None) };
    owner_of_home(state, &row)
}

/// Like [`owner_of_caller`], without reading an agent's row again.
pub(crate) fn owner_of_row(state: &dyn Read, row: &CallerRow) -> Result<Option<String>, Fault> {
    if people::is_person(&row.id) || tokens::token_of(&row.id).is_some() {
        return owner_of_caller(state, &row.id);
    }
    owner_of_home(state, row)
}

fn owner_of_home(state: &dyn Read, row: &CallerRow) -> Result<Option<String>, Fault> {
    owners::last_owner(state, row.first_home.unwrap_or(row.home))
}

/// Returns the owner of the latest token with a name, even if it has ended.
pub(crate) fn owner_of_token(state: &dyn Read, name: &str) -> Result<Option<String>, Fault> {
    let token = match tokens::by_name(state, name)? {
        Some(token) => Some(token),
        None => tokens::all(state)?.into_iter().rfind(|token| token.spec.name == name),
    };
    token.map_or(Ok(None), |token| owners::last_owner(state, token.node))
}

/// Returns the owner of the person or agent who gets the messages to a name.
pub(crate) fn owner_of_name(state: &dyn Read, name: &str) -> Result<Option<String>, Fault> {
    if let Some(owner) = owner_of_caller(state, &person_id(name))? {
        return Ok(Some(owner));
    }
    by_name(state, name)?.map_or(Ok(None), |holder| owner_of_caller(state, &holder.id))
}

/// Returns the owner of a caller, if that is not the owner of `node`.
///
/// A new person or instance is shown and addressed by the name in its id. So its id belongs to the
/// owner of that name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn other_owner(state: &dyn Read, node: NodeId, id: &str) -> Result<Option<String>, Fault> {
    let kind = id.caller_kind();
    let home = caller_row(state, id)?.map(|row| row.home);
    // This is nearly every call: an agent on its own machine.
    if home == Some(node) && !kind.is_person() && tokens::token_of(id).is_none() {
        return Ok(None);
    }

    let name = if kind.is_conversation() { kind.person() } else { Some(id) };
    let owner = match (owner_of_caller(state, id)?, name) {
        (None, Some(name)) if home.is_none() => owner_of_name(state, name)?,
        (owner, _) => owner,
    };
    let Some(owner) = owner else { return Ok(None) };
    Ok((owners::last_owner(state, node)?.as_ref() != Some(&owner)).then_some(owner))
}

/// Returns whether two members, permanent or temporary, belong to one person.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn have_same_owner(state: &dyn Read, one: NodeId, other: NodeId) -> Result<bool, Fault> {
    let owner = cluster::owner_of(state, one)?;
    Ok(owner.is_some() && owner == cluster::owner_of(state, other)?)
}

/// Returns whether a name is kept for a machine owner who is not the caller `id`. An agent with
/// that name would get their messages while they are offline, or before their first command.
pub(crate) fn withholds_name(state: &dyn Read, name: &str, id: &str) -> Result<bool, Fault> {
    let person = person_id(name);
    Ok(person != id && OWNER_NAMES.has(state, &person)?)
}

/// Returns whether the id of a person passes to the new holder of the name `person`: it is that
/// name, an earlier one, or one that was used with `--as`.
pub(crate) fn passes_with(state: &dyn Read, id: &str, person: &str) -> Result<bool, Fault> {
    Ok(id == person || owner_of_caller(state, id)?.as_deref() == Some(person))
}

/// Returns the id of the person whom a name addresses.
pub(crate) fn person_id(name: &str) -> String {
    format!("{PERSON}{}", name.to_ascii_lowercase())
}

/// Returns a person's name without the prefix of their id.
pub(crate) fn short_name(person: &str) -> &str {
    person.caller_kind().person().unwrap_or(person)
}
