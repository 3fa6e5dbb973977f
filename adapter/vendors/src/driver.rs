//! Running a turn: an agent's command line, and the protocol on its standard input and output.
//!
//! Drivers translate between lines and [`Event`]s. `nexus_agents::runs` owns processes, sockets and
//! timeouts. Unknown lines produce no event, because every release adds new kinds.

mod background_work;
mod confinement;
mod context;
pub(crate) mod events;
mod instructions;
pub mod task_sandbox;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::agents::PermissionMode;
use serde_json::Value;

pub(crate) use background_work::{BackgroundWork, TurnEnd, WorkKind};
pub(crate) use confinement::resolve;
pub use confinement::{BuiltInSandbox, Confinement, PROJECT_SETTINGS, Sandbox};
pub use context::{ENV_CONVERSATION_FILE, McpServer, Preparation, RunContext};
pub use events::{ApprovalRequest, Decision, Event, summary_of, summary_of_stored};
pub use instructions::ProjectInstructions;
pub use task_sandbox::{SandboxNeeds, TaskSandbox};

/// The answer to a question that an agent asks with a tool while nobody is watching.
pub const UNATTENDED: &str = "Nobody is watching. Decide yourself, or end your turn with the \
                              question as your final answer, and the outcome \"question\".";
/// The start of the answer to a request that does more than read. A list of programs follows it.
pub const ONLY_READING: &str = "This run can only read and search, and nobody approves anything \
    else. Stay in the working directory, put patterns in single quotes, and use no variables, \
    unquoted wildcards, redirections or unusual options. You can join these programs with |, && \
    and ;, and use sed only as in `sed -n '1,80p' FILE`:";

/// A prompt, and the settings to run it with.
#[derive(Debug, Clone, Copy)]
pub struct Turn<'a> {
    /// The session to resume; `None` starts a new one.
    pub session: Option<&'a str>,
    /// True if the turn starts a new session with a copy of the history of `session`.
    pub is_fork: bool,
    /// The working directory.
    pub folder: &'a Path,
    /// The permission mode.
    pub permission_mode: PermissionMode,
    /// The prompt.
    pub text: &'a str,
    /// The model, in the agent's own spelling; `None` for the agent's default.
    pub model: Option<&'a str>,
    /// True if the turn runs in a [`SharedServer`], where the session keeps its own permissions.
    pub is_shared: bool,
    /// Restrictions that override the settings of the owner and of the folder.
    pub confinement: Option<&'a Arc<Confinement>>,
    /// The task's sandbox, which takes the place of `confinement`.
    pub sandbox: Option<&'a Arc<TaskSandbox>>,
    /// True in a task's workspace, where the end of the turn ends all background work.
    pub is_task: bool,
    /// The JSON schema of the turn's result, if [`Driver::takes_schema`].
    pub schema: Option<&'a Value>,
    /// A shell command for which each tool call has to wait, if [`Driver::takes_gate`].
    pub gate: Option<&'a str>,
    /// The services of the node, if [`Driver::needs_context`].
    pub context: Option<&'a Arc<RunContext>>,
}

impl Turn<'_> {
    /// Returns true if the owner's allow rules and the folder's settings must be overridden.
    pub(crate) fn is_strict(&self) -> bool {
        self.confinement.is_some_and(|confinement| confinement.is_strict)
    }

    /// Returns the option that selects the model. As one word, it cannot be read as two options.
    pub(crate) fn model_option(&self) -> Option<String> {
        self.model.map(|model| format!("--model={model}"))
    }
}

/// Runs turns of one agent.
pub trait Driver: Debug + Sync {
    /// Returns the command-line arguments for a turn.
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString>;

    /// Returns the protocol state for a turn.
    fn protocol(&self, turn: &Turn<'_>) -> Box<dyn Protocol>;

    /// Returns true if the driver uses [`Turn::context`].
    fn needs_context(&self) -> bool {
        false
    }

    /// Writes the files that a turn needs, and returns the additions to the agent's command.
    /// `environment` is the one that the agent inherits.
    ///
    /// # Errors
    /// If a file cannot be written, or the agent's settings prevent the turn's restrictions.
    fn prepare(
        &self,
        _turn: &Turn<'_>,
        _environment: &[(OsString, OsString)],
    ) -> io::Result<Preparation> {
        Ok(Preparation::default())
    }

    /// Returns true if every turn ends with [`Event::Finished`], so that an exit before it is a
    /// failure.
    fn always_reports_end(&self) -> bool {
        false
    }

    /// Returns true if the agent works in a [`TaskSandbox`]. Others keep their [`Confinement`].
    fn takes_sandbox(&self) -> bool {
        false
    }

    /// Returns true if the driver enforces a [`Confinement`].
    fn can_confine(&self) -> bool {
        false
    }

    /// Returns true if the driver enforces [`Turn::gate`].
    fn takes_gate(&self) -> bool {
        false
    }

    /// Returns true if the driver supports [`Turn::schema`].
    fn takes_schema(&self) -> bool {
        false
    }

    /// Returns true if an error message of the agent means that this version takes no schema.
    fn is_schema_unsupported(&self, _error: &str) -> bool {
        false
    }

    /// Returns true if the driver supports [`Turn::is_fork`].
    fn can_fork(&self) -> bool {
        false
    }

    /// Prepares a sandbox that hides the folder `hidden` from the agent's commands.
    ///
    /// # Errors
    /// If a file of the sandbox cannot be written.
    fn sandbox(
        &self,
        _confinement: &Confinement,
        _hidden: &Path,
        _permission_mode: PermissionMode,
    ) -> io::Result<Sandbox> {
        Ok(Sandbox::default())
    }

    /// Prepares a turn with [`Turn::sandbox`].
    ///
    /// # Errors
    /// If the driver cannot send the agent's commands into the sandbox, or a file cannot be
    /// written.
    fn sandbox_needs(&self, _sandbox: &TaskSandbox) -> io::Result<SandboxNeeds> {
        Err(io::Error::other(
            "this version of the agent cannot work in a task's sandbox: update it, or run `nexus \
             repo add --sandbox=false`",
        ))
    }

    /// Returns true if the agent fails when it is asked to resume a session that it does not have.
    /// Otherwise a session is resumed only if its file was found.
    fn rejects_unknown_sessions(&self) -> bool {
        false
    }

    /// Returns true if an error message of the agent means that the session does not exist.
    fn is_unknown_session(&self, _error: &str) -> bool {
        false
    }

    /// Returns the driver for versions of the agent that do not support this protocol.
    fn fallback(&self) -> Option<&'static dyn Driver> {
        None
    }

    /// Returns true if an error message of the agent means that it does not support this protocol.
    fn is_unsupported(&self, _error: &str) -> bool {
        false
    }

    /// Returns true if the `done` event of a run carries the whole answer, as API clients expect.
    fn repeats_answer_at_end(&self) -> bool {
        false
    }

    /// Returns the server that the agent's terminals can share.
    fn server(&self) -> Option<&'static dyn SharedServer> {
        None
    }

    /// Returns the terminal interface of the agent's background sessions.
    fn background(&self) -> Option<&'static BackgroundUi> {
        None
    }
}

/// The state of one exchange with an agent. Methods return lines for the agent's standard input.
pub trait Protocol: Debug + Send {
    /// Arranges a login with an API key that the agent ignores in its environment, and returns the
    /// arguments to put first. `home` is its configuration folder on the host.
    fn log_in(&mut self, _home: &Path, _environment: &[(OsString, OsString)]) -> Vec<OsString> {
        Vec::new()
    }

    /// Returns the first line; `None` if the agent reads no input.
    fn start(&mut self) -> Option<String> {
        None
    }

    /// Like [`Self::start`], for a caller that needs an answer before the prompt would be sent.
    fn start_with_handshake(&mut self) -> Option<String> {
        self.start()
    }

    /// Handles a line of the agent's output.
    fn on_line(&mut self, line: &Value) -> Vec<Event>;

    /// Counts a line of the agent's output before it is handled. Returns an error if the agent has
    /// printed too much.
    fn check_volume(&mut self, _line: &str, _is_json: bool) -> Option<String> {
        None
    }

    /// Returns true until the agent has completed a handshake, which has its own timeout.
    fn is_starting(&self) -> bool {
        false
    }

    /// Returns true if the turn has ended, and closing the agent's input would not make it exit.
    fn needs_signal(&self) -> bool {
        false
    }

    /// Returns true if a line reports the end of a tool call that [`Self::on_line`] does not.
    fn ends_tool_call(&self, _line: &Value) -> bool {
        false
    }

    /// Returns the line that adds a message to the current turn, if that is possible.
    fn steer(&mut self, _text: &str) -> Option<String> {
        None
    }

    /// Returns the line that ends the turn cleanly; `None` if only a signal ends it.
    fn interrupt(&mut self) -> Option<String> {
        None
    }

    /// Returns the line to send before a denial, if the denial itself cannot carry its reason.
    fn explain_denial(&self, _id: &str, _reason: &str) -> Option<String> {
        None
    }

    /// Returns the line that answers an [`ApprovalRequest`].
    fn answer(&mut self, _id: &str, _decision: &Decision) -> Option<String> {
        None
    }

    /// Returns the working directory of a tool call, if its input names one.
    fn tool_folder(&self, _input: &Value) -> Option<PathBuf> {
        None
    }
}

/// A local server that hosts the sessions of several terminals, behind a `WebSocket`.
pub trait SharedServer: Sync {
    /// Returns the Unix socket below the agent's configuration folder, if it exists.
    fn socket(&self, home: &Path) -> Option<PathBuf>;

    /// Returns the protocol state for a request.
    fn request(&self, request: ServerRequest<'_>) -> Box<dyn Protocol>;
}

/// A request to a [`SharedServer`], other than a turn. The text is a session id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerRequest<'a> {
    /// Lists the open sessions, as [`Event::Session`]s.
    ListOpen,
    /// Interrupts the current turn.
    Interrupt(&'a str),
    /// Kills the commands that the session left running.
    EndCommands(&'a str),
    /// Archives the session, which closes its file.
    Archive(&'a str),
    /// Restores an archived session. A terminal that showed it opens it again.
    Unarchive(&'a str),
    /// Reports the approval requests of all terminals until the connection closes.
    WatchApprovals,
}

/// The subcommands and keys of a background session, which nexus drives like a user's terminal.
#[derive(Debug)]
pub struct BackgroundUi {
    /// The subcommand that shows a background job in a terminal.
    pub attach: &'static str,
    /// The subcommand that ends a background job.
    pub stop: &'static str,
    /// Text that appears on the screen once the session accepts keys.
    pub prompt: &'static str,
    /// The key that stashes another user's draft until the next message is sent.
    pub stash_key: &'static str,
    /// The key that interrupts the turn.
    pub interrupt_key: &'static str,
    /// First characters that make a message a command for the agent itself.
    pub command_prefixes: &'static [char],
    /// Longest single paste that reaches the model as text, not as an attachment.
    pub paste_characters_max: usize,
}

/// Support for models behind an OpenAI-compatible API.
pub trait Endpoints: Sync {
    /// Returns the leading arguments that point the agent at a relay. Changes no settings.
    fn arguments(&self, relay: &ModelRelay<'_>) -> Vec<OsString>;
}

/// A local relay that serves the Responses API for an added model during one run.
#[derive(Debug, Clone, Copy)]
pub struct ModelRelay<'a> {
    /// The name under which the model was added.
    pub name: &'a str,
    /// The model's name at its endpoint.
    pub model: &'a str,
    /// The relay's port on the loopback address.
    pub port: u16,
    /// The environment variable that holds the relay's token.
    pub token_variable: &'a str,
    /// The relay's timeout for one answer.
    pub answer_timeout: Duration,
    /// The size of the model's context window, if known.
    pub context_tokens: Option<u32>,
}

/// Parses a line of an agent's output; `None` if it is not a JSON object.
pub fn parse_line(line: &str) -> Option<Value> {
    let line = line.trim_start();
    if line.starts_with('{') { serde_json::from_str(line).ok() } else { None }
}
