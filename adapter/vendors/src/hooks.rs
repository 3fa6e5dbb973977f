//! Hooks: the parts of reporting turns and waking an agent that differ between vendors.
//!
//! `nexus_adapter::hook` handles events and answers in one JSON format, that of Claude Code. An
//! agent that differs from it translates. Everything reachable from [`Hooks`] is linked into
//! `nexus-hook`, which runs at every step of a turn: keep it small and synchronous.

use std::fmt::Debug;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::Process;
use nexus_rt::platform::HOME_VARIABLE;
use serde_json::Value;

use crate::Info;

/// The variable that marks the processes of a run with the run's id.
pub const ENV_RUN: &str = "NEXUS_RUN";
/// The variable of an agent that is only tried. Its hooks create this file, and report nothing.
pub const ENV_PROBE: &str = "NEXUS_HOOK_PROBE";

/// The hook support of one agent.
pub trait Hooks: Debug + Sync {
    /// Returns the static facts.
    fn info(&self) -> &'static HookInfo;

    /// Returns the facts that the agent puts into the environment of its child processes.
    fn host(&self, _environment: &Environment) -> Host {
        Host::default()
    }

    /// Returns the way to make the agent run its hooks without a request to its model.
    fn probe(&self) -> Option<HookProbe> {
        None
    }

    /// Tells what an event means in the shared format. `event` is its JSON, as the agent wrote it.
    fn translate_event(&self, _: &Environment, _name: &str, _event: &[u8]) -> Translation {
        Translation::Unchanged
    }

    /// Converts an answer from the shared format to the agent's.
    fn translate_output(&self, output: Value) -> Value {
        output
    }

    /// Returns the transcript of a session, for events that do not name it.
    fn transcript(&self, _environment: &Environment, _session: &str) -> Option<PathBuf> {
        None
    }

    /// Returns true if the model gets the answer to a start event with this `source`. Otherwise the
    /// agent is introduced at its next prompt.
    fn shows_start_context(&self, _source: &str) -> bool {
        true
    }

    /// Returns true if a process has one session at a time, so that a new session ends the previous
    /// one, even without an end event.
    fn has_one_session_per_process(&self) -> bool {
        false
    }

    /// Returns true if a start event with this `source`, or an end event with this `reason`, shows
    /// that the process leaves one session for another.
    fn switches_session(&self, _cause: &str) -> bool {
        false
    }

    /// Returns true if a session stays open, without any event, when its terminal starts another.
    fn keeps_left_session_open(&self) -> bool {
        false
    }

    /// Collects the details for an event at the start or end of a turn. May read files.
    fn details(&self, environment: &Environment, transcript: Option<&Path>) -> Details;

    /// Returns true if the agent itself wrote a prompt that starts with this text.
    fn is_generated_prompt(&self, _prompt: &str) -> bool {
        false
    }

    /// Returns the session whose conversation this one takes over; `source` is the event's.
    fn continued_session(
        &self,
        _environment: &Environment,
        _source: &str,
        _session: &str,
    ) -> Option<String> {
        None
    }

    /// Starts a turn with a message in an idle session, whose agent runs in `process`.
    fn wake(
        &self,
        _environment: &Environment,
        _process: Option<&Process>,
        _session: &str,
        _text: &str,
    ) -> Wake {
        Wake::Failed
    }

    /// Returns true if a waiter is of use after this event; see [`HookInfo::needs_waiter`].
    fn wants_waiter_after(&self, _environment: &Environment, _event: &str, _session: &str) -> bool {
        true
    }

    /// Identifies the caller of an MCP tool; `meta` reads a string from the request's `_meta`.
    fn identify_call(&self, _meta: &dyn Fn(&str) -> Option<String>) -> Option<CallIdentity> {
        None
    }
}

/// Static facts about an agent's hooks.
#[derive(Debug)]
pub struct HookInfo {
    /// The agent.
    pub agent: AgentKind,
    /// The lower-case prefix of the agent's name as an MCP client.
    pub mcp_client: &'static str,
    /// The link between an MCP call and its session.
    pub identity: IdentitySource,
    /// True if the agent has an interface through which nexus can start a turn.
    pub can_be_woken: bool,
    /// True if the agent has no long-running hook, so that nexus must spawn a process that waits.
    pub needs_waiter: bool,
    /// True if the permission dialog appears only after the hook has exited.
    pub delays_dialog: bool,
    /// True if a hook can end the turn after a tool has run.
    pub can_end_turn_after_tool: bool,
    /// True if only hooks tell which process has a session open.
    pub tracks_processes: bool,
    /// The advice of `nexus doctor` for a session that nothing wakes.
    pub wake_fix: &'static str,
}

/// The meaning of an agent's event in the shared format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Translation {
    /// The event has its shared name.
    Unchanged,
    /// The event stands for the one with this shared name.
    Renamed(&'static str),
    /// The event is a prompt that the user did not write.
    GeneratedPrompt,
    /// The event must not be reported.
    Ignored,
}

/// The source from which nexus learns the session of an agent's MCP call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IdentitySource {
    /// Each call names its session.
    Call,
    /// Each call names its tool use, which a hook binds to its session.
    ToolUse,
    /// Calls name nothing. The agent's process is the parent of both its hooks and its MCP server,
    /// and a call belongs to the session that this process last reported at a start, at a prompt
    /// or before a tool.
    ParentProcess,
    /// The agent starts an MCP server for each session, with the session's id in this variable.
    Variable(&'static str),
}

/// A start of an agent that only runs its hooks, or says which ones it would run.
#[derive(Debug, Clone, Copy)]
pub struct HookProbe {
    /// The agent's arguments.
    pub arguments: &'static [&'static str],
    /// The agent's input.
    pub input: &'static str,
    /// Returns whether the hooks of nexus are active, if a line of the agent's output says so.
    pub read: fn(&str) -> Option<bool>,
    /// The fix if no hook of nexus runs.
    pub fix: &'static str,
}

/// The environment of a process that an agent started: a hook, or the MCP server.
#[derive(Debug, Clone, Copy)]
pub struct Environment {
    /// Reads an environment variable; `None` if it is unset or blank.
    pub variable: fn(&str) -> Option<String>,
    /// The parent process.
    pub parent: Option<u32>,
}

impl Default for Environment {
    fn default() -> Self {
        Self { variable: |_| None, parent: None }
    }
}

impl Environment {
    /// Returns the facts of the first agent that announces itself in this environment.
    pub fn host(&self) -> Host {
        let mut hosts = crate::all_hooks().map(|hooks| hooks.host(self));
        hosts.find(|host| *host != Host::default()).unwrap_or_default()
    }

    /// Returns the details of an agent that is the parent of its hooks, and that has a user unless
    /// nexus runs it.
    pub(crate) fn parent_details(&self) -> Details {
        let is_unattended = (self.variable)(ENV_RUN).is_some();
        Details { process: self.parent, is_unattended, ..Details::default() }
    }

    /// Returns an agent's configuration folder.
    pub(crate) fn home(&self, info: &Info) -> Option<PathBuf> {
        let chosen = info.home_variable.and_then(self.variable).map(PathBuf::from);
        chosen.or_else(|| Some(Path::new(&(self.variable)(HOME_VARIABLE)?).join(info.home)))
    }
}

/// The agent that started this process, as far as the environment tells.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Host {
    /// The agent's process.
    pub process: Option<u32>,
    /// The session that was current when this process started. The API carries it only for
    /// [`nexus_contract::http::Caller::CLIENT_SESSION_AGENT`]; other agents leave it out.
    pub session: Option<String>,
    /// True if no user is at the agent's terminal.
    pub is_unattended: bool,
}

/// Facts about a session that its hook events do not carry.
#[derive(Debug, Default)]
pub struct Details {
    /// The title that the user chose. Never a generated one: all machines see it.
    pub title: Option<String>,
    /// True if no user is at the agent's terminal.
    pub is_unattended: bool,
    /// The agent's process.
    pub process: Option<u32>,
    /// The file for [`crate::sessions::SessionReader::is_working`].
    pub status_file: Option<String>,
}

/// The result of [`Hooks::wake`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wake {
    /// The agent has accepted the message.
    Delivered,
    /// The hook must print the message to standard error and exit with code 2.
    ByExitCode,
    /// The agent cannot be reached now.
    Failed,
}

/// The origin of an MCP tool call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallIdentity {
    /// The id that leads to the calling conversation.
    pub origin: CallOrigin,
    /// An id that stays the same when the agent retries the call.
    pub call_id: Option<String>,
    /// The subagent that makes the call, if the call says so.
    pub subagent: Option<String>,
}

/// The id by which an agent marks its MCP calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallOrigin {
    /// The id of the session; see [`IdentitySource::Call`].
    Session(String),
    /// The id of the tool use, which a hook reports together with its session.
    ToolUse(String),
}
