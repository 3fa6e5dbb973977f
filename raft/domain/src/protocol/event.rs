//! Hints about what an entry changed. They only wake waiters: nothing is ever concluded from an
//! event's payload.

use alloc::string::String;

use nexus_ids::{NodeId, RepoId, TaskId};

use crate::protocol::command::Room;

/// A hint that something changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A conversation registered, moved, was renamed or changed its status.
    Conversation {
        /// The conversation's id.
        id: String,
    },
    /// A message was posted.
    Posted {
        /// The room.
        room: Room,
        /// Its number.
        id: u64,
    },
    /// Nodes, their names, addresses or invites changed.
    Members {
        /// The node concerned, or 0.
        node: NodeId,
    },
    /// The first timer may have changed.
    Due,
    /// The timing profile changed.
    Timing,
    /// A project was created, changed, renamed or deleted, or its assets were.
    Project {
        /// Its id; a renamed project gives two events, one for each id.
        id: String,
    },
    /// A document was written or deleted.
    Document {
        /// The document's id.
        id: String,
    },
    /// The strategy was written.
    Strategy,
    /// A meeting, its members, its draft or the stances on it changed.
    Meeting {
        /// The meeting's id.
        id: String,
    },
    /// A message or a notice arrived for a conversation.
    Inbox {
        /// The conversation.
        conversation: String,
    },
    /// A task was created, changed or removed.
    Task {
        /// The task's number.
        id: TaskId,
    },
    /// The permissions, approvals or runs of a machine's agents changed.
    Agents {
        /// The machine.
        node: NodeId,
    },
    /// Gates, decisions, reminders, principles, webhooks, profiles, their mentions, pauses, or the
    /// settings of workers changed.
    Team,
    /// A person has paused or resumed their work.
    Pause,
    /// A repository's head, settings, merge queue or holders changed, or it was removed.
    Repo {
        /// The repository's id.
        id: RepoId,
    },
}
