//! A message that waits, and its file.

use nexus_contract::chat::Category;
use serde::{Deserialize, Serialize};

/// What comes before the number in the id that a sender gets.
const ID_PREFIX: &str = "queued-";

/// A message that was to be sent while no majority answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueuedMessage {
    /// Its place in the outbox, and the name of its file.
    #[serde(skip)]
    pub number: u64,
    /// Who sends it.
    pub from: Sender,
    /// The id under which it was first to be sent, and is at last.
    pub request_id: String,
    /// What it says, and to whom.
    pub post: Post,
    /// To whom exactly, as far as this node knew when it was queued: names may change hands.
    pub to: Address,
    /// When it was queued, milliseconds since 1970.
    pub queued_at: u64,
    /// The tick of the cluster after which it must not be sent.
    pub last_tick: u64,
    /// Whether it may have been sent, without an answer.
    #[serde(default)]
    pub was_tried: bool,
    /// Set while it is sent under an id that this node makes, because the sender's are used up.
    #[serde(default)]
    pub own_id: Option<OwnId>,
    /// How it ended; `None` while it waits.
    #[serde(default)]
    pub end: Option<End>,
    /// When it ended, milliseconds since 1970.
    #[serde(default)]
    pub ended_at: u64,
    /// Whether its sender was told that it was not sent.
    #[serde(default)]
    pub was_told: bool,
}

/// An id that a node made. It is good until that node is started again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OwnId {
    /// What the node drew when it was started: boots are counted anew in a recovered folder.
    pub nonce: u64,
    /// The id, if nobody knows what became of the message that had it.
    pub open: Option<String>,
}

/// Who sends a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Sender {
    /// The conversation or instance.
    pub id: String,
    /// Its working directory; empty if unknown.
    pub cwd: String,
}

/// What a message says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Post {
    /// To whom, as its sender said it.
    pub to: Address,
    /// The text; empty once it was sent.
    pub text: String,
    /// In a chat: its kind.
    pub category: Option<Category>,
    /// To a conversation: whether the sender wants an answer.
    pub expects_reply: bool,
    /// To a conversation: whether it may be woken for this.
    pub wake: bool,
    /// To a conversation: whether the sender wants to know when its turn ends.
    pub notify_when_idle: bool,
}

impl Post {
    /// Creates a message to a chat.
    pub fn to_room(to: Address, text: String, category: Option<Category>) -> Self {
        Self { to, text, category, expects_reply: false, wake: false, notify_when_idle: false }
    }
}

/// Where a message goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Address {
    /// To a conversation, by its id or name.
    Conversation(String),
    /// To the sender of this message.
    Answer(u64),
    /// To the chat of all.
    Global,
    /// To a meeting.
    Meeting(String),
    /// To where the sender speaks if it names nothing.
    Default,
}

/// How a message ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum End {
    /// It was sent, and is this message now.
    Sent {
        /// Its number in the log.
        message: u64,
    },
    /// It waited for too long.
    Expired,
    /// The cluster refused it.
    Refused {
        /// Why.
        why: String,
    },
}

impl QueuedMessage {
    /// Returns the id that its sender gets.
    pub fn id(&self) -> String {
        format!("{ID_PREFIX}{}", self.number)
    }

    /// Returns whether it still waits.
    pub fn waits(&self) -> bool {
        self.end.is_none()
    }

    /// Returns whether its sender has yet to learn that it was not sent.
    pub(super) fn is_untold(&self) -> bool {
        !self.was_told && matches!(self.end, Some(End::Expired | End::Refused { .. }))
    }

    /// Records the final outcome.
    pub fn end(&mut self, end: End, at: u64) {
        if matches!(end, End::Sent { .. }) {
            self.post.text.clear();
        }
        (self.end, self.ended_at) = (Some(end), at);
    }

    /// Encodes the message for its file.
    ///
    /// # Errors
    /// If the message cannot be encoded.
    pub fn to_json(&self) -> std::io::Result<String> {
        serde_json::to_string_pretty(self).map_err(std::io::Error::other)
    }
}
