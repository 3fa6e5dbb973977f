//! Conversations: the list of peers, and their profiles.
//!
//! All but `peers` need an identified conversation; an instance is refused with `unidentified`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::CallerId as _;
use crate::marks::is_false;
use crate::schema::may_be_empty;
use crate::text;
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The key under which `GET /api/peers` adds the ids of the agents that wait for an approval, if
/// there are any.
pub const NEEDS_APPROVAL: &str = "needsApproval";

/// The tools of this family. [`Listen`] is listed with the direct messages.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Peers>, ToolSpec::of::<SetProfile>];

/// The program that a conversation runs in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Program {
    /// Claude Code.
    Claude,
    /// Codex.
    Codex,
    /// OpenCode.
    OpenCode,
    /// VS Code.
    VsCode,
    /// A person, who uses no program.
    Person,
    /// A program that this version does not know.
    #[serde(other)]
    Other,
}

impl Program {
    /// Returns the program of a conversation by its id.
    pub fn of(conversation: &str) -> Self {
        match conversation.caller_kind().program().or(Some(conversation)) {
            Some("claude") => Self::Claude,
            Some("codex") => Self::Codex,
            Some("opencode") => Self::OpenCode,
            Some("vscode") => Self::VsCode,
            Some("person") => Self::Person,
            Some(_) | None => Self::Other,
        }
    }

    /// Returns the name used in ids and JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Claude => "claude",
            Self::Codex => "codex",
            Self::OpenCode => "opencode",
            Self::VsCode => "vscode",
            Self::Person => "person",
            Self::Other => "other",
        }
    }
}

/// The status of a conversation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Its user has sent a prompt, or a tool is running.
    Working,
    /// Its turn has ended, and it does not wait for messages.
    Idle,
    /// It waits for messages and reacts at once.
    Listening,
    /// Its machine is asleep. Direct messages are kept for it.
    Asleep,
    /// It has ended, has been silent for long, or its node is down.
    Offline,
}

/// A conversation, as others see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Profile {
    /// The session id, such as `claude:…`. It never changes.
    pub id: String,
    /// The name, unique among conversations that are not offline.
    pub name: String,
    /// A clearer address than the name, such as `NAME@MACHINE` if several machines have the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The title that the client shows or the conversation has set; empty if unknown.
    pub title: String,
    /// The program it runs in.
    pub client: Program,
    /// The node on whose machine it runs.
    pub node: String,
    /// The working directory there.
    pub cwd: String,
    /// The conversation's own note; may be empty.
    pub note: String,
    /// The status.
    pub status: Status,
    /// The time of the last activity (RFC 3339, UTC, milliseconds).
    pub last_active_at: String,
    /// The number of unread direct messages. Only its own profile has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<u64>,
    /// True if it waits for messages when a turn ends. Only its own profile has this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listening: Option<bool>,
}

impl Profile {
    /// Returns the address to show, which is usually the name.
    pub fn shown_address(&self) -> &str {
        self.address.as_deref().unwrap_or(&self.name)
    }
}

/// Arguments of `peers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeersInput {
    /// Seen in the last day.
    #[serde(default)]
    pub include_offline: bool,
}

/// Result of `peers`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeersOutput {
    /// The caller; null if it has no session, or is not known to this node yet.
    #[serde(rename = "self")]
    pub own: Option<Profile>,
    /// The others, most recently active first.
    pub peers: Vec<Profile>,
    /// True if there are more than one result can hold. The least recently active are left out.
    #[serde(default, skip_serializing_if = "is_false")]
    pub more: bool,
}

/// The tool `peers`.
#[derive(Debug)]
pub struct Peers;

impl Tool for Peers {
    const NAME: &'static str = "peers";
    const TITLE: &'static str = "Peers";
    const DESCRIPTION: &'static str = "Lists all agents, including you.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = PeersInput;
    type Output = PeersOutput;
}

/// Arguments of `set_profile`. At least one must be given.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SetProfileInput {
    /// Must be unique.
    #[schemars(
        length(min = 1, max = crate::limits::NAME_CHARS_MAX),
        regex(pattern = crate::limits::NAME_PATTERN)
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What you work on.
    #[schemars(length(max = crate::limits::NOTE_CHARS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = may_be_empty)]
    pub note: Option<String>,
    /// "" resets it.
    #[schemars(length(max = crate::limits::TITLE_CHARS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = may_be_empty)]
    pub title: Option<String>,
}

/// Result of `set_profile`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SetProfileOutput {
    /// The profile after the change.
    pub profile: Profile,
}

/// The tool `set_profile`.
#[derive(Debug)]
pub struct SetProfile;

impl Tool for SetProfile {
    const NAME: &'static str = "set_profile";
    const TITLE: &'static str = "Set Profile";
    const DESCRIPTION: &'static str = "Sets your name, note or title.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = SetProfileInput;
    type Output = SetProfileOutput;

    fn check(input: &SetProfileInput) -> Result<(), Violation> {
        if input.name.is_none() && input.note.is_none() && input.title.is_none() {
            return Err(Violation::new(
                "name, note, title",
                "none is given; give at least one of them",
            ));
        }
        // Lists show both on one line.
        for (field, given) in [("note", &input.note), ("title", &input.title)] {
            given.as_deref().map_or(Ok(()), |given| text::require_single_line(field, given))?;
        }
        Ok(())
    }
}

/// Arguments of `listen`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListenInput {
    /// True to wait for messages when a turn ends.
    pub on: bool,
}

/// Result of `listen`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListenOutput {
    /// True if the conversation waits for messages when a turn ends.
    pub listening: bool,
}

/// The tool `listen`.
#[derive(Debug)]
pub struct Listen;

impl Tool for Listen {
    const NAME: &'static str = "listen";
    const TITLE: &'static str = "Listen";
    const DESCRIPTION: &'static str = "Sets whether you wait for messages between turns.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = ListenInput;
    type Output = ListenOutput;
}
