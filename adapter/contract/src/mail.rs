//! Direct messages from one conversation to another.
//!
//! These tools need a peer. A client that cannot be one is refused with `unidentified`. A
//! result never claims that a message has come further than is known.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conversations::{Listen, Status};
use crate::limits;
use crate::marks::is_false;
use crate::schema::{KnownId, ShortText, brief, listed_as, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tools of this family, and the one that waits for direct messages.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[
    ToolSpec::of::<Send>,
    ToolSpec::of::<Read>,
    ToolSpec::of::<Reply>,
    ToolSpec::of::<Broadcast>,
    ToolSpec::of::<Listen>,
];

/// Arguments of `send`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SendInput {
    /// Session id or online agent's name.
    #[schemars(with = "KnownId")]
    pub to: String,
    /// The text.
    #[schemars(length(min = 1, max = limits::MESSAGE_CHARS_MAX))]
    pub text: String,
    /// Notify when its turn ends.
    #[serde(default)]
    pub notify_when_idle: bool,
    /// True if the sender waits for an answer, and false if it wants none. By default, a question
    /// mark decides.
    #[schemars(transform = listed_as("Default: true if it asks."))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expects_reply: Option<bool>,
    /// If false, the recipient sees the message at its next prompt or tool call.
    #[schemars(transform = listed_as("False: seen at its next step."))]
    #[serde(default = "default_true")]
    pub wake: bool,
}

/// Arguments of `reply`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplyInput {
    /// The message to answer.
    #[schemars(with = "KnownId", transform = listed_as("Its id."))]
    pub message_id: String,
    /// The text.
    #[schemars(length(min = 1, max = limits::MESSAGE_CHARS_MAX))]
    pub text: String,
    /// As in `send`.
    #[schemars(transform = listed_as("As in send."))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expects_reply: Option<bool>,
    /// As in `send`.
    #[schemars(transform = listed_as("As in send."))]
    #[serde(default = "default_true")]
    pub wake: bool,
}

impl ReplyInput {
    /// Returns a person's reply, which wants no answer unless it asks back. The node decides
    /// whether a question mark asks.
    #[must_use]
    pub fn of_person(message_id: String, text: String) -> Self {
        let may_ask = text.contains(['?', '？', '؟']);
        let expects_reply = if may_ask { None } else { Some(false) };
        Self { message_id, text, expects_reply, wake: true }
    }
}

fn default_true() -> bool {
    true
}

/// The delivery state of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Receipt {
    /// The message is queued on the sender's machine until there is a quorum.
    #[serde(rename = "queued-local")]
    Queued,
    /// The message was queued, and then refused by the cluster or discarded by a person.
    Refused,
    /// The message is in the inbox, stored by a majority of the cluster.
    Accepted,
    /// The reader was shown its first line.
    Announced,
    /// The reader's client has fetched it.
    Taken,
    /// The reader has been active since it was fetched.
    Seen,
    /// The reader has answered.
    Answered,
}

/// The reason why a question has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Unanswered {
    /// The recipient has seen it, and has ended its turn.
    Ignored,
    /// The recipient has stopped.
    Stopped,
    /// The time limit has passed.
    TimedOut,
}

/// The conversation to which a message went.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Recipient {
    /// The session id.
    pub id: String,
    /// The name.
    pub name: String,
    /// The status. An idle, asleep or offline recipient sees the message later.
    pub status: Status,
}

/// Result of `send` and of `reply`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SentOutput {
    /// The id of the message. A queued message gets another id once it is sent; `receipts` accepts
    /// both.
    pub message_id: String,
    /// The recipient.
    pub to: Recipient,
    /// The delivery state.
    pub state: Receipt,
    /// An estimate of when the recipient will see the message, in words.
    pub delivery: String,
}

/// The tool `send`.
#[derive(Debug)]
pub struct Send;

impl Tool for Send {
    const NAME: &'static str = "send";
    const TITLE: &'static str = "Send Direct Message";
    const DESCRIPTION: &'static str = "Messages an agent or person, even offline.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = SendInput;
    type Output = SentOutput;
}

/// Arguments of `read`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReadInput {
    /// The maximum number of messages.
    #[serde(default = "count_default")]
    #[schemars(transform = listed_as("At most this many."), range(min = 1, max = limits::MAIL_MAX))]
    pub count: u32,
    /// Reads this one again.
    #[schemars(with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    /// With `messageId`: where to continue a long message.
    #[schemars(transform = listed_as("Continues a long message."))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// The longest time to wait for a message, or for a turn in a meeting.
    #[schemars(transform = listed_as("Wait for a message or turn."))]
    #[schemars(range(max = limits::READ_WAIT_SECONDS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_seconds: Option<u32>,
    /// The id of the last message that has reached the reader, or `none`. All later ones are
    /// returned. Without it, a client that has no hooks gets each unanswered message twice.
    #[schemars(with = "Option<KnownId>", transform = listed_as("Last messageId received."))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirm: Option<String>,
}

/// The value of [`ReadInput::confirm`] for a reader that has no message yet.
pub const CONFIRM_NOTHING: &str = "none";

/// The name of [`ReadInput::wait_seconds`] in JSON.
pub const WAIT_SECONDS: &str = "waitSeconds";

impl ReadInput {
    /// Returns the longest time for which the read waits. Reading a message again never waits.
    #[must_use]
    pub fn wait(&self) -> Duration {
        match (self.wait_seconds, &self.message_id) {
            (Some(seconds), None) => Duration::from_secs(seconds.into()),
            (None, _) | (_, Some(_)) => Duration::ZERO,
        }
    }
}

impl Default for ReadInput {
    fn default() -> Self {
        Self {
            count: count_default(),
            message_id: None,
            offset: None,
            wait_seconds: None,
            confirm: None,
        }
    }
}

fn count_default() -> u32 {
    limits::MAIL_DEFAULT
}

/// The conversation that sent a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Sender {
    /// The session id.
    pub id: String,
    /// The name that it had at the time.
    pub name: String,
}

/// A direct message, as its reader sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DirectMessage {
    /// The id of the message, for `reply`.
    pub message_id: String,
    /// The sender.
    pub from: Sender,
    /// The message of the reader that it answers; null if it is not an answer.
    pub reply_to: Option<String>,
    /// The text.
    pub text: String,
    /// The time of sending (RFC 3339, UTC, milliseconds).
    pub created_at: String,
    /// False if the sender has said that it wants no answer.
    pub expects_reply: bool,
    /// True if it asks something, so that its sender waits for an answer.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_question: bool,
    /// True if the reader was given the message before, but may not have seen it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub again: bool,
    /// True if it was sent to an earlier process of this conversation, so that what it asks for may
    /// be out of date.
    #[serde(default, skip_serializing_if = "is_false")]
    pub earlier: bool,
    /// The id of the broadcast, if other agents got the same message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broadcast_id: Option<String>,
    /// The reader's question, if this message from nexus says why it has no answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unanswered_id: Option<String>,
    /// The id that `send` has returned for that question or for `replyTo`, if it was queued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_as: Option<String>,
}

/// A contribution that a meeting needs from a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TurnStep {
    /// Its position on the question, by `send_message`.
    Position,
    /// A draft of the decision, by `send_message` with `draft`.
    Draft,
    /// An endorsement or an objection, by `stance`.
    Stance,
    /// The answer to another member's question, by `send_message`.
    Answer,
}

/// A turn that a moderated meeting waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeetingTurn {
    /// The meeting.
    pub meeting_id: String,
    /// The contribution that it needs.
    pub step: TurnStep,
    /// The message with the draft that needs a stance, or that a new draft replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draft_id: Option<u64>,
    /// True if the previous wait has returned this turn too.
    #[serde(default, skip_serializing_if = "is_false")]
    pub again: bool,
}

/// Result of `read`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReadOutput {
    /// The messages, oldest first.
    pub messages: Vec<DirectMessage>,
    /// The number of messages that are still unread.
    pub remaining: u64,
    /// With `waitSeconds`: the reader's turns in meetings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub turns: Vec<MeetingTurn>,
}

/// The tool `read`.
#[derive(Debug)]
pub struct Read;

impl Tool for Read {
    const NAME: &'static str = "read";
    const TITLE: &'static str = "Read Direct Messages";
    const DESCRIPTION: &'static str = "Returns unread direct messages.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = ReadInput;
    type Output = ReadOutput;

    fn check(input: &ReadInput) -> Result<(), Violation> {
        if input.offset > Some(0) && input.message_id.is_none() {
            let what = "is given without messageId; give the id of the message to continue";
            return Err(Violation::new("offset", what));
        }
        Ok(())
    }
}

/// The tool `reply`.
#[derive(Debug)]
pub struct Reply;

impl Tool for Reply {
    const NAME: &'static str = "reply";
    const TITLE: &'static str = "Reply";
    const DESCRIPTION: &'static str = "Replies to a direct message.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = ReplyInput;
    type Output = SentOutput;
}

/// Arguments of `broadcast`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BroadcastInput {
    /// The text.
    #[schemars(
        transform = no_description,
        transform = brief,
        length(min = 1, max = limits::MESSAGE_CHARS_MAX)
    )]
    pub text: String,
    /// Only in this folder.
    #[schemars(with = "Option<ShortText<4096>>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// True if the sender wants answers.
    #[schemars(transform = no_description)]
    #[serde(default)]
    pub expects_reply: bool,
}

/// Result of `broadcast`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BroadcastOutput {
    /// The id that every copy carries.
    pub broadcast_id: String,
    /// The number of agents that got a copy.
    pub recipients: u64,
}

/// The tool `broadcast`.
#[derive(Debug)]
pub struct Broadcast;

impl Tool for Broadcast {
    const NAME: &'static str = "broadcast";
    const TITLE: &'static str = "Broadcast";
    const DESCRIPTION: &'static str = "Messages all online agents.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = BroadcastInput;
    type Output = BroadcastOutput;
}
