//! What is noted of a session while its lines are read.

use jiff::Timestamp;
use nexus_contract::agents::Role;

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
}

impl Notes {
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
}

impl Said {
    /// A message of its own, unless there is nothing in it.
    pub(super) fn new(role: Role, text: String) -> Option<Self> {
        (!text.is_empty()).then_some(Self { role, text, goes_on: false, steps: Vec::new() })
    }

    /// What the agent does, without a word.
    pub(super) fn step(step: String) -> Self {
        Self { role: Role::Assistant, text: String::new(), goes_on: false, steps: vec![step] }
    }
}
