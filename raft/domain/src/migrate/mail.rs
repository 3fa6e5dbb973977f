//! Direct messages, which were plain, expired and had no threads up to version 28.

use minicbor::Decode;

use super::Pass;
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::mail::resealing::{self, Unsealed};
use crate::conversation::mail::tables::{
    ENVELOPES, INBOXES, MAIL_IDS, MAIL_TOTALS, TEXTS, THREAD_MESSAGES,
};
use crate::conversation::mail::{Inbox, Location, Text, eviction, threads, unread_by_people};
use crate::conversation::people;
use crate::conversation::reminders::{REMINDERS, Reminder};
use crate::kernel::codec::decode_value;
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Fault, Store};
use crate::protocol::command::DueKind;

/// The fields of an inbox that served the expiry. A current row has neither.
#[derive(Decode)]
struct Expiry {
    /// The last message that was deleted. All later ones were kept.
    #[n(1)]
    deleted: Option<u64>,
    /// The tick of the inbox's timer.
    #[n(12)]
    due: Option<u64>,
}

pub(super) fn passes() -> [Pass; 4] {
    [
        Pass { range: INBOXES.all(), migrate: end_expiry },
        Pass { range: MAIL_IDS.all(), migrate: index_message },
        Pass { range: TEXTS.all(), migrate: index_plain_text },
        Pass { range: REMINDERS.all(), migrate: index_plain_reminder },
    ]
}

/// Deletes the timer of an inbox, and counts its messages.
fn end_expiry(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let Expiry { deleted: Some(deleted), due } = decode_value(key, value)? else { return Ok(()) };
    let owner = INBOXES.parse(key)?;
    if let Some(due) = due {
        due::disarm(store, &Due { due, kind: DueKind::Mail, id: owner.clone(), generation: 1 })?;
    }

    let mut inbox: Inbox = decode_value(key, value)?;
    inbox.examined = deleted;
    inbox.count = inbox.last.saturating_sub(deleted);
    eviction::index(store, &owner, &mut inbox)?;
    INBOXES.put(store, &owner, &inbox)
}

/// Adds a message to its threads. The pass goes in the order of sending.
fn index_message(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let Location { owner, number } = decode_value(key, value)?;
    let envelope = ENVELOPES.require(store, (&owner, number))?;
    let pairs = threads::of_message(&owner, &envelope);
    let Some(&(own, other)) = pairs.first() else { return Ok(()) };
    if THREAD_MESSAGES.has(store, (own, other, envelope.id))? {
        return Ok(());
    }

    let recipient = CALLERS.require(store, &owner)?;
    threads::add(store, &recipient, &envelope)?;
    let mut inbox = INBOXES.require(store, &owner)?;
    if people::is_person(&owner) && inbox.is_unread(number, &envelope) {
        unread_by_people::add(store, (&owner, number), &mut inbox, &envelope)?;
        INBOXES.put(store, &owner, &inbox)?;
    }
    Ok(())
}

/// Has a plain message sealed later, by a machine of one of its sides. The migration has no keys.
fn index_plain_text(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let text: Text = decode_value(key, value)?;
    let (owner, number) = TEXTS.parse(key)?;
    let envelope = ENVELOPES.require(store, (&owner, number))?;
    if text.sealed.is_some() || !envelope.is_private() {
        return Ok(());
    }
    let mut totals = MAIL_TOTALS.require(store, ())?;
    resealing::add(store, envelope.id, &Unsealed::default(), &mut totals)?;
    MAIL_TOTALS.put(store, (), &totals)
}

/// Like [`index_plain_text`], for a pending reminder.
fn index_plain_reminder(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let reminder: Reminder = decode_value(key, value)?;
    if reminder.sealed.is_some() {
        return Ok(());
    }
    resealing::add_reminder(store, &reminder)
}
