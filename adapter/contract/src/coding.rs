//! The HTTP interface of coding agents, and why it refuses something.

use std::fmt;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::agents::{Agent, AgentKind, Freedom, Hit, Run, RunEvent, Session};
use crate::endpoints::EndpointView;
use crate::http::Body;
use crate::marks::is_false;
use crate::{ApiError, ErrorCode, limits, schema};

/// `GET` the [`AgentsView`] of a machine.
///
/// Here and below, `device=NAME` means another machine than this one, and `by=PERSON` says who
/// asks.
pub const PATH_CODING: &str = "/api/coding";
/// `GET` the [`SessionList`], with `agent=`, `workspace=`, `limit=`; the transcript of one is
/// at `/api/coding/sessions/{agent}/{id}`. `device=all` asks every machine.
pub const PATH_SESSIONS: &str = "/api/coding/sessions";
/// `GET` the [`SearchResult`] for `words=`, with `agent=` and `limit=`, on all machines.
pub const PATH_SEARCH: &str = "/api/coding/search";
/// `POST` a [`SendRequest`]; returns the [`Run`] as soon as it has begun.
pub const PATH_SEND: &str = "/api/coding/send";
/// `POST` a [`StopRequest`]; returns [`Stopped`].
pub const PATH_STOP_RUN: &str = "/api/coding/stop";
/// `POST` an [`InterruptRequest`]; returns [`Stopped`].
pub const PATH_INTERRUPT: &str = "/api/coding/interrupt";
/// `GET` a [`Followed`] run at `/api/coding/runs/{run}`: with `after=N`, as soon as there is an
/// event after that one.
pub const PATH_RUNS: &str = "/api/coding/runs";
/// `GET` what happens in the runs of this machine, as a stream of events.
pub const PATH_CODING_EVENTS: &str = "/api/coding/events";
/// `GET` the [`GrantList`] of this machine. `POST` a [`GrantRequest`]; returns the new list.
pub const PATH_GRANTS: &str = "/api/coding/grants";

/// Why a machine does not do what it was asked with its coding agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// There is no such agent.
    UnknownAgent,
    /// Something is missing or wrong in what was asked.
    Usage,
    /// There is no such session.
    NoSession,
    /// There is no such run.
    NoRun,
    /// There is no such machine.
    NoDevice,
    /// The machine does not answer.
    DeviceOffline,
    /// Too much goes on there.
    Busy,
    /// The agent's program is not installed there.
    NotInstalled,
    /// The machine runs an older nexus.
    NotSupported,
    /// Its owner has not allowed it.
    NotAllowed,
    /// Something is too long.
    TooLarge,
    /// Something went wrong there.
    Failed,
}

impl Reason {
    /// Returns its HTTP status.
    #[must_use]
    pub fn status(self) -> u16 {
        match self {
            Self::Usage => 400,
            Self::NotAllowed => 403,
            Self::UnknownAgent | Self::NoSession | Self::NoRun | Self::NoDevice => 404,
            Self::DeviceOffline | Self::Busy => 409,
            Self::NotInstalled | Self::NotSupported => 412,
            Self::TooLarge => 413,
            Self::Failed => 502,
        }
    }

    /// Returns the nearest code that all other paths have.
    fn code(self) -> ErrorCode {
        match self {
            Self::Usage => ErrorCode::InvalidArguments,
            Self::UnknownAgent | Self::NoSession | Self::NoRun | Self::NoDevice => {
                ErrorCode::NotFound
            }
            Self::DeviceOffline | Self::NotInstalled | Self::NotSupported | Self::NotAllowed => {
                ErrorCode::Conflict
            }
            Self::Busy => ErrorCode::Busy,
            Self::TooLarge => ErrorCode::TooLarge,
            Self::Failed => ErrorCode::Internal,
        }
    }
}

/// A refusal about coding agents. Its codes are those of nanoMuse.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct CodingError {
    /// For programs.
    pub code: Reason,
    /// For people: what is wrong, and what would be right.
    pub message: String,
}

impl CodingError {
    /// Returns a refusal.
    pub fn new(code: Reason, message: impl fmt::Display) -> Self {
        Self { code, message: message.to_string() }
    }

    /// Returns the body, in the form of all other errors.
    #[must_use]
    pub fn to_json(&self) -> Value {
        json!({"ok": false, "code": self.code, "error": self.message})
    }
}

impl From<CodingError> for ApiError {
    fn from(error: CodingError) -> Self {
        Self::new(error.code.code(), error.message)
    }
}

/// What a machine has of coding agents.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AgentsView {
    /// The programs.
    pub agents: Vec<Agent>,
    /// The models that were added to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<EndpointView>,
    /// The newest runs, newest first; of a long output only the end.
    pub runs: Vec<Run>,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
}

/// Sessions, the one that changed last first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SessionList {
    /// The sessions.
    pub sessions: Vec<Session>,
    /// What the machines said that were asked; nothing if only one was.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<AgentMachine>,
}

/// What a search has found, on all machines that let it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SearchResult {
    /// The messages, of the session that changed last first.
    pub hits: Vec<Hit>,
    /// What the machines said.
    pub machines: Vec<AgentMachine>,
}

/// A machine that was asked for its coding agents.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AgentMachine {
    /// Its name.
    pub name: String,
    /// Whether it is the one that was asked first.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_this: bool,
    /// What it has; nothing if it has never said.
    pub agents: Vec<Agent>,
    /// The models that were added to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<EndpointView>,
    /// The newest runs there.
    pub runs: Vec<Run>,
    /// Why it said nothing now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// Whether that is because nobody there has allowed it yet.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_refused: bool,
    /// When it said what is shown, if that was not now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
}

/// A message for an agent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SendRequest {
    /// Which agent: `claude`, `codex`, `cursor`, or an endpoint of that machine.
    pub agent: String,
    /// The message.
    pub text: String,
    /// The session that goes on; none for a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_id: Option<String>,
    /// The folder of a new session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workspace: Option<String>,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Whether the message joins the turn that goes on in the session, if the program takes one;
    /// else it waits until that is over.
    #[serde(default, skip_serializing_if = "is_false")]
    pub now: bool,
    /// Whether to answer only when the run has ended.
    #[serde(default, skip_serializing_if = "is_false")]
    pub wait: bool,
    /// What the agent may do without asking.
    #[serde(default)]
    pub freedom: Freedom,
    /// Who says it, as `person:NAME`; without that, whoever the node belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for SendRequest {
    const EXAMPLE: &'static str = "{\"agent\": \"codex\", \"text\": \"run the tests\"}";
    const BYTES_MAX: usize = limits::CALL_BYTES_MAX;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<SendRequest>);
        &SCHEMA
    }
}

/// Asks for the end of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StopRequest {
    /// Which run.
    pub run: String,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Who wants it, as in [`SendRequest::by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for StopRequest {
    const EXAMPLE: &'static str = "{\"run\": \"run_0a1b2c3d\"}";
    const ALIASES: &'static [(&'static str, &'static str)] = &[("run_id", "run")];

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<StopRequest>);
        &SCHEMA
    }
}

/// Asks for the end of the turn that goes on in a session, also in one that is open in a terminal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InterruptRequest {
    /// Which agent.
    pub agent: AgentKind,
    /// Its session.
    pub session_id: String,
    /// Whether the program ends, too, that has the session open: then it can go on elsewhere.
    #[serde(default, skip_serializing_if = "is_false")]
    pub close: bool,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Who wants it, as in [`SendRequest::by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for InterruptRequest {
    const EXAMPLE: &'static str = "{\"agent\": \"claude\", \"session_id\": ID}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> =
            LazyLock::new(schema::input::<InterruptRequest>);
        &SCHEMA
    }
}

/// Whether something was stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped {
    /// Not if there is no such run, or if nothing goes on there.
    pub stopped: bool,
}

/// A run, and what happened in it lately.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Followed {
    /// The run as it is now.
    pub run: Run,
    /// What came after the event that was named, oldest first.
    pub events: Vec<RunEvent>,
}

/// How much somebody may do with the coding agents of a machine.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// See the sessions, and what is said in them.
    Read,
    /// Also give agents something to do, stop them, and answer what they ask.
    Steer,
}

impl Access {
    /// Returns its word.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Steer => "steer",
        }
    }
}

/// Allows somebody something, or takes it back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GrantRequest {
    /// A machine, a person as `person:NAME`, or `all`.
    pub who: String,
    /// What they may do from now on; nothing without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// Who allows it, as in [`SendRequest::by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for GrantRequest {
    const EXAMPLE: &'static str = "{\"who\": \"laptop\", \"access\": \"read\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<GrantRequest>);
        &SCHEMA
    }
}

/// Who may do what with the coding agents of this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantList {
    /// What was allowed.
    pub grants: Vec<Grant>,
    /// Who asks now.
    pub requests: Vec<GrantQuestion>,
}

/// What somebody may do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// A machine, a person as `person:NAME`, or `all`.
    pub who: String,
    /// What they may do.
    pub access: Access,
    /// Until when, if not for good.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
}

/// Somebody who wants to see or steer the coding agents of this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantQuestion {
    /// The machine from which they ask.
    pub machine: String,
    /// Who asks there, as that machine says.
    pub by: String,
    /// What they want.
    pub access: Access,
}
