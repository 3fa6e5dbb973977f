//! A queued message and its file format.

use nexus_contract::chat::Category;
use serde::{Deserialize, Serialize};

use super::{LocalDelivery, QUEUE_TTL_MILLIS};

/// The prefix of the id that the sender gets.
const ID_PREFIX: &str = "queued-";

/// A message that was queued because there was no quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueuedMessage {
    /// The sequence number in the outbox, which is also the file name.
    #[serde(skip)]
    pub number: u64,
    /// The sender.
    pub from: Sender,
    /// The request id of the original call, used for every attempt.
    pub request_id: String,
    /// The content and the address.
    pub post: Post,
    /// The recipient as resolved when the message was queued, since names can be reassigned.
    pub to: Address,
    /// The time it was queued, in milliseconds since 1970.
    pub queued_at: u64,
    /// The tick of the cluster after which it must not be sent; an estimate until it is tried.
    pub last_tick: u64,
    /// Set once it has been proposed, so it may already be in the log.
    #[serde(default)]
    pub was_tried: bool,
    /// Set while it is sent under a generated id, because the sender reached its request id limit.
    #[serde(default, rename = "ownId")]
    pub generated_id: Option<GeneratedId>,
    /// The outcome; `None` while it is queued.
    #[serde(default)]
    pub end: Option<End>,
    /// The time of the outcome, in milliseconds since 1970.
    #[serde(default)]
    pub ended_at: u64,
    /// Set once the sender was notified of the failure.
    #[serde(default, rename = "wasTold")]
    pub was_notified: bool,
    /// The delivery on this machine, for a direct message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local: Option<LocalDelivery>,
}

/// A request id that a node generated, valid until that node restarts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GeneratedId {
    /// The node's random value for this start. A boot count would repeat in a recovered folder.
    pub nonce: u64,
    /// The id of an attempt whose outcome is unknown.
    pub open: Option<String>,
}

/// The sender of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Sender {
    /// The conversation or instance.
    pub id: String,
    /// Its working directory; empty if unknown.
    pub cwd: String,
}

/// The content and options of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Post {
    /// The address as the sender gave it.
    pub to: Address,
    /// The text; empty once it was sent.
    pub text: String,
    /// The category, for a chat message.
    pub category: Option<Category>,
    /// Set if the sender of a direct message wants a reply.
    pub expects_reply: bool,
    /// Set if the sender says that a direct message is a question, whatever its text is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_question: bool,
    /// Set if a direct message may wake its recipient.
    pub wake: bool,
    /// Set if the sender of a direct message wants to know when the recipient's turn ends.
    pub notify_when_idle: bool,
}

impl Post {
    /// Creates a message to a chat.
    pub fn to_room(to: Address, text: String, category: Option<Category>) -> Self {
        Self {
            to,
            text,
            category,
            expects_reply: false,
            is_question: false,
            wake: false,
            notify_when_idle: false,
        }
    }
}

/// The destination of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Address {
    /// To a conversation, by its id or name.
    Conversation(String),
    /// To the sender of this message.
    Answer(u64),
    /// To the global chat.
    Global,
    /// To a meeting.
    Meeting(String),
    /// To the sender's default room.
    Default,
}

/// The outcome of a queued message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum End {
    /// The message was sent.
    Sent {
        /// Its number in the log.
        message: u64,
    },
    /// The message expired.
    Expired,
    /// The cluster refused it.
    Refused {
        /// The reason.
        why: String,
    },
}

impl QueuedMessage {
    /// Returns the id that is shown to the sender.
    pub fn id(&self) -> String {
        Self::format_id(self.number)
    }

    /// Formats the id of the message with a number.
    pub fn format_id(number: u64) -> String {
        format!("{ID_PREFIX}{number}")
    }

    /// Returns whether the message is still queued.
    pub fn is_queued(&self) -> bool {
        self.end.is_none()
    }

    /// Returns the last tick for an attempt, given the cluster's current tick and time.
    ///
    /// A node that started offline has underestimated the tick, so an untried message gets whatever
    /// is left of its 24 hours. A tried message keeps its deadline: a retry after the log has
    /// forgotten the first attempt could send it twice.
    pub(crate) fn deadline(&self, tick: u64, now: u64) -> u64 {
        if self.was_tried {
            return self.last_tick;
        }
        let latest = tick.saturating_add(QUEUE_TTL_MILLIS);
        self.last_tick.clamp(latest.saturating_sub(now.saturating_sub(self.queued_at)), latest)
    }

    /// Returns whether the message failed and its sender has not been notified.
    pub(super) fn needs_notification(&self) -> bool {
        !self.was_notified
            && !self.was_read()
            && matches!(self.end, Some(End::Expired | End::Refused { .. }))
    }

    /// Records the final outcome.
    pub fn end(&mut self, end: End, at: u64) {
        if matches!(end, End::Sent { .. }) {
            self.post.text.clear();
        }
        self.end = Some(end);
        self.ended_at = at;
    }

    /// Encodes the message for its file.
    ///
    /// # Errors
    /// If the message cannot be encoded.
    pub fn to_json(&self) -> std::io::Result<String> {
        serde_json::to_string_pretty(self).map_err(std::io::Error::other)
    }
}
