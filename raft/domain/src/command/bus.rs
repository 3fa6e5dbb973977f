//! Commands for the agents of 0xAgent, from state version 5 on.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::board::Move;
use super::{DecisionCommand, MailCommand, ReminderCommand, Room};

/// How far an agent has got what was for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Marks {
    /// The number in its inbox; 0 if it got no mail.
    #[n(0)]
    pub mail: u64,
    /// Rooms, each with the number of a message.
    #[n(1)]
    pub rooms: Vec<(String, u64)>,
}

/// What an envelope means.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Deed {
    /// A message in a room, if the gates let it through.
    #[n(0)]
    Say {
        /// Where.
        #[n(0)]
        room: Room,
        /// What conversations and people read.
        #[n(1)]
        text: String,
        /// What other agents get, if it is a broadcast.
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
        /// What the agent says about it.
        #[n(2)]
        text: String,
        /// What is done.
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
    Arrive {
        /// What it is to be called; a name that is taken gets a number.
        #[n(0)]
        name: String,
        /// Where it says that it listens.
        #[n(1)]
        url: String,
        /// What it says about itself, as JSON.
        #[n(2)]
        card: Option<String>,
    },
    /// Takes it out of the directory and its rooms.
    #[n(1)]
    Depart {
        /// Whether it fell silent.
        #[n(0)]
        is_evicted: bool,
    },
    /// Opens a named room unless it is open; an agent joins it.
    #[n(2)]
    Open {
        /// Its name.
        #[n(0)]
        room: String,
        /// What agents call it.
        #[n(1)]
        channel: String,
    },
    /// Closes a named room, and takes the agents out.
    #[n(3)]
    Close(#[n(0)] String),
    /// Does what an envelope means, unless that was done.
    #[n(4)]
    Send {
        /// The envelope's id; without one it is always new.
        #[n(0)]
        id: String,
        /// Tells it from other envelopes under that id.
        #[n(1)]
        hash: u64,
        /// What it means.
        #[n(2)]
        deed: Deed,
    },
    /// Notes what has reached the agent.
    #[n(5)]
    Acknowledge(#[n(0)] Marks),
}

impl BusCommand {
    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Arrive { .. } => "bus_arrive",
            Self::Depart { .. } => "bus_depart",
            Self::Open { .. } => "bus_open",
            Self::Close(_) => "bus_close",
            Self::Send { .. } => "bus_send",
            Self::Acknowledge(_) => "bus_acknowledge",
        }
    }
}
