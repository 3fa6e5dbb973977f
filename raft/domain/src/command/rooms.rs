//! Commands about rooms, from state version 5 on. Everything else is done there as in a meeting.

use alloc::string::String;

use minicbor::{Decode, Encode};

use super::Room;
use super::meetings::Mode;

/// Commands about rooms.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RoomCommand {
    /// Joins a named room, which is opened if it is not there or was closed.
    #[n(0)]
    Enter {
        /// Its name: a small letter, then up to 47 of `a-z 0-9 - _`.
        #[n(0)]
        name: String,
        /// What a new one is about; empty for its name.
        #[n(1)]
        topic: String,
        /// Whether every message there wakes the caller.
        #[n(2)]
        mode: Mode,
    },
    /// Turns the gates on or off. Only a person may.
    #[n(1)]
    Gates {
        /// The room; meetings of which nothing was said follow the global chat.
        #[n(0)]
        room: Room,
        /// Whether messages of agents can be held there.
        #[n(1)]
        on: bool,
    },
}

impl RoomCommand {
    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Enter { .. } => "room_enter",
            Self::Gates { .. } => "room_gates",
        }
    }
}
