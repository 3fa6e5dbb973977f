//! Coding agents: the sessions that Claude Code, Codex and Cursor keep on a machine, and the runs
//! that a node starts there.
//!
//! These records are the same in every face: `/api/coding`, the command line, the pages, the tool,
//! and between nodes. They have the field names of nanoMuse, so that programs written for it work
//! here too; that is why they are in `snake_case`, and why times are seconds since 1970.
//! [`crate::coding`] has the paths that return them.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::marks::is_false;

/// The id of a coding agent, as JSON and tool schemas spell it.
///
/// Ask the agent's vendor (`nexus_vendors`) for a capability instead of matching on this type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AgentKind {
    /// Claude Code.
    Claude,
    /// Codex.
    Codex,
    /// Cursor.
    Cursor,
    /// An agent that is not part of the API: it works within a process, but is never parsed.
    #[serde(skip)]
    Unpublished(&'static AgentName),
}

/// The names of an [`AgentKind::Unpublished`].
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AgentName {
    /// The lower-case id, such as `claude`.
    pub id: &'static str,
    /// The display name, such as `Claude Code`.
    pub name: &'static str,
}

impl AgentKind {
    /// The agents that the API accepts.
    pub const ALL: [Self; 3] = [Self::Claude, Self::Codex, Self::Cursor];

    /// Returns the id: `claude`, `codex` or `cursor`.
    #[must_use]
    pub fn id(self) -> &'static str {
        self.names().id
    }

    /// Returns the display name.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.names().name
    }

    fn names(self) -> &'static AgentName {
        match self {
            Self::Claude => &AgentName { id: "claude", name: "Claude Code" },
            Self::Codex => &AgentName { id: "codex", name: "Codex" },
            Self::Cursor => &AgentName { id: "cursor", name: "Cursor" },
            Self::Unpublished(names) => names,
        }
    }
}

impl Serialize for AgentKind {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.id())
    }
}

impl fmt::Display for AgentKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for AgentKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wanted = text.trim().to_lowercase();
        let found = Self::ALL.into_iter().find(|kind| {
            wanted == kind.id()
                || wanted.replace([' ', '-'], "") == kind.name().to_lowercase().replace(' ', "")
        });
        found.ok_or_else(|| {
            let text: String = text.chars().take(32).collect();
            format!("{text:?} is no coding agent that nexus knows: claude, codex or cursor")
        })
    }
}

/// What a machine has of one coding agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// Which one.
    pub id: AgentKind,
    /// What people call it.
    pub name: String,
    /// Whether its program or its sessions are there.
    pub installed: bool,
    /// Where its program is; without one, sessions can only be read.
    pub cli: Option<String>,
    /// What the program says of its version; empty if it says nothing.
    pub version: String,
    /// Where its sessions are; empty if there are none.
    pub sessions_root: String,
    /// How many of it run now.
    pub running: u32,
}

/// A session: what an agent's program has written down of one conversation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Session {
    /// Whose it is.
    pub agent: AgentKind,
    /// The endpoint that is its model, if it is not the program's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The id under which the program knows it.
    pub id: String,
    /// Its title, or the beginning of the first thing that its user said.
    pub title: String,
    /// The folder that it is about.
    pub workspace: String,
    /// When it began, in seconds since 1970.
    pub created_at: f64,
    /// When something was last written, in seconds since 1970.
    pub updated_at: f64,
    /// How many messages of the user and the agent it has.
    pub messages: u32,
    /// The beginning of the user's last message.
    pub last_user: String,
    /// The beginning of the agent's last message.
    pub last_assistant: String,
    /// What happens in it.
    pub status: SessionStatus,
    /// From where it was begun, as far as the program says that.
    pub source: String,
    /// Whether its program can go on with it.
    pub resumable: bool,
    /// Whether a program has it open, as in a terminal: it cannot go on elsewhere at the same time.
    #[serde(default, skip_serializing_if = "is_false")]
    pub open: bool,
    /// The run of a node that works in it now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// The session of which it is a copy that goes its own way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_id: Option<String>,
    /// Whether not all of it was read, because it is so long.
    #[serde(default, skip_serializing_if = "is_false")]
    pub truncated: bool,
    /// The machine on which it is, if that is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The machine on which it goes on, if it has moved away from here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<String>,
    /// In a list of all machines: the others that have it too, as when they share a home.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_on: Vec<String>,
}

/// What happens in a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SessionStatus {
    /// A turn is going on.
    Running,
    /// A turn ended a short time ago.
    Active,
    /// Nothing.
    Idle,
}

/// A message of a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionMessage {
    /// Who said it.
    pub role: Role,
    /// What; the agent's use of a tool is `[tool: NAME]`.
    pub text: String,
    /// What the agent does with tools in it, such as `Bash: make`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
}

impl SessionMessage {
    /// Returns what was said, without the marks that stand for tools.
    #[must_use]
    pub fn words(&self) -> String {
        let is_mark = |line: &&str| line.starts_with("[tool: ") && line.ends_with(']');
        let lines = self.text.lines().filter(|line| self.steps.is_empty() || !is_mark(line));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Who speaks in a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Who works with the agent.
    User,
    /// The agent.
    Assistant,
}

/// A session with what was said in it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Transcript {
    /// The session.
    #[serde(flatten)]
    pub session: Session,
    /// The messages, oldest first; the last ones, if there are many.
    pub transcript: Vec<SessionMessage>,
    /// Which message the first one is, counted from 0: those before it were left out.
    #[serde(default)]
    pub first: u32,
    /// What this machine's node did in it, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<Run>,
    /// What its last turn has cost so far, whoever began it, if its program writes that down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_turn: Option<Usage>,
}

/// What a search has found in a session.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Hit {
    /// The session.
    #[serde(flatten)]
    pub session: Session,
    /// Who said it.
    pub role: Role,
    /// The words that were looked for, with what stands around them.
    pub text: String,
    /// Which message it is, counted from 0, as in [`Transcript::first`].
    pub place: u32,
}

/// How much an agent may do without asking.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Freedom {
    /// It reads, and changes nothing.
    ReadOnly,
    /// It changes files of its folder.
    #[default]
    Edit,
    /// Everything.
    Full,
}

/// A run: one message that a node gave to an agent, and what came of it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// `run_` and eight hexadecimal digits.
    pub id: String,
    /// Who works.
    pub agent: AgentKind,
    /// The endpoint that is its model, if it is not the program's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The session in which it works, as soon as the program has said which one that is.
    pub session_id: String,
    /// The session that was asked for; empty for a new one.
    pub asked_session_id: String,
    /// The folder in which it works.
    pub workspace: String,
    /// What it was told.
    pub text: String,
    /// When it began, in seconds since 1970.
    pub started_at: f64,
    /// When it ended; none while it goes on.
    pub ended_at: Option<f64>,
    /// How it goes, or how it ended.
    pub status: RunStatus,
    /// What the agent has said, with what it is just saying; the last 200,000 characters.
    pub output: String,
    /// Whether the program went on with the session that was asked for.
    pub resumed: bool,
    /// Why it failed.
    pub error: String,
    /// How many times it used a tool.
    pub tools: u32,
    /// Who gave the message: a person, a conversation or a machine.
    #[serde(default)]
    pub by: String,
    /// The id of the member from which they gave it, if that is another one than its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_node: Option<u64>,
    /// The machine on which it runs, if that is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// What it did last with tools, such as `shell: cargo test`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// The number of its last event.
    #[serde(default)]
    pub seq: u64,
    /// What it may do without asking.
    #[serde(default)]
    pub freedom: Freedom,
    /// What it has cost so far, if its program says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
}

/// What a run has cost, as its program counts it: nexus knows no prices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Usage {
    /// The tokens that the model has read, those from its cache included.
    pub input_tokens: u64,
    /// Those of them that came from its cache.
    pub cached_input_tokens: u64,
    /// The tokens that it has written.
    pub output_tokens: u64,
    /// US dollars for the whole session so far, if the program names them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_cost_usd: Option<f64>,
}

impl Usage {
    /// Adds more.
    pub fn add(&mut self, more: Self) {
        self.input_tokens = self.input_tokens.saturating_add(more.input_tokens);
        self.cached_input_tokens =
            self.cached_input_tokens.saturating_add(more.cached_input_tokens);
        self.output_tokens = self.output_tokens.saturating_add(more.output_tokens);
        self.session_cost_usd = more.session_cost_usd.or(self.session_cost_usd);
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "tokens: {} in, {} out", self.input_tokens, self.output_tokens)?;
        self.session_cost_usd
            .map_or(Ok(()), |dollars| write!(formatter, "; the session so far: ${dollars:.2}"))
    }
}

/// How a run goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RunStatus {
    /// It waits until the session is free.
    Queued,
    /// It goes on.
    Running,
    /// The agent has finished.
    Done,
    /// It ended without a result.
    Failed,
    /// Somebody has stopped it.
    Stopped,
}

impl RunStatus {
    /// Returns its word, as in JSON.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
        }
    }
}

/// Something that happened in a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunEvent {
    /// Which run.
    pub run: String,
    /// Its place among the events of this run, from 1 on: whoever misses one reads the run again.
    pub seq: u64,
    /// What kind it is.
    pub kind: RunEventKind,
    /// The text: what the agent says, what a tool does, or why it failed.
    #[serde(default)]
    pub text: String,
    /// Whether the text goes on with the present message; else it is the whole of it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub partial: bool,
    /// For a tool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The session, once its program has said which one it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_id: Option<String>,
    /// The model, if the program names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// Whether the run ended because somebody stopped it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub stopped: bool,
    /// Whether it is the last event of its run.
    #[serde(rename = "final", default, skip_serializing_if = "is_false")]
    pub is_final: bool,
    /// In the last event: how long the run took.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// In the last event: what the run has cost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
}

/// The kinds of events of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RunEventKind {
    /// The program has named its session.
    Started,
    /// The agent speaks.
    Text,
    /// The agent uses a tool.
    Tool,
    /// The turn ended well.
    Done,
    /// Something failed, or the run was stopped.
    Error,
}

/// Where the use of a tool is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// It begins.
    Started,
    /// It is over.
    Completed,
    /// A remark of the node.
    Note,
}

/// What has changed in a folder since its last commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The top of the repository: the files are below it.
    pub folder: String,
    /// The branch that is checked out; none for a commit by itself.
    pub branch: Option<String>,
    /// The last commit; none before the first one.
    pub commit: Option<String>,
    /// The files that have changed, by their names.
    pub files: Vec<ChangedFile>,
    /// The differences, in the form that `git diff` has.
    pub diff: String,
    /// Whether there is more: of files beyond 500, or of differences beyond 512 KiB.
    #[serde(default, skip_serializing_if = "is_false")]
    pub truncated: bool,
}

/// A file that has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedFile {
    /// Its path below the folder.
    pub path: String,
    /// What became of it.
    pub status: FileStatus,
    /// How many lines are new; none if it is no text.
    pub added: Option<u32>,
    /// How many lines are gone; none if it is no text.
    pub removed: Option<u32>,
}

/// What became of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FileStatus {
    /// It is new.
    Added,
    /// It is another one.
    Modified,
    /// It is gone.
    Deleted,
    /// Two changes of it wait to be brought together.
    Conflict,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_what_is_left_without_tools() {
        let of = |text: &str, steps: &[&str]| {
            let steps = steps.iter().map(|step| (*step).to_owned()).collect();
            SessionMessage { role: Role::Assistant, text: text.to_owned(), steps }.words()
        };
        assert_eq!(of("Looking.\n[tool: Bash]\nDone.", &["Bash: make"]), "Looking.\nDone.");
        assert_eq!(of("[tool: Bash]", &["Bash"]), "");
        assert_eq!(of("[tool: Bash]", &[]), "[tool: Bash]", "somebody has typed that");
    }

    #[test]
    fn an_agent_is_known_by_its_id_and_by_its_name() {
        for kind in AgentKind::ALL {
            for text in [kind.id(), kind.name(), &kind.name().to_uppercase(), &format!(" {kind} ")]
            {
                assert_eq!(text.parse(), Ok(kind), "{text}");
            }
        }
        assert_eq!("claude-code".parse(), Ok(AgentKind::Claude));
        assert!("aider".parse::<AgentKind>().unwrap_err().contains("claude, codex or cursor"));
    }
}
