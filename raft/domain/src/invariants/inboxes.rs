//! Invariants between inboxes, their messages, notices, watches and timers.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{count, is_due, rows, timers};
use crate::cluster::liveness;
use crate::cluster::tables::{MEMBERS, NODES};
use crate::conversation::conversations;
use crate::conversation::conversations::tables::{TURNS, WATCHES};
use crate::conversation::mail::tables::{
    ENVELOPES, INBOXES, MAIL_IDS, MAIL_TOTALS, SENT, TEXTS, UNREAD,
};
use crate::conversation::mail::{Inbox, expected_timer, expected_unread_entry};
use crate::conversation::notices::{NOTICE_WINDOWS, NOTICES};
use crate::kernel::clock;
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DueKind;
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    inboxes(state, found)?;
    messages(state, found)?;
    nodes(state, found)?;
    notices(state, found)?;
    watches(state, found)
}

fn inboxes(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut waiting: u64 = 0;
    let mut kept: u64 = 0;
    let mut texts: u64 = 0;
    let mut bytes: u64 = 0;
    let mut armed = BTreeMap::new();
    for Due { due, id, .. } in timers(state, DueKind::Mail)? {
        if armed.insert(id.clone(), due).is_some() {
            found.push(format!("inbox of {id}: has two timers"));
        }
    }
    for row in rows!(INBOXES, state) {
        let (id, inbox) = row?;
        check_marks(&id, &inbox, found);
        kept = kept.saturating_add(inbox.last.saturating_sub(inbox.deleted));
        texts = texts.saturating_add(inbox.last.saturating_sub(inbox.swept));
        bytes = bytes.saturating_add(inbox.bytes);
        waiting = waiting.saturating_add(u64::from(inbox.unread_entry.is_some()));
        let Some(reader) = conversations::caller_row(state, &id)? else {
            found.push(format!("inbox of {id}: there is no such conversation"));
            continue;
        };
        if expected_unread_entry(state, &id, reader.home, &inbox)? != inbox.unread_entry {
            found.push(format!("inbox of {id}: waits at {:?}", inbox.unread_entry));
        }
        if let Some(unread_entry) = inbox.unread_entry
            && !UNREAD.has(state, (unread_entry.node, unread_entry.due, &id))?
        {
            found.push(format!("inbox of {id}: is not in the index of what lies unread"));
        }
        let wanted = expected_timer(state, &id, &inbox)?;
        let late = wanted.is_some_and(|wanted| inbox.due.is_none_or(|due| due > wanted));
        let stands = armed.remove(&id);
        if late || stands != inbox.due {
            let due = inbox.due;
            found.push(format!("inbox of {id}: wants {wanted:?}, has {due:?}, stands {stands:?}"));
        }
    }
    for (id, due) in armed {
        found.push(format!("timer {due} of the inbox of {id}: there is no such inbox"));
    }
    let totals = MAIL_TOTALS.get(state, ())?.unwrap_or_default();
    for (what, number, expected) in [
        ("index of unread", count(state, &UNREAD)?, waiting),
        ("total", totals.kept, kept),
        ("bytes", totals.bytes, bytes),
        ("envelopes", count(state, &ENVELOPES)?, kept),
        ("texts", count(state, &TEXTS)?, texts),
        ("ids", count(state, &MAIL_IDS)?, kept),
        ("sent", count(state, &SENT)?, kept),
    ] {
        if number != expected {
            found.push(format!("mail: {what} is {number} and should be {expected}"));
        }
    }
    Ok(())
}

fn check_marks(id: &str, inbox: &Inbox, found: &mut Vec<String>) {
    let cursor = inbox.cursor;
    let order = [
        inbox.deleted,
        inbox.swept,
        inbox.sweep_to,
        cursor.seen,
        cursor.taken,
        cursor.offered,
        inbox.last,
    ];
    let between = |mark: u64| (inbox.deleted..=inbox.last).contains(&mark);
    if !order.is_sorted() || !between(inbox.announced) || !between(inbox.notified) {
        found.push(format!("inbox of {id}: its marks are out of order: {inbox:?}"));
    }
    if cursor.seen > inbox.swept && inbox.sweep_to == inbox.swept {
        found.push(format!("inbox of {id}: nothing removes the texts that were seen: {inbox:?}"));
    }
    if inbox.last.saturating_sub(inbox.swept) > limits::INBOX_MESSAGES_MAX
        || inbox.bytes > limits::INBOX_BYTES_MAX
    {
        found.push(format!("inbox of {id}: holds too much: {inbox:?}"));
    }
}

fn messages(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut bytes: BTreeMap<String, u64> = BTreeMap::new();
    for row in rows!(ENVELOPES, state) {
        let ((owner, number), envelope) = row?;
        let inbox = INBOXES.get(state, &owner)?.unwrap_or_default();
        if number <= inbox.deleted || number > inbox.last {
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
        if text.is_some() != (number > inbox.swept) {
            found.push(format!("message {number} of {owner}: its text does not fit {inbox:?}"));
        }
        if let Some(text) = text {
            let length = u64::try_from(text.text.len()).unwrap_or(u64::MAX);
            if length != envelope.bytes {
                found.push(format!("message {number} of {owner}: its text has {length} bytes"));
            }
            let sum = bytes.entry(owner).or_default();
            *sum = sum.saturating_add(length);
        }
    }
    for row in rows!(INBOXES, state) {
        let (id, inbox) = row?;
        let sum = bytes.get(&id).copied().unwrap_or_default();
        if inbox.bytes != sum {
            found.push(format!("inbox of {id}: has {sum} bytes, counted {}", inbox.bytes));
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
