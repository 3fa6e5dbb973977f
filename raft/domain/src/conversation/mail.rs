//! Direct messages: each conversation has an inbox of numbered messages, which it reads in order.
//!
//! A receipt gives a message's delivery state, and never claims more than is known. A message is
//! accepted when it is in the inbox, announced when a hook showed a notice of it, taken when it was
//! returned to the reader, seen when the reader has confirmed it (`chat/cursor.rs`), and answered
//! when there was a reply. These states are marks in the inbox's row, so one write updates a
//! thousand messages. If a message stays unread for a day in which the reader's node was up, the
//! sender is notified, and nothing else changes (decision 45).
//!
//! No message expires. A person can delete a thread (`deletion.rs`), and what agents have read from
//! each other goes when its space is needed (`eviction.rs`). So the numbers of an agent's inbox can
//! have gaps before its cursor, and those of a person's inbox anywhere.
//!
//! Texts are sealed for the owners of their two sides (`bodies.rs`, `resealing.rs`). A reader's
//! messages end before the first one that its node cannot open.
//!
//! # Rationale (decision 45)
//!
//! A status on each message would make one hook change a thousand rows. Instead, an inbox numbers
//! its messages, and one row records how far they got. Messages taken by a process that died are
//! offered again, so reading is a write. The price is that agents read only in order, and a receipt
//! has no time for each step.

mod addressees;
mod answers;
mod bodies;
mod broadcasts;
mod commands;
mod deletion;
pub(crate) mod eviction;
mod forwarding;
mod heard;
mod inbox;
mod local_reads;
mod loops;
mod overdue;
mod owners;
mod reading;
pub mod resealing;
mod shown;
pub(crate) mod tables;
pub mod threads;
pub(crate) mod unread_by_people;

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{Epoch, NodeId, TaskId};

use crate::conversation::chat::{CLUSTER, Cursor};
pub use crate::conversation::mail::addressees::{
    check_text, has_outdated_key, reader_keys, sent_text,
};
pub(crate) use crate::conversation::mail::answers::record_silence;
pub use crate::conversation::mail::bodies::{
    LOCKED, LOST, all, is_locked, is_next_locked, is_own, takeable,
};
pub(crate) use crate::conversation::mail::bodies::{Text, holders, is_own_text};
pub(crate) use crate::conversation::mail::commands::{
    forward_unread, inform, notify, notify_privately, run, tell,
};
pub use crate::conversation::mail::deletion::{abandoned_inboxes, deletions};
pub(crate) use crate::conversation::mail::eviction::{evict, nearly_full};
pub(crate) use crate::conversation::mail::forwarding::{forward_waiting, redirect_replies};
pub use crate::conversation::mail::heard::{has_reached, unshown};
pub(crate) use crate::conversation::mail::heard::{
    last_sender, mark_announced, newest_question, next_after, unheard,
};
#[cfg(feature = "testing")]
pub(crate) use crate::conversation::mail::inbox::expected_unread_entry;
pub(crate) use crate::conversation::mail::inbox::{
    Inbox, arm_unread_timer, follow_reader, forget, is_empty, mark_arrived, report,
};
pub use crate::conversation::mail::local_reads::read_out_of_order;
pub use crate::conversation::mail::loops::is_in_streak;
pub(crate) use crate::conversation::mail::overdue::report_unread;
pub(crate) use crate::conversation::mail::owners::tell_owners;
pub use crate::conversation::mail::reading::{ReadPosition, next, number_of, read_position};
pub use crate::conversation::mail::unread_by_people::{
    oldest_unread, unread_ids_upto, unread_in, unread_threads,
};
use crate::conversation::questions::Silence;
use crate::conversation::{conversations, people};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::kernel::tables::Table;
use crate::protocol::command::Room;
use crate::protocol::limits;
use crate::protocol::reply::IdRange;

/// A message's metadata.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Envelope {
    /// The message's id, unique in the cluster and rising.
    #[n(0)]
    pub id: u64,
    /// The sender's id.
    #[n(1)]
    pub from: String,
    /// The sender's name at that time.
    #[n(2)]
    pub from_name: String,
    /// The id of the message that it answers.
    #[n(3)]
    pub reply_to: Option<u64>,
    /// The time of arrival, in milliseconds since 1970.
    #[n(4)]
    pub at: u64,
    /// The same time, as a tick.
    #[n(5)]
    pub tick: u64,
    /// The total downtime of the reader's nodes at that time, in ticks.
    #[n(6)]
    pub away: u64,
    /// True if the sender wants an answer.
    #[n(7)]
    pub expects_reply: bool,
    /// True if the message may wake the reader or hold its turn.
    #[n(8)]
    pub wake: bool,
    /// The length of its text in bytes.
    #[n(9)]
    pub bytes: u64,
    /// The node that proposed the message.
    #[n(10)]
    pub node: NodeId,
    /// The reader's process at that time. For any other process, the message is history.
    #[n(11)]
    pub incarnation: u64,
    /// The id of the first answer to it.
    #[n(12)]
    pub answered_by: Option<u64>,
    /// The subject, if the message is from the cluster itself.
    #[n(13)]
    pub subject: Option<Subject>,
    /// The id of the broadcast, if the message is a copy of one.
    #[n(14)]
    pub broadcast: Option<u64>,
    /// Set if the message was read out of order, as from an outbox; true once that is certain.
    #[n(15)]
    pub local_read: Option<bool>,
    /// The id of the copy that the reader's successor has got.
    #[n(16)]
    pub forwarded_as: Option<u64>,
    /// For such a copy, the id that the sender knows.
    #[n(17)]
    pub copy_of: Option<u64>,
    /// The sender's successor, which gets the replies.
    #[n(18)]
    pub answer_to: Option<String>,
    /// True if it asks something, so that its sender waits for an answer.
    #[cbor(n(19), with = "crate::protocol::omitted", has_nil)]
    pub is_question: bool,
    /// The reason that its sender was given for the lack of an answer.
    #[n(20)]
    pub silence: Option<Silence>,
}

impl Envelope {
    /// Returns whether a notice quotes the whole text.
    #[must_use]
    pub fn is_short(&self) -> bool {
        self.bytes <= limits::questions::QUOTED_BYTES_MAX
    }

    /// Returns whether a plain text of this message has to be sealed.
    pub(crate) fn is_private(&self) -> bool {
        self.from != CLUSTER || matches!(self.subject, Some(Subject::Reminder(_)))
    }

    /// Returns whether the reader certainly has the message from an outbox.
    #[must_use]
    pub fn was_seen_locally(&self) -> bool {
        self.local_read == Some(true)
    }
}

/// The machine-readable subject of a message from the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Subject {
    /// A message mentions the reader: the room, and the message's number.
    #[n(0)]
    Mention(#[n(0)] Room, #[n(1)] u64),
    /// A task was assigned to the reader: the task's number, and the epoch.
    #[n(1)]
    Work(#[n(0)] TaskId, #[n(1)] Epoch),
    /// A task needs the reader's review or attention.
    #[n(2)]
    Review(#[n(0)] TaskId),
    /// Any other change of a task.
    #[n(3)]
    Task(#[n(0)] TaskId),
    /// The reader is asked to promise a date for a task.
    #[n(4)]
    Promise(#[n(0)] TaskId),
    /// A decision needs the reader's vote: the decision's number, and the round.
    #[n(5)]
    Vote(#[n(0)] u64, #[n(1)] u32),
    /// A decision was made.
    #[n(6)]
    Decided(#[n(0)] u64),
    /// A reminder is due.
    #[n(7)]
    Reminder(#[n(0)] u64),
    /// The message's text is an envelope for an agent of the bus.
    #[n(8)]
    Envelope,
    /// The reader is invited to this meeting, or is told of its problem or its outcome.
    #[n(9)]
    Meeting(#[n(0)] String),
    /// The reader's direct message with this id has got no answer.
    #[n(10)]
    Unanswered(#[n(0)] u64),
}

/// The location of a message.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Location {
    /// The owner of the inbox.
    #[n(0)]
    pub(crate) owner: String,
    /// The message's number in that inbox.
    #[n(1)]
    pub(crate) number: u64,
}

/// The counters of all messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct MailTotals {
    /// The newest message's id.
    #[n(0)]
    pub(crate) last: u64,
    /// The number of stored envelopes.
    #[n(1)]
    pub(crate) kept: u64,
    /// The bytes of stored text.
    #[n(2)]
    pub(crate) bytes: u64,
    /// Set while the timer of the eviction is set.
    #[cbor(n(3), with = "crate::protocol::omitted", has_nil)]
    pub(crate) is_evicting: bool,
    /// The number of messages that have to be sealed again.
    #[cbor(n(4), with = "crate::protocol::omitted", has_nil)]
    pub(crate) unsealed: u64,
    /// Rises when nodes have to examine those messages from the start.
    #[cbor(n(5), with = "crate::protocol::omitted", has_nil)]
    pub(crate) unsealed_revision: u64,
    /// The index of the last entry that has sealed a stored plain text.
    #[cbor(n(6), with = "crate::protocol::omitted", has_nil)]
    pub(crate) plain_until: u64,
}

/// A message with its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Its number in the reader's inbox.
    pub number: u64,
    /// The message's metadata.
    pub envelope: Envelope,
    /// Its text, or the reason why this node cannot open it.
    pub text: String,
}

/// A message as a notice shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heading {
    /// Its number in the reader's inbox.
    pub number: u64,
    /// The message's metadata.
    pub envelope: Envelope,
    /// The first line of its text, at most 100 characters.
    pub first_line: String,
    /// The whole text, if it is short.
    pub text: Option<String>,
}

/// The messages that wait in an inbox for the current process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Waiting {
    /// Messages that were not announced yet, oldest first.
    pub headings: Vec<Heading>,
    /// The number of those messages.
    pub fresh: u64,
    /// The number of messages that were announced but not taken.
    pub announced: u64,
    /// True if one of the fresh messages may wake the reader.
    pub wake: bool,
    /// The newest number; to be reported once all were shown.
    pub last: u64,
    /// The last message taken, to be reported at a later hook event.
    pub taken: u64,
}

/// The messages that a reader gets next, as ranges of inbox numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NextMessages {
    /// Messages that were returned to an earlier process, which may never have received them.
    pub again: IdRange,
    /// Messages that no process has taken yet. This range begins where `again` ends.
    pub fresh: IdRange,
}

/// Messages that were taken but are unconfirmed. The reader's next activity confirms that they
/// arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unconfirmed {
    /// The newest one's number; to be reported at a later hook event.
    pub upto: u64,
    /// The process that took the messages. Events of another process do not confirm them.
    pub incarnation: u64,
}

/// The delivery state of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReceiptState {
    /// The message is in the inbox.
    Accepted,
    /// Its first line was shown to the reader.
    Announced,
    /// The message was returned to a process of the reader.
    Taken,
    /// The reader was active again afterwards.
    Seen,
    /// The reader answered.
    Answered,
}

/// The delivery information that a sender may see about its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The message's id.
    pub id: u64,
    /// The recipient's id.
    pub to: String,
    /// The time of sending, in milliseconds since 1970.
    pub at: u64,
    /// The delivery state.
    pub state: ReceiptState,
    /// True if the message stayed unread for a day in which the reader's node was up.
    pub unread: bool,
    /// The id of the message that it answers.
    pub reply_to: Option<u64>,
    /// The id of the first answer to it.
    pub answered_by: Option<u64>,
    /// The reason why it has no answer, once its question is closed.
    pub silence: Option<Silence>,
}

/// Returns how many messages a conversation has to read, including those that are offered again.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unread(state: &dyn Read, reader: &str) -> Result<u64, Fault> {
    let Some((inbox, start)) = open(state, reader)? else { return Ok(0) };
    Ok(if people::is_person(reader) { inbox.unread } else { inbox.last.saturating_sub(start) })
}

/// Returns the messages that were taken and may not have arrived, if there are any.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unconfirmed(state: &dyn Read, reader: &str) -> Result<Option<Unconfirmed>, Fault> {
    let Cursor { taken, seen, incarnation, repeated, .. } =
        tables::INBOXES.get(state, reader)?.unwrap_or_default().cursor;
    Ok((seen < taken && repeated.is_none()).then_some(Unconfirmed { upto: taken, incarnation }))
}

/// Loads the messages of a range, oldest first: at most `limit` and 50.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn load(
    state: &dyn Read,
    reader: &str,
    range: IdRange,
    limit: usize,
) -> Result<Vec<Message>, Fault> {
    let mut found = Vec::new();
    let most = limit.min(usize::try_from(limits::MAIL_READ_MAX).unwrap_or(usize::MAX));
    let range = numbers(&tables::TEXTS, reader, range);
    let rows = tables::TEXTS.rows(state, range, Direction::Forward);
    for row in rows.take(most) {
        let ((_, number), text) = row?;
        let envelope = tables::ENVELOPES.require(state, (reader, number))?;
        let text = text.show(state, &envelope)?;
        found.push(Message { number, envelope, text });
    }
    Ok(found)
}

/// Returns a message to a conversation by its id; `None` if there is none with a text.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn message(state: &dyn Read, reader: &str, id: u64) -> Result<Option<Message>, Fault> {
    let location = tables::MAIL_IDS.get(state, id)?.filter(|location| location.owner == reader);
    let Some(Location { number, .. }) = location else { return Ok(None) };
    let range = IdRange { after: number.saturating_sub(1), upto: number };
    Ok(load(state, reader, range, 1)?.pop())
}

/// Returns the id of the cluster's newest message; 0 if there was none.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn last_id(state: &dyn Read) -> Result<u64, Fault> {
    Ok(tables::MAIL_TOTALS.get(state, ())?.unwrap_or_default().last)
}

/// Returns the recipient and the envelope of a message, unless the message is deleted.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn envelope(state: &dyn Read, id: u64) -> Result<Option<(String, Envelope)>, Fault> {
    let Some(Location { owner, number }) = tables::MAIL_IDS.get(state, id)? else {
        return Ok(None);
    };
    let envelope = tables::ENVELOPES.require(state, (&owner, number))?;
    Ok(Some((owner, envelope)))
}

/// Returns the messages that wait for a conversation, with at most `limit` and 50 headings. Its
/// home node may know that messages up to the number `shown` were announced before the log does.
///
/// It looks through at most 4,096 messages for one that may wake the reader. If there are more, it
/// assumes that there is one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn waiting(state: &dyn Read, reader: &str, shown: u64, limit: usize) -> Result<Waiting, Fault> {
    let Some((inbox, start)) = open(state, reader)? else { return Ok(Waiting::default()) };
    let after = inbox.announced.max(start).max(shown.min(inbox.last));
    let fresh = bodies::until_locked(state, reader, IdRange { after, upto: inbox.last }, u32::MAX)?;
    let mut waiting = Waiting {
        fresh: fresh.upto.saturating_sub(after),
        announced: after.saturating_sub(start),
        last: fresh.upto,
        taken: inbox.cursor.taken,
        ..Waiting::default()
    };

    let most = limit.min(usize::try_from(limits::MAIL_READ_MAX).unwrap_or(usize::MAX));
    let range = numbers(&tables::ENVELOPES, reader, fresh);
    for (looked, row) in tables::ENVELOPES.rows(state, range, Direction::Forward).enumerate() {
        let ((_, number), envelope) = row?;
        let far = looked >= limits::TAKE_SCAN_ROWS_MAX;
        waiting.wake = waiting.wake || envelope.wake || far;
        if waiting.headings.len() < most {
            let stored = tables::TEXTS.get(state, (reader, number))?;
            let text = stored.map(|text| text.show(state, &envelope)).transpose()?;
            let first_line = heading_of(text.as_deref().unwrap_or_default());
            let text = if envelope.is_short() { text } else { None };
            waiting.headings.push(Heading { number, envelope, first_line, text });
        } else if waiting.wake {
            break;
        }
    }
    Ok(waiting)
}

/// Returns the receipt of a message, for its sender only. If the message was passed on to another
/// session, the receipt describes that copy, which has none of its own.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn receipt(state: &dyn Read, sender: &str, id: u64) -> Result<Option<Receipt>, Fault> {
    if !tables::SENT.has(state, (sender, id))? {
        return Ok(None);
    }
    let Location { mut owner, mut number } = tables::MAIL_IDS.require(state, id)?;
    let mut envelope = tables::ENVELOPES.require(state, (&owner, number))?;
    if envelope.copy_of.is_some() {
        return Ok(None);
    }

    let at = envelope.at;
    if let Some(copy) = envelope.forwarded_as
        && let Some(location) = tables::MAIL_IDS.get(state, copy)?
    {
        Location { owner, number } = location;
        envelope = tables::ENVELOPES.require(state, (&owner, number))?;
    }

    let inbox = tables::INBOXES.get(state, &owner)?.unwrap_or_default();
    Ok(Some(Receipt {
        id,
        at,
        state: inbox.receipt_state(number, &envelope),
        unread: number <= inbox.notified
            && number > inbox.cursor.offered
            && envelope.local_read.is_none(),
        reply_to: envelope.reply_to,
        answered_by: envelope.answered_by,
        silence: if envelope.answered_by.is_some() { None } else { envelope.silence },
        to: owner,
    }))
}

/// Returns the receipts of a conversation's own messages, newest first: at most `limit` and 200,
/// and with `before` only those of earlier messages.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn sent(
    state: &dyn Read,
    sender: &str,
    before: Option<u64>,
    limit: usize,
) -> Result<Vec<Receipt>, Fault> {
    let mut range = tables::SENT.prefix_range::<String>(sender);
    if let Some(before) = before {
        range.end = Some(tables::SENT.key((sender, before)));
    }
    let mut found = Vec::new();
    let keys = tables::SENT.keys(state, range, Direction::Reverse);
    for key in keys.take(limit.min(limits::RECEIPTS_LIST_MAX)) {
        let (_, id) = key?;
        found.extend(receipt(state, sender, id)?);
    }
    Ok(found)
}

/// Returns a conversation's inbox, and after which number the current process continues.
fn open(state: &dyn Read, reader: &str) -> Result<Option<(Inbox, u64)>, Fault> {
    let Some(inbox) = tables::INBOXES.get(state, reader)? else { return Ok(None) };
    let incarnation = conversations::caller_row(state, reader)?.map(|row| row.incarnation);
    let start = inbox.cursor.unread_after(incarnation.unwrap_or_default());
    Ok(Some((inbox, start)))
}

/// Returns the keys of a range of messages, in a table that has them by their numbers.
fn numbers<V>(table: &Table<(String, u64), V>, owner: &str, range: IdRange) -> KeyRange {
    let first = range.after.saturating_add(1);
    let end = match range.upto.checked_add(1) {
        Some(following) => Some(table.key((owner, following))),
        None => table.prefix_range::<String>(owner).end,
    };
    KeyRange { start: table.key((owner, first)), end }
}

/// Returns the first line of a text, cut to its maximum length.
pub fn heading_of(text: &str) -> String {
    let first = text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
    first.trim().chars().take(limits::FIRST_LINE_CHARS_MAX).collect()
}
