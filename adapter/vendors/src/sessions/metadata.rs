//! The results of parsing a session's lines: metadata, and message records.

use jiff::Timestamp;
use nexus_contract::agents::Role;

use super::text::one_line;
use super::turns::Turns;

/// Maximum length of a branch name.
const BRANCH_CHARS_MAX: usize = 200;

/// Facts about a session, collected line by line, and the parser's state between lines.
#[derive(Debug, Clone, Default)]
pub struct Metadata {
    /// The title that the user chose.
    pub user_title: String,
    /// The title that the agent generated.
    pub generated_title: String,
    /// The working directory.
    pub folder: String,
    /// The git branch, as last recorded.
    pub branch: Option<String>,
    /// The start, in seconds since 1970.
    pub created_at: Option<f64>,
    /// The interface in which the session was started.
    pub source: String,
    /// The added model with which the session was started.
    pub endpoint: Option<String>,
    /// The session that this one was forked from.
    pub parent: Option<String>,
    /// True for a subagent's session, which lists leave out.
    pub is_hidden: bool,
    /// True if a turn has started and not ended.
    pub is_in_turn: bool,
    /// True once the header line has been parsed.
    pub(crate) has_header: bool,
    /// True if the header selects the format that records messages as completed items.
    pub(crate) has_items: bool,
    /// The id of the latest assistant message, which later lines may continue or repeat. A prompt
    /// or a rewind must clear it: a page is parsed without the lines before its first message.
    pub(crate) message_id: String,
    /// The turn of each line, for formats that link lines to their parents.
    pub(crate) turns: Turns,
}

impl Metadata {
    /// Returns the state that is needed to parse single lines of the session again.
    #[must_use]
    pub fn for_rereading(&self) -> Self {
        Self {
            folder: self.folder.clone(),
            has_header: self.has_header,
            has_items: self.has_items,
            turns: Turns::Untracked,
            ..Self::default()
        }
    }

    /// Sets the working directory, unless one is set.
    pub fn init_folder(&mut self, folder: &str) {
        if self.folder.is_empty() {
            folder.clone_into(&mut self.folder);
        }
    }

    /// Replaces the working directory, unless the new one is empty.
    pub fn update_folder(&mut self, folder: &str) {
        if !folder.is_empty() {
            folder.clone_into(&mut self.folder);
        }
    }

    /// Replaces the branch, unless the new one is empty. `HEAD` stands for no branch.
    pub(crate) fn update_branch(&mut self, branch: &str) {
        if !branch.is_empty() && self.branch.as_deref() != Some(branch) {
            self.branch = (branch != "HEAD").then(|| one_line(branch, BRANCH_CHARS_MAX));
        }
    }

    /// Sets the start from an RFC 3339 time, unless one is set.
    pub fn init_created_at(&mut self, time: &str) {
        if self.created_at.is_none() {
            let time = time.parse::<Timestamp>().ok();
            self.created_at = time.map(|time| time.as_duration().as_secs_f64());
        }
    }
}

/// The part of a conversation that one line holds.
#[derive(Debug, PartialEq, Eq)]
pub struct Record {
    /// The author.
    pub role: Role,
    /// The text. Empty if the line has only steps, which belong to an assistant message.
    pub text: String,
    /// True if the text continues the previous message.
    pub is_continuation: bool,
    /// Descriptions of tool calls.
    pub steps: Vec<String>,
    /// Set for input that makes a poor title, such as `/model opus`.
    pub is_poor_title: bool,
    /// The point of the conversation from which it continues.
    pub position: Position,
}

/// The point of a conversation from which a line continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// The end.
    End,
    /// The end, for a message of the user that [`Self::Back`] does not count.
    Uncounted,
    /// The end of an earlier turn.
    Turn {
        /// The turn that the line starts.
        id: u64,
        /// The earlier turn. An unknown id means the start of the conversation.
        after: u64,
    },
    /// The point before this many of the user's last messages.
    Back(u64),
}

impl Record {
    /// Returns a new message; `None` if the text is empty.
    pub fn new(role: Role, text: String) -> Option<Self> {
        (!text.is_empty()).then(|| Self { role, text, ..Self::empty(Position::End) })
    }

    /// Returns a shell command that the user ran, as `!COMMAND`; `None` if it is empty.
    pub(crate) fn shell_command(command: &str) -> Option<Self> {
        let command = Some(command.trim()).filter(|command| !command.is_empty())?;
        Some(Self { is_poor_title: true, ..Self::new(Role::User, format!("!{command}"))? })
    }

    /// Returns an answer with its tool calls; `None` if it has neither text nor calls.
    pub(crate) fn answer(text: String, steps: Vec<String>) -> Option<Self> {
        let is_empty = text.is_empty() && steps.is_empty();
        (!is_empty).then(|| Self { text, steps, ..Self::empty(Position::End) })
    }

    /// Returns a tool call without text.
    pub fn step(step: String) -> Self {
        Self { steps: vec![step], ..Self::empty(Position::End) }
    }

    /// Returns a line that only moves the end of the conversation.
    pub fn empty(position: Position) -> Self {
        let role = Role::Assistant;
        let text = String::new();
        let steps = Vec::new();
        Self { role, text, is_continuation: false, steps, is_poor_title: false, position }
    }
}
