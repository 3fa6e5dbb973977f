//! Rooms and meetings as a person reads them: unread counts, and pages of messages and votes.
//!
//! A person's read position is their cursor in the room, so it is the same on all machines. Only
//! [`mark_read`] moves it. It is separate from the person's direct messages and mentions.

use std::collections::BTreeMap;

use nexus_contract::chat::Message;
use nexus_contract::decisions::Decision;
use nexus_contract::meetings::Meeting;
use nexus_contract::{ApiError, Listing, ReadMarks};
use nexus_domain::command::{Category, ChatCommand, Room};
use nexus_domain::meetings::{self, Phase};
use nexus_domain::reply::IdRange;
use nexus_domain::{Command, Fault, chat, decisions, limits, rooms};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::to_u64;
use nexus_raft::View;
use nexus_rt::boxed;

use crate::messaging::chat::{room_of, to_messages};
use crate::messaging::meetings::short_ids;
use crate::work::decisions::to_decision;

/// The maximum number of active meetings among the summaries.
const MEETINGS_MAX: usize = 20;
/// The number of unread messages up to which the person's own are left out of the count.
const EXACT_COUNT_MAX: u64 = 20;
/// The number of messages on a page. The newest page has up to twice as many.
const PAGE: u64 = 50;
/// The number of messages before the one that a page is opened at.
const CONTEXT_BEFORE: u64 = 10;
/// The size of text after which a page takes no older messages.
const PAGE_BYTES_MAX: usize = 256 * 1024;
/// The number of messages that one query returns, however long they are.
const STEP: u64 = 8;
/// The maximum number of log entries that [`mark_read`] writes.
const TAKES_MAX: usize = 40;

/// A room or meeting in a list.
#[derive(Debug)]
pub struct RoomSummary {
    /// The id, which is the name of a room.
    pub id: String,
    /// The topic; empty for the global chat.
    pub topic: String,
    /// The number of messages that the person has not read.
    pub unread: u64,
}

/// The choice of messages for a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Window {
    /// The newest messages.
    Latest,
    /// The messages before this number.
    Before(u64),
    /// The messages around this number.
    Around(u64),
}

/// A page of a room or meeting.
#[derive(Debug)]
pub struct RoomPage {
    /// The id.
    pub id: String,
    /// The room or meeting; `None` for the global chat.
    pub meeting: Option<Meeting>,
    /// The messages, oldest first.
    pub messages: Vec<Message>,
    /// Set if there are messages before these.
    pub has_earlier: bool,
    /// The number of the room's newest message.
    pub last_id: u64,
    /// The person's read position; `None` if they have never read here.
    pub read_upto: Option<u64>,
    /// The votes that these messages announce, by the number of their latest announcement.
    pub announced_votes: BTreeMap<u64, Decision>,
    /// The room's other open votes, oldest first.
    pub other_votes: Vec<Decision>,
}

/// Returns the global chat, the named rooms and the newest active meetings, from the local state.
///
/// # Errors
/// If the local state cannot be read.
pub fn summaries(context: &Context, person: &str) -> Result<Vec<RoomSummary>, ApiError> {
    let query = |view: &View<'_>| {
        let mut all = vec![(Room::Global, String::new())];
        all.extend(rooms::list(view)?.into_iter().map(|room| (room.room(), room.topic)));
        let active = meetings::newest(view, Some(Phase::Active), None)?;
        let unnamed =
            active.filter(|it| !it.as_ref().is_ok_and(|it| rooms::is_named(&it.meeting.id)));
        for found in unnamed.take(MEETINGS_MAX) {
            let meeting = found?.meeting;
            all.push((meeting.room(), meeting.topic));
        }
        let mut summaries = Vec::new();
        for (room, topic) in all {
            let unread = unread_count(view, &room, person)?;
            summaries.push(RoomSummary { id: rooms::id_of(&room).to_owned(), topic, unread });
        }
        Ok(summaries)
    };
    context.cluster.read_local(query).map_err(errors::read_failed)
}

fn unread_count(view: &View<'_>, room: &Room, person: &str) -> Result<u64, Fault> {
    let after = match (chat::cursor(view, room, person)?, room) {
        (Some(cursor), _) => cursor.taken,
        // A new reader of the global chat starts at its newest message.
        (None, Room::Global) => return Ok(0),
        (None, Room::Meeting(_)) => 0,
    };
    let upto = chat::last_id(view, room)?;
    let count = upto.saturating_sub(after).min(chat::count(view, room)?);
    if count == 0 || count > EXACT_COUNT_MAX {
        return Ok(count);
    }
    Ok(to_u64(chat::load(view, room, IdRange { after, upto }, person, usize::MAX)?.len()))
}

/// Returns a page of a room or meeting, with staleness marks.
///
/// # Errors
/// If there is none with this id, or the local state cannot be read.
#[boxed]
pub async fn page(
    context: &Context,
    person: &str,
    id: &str,
    window: Window,
) -> Result<(RoomPage, ReadMarks), ApiError> {
    let room = room_of(short_ids::expand(context, id).await.as_deref().unwrap_or(id));
    let fresh = context.read(|view| load_page(view, person, &room, window)).await?;
    let marks = context.marks(&Call::new("read_messages", CallerState::Anonymous), &fresh);
    let found = fresh.value.ok_or_else(|| {
        errors::missing_room(&marks, "meetingId", id).unwrap_or_else(|| {
            let what = format!("meeting {id}");
            errors::not_found_as_of(&marks, "meetingId", &what, Listing::Meetings)
        })
    })?;
    Ok((found, marks))
}

fn load_page(
    view: &View<'_>,
    person: &str,
    room: &Room,
    window: Window,
) -> Result<Option<RoomPage>, Fault> {
    let meeting = match room {
        Room::Global => None,
        Room::Meeting(id) => {
            let Some(found) = meetings::view(view, id)? else { return Ok(None) };
            Some(crate::messaging::meetings::view::meeting(&found, &Machines::load(view)?))
        }
    };
    let last_id = chat::last_id(view, room)?;
    let pruned = last_id.saturating_sub(chat::count(view, room)?);
    let range = range_of(window, last_id);
    let mut messages = load_newest(view, room, range)?;
    if let Window::Around(id) = window
        && messages.first().is_some_and(|first| first.id > id && id > pruned)
    {
        messages = load_newest(view, room, IdRange { upto: id, ..range })?;
    }
    let announced_votes = announced_votes(view, room, &messages)?;
    let mut other_votes = Vec::new();
    for vote in decisions::open(view) {
        let vote = vote?;
        if vote.motion.room == *room && announced_votes.values().all(|it| it.id != vote.id) {
            other_votes.insert(0, to_decision(view, &vote)?);
        }
    }
    Ok(Some(RoomPage {
        id: rooms::id_of(room).to_owned(),
        meeting,
        has_earlier: messages.first().is_some_and(|first| first.id > pruned.saturating_add(1)),
        messages: to_messages(view, messages, false)?,
        last_id,
        read_upto: chat::cursor(view, room, person)?.map(|cursor| cursor.taken),
        announced_votes,
        other_votes,
    }))
}

/// Returns the numbers of a page's messages. The newest page begins at a multiple of the page size,
/// so that a new message rarely changes its beginning.
fn range_of(window: Window, last_id: u64) -> IdRange {
    let latest = IdRange { after: last_id.saturating_sub(PAGE) / PAGE * PAGE, upto: last_id };
    match window {
        Window::Before(id) => {
            let upto = id.saturating_sub(1).min(last_id);
            IdRange { after: upto.saturating_sub(PAGE), upto }
        }
        Window::Around(id) if id <= latest.after => {
            IdRange { after: id.saturating_sub(CONTEXT_BEFORE + 1), upto: id + PAGE }
        }
        Window::Around(_) | Window::Latest => latest,
    }
}

/// Loads the newest messages of a range that fit on a page, oldest first.
fn load_newest(view: &View<'_>, room: &Room, range: IdRange) -> Result<Vec<chat::Message>, Fault> {
    let mut messages = Vec::new();
    let mut bytes = 0;
    let mut upto = range.upto;
    while upto > range.after && bytes < PAGE_BYTES_MAX {
        let after = upto.saturating_sub(STEP).max(range.after);
        // No sender has the empty id, so no message is skipped.
        let step = chat::load(view, room, IdRange { after, upto }, "", usize::MAX)?;
        bytes += step.iter().map(|message| message.text.len()).sum::<usize>();
        messages.extend(step.into_iter().rev());
        upto = after;
    }
    messages.reverse();
    Ok(messages)
}

fn announced_votes(
    view: &View<'_>,
    room: &Room,
    messages: &[chat::Message],
) -> Result<BTreeMap<u64, Decision>, Fault> {
    let is_announcement = |message: &&chat::Message| {
        message.from == chat::CLUSTER && message.category == Category::Update
    };
    let latest: BTreeMap<u64, u64> = messages
        .iter()
        .filter(is_announcement)
        .filter_map(|message| Some((announced_vote(&message.text)?, message.id)))
        .collect();
    let mut votes = BTreeMap::new();
    for (id, message) in latest {
        if let Some(vote) = decisions::decision(view, id)?.filter(|it| it.motion.room == *room) {
            votes.insert(message, to_decision(view, &vote)?);
        }
    }
    Ok(votes)
}

/// Returns the number of the vote that a message of the cluster announces. A message has no field
/// for it, but replicated texts never change within a state version.
fn announced_vote(text: &str) -> Option<u64> {
    let rest = text.strip_prefix("Vote ").or_else(|| text.strip_prefix("Decision "))?;
    rest.split([' ', ':']).next()?.parse().ok()
}

/// Moves a person's read position in a room to the message `upto`. Of a very long backlog, one call
/// marks the first 20,000 messages.
///
/// # Errors
/// If the room does not exist, or any other error of the log.
#[boxed]
pub async fn mark_read(
    context: &Context,
    person: &str,
    id: &str,
    upto: u64,
) -> Result<(), ApiError> {
    let room = room_of(id);
    let call = Call::new("read_messages", CallerState::Known(person_caller(person)));
    for _ in 0..TAKES_MAX {
        let limit = context.read(|view| next_take(view, &room, person, upto)).await?.value;
        let Some(limit) = limit else { break };
        context
            .propose(
                &call,
                Command::Chat(ChatCommand::Take { room: room.clone(), limit, confirmation: None }),
            )
            .await?;
    }
    Ok(())
}

/// Returns the limit of a `Take` that moves a reader towards `upto`; `None` if the reader is there.
fn next_take(view: &View<'_>, room: &Room, reader: &str, upto: u64) -> Result<Option<u32>, Fault> {
    let Some(cursor) = chat::cursor(view, room, reader)? else { return Ok(Some(1)) };
    let upto = upto.min(chat::last_id(view, room)?);
    if cursor.taken >= upto {
        return Ok(None);
    }
    let unread = chat::load(view, room, IdRange { after: cursor.taken, upto }, reader, usize::MAX)?;
    Ok(Some(u32::try_from(unread.len()).unwrap_or(u32::MAX).clamp(1, limits::READ_MESSAGES_MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_cover_the_requested_messages() {
        for (window, last_id, after, upto) in [
            (Window::Latest, 7, 0, 7),
            (Window::Latest, 149, 50, 149),
            (Window::Latest, 150, 100, 150),
            (Window::Before(101), 150, 50, 100),
            (Window::Before(0), 150, 0, 0),
            (Window::Before(u64::MAX), 150, 100, 150),
            (Window::Around(100), 150, 89, 150),
            (Window::Around(u64::MAX), 150, 100, 150),
        ] {
            assert_eq!(range_of(window, last_id), IdRange { after, upto }, "{window:?}");
        }
    }

    #[test]
    fn announcements_of_all_state_versions_name_their_vote() {
        assert_eq!(announced_vote("Vote 12 is open: Which?"), Some(12));
        assert_eq!(announced_vote("Decision 3: Which?"), Some(3));
        assert_eq!(announced_vote("Vote objects to #3: no"), None);
    }
}
