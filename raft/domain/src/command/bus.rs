//! Commands for the agents of 0xAgent, from state version 5 on.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::board::Move;
use super::{DecisionCommand, MailCommand, ReminderCommand, Room};

/// An agent's acknowledged positions in its inbox and its rooms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ReadPositions {
    /// The number in its inbox; 0 if it got no mail.
    #[n(0)]
    pub mail: u64,
    /// Rooms, each with the number of a message.
    #[n(1)]
    pub rooms: Vec<(String, u64)>,
}

/// The action that an envelope stands for.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum BusAction {
    /// A message in a room, if the gates let it through.
    #[n(0)]
    Say {
        /// The target room.
        #[n(0)]
        room: Room,
        /// The text shown to conversations and people.
        #[n(1)]
        text: String,
        /// The envelope delivered to other agents, if this is a broadcast.
        #[n(2)]
        envelope: Option<String>,
    },
    /// A direct message.
    #[n(1)]
    Mail(#[n(0)] MailCommand),
    /// A move on the board.
    #[n(2)]
    Move {
        /// The task.
        #[n(0)]
        task: u64,
        /// The assignment.
        #[n(1)]
        epoch: Option<u64>,
        /// The agent's comment.
        #[n(2)]
        text: String,
        /// The action.
        #[n(3)]
        what: Move,
    },
    /// A vote.
    #[n(3)]
    Decide(#[n(0)] DecisionCommand),
    /// A reminder.
    #[n(4)]
    Remind(#[n(0)] ReminderCommand),
    /// An envelope for the agent's own inbox: its node answers a request.
    #[n(5)]
    Answer(#[n(0)] String),
}

/// Commands of the bus. The actor is an agent, but anybody may open and close a channel.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum BusCommand {
    /// Puts the caller into the directory, where it waits for messages.
    #[n(0)]
    Register {
        /// The requested name. A taken name gets a numeric suffix.
        #[n(0)]
        name: String,
        /// The address that the agent advertises.
        #[n(1)]
        url: String,
        /// The agent's self-description, as JSON.
        #[n(2)]
        card: Option<String>,
    },
    /// Takes it out of the directory and its rooms.
    #[n(1)]
    Unregister {
        /// True if the agent was evicted for inactivity.
        #[n(0)]
        is_evicted: bool,
    },
    /// Opens a named room unless it is open; an agent joins it.
    #[n(2)]
    Open {
        /// Its name.
        #[n(0)]
        room: String,
        /// The channel's name, as agents use it.
        #[n(1)]
        channel: String,
    },
    /// Closes a named room, and takes the agents out.
    #[n(3)]
    Close(#[n(0)] String),
    /// Applies an envelope's action, unless the envelope is a duplicate.
    #[n(4)]
    Send {
        /// The envelope's id; without one it is always new.
        #[n(0)]
        id: String,
        /// Distinguishes the envelope from others with the same id.
        #[n(1)]
        hash: u64,
        /// The action.
        #[n(2)]
        action: BusAction,
    },
    /// Records the messages that have reached the agent.
    #[n(5)]
    Acknowledge(#[n(0)] ReadPositions),
}

impl BusCommand {
    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Register { .. } => "bus_arrive",
            Self::Unregister { .. } => "bus_depart",
            Self::Open { .. } => "bus_open",
            Self::Close(_) => "bus_close",
            Self::Send { .. } => "bus_send",
            Self::Acknowledge(_) => "bus_acknowledge",
        }
    }
}
