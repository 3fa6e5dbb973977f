//! Notices: facts that the cluster tells a conversation through hooks.
//!
//! They are not messages: nobody sends them, and no tool reads them. Each conversation has a
//! numbered list and a mark. A hook shows the notices after the mark, and then has the mark raised.
//! After a crash in between, a notice comes twice, but none gets lost. The newest hundred are kept:
//! a notice has no text of its own, and receipts and the list of peers have the same facts.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::conversation::conversations;
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::Status;
use crate::protocol::event::Event;
use crate::protocol::limits;

/// Notices: conversation, number.
pub(crate) const NOTICES: Table<(String, u64), Notice> = Table::new(TableId::Notices);
/// The range of each conversation's kept and shown notices.
pub(crate) const NOTICE_WINDOWS: Table<String, NoticeWindow> = Table::new(TableId::NoticeWindows);

/// A notice.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Notice {
    /// Its number in the conversation's list, from 1.
    #[n(0)]
    pub number: u64,
    /// The creation time, in milliseconds since 1970.
    #[n(1)]
    pub at: u64,
    /// The content.
    #[n(2)]
    pub fact: Fact,
    /// True if the notice may wake the conversation or hold its turn.
    #[n(3)]
    pub wake: bool,
}

/// The content of a notice. The variant numbers never change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Fact {
    /// Messages have been unread for a day in which their reader's node was up; they are still
    /// there.
    #[n(0)]
    Unread {
        /// The recipient of the messages.
        #[n(0)]
        to: String,
        /// The first one's id.
        #[n(1)]
        first: u64,
        /// The number of messages.
        #[n(2)]
        count: u64,
    },
    /// A release up to 0.28 has deleted messages after 30 days, without their having been read.
    #[n(1)]
    Deleted {
        /// The recipient of the messages.
        #[n(0)]
        to: String,
        /// The first one's id.
        #[n(1)]
        first: u64,
        /// The number of messages.
        #[n(2)]
        count: u64,
    },
    /// Another conversation's turn ended; the reader asked to be notified.
    #[n(2)]
    Turn {
        /// The conversation's id.
        #[n(0)]
        conversation: String,
        /// Its current status.
        #[n(1)]
        status: Status,
    },
}

/// The range of a conversation's kept notices, and the last one shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NoticeWindow {
    /// The newest number.
    #[n(0)]
    pub(crate) last: u64,
    /// The newest number that was deleted.
    #[n(1)]
    pub(crate) deleted: u64,
    /// The newest number that was shown.
    #[n(2)]
    pub(crate) noticed: u64,
}

/// The notices that wait for a conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pending {
    /// The notices, oldest first.
    pub notices: Vec<Notice>,
    /// The number of older notices that were dropped because there were too many.
    pub omitted: u64,
    /// The newest number; to be reported once all were shown.
    pub last: u64,
}

/// Returns the notices that were not shown yet, oldest first: at most `limit` and 100. The home
/// node may know that those up to the number `known` were shown before the log does.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn pending(
    state: &dyn Read,
    conversation: &str,
    known: u64,
    limit: usize,
) -> Result<Pending, Fault> {
    let Some(window) = NOTICE_WINDOWS.get(state, conversation)? else {
        return Ok(Pending::default());
    };
    let noticed = window.noticed.max(known.min(window.last));
    let first = noticed.max(window.deleted).saturating_add(1);
    let range = KeyRange {
        start: NOTICES.key((conversation, first)),
        end: NOTICES.prefix_range::<String>(conversation).end,
    };
    let rows = NOTICES.rows(state, range, Direction::Forward);
    let rows = rows.take(limit.min(limits::NOTICES_MAX)).map(|row| Ok(row?.1));
    Ok(Pending {
        notices: rows.collect::<Result<_, Fault>>()?,
        omitted: window.deleted.saturating_sub(noticed),
        last: window.last,
    })
}

/// A notice to be added.
pub(crate) struct NewNotice {
    /// The creation time, in milliseconds since 1970.
    pub(crate) at: u64,
    /// The content.
    pub(crate) fact: Fact,
    /// True if the notice may wake the conversation or hold its turn.
    pub(crate) wake: bool,
}

/// Adds a notice for a conversation, if it still exists; changes at most four rows.
pub(crate) fn notify(context: &mut Context<'_>, to: &str, notice: NewNotice) -> Result<(), Fault> {
    if conversations::caller_row(context.state, to)?.is_none() {
        return Ok(());
    }

    let mut window = NOTICE_WINDOWS.get(context.state, to)?.unwrap_or_default();
    let Some(number) = window.last.checked_add(1) else { return Ok(()) };
    window.last = number;
    let NewNotice { at, fact, wake } = notice;
    NOTICES.put(context.state, (to, number), &Notice { number, at, fact, wake })?;

    // Delete the notices that were shown, and the oldest ones beyond the limit.
    for _ in 0..limits::NOTICES_SWEPT_MAX {
        let kept = window.last.saturating_sub(window.deleted);
        let many = usize::try_from(kept).map_or(true, |kept| kept > limits::NOTICES_MAX);
        if !many && window.deleted >= window.noticed {
            break;
        }
        window.deleted = window.deleted.saturating_add(1);
        NOTICES.delete(context.state, (to, window.deleted))?;
    }

    NOTICE_WINDOWS.put(context.state, to, &window)?;
    context.events.push(Event::Inbox { conversation: to.into() });
    Ok(())
}

/// Marks the notices up to a number as shown.
pub(crate) fn mark_shown(state: &mut dyn Store, to: &str, upto: u64) -> Result<(), Fault> {
    let Some(mut window) = NOTICE_WINDOWS.get(state, to)? else { return Ok(()) };
    let shown = upto.min(window.last);
    if shown > window.noticed {
        window.noticed = shown;
        NOTICE_WINDOWS.put(state, to, &window)?;
    }
    Ok(())
}

/// Deletes the notices of a conversation that is removed; returns how many rows were deleted.
pub(crate) fn forget(state: &mut dyn Store, conversation: &str) -> Result<usize, Fault> {
    let range = NOTICES.prefix_range::<String>(conversation);
    let keys: Vec<_> = NOTICES
        .keys(state, range, Direction::Forward)
        .take(limits::NOTICES_MAX.saturating_add(1))
        .collect::<Result<_, _>>()?;
    for (conversation, number) in &keys {
        NOTICES.delete(state, (conversation, *number))?;
    }
    NOTICE_WINDOWS.delete(state, conversation)?;
    Ok(keys.len().saturating_add(1))
}
