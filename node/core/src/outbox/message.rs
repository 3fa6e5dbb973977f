//! A queued message and its file format.

use nexus_contract::chat::Category;
use nexus_contract::outbox::{ActionKind, QueuedAction};
use nexus_node_format::names::message_id;
use nexus_node_format::time;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::LocalDelivery;

/// The prefix of the id that the sender gets.
const ID_PREFIX: &str = "queued-";
/// The refusal of a message that release 0.28 or an earlier one has stored as expired.
const GIVEN_UP: &str = "an earlier release of nexus stopped trying after a day";

/// A message that was queued because there was no quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueuedMessage {
    /// The sequence number in the outbox, which is also the file name.
    #[serde(skip)]
    pub number: u64,
    /// The sender.
    pub from: Sender,
    /// The request id of the original call.
    pub request_id: String,
    /// The request id of later attempts, once the original one is too old for the log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed_id: Option<String>,
    /// The content and the address.
    pub post: Post,
    /// The recipient as resolved when the message was queued, since names can be reassigned.
    pub to: Address,
    /// The time it was queued, in milliseconds since 1970.
    pub queued_at: u64,
    /// The last tick at which an attempt may take effect under the current request id. Later, the
    /// log may have forgotten that id, and would apply the message twice.
    pub last_tick: u64,
    /// The position in the log before the first attempt; `None` while there cannot have been one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Baseline>,
    /// Set once it has been proposed, so it may already be in the log.
    #[serde(default)]
    pub was_tried: bool,
    /// Set while it is sent under a generated id, because the sender reached its request id limit.
    #[serde(default, rename = "ownId")]
    pub generated_id: Option<GeneratedId>,
    /// The outcome; `None` while it is queued.
    #[serde(default, deserialize_with = "read_end")]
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

/// The place where a copy of a message would be, if an attempt has reached the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Baseline {
    /// The resolved recipient or room.
    pub to: Address,
    /// The id of the room's newest message, or of the cluster's newest direct message.
    pub after: u64,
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
    /// A person has withdrawn it, or has dismissed its refusal.
    Discarded,
    /// The cluster refused it.
    Refused {
        /// The reason.
        why: String,
    },
}

/// Reads an outcome. A message that is stored as expired becomes a refused one, so that the Inbox
/// shows its text. It is not sent, because its sender may have repeated it.
fn read_end<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<End>, D::Error> {
    let stored = Value::deserialize(deserializer)?;
    if stored == "expired" {
        return Ok(Some(End::Refused { why: GIVEN_UP.to_owned() }));
    }
    serde_json::from_value(stored).map_err(serde::de::Error::custom)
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

    /// Returns the number in an id such as `queued-12`.
    pub fn parse_id(id: &str) -> Option<u64> {
        id.strip_prefix(ID_PREFIX)?.parse().ok()
    }

    /// Returns whether the message is still queued.
    pub fn is_queued(&self) -> bool {
        self.end.is_none()
    }

    /// Returns whether the message was refused, and its recipient has not read it on this machine.
    pub fn is_refused(&self) -> bool {
        !self.was_read() && matches!(self.end, Some(End::Refused { .. }))
    }

    /// Returns the request id of the next attempt, unless that uses a generated one.
    pub(crate) fn attempt_id(&self) -> &str {
        self.renewed_id.as_deref().unwrap_or(&self.request_id)
    }

    /// Returns whether the message failed and its sender has not been notified.
    pub(super) fn needs_notification(&self) -> bool {
        !self.was_notified && (self.is_refused() || self.end == Some(End::Discarded))
    }

    /// Records the outcome. A person may discard a message during an attempt: then the attempt's
    /// success stands, but not its refusal.
    pub fn end(&mut self, end: End, at: u64) {
        let is_refusal = matches!(end, End::Refused { .. });
        let is_final = match self.end {
            Some(End::Sent { .. }) => true,
            Some(End::Discarded) => is_refusal,
            Some(End::Refused { .. }) | None => false,
        };
        if is_final {
            return;
        }
        if !is_refusal {
            self.post.text.clear();
        }
        self.end = Some(end);
        self.ended_at = at;
    }

    /// Describes the message for the list of everything that is queued on this machine.
    pub fn as_action(&self) -> QueuedAction {
        let resolved = self.baseline.as_ref().map_or(&self.to, |baseline| &baseline.to);
        let kind = match (&self.post.to, resolved) {
            (Address::Conversation(to), _) => ActionKind::Message { to: to.clone() },
            (Address::Answer(id), _) => ActionKind::Answer { message: message_id(*id) },
            (_, Address::Meeting(id)) => ActionKind::Post { meeting: Some(id.clone()) },
            (_, _) => ActionKind::Post { meeting: None },
        };
        let refusal = match &self.end {
            Some(End::Refused { why }) => Some(why.clone()),
            Some(End::Sent { .. } | End::Discarded) | None => None,
        };
        QueuedAction {
            id: self.number,
            by: self.from.id.clone(),
            kind,
            text: self.post.text.clone(),
            queued_at: time::text(self.queued_at),
            refusal,
        }
    }

    /// Encodes the message for its file.
    ///
    /// # Errors
    /// If the message cannot be encoded.
    pub fn to_json(&self) -> std::io::Result<String> {
        serde_json::to_string_pretty(self).map_err(std::io::Error::other)
    }
}
