//! A person's deletion of a thread, or of the unread messages of an agent that was removed.
//!
//! The person loses the messages at once, and they stop counting towards the person's inbox. A
//! message itself stays while another person's thread has it, or an agent has not read it.

use alloc::string::String;
use alloc::vec::Vec;

use super::inbox::{Owner, save};
use super::{Envelope, Inbox, Location, resealing, threads, unread_by_people};
use crate::conversation::mail::tables;
use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// Deletes the oldest messages of one of the caller's threads, but none after the id `upto`.
pub(super) fn delete(
    context: &mut Context<'_>,
    with: &str,
    upto: u64,
    is_abandoned: bool,
) -> Result<Reply, CommandError> {
    let person = people::check_person(context)?;
    if with.len() > limits::ACTOR_ID_BYTES_MAX {
        return Err(Rejection::invalid("with", "must have at most 200 characters").into());
    }
    conversations::mark_active(context)?;
    if is_abandoned {
        return Ok(delete_abandoned(context, with, upto)?);
    }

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

    if removed > 0 {
        let count = deletions(context.state, person)?.saturating_add(1);
        tables::DELETIONS.put(context.state, person, &count)?;
        // Background jobs get no event of an inbox, and one of them deletes the search index.
        context.events.push(Event::Conversation { id: person.into() });
    }
    context.events.push(Event::Inbox { conversation: person.into() });
    let remaining = threads::get(context.state, pair)?.map_or(0, |thread| thread.count);
    Ok(Reply::Pruned { removed, remaining })
}

/// Returns how often a person has deleted messages. A copy from a lower count has deleted texts.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn deletions(state: &dyn Read, person: &str) -> Result<u64, Fault> {
    Ok(tables::DELETIONS.get(state, person)?.unwrap_or_default())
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

/// Returns the removed agents that have an unread message which a person can delete.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn abandoned_inboxes(state: &dyn Read) -> Result<Vec<String>, Fault> {
    let mut found = Vec::new();
    for row in tables::INBOXES.rows(state, tables::INBOXES.all(), Direction::Forward) {
        let (agent, inbox) = row?;
        if next_abandoned(state, &agent, &inbox)?.is_some() {
            found.push(agent);
        }
    }
    Ok(found)
}

/// Returns the oldest unread message of a removed agent, unless a person's thread has it. Later
/// ones wait too: to skip that message, the cursor would have to report it as read.
fn next_abandoned(state: &dyn Read, agent: &str, inbox: &Inbox) -> Result<Option<Envelope>, Fault> {
    if inbox.cursor.seen >= inbox.last || Owner::load(state, agent)?.home.is_some() {
        return Ok(None);
    }
    let key = (agent, inbox.cursor.seen.saturating_add(1));
    let Some(envelope) = tables::ENVELOPES.get(state, key)? else { return Ok(None) };
    Ok((!is_kept_for_a_person(state, agent, &envelope)?).then_some(envelope))
}

/// Deletes the oldest unread messages of a removed agent, but none after the id `upto`.
fn delete_abandoned(context: &mut Context<'_>, agent: &str, upto: u64) -> Result<Reply, Fault> {
    let before = tables::INBOXES.get(context.state, agent)?.unwrap_or_default();
    let mut after = before;
    for _ in 0..limits::MAIL_DELETED_MAX {
        let Some(envelope) = next_abandoned(context.state, agent, &after)? else { break };
        let bytes = usize::try_from(before.bytes.saturating_sub(after.bytes)).unwrap_or(usize::MAX);
        if envelope.id > upto || bytes > limits::SWEPT_BYTES_MAX {
            break;
        }
        let number = after.cursor.seen.saturating_add(1);
        erase_for_agents(context.state, (agent, number), &envelope, &mut after)?;
        after.cursor.seen = number;
        after.cursor.taken = after.cursor.taken.max(number);
        after.cursor.offered = after.cursor.offered.max(number);
    }

    let removed = after.cursor.seen.saturating_sub(before.cursor.seen);
    if removed > 0 {
        save(context, Owner { id: agent, home: None }, Some(&before), after)?;
    }
    Ok(Reply::Pruned { removed, remaining: after.last.saturating_sub(after.cursor.seen) })
}

/// Deletes a message of an agent's inbox that no person's thread has.
pub(super) fn erase_for_agents(
    state: &mut dyn Store,
    key: (&str, u64),
    envelope: &Envelope,
    inbox: &mut Inbox,
) -> Result<(), Fault> {
    for pair @ (own, _) in threads::of_message(key.0, envelope) {
        if !people::is_person(own) {
            threads::remove(state, pair, envelope.id)?;
        }
    }
    let bytes = stored_bytes(state, key, envelope)?;
    erase(state, key, envelope, bytes)?;
    inbox.release(bytes);
    Ok(())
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
fn stored_bytes(state: &dyn Read, key: (&str, u64), envelope: &Envelope) -> Result<u64, Fault> {
    Ok(if tables::TEXTS.has(state, key)? { envelope.bytes } else { 0 })
}

/// Deletes the rows of a message that no thread has. `bytes` is its [`stored_bytes`].
fn erase(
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
    resealing::remove(state, envelope.id, &mut totals)?;
    totals.kept = totals.kept.saturating_sub(1);
    totals.bytes = totals.bytes.saturating_sub(bytes);
    tables::MAIL_TOTALS.put(state, (), &totals)
}
