//! Commands for the agents of 0xAgent.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{Epoch, TaskId};

use super::board::Move;
use super::{DecisionCommand, MailCommand, ReminderCommand, Room};

/// An agent's acknowledged positions in its inbox and its rooms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ReadPositions {
    /// The last message number in the inbox; 0 if the agent got no mail.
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
    /// An action on a board task.
    #[n(2)]
    Move {
        /// The task.
        #[n(0)]
        task: TaskId,
        /// The expected epoch.
        #[n(1)]
        epoch: Option<Epoch>,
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
    /// The node's response to a request, as an envelope for the agent's own inbox.
    #[n(5)]
    Answer(#[n(0)] String),
}

/// Commands of the bus. The actor is an agent, but anybody may open and close a channel.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum BusCommand {
    /// Adds the caller to the directory, and marks it as listening.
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
    /// Removes the caller from the directory and from its rooms.
    #[n(1)]
    Unregister {
        /// True if the agent was evicted for inactivity.
        #[n(0)]
        is_evicted: bool,
    },
    /// Opens a named room unless it is open; an agent joins it.
    #[n(2)]
    Open {
        /// The room's name.
        #[n(0)]
        room: String,
        /// The channel's name, as agents use it.
        #[n(1)]
        channel: String,
    },
    /// Closes a named room, and removes its agents.
    #[n(3)]
    Close(#[n(0)] String),
    /// Applies an envelope's action, unless the envelope is a duplicate.
    #[n(4)]
    Send {
        /// The envelope's id; an empty id disables deduplication.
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
    /// Returns the command's name for logs, without its contents.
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
