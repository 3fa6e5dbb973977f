//! Chat: messages to everyone or to a meeting, which each conversation reads once.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::keywords::Keywords;
use crate::mail::Receipt;
use crate::marks::is_false;
use crate::schema::KnownId;
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;
use crate::{conversion, limits};

/// The `meetingId` that selects the global chat, for callers that have joined a meeting. No meeting
/// has this id.
pub const GLOBAL: &str = "global";

/// The tools of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] =
    &[ToolSpec::of::<SendMessage>, ToolSpec::of::<ReadMessages>];

/// The kind of a message, as its author gave it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Category {
    /// Something to be decided.
    Proposal,
    /// A decision.
    Decision,
    /// News about work.
    Update,
    /// Anything else.
    Chat,
    /// Reserved: nexus itself never writes it.
    MeetingStart,
}

/// The kind of room that a message went to or came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Room {
    /// The global chat.
    Global,
    /// A meeting.
    Meeting,
}

/// The way in which the caller was identified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Identity {
    /// As a conversation.
    Session,
    /// As an MCP client in a working directory.
    Instance,
}

/// Arguments of `send_message`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SendMessageInput {
    /// The text.
    #[schemars(length(min = 1, max = limits::MESSAGE_CHARS_MAX))]
    pub message: String,
    /// Its kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub category: Option<Category>,
    /// Default: your newest, else global.
    #[schemars(with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meeting_id: Option<String>,
    /// Ask for endorsements (stance).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub draft: Option<bool>,
}

/// Result of `send_message`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SendMessageOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The kind of room that the message went to.
    pub sent_to: Room,
    /// The meeting, if it went to one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meeting_id: Option<String>,
    /// The number of the message. It can be given as `afterId`. A queued message has none yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_id: Option<u64>,
    /// `queued-local` if the message is queued on this machine until there is a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<Receipt>,
    /// The way in which the caller was identified.
    pub identity: Identity,
    /// With `draft`: the number of the meeting's current draft, which is this message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_proposal_id: Option<u64>,
    /// With `draft`: the reason why the meeting cannot decide on the draft yet, and the fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecided: Option<String>,
    /// The result in words.
    pub message: String,
}

/// The tool `send_message`.
#[derive(Debug)]
pub struct SendMessage;

impl Tool for SendMessage {
    const NAME: &'static str = "send_message";
    const TITLE: &'static str = "Post Message";
    const DESCRIPTION: &'static str = "Posts to a meeting, room or global chat.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = SendMessageInput;
    type Output = SendMessageOutput;

    fn expand_aliases(arguments: &mut Map<String, Value>) -> Result<(), Violation> {
        expand_global(arguments)
    }

    fn check(input: &SendMessageInput) -> Result<(), Violation> {
        let is_proposal = matches!(input.category, None | Some(Category::Proposal));
        if input.draft == Some(true) && !is_proposal {
            let what = "must be PROPOSAL for a draft; give PROPOSAL or leave it out";
            return Err(Violation::new("category", what));
        }
        Ok(())
    }
}

/// The two ways of reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReadMode {
    /// Messages of others that the reader has not been given yet. Marks them as read.
    Unread,
    /// All messages, including the reader's own. Marks nothing as read.
    History,
}

/// Arguments of `read_messages`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReadMessagesInput {
    /// At most this many.
    #[serde(default = "count_default")]
    #[schemars(range(min = 1, max = limits::MESSAGES_MAX))]
    pub count: u32,
    /// As in `send_message`.
    #[schemars(with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meeting_id: Option<String>,
    /// True for the newest messages, read or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest: Option<bool>,
    /// History after this id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_id: Option<u64>,
    /// With `afterId`: where to continue a long message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// Last id that you got.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirm: Option<u64>,
}

impl Default for ReadMessagesInput {
    fn default() -> Self {
        Self {
            count: count_default(),
            meeting_id: None,
            latest: None,
            after_id: None,
            offset: None,
            confirm: None,
        }
    }
}

impl ReadMessagesInput {
    /// Returns whether the call reads unread messages or the history.
    pub fn mode(&self) -> ReadMode {
        if self.latest == Some(true) || self.after_id.is_some() {
            ReadMode::History
        } else {
            ReadMode::Unread
        }
    }
}

fn count_default() -> u32 {
    limits::MESSAGES_DEFAULT
}

/// A message, as a reader sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Message {
    /// The number of the message.
    pub id: u64,
    /// The session id or instance id of the author.
    pub from: String,
    /// The author's current name; null for an instance.
    pub sender_name: Option<String>,
    /// The text.
    pub text: String,
    /// The kind; null if the author gave none.
    pub category: Option<Category>,
    /// The time of posting (RFC 3339, UTC, milliseconds).
    pub timestamp: String,
    /// True if the reader was given the message before, but may not have seen it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub again: bool,
}

/// Result of `read_messages`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReadMessagesOutput {
    /// The kind of room that the messages come from.
    pub source: Room,
    /// The read mode.
    pub mode: ReadMode,
    /// The way in which the reader was identified. Absent for the history, which needs no reader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,
    /// The meeting, if they come from one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meeting_id: Option<String>,
    /// The messages, oldest first.
    pub messages: Vec<Message>,
    /// The number of messages.
    pub count: u32,
    /// A hint for the reader, such as where to find older messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The tool `read_messages`.
#[derive(Debug)]
pub struct ReadMessages;

impl Tool for ReadMessages {
    const NAME: &'static str = "read_messages";
    const TITLE: &'static str = "Read Messages";
    const DESCRIPTION: &'static str = "Reads unread chat, or history by latest or afterId.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = ReadMessagesInput;
    type Output = ReadMessagesOutput;

    fn expand_aliases(arguments: &mut Map<String, Value>) -> Result<(), Violation> {
        expand_global(arguments)
    }

    fn check(input: &ReadMessagesInput) -> Result<(), Violation> {
        if input.latest == Some(true) && input.after_id.is_some() {
            return Err(Violation::new(
                "latest, afterId",
                "both are given; give one: latest for the newest messages, afterId for those \
                 after an id",
            ));
        }
        if input.offset > Some(0) && input.after_id.is_none() {
            let what = "is given without afterId; give the id before the message that you want to \
                continue";
            return Err(Violation::new("offset", what));
        }
        Ok(())
    }
}

/// Turns n2n-nexus's `global: true` into `meetingId: "global"`.
fn expand_global(arguments: &mut Map<String, Value>) -> Result<(), Violation> {
    let Some(mut given) = arguments.remove("global") else { return Ok(()) };
    let schema = Map::from_iter([("type".to_owned(), "boolean".into())]);
    conversion::convert(&Keywords::of(&schema), &mut given);
    if given.is_null() || given == false || given == "" {
        return Ok(());
    }
    if given != true {
        return Err(Violation::new("global", "is not a boolean; give true or false"));
    }
    let named = ["meetingId", "meeting_id"].map(|key| arguments.remove(key));
    if named.iter().flatten().any(|id| !id.is_null() && id != "" && id != GLOBAL) {
        return Err(Violation::new("global, meetingId", "both are given; give one of them"));
    }
    arguments.insert("meetingId".to_owned(), GLOBAL.into());
    Ok(())
}
