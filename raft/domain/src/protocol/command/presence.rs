//! Presence reports: of conversations, from hooks, and of nodes, from the leader.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::protocol::command::Status;

/// The hook reports about a conversation since its node's last entry, with the latest value of each
/// field. The marks only rise, so a report that comes twice or late does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Report {
    /// The conversation.
    #[n(0)]
    pub id: String,
    /// The current status.
    #[n(1)]
    pub status: Status,
    /// The title that the client shows; empty if unknown or unchanged.
    #[n(2)]
    pub title: String,
    /// True if the conversation is offline because its client said so, not because it was silent.
    #[n(3)]
    pub ended: bool,
    /// The tick since which the conversation was inactive. Later activity keeps it online.
    #[n(4)]
    pub silent_since: u64,
    /// The last inbox message announced to the conversation (0: none).
    #[n(5)]
    pub announced: u64,
    /// The last notice shown to the conversation (0: none).
    #[n(6)]
    pub noticed: u64,
    /// The last inbox message that had been taken when a hook event arrived (0: none). Messages up
    /// to it have certainly arrived.
    #[n(7)]
    pub arrived: u64,
    /// True if the client has resumed the conversation in a process that has made no call yet.
    #[n(8)]
    pub is_resumed: Option<bool>,
}

/// A node's state, as seen by the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum NodeState {
    /// The node answers.
    #[default]
    #[n(0)]
    Up,
    /// The node announced a sleep, and does not answer.
    #[n(1)]
    Asleep,
    /// The node does not answer.
    #[n(2)]
    Down,
}

/// A node's change of state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NodeChange {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// The new state.
    #[n(1)]
    pub state: NodeState,
}
