//! Rooms: the global chat, meetings, and named rooms have one kind of history, cursors, mentions
//! and gates.
//!
//! A named room is a meeting whose id is its name. It has no drafts, since those end a meeting, and
//! it is never a default: a message must name it. Names begin with a letter, and the ids of other
//! meetings with a digit.

pub mod gates;
pub mod mentions;
pub(crate) mod tables;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::conversation::meetings::tables::{MEETING_MEMBERS, MEETINGS};
use crate::conversation::meetings::{self, Meeting, Phase};
use crate::conversation::people;
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::command::meetings::{Approver, MeetingCommand, Mode, Since};
use crate::protocol::command::{Room, RoomCommand};
use crate::protocol::limits::{NAME_CHARS_MAX, team};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// The name of the global chat.
const GLOBAL: &str = "global";

/// Returns whether the id of a meeting is the name of a room.
#[must_use]
pub fn is_named(id: &str) -> bool {
    id.starts_with(|first: char| first.is_ascii_lowercase())
}

/// Returns whether a room can be created with this name.
#[must_use]
pub fn is_valid_name(name: &str) -> bool {
    check_name(name).is_ok()
}

/// Returns a room's id, as tools use it.
#[must_use]
pub fn id_of(room: &Room) -> &str {
    match room {
        Room::Global => GLOBAL,
        Room::Meeting(id) => id,
    }
}

/// Returns the named rooms that are open, by name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn list(state: &dyn Read) -> Result<Vec<Meeting>, Fault> {
    let mut open = Vec::new();
    for row in MEETINGS.rows(state, named(), Direction::Forward) {
        open.extend(Some(row?.1).filter(|room| room.phase == Phase::Active));
    }
    Ok(open)
}

/// Returns the ids of the members of a room or meeting.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn members(state: &dyn Read, id: &str) -> Result<Vec<String>, Fault> {
    let range = MEETING_MEMBERS.prefix_range::<String>(id);
    MEETING_MEMBERS.keys(state, range, Direction::Forward).map(|key| Ok(key?.1)).collect()
}

fn named() -> KeyRange {
    KeyRange { start: MEETINGS.key("a"), ..MEETINGS.all() }
}

pub(crate) fn run(context: &mut Context<'_>, command: &RoomCommand) -> Result<Reply, CommandError> {
    match command {
        RoomCommand::Enter { name, topic, mode } => enter(context, name, topic, *mode),
        RoomCommand::Gates { room, on } => gates::set_enabled(context, room, *on),
    }
}

fn enter(
    context: &mut Context<'_>,
    name: &str,
    topic: &str,
    mode: Mode,
) -> Result<Reply, CommandError> {
    open(context, name, topic)?;
    let approver = Approver::Optional;
    let since = Since::Unspecified;
    meetings::run(context, &MeetingCommand::Join { meeting: name.into(), mode, approver, since })
}

/// Opens a named room, unless it is open.
pub(crate) fn open(context: &mut Context<'_>, name: &str, topic: &str) -> Result<(), CommandError> {
    check_name(name)?;
    match meetings::meeting(context.state, name)? {
        Some(room) if room.phase == Phase::Active => Ok(()),
        Some(room) => meetings::activate(context, &room),
        None => {
            if capacity::count(context.state, StoreKind::Rooms)? >= team::ROOMS_MAX {
                let what = "rooms: there are 256, which is the limit; use an existing room, or \
                    archive some and delete them with `nexus retention --room-days DAYS`";
                return Err(Rejection::full(what).into());
            }
            capacity::add(context.state, StoreKind::Rooms)?;
            meetings::create(context, name, if topic.is_empty() { name } else { topic })
        }
    }
}

/// Checks that a caller that ends or archives a named room is a person. Any caller may end another
/// meeting.
pub(crate) fn check_closer(context: &Context<'_>, id: &str) -> Result<(), CommandError> {
    if is_named(id) && meetings::meeting(context.state, id)?.is_some() {
        people::check_person(context)?;
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), Rejection> {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    if name == GLOBAL {
        return Err(Rejection::invalid("name", "is reserved for the global chat; choose another"));
    }
    if is_named(name) && name.len() <= NAME_CHARS_MAX && name.bytes().all(is_allowed) {
        return Ok(());
    }
    let rule = format!(
        "must begin with a letter, and have at most {NAME_CHARS_MAX} characters of a-z 0-9 - _"
    );
    Err(Rejection::invalid("name", rule))
}
