//! Invariants between inboxes, their messages, notices, watches and timers.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{count, is_due, rows, timers};
use crate::cluster::liveness;
use crate::cluster::tables::{MEMBERS, NODES};
use crate::conversation::chat::CLUSTER;
use crate::conversation::conversations::tables::{TURNS, WATCHES};
use crate::conversation::mail::resealing::REMINDER_IDS;
use crate::conversation::mail::tables::{
    ENVELOPES, EVICTABLE, INBOXES, MAIL_IDS, MAIL_TOTALS, NEARLY_FULL, RECENT_THREADS, SENT, TEXTS,
    THREAD_MESSAGES, THREAD_NAMES, THREADS, UNREAD, UNREAD_BY_NUMBER, UNREAD_BY_THREAD, UNSEALED,
};
use crate::conversation::mail::{Inbox, eviction, expected_unread_entry, threads};
use crate::conversation::notices::{NOTICE_WINDOWS, NOTICES};
use crate::conversation::people::is_person;
use crate::conversation::{conversations, reminders};
use crate::kernel::clock;
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Overlay, Read};
use crate::protocol::command::DueKind;
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    inboxes(state, found)?;
    messages(state, found)?;
    threads(state, found)?;
    nodes(state, found)?;
    notices(state, found)?;
    watches(state, found)
}

fn inboxes(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut waiting: u64 = 0;
    let mut evictable: u64 = 0;
    let mut nearly_full: u64 = 0;
    for row in rows!(INBOXES, state) {
        let (id, inbox) = row?;
        check_marks(&id, &inbox, found);
        waiting = waiting.saturating_add(u64::from(inbox.unread_entry.is_some()));
        evictable = evictable.saturating_add(u64::from(inbox.evictable.is_some()));
        nearly_full = nearly_full.saturating_add(u64::from(inbox.is_nearly_full));
        let home = conversations::caller_row(state, &id)?.map(|reader| reader.home);
        if home.is_none() && (inbox.count == 0 || is_person(&id)) {
            found.push(format!("inbox of {id}: there is no such conversation"));
        }
        if expected_unread_entry(state, &id, home, &inbox)? != inbox.unread_entry {
            found.push(format!("inbox of {id}: waits at {:?}", inbox.unread_entry));
        }
        if let Some(unread_entry) = inbox.unread_entry
            && !UNREAD.has(state, (unread_entry.node, unread_entry.due, &id))?
        {
            found.push(format!("inbox of {id}: is not in the index of what lies unread"));
        }
        let mut indexed = inbox;
        eviction::index(&mut Overlay::new(state), &id, &mut indexed)?;
        if indexed != inbox {
            found.push(format!("inbox of {id}: is {inbox:?} and should be {indexed:?}"));
        }
    }
    let totals = MAIL_TOTALS.get(state, ())?.unwrap_or_default();
    let armed = u64::try_from(timers(state, DueKind::Mail)?.len()).unwrap_or(u64::MAX);
    for (what, number, expected) in [
        ("index of unread", count(state, &UNREAD)?, waiting),
        ("index of evictable", count(state, &EVICTABLE)?, evictable),
        ("index of nearly full", count(state, &NEARLY_FULL)?, nearly_full),
        ("timers", armed, u64::from(totals.is_evicting)),
        ("envelopes", count(state, &ENVELOPES)?, totals.kept),
        ("ids", count(state, &MAIL_IDS)?, totals.kept),
        ("sent", count(state, &SENT)?, totals.kept),
    ] {
        if number != expected {
            found.push(format!("mail: {what} is {number} and should be {expected}"));
        }
    }
    Ok(())
}

fn check_marks(id: &str, inbox: &Inbox, found: &mut Vec<String>) {
    let cursor = inbox.cursor;
    let order = [inbox.examined, cursor.seen, cursor.taken, cursor.offered, inbox.last];
    if !order.is_sorted() || inbox.announced.max(inbox.notified) > inbox.last {
        found.push(format!("inbox of {id}: its marks are out of order: {inbox:?}"));
    }
    if inbox.count > limits::with_reserve(limits::INBOX_MESSAGES_MAX)
        || inbox.bytes > limits::with_reserve(limits::INBOX_BYTES_MAX)
    {
        found.push(format!("inbox of {id}: holds too much: {inbox:?}"));
    }
}

/// The sums over the messages of one inbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sums {
    count: u64,
    bytes: u64,
    /// For a person, the unread messages. For an agent, all those that it has not seen.
    unread: u64,
}

fn messages(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut sums: BTreeMap<String, Sums> = BTreeMap::new();
    let mut bytes: u64 = 0;
    let mut texts: u64 = 0;
    let mut unsealed: u64 = 0;
    let mut by_number: u64 = 0;
    for row in rows!(ENVELOPES, state) {
        let ((owner, number), envelope) = row?;
        let inbox = INBOXES.get(state, &owner)?.unwrap_or_default();
        if number > inbox.last {
            found.push(format!("message {number} of {owner}: lies outside of {inbox:?}"));
        }
        let location = MAIL_IDS.get(state, envelope.id)?;
        if location.is_none_or(|location| location.owner != owner || location.number != number) {
            found.push(format!("message {number} of {owner}: its id does not find it"));
        }
        if !SENT.has(state, (&envelope.from, envelope.id))? {
            found.push(format!("message {number} of {owner}: is not in its sender's list"));
        }

        let text = TEXTS.get(state, (&owner, number))?;
        let length = text.as_ref().map_or(0, |it| match it.sealed {
            Some(_) if it.text.is_empty() || envelope.from == CLUSTER => envelope.bytes,
            Some(_) | None => u64::try_from(it.text.len()).unwrap_or(u64::MAX),
        });
        let is_listed = UNSEALED.has(state, envelope.id)?;
        let is_plain = text.as_ref().is_some_and(|it| it.sealed.is_none());
        if is_plain && is_listed != envelope.is_private() {
            found.push(format!("message {number} of {owner}: is wrong in the index of unsealed"));
        }
        unsealed = unsealed.saturating_add(u64::from(is_listed && text.is_some()));
        if length != envelope.bytes && (text.is_some() || number > inbox.cursor.seen) {
            found.push(format!("message {number} of {owner}: its text has {length} bytes"));
        }
        bytes = bytes.saturating_add(length);
        texts = texts.saturating_add(u64::from(text.is_some()));

        let is_to_person = is_person(&owner);
        let is_unread = is_to_person && inbox.is_unread(number, &envelope);
        by_number = by_number.saturating_add(u64::from(is_unread));
        if is_unread != UNREAD_BY_NUMBER.has(state, (&owner, number))? {
            found.push(format!("message {number} of {owner}: is wrong in the index of unread"));
        }
        let is_counted =
            !is_to_person || threads::has(state, (&owner, envelope.thread()), envelope.id)?;
        let sum = sums.entry(owner).or_default();
        if is_counted {
            sum.count = sum.count.saturating_add(1);
            sum.bytes = sum.bytes.saturating_add(length);
        }
        let is_unseen = !is_to_person && number > inbox.cursor.seen;
        sum.unread = sum.unread.saturating_add(u64::from(is_unread || is_unseen));
    }

    for reminder in reminders::list(state)? {
        let is_listed = UNSEALED.has(state, REMINDER_IDS.saturating_add(reminder.id))?;
        if reminder.sealed.is_none() && !is_listed {
            found.push(format!("reminder {}: is missing in the index of unsealed", reminder.id));
        }
        unsealed = unsealed.saturating_add(u64::from(is_listed));
    }

    for row in rows!(INBOXES, state) {
        let (id, inbox) = row?;
        let unseen = inbox.last.saturating_sub(inbox.cursor.seen);
        let unread = if is_person(&id) { inbox.unread } else { unseen };
        let counted = Sums { count: inbox.count, bytes: inbox.bytes, unread };
        let sum = sums.get(&id).copied().unwrap_or_default();
        if counted != sum {
            found.push(format!("inbox of {id}: has {sum:?}, counted {counted:?}"));
        }
    }
    for (what, number, expected) in [
        ("bytes", MAIL_TOTALS.get(state, ())?.unwrap_or_default().bytes, bytes),
        ("unsealed", MAIL_TOTALS.get(state, ())?.unwrap_or_default().unsealed, unsealed),
        ("unsealed rows", count(state, &UNSEALED)?, unsealed),
        ("texts", count(state, &TEXTS)?, texts),
        ("unread of people", count(state, &UNREAD_BY_NUMBER)?, by_number),
    ] {
        if number != expected {
            found.push(format!("mail: {what} is {number} and should be {expected}"));
        }
    }
    Ok(())
}

fn threads(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut messages: u64 = 0;
    let mut all_unread: u64 = 0;
    let mut names: u64 = 0;
    for row in rows!(THREADS, state) {
        let ((own, other), thread) = row?;
        let pair = (own.as_str(), other.as_str());
        let ids = threads::after(state, pair, 0, usize::MAX)?;
        let mut unread: u64 = 0;
        for id in &ids {
            let message = threads::message(state, *id)?;
            let is_unread = message.is_unread && message.to == own && !message.envelope.has_card();
            unread = unread.saturating_add(u64::from(is_unread));
            if !threads::of_message(&message.to, &message.envelope).contains(&pair)
                || is_unread != UNREAD_BY_THREAD.has(state, (&own, &other, *id))?
            {
                found.push(format!("thread {pair:?}: has {message:?}"));
            }
        }
        let listed = RECENT_THREADS.get(state, (threads::list_of(pair), thread.place))?;
        if ids.is_empty()
            || usize::try_from(thread.count) != Ok(ids.len())
            || thread.unread != unread
            || listed.is_none_or(|(one, two)| (one.as_str(), two.as_str()) != thread.pair())
        {
            found.push(format!("thread {pair:?}: is {thread:?}, with {unread} unread of {ids:?}"));
        }
        if let Some(name) = thread.indexed_name() {
            names = names.saturating_add(1);
            if !THREAD_NAMES.has(state, (&name, &own, &other))? {
                found.push(format!("thread {pair:?}: is not in the index of names"));
            }
        }
        messages = messages.saturating_add(thread.count);
        all_unread = all_unread.saturating_add(unread);
    }
    for (what, number, expected) in [
        ("messages", count(state, &THREAD_MESSAGES)?, messages),
        ("unread", count(state, &UNREAD_BY_THREAD)?, all_unread),
        ("names", count(state, &THREAD_NAMES)?, names),
        ("recent", count(state, &RECENT_THREADS)?, count(state, &THREADS)?),
    ] {
        if number != expected {
            found.push(format!("threads: {what} is {number} and should be {expected}"));
        }
    }
    Ok(())
}

fn nodes(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let tick = clock::clock(state)?.tick;
    for row in rows!(NODES, state) {
        let (node, record) = row?;
        if record.due.is_none() && !MEMBERS.has(state, node)? {
            found.push(format!("node {node}: is noted as {record:?} and is no member"));
        }
        if let Some(due) = record.due {
            let timer = Due { due, kind: DueKind::Unread, id: format!("{node}"), generation: 1 };
            if !due::is_armed(state, &timer)? {
                found.push(format!("node {node}: its timer for unread mail does not stand"));
            }
        }
    }
    for key in UNREAD.keys(state, UNREAD.all(), Direction::Forward) {
        let (node, due, _) = key?;
        let record = liveness::row(state, node)?;
        let wanted = tick.saturating_add(due.saturating_sub(record.awake(tick)));
        let late = record.due.is_none_or(|due| due > wanted);
        if record.state == NodeState::Up && late {
            found.push(format!("node {node}: unread mail of {wanted} has the timer {record:?}"));
        }
    }
    Ok(())
}

fn notices(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut kept: u64 = 0;
    for row in rows!(NOTICE_WINDOWS, state) {
        let (id, window) = row?;
        let number = window.last.saturating_sub(window.deleted);
        kept = kept.saturating_add(number);
        let many = usize::try_from(number).map_or(true, |number| number > limits::NOTICES_MAX);
        if window.deleted > window.last || window.noticed > window.last || many {
            found.push(format!("notices of {id}: {window:?}"));
        }
        if conversations::caller_row(state, &id)?.is_none() {
            found.push(format!("notices of {id}: there is no such conversation"));
        }
    }
    for row in rows!(NOTICES, state) {
        let ((id, number), notice) = row?;
        let window = NOTICE_WINDOWS.get(state, &id)?.unwrap_or_default();
        if notice.number != number || number <= window.deleted || number > window.last {
            found.push(format!("notice {number} of {id}: {notice:?} in {window:?}"));
        }
    }
    let number = count(state, &NOTICES)?;
    if number != kept {
        found.push(format!("notices: {number} are there and should be {kept}"));
    }
    Ok(())
}

fn watches(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut waiting: BTreeMap<String, usize> = BTreeMap::new();
    for row in rows!(WATCHES, state) {
        let ((conversation, subscriber), watch) = row?;
        let timer = conversations::turns::expiry(&conversation, &subscriber, &watch);
        if !due::is_armed(state, &timer)? {
            found.push(format!("watch of {subscriber} on {conversation}: has no timer"));
        }
        if conversations::caller_row(state, &conversation)?.is_none() {
            found.push(format!("watch of {subscriber}: there is no conversation {conversation}"));
        }
        let number = waiting.entry(conversation).or_default();
        *number = number.saturating_add(1);
    }
    for (conversation, number) in waiting {
        if number > limits::WATCHES_MAX {
            found.push(format!("{number} wait for {conversation}"));
        }
    }
    for row in rows!(TURNS, state) {
        let (index, ended) = row?;
        if ended.turns.is_empty() || !is_due(state, DueKind::Turns, &format!("{index}"))? {
            found.push(format!("turns of entry {index}: nobody is told of {ended:?}"));
        }
    }
    Ok(())
}
