//! The unread messages of people, who read one thread at a time and in any order.
//!
//! Two indexes have these messages: one in the order of the inbox, and one by thread. The cursor
//! follows the first, so it always stands right before an unread message, or at the end.

use alloc::string::String;
use alloc::vec::Vec;

use super::inbox::save;
use super::threads::{Pair, Thread};
use super::{Envelope, Inbox, Message, load, number_of, numbers};
use crate::conversation::mail::tables::{self, THREADS, UNREAD_BY_NUMBER, UNREAD_BY_THREAD};
use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::{IdRange, Reply};

/// Records that a message to a person is unread. Its thread must have it.
pub(crate) fn add(
    state: &mut dyn Store,
    (person, number): (&str, u64),
    inbox: &mut Inbox,
    envelope: &Envelope,
) -> Result<(), Fault> {
    UNREAD_BY_NUMBER.put(state, (person, number), &())?;
    inbox.unread = inbox.unread.saturating_add(1);
    if envelope.has_card() {
        return Ok(());
    }

    let pair = (person, envelope.thread());
    UNREAD_BY_THREAD.put(state, (person, pair.1, envelope.id), &())?;
    let thread = THREADS.require(state, pair)?;
    THREADS.put(state, pair, &Thread { unread: thread.unread.saturating_add(1), ..thread })
}

/// Removes a message that was read from the indexes, if they have it.
pub(super) fn remove(
    state: &mut dyn Store,
    (reader, number): (&str, u64),
    inbox: &mut Inbox,
    envelope: &Envelope,
) -> Result<(), Fault> {
    if inbox.unread == 0 || !UNREAD_BY_NUMBER.has(state, (reader, number))? {
        return Ok(());
    }
    UNREAD_BY_NUMBER.delete(state, (reader, number))?;
    inbox.unread = inbox.unread.saturating_sub(1);
    if envelope.has_card() {
        return Ok(());
    }

    let pair = (reader, envelope.thread());
    UNREAD_BY_THREAD.delete(state, (reader, pair.1, envelope.id))?;
    let thread = THREADS.require(state, pair)?;
    THREADS.put(state, pair, &Thread { unread: thread.unread.saturating_sub(1), ..thread })
}

/// Marks a message as read, wherever the cursor is.
pub(super) fn mark(
    state: &mut dyn Store,
    key @ (_, number): (&str, u64),
    inbox: &mut Inbox,
) -> Result<(), Fault> {
    let mut envelope = tables::ENVELOPES.require(state, key)?;
    if !inbox.is_unread(number, &envelope) {
        return Ok(());
    }
    envelope.local_read = Some(true);
    tables::ENVELOPES.put(state, key, &envelope)?;
    inbox.last_seen_locally = inbox.last_seen_locally.max(Some(number));
    remove(state, key, inbox, &envelope)
}

/// Removes the messages that the cursor has passed, and moves it on to the next unread one.
pub(super) fn follow_cursor(
    state: &mut dyn Store,
    person: &str,
    before: &Inbox,
    inbox: &mut Inbox,
) -> Result<(), Fault> {
    let offered = inbox.cursor.offered;
    if offered == before.cursor.offered && inbox.unread >= before.unread.max(1) {
        return Ok(());
    }

    let passed = IdRange { after: before.cursor.offered, upto: offered };
    for number in unread_numbers(state, person, passed, usize::MAX)? {
        let envelope = tables::ENVELOPES.require(state, (person, number))?;
        remove(state, (person, number), inbox, &envelope)?;
    }

    let next = unread_numbers(state, person, IdRange { after: offered, upto: inbox.last }, 1)?;
    let upto = next.first().map_or(inbox.last, |number| number.saturating_sub(1));
    let cursor = &mut inbox.cursor;
    if cursor.seen == offered {
        cursor.seen = upto;
    }
    if cursor.taken == offered {
        cursor.taken = upto;
    }
    cursor.offered = upto;
    Ok(())
}

fn unread_numbers(
    state: &dyn Read,
    person: &str,
    range: IdRange,
    limit: usize,
) -> Result<Vec<u64>, Fault> {
    if range.after >= range.upto {
        return Ok(Vec::new());
    }
    let range = numbers(&UNREAD_BY_NUMBER, person, range);
    let keys = UNREAD_BY_NUMBER.keys(state, range, Direction::Forward);
    keys.take(limit).map(|key| Ok(key?.1)).collect()
}

/// Marks messages of the caller as read. The ids of other messages are ignored.
pub(super) fn mark_seen(
    context: &mut Context<'_>,
    messages: &[u64],
) -> Result<Reply, CommandError> {
    let person = people::check_person(context)?;
    if messages.len() > limits::MAIL_SEEN_MAX {
        return Err(Rejection::invalid("messages", "must be at most 250").into());
    }
    let reader = conversations::mark_active(context)?;
    let Some(before) = tables::INBOXES.get(context.state, person)? else { return Ok(Reply::Done) };

    let mut after = before;
    let mut upto = 0;
    for id in messages {
        if let Some(number) = number_of(context.state, person, *id)? {
            mark(context.state, (person, number), &mut after)?;
            upto = upto.max(number);
        }
    }

    // No page shows the messages that have a card, so they are passed on the way to a later one.
    let earlier = IdRange { after: before.cursor.offered, upto };
    for number in unread_numbers(context.state, person, earlier, limits::MAIL_SHOWN_MAX)? {
        if !tables::ENVELOPES.require(context.state, (person, number))?.has_card() {
            break;
        }
        mark(context.state, (person, number), &mut after)?;
    }

    save(context, (&*reader).into(), Some(&before), after)?;
    context.events.push(Event::Inbox { conversation: person.into() });
    Ok(Reply::Done)
}

/// Returns a person's oldest unread messages, at most `limit`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn oldest_unread(state: &dyn Read, person: &str, limit: usize) -> Result<Vec<Message>, Fault> {
    let mut found = Vec::new();
    for number in unread_numbers(state, person, IdRange { after: 0, upto: u64::MAX }, limit)? {
        let only = IdRange { after: number.saturating_sub(1), upto: number };
        found.extend(load(state, person, only, 1)?);
    }
    Ok(found)
}

/// Returns the ids of a person's unread messages up to an inbox number, at most `limit`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unread_ids_upto(
    state: &dyn Read,
    person: &str,
    upto: u64,
    limit: usize,
) -> Result<Vec<u64>, Fault> {
    let numbers = unread_numbers(state, person, IdRange { after: 0, upto }, limit)?;
    let id_of = |number| Ok(tables::ENVELOPES.require(state, (person, number))?.id);
    numbers.into_iter().map(id_of).collect()
}

/// Returns at most `limit` of a person's threads that have unread messages.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unread_threads(state: &dyn Read, person: &str, limit: usize) -> Result<Vec<Thread>, Fault> {
    let mut found = Vec::new();
    if tables::INBOXES.get(state, person)?.is_none_or(|inbox| inbox.unread == 0) {
        return Ok(found);
    }

    let mut range = UNREAD_BY_THREAD.prefix_range::<String>(person);
    while found.len() < limit {
        let first = UNREAD_BY_THREAD.keys(state, range.clone(), Direction::Forward).next();
        let Some((_, other, _)) = first.transpose()? else { break };
        found.push(THREADS.require(state, (person, &other))?);
        range.start = UNREAD_BY_THREAD.key((person, &other, u64::MAX));
    }
    Ok(found)
}

/// Returns the ids of at most `limit` unread messages of a thread before the id `before`, newest
/// first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unread_in(
    state: &dyn Read,
    (person, other): Pair<'_>,
    before: u64,
    limit: usize,
) -> Result<Vec<u64>, Fault> {
    let end = Some(UNREAD_BY_THREAD.key((person, other, before)));
    let range = KeyRange { start: UNREAD_BY_THREAD.key((person, other, 0)), end };
    let keys = UNREAD_BY_THREAD.keys(state, range, Direction::Reverse);
    keys.take(limit).map(|key| Ok(key?.2)).collect()
}
