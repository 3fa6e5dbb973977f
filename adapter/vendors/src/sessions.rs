//! Reading an agent's session files: the [`SessionReader`] trait, and helpers to implement it.
//!
//! A reader lists files and parses single lines. `nexus_agents::sessions` does the rest for all
//! vendors: damaged lines, caching, paging and search.

pub mod files;
mod ledger;
pub mod lineage;
mod lookup;
mod metadata;
pub(crate) mod parts;
pub mod slug;
pub mod source;
pub(crate) mod tail;
pub mod text;
mod tool_output;
pub(crate) mod tools;
pub(crate) mod turns;
pub(crate) mod value;

use std::io;
use std::path::Path;

use files::SessionFile;
pub use ledger::{Answer, Ledger};
use lineage::Reference;
pub use lookup::Lookup;
pub use metadata::{Metadata, Position, Record};
pub use tool_output::ToolOutput;
pub use tools::{ToolEvent, ToolLine, ToolResult};

/// Adds the token counts in one line of a file to a ledger.
pub type UsageParser = fn(&mut Ledger, &SessionFile, &[u8]) -> serde_json::Result<()>;

/// Lists and parses the sessions of one agent. `home` is the agent's configuration folder.
pub trait SessionReader: Sync {
    /// Returns true if nexus writes the files itself. `home` is then their folder.
    fn is_recorded(&self) -> bool {
        false
    }

    /// Returns all session files. A session can have several.
    fn list(&self, home: &Path) -> Vec<SessionFile>;

    /// Parses one JSON line: updates the metadata, and returns the line's message, if any.
    ///
    /// # Errors
    /// If the line is not valid JSON. The caller then tries to repair it.
    fn parse(&self, metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>>;

    /// Parses the time, the tool calls and the tool results of one JSON line. Paths inside `folder`
    /// become relative.
    ///
    /// # Errors
    /// If the line is not valid JSON.
    fn parse_tools(&self, line: &[u8], _folder: &str) -> serde_json::Result<ToolLine> {
        serde_json::from_slice(line).map(|serde::de::IgnoredAny| ToolLine::default())
    }

    /// Returns the title and origin of a session as the agent itself shows them.
    fn label(&self, _lookup: &Lookup<'_>, _file: &SessionFile, metadata: &Metadata) -> Label {
        Label::from_metadata(metadata, "Untitled session")
    }

    /// Returns the working directory of a session, given the one that its lines record.
    fn folder(&self, _lookup: &Lookup<'_>, _file: &SessionFile, recorded: &str) -> String {
        recorded.to_owned()
    }

    /// Returns false if lines never record the working directory, so that a filter can skip them.
    fn records_folder(&self) -> bool {
        true
    }

    /// Returns true if the agent leaves files without messages behind, which lists then skip.
    fn leaves_empty_files(&self) -> bool {
        false
    }

    /// Returns true if the first line of a file is needed to parse the others.
    fn has_header(&self) -> bool {
        false
    }

    /// Returns true if the text of one assistant message can span several lines.
    fn splits_messages(&self) -> bool {
        false
    }

    /// Returns the patterns of lines that a search can skip.
    fn tool_output(&self) -> Option<&ToolOutput> {
        None
    }

    /// Returns the parser for token counts; `None` if the files have none.
    fn usage_parser(&self) -> Option<UsageParser> {
        None
    }

    /// Returns the files of a session's subagents that [`Self::list`] leaves out.
    fn subagents(&self, _file: &SessionFile) -> Vec<SessionFile> {
        Vec::new()
    }

    /// Returns the subagent files that only their lines link to a session.
    fn unlinked_subagents(&self, _home: &Path) -> Vec<SessionFile> {
        Vec::new()
    }

    /// Returns the files of one session; `None` if sessions never continue in a new file.
    fn segments(&self, _home: &Path, _session: &str) -> Option<Vec<SessionFile>> {
        None
    }

    /// Returns the reference to the file that holds the history before this one.
    ///
    /// # Errors
    /// If the file cannot be read, or its reference has an unknown format.
    fn base(&self, _file: &SessionFile) -> io::Result<Option<Reference>> {
        Ok(None)
    }

    /// Returns the sessions that running processes have open, if the agent publishes them.
    fn open_sessions(&self, _home: &Path) -> Vec<OpenSession> {
        Vec::new()
    }

    /// Returns whether a turn is in progress, from the tail of the status file that a hook named.
    /// `None` if the file does not say.
    fn is_working(&self, _tail: &[u8], _session: &str) -> Option<bool> {
        None
    }
}

/// The title and origin of a session.
#[derive(Debug)]
pub struct Label {
    /// The title that the user chose.
    pub user_title: String,
    /// The title to show if there is no other.
    pub untitled: &'static str,
    /// The interface in which the session was started, such as `cli`.
    pub source: String,
    /// The start, in seconds since 1970.
    pub created_at: Option<f64>,
    /// True if the agent can resume the session.
    pub resumable: bool,
}

impl Label {
    /// Returns the label that the session's own lines give.
    pub fn from_metadata(metadata: &Metadata, untitled: &'static str) -> Self {
        let user_title = metadata.user_title.clone();
        let source = metadata.source.clone();
        Self { user_title, untitled, source, created_at: metadata.created_at, resumable: true }
    }
}

/// A session that a running process has open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenSession {
    /// The session's id.
    pub id: String,
    /// The process id.
    pub process: i32,
    /// The state of the turn, if the process reports it.
    pub activity: Option<Activity>,
    /// The start of that state, in seconds since 1970.
    pub since: u64,
    /// The name to attach by, if the session runs in the background.
    pub background_job: Option<String>,
}

/// The state of an open session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// No turn is in progress.
    Idle,
    /// A turn is in progress.
    Busy,
    /// A turn waits for the answer to a dialog.
    Waiting,
}
