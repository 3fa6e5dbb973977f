//! Meetings: time-limited discussions, with drafts, stances and decisions.
//!
//! A meeting is active, then closed by a caller or by consensus, and then archived; it can be
//! reopened. Its messages are a room of the chat. The rows of its members say how they take part
//! and which news was delivered to them. The list of approvers that a draft needs is not stored,
//! but follows from those rows: members that are conversations, are required, and joined before the
//! draft was published. So the list only changes when a member leaves or changes how it takes part,
//! and then its new version is posted.
//!
//! A conversation's pending news (messages, ends, stances on its draft, reminders) follows from
//! marks in its member row and in the draft ([`news()`]). Nothing is queued, so nothing is lost if
//! a node misses a hint. With `MarkDelivered`, a node reports the news that it delivered, and the
//! conversations that it woke.
//!
//! A meeting with an [`Agenda`] is moderated: it has invitees, says whose [`Turn`] it is, and ends
//! at a limit if it reaches no decision.
//!
//! A named room is stored as a meeting too (`rooms::is_named`), so a new command has to decide
//! whether it applies to rooms.

mod agenda;
mod answers;
mod approvals;
mod drafts;
mod hearing;
mod ids;
mod invitations;
mod joined;
mod lifecycle;
mod members;
mod moderator;
mod news;
mod pausing;
mod problems;
mod report;
mod retention;
mod seat;
mod successors;
pub(crate) mod tables;
mod turns;
mod view;

use alloc::format;
use alloc::string::String;

use minicbor::{Decode, Encode};

pub use crate::conversation::meetings::agenda::{Agenda, Limit, Step};
pub(crate) use crate::conversation::meetings::approvals::of_draft as draft_status;
#[cfg(feature = "testing")]
pub(crate) use crate::conversation::meetings::approvals::stances_on;
pub use crate::conversation::meetings::approvals::{Approvals, SeatStance, StanceNote};
pub(crate) use crate::conversation::meetings::drafts::remind;
pub(crate) use crate::conversation::meetings::hearing::has_missed;
pub use crate::conversation::meetings::ids::{by_short_id, short_id};
pub use crate::conversation::meetings::invitations::Invitation;
pub use crate::conversation::meetings::joined::own_meeting;
pub(crate) use crate::conversation::meetings::lifecycle::{activate, create, end};
pub(crate) use crate::conversation::meetings::members::release;
pub(crate) use crate::conversation::meetings::moderator::{check_time, moderate_changed};
pub use crate::conversation::meetings::news::{News, listeners, news};
pub(crate) use crate::conversation::meetings::pausing::{check_pauses, schedule_pause_check};
pub(crate) use crate::conversation::meetings::retention::{remove, sweep};
pub(crate) use crate::conversation::meetings::successors::replace_member;
pub use crate::conversation::meetings::turns::{
    Turn, host_of, is_in_moderated, owed_by, profile_of, turn_of, turns,
};
pub(crate) use crate::conversation::meetings::turns::{ask_again, is_run_by_node, note_silence};
pub(crate) use crate::conversation::meetings::view::member_views;
pub use crate::conversation::meetings::view::{MemberView, approvals, members};
use crate::conversation::{chat, rooms};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::meetings::{Approver, MeetingCommand, Mode, Opinion};
use crate::protocol::command::profiles::Host;
use crate::protocol::command::{Category, Room};
use crate::protocol::limits;
use crate::protocol::rejection::parts::MeetingConflict;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;

/// The phases of a meeting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Phase {
    /// The meeting is in progress.
    #[n(0)]
    Active,
    /// The meeting has ended.
    #[n(1)]
    Closed,
    /// The meeting has ended and was archived.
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

/// The way in which a meeting ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Ending {
    /// The meeting has not ended.
    #[n(0)]
    Open,
    /// A caller ended it.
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
    /// The topic.
    #[n(1)]
    pub topic: String,
    /// Its phase.
    #[n(2)]
    pub phase: Phase,
    /// The caller that started the meeting.
    #[n(3)]
    pub initiator: String,
    /// The position of the meeting's start in the order of all starts and reopenings.
    #[n(4)]
    pub started: u64,
    /// The start time, in milliseconds since 1970.
    #[n(5)]
    pub started_at: u64,
    /// The position of its latest start or reopening in that order.
    #[n(6)]
    pub activated: u64,
    /// The entry that ended it; 0 while it is active.
    #[n(7)]
    pub ended: u64,
    /// The end time, in milliseconds since 1970.
    #[n(8)]
    pub ended_at: Option<u64>,
    /// The caller that ended the meeting, directly or by a stance.
    #[n(9)]
    pub ended_by: Option<String>,
    /// The way in which it ended.
    #[n(10)]
    pub ending: Ending,
    /// The outcome, as stated by the caller that last ended the meeting.
    #[n(11)]
    pub summary: Option<String>,
    /// The number of posted decisions.
    #[n(12)]
    pub decisions: u64,
    /// The number of times that the meeting woke a conversation or held its turn.
    #[n(13)]
    pub wakes: u64,
    /// Its current draft.
    #[n(14)]
    pub draft: Option<Draft>,
    /// The member that holds the user's seat, and so decides drafts.
    #[n(16)]
    pub seat: Option<String>,
    /// The tick of its end; `None` while it is active.
    #[n(17)]
    pub ended_tick: Option<u64>,
    /// The question, the limits and the progress of a moderated meeting.
    #[n(18)]
    pub agenda: Option<Agenda>,
    /// The number of a person's newest message, other than a draft.
    #[n(19)]
    pub person_message: Option<u64>,
}

impl Meeting {
    /// Returns the room of its messages.
    #[must_use]
    pub fn room(&self) -> Room {
        Room::Meeting(self.id.clone())
    }

    /// Returns its summary, unless it was reopened: that summary is about an earlier end.
    #[must_use]
    pub fn outcome(&self) -> Option<&str> {
        if self.phase == Phase::Active { None } else { self.summary.as_deref() }
    }

    /// Returns whether this meeting can receive messages that name no meeting.
    pub(crate) fn may_be_default(&self) -> bool {
        self.phase == Phase::Active && !rooms::is_named(&self.id)
    }

    /// Returns whether a caller holds the user's seat.
    pub(crate) fn is_in_seat(&self, caller: &str) -> bool {
        self.seat.as_deref() == Some(caller)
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
    /// The draft's author.
    #[n(1)]
    pub author: String,
    /// The entry that published the draft. Members that joined later are not asked, unless the
    /// meeting is moderated.
    #[n(2)]
    pub published: u64,
    /// The version of the list of required approvers, from 1.
    #[n(3)]
    pub approvers_version: u64,
    /// The ticks of inactivity after which approvers are reminded; 0 for never.
    #[n(4)]
    pub quiet_ticks: u64,
    /// The tick of the timer that checks whether it is quiet; 0 if there is none.
    #[n(5)]
    pub timer: u64,
    /// The time at which approvers were reminded, in milliseconds since 1970. This happens once per
    /// draft.
    #[n(6)]
    pub reminded_at: Option<u64>,
    /// The last stance that the author was told about (see [`Stance::taken`]).
    #[n(7)]
    pub delivered_stances: u64,
    /// True if the author was told whose stances are missing.
    #[n(8)]
    pub delivered_missing: bool,
    /// True if the user's seat was told that the required approvers agree; `None` means false.
    #[cbor(n(9), with = "crate::protocol::omitted", has_nil)]
    pub is_agreed: bool,
}

/// A member of a meeting: joined, and has not left.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Member {
    /// The conversation or instance.
    #[n(0)]
    pub id: String,
    /// True for an instance, which receives no news and never approves.
    #[n(1)]
    pub instance: bool,
    /// The mode of participation.
    #[n(2)]
    pub mode: Mode,
    /// The member's role in approving drafts.
    #[n(3)]
    pub approver: Approver,
    /// The index of the entry in which the member joined.
    #[n(4)]
    pub joined: u64,
    /// The time of joining, in milliseconds since 1970.
    #[n(5)]
    pub joined_at: u64,
    /// The number of times that the meeting woke the member or held its turn.
    #[n(6)]
    pub wakes: u64,
    /// The time of the last wake, in milliseconds since 1970.
    #[n(7)]
    pub last_woken_at: Option<u64>,
    /// The last message that the member was notified of.
    #[n(8)]
    pub delivered_messages: u64,
    /// The last end of the meeting that the member was notified of (see [`Meeting::ended`]).
    #[n(9)]
    pub delivered_end: u64,
    /// The last draft on which its stance was missing when the meeting had been quiet.
    #[n(10)]
    pub reminded: u64,
    /// The last draft for which the member was reminded of its missing stance.
    #[n(11)]
    pub delivered_reminder: u64,
    /// The invitation that made it a member.
    #[n(12)]
    pub invitation: Option<Invitation>,
    /// The last request for a turn that its node has answered for it (see [`Turn::asked`]).
    #[n(13)]
    pub answered: Option<u64>,
    /// The reason why that answer was a failure.
    #[n(14)]
    pub failure: Option<String>,
    /// The session in which its node last ran it, which identifies its approval requests.
    #[n(15)]
    pub session: Option<String>,
    /// The number of requests that its node has answered for it.
    #[n(16)]
    pub runs: Option<usize>,
    /// The last message that has asked this member alone for its turn.
    #[n(17)]
    pub asked: Option<u64>,
    /// The last message that a prompt or a tool's result has shown it.
    #[n(18)]
    pub shown: Option<u64>,
    /// The machine and folder of an installed agent that has no profile.
    #[n(19)]
    pub host: Option<Host>,
    /// The turn in which its model's provider has failed, until it answers.
    #[n(20)]
    pub paused: Option<u64>,
}

/// A caller's opinion on a proposal. A withdrawn one is kept, so that the author can be told.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Stance {
    /// The caller's id.
    #[n(0)]
    pub id: String,
    /// The opinion.
    #[n(1)]
    pub opinion: Opinion,
    /// The reason, or the reservation.
    #[n(2)]
    pub note: Option<String>,
    /// True for an instance, whose objection blocks but whose endorsement does not count.
    #[n(3)]
    pub instance: bool,
    /// The index of the entry that recorded the stance.
    #[n(4)]
    pub taken: u64,
    /// The time of the stance, in milliseconds since 1970.
    #[n(5)]
    pub at: u64,
    /// The last message that an agent had been shown; `None` for a person.
    #[n(6)]
    pub shown: Option<u64>,
}

/// Counters of meetings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Totals {
    /// The number of kept meetings.
    #[n(0)]
    pub(crate) kept: u64,
    /// The number of starts and reopenings so far.
    #[n(1)]
    pub(crate) turns: u64,
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &MeetingCommand,
) -> Result<Reply, CommandError> {
    match command {
        MeetingCommand::Start { topic } => {
            Ok(Reply::Meeting { id: lifecycle::start(context, topic)? })
        }
        MeetingCommand::StartInSeat { topic } => {
            let id = lifecycle::start(context, topic)?;
            seat::take(context, &id)?;
            Ok(Reply::Meeting { id })
        }
        MeetingCommand::JoinInSeat { meeting, mode, approver, since } => {
            // The seat comes first, so that a change of role cannot complete a consensus.
            seat::take(context, meeting)?;
            let part = members::Participation { mode: *mode, approver: *approver, since: *since };
            members::join(context, meeting, &part)
        }
        MeetingCommand::End { meeting, summary } => {
            rooms::check_closer(context, meeting)?;
            end(context, meeting, summary)
        }
        MeetingCommand::Archive { meeting } => {
            rooms::check_closer(context, meeting)?;
            lifecycle::archive(context, meeting)
        }
        MeetingCommand::Reopen { meeting } => lifecycle::reopen(context, meeting),
        MeetingCommand::Join { meeting, mode, approver, since } => {
            let part = members::Participation { mode: *mode, approver: *approver, since: *since };
            members::join(context, meeting, &part)
        }
        MeetingCommand::Leave { meeting } => members::leave(context, meeting),
        MeetingCommand::Post { text, category } => drafts::post(context, text, *category),
        MeetingCommand::Draft { meeting, text, reminder_minutes } => {
            drafts::publish(context, meeting, text, *reminder_minutes)
        }
        MeetingCommand::Stance { meeting, proposal, opinion, note } => {
            let stance = drafts::NewStance { proposal: *proposal, opinion: *opinion, note };
            drafts::stance(context, meeting, &stance)
        }
        MeetingCommand::MarkDelivered { told: marks } => members::mark_delivered(context, marks),
        MeetingCommand::Convene { topic, question, ticks, invitees, in_seat } => {
            let id = lifecycle::start(context, topic)?;
            invitations::convene(context, &id, question, *ticks, invitees)?;
            if *in_seat {
                seat::take(context, &id)?;
            }
            Ok(Reply::Meeting { id })
        }
        MeetingCommand::ChangeMembers { meeting, invitees, removed } => {
            invitations::invite(context, meeting, invitees)?;
            invitations::remove(context, meeting, removed)?;
            Ok(Reply::Meeting { id: meeting.clone() })
        }
        MeetingCommand::TakeTurn { meeting, member, asked, answer } => {
            answers::take_turn(context, (meeting, member), *asked, answer).map(|()| Reply::Done)
        }
    }
}

/// Returns a meeting.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn meeting(state: &dyn Read, id: &str) -> Result<Option<Meeting>, Fault> {
    if id.len() > limits::MEETING_ID_BYTES_MAX {
        return Ok(None);
    }
    tables::MEETINGS.get(state, id)
}

/// Returns all meetings and named rooms by id, without reading their members.
pub fn rows(state: &dyn Read) -> impl Iterator<Item = Result<Meeting, Fault>> {
    tables::MEETINGS.rows(state, tables::MEETINGS.all(), Direction::Forward).map(|row| Ok(row?.1))
}

/// Returns the ids of the active meetings, without the named rooms.
pub fn active_ids(state: &dyn Read) -> impl Iterator<Item = Result<String, Fault>> {
    let active = &tables::MEETINGS_ACTIVE;
    active.rows(state, active.all(), Direction::Forward).map(|row| Ok(row?.1))
}

/// Returns the id of the default meeting: the active one that was last started or reopened.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn default_meeting(state: &dyn Read) -> Result<Option<String>, Fault> {
    // Skip the scan if there are no meetings.
    if tables::MEETING_TOTALS.get(state, ())?.is_none_or(|totals| totals.kept == 0) {
        return Ok(None);
    }
    let active = &tables::MEETINGS_ACTIVE;
    let newest = active.rows(state, active.all(), Direction::Reverse).next().transpose()?;
    Ok(newest.map(|(_, id)| id))
}

/// Returns whether a meeting exists.
pub(crate) fn exists(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    Ok(id.len() <= limits::MEETING_ID_BYTES_MAX && tables::MEETINGS.has(state, id)?)
}

/// Returns whether a meeting exists, and has not ended.
pub(crate) fn is_active(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    Ok(meeting(state, id)?.is_some_and(|meeting| meeting.phase == Phase::Active))
}

/// Returns a meeting, or a `NotFound` refusal.
pub(crate) fn existing(state: &dyn Read, id: &str) -> Result<Meeting, CommandError> {
    if id.is_empty() {
        return Err(Rejection::invalid("meetingId", "must name a meeting").into());
    }
    let missing = || Rejection::not_found(EntityKind::Meeting, ids::shown(id));
    Ok(meeting(state, id)?.ok_or_else(missing)?)
}

/// Returns a meeting, or the refusal if it is not active.
fn active(state: &dyn Read, id: &str) -> Result<Meeting, CommandError> {
    let meeting = existing(state, id)?;
    let conflict = match meeting.phase {
        Phase::Active => return Ok(meeting),
        Phase::Closed => MeetingConflict::Ended,
        Phase::Archived => MeetingConflict::Archived,
    };
    Err(conflict.refusal(id).into())
}

/// Returns an active meeting. Refuses if the meeting is not active, or has reached its message
/// limit.
pub(crate) fn active_with_capacity(state: &dyn Read, id: &str) -> Result<Meeting, CommandError> {
    let meeting = active(state, id)?;
    if chat::last_id(state, &meeting.room())? >= limits::MEETING_MESSAGES_MAX {
        let what = format!(
            "meeting {id}: has 2,000,000 messages, which is the limit; end it and start another"
        );
        return Err(Rejection::full(what).into());
    }
    Ok(meeting)
}

/// Checks that a meeting has room for a new reader. Everybody may read, but a cursor is kept as
/// long as the meeting, so that a reader can resume after a long absence.
pub(crate) fn check_reader(
    state: &dyn Read,
    meeting: &Meeting,
    reader: &str,
) -> Result<(), CommandError> {
    if chat::cursor(state, &meeting.room(), reader)?.is_some()
        || readers(state, &meeting.id)? < limits::MEETING_READERS_MAX
    {
        return Ok(());
    }
    let what = format!(
        "meeting {}: has 500,000 readers, which is the limit; read it with latest or afterId, or \
         start another",
        meeting.id
    );
    Err(Rejection::full(what).into())
}

/// Counts a new reader of a meeting.
pub(crate) fn count_reader(state: &mut dyn Store, id: &str) -> Result<(), Fault> {
    let count = readers(state, id)?.saturating_add(1);
    tables::MEETING_READERS.put(state, id, &count)
}

/// Returns how many readers a meeting has had.
pub(crate) fn readers(state: &dyn Read, id: &str) -> Result<u64, Fault> {
    Ok(tables::MEETING_READERS.get(state, id)?.unwrap_or_default())
}

/// Returns the given id; if it is empty, that of the caller's own meeting, or else of the default
/// one.
fn given_or_default(context: &Context<'_>, given: &str) -> Result<String, CommandError> {
    if !given.is_empty() {
        return Ok(given.into());
    }
    let state = &*context.state;
    if let Some(own) = own_meeting(state, &context.caller()?.id)? {
        return Ok(own);
    }
    let what = "meetingId: no meeting is active; start one (start_meeting) or name one";
    Ok(default_meeting(state)?.ok_or_else(|| Rejection::conflict(what))?)
}

/// Applies a message's effects on the meeting, other than on its room.
pub(crate) fn after_message(
    context: &mut Context<'_>,
    mut meeting: Meeting,
    caller: &str,
    category: Category,
) -> Result<(), CommandError> {
    let key = (meeting.id.as_str(), caller);
    if !tables::MEETING_SPEAKERS.has(context.state, key)? {
        tables::MEETING_SPEAKERS.put(context.state, key, &())?;
    }
    drafts::record_activity(context, &meeting)?;
    hearing::note_post(context, &mut meeting, caller, category)?;
    if category == Category::Decision {
        meeting.decisions = meeting.decisions.saturating_add(1);
        tables::MEETINGS.put(context.state, &meeting.id, &meeting)?;
    }
    Ok(())
}

/// Posts a message of the cluster itself to a meeting; `about` is the caller whose action it
/// reports.
fn announce(
    context: &mut Context<'_>,
    meeting: &Meeting,
    text: &str,
    category: Category,
    about: &str,
) -> Result<u64, CommandError> {
    let post = chat::Post::by_cluster(text, category, about);
    let id = chat::append(context, &meeting.room(), post)?;
    drafts::record_activity(context, meeting)?;
    Ok(id)
}
