//! Tells which messages have reached their reader, for those who wait for an answer.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Envelope, Location, numbers, open, report, sent};
use crate::conversation::conversations::caller_row;
use crate::conversation::mail::tables;
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::Client;
use crate::protocol::limits::{MAIL_READ_MAX, TAKE_SCAN_ROWS_MAX};
use crate::protocol::reply::IdRange;

/// Returns the first envelopes of a range, with their numbers.
fn envelopes(
    state: &dyn Read,
    reader: &str,
    range: IdRange,
) -> Result<Vec<(u64, Envelope)>, Fault> {
    if range.after >= range.upto {
        return Ok(Vec::new());
    }
    let keys = numbers(&tables::ENVELOPES, reader, range);
    let rows = tables::ENVELOPES.rows(state, keys, Direction::Forward);
    let rows = rows.take(usize::try_from(MAIL_READ_MAX).unwrap_or(usize::MAX));
    rows.map(|row| row.map(|((_, number), envelope)| (number, envelope))).collect()
}

/// Returns whether a message was shown to its reader: a hook has announced it, or a `read` has
/// returned it, unless that result is known to be lost. The reader's node may know that the
/// messages up to the number `shown` were announced before the log does.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_reached(state: &dyn Read, id: u64, shown: u64) -> Result<bool, Fault> {
    let Some(Location { owner, number }) = tables::MAIL_IDS.get(state, id)? else {
        return Ok(false);
    };
    let (inbox, returned) = open(state, &owner)?.unwrap_or_default();
    if number <= inbox.announced.max(returned).max(shown) {
        return Ok(true);
    }
    Ok(tables::ENVELOPES.require(state, (&owner, number))?.local_read.is_some())
}

/// Like [`has_reached`], but a result that may be lost does not count. The reader must then have
/// confirmed the message, or have been offered it twice. Without hooks, a notice counts neither: it
/// is only attached to the result of another call, where a bot does not look.
pub(super) fn is_known_to_reader(state: &dyn Read, id: u64) -> Result<bool, Fault> {
    let Some(Location { owner, number }) = tables::MAIL_IDS.get(state, id)? else {
        return Ok(false);
    };
    let (inbox, returned) = open(state, &owner)?.unwrap_or_default();
    let is_instance = caller_row(state, &owner)?.is_some_and(|row| row.client == Client::Instance);
    if !is_instance && inbox.cursor.repeated.is_none() {
        return has_reached(state, id, 0);
    }

    let envelope = tables::ENVELOPES.require(state, (&owner, number))?;
    if !inbox.is_last_read_in_doubt {
        return Ok(number <= returned || envelope.local_read.is_some());
    }
    let known = inbox.cursor.repeated.unwrap_or_default().max(inbox.cursor.seen);
    Ok(number <= known || envelope.was_seen_locally())
}

/// Returns how many of the unread messages that were announced still have to be read. A notice
/// lists `listed_max` messages, and has the whole text of the short ones.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unshown(
    state: &dyn Read,
    reader: &str,
    shown: u64,
    listed_max: usize,
) -> Result<u64, Fault> {
    let Some((inbox, after)) = open(state, reader)? else { return Ok(0) };
    let upto = inbox.announced.max(shown.min(inbox.last));
    let mut announced = envelopes(state, reader, IdRange { after, upto })?;
    announced.retain(|(_, envelope)| envelope.answered_by.is_none());
    // Quoted messages stay in the inbox until they are read, so a long backlog counts as unread.
    let has_backlog = upto.saturating_sub(after) > u64::from(MAIL_READ_MAX);
    if announced.len() <= listed_max && !has_backlog {
        announced.retain(|(_, envelope)| !envelope.is_short());
        return Ok(u64::try_from(announced.len()).unwrap_or(u64::MAX));
    }
    Ok(upto.saturating_sub(after))
}

/// Returns whether a message that may wake a reader has not been announced.
pub(super) fn has_waking(state: &dyn Read, reader: &str) -> Result<bool, Fault> {
    let Some((inbox, start)) = open(state, reader)? else { return Ok(false) };
    let fresh = IdRange { after: inbox.announced.max(start), upto: inbox.last };
    let keys = numbers(&tables::ENVELOPES, reader, fresh);
    for (examined, row) in tables::ENVELOPES.rows(state, keys, Direction::Forward).enumerate() {
        if row?.1.wake || examined >= TAKE_SCAN_ROWS_MAX {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the sender of the last message that a prompt has of a range.
pub(crate) fn last_sender(
    state: &dyn Read,
    reader: &str,
    range: IdRange,
) -> Result<Option<String>, Fault> {
    Ok(envelopes(state, reader, range)?.pop().map(|(_, envelope)| envelope.from))
}

/// Returns an agent's unread messages after the number `known`.
pub(crate) fn next_after(state: &dyn Read, agent: &str, known: u64) -> Result<IdRange, Fault> {
    let inbox = tables::INBOXES.get(state, agent)?.unwrap_or_default();
    Ok(IdRange { after: known.max(inbox.cursor.offered), upto: inbox.last })
}

/// Returns the messages after the number `known` on which an agent cannot have acted, if one of
/// them may wake it. A notice counts only if the agent has sent a message since: it may have come
/// after the agent's last step.
pub(crate) fn unheard(state: &dyn Read, agent: &str, known: u64) -> Result<Option<IdRange>, Fault> {
    let inbox = tables::INBOXES.get(state, agent)?.unwrap_or_default();
    let newest_sent = sent(state, agent, None, 1)?.pop().map_or(0, |receipt| receipt.id);
    let mut range = next_after(state, agent, known)?;
    let mut wakes = false;
    for (number, envelope) in envelopes(state, agent, range)? {
        if number <= inbox.announced && envelope.id < newest_sent {
            range.after = number;
        } else {
            wakes |= envelope.wake;
        }
    }
    Ok(wakes.then_some(range))
}

/// Records that a prompt has a reader's messages up to a number, so that no hook repeats them.
pub(crate) fn mark_announced(
    context: &mut Context<'_>,
    reader: &str,
    upto: u64,
) -> Result<(), Fault> {
    caller_row(context.state, reader)?.map_or(Ok(()), |row| report(context, &row, upto, 0))
}

/// Returns the recipient and the id of a sender's newest message. Even after a reply, an answer may
/// still come: the reply may be only "Let me check", which just the asker can tell.
pub(crate) fn newest_question(
    state: &dyn Read,
    sender: &str,
) -> Result<Option<(String, u64)>, Fault> {
    let newest = sent(state, sender, None, 1)?.pop();
    Ok(newest.map(|receipt| (receipt.to, receipt.id)))
}
