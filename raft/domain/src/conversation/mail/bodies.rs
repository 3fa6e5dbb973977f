//! The stored texts of messages, and their opening for readers.
//!
//! A message between peers is sealed for the owners of its two sides. Notifications from nexus are
//! plain, because they only repeat shared data; reminders are the exception. Only a node's view
//! opens a text, so `apply` must not use these queries.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::resealing::predates_takeover;
use super::{Envelope, Location, Subject, heading_of, numbers};
use crate::cluster::{self, keys};
use crate::conversation::chat::CLUSTER;
use crate::conversation::mail::tables;
use crate::conversation::ownership::owner_of_caller;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits;
use crate::protocol::reply::IdRange;
use crate::protocol::sealed::Sealed;

/// The text that is shown in place of a message that this node cannot open yet.
pub const LOCKED: &str = "This message is encrypted, and this machine has no key for it yet. It \
                          opens when a machine of its sender or of its previous reader is online. \
                          After losing all your machines, open it with \
                          `nexus restore FILE --keys-only`.";
/// The text that is shown in place of a message that no machine can open.
pub const LOST: &str = "This message is encrypted with a key that no machine of this cluster has. \
                        Only a backup of its sender or its recipient can open it.";

/// A message's text.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Text {
    /// The plain text. Before a sealed one, it is empty or the heading of a reminder.
    #[n(0)]
    pub(crate) text: String,
    /// The sealed text.
    #[n(1)]
    pub(crate) sealed: Option<Sealed>,
}

impl Text {
    /// Returns the plain text; `None` if this node cannot open it.
    pub(super) fn open(self, state: &dyn Read) -> Option<String> {
        match &self.sealed {
            Some(sealed) => state.unseal(sealed).map(|rest| format!("{}{rest}", self.text)),
            None => Some(self.text),
        }
    }

    /// Returns the text for a reader, or the reason why this node cannot open it.
    pub(super) fn show(self, state: &dyn Read, envelope: &Envelope) -> Result<String, Fault> {
        with_quote(state, envelope, self.open_or_explain(state)?)
    }

    /// Like [`Self::show`], for a text without an envelope.
    pub(crate) fn open_or_explain(self, state: &dyn Read) -> Result<String, Fault> {
        let Some(sealed) = &self.sealed else { return Ok(self.text) };
        match state.unseal(sealed) {
            Some(rest) => Ok(format!("{}{rest}", self.text)),
            None => Ok(if is_lost(state, sealed)? { LOST } else { LOCKED }.into()),
        }
    }

    /// Returns whether a reader has to wait for a key. Nobody waits for a message that is lost, or
    /// older than the takeover of their name, because it would block the later ones for ever.
    fn is_locked(&self, state: &dyn Read, reader: &str, number: u64) -> Result<bool, Fault> {
        let Some(sealed) = &self.sealed else { return Ok(false) };
        if state.unseal(sealed).is_some() || is_lost(state, sealed)? {
            return Ok(false);
        }

        let id = tables::ENVELOPES.require(state, (reader, number))?.id;
        let owner = owner_of_caller(state, reader)?;
        Ok(!predates_takeover(state, id, owner.as_deref())?)
    }
}

/// Adds the question's first line to the notification that it has no answer. The quote tells an
/// asker's questions apart, and is not stored, because notifications are plain.
fn with_quote(state: &dyn Read, envelope: &Envelope, text: String) -> Result<String, Fault> {
    let Some(Subject::Unanswered(question)) = envelope.subject else { return Ok(text) };
    Ok(match by_id(state, question)?.and_then(|asked| asked.open(state)) {
        Some(asked) => format!("{}: {}", text.trim_end_matches('.'), heading_of(&asked)),
        None => text,
    })
}

/// Returns the stored text of a message.
pub(super) fn by_id(state: &dyn Read, id: u64) -> Result<Option<Text>, Fault> {
    let Some(Location { owner, number }) = tables::MAIL_IDS.get(state, id)? else {
        return Ok(None);
    };
    tables::TEXTS.get(state, (&owner, number))
}

/// Returns the people who can open a sealed text, under their present names.
pub(crate) fn holders(state: &dyn Read, sealed: &Sealed) -> Result<Vec<String>, Fault> {
    let mut found = Vec::new();
    for key in [&sealed.from].into_iter().chain((sealed.to != sealed.from).then_some(&sealed.to)) {
        if let Some(person) = keys::person_of_key(state, key)? {
            found.push(owner_of_caller(state, &person)?.unwrap_or(person));
        }
    }
    Ok(found)
}

/// Returns whether no machine has a key for a text, or will get one.
pub(super) fn is_lost(state: &dyn Read, sealed: &Sealed) -> Result<bool, Fault> {
    Ok(!keys::is_within_reach(state, &sealed.from)? && !keys::is_within_reach(state, &sealed.to)?)
}

/// Cuts a range of an inbox before its first locked message. Examines at most `limit` and 50.
pub(super) fn until_locked(
    state: &dyn Read,
    reader: &str,
    range: IdRange,
    limit: u32,
) -> Result<IdRange, Fault> {
    if range.after >= range.upto {
        return Ok(range);
    }
    let most = usize::try_from(limit.min(limits::MAIL_READ_MAX)).unwrap_or(usize::MAX);
    let keys = numbers(&tables::TEXTS, reader, range);
    for row in tables::TEXTS.rows(state, keys, Direction::Forward).take(most) {
        let ((_, number), text) = row?;
        if text.is_locked(state, reader, number)? {
            return Ok(IdRange { upto: number.saturating_sub(1), ..range });
        }
    }
    Ok(range)
}

/// Returns the limit for a `Take` from a range: `count`, or the number of messages before a locked
/// one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn takeable(state: &dyn Read, reader: &str, range: IdRange, count: u32) -> Result<u32, Fault> {
    let open = until_locked(state, reader, range, count)?;
    if open == range {
        return Ok(count);
    }
    let keys = numbers(&tables::ENVELOPES, reader, open);
    let before = tables::ENVELOPES.count(state, keys, usize::try_from(count).unwrap_or(0))?;
    Ok(u32::try_from(before).unwrap_or(count))
}

/// Returns whether a message waits for a key that this node lacks. It must then stay unread.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_locked(state: &dyn Read, id: u64) -> Result<bool, Fault> {
    let Some(Location { owner, number }) = tables::MAIL_IDS.get(state, id)? else {
        return Ok(false);
    };
    let text = tables::TEXTS.get(state, (&owner, number))?;
    text.map_or(Ok(false), |text| text.is_locked(state, &owner, number))
}

/// Returns whether the first message that a reader has not been offered is locked.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_next_locked(state: &dyn Read, reader: &str) -> Result<bool, Fault> {
    let inbox = tables::INBOXES.get(state, reader)?.unwrap_or_default();
    let range = IdRange { after: inbox.cursor.offered, upto: inbox.last };
    Ok(until_locked(state, reader, range, 1)? != range)
}

/// Returns all kept messages, inbox by inbox: the recipient, the envelope, and the text unless an
/// earlier release has deleted it.
pub fn all(
    state: &dyn Read,
) -> impl Iterator<Item = Result<(String, Envelope, Option<String>), Fault>> {
    let rows = tables::ENVELOPES.rows(state, tables::ENVELOPES.all(), Direction::Forward);
    rows.map(|row| {
        let ((owner, number), envelope) = row?;
        let text = tables::TEXTS.get(state, (&owner, number))?;
        let text = text.map(|text| text.show(state, &envelope)).transpose()?;
        Ok((owner, envelope, text))
    })
}

/// Returns whether a message belongs to a person whose key the reader of the state has, or to one
/// of their agents. A plain message is everybody's if its sides have no owner, or nobody has a key,
/// as in the backup of an earlier release.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_own(state: &dyn Read, recipient: &str, envelope: &Envelope) -> Result<bool, Fault> {
    let sealed = by_id(state, envelope.id)?.and_then(|text| text.sealed);
    let sides = [owner_of_caller(state, recipient)?, sender_owner(state, envelope)?];
    is_own_text(state, sealed.as_ref(), sides)
}

/// Like [`is_own`], given the box of a text and the owners of its two sides.
pub(crate) fn is_own_text(
    state: &dyn Read,
    sealed: Option<&Sealed>,
    sides: [Option<String>; 2],
) -> Result<bool, Fault> {
    if let Some(sealed) = sealed {
        return Ok(state.has_secret(&sealed.from) || state.has_secret(&sealed.to));
    }

    let owners: Vec<String> = sides.into_iter().flatten().collect();
    for owner in &owners {
        if keys::current_key(state, owner)?.is_some_and(|key| state.has_secret(&key)) {
            return Ok(true);
        }
    }
    let has_keys = keys::PUBLISHED_KEYS.count(state, keys::PUBLISHED_KEYS.all(), 1)? > 0;
    Ok(owners.is_empty() || !has_keys)
}

/// Returns the owner of a message's sender, which may have been removed.
pub(super) fn sender_owner(state: &dyn Read, envelope: &Envelope) -> Result<Option<String>, Fault> {
    // The node of a notification is only the one that proposed its entry.
    if envelope.from == CLUSTER {
        return Ok(None);
    }
    match owner_of_caller(state, &envelope.from)? {
        // The node of a copy is that of the successor.
        None if envelope.copy_of.is_none() => cluster::owner_of(state, envelope.node),
        owner => Ok(owner),
    }
}
