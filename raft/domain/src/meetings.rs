//! Meetings: conversations that end, with drafts, stances and decisions.
//!
//! A meeting is active, then closed, by somebody or by consensus, and then archived; it can be
//! reopened. Its messages are a room of the chat. The rows of its members say how they take part
//! and what they were told. The list of approvers that a draft needs is not stored, but follows
//! from those rows: members that are conversations, are required, and joined before the draft was
//! published. So the list only changes when a member leaves or changes how it takes part, and then
//! its new version is posted.
//!
//! What a conversation still has to be told (messages, ends, stances on its draft, reminders)
//! follows from marks in its member row and in the draft ([`news()`]). Nothing is queued, so
//! nothing is lost if a node misses a hint (decision 110). With `Told`, a node reports what it told
//! whom, and whom it woke.

mod approvals;
mod drafts;
mod ids;
mod life;
mod members;
mod news;
mod retention;
mod view;

use alloc::format;
use alloc::string::String;

use minicbor::{Decode, Encode};

use crate::chat;
use crate::command::meetings::{Approver, MeetingCommand, Mode, Opinion};
use crate::command::{Category, Room};
use crate::context::{Context, Stop};
#[cfg(feature = "testing")]
pub(crate) use crate::meetings::approvals::stances_on;
pub use crate::meetings::approvals::{Approvals, StanceNote};
pub(crate) use crate::meetings::drafts::remind;
pub(crate) use crate::meetings::life::{activate, create, end};
pub(crate) use crate::meetings::members::release;
pub use crate::meetings::news::{News, news};
pub(crate) use crate::meetings::retention::{expire, sweep};
pub use crate::meetings::view::{MemberView, View, approvals, list, members, newest, view};
use crate::rejection::{Rejection, Thing};
use crate::reply::Reply;
use crate::store::{Direction, Fault, Read, Store};
use crate::{SECOND_VERSION, limits, rooms, tables};

/// The phases of a meeting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Phase {
    /// It is under way.
    #[n(0)]
    Active,
    /// It ended.
    #[n(1)]
    Closed,
    /// It ended, and was archived.
    #[n(2)]
    Archived,
}

impl Phase {
    /// Returns its number in keys. These numbers never change.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::Active => 0,
            Self::Closed => 1,
            Self::Archived => 2,
        }
    }
}

/// How a meeting ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Ending {
    /// It has not ended.
    #[n(0)]
    Open,
    /// Somebody ended it.
    #[n(1)]
    Manual,
    /// All required approvers endorsed its draft.
    #[n(2)]
    Consensus {
        /// The number of the message with the decision.
        #[n(0)]
        decision: u64,
    },
}

/// A meeting.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Meeting {
    /// Its id: when it started, part of its topic, and the entry that started it.
    #[n(0)]
    pub id: String,
    /// What it is about.
    #[n(1)]
    pub topic: String,
    /// Its phase.
    #[n(2)]
    pub phase: Phase,
    /// Who started it.
    #[n(3)]
    pub initiator: String,
    /// When it was started, as a position in the order of all starts and reopenings.
    #[n(4)]
    pub started: u64,
    /// When it was started, milliseconds since 1970.
    #[n(5)]
    pub started_at: u64,
    /// When it was last started or reopened, as a position in that order.
    #[n(6)]
    pub activated: u64,
    /// The entry that ended it; 0 while it is active.
    #[n(7)]
    pub ended: u64,
    /// When it ended, milliseconds since 1970.
    #[n(8)]
    pub ended_at: Option<u64>,
    /// Who ended it, or whose stance did.
    #[n(9)]
    pub ended_by: Option<String>,
    /// How it ended.
    #[n(10)]
    pub ending: Ending,
    /// The outcome, as stated by whoever ended it last.
    #[n(11)]
    pub summary: Option<String>,
    /// How many decisions were posted.
    #[n(12)]
    pub decisions: u64,
    /// How many times it woke somebody or held a turn.
    #[n(13)]
    pub wakes: u64,
    /// Its current draft.
    #[n(14)]
    pub draft: Option<Draft>,
    /// The tick until which it is kept; 0 if it is not archived.
    #[n(15)]
    pub kept_until: u64,
}

impl Meeting {
    /// Returns the room of its messages.
    #[must_use]
    pub fn room(&self) -> Room {
        Room::Meeting(self.id.clone())
    }

    /// Returns whether those speak here who name no meeting.
    pub(crate) fn may_be_default(&self) -> bool {
        self.phase == Phase::Active && !rooms::is_named(&self.id)
    }

    /// Returns the current draft's number; 0 if there is none.
    #[must_use]
    pub fn draft_number(&self) -> u64 {
        self.draft.as_ref().map_or(0, |draft| draft.number)
    }
}

/// The draft that a meeting has to agree on.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Draft {
    /// Its message's number.
    #[n(0)]
    pub number: u64,
    /// Who published it.
    #[n(1)]
    pub author: String,
    /// The entry that published it; whoever joined later is not asked.
    #[n(2)]
    pub published: u64,
    /// The version of the list of required approvers, from 1.
    #[n(3)]
    pub approvers_version: u64,
    /// For how many ticks the meeting must be quiet before approvers are reminded; 0 for never.
    #[n(4)]
    pub quiet_ticks: u64,
    /// The tick of the timer that checks whether it is quiet; 0 if there is none.
    #[n(5)]
    pub timer: u64,
    /// When approvers were reminded, milliseconds since 1970; only once for each draft.
    #[n(6)]
    pub reminded_at: Option<u64>,
    /// Up to which stance its author was told (see `taken`).
    #[n(7)]
    pub told_stances: u64,
    /// Whether its author was told whose stances are missing.
    #[n(8)]
    pub told_missing: bool,
}

/// A member of a meeting: joined, and has not left.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Member {
    /// The conversation or instance.
    #[n(0)]
    pub id: String,
    /// Whether it is an instance, which can be told nothing and never approves.
    #[n(1)]
    pub instance: bool,
    /// How it takes part.
    #[n(2)]
    pub mode: Mode,
    /// Whether drafts need its endorsement.
    #[n(3)]
    pub approver: Approver,
    /// The entry with which it joined.
    #[n(4)]
    pub joined: u64,
    /// When it joined, milliseconds since 1970.
    #[n(5)]
    pub joined_at: u64,
    /// How often the meeting woke it or held its turn.
    #[n(6)]
    pub wakes: u64,
    /// The last time, milliseconds since 1970.
    #[n(7)]
    pub last_woken_at: Option<u64>,
    /// Up to which message it was told that there are new ones.
    #[n(8)]
    pub told_messages: u64,
    /// Which end of the meeting it was told about (see `ended`).
    #[n(9)]
    pub told_end: u64,
    /// The last draft on which its stance was missing when the meeting had been quiet.
    #[n(10)]
    pub reminded: u64,
    /// The last draft about which it was told that its stance is missing.
    #[n(11)]
    pub told_reminder: u64,
}

/// Somebody's opinion of a proposal. A withdrawn one is kept, so that the author can be told.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Stance {
    /// Whose it is.
    #[n(0)]
    pub id: String,
    /// The opinion.
    #[n(1)]
    pub opinion: Opinion,
    /// The reason, or the reservation.
    #[n(2)]
    pub note: Option<String>,
    /// Whether it is an instance's: its objection blocks, but its endorsement does not count.
    #[n(3)]
    pub instance: bool,
    /// The entry with which it was taken.
    #[n(4)]
    pub taken: u64,
    /// When, milliseconds since 1970.
    #[n(5)]
    pub at: u64,
}

/// Counters of meetings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Totals {
    /// How many are kept.
    #[n(0)]
    pub(crate) kept: u64,
    /// How many starts and reopenings there have been.
    #[n(1)]
    pub(crate) turns: u64,
}

pub(crate) fn run(
    context: &mut Context<'_, impl Store>,
    command: &MeetingCommand,
) -> Result<Reply, Stop> {
    match command {
        MeetingCommand::Start { topic } => life::start(context, topic),
        MeetingCommand::End { meeting, summary } => {
            rooms::check_closer(context, meeting)?;
            end(context, meeting, summary)
        }
        MeetingCommand::Archive { meeting } => {
            rooms::check_closer(context, meeting)?;
            life::archive(context, meeting)
        }
        MeetingCommand::Reopen { meeting } => life::reopen(context, meeting),
        MeetingCommand::Join { meeting, mode, approver, since } => {
            let part = members::Part { mode: *mode, approver: *approver, since: *since };
            members::join(context, meeting, &part)
        }
        MeetingCommand::Leave { meeting } => members::leave(context, meeting),
        MeetingCommand::Post { text, category } => drafts::post(context, text, *category),
        MeetingCommand::Draft { meeting, text, reminder_minutes } => {
            drafts::publish(context, meeting, text, *reminder_minutes)
        }
        MeetingCommand::Stance { meeting, proposal, opinion, note } => {
            let said = drafts::NewStance { proposal: *proposal, opinion: *opinion, note };
            drafts::stance(context, meeting, &said)
        }
        MeetingCommand::Told { told: marks } => members::told(context, marks),
    }
}

/// Returns a meeting.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn meeting(state: &impl Read, id: &str) -> Result<Option<Meeting>, Fault> {
    if id.len() > limits::MEETING_ID_BYTES_MAX {
        return Ok(None);
    }
    tables::MEETINGS.get(state, id)
}

/// Returns the id of the default meeting: the active one that was last started or reopened.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn default_meeting(state: &impl Read) -> Result<Option<String>, Fault> {
    let range = tables::MEETINGS_ACTIVE.all();
    let newest = tables::MEETINGS_ACTIVE.rows(state, range, Direction::Reverse).next();
    newest.transpose().map(|row| row.map(|(_, id)| id))
}

/// Returns the meeting in which somebody speaks who names none: of those that it has joined, the
/// active one that was last started or reopened. Whoever is in none of the newest 1,024 speaks in
/// the global chat.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn own_meeting(state: &impl Read, caller: &str) -> Result<Option<String>, Fault> {
    let range = tables::MEETINGS_ACTIVE.all();
    let newest = tables::MEETINGS_ACTIVE.rows(state, range, Direction::Reverse);
    for row in newest.take(limits::OWN_MEETING_ROWS_MAX) {
        let (_, id) = row?;
        if tables::MEETING_MEMBERS.has(state, (&id, caller))? {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Returns whether a meeting exists.
pub(crate) fn is_kept(state: &impl Read, id: &str) -> Result<bool, Fault> {
    Ok(id.len() <= limits::MEETING_ID_BYTES_MAX && tables::MEETINGS.has(state, id)?)
}

/// Returns a meeting, or the refusal if there is no such one.
pub(crate) fn existing(state: &impl Read, id: &str) -> Result<Meeting, Stop> {
    if id.is_empty() {
        return Err(Rejection::invalid("meetingId", "must name a meeting").into());
    }
    let missing = || Rejection::not_found(Thing::Meeting, ids::shown(id));
    Ok(meeting(state, id)?.ok_or_else(missing)?)
}

/// Returns a meeting, or the refusal if it is not active.
fn active(state: &impl Read, id: &str) -> Result<Meeting, Stop> {
    let meeting = existing(state, id)?;
    let what = match meeting.phase {
        Phase::Active => return Ok(meeting),
        Phase::Closed => "has ended; reopen it (reopen_meeting) or start another",
        Phase::Archived => "is archived; reopen it (reopen_meeting) or start another",
    };
    Err(Rejection::conflict(format!("meeting {id}: {what}")).into())
}

/// Returns an active meeting, or the refusal if it has no room for another message.
pub(crate) fn active_with_room(state: &impl Read, id: &str) -> Result<Meeting, Stop> {
    let meeting = active(state, id)?;
    if chat::last_id(state, &meeting.room())? >= limits::MEETING_MESSAGES_MAX {
        let what = format!(
            "meeting {id}: has 100,000 messages, which is the limit; end it, start another"
        );
        return Err(Rejection::full(what).into());
    }
    Ok(meeting)
}

/// Checks that a meeting has room for a reader, if it is a new one: everybody may read, but a
/// cursor is kept as long as the meeting, so that whoever comes back after a long time continues
/// where it was.
pub(crate) fn check_reader(state: &impl Read, meeting: &Meeting, reader: &str) -> Result<(), Stop> {
    if chat::cursor(state, &meeting.room(), reader)?.is_some()
        || readers(state, &meeting.id)? < limits::MEETING_READERS_MAX
    {
        return Ok(());
    }
    let what = format!(
        "meeting {}: 10,000 have read it, which is the limit; read it with latest or afterId, or \
         start another",
        meeting.id
    );
    Err(Rejection::full(what).into())
}

/// Counts a new reader of a meeting.
pub(crate) fn count_reader(state: &mut impl Store, id: &str) -> Result<(), Fault> {
    let places = readers(state, id)?.saturating_add(1);
    tables::MEETING_READERS.put(state, id, &places)
}

/// Returns how many readers a meeting has had.
pub(crate) fn readers(state: &impl Read, id: &str) -> Result<u64, Fault> {
    Ok(tables::MEETING_READERS.get(state, id)?.unwrap_or_default())
}

/// Returns the given id; if it is empty, that of the caller's own meeting, or else of the default
/// one. State version 1 always takes the default one.
fn given_or_default(context: &Context<'_, impl Store>, given: &str) -> Result<String, Stop> {
    if !given.is_empty() {
        return Ok(given.into());
    }
    let state = &*context.state;
    if context.version >= SECOND_VERSION
        && let Some(own) = own_meeting(state, &context.caller()?.id)?
    {
        return Ok(own);
    }
    let what = "meetingId: no meeting is active; start one (start_meeting) or name one";
    Ok(default_meeting(state)?.ok_or_else(|| Rejection::conflict(what))?)
}

/// Notes what a message changes in the meeting besides its room.
pub(crate) fn after_message(
    context: &mut Context<'_, impl Store>,
    mut meeting: Meeting,
    caller: &str,
    category: Category,
) -> Result<(), Stop> {
    let key = (meeting.id.as_str(), caller);
    if !tables::MEETING_SPEAKERS.has(context.state, key)? {
        tables::MEETING_SPEAKERS.put(context.state, key, &())?;
    }
    drafts::note_activity(context, &meeting)?;
    if category == Category::Decision {
        meeting.decisions = meeting.decisions.saturating_add(1);
        tables::MEETINGS.put(context.state, &meeting.id, &meeting)?;
    }
    Ok(())
}

/// Posts a message of the cluster itself to a meeting; `about` is whose action it reports.
fn announce(
    context: &mut Context<'_, impl Store>,
    meeting: &Meeting,
    text: &str,
    category: Category,
    about: &str,
) -> Result<u64, Stop> {
    let post = chat::Post::by_cluster(text, category, about);
    let id = chat::append(context, &meeting.room(), post)?;
    drafts::note_activity(context, meeting)?;
    Ok(id)
}
