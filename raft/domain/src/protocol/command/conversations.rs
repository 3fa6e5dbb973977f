//! Commands about conversations and instances.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::Origin;
use super::presence::{NodeChange, Report};

/// The client that a conversation runs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Client {
    /// Claude Code: the id begins with `claude:`.
    #[n(0)]
    Claude,
    /// Codex: the id begins with `codex:`.
    #[n(1)]
    Codex,
    /// Any MCP client without hooks, or the command line.
    #[n(2)]
    Instance,
    /// Any other program with conversations, with or without hooks: the id begins with the
    /// program's name and a colon.
    #[n(3)]
    Other,
}

/// The status of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Status {
    /// A prompt was sent or a tool is running.
    #[n(0)]
    Working,
    /// The turn ended.
    #[n(1)]
    Idle,
    /// The conversation waits for messages.
    #[n(2)]
    Listening,
    /// The conversation ended, or was silent for 30 minutes.
    #[n(3)]
    Offline,
}

/// Commands about conversations and instances; the actor is the one concerned.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ConversationCommand {
    /// Registers the caller with the proposing node as its home, or moves it there from another
    /// node.
    #[n(0)]
    Register {
        /// The client that the conversation runs in.
        #[n(0)]
        client: Client,
        /// Its working directory (empty: unknown).
        #[n(1)]
        cwd: String,
        /// A number that identifies the caller's process; a different one means a resumed
        /// conversation. 0 if the registering process is another one or does not know the number,
        /// which then stays unchanged.
        #[n(2)]
        incarnation: u64,
    },
    /// Changes the status of the node's conversations. The node itself proposes this.
    #[n(1)]
    Transition {
        /// Conversation id and new status, at most 240.
        #[n(0)]
        changes: Vec<Change>,
    },
    /// Sets the given fields of the conversation's profile.
    #[n(2)]
    SetProfile {
        /// The new name.
        #[n(0)]
        name: Option<String>,
        /// The new note.
        #[n(1)]
        note: Option<String>,
        /// The new title; empty to show the client's title again.
        #[n(2)]
        title: Option<String>,
    },
    /// Hook reports about the node's conversations. The node itself proposes this, at most once a
    /// second (decision 57).
    #[n(3)]
    Report {
        /// The latest report of each conversation; at most 120.
        #[n(0)]
        reports: Vec<Report>,
    },
    /// Sets whether the end of the caller's turns waits for messages.
    #[n(4)]
    Listen {
        /// True to turn listening on.
        #[n(0)]
        on: bool,
    },
    /// Records which nodes are up, asleep or down. Leader only.
    #[n(5)]
    Nodes {
        /// Nodes and their new states, at most 128.
        #[n(0)]
        changes: Vec<NodeChange>,
    },
    /// Makes the calling instance a peer.
    #[n(6)]
    Appear {
        /// The name that it wants. The instance of an agent token gets the token's name.
        #[n(0)]
        name: String,
    },
    /// Reports that a session has replaced another in a terminal of the proposing node.
    #[n(7)]
    Replace {
        /// The session that the person has left.
        #[n(0)]
        previous: String,
        /// The session that the person sees now.
        #[n(1)]
        successor: String,
    },
    /// Records whether the proposing node has its own limit of automatic turns, which replaces loop
    /// protection for its agents.
    #[n(8)]
    SetTurnLimit {
        /// True if its settings have `maxAutoTurns`.
        #[n(0)]
        is_set: bool,
    },
}

/// A conversation's change of status.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Change {
    /// The conversation.
    #[n(0)]
    pub id: String,
    /// The new status.
    #[n(1)]
    pub status: Status,
    /// The title that the client shows; empty if unknown or unchanged.
    #[n(2)]
    pub title: String,
}

impl ConversationCommand {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Register { .. }
            | Self::SetProfile { .. }
            | Self::Listen { .. }
            | Self::Appear { .. } => Origin::Caller,
            Self::Transition { .. }
            | Self::Report { .. }
            | Self::Replace { .. }
            | Self::SetTurnLimit { .. } => Origin::Member,
            Self::Nodes { .. } => Origin::Leader,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Register { .. } => "register",
            Self::Transition { .. } => "transition",
            Self::SetProfile { .. } => "set_profile",
            Self::Report { .. } => "report",
            Self::Listen { .. } => "listen",
            Self::Nodes { .. } => "nodes",
            Self::Appear { .. } => "appear",
            Self::Replace { .. } => "replace_session",
            Self::SetTurnLimit { .. } => "set_turn_limit",
        }
    }
}
