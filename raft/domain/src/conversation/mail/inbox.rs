//! The inbox's row: its marks, its entry in the index of unread mail, and its timer.
//!
//! Messages after `deleted` are kept, up to `swept` without their texts. A text is deleted one to
//! two days after it was seen, so that a repeated call still finds it. Texts are deleted in groups:
//! everything that was seen by some moment goes a day later, then everything that was seen by then.

use alloc::string::{String, ToString};

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::loops::Streak;
use super::{Envelope, ReceiptState};
use crate::cluster::liveness;
use crate::conversation::chat::Cursor;
use crate::conversation::conversations::CallerRow;
use crate::conversation::mail::tables;
use crate::kernel::context::Context;
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::DueKind;
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;

/// The marks of an inbox: `deleted` <= `swept` <= `sweep_to` <= `seen` <= `taken` <= `offered` <=
/// `last`; `announced` and `notified` are between `deleted` and `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Inbox {
    /// The newest message's number.
    #[n(0)]
    pub(crate) last: u64,
    /// The last message that is fully deleted.
    #[n(1)]
    pub(crate) deleted: u64,
    /// The last message whose first line was shown to the reader.
    #[n(2)]
    pub(crate) announced: u64,
    /// The positions up to which messages were taken and seen, as in a chat.
    #[n(3)]
    pub(crate) cursor: Cursor,
    /// The last message whose sender was notified that it stayed unread for a day.
    #[n(4)]
    pub(crate) notified: u64,
    /// The last message whose text is deleted.
    #[n(5)]
    pub(crate) swept: u64,
    /// The last message whose text will be deleted at `sweep_at`; equal to `swept` if none is
    /// pending.
    #[n(6)]
    pub(crate) sweep_to: u64,
    /// The same time, as a tick.
    #[n(7)]
    pub(crate) sweep_at: u64,
    /// The bytes of the texts that are kept.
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
    /// The tick of its timer, if one is set; never later than the first thing that is due.
    #[n(12)]
    pub(crate) due: Option<u64>,
    /// The last message that the reader certainly has from an outbox.
    #[n(13)]
    pub(crate) last_seen_locally: Option<u64>,
    /// The messages between agents that have led to its newest waking one.
    #[n(14)]
    pub(crate) streak: Option<Streak>,
    /// Set once it has had a message from or to a person.
    #[cbor(n(15), with = "crate::kernel::omitted", has_nil)]
    pub(crate) has_person: bool,
    /// Set if the reader has not confirmed the messages after this one, although they were offered
    /// twice. They count as seen, except in receipts.
    #[n(16)]
    pub(crate) unconfirmed_after: Option<u64>,
    /// Set if the latest read was late, or its reader confirms every result that it gets.
    #[cbor(n(17), with = "crate::kernel::omitted", has_nil)]
    pub(crate) is_last_read_in_doubt: bool,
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
    fn settled(&self) -> u64 {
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

    /// Marks the messages up to a number as seen.
    pub(super) fn mark_seen(&mut self, upto: u64, tick: u64) {
        self.cursor.seen = upto;
        self.plan_sweep(tick);
    }

    /// Schedules the deletion of the texts that were seen by now, a day from now. If earlier texts
    /// are still waiting, they come first, and their deletion schedules the next batch.
    pub(super) fn plan_sweep(&mut self, tick: u64) {
        if self.sweep_to == self.swept && self.cursor.seen > self.swept {
            self.sweep_to = self.cursor.seen;
            self.sweep_at = tick.saturating_add(self.text_ticks());
        }
    }

    /// Returns the time for which a text is kept after it was seen. People look their messages up,
    /// but a busy inbox must not fill the cluster's store.
    pub(super) fn text_ticks(&self) -> u64 {
        let is_small = self.last.saturating_sub(self.swept) <= limits::RECEIPTS_MAX;
        if self.has_person && is_small { limits::MAIL_KEPT_TICKS } else { limits::READ_TEXT_TICKS }
    }

    /// Marks the messages up to a number as deleted.
    pub(super) fn mark_deleted(&mut self, upto: u64) {
        self.deleted = upto;
        self.swept = self.swept.max(upto);
        self.sweep_to = self.sweep_to.max(upto);
        self.cursor.seen = self.cursor.seen.max(upto);
        self.cursor.taken = self.cursor.taken.max(upto);
        self.cursor.offered = self.cursor.offered.max(upto);
        self.announced = self.announced.max(upto);
        self.notified = self.notified.max(upto);
    }
}

/// The owner of an inbox.
#[derive(Clone, Copy, Debug)]
pub(super) struct Owner<'a> {
    /// The conversation.
    pub(super) id: &'a str,
    /// Its home node.
    pub(super) home: NodeId,
}

impl<'a> From<&'a CallerRow> for Owner<'a> {
    fn from(conversation: &'a CallerRow) -> Self {
        Self { id: &conversation.id, home: conversation.home }
    }
}

/// Returns the entry that an inbox must have in the index of unread mail: for its first message
/// that nobody took and whose sender was not notified.
pub(crate) fn expected_unread_entry(
    state: &dyn Read,
    id: &str,
    home: NodeId,
    inbox: &Inbox,
) -> Result<Option<UnreadEntry>, Fault> {
    let first = inbox.settled().saturating_add(1);
    if first > inbox.last {
        return Ok(None);
    }
    let envelope = tables::ENVELOPES.require(state, (id, first))?;
    Ok(Some(UnreadEntry { node: home, due: inbox.unread_at(&envelope) }))
}

/// Returns the tick at which something in an inbox is due: texts that were seen, or the first
/// message's 30 days.
pub(crate) fn expected_timer(
    state: &dyn Read,
    id: &str,
    inbox: &Inbox,
) -> Result<Option<u64>, Fault> {
    let sweep = (inbox.swept < inbox.sweep_to).then_some(inbox.sweep_at);
    if inbox.deleted >= inbox.last {
        return Ok(sweep);
    }
    let first = tables::ENVELOPES.require(state, (id, inbox.deleted.saturating_add(1)))?;
    let ends = first.tick.saturating_add(limits::MAIL_KEPT_TICKS);
    Ok(Some(sweep.map_or(ends, |sweep| sweep.min(ends))))
}

/// Returns the timer of an inbox.
fn timer(id: &str, due: u64) -> Due {
    Due { due, kind: DueKind::Mail, id: id.into(), generation: 1 }
}

/// Writes an inbox with the rows that depend on it; `before` is the present one. A timer that comes
/// too early may stay: it finds nothing to do, and is set again.
pub(super) fn save(
    context: &mut Context<'_>,
    owner: Owner<'_>,
    before: Option<&Inbox>,
    mut after: Inbox,
) -> Result<(), Fault> {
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

    if let Some(wanted) = expected_timer(context.state, owner.id, &after)?
        && after.due.is_none_or(|due| due > wanted)
    {
        if let Some(old) = after.due {
            due::disarm(context.state, &timer(owner.id, old))?;
        }
        context.arm(&timer(owner.id, wanted))?;
        after.due = Some(wanted);
    }

    if before != Some(&after) {
        tables::INBOXES.put(context.state, owner.id, &after)?;
    }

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
        after.mark_seen(seen, context.now.tick);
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
    Ok(tables::INBOXES.get(state, reader)?.is_none_or(|inbox| inbox.deleted >= inbox.last))
}

/// Deletes the empty inbox of a conversation that is removed.
pub(crate) fn forget(state: &mut dyn Store, reader: &str) -> Result<(), Fault> {
    let Some(inbox) = tables::INBOXES.get(state, reader)? else { return Ok(()) };
    if let Some(due) = inbox.due {
        due::disarm(state, &timer(reader, due))?;
    }
    tables::INBOXES.delete(state, reader)
}

/// Messages by sender: the id of the first one, and how many there are.
pub(super) type BySender = alloc::collections::BTreeMap<String, (u64, u64)>;

/// Counts a message for its sender.
pub(super) fn count(senders: &mut BySender, envelope: &Envelope) {
    // A broadcast would bring its sender one notice for each agent that did not read it.
    if envelope.broadcast.is_some() || envelope.local_read.is_some() {
        return;
    }
    let (_, number) = senders.entry(envelope.from.clone()).or_insert((envelope.id, 0));
    *number = number.saturating_add(1);
}
