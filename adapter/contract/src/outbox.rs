//! The messages and changes to tasks that wait on one machine until a majority is reachable.

use serde::{Deserialize, Serialize};

/// `GET` returns this machine's [`ActionList`]. `DELETE /api/outbox/{id}` discards one action.
pub const PATH_OUTBOX: &str = "/api/outbox";
/// The field with the [`QueuedAction`], in the result of a call that was queued.
pub const QUEUED_FIELD: &str = "queuedAction";

/// The kind of a queued action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant's comment describes its fields")]
pub enum ActionKind {
    /// Adds a task or a to-do.
    Add,
    /// Comments on a task.
    Comment { task: String },
    /// Replies to a task's agent, or requests changes.
    Reply { task: String },
    /// Approves this commit of a task.
    Approve { task: String, commit: String },
    /// Sends a direct message to this address.
    Message { to: String },
    /// Answers this direct message.
    Answer { message: String },
    /// Posts in this meeting, or else in the global chat.
    Post { meeting: Option<String> },
}

/// A change or a message that is stored on this machine, and not in the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueuedAction {
    /// The number on this machine.
    pub id: u64,
    /// The id of the person or agent who asked for it.
    pub by: String,
    /// The change.
    #[serde(flatten)]
    pub kind: ActionKind,
    /// All of its text.
    pub text: String,
    /// The time at which it was queued (RFC 3339).
    pub queued_at: String,
    /// The reason why it was not applied; absent while it waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

/// The actions that wait or were refused: changes to tasks and then messages, each oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionList {
    /// The actions.
    pub actions: Vec<QueuedAction>,
}
