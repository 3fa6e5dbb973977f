//! Commands of the chat: send and take.

use alloc::format;
use alloc::string::String;

use super::{
    CLUSTER, Cursor, Message, MessageView, RoomState, Scan, cursor, last_id, last_pruning,
    maintenance, pruned, room_key, room_state, track_count, visible_after,
};
use crate::conversation::chat::tables;
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::meetings;
use crate::conversation::profiles::Sender;
use crate::conversation::rooms::{gates, mentions};
use crate::kernel::codec;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::{Category, ChatCommand, Confirmation, Room};
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::{IdRange, Reply};
use crate::protocol::{limits, texts};

pub(crate) fn run(context: &mut Context<'_>, command: &ChatCommand) -> Result<Reply, CommandError> {
    match command {
        ChatCommand::Send { room, text, category } => Ok(send(context, room, text, *category)?
            .map_or_else(|held| held, |id| Reply::Posted { id })),
        ChatCommand::Take { room, limit, confirmation } => {
            take(context, room, *limit, *confirmation)
        }
        ChatCommand::Prune { count } => maintenance::prune(context, *count),
        ChatCommand::Clear => maintenance::clear(context),
    }
}

/// Posts a message of the caller; returns its number, or the `Held` reply if a gate blocks it.
pub(crate) fn send(
    context: &mut Context<'_>,
    room: &Room,
    text: &str,
    category: Category,
) -> Result<Result<u64, Reply>, CommandError> {
    texts::check_message(text)?;
    let meeting = match room {
        Room::Global => None,
        Room::Meeting(id) => Some(meetings::active_with_capacity(context.state, id)?),
    };
    let next = next_id(last_id(context.state, room)?)?;

    // A gate that holds the message changes its own state, so its answer is a reply, not a refusal.
    let caller = conversations::mark_active(context)?;
    if let Some(held) = gates::check_message(context, room, next, text)? {
        return Ok(Err(held));
    }

    let sender_name = caller.is_peer().then(|| caller.name.clone());
    let post = Post { from: &caller.id, sender_name, text, category, about: None };
    let id = append(context, room, post)?;
    if let Some(before) = cursor(context.state, room, &caller.id)? {
        let after = after_sending(before, caller.incarnation, id);
        move_cursor(context.state, room, &caller.id, Some(before), after)?;
    }

    // Mentions come last: they may post in the room, and that must follow this message.
    if let Some(meeting) = meeting {
        meetings::after_message(context, meeting, &caller.id, category)?;
    }
    mentions::notify(context, &Sender { id: &caller.id, answered: None }, room, id, text)?;
    Ok(Ok(id))
}

/// A message to be written.
#[derive(Debug)]
pub(crate) struct Post<'a> {
    pub(crate) from: &'a str,
    pub(crate) sender_name: Option<String>,
    pub(crate) text: &'a str,
    pub(crate) category: Category,
    pub(crate) about: Option<String>,
}

impl<'a> Post<'a> {
    /// Returns a message of the cluster itself, which reports a caller's action.
    pub(crate) fn by_cluster(text: &'a str, category: Category, about: &str) -> Self {
        Self { from: CLUSTER, sender_name: None, text, category, about: Some(about.into()) }
    }
}

/// Returns the number of the message after a room's last one.
fn next_id(last: u64) -> Result<u64, CommandError> {
    let lost = || Rejection::Impossible { what: format!("message {last}, the last one") };
    Ok(last.checked_add(1).ok_or_else(lost)?)
}

/// Writes a message; returns its number.
pub(crate) fn append(
    context: &mut Context<'_>,
    room: &Room,
    post: Post<'_>,
) -> Result<u64, CommandError> {
    let before = room_state(context.state, room)?;
    let id = next_id(before.last)?;
    let message = Message {
        id,
        from: post.from.into(),
        sender_name: post.sender_name,
        text: post.text.into(),
        category: post.category,
        at: context.now.at,
        node: context.node,
        about: post.about,
    };
    tables::ROOMS.put(context.state, room_key(room), &RoomState { last: id, ..before })?;
    tables::MESSAGES.put(context.state, (room_key(room), id), &message)?;
    track_count(context.state, room, id)?;
    context.events.push(Event::Posted { room: room.clone(), id });
    Ok(id)
}

/// Returns the sender's cursor after it sent a message. A call from the same process confirms the
/// messages that it took. If the sender had taken all messages, its own message counts as read too.
fn after_sending(before: Cursor, incarnation: u64, id: u64) -> Cursor {
    if before.incarnation != incarnation {
        return before;
    }
    let mut after = Cursor { seen: before.taken, ..before };
    if before.taken.checked_add(1) == Some(id) {
        after = Cursor { taken: id, seen: id, offered: before.offered.max(id), ..before };
    }

    // The result of that sender's last read may be lost.
    if before.confirms_by_name && before.seen < before.taken {
        after.seen = before.seen;
    }
    after
}

/// Moves a reader to a message, as if it had read everything up to there. Later messages that it
/// was already given come as `again`.
pub(crate) fn move_reader(
    state: &mut dyn Store,
    room: &Room,
    reader: &CallerRow,
    id: u64,
) -> Result<(), Fault> {
    let before = cursor(state, room, &reader.id)?;
    let offered = before.map_or(0, |cursor| cursor.offered).max(id);
    let after = Cursor {
        taken: id,
        seen: id,
        incarnation: reader.incarnation,
        offered,
        ..Cursor::default()
    };
    move_cursor(state, room, &reader.id, before, after)
}

/// Writes a reader's cursor. In a meeting, a new reader is counted.
fn move_cursor(
    state: &mut dyn Store,
    room: &Room,
    reader: &str,
    before: Option<Cursor>,
    after: Cursor,
) -> Result<(), Fault> {
    if before == Some(after) {
        return Ok(());
    }
    if let (None, Room::Meeting(id)) = (before, room) {
        meetings::count_reader(state, id)?;
    }
    tables::CURSORS.put(state, (room_key(room), reader), &after)
}

/// Returns the number after which a read begins. The message that the reader names counts even if
/// it is an earlier one than before. A number that it was never offered, such as that of another
/// room, confirms nothing.
pub(super) fn read_after(
    cursor: &Cursor,
    incarnation: u64,
    confirmation: Option<Confirmation>,
) -> u64 {
    match confirmation {
        Some(Confirmation::Upto(id)) if (1..=cursor.offered).contains(&id) => id,
        Some(Confirmation::Upto(_)) => cursor.seen,
        Some(Confirmation::Missing) | None => cursor.read_after(incarnation, confirmation),
    }
}

fn take(
    context: &mut Context<'_>,
    room: &Room,
    limit: u32,
    confirmation: Option<Confirmation>,
) -> Result<Reply, CommandError> {
    if !(1..=limits::READ_MESSAGES_MAX).contains(&limit) {
        return Err(Rejection::invalid("limit", "must be 1 to 500").into());
    }
    let meeting = match room {
        Room::Global => None,
        Room::Meeting(id) => Some(meetings::existing(context.state, id)?),
    };
    if let Some(meeting) = &meeting {
        meetings::check_reader(context.state, meeting, &context.caller()?.id)?;
    }

    let reader = conversations::mark_active(context)?;
    let incarnation = reader.incarnation;
    let known = cursor(context.state, room, &reader.id)?;
    let before = match (known, room) {
        (Some(before), _) => before,
        (None, Room::Global) => {
            let last = last_id(context.state, room)?;
            move_reader(context.state, room, &reader, last)?;
            let nothing = IdRange { after: last, upto: last };
            return Ok(Reply::Taken { again: nothing, fresh: nothing, first: true });
        }
        // A meeting is read from its first message.
        (None, Room::Meeting(_)) => Cursor { incarnation, ..Cursor::default() },
    };

    // Pruned messages are skipped, and the reply says how many.
    let left = read_after(&before, incarnation, confirmation);
    let pruned = pruned(context.state, room)?;
    let from = left.max(pruned);
    let upto = last_to_take(context.state, room, from, &reader.id, limit)?;

    let taken = IdRange { after: from, upto };
    let after = before.after_read(incarnation, confirmation, taken);
    if after != before {
        move_cursor(context.state, room, &reader.id, known, after)?;
    }
    if let Some(meeting) = &meeting {
        meetings::release(context.state, meeting, &reader.id)?;
    }

    let (again, fresh) = before.split(taken);
    let pruned = pruned.saturating_sub(left);
    Ok(if pruned > 0 && last_pruning(context.state)?.is_some() {
        Reply::TakenWithGap { again, fresh, pruned }
    } else {
        Reply::Taken { again, fresh, first: false }
    })
}

/// Returns the number of the last message that a reader takes: `limit` messages of others, and the
/// reader's own between and after them, as far as one call scans.
pub(super) fn last_to_take(
    state: &dyn Read,
    room: &Room,
    from: u64,
    reader: &str,
    limit: u32,
) -> Result<u64, Fault> {
    let mut upto = from;
    let mut count = 0u32;
    let mut bytes = 0usize;
    let mut scan = Scan::default();
    for row in state.scan(visible_after(state, room, from)?, Direction::Forward) {
        let (key, value) = row?;
        let view: MessageView<'_> = codec::decode_value(&key, &value)?;
        if !scan.admit(view.text) {
            break;
        }
        if view.is_news_to(reader) {
            bytes = bytes.saturating_add(view.text.len());
            if count >= limit || (count > 0 && bytes > limits::TAKE_TEXT_BYTES_MAX) {
                break;
            }
            count = count.saturating_add(1);
        }
        let (_, id) = tables::MESSAGES.parse(&key)?;
        upto = id;
    }
    Ok(upto)
}
