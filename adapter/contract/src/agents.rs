//! Coding agents: the sessions that they keep on a machine, and the runs that a node starts there.
//!
//! These records are the same in every interface: `/api/coding`, the command line, the web UI, the
//! tool, and between nodes. They have the field names of nanoMuse, so that programs written for it
//! work here too; that is why they are in `snake_case`, and why times are seconds since 1970.
//! [`crate::coding`] has the paths that return them.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::marks::is_false;

mod purpose;
#[macro_use]
#[path = "../../vendors/src/registry.rs"]
mod registry;

pub use purpose::Purpose;

/// Defines [`AgentKind`] from the lines of the registry.
macro_rules! define_agent_kind {
    ($($(#[$gate:meta])* $id:ident :: $agent:ident = $name:literal,)*) => {
        /// The id of a coding agent, as JSON and tool schemas spell it. Each variant but the
        /// last is a line of `adapter/vendors/src/registry.rs`.
        ///
        /// Ask the agent's vendor (`nexus_vendors`) for a capability instead of matching on this.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "lowercase")]
        pub enum AgentKind {
            $($(#[$gate])* #[doc = $name] $agent,)*
            /// An agent that was added with its ACP command
            Acp,
        }

        impl AgentKind {
            /// All registered agents, in display order. [`Self::Acp`] is not one of them.
            pub const ALL: [Self; [$($(#[$gate])* $name),*].len()] =
                [$($(#[$gate])* Self::$agent),*];

            /// Returns the id, such as `claude`.
            #[must_use]
            pub fn id(self) -> &'static str {
                match self {
                    $($(#[$gate])* Self::$agent => stringify!($id),)*
                    Self::Acp => "acp",
                }
            }

            /// Returns the display name, such as `Claude Code`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $($(#[$gate])* Self::$agent => $name,)*
                    Self::Acp => "ACP agent",
                }
            }
        }
    };
}

with_registry!(define_agent_kind);

impl fmt::Display for AgentKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for AgentKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wanted = text.trim().to_lowercase();
        let found = Self::ALL.into_iter().chain([Self::Acp]).find(|kind| {
            wanted == kind.id()
                || wanted.replace([' ', '-'], "") == kind.name().to_lowercase().replace(' ', "")
        });
        found.ok_or_else(|| {
            let text: String = text.chars().take(32).collect();
            if let Some(nearest) = crate::spelling::nearest(&text, Self::ALL.map(Self::id)) {
                return format!("unknown coding agent {text:?}: did you mean {nearest}?");
            }
            let [others @ .., last] = Self::ALL.map(Self::id);
            let others = others.join(", ");
            format!("unknown coding agent {text:?}: use {others} or {last}")
        })
    }
}

/// The installation of one coding agent on a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// The kind of agent.
    pub id: AgentKind,
    /// The display name.
    pub name: String,
    /// True if the agent's binary or its sessions exist.
    pub installed: bool,
    /// The path of the binary. Without one, sessions can only be read.
    pub cli: Option<String>,
    /// The version that the binary reports; empty if it reports none.
    pub version: String,
    /// The folder of the agent's sessions; empty if there are none.
    pub sessions_root: String,
    /// The number of its running processes.
    pub running: u32,
}

/// A session: an agent's stored history of one conversation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Session {
    /// The agent that owns the session.
    pub agent: AgentKind,
    /// The name of the added model or ACP agent that the session uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The agent's id for the session.
    pub id: String,
    /// The title, or the beginning of the first user message.
    pub title: String,
    /// The session's working directory.
    pub workspace: String,
    /// The git branch that the session last recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
    /// The id under which the session's agent is messaged, if it is not `AGENT:ID`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation: Option<String>,
    /// The start time, in seconds since 1970.
    pub created_at: f64,
    /// The time of the last write, in seconds since 1970.
    pub updated_at: f64,
    /// The number of user and agent messages.
    pub messages: u32,
    /// The beginning of the user's last message.
    pub last_user: String,
    /// The beginning of the agent's last message.
    pub last_assistant: String,
    /// The session's activity.
    pub status: SessionStatus,
    /// The frontend that started the session, if the agent records it.
    pub source: String,
    /// True if the agent can resume the session.
    pub resumable: bool,
    /// The home that holds the session, if it is one of the setting `agentHomes`. Such a session
    /// can only be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_home: Option<String>,
    /// True if a process, such as a terminal, has the session open. It cannot be resumed elsewhere
    /// meanwhile.
    #[serde(default, skip_serializing_if = "is_false")]
    pub open: bool,
    /// The id of the run that is in progress in the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// The session from which this one was forked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_id: Option<String>,
    /// True if the session was too long to read completely.
    #[serde(default, skip_serializing_if = "is_false")]
    pub truncated: bool,
    /// The session's machine, if it is not the local one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The machine to which the session has moved, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<String>,
    /// In a list of all machines: the other machines that have the session too, such as with a
    /// shared home folder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_on: Vec<String>,
}

/// The activity of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SessionStatus {
    /// A turn is in progress.
    Running,
    /// A turn ended a short time ago.
    Active,
    /// No turn has run recently.
    Idle,
}

/// A message of a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionMessage {
    /// The speaker.
    pub role: Role,
    /// The text. A tool use appears as `[tool: NAME]`.
    pub text: String,
    /// The agent's tool uses in this message, such as `Bash: make`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
}

impl SessionMessage {
    /// Returns the message's text without the tool markers.
    #[must_use]
    pub fn plain_text(&self) -> String {
        let is_mark = |line: &&str| line.starts_with("[tool: ") && line.ends_with(']');
        let lines = self.text.lines().filter(|line| self.steps.is_empty() || !is_mark(line));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// The speaker of a session message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The agent's user.
    User,
    /// The agent.
    Assistant,
}

/// A session with its messages.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Transcript {
    /// The session.
    #[serde(flatten)]
    pub session: Session,
    /// The messages, oldest first; the last ones, if there are many.
    pub transcript: Vec<SessionMessage>,
    /// The index of the first included message, from 0. Earlier messages are omitted.
    #[serde(default)]
    pub first: u32,
    /// This node's runs in the session, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<Run>,
    /// The usage of the last turn so far, regardless of who started it, if the agent records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_turn: Option<Usage>,
}

/// A search match in a session.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Hit {
    /// The session.
    #[serde(flatten)]
    pub session: Session,
    /// The speaker.
    pub role: Role,
    /// The matched words with their context.
    pub text: String,
    /// The index of the message, from 0, as in [`Transcript::first`].
    pub place: u32,
}

/// The actions that an agent may take without approval.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PermissionMode {
    /// The agent may only read.
    ReadOnly,
    /// The agent may edit files in its working directory.
    #[default]
    Edit,
    /// The agent may do anything.
    Full,
}

/// A run: one prompt that a node gave to an agent, and its result.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// `run_` and eight hexadecimal digits.
    pub id: String,
    /// The agent.
    pub agent: AgentKind,
    /// The name of the added model or ACP agent that the run uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The run's session, as soon as the agent has reported it.
    pub session_id: String,
    /// The session that was asked for; empty for a new one.
    pub asked_session_id: String,
    /// The run's working directory.
    pub workspace: String,
    /// The prompt.
    pub text: String,
    /// The start time, in seconds since 1970.
    pub started_at: f64,
    /// The end time; none while the run is in progress.
    pub ended_at: Option<f64>,
    /// The run's status or outcome.
    pub status: RunStatus,
    /// The agent's output, including a partial message. A note replaces the middle of a long one.
    pub output: String,
    /// True if the agent resumed the requested session.
    pub resumed: bool,
    /// The reason for a failure.
    pub error: String,
    /// The number of tool uses.
    pub tools: u32,
    /// The sender of the prompt: a person, a conversation or a machine.
    #[serde(default)]
    pub by: String,
    /// The id of the node that the prompt came from, if it is not the run's own node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_node: Option<u64>,
    /// The run's machine, if it is not the local one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The latest tool uses, such as `shell: cargo test`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// The number of its last event.
    #[serde(default)]
    pub seq: u64,
    /// The permission mode: the actions that need no approval.
    #[serde(default, rename = "freedom")]
    pub permission_mode: PermissionMode,
    /// The usage so far, if the agent reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// Present if the run failed because its model was unavailable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// The reason why it was started. Runs of older versions lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Purpose>,
    /// The last message of a finished turn, without the remarks before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_message: Option<String>,
    /// The structured result, if the run asked for one and the agent gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ending: Option<serde_json::Value>,
    /// The background commands that still ran at the end of the turn, and were stopped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stopped_work: Vec<String>,
    /// True if the run failed with an error of its model provider that nexus does not know.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub has_unknown_api_error: bool,
    /// True if the agent has said that it can resume no session.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub cannot_resume: bool,
    /// True while its agent is stopped, because its sender has paused their work.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub paused: bool,
}

impl Run {
    /// Returns the text that people and other agents get. A run of an older version, or one that
    /// has not finished, has only its whole output.
    #[must_use]
    pub fn answer(&self) -> &str {
        self.final_message.as_deref().unwrap_or(&self.output)
    }
}

/// A failure of an agent's model provider. The same prompt can succeed later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// True for a usage or rate limit, and false for a server or connection error.
    pub is_usage_limit: bool,
    /// The time at which the limit resets, in seconds since 1970, if the agent reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resets_at: Option<u64>,
    /// True if the provider has refused the login.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub needs_login: bool,
}

impl Outage {
    /// A server or connection error.
    pub const UNAVAILABLE: Self =
        Self { is_usage_limit: false, resets_at: None, needs_login: false };
    /// A missing, expired or revoked login.
    pub const LOGGED_OUT: Self = Self { needs_login: true, ..Self::UNAVAILABLE };

    /// Returns a usage or rate limit.
    #[must_use]
    pub fn usage_limit(resets_at: Option<u64>) -> Self {
        Self { is_usage_limit: true, resets_at, needs_login: false }
    }
}

/// The usage of a run, as its agent counts it. nexus knows no prices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Usage {
    /// The input tokens, including cached ones.
    pub input_tokens: u64,
    /// The input tokens that came from the cache.
    pub cached_input_tokens: u64,
    /// The output tokens.
    pub output_tokens: u64,
    /// The cost of the whole session so far in US dollars, if the agent reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_cost_usd: Option<f64>,
}

impl Usage {
    /// Adds the tokens of `more`. Its session cost, if any, replaces the current one.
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

/// The status of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RunStatus {
    /// The run waits until the session is free.
    Queued,
    /// The run is in progress.
    Running,
    /// The agent has finished.
    Done,
    /// The run ended without a result.
    Failed,
    /// The run was stopped on request.
    Stopped,
}

impl RunStatus {
    /// Returns the name used in JSON.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
        }
    }
}

/// An event of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunEvent {
    /// The run's id.
    pub run: String,
    /// The event's number in its run, from 1. A client that misses one reads the run again.
    pub seq: u64,
    /// The kind of event.
    pub kind: RunEventKind,
    /// The agent's output, a description of a tool use, or an error message.
    #[serde(default)]
    pub text: String,
    /// True if the text continues the current message; false if it is the whole message.
    #[serde(default, skip_serializing_if = "is_false")]
    pub partial: bool,
    /// The phase, for a tool event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The session, once the agent has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_id: Option<String>,
    /// The model, if the agent reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// True if the run ended because it was stopped.
    #[serde(default, skip_serializing_if = "is_false")]
    pub stopped: bool,
    /// True for the last event of a run.
    #[serde(rename = "final", default, skip_serializing_if = "is_false")]
    pub is_final: bool,
    /// In the last event: the run's duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// In the last event: the run's usage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
}

/// The kinds of events of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RunEventKind {
    /// The agent has reported its session id.
    Started,
    /// The agent has written text.
    Text,
    /// The agent uses a tool.
    Tool,
    /// The turn ended successfully.
    Done,
    /// An error occurred, or the run was stopped.
    Error,
}

/// The phase of a tool use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// The tool use has started.
    Started,
    /// The tool use has completed.
    Completed,
    /// A note from the node.
    Note,
}

/// The changes in a folder since its last commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The root of the repository.
    pub folder: String,
    /// The current branch; `None` if `HEAD` is detached.
    pub branch: Option<String>,
    /// The last commit; none before the first one.
    pub commit: Option<String>,
    /// The changed files, sorted by name.
    pub files: Vec<ChangedFile>,
    /// The diff, in the format of `git diff`.
    pub diff: String,
    /// True if files beyond 500, or diffs beyond 512 KiB, were omitted.
    #[serde(default, skip_serializing_if = "is_false")]
    pub truncated: bool,
}

/// A file that has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedFile {
    /// The path, relative to the root of the repository.
    pub path: String,
    /// The kind of change.
    pub status: FileStatus,
    /// The number of added lines; none for a binary file.
    pub added: Option<u32>,
    /// The number of removed lines; none for a binary file.
    pub removed: Option<u32>,
}

/// The kind of change to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FileStatus {
    /// The file is new.
    Added,
    /// The file was modified.
    Modified,
    /// The file was deleted.
    Deleted,
    /// The file has an unresolved merge conflict.
    Conflict,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_omits_tool_markers() {
        let of = |text: &str, steps: &[&str]| {
            let steps = steps.iter().map(|step| (*step).to_owned()).collect();
            SessionMessage { role: Role::Assistant, text: text.to_owned(), steps }.plain_text()
        };
        assert_eq!(of("Looking.\n[tool: Bash]\nDone.", &["Bash: make"]), "Looking.\nDone.");
        assert_eq!(of("[tool: Bash]", &["Bash"]), "");
        assert_eq!(of("[tool: Bash]", &[]), "[tool: Bash]", "somebody has typed that");
    }

    #[test]
    fn agent_kind_parses_from_id_and_display_name() {
        for kind in AgentKind::ALL.into_iter().chain([AgentKind::Acp]) {
            assert_eq!(serde_json::json!(kind), kind.id(), "name the vendor like its folder");
            for text in [kind.id(), kind.name(), &kind.name().to_uppercase(), &format!(" {kind} ")]
            {
                assert_eq!(text.parse(), Ok(kind), "{text}");
            }
        }
        assert_eq!("claude-code".parse(), Ok(AgentKind::Claude));
        assert!("aider".parse::<AgentKind>().unwrap_err().contains("use claude, codex, cursor"));
    }
}
