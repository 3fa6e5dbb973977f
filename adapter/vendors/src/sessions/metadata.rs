//! What is noted of a session while its lines are read.

use jiff::Timestamp;
use nexus_contract::agents::Role;

use super::claude::turns::Turns;

/// What a program's lines say of their session, besides what was said in it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Notes {
    /// The title that its user gave it.
    pub(super) named: String,
    /// The title that the program made up.
    pub(super) titled: String,
    /// The folder that it is about.
    pub(super) folder: String,
    /// When it began, in seconds since 1970.
    pub(super) created_at: Option<f64>,
    /// From where it was begun.
    pub(super) source: String,
    /// The endpoint with which it was begun.
    pub(super) endpoint: Option<String>,
    /// The session of which it is a copy.
    pub(super) parent: Option<String>,
    /// Whether another session has started it: then it is only a part of that.
    pub(super) is_hidden: bool,
    /// Whether a turn has begun and not ended.
    pub(super) is_open: bool,
    /// Whether the lines have said what kind of file this is.
    pub(super) is_begun: bool,
    /// Whether Codex has written its messages as finished items.
    pub(super) has_items: bool,
    /// The id of the message that the agent is writing: it can be spread over several lines.
    pub(super) writing: String,
    /// The turn of each of Claude Code's lines.
    pub(super) turns: Turns,
}

impl Notes {
    /// Returns the notes that are needed to parse single lines of the session again.
    pub(super) fn for_rereading(&self) -> Self {
        Self {
            folder: self.folder.clone(),
            is_begun: self.is_begun,
            has_items: self.has_items,
            turns: Turns::Untracked,
            ..Self::default()
        }
    }

    /// Keeps the first folder that is not empty.
    pub(super) fn in_folder(&mut self, folder: &str) {
        if self.folder.is_empty() {
            folder.clone_into(&mut self.folder);
        }
    }

    /// Keeps the last folder that is not empty.
    pub(super) fn now_in_folder(&mut self, folder: &str) {
        if !folder.is_empty() {
            folder.clone_into(&mut self.folder);
        }
    }

    /// Keeps the first time that can be read.
    pub(super) fn at(&mut self, time: &str) {
        if self.created_at.is_none() {
            let time = time.parse::<Timestamp>().ok();
            self.created_at = time.map(|time| time.as_duration().as_secs_f64());
        }
    }
}

/// Something that was said.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Said {
    pub(super) role: Role,
    /// What; empty if there are only steps, which belong to one of the agent's messages.
    pub(super) text: String,
    /// Whether it belongs to the message before it.
    pub(super) goes_on: bool,
    /// What the agent does with tools.
    pub(super) steps: Vec<String>,
    /// Set for input that makes a poor title, such as `/model opus`.
    pub(super) is_aside: bool,
    /// The point of the conversation from which it continues.
    pub(super) position: Position,
}

/// The point of a conversation from which a line continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Position {
    /// The end.
    End,
    /// The end of the turn `after`; the line starts the turn `id`. An unknown `after` is the start.
    Turn { id: u64, after: u64 },
    /// The point before this many of the user's last messages.
    Back(u64),
}

impl Said {
    /// A message of its own, unless there is nothing in it.
    pub(super) fn new(role: Role, text: String) -> Option<Self> {
        (!text.is_empty()).then(|| Self { role, text, ..Self::empty(Position::End) })
    }

    /// What the agent does, without a word.
    pub(super) fn step(step: String) -> Self {
        Self { steps: vec![step], ..Self::empty(Position::End) }
    }

    /// A line that only moves the end of the conversation.
    pub(super) fn empty(position: Position) -> Self {
        let (role, text, steps) = (Role::Assistant, String::new(), Vec::new());
        Self { role, text, goes_on: false, steps, is_aside: false, position }
    }
}
