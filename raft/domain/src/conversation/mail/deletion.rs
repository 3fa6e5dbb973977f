//! A person's deletion of a thread.
//!
//! The person loses the messages at once, and they stop counting towards the person's inbox. A
//! message itself stays while another person's thread has it, or an agent has not read it.

use super::inbox::{Owner, save};
use super::{Envelope, Location, threads, unread_by_people};
use crate::conversation::mail::tables;
use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// Deletes the oldest messages of one of the caller's threads, but none after the id `upto`.
pub(super) fn delete(
    context: &mut Context<'_>,
    with: &str,
    upto: u64,
) -> Result<Reply, CommandError> {
    let person = people::check_person(context)?;
    if with.len() > limits::ACTOR_ID_BYTES_MAX {
        return Err(Rejection::invalid("with", "must have at most 200 characters").into());
    }
    conversations::mark_active(context)?;

    let pair = (person, with);
    let mut removed: u64 = 0;
    let mut bytes: usize = 0;
    for id in threads::after(context.state, pair, 0, limits::MAIL_DELETED_MAX)? {
        if id > upto || bytes > limits::SWEPT_BYTES_MAX {
            break;
        }
        let size = delete_message(context, pair, id)?;
        bytes = bytes.saturating_add(usize::try_from(size).unwrap_or(usize::MAX));
        removed = removed.saturating_add(1);
    }

    context.events.push(Event::Inbox { conversation: person.into() });
    let remaining = threads::get(context.state, pair)?.map_or(0, |thread| thread.count);
    Ok(Reply::Pruned { removed, remaining })
}

/// Deletes one message from a person's thread, and returns the size of its text.
fn delete_message(
    context: &mut Context<'_>,
    pair @ (person, _): threads::Pair<'_>,
    id: u64,
) -> Result<u64, Fault> {
    let Location { owner, number } = tables::MAIL_IDS.require(context.state, id)?;
    let key = (owner.as_str(), number);
    let envelope = tables::ENVELOPES.require(context.state, key)?;
    let bytes = stored_bytes(context.state, key, &envelope)?;
    let before = tables::INBOXES.require(context.state, &owner)?;

    let mut after = before;
    if owner == person {
        unread_by_people::mark(context.state, key, &mut after)?;
        after.release(bytes);
    }
    threads::remove(context.state, pair, id)?;

    let is_for_agent = !people::is_person(&owner);
    let is_awaited = is_for_agent && number > before.cursor.seen;
    if !is_awaited && !is_kept_for_a_person(context.state, &owner, &envelope)? {
        erase(context.state, key, &envelope, bytes)?;
        if is_for_agent {
            after.release(bytes);
        }
    }

    let owner = Owner::load(context.state, &owner)?;
    save(context, owner, Some(&before), after)?;
    Ok(bytes)
}

/// Returns whether a person's thread has a message.
pub(super) fn is_kept_for_a_person(
    state: &dyn Read,
    to: &str,
    envelope: &Envelope,
) -> Result<bool, Fault> {
    for pair @ (own, _) in threads::of_message(to, envelope) {
        if people::is_person(own) && threads::has(state, pair, envelope.id)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the size of a message's text; 0 if an earlier release has deleted it.
pub(super) fn stored_bytes(
    state: &dyn Read,
    key: (&str, u64),
    envelope: &Envelope,
) -> Result<u64, Fault> {
    Ok(if tables::TEXTS.has(state, key)? { envelope.bytes } else { 0 })
}

/// Deletes the rows of a message that no thread has. `bytes` is its [`stored_bytes`].
pub(super) fn erase(
    state: &mut dyn Store,
    key: (&str, u64),
    envelope: &Envelope,
    bytes: u64,
) -> Result<(), Fault> {
    tables::ENVELOPES.delete(state, key)?;
    tables::TEXTS.delete_if_present(state, key)?;
    tables::MAIL_IDS.delete(state, envelope.id)?;
    tables::SENT.delete(state, (&envelope.from, envelope.id))?;

    let mut totals = tables::MAIL_TOTALS.require(state, ())?;
    totals.kept = totals.kept.saturating_sub(1);
    totals.bytes = totals.bytes.saturating_sub(bytes);
    tables::MAIL_TOTALS.put(state, (), &totals)
}
