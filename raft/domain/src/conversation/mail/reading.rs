//! Reading an inbox: which messages come next, and the command that takes them.
//! `chat/cursor.rs` has the rule for confirming them.

use super::inbox::save;
use super::{Inbox, NextMessages, bodies, numbers, resealing, shown};
use crate::conversation::conversations::{self, caller_row};
use crate::conversation::mail::tables;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::Confirmation;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::{IdRange, Reply};

/// The place in an inbox at which a read begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadPosition {
    /// The numbers of the messages that a read can get.
    pub readable: IdRange,
    /// The last message that was returned before.
    pub offered: u64,
    /// True if the read confirms messages, or gives up on their confirmation.
    pub moves_cursor: bool,
}

/// Returns the place at which a reader's next read begins.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn read_position(
    state: &dyn Read,
    reader: &str,
    confirmation: Option<Confirmation>,
) -> Result<ReadPosition, Fault> {
    let inbox = tables::INBOXES.get(state, reader)?.unwrap_or_default();
    let incarnation = caller_row(state, reader)?.map_or(0, |row| row.incarnation);
    let after = read_after(state, reader, incarnation, &inbox, confirmation)?;
    Ok(ReadPosition {
        readable: IdRange { after, upto: inbox.last },
        offered: inbox.cursor.offered,
        moves_cursor: after > inbox.cursor.seen,
    })
}

/// Returns the next messages that this node can open. A `Take` of as many returns the same ones.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn next(
    state: &dyn Read,
    reader: &str,
    limit: u32,
    confirmation: Option<Confirmation>,
) -> Result<NextMessages, Fault> {
    let Some(inbox) = tables::INBOXES.get(state, reader)? else {
        return Ok(NextMessages::default());
    };
    let readable = read_position(state, reader, confirmation)?.readable;
    let readable = bodies::until_locked(state, reader, readable, limit)?;
    let upto = last_to_take(state, reader, readable, limit.min(limits::MAIL_READ_MAX))?;
    let (again, fresh) = inbox.cursor.split(IdRange { upto, ..readable });
    Ok(NextMessages { again, fresh })
}

/// Returns the number of a reader's own message.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn number_of(state: &dyn Read, reader: &str, id: u64) -> Result<Option<u64>, Fault> {
    let location = tables::MAIL_IDS.get(state, id)?;
    Ok(location.filter(|location| location.owner == reader).map(|location| location.number))
}

pub(super) fn take(
    context: &mut Context<'_>,
    limit: u32,
    confirmation: Option<Confirmation>,
    is_late: bool,
) -> Result<Reply, CommandError> {
    if limit > limits::MAIL_READ_MAX || (limit == 0 && confirmation.is_none()) {
        return Err(Rejection::invalid("limit", "must be 1 to 50").into());
    }
    let reader = conversations::mark_active(context)?;
    let Some(before) = tables::INBOXES.get(context.state, &reader.id)? else {
        let nothing = IdRange::default();
        return Ok(Reply::Taken { again: nothing, fresh: nothing, first: false });
    };

    let start = read_after(context.state, &reader.id, reader.incarnation, &before, confirmation)?;
    let readable = IdRange { after: start, upto: before.last };
    let taken =
        IdRange { upto: last_to_take(context.state, &reader.id, readable, limit)?, ..readable };

    let mut after = before;
    after.cursor = before.cursor.after_read(reader.incarnation, confirmation, taken);
    after.is_last_read_in_doubt = match confirmation {
        Some(Confirmation::Upto(_)) => true,
        Some(Confirmation::Missing) => is_late,
        None => false,
    };
    match confirmation {
        Some(Confirmation::Missing) if start > before.cursor.seen => {
            after.unconfirmed_after.get_or_insert(before.cursor.seen);
        }
        Some(Confirmation::Upto(id)) => {
            let named = number_of(context.state, &reader.id, id)?;
            if named.is_some_and(|number| number >= before.cursor.seen) {
                after.unconfirmed_after = None;
            }
        }
        Some(Confirmation::Missing) | None => {}
    }
    if after != before {
        save(context, (&*reader).into(), Some(&before), after)?;
    }

    let (again, fresh) = before.cursor.split(taken);
    Ok(Reply::Taken { again, fresh, first: false })
}

/// Returns the number after which a read begins. Another reader's message confirms nothing.
fn read_after(
    state: &dyn Read,
    reader: &str,
    incarnation: u64,
    inbox: &Inbox,
    confirmation: Option<Confirmation>,
) -> Result<u64, Fault> {
    let by_number = match confirmation {
        Some(Confirmation::Upto(id)) => {
            Confirmation::Upto(number_of(state, reader, id)?.unwrap_or_default())
        }
        Some(Confirmation::Missing) => Confirmation::Missing,
        None => return Ok(inbox.cursor.read_after(incarnation, None)),
    };
    let after = inbox.cursor.read_after(incarnation, Some(by_number));
    shown::last_in_a_row(state, reader, after)
}

/// Returns the number of the last message that a reader takes, within the limits on count and size.
/// The first message is never too large.
fn last_to_take(state: &dyn Read, reader: &str, range: IdRange, limit: u32) -> Result<u64, Fault> {
    let mut upto = range.after;
    let mut bytes = 0u64;
    let most = usize::try_from(limit).unwrap_or(usize::MAX);
    let rows = numbers(&tables::ENVELOPES, reader, range);
    for row in tables::ENVELOPES.rows(state, rows, Direction::Forward).take(most) {
        let ((_, number), envelope) = row?;
        bytes = bytes.saturating_add(envelope.bytes);
        let is_too_large = upto > range.after && bytes > limits::MAIL_TAKE_BYTES_MAX;
        if is_too_large || resealing::is_withheld(state, reader, envelope.id)? {
            break;
        }
        upto = number;
    }
    Ok(upto)
}
