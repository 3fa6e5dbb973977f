//! The inbox's row: its marks, its counts, and its entry in the index of unread mail.

use alloc::string::{String, ToString};

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::loops::Streak;
use super::{Envelope, ReceiptState, eviction, numbers, unread_by_people};
use crate::cluster::liveness;
use crate::conversation::chat::Cursor;
use crate::conversation::conversations::CallerRow;
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::mail::tables;
use crate::conversation::people;
use crate::kernel::context::Context;
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::DueKind;
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;
use crate::protocol::reply::IdRange;

/// The marks of an inbox: `examined` <= `seen` <= `taken` <= `offered` <= `last`. `announced` and
/// `notified` are at most `last`. The fields 1, 5 to 7, 12 and 15 served an expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Inbox {
    /// The newest message's number.
    #[n(0)]
    pub(crate) last: u64,
    /// The last message whose first line was shown to the reader.
    #[n(2)]
    pub(crate) announced: u64,
    /// The positions up to which messages were taken and seen, as in a chat.
    #[n(3)]
    pub(crate) cursor: Cursor,
    /// The last message whose sender was notified that it stayed unread for a day.
    #[n(4)]
    pub(crate) notified: u64,
    /// The bytes of the texts that count towards its limit.
    #[n(8)]
    pub(crate) bytes: u64,
    /// The downtime of the reader's previous nodes, in ticks.
    #[n(9)]
    pub(crate) away: u64,
    /// The downtime of the current node when the reader moved there, in ticks.
    #[n(10)]
    pub(crate) away_mark: u64,
    /// Its entry in the index of unread mail.
    #[n(11)]
    pub(crate) unread_entry: Option<UnreadEntry>,
    /// The last message that the reader certainly has from an outbox.
    #[n(13)]
    pub(crate) last_seen_locally: Option<u64>,
    /// The messages between agents that have led to its newest waking one.
    #[n(14)]
    pub(crate) streak: Option<Streak>,
    /// Set if the reader has not confirmed the messages after this one, although they were offered
    /// twice. They count as seen, except in receipts.
    #[n(16)]
    pub(crate) unconfirmed_after: Option<u64>,
    /// Set if the latest read was late, or its reader confirms every result that it gets.
    #[cbor(n(17), with = "crate::protocol::omitted", has_nil)]
    pub(crate) is_last_read_in_doubt: bool,
    /// The last message that eviction has deleted or passed.
    #[cbor(n(18), with = "crate::protocol::omitted", has_nil)]
    pub(crate) examined: u64,
    /// The number of messages that count towards its limit.
    #[cbor(n(19), with = "crate::protocol::omitted", has_nil)]
    pub(crate) count: u64,
    /// The number of unread messages, if the reader is a person.
    #[cbor(n(20), with = "crate::protocol::omitted", has_nil)]
    pub(crate) unread: u64,
    /// Its entry in the index of inboxes with evictable messages.
    #[n(21)]
    pub(crate) evictable: Option<u64>,
    /// Set while it is in the index of nearly full inboxes.
    #[cbor(n(22), with = "crate::protocol::omitted", has_nil)]
    pub(crate) is_nearly_full: bool,
}

/// An entry in the index of unread mail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct UnreadEntry {
    /// The reader's node.
    #[n(0)]
    pub(crate) node: NodeId,
    /// The reader's node's uptime, in ticks, at which the first message will have been unread for a
    /// day.
    #[n(1)]
    pub(crate) due: u64,
}

impl Inbox {
    /// Returns the downtime of the reader's nodes since the inbox was created, in ticks.
    pub(super) fn away(&self, node: &liveness::NodeRow, tick: u64) -> u64 {
        self.away.saturating_add(node.away(tick).saturating_sub(self.away_mark))
    }

    /// Returns the last message that was taken, or whose sender was notified.
    pub(super) fn settled(&self) -> u64 {
        self.notified.max(self.cursor.offered)
    }

    /// Returns at which uptime of the reader's node, in ticks, a message will have been unread for
    /// a day.
    pub(super) fn unread_at(&self, envelope: &Envelope) -> u64 {
        let came = envelope.tick.saturating_add(self.away).saturating_add(limits::UNREAD_TICKS);
        came.saturating_sub(self.away_mark).saturating_sub(envelope.away)
    }

    /// Returns a message's delivery state.
    pub(super) fn receipt_state(&self, number: u64, envelope: &Envelope) -> ReceiptState {
        let confirmed = self.unconfirmed_after.unwrap_or(self.cursor.seen);
        if envelope.answered_by.is_some() {
            ReceiptState::Answered
        } else if number <= confirmed || envelope.was_seen_locally() {
            ReceiptState::Seen
        } else if number <= self.cursor.offered || envelope.local_read.is_some() {
            ReceiptState::Taken
        } else if number <= self.announced {
            ReceiptState::Announced
        } else {
            ReceiptState::Accepted
        }
    }

    /// Returns whether a person has yet to read a message.
    pub(crate) fn is_unread(&self, number: u64, envelope: &Envelope) -> bool {
        number > self.cursor.offered && !envelope.was_seen_locally()
    }

    /// Stops counting a message of this size.
    pub(super) fn release(&mut self, bytes: u64) {
        self.count = self.count.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

/// The owner of an inbox.
#[derive(Clone, Copy, Debug)]
pub(super) struct Owner<'a> {
    /// The conversation.
    pub(super) id: &'a str,
    /// Its home node; `None` for an inactive agent that was removed.
    pub(super) home: Option<NodeId>,
}

impl<'a> Owner<'a> {
    pub(super) fn load(state: &dyn Read, id: &'a str) -> Result<Self, Fault> {
        Ok(Self { id, home: CALLERS.get(state, id)?.map(|row| row.home) })
    }
}

impl<'a> From<&'a CallerRow> for Owner<'a> {
    fn from(conversation: &'a CallerRow) -> Self {
        Self { id: &conversation.id, home: Some(conversation.home) }
    }
}

/// Returns the entry that an inbox must have in the index of unread mail: for its first message
/// that nobody took and whose sender was not notified.
pub(crate) fn expected_unread_entry(
    state: &dyn Read,
    id: &str,
    home: Option<NodeId>,
    inbox: &Inbox,
) -> Result<Option<UnreadEntry>, Fault> {
    let range = IdRange { after: inbox.settled(), upto: inbox.last };
    let Some(node) = home else { return Ok(None) };
    if range.after >= range.upto {
        return Ok(None);
    }

    // Only a person's deletion leaves a gap here, so the scan is rare.
    let mut first = tables::ENVELOPES.get(state, (id, range.after.saturating_add(1)))?;
    if first.is_none() {
        let range = numbers(&tables::ENVELOPES, id, range);
        let row = tables::ENVELOPES.rows(state, range, Direction::Forward).next();
        first = row.transpose()?.map(|(_, envelope)| envelope);
    }
    Ok(first.map(|envelope| UnreadEntry { node, due: inbox.unread_at(&envelope) }))
}

/// Writes an inbox with the rows that depend on it; `before` is the present one.
pub(super) fn save(
    context: &mut Context<'_>,
    owner: Owner<'_>,
    before: Option<&Inbox>,
    mut after: Inbox,
) -> Result<(), Fault> {
    if let Some(before) = before
        && people::is_person(owner.id)
    {
        unread_by_people::follow_cursor(context.state, owner.id, before, &mut after)?;
    }

    let unread_entry = expected_unread_entry(context.state, owner.id, owner.home, &after)?;
    let has_new_entry = unread_entry != after.unread_entry;
    if has_new_entry {
        if let Some(old) = after.unread_entry {
            tables::UNREAD.delete(context.state, (old.node, old.due, owner.id))?;
        }
        if let Some(new) = unread_entry {
            tables::UNREAD.put(context.state, (new.node, new.due, owner.id), &())?;
        }
        after.unread_entry = unread_entry;
    }

    eviction::index(context.state, owner.id, &mut after)?;
    if owner.home.is_none() && after.count == 0 {
        tables::INBOXES.delete(context.state, owner.id)?;
    } else if before != Some(&after) {
        tables::INBOXES.put(context.state, owner.id, &after)?;
    }
    eviction::schedule(context, &after)?;

    match unread_entry {
        Some(new) if has_new_entry => arm_unread_timer(context, new.node),
        Some(_) | None => Ok(()),
    }
}

/// Sets a node's timer for unread mail, unless one is set that comes in time. A node that is away
/// needs none.
pub(crate) fn arm_unread_timer(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    let mut row = liveness::row(context.state, node)?;
    if row.state != NodeState::Up {
        return Ok(());
    }
    let range = tables::UNREAD.prefix_range::<NodeId>(node);
    let first = tables::UNREAD.keys(context.state, range, Direction::Forward).next().transpose()?;
    let Some((_, due, _)) = first else { return Ok(()) };
    let wanted = context.now.tick.saturating_add(due.saturating_sub(row.awake(context.now.tick)));
    if row.due.is_none_or(|due| due > wanted) {
        if let Some(old) = row.due {
            due::disarm(context.state, &node_timer(node, old))?;
        }
        context.arm(&node_timer(node, wanted))?;
        row.due = Some(wanted);
        liveness::put(context.state, node, &row)?;
    }
    Ok(())
}

/// Returns the timer for a node's unread mail.
fn node_timer(node: NodeId, due: u64) -> Due {
    Due { due, kind: DueKind::Unread, id: node.to_string(), generation: 1 }
}

/// Records that the reader is active, so the messages that its current process took have arrived.
pub(crate) fn mark_arrived(context: &mut Context<'_>, reader: &CallerRow) -> Result<(), Fault> {
    report(context, reader, 0, u64::MAX)
}

/// Applies a hook report to an inbox: the last message announced, and the last one that had been
/// taken when a hook event arrived.
pub(crate) fn report(
    context: &mut Context<'_>,
    reader: &CallerRow,
    announced: u64,
    arrived: u64,
) -> Result<(), Fault> {
    let Some(before) = tables::INBOXES.get(context.state, &reader.id)? else { return Ok(()) };
    let mut after = before;
    after.announced = before.announced.max(announced.min(before.last));
    let seen = arrived.min(before.cursor.taken);
    if before.cursor.is_confirmed_by(reader.incarnation) && seen > before.cursor.seen {
        after.cursor.seen = seen;
    }
    if after == before {
        return Ok(());
    }
    save(context, reader.into(), Some(&before), after)
}

/// Adapts an inbox when its reader moves to another node.
pub(crate) fn follow_reader(
    context: &mut Context<'_>,
    reader: &CallerRow,
    from: NodeId,
) -> Result<(), Fault> {
    let Some(before) = tables::INBOXES.get(context.state, &reader.id)? else { return Ok(()) };
    let mut after = before;
    after.away = before.away(&liveness::row(context.state, from)?, context.now.tick);
    after.away_mark = liveness::row(context.state, reader.home)?.away(context.now.tick);
    save(context, reader.into(), Some(&before), after)
}

/// Returns whether no message to a conversation is kept.
pub(crate) fn is_empty(state: &dyn Read, reader: &str) -> Result<bool, Fault> {
    let range = tables::ENVELOPES.prefix_range::<String>(reader);
    Ok(tables::ENVELOPES.count(state, range, 1)? == 0)
}

/// Detaches an inbox from a conversation that is removed. Its messages stay, and the conversation
/// can read them if it returns. Changes at most two rows.
pub(crate) fn forget(state: &mut dyn Store, reader: &str) -> Result<(), Fault> {
    let Some(inbox) = tables::INBOXES.get(state, reader)? else { return Ok(()) };
    if inbox.count == 0 {
        return tables::INBOXES.delete(state, reader);
    }
    if let Some(entry) = inbox.unread_entry {
        tables::UNREAD.delete(state, (entry.node, entry.due, reader))?;
    }
    let detached =
        Inbox { notified: inbox.last, unread_entry: None, away: 0, away_mark: 0, ..inbox };
    tables::INBOXES.put(state, reader, &detached)
}
