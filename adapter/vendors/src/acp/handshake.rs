//! The requests before the prompt: the protocol version, the session, its mode and its model.

use std::collections::VecDeque;

use serde_json::{Value, json};

use super::errors::{self, HandshakeError, quoted};
use super::{Acp, Restrictions};
use crate::driver::events::text_at;
use crate::driver::{McpServer, Turn};
use crate::install::servers;
use crate::sessions::tools::items;

const PROTOCOL_VERSION: u64 = 1;
/// The id of the session option that agents without options offer as `session/set_mode`.
const MODE: &str = "mode";

/// A request: its method and its parameters.
pub(super) type Request = (&'static str, Value);

/// The state of the handshake. One request is pending at a time.
#[derive(Debug)]
pub(super) struct Handshake {
    acp: Acp,
    is_strict: bool,
    /// The parameters that `session/new`, `session/load` and `session/resume` share.
    opening: Value,
    stage: Stage,
    /// The remaining requests, each with its setting for an error message.
    settings: VecDeque<(String, Request)>,
    /// The agent's id of the session; empty until a new one has been created.
    pub(super) session: String,
    /// The requested model, and later the one in use, if the agent names it.
    pub(super) model: Option<String>,
    /// True if the agent has said that it can load or resume sessions.
    pub(super) can_resume: bool,
}

#[derive(Debug)]
enum Stage {
    Initializing,
    Opening,
    Setting(String),
}

impl Handshake {
    /// Creates the state. `session` is the agent's id of the session to load.
    pub(super) fn new(acp: Acp, turn: &Turn<'_>, session: Option<String>) -> Self {
        let server =
            if acp.takes_servers { turn.context.and_then(|it| it.server_of_run()) } else { None };
        let servers: Vec<Value> = server.iter().map(server_entry).collect();
        Self {
            acp,
            is_strict: turn.is_strict(),
            opening: json!({"cwd": turn.folder.to_string_lossy(), "mcpServers": servers}),
            stage: Stage::Initializing,
            settings: VecDeque::new(),
            session: session.unwrap_or_default(),
            model: turn.model.map(str::to_owned),
            can_resume: false,
        }
    }

    /// Returns the first request. nexus offers no files or terminals: the agent uses its own.
    pub(super) fn initialize() -> Request {
        let params = json!({
            "protocolVersion": PROTOCOL_VERSION,
            "clientCapabilities": {},
            "clientInfo": {"name": "nexus", "version": env!("CARGO_PKG_VERSION")},
        });
        ("initialize", params)
    }

    /// Handles a result. Returns the next request, or `None` if the session is ready.
    pub(super) fn on_result(&mut self, result: &Value) -> Result<Option<Request>, HandshakeError> {
        match self.stage {
            Stage::Initializing => return self.open(result).map(Some),
            Stage::Opening => self.plan_settings(result).map_err(HandshakeError::Failed)?,
            Stage::Setting(_) => {}
        }
        let Some((setting, request)) = self.settings.pop_front() else { return Ok(None) };
        self.stage = Stage::Setting(setting);
        Ok(Some(request))
    }

    /// Returns the error of the run for an error response.
    pub(super) fn describe(&self, error: &Value) -> HandshakeError {
        let text = errors::text(error);
        HandshakeError::Failed(match &self.stage {
            Stage::Initializing => format!("the agent refused the ACP handshake: {text}"),
            Stage::Opening if self.session.is_empty() => {
                format!("the agent cannot start a session: {text}")
            }
            Stage::Opening if errors::is_unknown_session(error) => {
                return HandshakeError::UnknownSession;
            }
            Stage::Opening => format!("the agent cannot resume the session: {text}"),
            Stage::Setting(setting) => format!("the agent refused {setting}: {text}"),
        })
    }

    fn restrictions(&self) -> Option<Restrictions> {
        if self.is_strict { self.acp.restrictions } else { None }
    }

    /// Checks the result of `initialize`, and returns the request that opens the session.
    fn open(&mut self, result: &Value) -> Result<Request, HandshakeError> {
        let version = result.get("protocolVersion").unwrap_or(&Value::Null);
        if version.as_u64() != Some(PROTOCOL_VERSION) {
            return Err(HandshakeError::Failed(format!(
                "the agent speaks ACP version {}, and nexus only version {PROTOCOL_VERSION}: \
                 update the older of the two",
                quoted(&version.to_string())
            )));
        }
        if let Some(Restrictions { since: (major, minor), .. }) = self.restrictions()
            && major_and_minor(text_at(result, "/agentInfo/version")) < Some((major, minor))
        {
            return Err(HandshakeError::Failed(format!(
                "this version of the agent cannot be restricted, which read-only runs and runs \
                 for others require: update it to {major}.{minor} or later"
            )));
        }

        let can_load = result.pointer("/agentCapabilities/loadSession") == Some(&Value::Bool(true));
        let resume = result.pointer("/agentCapabilities/sessionCapabilities/resume");
        self.can_resume = can_load || resume.is_some_and(Value::is_object);

        self.stage = Stage::Opening;
        let mut params = self.opening.clone();
        if self.session.is_empty() {
            return Ok(("session/new", params));
        }
        if !self.can_resume {
            return Err(HandshakeError::UnknownSession);
        }
        if let Some(fields) = params.as_object_mut() {
            fields.insert("sessionId".to_owned(), json!(self.session));
        }
        Ok((if can_load { "session/load" } else { "session/resume" }, params))
    }

    /// Queues the requests that set the mode and the model of the session that was opened.
    fn plan_settings(&mut self, opened: &Value) -> Result<(), String> {
        if self.session.is_empty() {
            text_at(opened, "/sessionId").clone_into(&mut self.session);
        }
        if self.session.is_empty() {
            return Err("the agent started a session without an id: update the agent".to_owned());
        }
        let options = items(opened, "/configOptions");
        let required = self.restrictions().map(|restrictions| (MODE, restrictions.mode));
        let others =
            self.acp.settings.iter().copied().filter(|(id, _)| required.is_none() || *id != MODE);
        for (id, value) in required.into_iter().chain(others) {
            let has_modes = required.is_some() || opened.get("modes").is_some_and(Value::is_object);
            let request = if options.iter().any(|option| text_at(option, "/id") == id) {
                self.set_option(id, value)
            } else if id == MODE && has_modes {
                ("session/set_mode", json!({"sessionId": self.session, "modeId": value}))
            } else {
                continue;
            };
            self.settings.push_back((format!("the setting {id}={value}"), request));
        }
        let option = options.iter().find(|option| text_at(option, "/category") == "model");
        let Some(model) = self.model.clone() else {
            let current = option.and_then(|option| option.get("currentValue"));
            let current = current.or_else(|| opened.pointer("/models/currentModelId"));
            self.model = current.and_then(Value::as_str).map(quoted);
            return Ok(());
        };
        let request = match option {
            Some(option) => self.set_option(text_at(option, "/id"), value_of(option, &model)),
            None => ("session/set_model", json!({"sessionId": self.session, "modelId": model})),
        };
        self.settings.push_back((format!("the model {model:?}"), request));
        Ok(())
    }

    fn set_option(&self, id: &str, value: &str) -> Request {
        let params = json!({"sessionId": self.session, "configId": id, "value": value});
        ("session/set_config_option", params)
    }
}

/// Returns the value that an option has for a choice, which may be given by its display name.
fn value_of<'a>(option: &'a Value, choice: &'a str) -> &'a str {
    let listed = items(option, "/options");
    let mut all = listed.iter().chain(listed.iter().flat_map(|group| items(group, "/options")));
    if all.clone().any(|it| text_at(it, "/value") == choice) {
        return choice;
    }
    all.find(|it| text_at(it, "/name") == choice).map_or(choice, |it| text_at(it, "/value"))
}

fn major_and_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

fn server_entry(server: &McpServer) -> Value {
    let variables = server.variables.iter();
    let env: Vec<_> =
        variables.map(|(name, value)| json!({"name": name, "value": value})).collect();
    let command = server.program.to_string_lossy();
    json!({"name": servers::NAME, "command": command, "args": ["mcp"], "env": env})
}
