//! Messages that were read from a node's outbox before the log had them.
//!
//! Unread messages from other machines may precede such a message, so the reader's cursor cannot
//! always move past it. The envelope records the read instead, and nodes skip the message.

use alloc::collections::BTreeSet;

use super::inbox::{Owner, save};
use super::{Location, numbers, open, unread_by_people};
use crate::conversation::mail::tables;
use crate::conversation::{chat, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::{IdRange, Reply};

/// Marks one message as read. The reader's status and home do not change.
pub(super) fn mark_read(
    context: &mut Context<'_>,
    message: u64,
    is_confirmed: bool,
) -> Result<Reply, CommandError> {
    let Some(Location { owner, number }) = tables::MAIL_IDS.get(context.state, message)? else {
        return Err(Rejection::not_found(EntityKind::Message, message).into());
    };
    let mut envelope = tables::ENVELOPES.require(context.state, (&owner, number))?;
    if context.caller.is_some() || envelope.node != context.node || envelope.from == chat::CLUSTER {
        let what = "only the machine that queued a message can mark it as read";
        return Err(Rejection::forbidden(what).into());
    }

    envelope.local_read = envelope.local_read.max(Some(is_confirmed));
    tables::ENVELOPES.put(context.state, (&owner, number), &envelope)?;

    if is_confirmed {
        let before = tables::INBOXES.require(context.state, owner.as_str())?;
        let mut after = before;
        after.last_seen_locally = before.last_seen_locally.max(Some(number));
        unread_by_people::remove(context.state, (&owner, number), &mut after, &envelope)?;

        // The cursor can pass the message only if nothing unread precedes it.
        if number == before.cursor.seen.saturating_add(1) {
            after.cursor.taken = before.cursor.taken.max(number);
            after.cursor.offered = before.cursor.offered.max(number);
            after.cursor.seen = number;
        }

        let reader = Owner::load(context.state, &owner)?;
        save(context, reader, Some(&before), after)?;
    }

    context.events.push(Event::Inbox { conversation: owner });
    Ok(Reply::Done)
}

/// Returns the numbers of the messages beyond a reader's cursor that it has from an outbox.
///
/// At most 4,096 messages are examined. Returns `None` if the inbox never had such a message, on
/// either side of the cursor. The set of a person is empty: [`super::unread`] leaves those out.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn read_out_of_order(state: &dyn Read, reader: &str) -> Result<Option<BTreeSet<u64>>, Fault> {
    let last = tables::INBOXES.get(state, reader)?.and_then(|inbox| inbox.last_seen_locally);
    let Some(upto) = last else { return Ok(None) };
    let mut found = BTreeSet::new();
    if !people::is_person(reader)
        && let Some((_, after)) = open(state, reader)?
        && after < upto
    {
        let range = numbers(&tables::ENVELOPES, reader, IdRange { after, upto });
        let rows = tables::ENVELOPES.rows(state, range, Direction::Reverse);
        for row in rows.take(limits::TAKE_SCAN_ROWS_MAX) {
            let ((_, number), envelope) = row?;
            found.extend(envelope.was_seen_locally().then_some(number));
        }
    }
    Ok(Some(found))
}
