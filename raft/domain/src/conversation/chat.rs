//! Chat rooms: numbered messages, and a cursor for each reader.
//!
//! Reading unread messages moves a cursor (`cursor`), so it is a command. Replies never contain
//! texts: they are loaded from a view, by range.
//!
//! Every meeting is a room of its own. [`crate::meetings`] decides who may post
//! there, and what else a message changes.
//!
//! Pruned messages disappear for every reader at once, and their rows in bounded steps. Numbering
//! continues, so all cursors stay valid.

mod commands;
mod cursor;
mod maintenance;
pub(crate) mod tables;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::conversation::rooms::tables::SPEAKER_STATES;
use crate::conversation::{conversations, meetings, people};
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::codec;
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::protocol::command::{Category, Confirmation, Room};
use crate::protocol::limits;
use crate::protocol::reply::IdRange;

pub(crate) use crate::conversation::chat::commands::{Post, append, move_reader, run, send};
pub use crate::conversation::chat::cursor::Cursor;
pub(crate) use crate::conversation::chat::maintenance::sweep;

pub use nexus_ids::callers::CLUSTER;

/// The largest page that is read by key. Opening a scan costs a seek in every level of the store,
/// while the newest rows are usually cached.
const POINT_READS_MAX: usize = 16;

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Message {
    /// Its number in the room, from 1.
    #[n(0)]
    pub id: u64,
    /// The id of the conversation or instance that sent it.
    #[n(1)]
    pub from: String,
    /// The conversation's name at that time; `None` for an instance.
    #[n(2)]
    pub sender_name: Option<String>,
    /// The message's text.
    #[n(3)]
    pub text: String,
    /// Its category.
    #[n(4)]
    pub category: Category,
    /// The time of posting, in milliseconds since 1970.
    #[n(5)]
    pub at: u64,
    /// The node that proposed the message.
    #[n(6)]
    pub node: NodeId,
    /// For a message of the cluster itself: the caller whose action it reports, and to whom it is
    /// not news.
    #[n(7)]
    pub about: Option<String>,
}

/// The part of a message that a scan looks at, read without copying.
#[derive(Debug, Decode)]
struct MessageView<'b> {
    /// The sender.
    #[b(1)]
    from: &'b str,
    /// The sender's name, if it is a conversation.
    #[b(2)]
    sender_name: Option<&'b str>,
    /// The text.
    #[b(3)]
    text: &'b str,
    /// For a message of the cluster itself: the caller whose action it reports.
    #[b(7)]
    about: Option<&'b str>,
}

impl MessageView<'_> {
    /// Returns whether this is news to a reader: by another sender, and not about the reader's own
    /// action.
    fn is_news_to(&self, reader: &str) -> bool {
        self.from != reader && self.about != Some(reader)
    }
}

/// The rows and bytes that one call has scanned in a room. Skipped messages are read too, so they
/// count like returned ones.
#[derive(Default)]
struct Scan {
    rows: usize,
    bytes: usize,
}

impl Scan {
    /// Counts the next message, and returns whether this call may still read it. It may always read
    /// the first one, so every call makes progress.
    fn admit(&mut self, text: &str) -> bool {
        self.rows = self.rows.saturating_add(1);
        self.bytes = self.bytes.saturating_add(text.len());
        let fits = self.rows <= limits::TAKE_SCAN_ROWS_MAX;
        self.rows == 1 || (fits && self.bytes <= limits::TAKE_SCAN_BYTES_MAX)
    }
}

/// The counters of a room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RoomState {
    /// The newest message's number.
    #[n(0)]
    pub(crate) last: u64,
    /// The number of the last pruned message. Pruned messages are invisible to all readers.
    #[n(1)]
    pub(crate) pruned: Option<u64>,
    /// The number of the last pruned message whose row has been deleted.
    #[n(2)]
    pub(crate) swept: Option<u64>,
}

/// The last pruning of the global chat.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Pruning {
    /// The id of the conversation or instance that pruned the chat.
    #[n(0)]
    pub by: String,
    /// The time of the pruning, in milliseconds since 1970.
    #[n(1)]
    pub at: u64,
}

/// Returns a room's part of a key. The numbers of the kinds never change.
pub(crate) fn room_key(room: &Room) -> (u8, &str) {
    match room {
        Room::Global => (0, ""),
        Room::Meeting(id) => (1, id),
    }
}

/// Returns whether a room exists. An expired meeting is gone at once, and its messages are deleted
/// later.
fn exists(state: &dyn Read, room: &Room) -> Result<bool, Fault> {
    match room {
        Room::Global => Ok(true),
        Room::Meeting(id) => meetings::exists(state, id),
    }
}

/// Returns the number of the newest message; 0 if there is none.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn last_id(state: &dyn Read, room: &Room) -> Result<u64, Fault> {
    Ok(room_state(state, room)?.last)
}

/// Returns how many messages a room has, not counting pruned ones.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn count(state: &dyn Read, room: &Room) -> Result<u64, Fault> {
    let room = room_state(state, room)?;
    Ok(room.last.saturating_sub(room.pruned.unwrap_or_default()))
}

/// Deletes the cursor and the rate limit of a removed conversation or profile in the global chat.
pub(crate) fn forget_reader(state: &mut dyn Store, reader: &str) -> Result<(), Fault> {
    SPEAKER_STATES.delete_if_present(state, (room_key(&Room::Global), reader))?;
    tables::CURSORS.delete(state, (room_key(&Room::Global), reader))
}

/// Records that a room or meeting with `count` messages is nearly full, if it is. The global chat
/// has no limit, and the count of another room never falls.
pub(crate) fn track_count(state: &mut dyn Store, room: &Room, count: u64) -> Result<(), Fault> {
    let limit = limits::MEETING_MESSAGES_MAX;
    match room {
        Room::Meeting(id) if capacity::is_nearly_full(count, limit) => {
            capacity::track(state, StoreKind::Posts, id, count, limit)
        }
        Room::Meeting(_) | Room::Global => Ok(()),
    }
}

fn room_state(state: &dyn Read, room: &Room) -> Result<RoomState, Fault> {
    Ok(tables::ROOMS.get(state, room_key(room))?.unwrap_or_default())
}

/// Returns the last pruning of the global chat; `None` if that was before nexus 0.2.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn last_pruning(state: &dyn Read) -> Result<Option<Pruning>, Fault> {
    tables::PRUNING.get(state, ())
}

/// Returns the number of the last pruned message.
fn pruned(state: &dyn Read, room: &Room) -> Result<u64, Fault> {
    Ok(room_state(state, room)?.pruned.unwrap_or_default())
}

/// Returns a reader's cursor; `None` if it has never read there.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn cursor(state: &dyn Read, room: &Room, reader: &str) -> Result<Option<Cursor>, Fault> {
    tables::CURSORS.get(state, (room_key(room), reader))
}

/// Loads the messages of a range, oldest first, without those that `skip_from` sent or that report
/// its own actions. To load what a `Take` replied, pass the reader itself as `skip_from`.
///
/// Returns at most `limit` and 500 messages, with at most 1 MiB of text (but always the first
/// message). It scans at most 4,096 messages or 4 MiB of text. The ranges that `Take` replies are
/// always within these bounds.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn load(
    state: &dyn Read,
    room: &Room,
    range: IdRange,
    skip_from: &str,
    limit: usize,
) -> Result<Vec<Message>, Fault> {
    let mut found = Page::up_to(limit);
    if !exists(state, room)? {
        return Ok(found.messages);
    }

    let range = ids(room, range.after.max(pruned(state, room)?), Some(range.upto));
    let mut scan = Scan::default();
    for row in state.scan(range, Direction::Forward) {
        let (key, value) = row?;
        let view: MessageView<'_> = codec::decode_value(&key, &value)?;
        if !scan.admit(view.text) {
            break;
        }
        if !view.is_news_to(skip_from) {
            continue;
        }
        if !found.has_room_for(view.text) {
            break;
        }
        found.messages.push(codec::decode_value(&key, &value)?);
    }
    Ok(found.messages)
}

/// Returns the newest messages, oldest first: at most `count` and 500, with at most 1 MiB of text
/// (but always the newest message).
///
/// # Errors
/// A fault if the state cannot be read.
pub fn latest(state: &dyn Read, room: &Room, count: usize) -> Result<Vec<Message>, Fault> {
    let mut found = read(state, room, 0, Direction::Reverse, count)?;
    found.reverse();
    Ok(found)
}

/// Returns the first messages after a number, oldest first: at most `count` and 500, with at most 1
/// MiB of text (but always the first message).
///
/// # Errors
/// A fault if the state cannot be read.
pub fn after(state: &dyn Read, room: &Room, id: u64, count: usize) -> Result<Vec<Message>, Fault> {
    read(state, room, id, Direction::Forward, count)
}

/// Reads messages after a number in either direction, as many as fit one page.
fn read(
    state: &dyn Read,
    room: &Room,
    after: u64,
    direction: Direction,
    count: usize,
) -> Result<Vec<Message>, Fault> {
    let mut found = Page::up_to(count);
    if !exists(state, room)? {
        return Ok(found.messages);
    }

    let messages: Box<dyn Iterator<Item = Result<Message, Fault>> + '_> =
        if count <= POINT_READS_MAX {
            Box::new(read_by_key(state, room, after, direction)?)
        } else {
            let rows = tables::MESSAGES.rows(state, visible_after(state, room, after)?, direction);
            Box::new(rows.map(|row| row.map(|(_, message)| message)))
        };

    for message in messages.take(found.count_max) {
        let message = message?;
        if !found.has_room_for(&message.text) {
            break;
        }
        found.messages.push(message);
    }
    Ok(found.messages)
}

/// Reads the messages after a number one by one. Their numbers have no gaps.
fn read_by_key<'a>(
    state: &'a dyn Read,
    room: &'a Room,
    after: u64,
    direction: Direction,
) -> Result<impl Iterator<Item = Result<Message, Fault>> + 'a, Fault> {
    let counters = room_state(state, room)?;
    let mut previous = after.max(counters.pruned.unwrap_or_default())..counters.last;
    Ok(core::iter::from_fn(move || {
        let previous = match direction {
            Direction::Forward => previous.next(),
            Direction::Reverse => previous.next_back(),
        };
        Some(tables::MESSAGES.require(state, (room_key(room), previous?.saturating_add(1))))
    }))
}

/// The messages that one query returns.
struct Page {
    messages: Vec<Message>,
    count_max: usize,
    bytes: usize,
}

impl Page {
    fn up_to(count: usize) -> Self {
        let count_max = count.min(usize::try_from(limits::READ_MESSAGES_MAX).unwrap_or(usize::MAX));
        Self { messages: Vec::new(), count_max, bytes: 0 }
    }

    /// Counts a text, and returns whether it still fits.
    fn has_room_for(&mut self, text: &str) -> bool {
        self.bytes = self.bytes.saturating_add(text.len());
        let is_long = !self.messages.is_empty() && self.bytes > limits::TAKE_TEXT_BYTES_MAX;
        self.messages.len() < self.count_max && !is_long
    }
}

/// Returns whether a `Take` would give this reader anything: messages of others, messages to offer
/// again, its first position in the global chat, or that messages were pruned since it last read.
///
/// It scans at most 4,096 messages or 4 MiB of text. If those are all the reader's own and there
/// are more, it returns `true`, and the `Take` moves the cursor past them. It also returns `true`
/// for an unknown reader, which has to register first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unread(state: &dyn Read, room: &Room, reader: &str) -> Result<bool, Fault> {
    if !exists(state, room)? {
        return Ok(false);
    }
    let cursor = match (cursor(state, room, reader)?, room) {
        (Some(cursor), _) => cursor,
        (None, Room::Global) => return Ok(true),
        (None, Room::Meeting(_)) => Cursor::default(),
    };
    let Some(reading) = conversations::caller_row(state, reader)? else { return Ok(true) };
    let from = cursor.unread_after(reading.incarnation);
    let has_gap = from < pruned(state, room)? && last_pruning(state)?.is_some();
    Ok(has_gap || has_news(state, room, from, reader)?)
}

/// Returns the range of messages that a `Take` would return.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn next(
    state: &dyn Read,
    room: &Room,
    reader: &str,
    limit: u32,
    confirmation: Option<Confirmation>,
) -> Result<IdRange, Fault> {
    let cursor = match (cursor(state, room, reader)?, room) {
        (Some(cursor), _) => cursor,
        // A new reader starts at the newest message.
        (None, Room::Global) => return Ok(IdRange::default()),
        (None, Room::Meeting(_)) => Cursor::default(),
    };
    let incarnation = conversations::caller_row(state, reader)?.map(|row| row.incarnation);
    let after = commands::read_after(&cursor, incarnation.unwrap_or_default(), confirmation);
    let after = after.max(pruned(state, room)?);
    let upto = commands::last_to_take(state, room, after, reader, limit)?;
    Ok(IdRange { after, upto })
}

/// Returns whether there are messages of others after a number, or more of the reader's own than
/// one call scans.
pub(crate) fn has_news(
    state: &dyn Read,
    room: &Room,
    after: u64,
    reader: &str,
) -> Result<bool, Fault> {
    let mut scan = Scan::default();
    for row in state.scan(visible_after(state, room, after)?, Direction::Forward) {
        let (key, value) = row?;
        let view: MessageView<'_> = codec::decode_value(&key, &value)?;
        if view.is_news_to(reader) || !scan.admit(view.text) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the last message that a reader has read. Messages that another process took but may
/// never have shown do not count.
pub(crate) fn read_up_to(state: &dyn Read, room: &Room, reader: &str) -> Result<u64, Fault> {
    let Some(cursor) = cursor(state, room, reader)? else { return Ok(0) };
    let reading = conversations::caller_row(state, reader)?;
    Ok(reading.map_or(cursor.taken, |reading| cursor.unread_after(reading.incarnation)))
}

/// A summary of other senders' messages in a room, after a message number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageSummary {
    /// The number of messages by others that were found.
    pub count: u64,
    /// True if some messages were not scanned.
    pub more: bool,
    /// The number of the first one; 0 if there is none.
    pub first: u64,
    /// The number of the last one; if there are more, that of the newest message.
    pub last: u64,
    /// The first few senders: their ids, and the names of those that are conversations.
    pub senders: Vec<(String, Option<String>)>,
    /// True if a person is among the senders.
    pub has_person: bool,
    /// The last message that this summary covers.
    pub upto: u64,
}

/// Summarizes the messages after a number that are news to a reader. It scans up to 4,096 messages
/// or 4 MiB of text for the first one, and stops after 512 messages or 1 MiB in all once it has
/// found one.
pub(crate) fn news(
    state: &dyn Read,
    room: &Room,
    after: u64,
    reader: &str,
) -> Result<MessageSummary, Fault> {
    let after = after.max(pruned(state, room)?);
    let mut summary = MessageSummary { upto: after, ..MessageSummary::default() };
    let mut scan = Scan::default();
    for row in state.scan(visible_after(state, room, after)?, Direction::Forward) {
        let (key, value) = row?;
        let view: MessageView<'_> = codec::decode_value(&key, &value)?;
        let full = scan.rows >= limits::NEWS_ROWS_MAX || scan.bytes > limits::TAKE_TEXT_BYTES_MAX;
        if (full && summary.count > 0) || !scan.admit(view.text) {
            summary.more = true;
            break;
        }

        let (_, id) = tables::MESSAGES.parse(&key)?;
        summary.upto = id;
        if !view.is_news_to(reader) {
            continue;
        }

        summary.count = summary.count.saturating_add(1);
        if summary.first == 0 {
            summary.first = id;
        }
        summary.last = id;
        summary.has_person |= people::is_person(view.from);
        let known = summary.senders.iter().any(|(sender, _)| sender == view.from);
        if !known && summary.senders.len() < limits::NEWS_SENDERS_MAX {
            summary.senders.push((view.from.into(), view.sender_name.map(String::from)));
        }
    }

    if summary.more && summary.count > 0 {
        // The summary also covers what was not scanned.
        summary.last = last_id(state, room)?;
        summary.upto = summary.last;
    }
    Ok(summary)
}

/// Returns a message.
pub(crate) fn message(state: &dyn Read, room: &Room, id: u64) -> Result<Option<Message>, Fault> {
    if id <= pruned(state, room)? {
        return Ok(None);
    }
    tables::MESSAGES.get(state, (room_key(room), id))
}

/// Returns the keys of the messages after a number that are not pruned. For a reader who is up to
/// date the range is empty, and costs no scan.
fn visible_after(state: &dyn Read, room: &Room, after: u64) -> Result<KeyRange, Fault> {
    let counters = tables::ROOMS.get(state, room_key(room))?;
    let pruned = counters.and_then(|counters| counters.pruned).unwrap_or_default();
    Ok(ids(room, after.max(pruned), counters.map(|counters| counters.last)))
}

/// Returns the keys of the messages after `after`, up to and including `upto`.
fn ids(room: &Room, after: u64, upto: Option<u64>) -> KeyRange {
    let room = room_key(room);
    let Some(first) = after.checked_add(1) else {
        return KeyRange { start: Vec::new(), end: Some(Vec::new()) };
    };
    let following = upto.and_then(|upto| upto.checked_add(1));
    let end = match following {
        Some(following) => Some(tables::MESSAGES.key((room, following))),
        None => tables::MESSAGES.prefix_range::<tables::RoomKey>(room).end,
    };
    KeyRange { start: tables::MESSAGES.key((room, first)), end }
}
