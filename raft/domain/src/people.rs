//! Who is a person, and whom a name means. A node says who is one, by the id under which it acts
//! for somebody who has logged in; no field of a command does.

use alloc::format;
use alloc::string::String;

use crate::context::{Context, Stop};
use crate::conversations::{CallerRow, by_name, caller_row};
use crate::entry::Actor;
use crate::rejection::{Rejection, Thing};
use crate::store::{Fault, Read, Store};

/// What the id of a person begins with.
pub(crate) const PERSON: &str = "person:";

/// Returns whether an id is that of a person's conversation.
#[must_use]
pub fn is_person(id: &str) -> bool {
    id.strip_prefix(PERSON).is_some_and(|name| !name.is_empty())
}

/// Returns the id of the person from whom a command is, or the refusal of anybody else.
pub(crate) fn check_person<'a>(context: &Context<'a, impl Store>) -> Result<&'a str, Rejection> {
    match context.actor {
        Actor::Caller(id) if is_person(id) => Ok(id),
        Actor::Caller(_) | Actor::Node => Err(Rejection::forbidden(
            "caller: only a person may decide this, not an AI conversation; ask one of those \
             whose id begins with person:",
        )),
    }
}

/// Returns the conversation or person with an id or a name. People keep theirs while they are away.
pub(crate) fn called(state: &impl Read, name: &str) -> Result<Option<CallerRow>, Fault> {
    if name.contains(':') {
        return caller_row(state, name);
    }
    let small = name.to_ascii_lowercase();
    // People first: else a conversation could take the name of one, and be asked in their place.
    if let Some(person) = caller_row(state, &format!("{PERSON}{small}"))? {
        return Ok(Some(person));
    }
    by_name(state, name)?.map_or_else(|| by_name(state, &small), |found| Ok(Some(found)))
}

/// Returns the id of who is named for a part, or the refusal if there is nobody.
pub(crate) fn named_as(state: &impl Read, part: Thing, name: &str) -> Result<String, Stop> {
    let name = name.trim().trim_start_matches('@');
    Ok(called(state, name)?.ok_or_else(|| Rejection::not_found(part, name))?.id)
}

/// Returns somebody's name, or else the id.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn name_of(state: &impl Read, id: &str) -> Result<String, Fault> {
    let name = caller_row(state, id)?.map(|row| row.name).filter(|name| !name.is_empty());
    Ok(name.unwrap_or_else(|| id.into()))
}
