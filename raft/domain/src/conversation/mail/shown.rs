//! Messages that their reader has without a `read`: a notice has quoted them whole, or the reader
//! has answered them.

use super::inbox::save;
use super::{Inbox, Location, unread_by_people};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::mail::tables;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// Applies a node's report of the messages that one of its agents was shown in full.
pub(super) fn report(
    context: &mut Context<'_>,
    reader: &str,
    messages: &[u64],
) -> Result<Reply, CommandError> {
    conversations::check_id_in("reader", reader)?;
    if messages.len() > limits::MAIL_SHOWN_MAX {
        return Err(Rejection::invalid("messages", "must be at most 50").into());
    }
    let row = conversations::caller_row(context.state, reader)?;
    let Some(row) = row.filter(|row| row.home == context.node) else { return Ok(Reply::Done) };

    for id in messages {
        let location = tables::MAIL_IDS.get(context.state, *id)?;
        if let Some(Location { number, .. }) = location.filter(|it| it.owner == row.id) {
            mark(context, &row, number)?;
        }
    }
    Ok(Reply::Done)
}

/// Marks one message as read. If unread ones precede it, its envelope records that, and nodes skip
/// it as they skip one that was read from an outbox.
pub(super) fn mark(
    context: &mut Context<'_>,
    reader: &CallerRow,
    number: u64,
) -> Result<(), Fault> {
    let before = tables::INBOXES.require(context.state, reader.id.as_str())?;
    if number <= before.cursor.seen {
        return Ok(());
    }

    let mut after = before;
    if number == before.cursor.seen.saturating_add(1) {
        advance(context, &reader.id, &mut after, number)?;
    } else {
        let key = (reader.id.as_str(), number);
        let mut envelope = tables::ENVELOPES.require(context.state, key)?;
        envelope.local_read = Some(true);
        tables::ENVELOPES.put(context.state, key, &envelope)?;
        after.last_seen_locally = before.last_seen_locally.max(Some(number));
        unread_by_people::remove(context.state, key, &mut after, &envelope)?;
    }

    context.events.push(Event::Inbox { conversation: reader.id.clone() });
    save(context, reader.into(), Some(&before), after)
}

/// Moves the cursor past a message, and past those after it that were read out of order.
fn advance(
    context: &Context<'_>,
    reader: &str,
    inbox: &mut Inbox,
    number: u64,
) -> Result<(), Fault> {
    let upto = last_in_a_row(context.state, reader, number)?;
    inbox.cursor.taken = inbox.cursor.taken.max(upto);
    inbox.cursor.offered = inbox.cursor.offered.max(upto);
    inbox.cursor.seen = upto;
    Ok(())
}

/// Returns the last of the messages right after `number` that were read out of order, or `number`.
pub(super) fn last_in_a_row(state: &dyn Read, reader: &str, number: u64) -> Result<u64, Fault> {
    let mut upto = number;
    for _ in 0..limits::MAIL_SHOWN_MAX {
        let next = upto.saturating_add(1);
        let envelope = tables::ENVELOPES.get(state, (reader, next))?;
        if envelope.is_none_or(|envelope| !envelope.was_seen_locally()) {
            break;
        }
        upto = next;
    }
    Ok(upto)
}
