//! The bus: agents of 0xAgent are conversations, their channels are named rooms, and their relays
//! are mail. This module adds only the missing parts: cards, the envelopes of broadcasts, and
//! acknowledgements.
//!
//! Envelope ids are not request ids. An agent sends more than a thousand a day, and a rate-limited
//! message must be accepted later under the same id.

pub(crate) mod tables;

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::conversation::bus::tables::{BROADCASTS, BUS_AGENTS};
use crate::conversation::meetings::tables::{MEETING_MEMBERS, NEWS_INDEX};
use crate::conversation::rooms::{self, mentions};
use crate::conversation::{chat, meetings, people};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::Room;
use crate::protocol::limits::team;
use crate::protocol::reply::Reply;

/// The prefix of an agent's conversation id.
pub const PREFIX: &str = nexus_ids::callers::BUS;

/// The maximum number of rooms per agent, since it leaves all of them in one entry. Further joins
/// are refused.
pub(crate) const ROOMS_MAX: usize = 64;

/// An agent in the directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Agent {
    /// The address that the agent advertises. No node calls it.
    #[n(0)]
    pub url: String,
    /// The agent's self-description, as JSON.
    #[n(1)]
    pub card: Option<String>,
    /// The agent's newest envelopes, oldest first: id, hash and reply.
    #[n(2)]
    pub(crate) sent: Vec<(String, u64, Reply)>,
}

impl Agent {
    /// Returns the id of the envelope that became a direct message.
    #[must_use]
    pub fn envelope_of(&self, message: u64) -> Option<&str> {
        let is_it = |reply: &Reply| matches!(reply, Reply::Sent { id, .. } if *id == message);
        self.sent.iter().find(|(.., reply)| is_it(reply)).map(|(id, ..)| id.as_str())
    }
}

/// Returns an agent, by the id of its conversation.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn agent(state: &dyn Read, id: &str) -> Result<Option<Agent>, Fault> {
    BUS_AGENTS.get(state, id)
}

/// Returns all agents, with the ids of their conversations.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn agents(state: &dyn Read) -> Result<Vec<(String, Agent)>, Fault> {
    BUS_AGENTS.rows(state, BUS_AGENTS.all(), Direction::Forward).collect()
}

/// Returns the rooms that an agent has joined, closed ones too.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn rooms_of(state: &dyn Read, id: &str) -> Result<Vec<String>, Fault> {
    let range = NEWS_INDEX.prefix_range::<String>(id);
    let mut found = Vec::new();
    for key in NEWS_INDEX.keys(state, range, Direction::Forward) {
        let (_, room) = key?;
        if found.len() < ROOMS_MAX
            && rooms::is_named(&room)
            && meetings::exists(state, &room)?
            && MEETING_MEMBERS.has(state, (&room, id))?
        {
            found.push(room);
        }
    }
    Ok(found)
}

/// Returns the envelope of a message that was a broadcast.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn envelope(
    state: &dyn Read,
    room: &Room,
    message: &chat::Message,
) -> Result<Option<String>, Fault> {
    BROADCASTS.get(state, (message.at, message.id, rooms::id_of(room)))
}

/// Returns whether a text mentions a conversation, which is then notified by mail.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_mentioned(state: &dyn Read, text: &str, id: &str) -> Result<bool, Fault> {
    for name in mentions::names_in(text).take(team::MENTIONS_MAX) {
        if people::find(state, name)?.is_some_and(|row| row.id == id) {
            return Ok(true);
        }
    }
    Ok(false)
}
