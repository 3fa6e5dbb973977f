//! The timeline of a session: its messages and tool calls in the order in which they happened.
//!
//! Unlike a [`crate::agents::Transcript`], it has times, tool output, exit codes and edits. A page
//! has shortened tool calls, and [`Anchor::Entry`] reads a single one in full.

use serde::{Deserialize, Serialize};

use crate::agents::{Role, Run, Session, SessionMessage, Usage};
use crate::marks::is_false;

/// The beginning of every text that nexus writes to an agent in the user's role.
const NOTICE: &str = "[nexus]";

/// The part of a timeline to read. Positions come from an earlier [`Timeline`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Anchor {
    /// The last page.
    Latest,
    /// The page that ends before a position.
    Before(u64),
    /// The page that starts at a position.
    After(u64),
    /// The page that starts with a message, counted as in [`crate::agents::Hit::place`].
    Message(u32),
    /// One entry, with all of its details.
    Entry {
        /// Its [`Entry::position`].
        position: u64,
        /// Its [`Entry::index`].
        index: u32,
    },
}

/// A page of a session's timeline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Timeline {
    /// The session.
    pub session: Session,
    /// The entries, oldest first.
    pub entries: Vec<Entry>,
    /// The position for [`Anchor::Before`], unless this is the first page.
    pub earlier: Option<u64>,
    /// The position for [`Anchor::After`], unless this is the last page.
    pub later: Option<u64>,
    /// This node's runs in the session, oldest first.
    pub runs: Vec<Run>,
    /// The usage of the last turn so far. Only [`Anchor::Latest`] has it.
    pub last_turn: Option<Usage>,
}

/// A message or a tool call.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The position of its line in the session.
    pub position: u64,
    /// Its index among the entries of that line.
    pub index: u32,
    /// The index of the transcript message that it belongs to.
    pub place: u32,
    /// The time in seconds since 1970, if the agent records it.
    pub at: Option<f64>,
    /// The message or the tool call.
    pub content: Content,
}

/// The content of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Content {
    /// A prompt.
    User(String),
    /// A notification from nexus, without its prefix.
    Notice(String),
    /// A message of the agent, in Markdown.
    Agent(String),
    /// A tool call.
    Tool(Box<ToolUse>),
}

impl Content {
    /// Returns the words of a transcript message; `None` if it has only tool calls.
    #[must_use]
    pub fn of_message(message: &SessionMessage) -> Option<Self> {
        let text = message.plain_text();
        (!text.trim().is_empty()).then(|| match (message.role, text.strip_prefix(NOTICE)) {
            (Role::User, Some(notice)) => Self::Notice(notice.trim().to_owned()),
            (Role::User, None) => Self::User(text.clone()),
            (Role::Assistant, _) => Self::Agent(text.clone()),
        })
    }
}

/// A tool call with its result.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ToolUse {
    /// The kind of tool.
    pub kind: ToolKind,
    /// The tool's name, such as `Bash` or `server/tool`.
    pub name: String,
    /// The command, path, query or message, shortened to one line.
    pub summary: String,
    /// The recipient of a direct message, or the room of a post. Empty for the global chat.
    pub recipient: String,
    /// The command, the message, or else the arguments as JSON.
    pub input: String,
    /// The output. A long one loses its middle.
    pub output: String,
    /// The outcome.
    pub status: ToolStatus,
    /// The exit code of a command, if the agent records it.
    pub exit_code: Option<i64>,
    /// The changes to files.
    pub edits: Vec<FileEdit>,
    /// True if input, output or edits were left out.
    #[serde(skip_serializing_if = "is_false")]
    pub is_partial: bool,
}

/// The kinds of tools.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToolKind {
    /// A shell command.
    Command,
    /// A change to files.
    Edit,
    /// A read of a file.
    Read,
    /// A search in files or on the web.
    Search,
    /// A direct message through nexus.
    Message,
    /// A post in a room of nexus.
    Post,
    /// Another tool of nexus.
    Nexus,
    /// Any other tool.
    #[default]
    #[serde(other)]
    Other,
}

/// The outcome of a tool call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToolStatus {
    /// The call has succeeded.
    Succeeded,
    /// The call has failed, or was denied.
    Failed,
    /// The call is in progress, or its result was not recorded.
    #[default]
    #[serde(other)]
    Unknown,
}

/// A change to one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileEdit {
    /// A change with known line numbers.
    Patch {
        /// The file.
        path: String,
        /// The hunks of a unified diff, without file headers.
        hunks: String,
    },
    /// A replacement of one text with another.
    Replace {
        /// The file.
        path: String,
        /// The text before; empty for a new file.
        old: String,
        /// The text after; empty for a deleted file.
        new: String,
    },
}
