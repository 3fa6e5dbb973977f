//! Commands about rooms. For everything else, rooms use the commands of
//! meetings.

use alloc::string::String;

use minicbor::{Decode, Encode};

use super::Room;
use super::meetings::Mode;

/// Commands about rooms.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RoomCommand {
    /// Joins a named room, and creates or reopens it if necessary.
    #[n(0)]
    Enter {
        /// Its name: a lower-case letter, then up to 47 of `a-z 0-9 - _`.
        #[n(0)]
        name: String,
        /// The topic of a new room; empty to use its name.
        #[n(1)]
        topic: String,
        /// The mode, which decides whether every message in the room wakes the caller.
        #[n(2)]
        mode: Mode,
    },
    /// Turns the gates on or off. Only a person may do this.
    #[n(1)]
    Gates {
        /// The room. Meetings without their own setting follow the global chat.
        #[n(0)]
        room: Room,
        /// True if the room's rate limits apply to agents.
        #[n(1)]
        on: bool,
    },
}

impl RoomCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Enter { .. } => "room_enter",
            Self::Gates { .. } => "room_gates",
        }
    }
}
