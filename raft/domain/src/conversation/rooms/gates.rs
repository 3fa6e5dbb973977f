//! Gates: the rate limits and loop protection of rooms. They hold back messages of agents, never
//! those of people.
//!
//! A message is checked when it is applied, so concurrent posts on different nodes cannot both slip
//! through. A held message stays visible to people until its sender posts again. Named rooms have
//! gates by default. The global chat and meetings have them only if a person turns them on, since
//! existing clients that post there do not expect them.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::cluster::events;
use crate::conversation::chat::tables::RoomKey;
use crate::conversation::chat::{self, room_key};
use crate::conversation::rooms::tables;
use crate::conversation::{conversations, meetings, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tally;
use crate::protocol::command::Room;
use crate::protocol::event::Event;
use crate::protocol::limits::team;
use crate::protocol::rejection::Rejection;
pub use crate::protocol::reply::Gate;
use crate::protocol::reply::{IdRange, Reply};

/// The agents' activity in a room since a person last posted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Round {
    /// True if the gates are on; `None` unless a person has set it.
    #[n(0)]
    is_gated: Option<bool>,
    /// The tick of a person's last message.
    #[n(1)]
    person_tick: Option<u64>,
    /// The number of messages that have passed the gates since.
    #[n(2)]
    messages: u32,
    /// The senders of those messages.
    #[n(3)]
    speakers: Vec<String>,
    /// The message counts of earlier rounds, newest last.
    #[n(4)]
    earlier: Vec<u32>,
    /// The number of messages that woke a reader by a mention.
    #[n(5)]
    pub(super) mentions: u32,
    /// The tick of an agent's last mention.
    #[n(6)]
    pub(super) mention_tick: u64,
    /// The number of votes that agents have started.
    #[n(7)]
    motions: u32,
    /// The tick of the last of those votes.
    #[n(8)]
    motion_tick: u64,
}

/// The rate-limit state of one speaker in a room.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SpeakerState {
    /// The start of the minute in which the speaker's attempts are counted.
    #[n(0)]
    minute_tick: u64,
    /// The number of attempts, including held ones.
    #[n(1)]
    attempts: u32,
    /// The number of its last message.
    #[n(2)]
    last: u64,
    /// The last unread message that a gate has shown to the speaker.
    #[n(3)]
    shown: u64,
    /// The speaker's held message.
    #[n(4)]
    held: Option<Held>,
}

/// A message that was not posted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Held {
    /// The gate that held the message.
    #[n(0)]
    pub gate: Gate,
    /// The message's text.
    #[n(1)]
    pub text: String,
    /// The time of the attempt, in milliseconds since 1970.
    #[n(2)]
    pub at: u64,
}

/// Returns whether messages of agents can be held in a room.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_on(state: &dyn Read, room: &Room) -> Result<bool, Fault> {
    is_gated(state, room, &round(state, room)?)
}

/// Returns a room's held messages with their senders: at most `most`, from the first thousand
/// speakers.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn held(state: &dyn Read, room: &Room, most: usize) -> Result<Vec<(String, Held)>, Fault> {
    let range = tables::SPEAKER_STATES.prefix_range::<RoomKey>(room_key(room));
    let mut found = Vec::new();
    for row in tables::SPEAKER_STATES.rows(state, range, Direction::Forward).take(team::SCAN_MAX) {
        let ((_, speaker), speaker_state) = row?;
        found.extend(speaker_state.held.map(|held| (speaker, held)));
    }
    found.sort_by_key(|(_, held)| core::cmp::Reverse(held.at));
    found.truncate(most);
    Ok(found)
}

/// Returns a room's allowance of messages while a person is present: the mean of its earlier rounds
/// plus twice their standard deviation, from 6 to 12.
#[must_use]
pub fn cap(earlier: &[u32]) -> u32 {
    let sum_of = |power| {
        let each = earlier.iter().map(|round| u64::from(*round).saturating_pow(power));
        each.fold(0, u64::saturating_add)
    };
    let count = sum_of(0);
    let sum = sum_of(1);
    let squares = sum_of(2);
    if count < 3 {
        return team::ROUND_MIN;
    }
    // cap ≥ mean + 2σ, times the count and squared: there are no floats here.
    let spread = count.saturating_mul(squares).saturating_sub(sum.saturating_pow(2));
    let is_enough = |cap: &u32| {
        let above = u64::from(*cap).saturating_mul(count).checked_sub(sum);
        above.is_some_and(|above| above.saturating_pow(2) >= spread.saturating_mul(4))
    };
    (team::ROUND_MIN..team::ROUND_MAX).find(is_enough).unwrap_or(team::ROUND_MAX)
}

pub(super) fn round(state: &dyn Read, room: &Room) -> Result<Round, Fault> {
    Ok(tables::ROUNDS.get(state, room_key(room))?.unwrap_or_default())
}

fn is_gated(state: &dyn Read, room: &Room, round: &Round) -> Result<bool, Fault> {
    match (round.is_gated, room) {
        (Some(is_on), _) => Ok(is_on),
        (None, Room::Global) => Ok(false),
        (None, Room::Meeting(id)) if super::is_named(id) => Ok(true),
        // A moderated meeting has limits of its own.
        (None, Room::Meeting(id)) => Ok(is_on(state, &Room::Global)?
            && meetings::meeting(state, id)?.is_none_or(|meeting| meeting.agenda.is_none())),
    }
}

pub(super) fn set_enabled(
    context: &mut Context<'_>,
    room: &Room,
    on: bool,
) -> Result<Reply, CommandError> {
    people::check_person(context)?;
    if let Room::Meeting(id) = room {
        meetings::existing(context.state, id)?;
    }
    conversations::mark_active(context)?;
    let round = Round { is_gated: Some(on), ..round(context.state, room)? };
    tables::ROUNDS.put(context.state, room_key(room), &round)?;
    let detail = if on { "on" } else { "off" };
    events::record(context, "room.gates", Some(super::id_of(room).into()), Some(detail.into()))?;
    context.events.push(Event::Team);
    Ok(Reply::Done)
}

/// Checks the caller's message against the gates; `id` is the number that it would get. Returns the
/// `Held` reply if a gate blocks it.
pub(crate) fn check_message(
    context: &mut Context<'_>,
    room: &Room,
    id: u64,
    text: &str,
) -> Result<Option<Reply>, CommandError> {
    // A node posts for a member only when a meeting has asked for its turn.
    if *context.actor == crate::protocol::entry::Actor::Node {
        return Ok(None);
    }
    let from = &context.caller()?.id;
    let read = chat::cursor(context.state, room, from)?.map_or(0, |cursor| cursor.taken);
    let held = check(context, room, (from, read), id, text)?;
    Ok(held.map(|(gate, unread)| Reply::Held { gate, room: room.clone(), unread }))
}

/// Checks a profile's answer against the gates, and returns the one that blocks it. A profile
/// cannot read the room while it answers, so unread messages do not count.
pub(crate) fn check_answer(
    context: &mut Context<'_>,
    room: &Room,
    from: &str,
    text: &str,
) -> Result<Option<Gate>, Fault> {
    let latest = chat::last_id(context.state, room)?;
    let held = check(context, room, (from, latest), latest.saturating_add(1), text)?;
    Ok(held.map(|(gate, _)| gate))
}

/// Returns whether loop protection would hold a message of this sender now.
pub(crate) fn would_hold(
    state: &dyn Read,
    room: &Room,
    from: &str,
    tick: u64,
) -> Result<bool, Fault> {
    let mut round = round(state, room)?;
    Ok(is_gated(state, room, &round)? && round.admit(from, tick).is_some())
}

/// Counts the message of a sender that has read the room up to `read`. Returns the gate that holds
/// it, and the unread messages if they are the cause.
fn check(
    context: &mut Context<'_>,
    room: &Room,
    (from, read): (&str, u64),
    id: u64,
    text: &str,
) -> Result<Option<(Gate, IdRange)>, Fault> {
    let key = room_key(room);
    let now = context.now;
    let mut round = round(context.state, room)?;
    if people::is_person(from) {
        round.begin(now.tick);
        tables::ROUNDS.put(context.state, key, &round)?;
        return Ok(None);
    }
    let mut speaker_state =
        tables::SPEAKER_STATES.get(context.state, (key, from))?.unwrap_or_default();
    if !is_gated(context.state, room, &round)? {
        if speaker_state.held.take().is_some() {
            tables::SPEAKER_STATES.put(context.state, (key, from), &speaker_state)?;
        }
        return Ok(None);
    }
    let latest = id.saturating_sub(1);
    let unread =
        IdRange { after: read.max(speaker_state.shown).max(speaker_state.last), upto: latest };
    let gate = if !speaker_state.attempt(now.tick) {
        Some(Gate::Rate)
    } else if is_repeated(context.state, room, [speaker_state.last, latest], text)? {
        Some(Gate::Repeated)
    } else if unread.after < latest && chat::has_news(context.state, room, unread.after, from)? {
        speaker_state.shown = latest;
        Some(Gate::Unread)
    } else {
        round.admit(from, now.tick)
    };
    speaker_state.held = gate.map(|gate| Held { gate, text: text.into(), at: now.at });
    if let Some(gate) = gate {
        tally::count(context.state, gate.counter())?;
        context.events.push(Event::Team);
    } else {
        speaker_state.last = id;
        tables::ROUNDS.put(context.state, key, &round)?;
    }
    tables::SPEAKER_STATES.put(context.state, (key, from), &speaker_state)?;
    let unread = if gate == Some(Gate::Unread) { unread } else { IdRange::default() };
    Ok(gate.map(|gate| (gate, unread)))
}

/// Counts a vote that an agent starts, or refuses it. Each vote wakes the whole room, so agents
/// could otherwise use votes to bypass the gates.
pub(crate) fn check_motion(context: &mut Context<'_>, room: &Room) -> Result<(), CommandError> {
    let mut round = round(context.state, room)?;
    let tick = context.now.tick;
    if tick.saturating_sub(round.motion_tick) >= team::PRESENT_TICKS {
        round.motions = 0;
    }
    if round.motions >= team::MOTIONS_MAX {
        let what = "decisions: agents have opened 6 votes in a row here; continue your work until \
            a person posts, or for ten minutes";
        return Err(Rejection::full(what).into());
    }
    round.motions = round.motions.saturating_add(1);
    round.motion_tick = tick;
    Ok(tables::ROUNDS.put(context.state, room_key(room), &round)?)
}

fn is_repeated(state: &dyn Read, room: &Room, ids: [u64; 2], text: &str) -> Result<bool, Fault> {
    let is_same = |posted: &str| posted.trim().lines().eq(text.trim().lines());
    for id in ids {
        if chat::message(state, room, id)?.is_some_and(|posted| is_same(&posted.text)) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl SpeakerState {
    /// Counts an attempt, and returns whether it is within the rate.
    fn attempt(&mut self, tick: u64) -> bool {
        if self.attempts == 0 || tick.saturating_sub(self.minute_tick) >= team::MINUTE_TICKS {
            self.minute_tick = tick;
            self.attempts = 0;
        }
        self.attempts = self.attempts.saturating_add(1);
        self.attempts <= team::ATTEMPTS_MAX
    }
}

impl Round {
    /// Returns whether the round is within its bounds; for the invariants.
    #[cfg(feature = "testing")]
    pub(crate) fn is_bounded(&self) -> bool {
        self.earlier.iter().chain([&self.messages]).all(|count| *count <= team::ROUND_MAX)
            && u32::try_from(self.speakers.len()).is_ok_and(|count| count <= self.messages)
            && self.earlier.len() <= team::ROUNDS_KEPT
            && self.motions <= team::MOTIONS_MAX
    }

    /// Begins a new round, after a person's message.
    fn begin(&mut self, tick: u64) {
        if self.messages > 0 {
            self.earlier.push(self.messages);
            self.earlier.drain(..self.earlier.len().saturating_sub(team::ROUNDS_KEPT));
        }
        self.person_tick = Some(tick);
        self.messages = 0;
        self.mentions = 0;
        self.motions = 0;
        self.speakers.clear();
    }

    /// Counts a message, and returns the gate that holds it if it is one too many.
    fn admit(&mut self, from: &str, tick: u64) -> Option<Gate> {
        if !self.speakers.iter().any(|speaker| speaker == from) {
            self.speakers.push(from.into());
        }
        self.messages = self.messages.saturating_add(1);
        if self.person_tick.is_some_and(|last| tick.saturating_sub(last) < team::PRESENT_TICKS) {
            return (self.messages > cap(&self.earlier)).then_some(Gate::Cap);
        }
        let speakers = u32::try_from(self.speakers.len()).unwrap_or(u32::MAX);
        (self.messages > speakers.min(team::ROUND_MAX)).then_some(Gate::Lapping)
    }
}
