//! The HTTP interface of coding agents. Its error codes are in [`crate::error::coding`].

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::agents::{Agent, AgentKind, Hit, PermissionMode, Run, RunEvent, Session};
use crate::endpoints::EndpointView;
use crate::http::Body;
use crate::marks::is_false;
use crate::rights::{AccessRequestView, Terms};
use crate::{ApiError, ErrorCode, limits, newer_agents, schema};

/// `GET` the [`AgentsView`] of a machine. With `elsewhere=true`, its runs include those that the
/// caller has started from it on other machines.
///
/// Here and below, `device=NAME` selects another machine, and `by=PERSON` names the caller.
pub const PATH_CODING: &str = "/api/coding";
/// `GET` the [`SessionList`], with `agent=`, `workspace=`, `limit=`; the transcript of one is
/// at `/api/coding/sessions/{agent}/{id}`. `device=all` asks every machine.
pub const PATH_SESSIONS: &str = "/api/coding/sessions";
/// `GET` the [`SearchResult`] for `words=`, with `agent=` and `limit=`, on all machines.
pub const PATH_SEARCH: &str = "/api/coding/search";
/// `GET` the [`LoginReport`] of this machine.
pub const PATH_LOGINS: &str = "/api/coding/logins";
/// `POST` a [`SendRequest`]; returns the [`Run`] as soon as it has begun.
pub const PATH_SEND: &str = "/api/coding/send";
/// `POST` a [`StopRequest`]; returns [`Stopped`].
pub const PATH_STOP_RUN: &str = "/api/coding/stop";
/// `POST` an [`InterruptRequest`]; returns [`Stopped`].
pub const PATH_INTERRUPT: &str = "/api/coding/interrupt";
/// `GET` a [`RunUpdate`] run at `/api/coding/runs/{run}`: with `after=N`, as soon as there is an
/// event after that one.
pub const PATH_RUNS: &str = "/api/coding/runs";
/// `GET` the events of this machine's runs, as a stream.
pub const PATH_CODING_EVENTS: &str = "/api/coding/events";
/// The same events over a `WebSocket`, whose first message is `{"kind": "auth", "token": TOKEN}`.
pub const PATH_SOCKET: &str = "/ws";

/// The maximum length of an agent's name, the same as that of an added model.
const AGENT_CHARS_MAX: u32 = 32;
/// The maximum length of a session id or a machine name.
const NAME_CHARS_MAX: u32 = 120;

/// The logins that the node's process lacks.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoginReport {
    /// The ids of the installed agents that have no login in a file, a variable or a setting.
    pub missing: Vec<String>,
    /// The ids of the agents whose program the node does not find.
    #[serde(default)]
    pub not_found: Vec<String>,
    /// True if the node can read the keychain of macOS; `None` on other systems.
    pub is_keychain_readable: Option<bool>,
}

/// The coding agents of a machine.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AgentsView {
    /// The agents.
    #[serde(deserialize_with = "newer_agents::known_agents")]
    pub agents: Vec<Agent>,
    /// The added model endpoints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<EndpointView>,
    /// The names of the added ACP agents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acp_agents: Vec<String>,
    /// The latest runs, newest first. Long output is truncated to its end.
    #[serde(deserialize_with = "newer_agents::known_entries")]
    pub runs: Vec<Run>,
    /// The agents that are open, and wait for their first prompt.
    #[serde(deserialize_with = "newer_agents::known_entries")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unprompted: Vec<UnpromptedAgent>,
    /// The caller's permissions on that machine.
    #[serde(deserialize_with = "newer_agents::known_terms")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub may: Vec<Terms>,
    /// The pending access requests there, if the caller may approve them remotely.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<AccessRequestView>,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
}

/// An agent that is open in a terminal. It has no address until somebody types a first prompt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnpromptedAgent {
    /// The agent.
    pub agent: AgentKind,
    /// Its working directory.
    pub folder: String,
}

impl UnpromptedAgent {
    /// Returns the name that it will get, such as `codex@shop`.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}@{}", self.agent.id(), self.folder.rsplit('/').next().unwrap_or_default())
    }
}

/// A list of sessions, most recently changed first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SessionList {
    /// The sessions.
    pub sessions: Vec<Session>,
    /// The status of each queried machine; empty if only one was queried.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<AgentMachine>,
    /// Set if there are older sessions: a higher `limit` returns them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
    /// Other reasons for which sessions may be missing, each a sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
}

/// The search results from all machines that permit the search.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SearchResult {
    /// The matching messages, most recently changed session first.
    pub hits: Vec<Hit>,
    /// The status of each queried machine.
    pub machines: Vec<AgentMachine>,
    /// Set if older sessions match, too: a higher `limit` returns them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
    /// Other reasons for which hits may be missing, each a sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
}

/// A machine that was asked for its coding agents.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AgentMachine {
    /// Its name.
    pub name: String,
    /// True for the machine that received the request.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_this: bool,
    /// The machine's agents; empty if it has never answered.
    pub agents: Vec<Agent>,
    /// The added model endpoints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<EndpointView>,
    /// The names of the added ACP agents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acp_agents: Vec<String>,
    /// The newest runs there.
    pub runs: Vec<Run>,
    /// The agents that are open there, and wait for their first prompt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unprompted: Vec<UnpromptedAgent>,
    /// The caller's permissions on that machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub may: Vec<Terms>,
    /// The pending access requests there, if the caller may approve them remotely.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<AccessRequestView>,
    /// The reason why the machine did not answer now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// True if the reason is a missing permission.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_refused: bool,
    /// The time of the shown data, if it is not current.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
}

impl AgentMachine {
    /// Creates a machine's entry from its answer.
    #[must_use]
    pub fn of(name: String, view: AgentsView) -> Self {
        let AgentsView { agents, endpoints, acp_agents, runs, unprompted, may, requests, .. } =
            view;
        let known = Self { name, agents, endpoints, acp_agents, runs, ..Self::default() };
        Self { unprompted, may, requests, ..known }
    }
}

/// A request to send a prompt to an agent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SendRequest {
    /// The agent: an id such as `claude`, a name that was added to the target machine, or
    /// `profile:NAME`.
    pub agent: String,
    /// The model of a task or a profile. Only the agent's own node sets it, so it is never sent.
    #[serde(skip)]
    pub model: Option<String>,
    /// The container image of a profile. Like the model, it is never sent.
    #[serde(skip)]
    pub image: Option<String>,
    /// True to continue in a copy of the session. It is never sent: the node sets it for a separate
    /// kind of request.
    #[serde(skip)]
    pub is_fork: bool,
    /// The prompt.
    pub text: String,
    /// The session to resume; `None` starts a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_id: Option<String>,
    /// The folder of a new session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workspace: Option<String>,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// True to add the prompt to the session's current turn, if the agent supports that. Otherwise
    /// the prompt waits for the end of the turn.
    #[serde(default, skip_serializing_if = "is_false")]
    pub now: bool,
    /// True to respond only when the run has ended.
    #[serde(default, skip_serializing_if = "is_false")]
    pub wait: bool,
    /// The permission mode.
    #[serde(default, rename = "freedom")]
    pub permission_mode: PermissionMode,
    /// The sender, as `person:NAME`. Default: the node's owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl SendRequest {
    /// Checks the length of each field that names something.
    ///
    /// # Errors
    /// `too_large`, with the field and its limit.
    pub fn check_lengths(&self) -> Result<(), ApiError> {
        let fields = [
            ("agent", Some(&self.agent), AGENT_CHARS_MAX),
            ("session_id", self.session_id.as_ref(), NAME_CHARS_MAX),
            ("workspace", self.workspace.as_ref(), limits::FOLDER_CHARS_MAX),
            ("device", self.device.as_ref(), NAME_CHARS_MAX),
        ];
        for (field, text, max) in fields {
            if text.is_some_and(|text| (0..).zip(text.chars()).any(|(at, _)| at == max)) {
                let text = format!("{field} is too long: give {max} characters at most");
                return Err(ApiError::new(ErrorCode::TooLarge, text));
            }
        }
        Ok(())
    }
}

impl Body for SendRequest {
    const EXAMPLE: &'static str = "{\"agent\": \"codex\", \"text\": \"run the tests\"}";
    const BYTES_MAX: usize = limits::CALL_BYTES_MAX;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<SendRequest>);
        &SCHEMA
    }
}

/// A request to stop a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StopRequest {
    /// The run's id.
    pub run: String,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The requester, as in [`SendRequest::by`].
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

/// A request to interrupt a session's current turn, even if the session is open in a terminal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InterruptRequest {
    /// The agent.
    pub agent: AgentKind,
    /// The session's id.
    pub session_id: String,
    /// True to also end the process that has the session open, so that the session can be resumed
    /// elsewhere.
    #[serde(default, skip_serializing_if = "is_false")]
    pub close: bool,
    /// The machine, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The requester, as in [`SendRequest::by`].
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

/// The result of a stop request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped {
    /// False if there is no such run, or if nothing is running.
    pub stopped: bool,
}

/// A run and its recent events.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunUpdate {
    /// The run as it is now.
    pub run: Run,
    /// The events after the requested one, oldest first.
    pub events: Vec<RunEvent>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn send_request_fields_are_limited_in_characters() {
        for (field, max) in
            [("agent", 32), ("session_id", 120), ("workspace", 1_000), ("device", 120)]
        {
            let with = |count: usize| {
                let mut body = json!({"agent": "codex", "text": "x"});
                body[field] = json!("ü".repeat(count));
                SendRequest::read(body).unwrap().check_lengths()
            };
            assert_eq!(with(max), Ok(()), "{field}");
            let refused = with(max + 1).unwrap_err();
            assert!(refused.code == ErrorCode::TooLarge && refused.to_string().starts_with(field));
        }
    }
}
