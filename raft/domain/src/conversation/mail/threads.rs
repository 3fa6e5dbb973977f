//! Threads: the index of direct messages by their two sides. Users see a *conversation*.
//!
//! A person has a thread of their own with each other side. So two people have two threads with
//! the same messages, and one of them can delete theirs. Two agents share one thread, without
//! broadcasts and notifications.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CallerId as _, NodeId};

use super::{Envelope, Location, ReceiptState, Subject, receipt};
use crate::conversation::chat::CLUSTER;
use crate::conversation::conversations::CallerRow;
use crate::conversation::mail::tables::{
    self, RECENT_THREADS, THREAD_MESSAGES, THREAD_NAMES, THREADS,
};
use crate::conversation::people::is_person;
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::protocol::limits;

/// The other side of the notifications that repeat a post, a task or a vote. No id is like this.
pub const POINTERS: &str = "@";

/// The key of a thread: a person and the other side, or two agents in the order of their ids.
pub type Pair<'a> = (&'a str, &'a str);

/// A side of a thread, as of the newest message. An inactive agent has no other row.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Side {
    /// The id.
    #[n(0)]
    pub id: String,
    /// The name.
    #[n(1)]
    pub name: String,
    /// The home node.
    #[n(2)]
    pub home: NodeId,
}

/// A thread with at least one message.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Thread {
    /// The person, or the first agent.
    #[n(0)]
    pub own: Side,
    /// The other side.
    #[n(1)]
    pub other: Side,
    /// The newest message's id.
    #[n(2)]
    pub newest: u64,
    /// The newest message's time, in milliseconds since 1970.
    #[n(3)]
    pub at: u64,
    /// The number of messages.
    #[n(4)]
    pub count: u64,
    /// The number of messages that the person has not read, without those that have a card.
    #[n(5)]
    pub unread: u64,
    /// The id of the message that gives the thread its place in [`recent`].
    #[n(6)]
    pub place: u64,
}

impl Thread {
    /// Returns the key.
    #[must_use]
    pub fn pair(&self) -> Pair<'_> {
        (&self.own.id, &self.other.id)
    }

    /// Returns the first part of its key in the index of names. Only threads of people have one,
    /// except those of notifications, whose entries have no rows to spare.
    pub(crate) fn indexed_name(&self) -> Option<String> {
        let Side { id, name, .. } = &self.other;
        let id = id.as_str();
        if !is_person(&self.own.id) || id == CLUSTER || id == POINTERS {
            return None;
        }
        let name = if name.is_empty() { id.caller_kind().person().unwrap_or(id) } else { name };
        Some(name_key(name))
    }
}

/// Returns a name in the form of the index, in which `codex` is a prefix of `codex@api`, but not of
/// `codex2`.
fn name_key(name: &str) -> String {
    format!("{}@", name.to_ascii_lowercase())
}

/// A message of a thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The recipient's id.
    pub to: String,
    /// The message's metadata.
    pub envelope: Envelope,
    /// Its text. Releases up to 0.28 deleted texts after they were read.
    pub text: Option<String>,
    /// The delivery state.
    pub state: ReceiptState,
    /// True if its recipient is a person who has not read it.
    pub is_unread: bool,
}

impl Envelope {
    /// Returns whether it is a request that the Inbox shows as a card, while it is open.
    #[must_use]
    pub fn has_card(&self) -> bool {
        matches!(self.subject, Some(Subject::Work(..) | Subject::Review(_) | Subject::Vote(..)))
    }

    /// Returns the other side of its thread, for a recipient who is a person.
    pub(crate) fn thread(&self) -> &str {
        let has_room = matches!(self.subject, Some(Subject::Mention(..) | Subject::Meeting(_)));
        if has_room || self.has_card() { POINTERS } else { &self.from }
    }
}

/// Returns the threads to which a message is added.
pub(crate) fn of_message<'a>(to: &'a str, envelope: &'a Envelope) -> Vec<Pair<'a>> {
    let from = envelope.from.as_str();
    let mut pairs = Vec::new();
    if is_person(to) {
        pairs.push((to, envelope.thread()));
    }
    if is_person(from) && from != to {
        pairs.push((from, to));
    }
    if pairs.is_empty() && from != CLUSTER && envelope.broadcast.is_none() {
        pairs.push((from.min(to), from.max(to)));
    }
    pairs
}

/// Returns the list in which a thread is: a person's, or that of all agents.
pub(crate) fn list_of((own, _): Pair<'_>) -> &str {
    if is_person(own) { own } else { "" }
}

/// Adds a new message to its threads.
pub(crate) fn add(state: &mut dyn Store, to: &CallerRow, envelope: &Envelope) -> Result<(), Fault> {
    let side = |id: &str| {
        if id == to.id {
            Side { id: id.into(), name: to.name.clone(), home: to.home }
        } else {
            Side { id: id.into(), name: envelope.from_name.clone(), home: envelope.node }
        }
    };
    let minute = |at: u64| at.checked_div(limits::TOUCH_TICKS);
    // An entry may have dozens of these, and no rows to spare.
    let is_one_of_many = envelope.from == CLUSTER || envelope.broadcast.is_some();

    for pair @ (own, other) in of_message(&to.id, envelope) {
        let before = THREADS.get(state, pair)?;
        let mut thread = Thread {
            own: side(own),
            other: side(other),
            newest: envelope.id,
            at: envelope.at,
            count: before.as_ref().map_or(0, |it| it.count).saturating_add(1),
            unread: before.as_ref().map_or(0, |it| it.unread),
            place: before.as_ref().map_or(envelope.id, |it| it.place),
        };

        // A busy thread moves once a minute, so that readers of the list pass few deleted rows.
        if let Some(before) = &before
            && !is_one_of_many
            && minute(before.at) != minute(envelope.at)
        {
            RECENT_THREADS.delete(state, (list_of(pair), before.place))?;
            thread.place = envelope.id;
        }
        if thread.place == envelope.id {
            RECENT_THREADS.put(
                state,
                (list_of(pair), thread.place),
                &(own.into(), other.into()),
            )?;
        }

        let old_name = before.as_ref().and_then(Thread::indexed_name);
        if let Some(name) = thread.indexed_name()
            && old_name.as_ref() != Some(&name)
        {
            if let Some(old_name) = &old_name {
                THREAD_NAMES.delete(state, (old_name, own, other))?;
            }
            THREAD_NAMES.put(state, (&name, own, other), &())?;
        }
        THREADS.put(state, pair, &thread)?;
        THREAD_MESSAGES.put(state, (own, other, envelope.id), &())?;
    }
    Ok(())
}

/// Removes a message from a thread that has it, and the thread with its last message.
pub(super) fn remove(state: &mut dyn Store, pair: Pair<'_>, id: u64) -> Result<(), Fault> {
    let mut thread = THREADS.require(state, pair)?;
    THREAD_MESSAGES.delete(state, (pair.0, pair.1, id))?;
    thread.count = thread.count.saturating_sub(1);
    if thread.count > 0 {
        return THREADS.put(state, pair, &thread);
    }
    RECENT_THREADS.delete(state, (list_of(pair), thread.place))?;
    if let Some(name) = thread.indexed_name() {
        THREAD_NAMES.delete(state, (&name, pair.0, pair.1))?;
    }
    THREADS.delete(state, pair)
}

/// Returns a thread.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn get(state: &dyn Read, pair: Pair<'_>) -> Result<Option<Thread>, Fault> {
    THREADS.get(state, pair)
}

/// Returns whether a thread has a message.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has(state: &dyn Read, (own, other): Pair<'_>, id: u64) -> Result<bool, Fault> {
    THREAD_MESSAGES.has(state, (own, other, id))
}

/// Returns a person's threads, or else those between agents, that have a place before `before`.
/// The most recently active one comes first, to within a minute.
pub fn recent<'a>(
    state: &'a dyn Read,
    person: Option<&str>,
    before: u64,
) -> impl Iterator<Item = Result<Thread, Fault>> + use<'a> {
    let list = person.unwrap_or_default();
    let end = Some(RECENT_THREADS.key((list, before)));
    let range = KeyRange { start: RECENT_THREADS.key((list, 0)), end };
    RECENT_THREADS.rows(state, range, Direction::Reverse).map(move |row| {
        let (_, (own, other)) = row?;
        THREADS.require(state, (&own, &other))
    })
}

/// Returns all threads of a person, in the order of the other sides' ids.
pub fn of_person<'a>(
    state: &'a dyn Read,
    person: &str,
) -> impl Iterator<Item = Result<Thread, Fault>> + use<'a> {
    let range = THREADS.prefix_range::<String>(person);
    THREADS.rows(state, range, Direction::Forward).map(|row| Ok(row?.1))
}

/// Returns a person's threads whose other side is named `name` or `name@...`, ignoring case. A side
/// without a name is found by its id, without `person:`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn named(state: &dyn Read, person: &str, name: &str) -> Result<Vec<Thread>, Fault> {
    let range = THREAD_NAMES.text_prefix_range(&name_key(name));
    let mut found = Vec::new();
    for key in THREAD_NAMES.keys(state, range, Direction::Forward) {
        let (_, own, other) = key?;
        if own == person {
            found.push(THREADS.require(state, (person, &other))?);
        }
    }
    Ok(found)
}

/// Returns the ids of at most `limit` messages before the id `before`, newest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn before(
    state: &dyn Read,
    (own, other): Pair<'_>,
    before: u64,
    limit: usize,
) -> Result<Vec<u64>, Fault> {
    let end = Some(THREAD_MESSAGES.key((own, other, before)));
    let range = KeyRange { start: THREAD_MESSAGES.key((own, other, 0)), end };
    let keys = THREAD_MESSAGES.keys(state, range, Direction::Reverse);
    keys.take(limit).map(|key| Ok(key?.2)).collect()
}

/// Returns the ids of at most `limit` messages after the id `after`, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn after(
    state: &dyn Read,
    (own, other): Pair<'_>,
    after: u64,
    limit: usize,
) -> Result<Vec<u64>, Fault> {
    let start = THREAD_MESSAGES.key((own, other, after.saturating_add(1)));
    let range = KeyRange { start, end: Some(THREAD_MESSAGES.key((own, other, u64::MAX))) };
    let keys = THREAD_MESSAGES.keys(state, range, Direction::Forward);
    keys.take(limit).map(|key| Ok(key?.2)).collect()
}

/// Loads a message that a thread has.
///
/// # Errors
/// A fault if the state cannot be read, or has no such message.
pub fn message(state: &dyn Read, id: u64) -> Result<Stored, Fault> {
    let Location { owner, number } = tables::MAIL_IDS.require(state, id)?;
    let envelope = tables::ENVELOPES.require(state, (&owner, number))?;
    let inbox = tables::INBOXES.require(state, &owner)?;
    let of_copy = envelope.forwarded_as.map(|_| receipt(state, &envelope.from, id)).transpose()?;
    let text = tables::TEXTS.get(state, (&owner, number))?;
    Ok(Stored {
        text: text.map(|text| text.show(state, &envelope)).transpose()?,
        state: of_copy.flatten().map_or(inbox.receipt_state(number, &envelope), |it| it.state),
        is_unread: is_person(&owner) && inbox.is_unread(number, &envelope),
        to: owner,
        envelope,
    })
}
