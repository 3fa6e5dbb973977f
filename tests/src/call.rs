//! An HTTP client for a node's API.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_contract::{catalog, validate};
use serde_json::{Value, json};

/// The timeout of a request. A node ends every call well before that, unless it is asked to wait.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout of a request on a Unix socket, which may be a long poll.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(nexus_contract::hook::WAIT_SECONDS + 20);

/// A failed call.
#[derive(Debug, Clone)]
pub enum CallError {
    /// The node responded with an error.
    Refused {
        /// The HTTP status.
        status: u16,
        /// The body.
        body: Value,
    },
    /// No response arrived, so the call may or may not have taken effect.
    Lost(String),
}

impl fmt::Display for CallError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused { status, body } => write!(out, "{status} {body}"),
            Self::Lost(why) => write!(out, "no answer: {why}"),
        }
    }
}

impl CallError {
    /// Returns the refusal's code; empty when there was no answer.
    pub fn code(&self) -> &str {
        match self {
            Self::Refused { body, .. } => body["code"].as_str().unwrap_or_default(),
            Self::Lost(_) => "",
        }
    }

    /// Returns whether the same call under the same request id may succeed later.
    pub fn is_retryable(&self) -> bool {
        let again =
            ["unknown_outcome", "no_quorum", "starting", "stopping", "busy", "rate_limited"];
        match self {
            Self::Refused { .. } => again.contains(&self.code()),
            Self::Lost(_) => true,
        }
    }

    /// Returns whether the call definitely had no effect.
    pub fn is_definite(&self) -> bool {
        match self {
            Self::Refused { .. } => self.code() != "unknown_outcome",
            Self::Lost(why) => why.starts_with("not connected"),
        }
    }
}

/// An HTTP client for one node, with the token of its data folder.
#[derive(Debug, Clone)]
pub struct Http {
    url: String,
    data: PathBuf,
    client: reqwest::Client,
    /// The token to send instead of the data folder's.
    agent_token: Option<String>,
    pub(crate) is_reachable: bool,
}

impl Default for Http {
    fn default() -> Self {
        Self::at("", Path::new(""), false)
    }
}

/// The instance id and request id of a call.
#[derive(Debug, Clone, Copy)]
pub struct CallOptions<'a> {
    /// The instance.
    pub instance: &'a str,
    /// The request id; none lets the node make one.
    pub request: Option<&'a str>,
}

/// The identity under which a tool is called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    /// An instance, by an id that its user chose.
    Instance(String),
    /// A Codex conversation, which sends its session id with each call.
    Codex(String),
    /// One process of such a conversation: its session, and the process's own id.
    Process(String, String),
    /// A tool use of Claude Code. A hook binds the tool use to its conversation.
    Claude {
        /// The tool use id.
        tool_use: String,
        /// The instance id that the MCP server generated.
        instance: String,
    },
    /// A conversation of a program without hooks, as `PROGRAM:ID`.
    Other(String),
    /// A call without a caller.
    Anonymous,
}

impl Caller {
    /// Returns the caller's id in the cluster. It is empty if the caller is anonymous, or if only
    /// the node can resolve it.
    pub fn id(&self) -> String {
        match self {
            Self::Instance(id) | Self::Other(id) => id.clone(),
            Self::Codex(session) | Self::Process(session, _) => format!("codex:{session}"),
            Self::Claude { .. } | Self::Anonymous => String::new(),
        }
    }

    /// Returns the request body of a tool call by this caller.
    pub fn body(&self, tool: &str, args: &Value, request: Option<&str>) -> Value {
        let mut body = json!({"tool": tool, "args": args});
        match self {
            Self::Instance(id) => {
                body["instanceId"] = id.as_str().into();
                body["instanceGiven"] = true.into();
            }
            Self::Codex(session) => {
                body["caller"] = json!({"client": "codex", "sessionId": session});
            }
            Self::Process(session, process) => {
                body["caller"] = json!({"client": "codex", "sessionId": session});
                body["process"] = process.as_str().into();
            }
            Self::Claude { tool_use, instance } => {
                body["caller"] = json!({"client": "claude", "toolUseId": tool_use});
                body["instanceId"] = instance.as_str().into();
            }
            Self::Other(id) => body["conversation"] = id.as_str().into(),
            Self::Anonymous => {}
        }
        if let Some(request) = request {
            body["requestId"] = request.into();
        }
        body
    }
}

impl Http {
    /// Creates a client for the node of a data folder. `is_reachable` is false for a node in
    /// another network namespace.
    ///
    /// # Panics
    /// When no HTTP client can be made.
    pub fn at(url: &str, data: &Path, is_reachable: bool) -> Self {
        let client = nexus_rt::http::plain_client().timeout(RESPONSE_TIMEOUT).build();
        let client = client.expect("an HTTP client can be made");
        Self { url: url.to_owned(), data: data.to_owned(), client, agent_token: None, is_reachable }
    }

    /// Creates a client for the address in a data folder; `None` if no node has put one there.
    pub fn of_folder(data: &Path) -> Option<Self> {
        let file = std::fs::read(data.join("endpoint.json")).ok()?;
        let endpoint: Value = serde_json::from_slice(&file).ok()?;
        Some(Self::at(endpoint["address"].as_str()?, data, true))
    }

    /// Creates a client that sends an agent token to a Unix socket.
    ///
    /// # Panics
    /// When no HTTP client can be made.
    pub fn on_socket(socket: &Path, agent_token: &str) -> Self {
        let client = nexus_rt::http::plain_client().timeout(SOCKET_TIMEOUT);
        let client = client.unix_socket(socket.to_owned()).build();
        Self {
            url: "http://localhost".to_owned(),
            data: PathBuf::new(),
            client: client.expect("an HTTP client can be made"),
            agent_token: Some(agent_token.to_owned()),
            is_reachable: true,
        }
    }

    /// Returns `http://ADDRESS:PORT`.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns a client that keeps its connections.
    pub fn client(&self) -> &reqwest::Client {
        &self.client
    }

    /// Returns the agent token, or else the token of the data folder.
    ///
    /// # Panics
    /// When there is none.
    pub fn token(&self) -> String {
        if let Some(token) = &self.agent_token {
            return token.clone();
        }
        let path = self.data.join("token");
        let text = std::fs::read_to_string(&path);
        text.unwrap_or_else(|error| panic!("{}: {error}", path.display())).trim().to_owned()
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// If the request is refused, or its response is lost.
    pub async fn get(&self, path: &str) -> Result<Value, CallError> {
        let request = self.client.get(format!("{}{path}", self.url));
        self.send(request.bearer_auth(self.token())).await
    }

    /// Posts a body to a path.
    ///
    /// # Errors
    /// If the request is refused, or its response is lost.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Value, CallError> {
        let request = self.client.post(format!("{}{path}", self.url)).json(body);
        self.send(request.bearer_auth(self.token())).await
    }

    /// Calls a tool as an instance.
    ///
    /// # Errors
    /// If the request is refused, or its response is lost.
    ///
    /// # Panics
    /// As [`Self::call_as`].
    pub async fn call(
        &self,
        tool: &str,
        args: Value,
        who: CallOptions<'_>,
    ) -> Result<Value, CallError> {
        let caller = Caller::Instance(who.instance.to_owned());
        self.call_as(&caller, tool, args, who.request).await
    }

    /// Calls a tool as any kind of caller.
    ///
    /// # Errors
    /// If the request is refused, or its response is lost.
    ///
    /// # Panics
    /// When the result does not match the tool's output schema.
    pub async fn call_as(
        &self,
        caller: &Caller,
        tool: &str,
        args: Value,
        request: Option<&str>,
    ) -> Result<Value, CallError> {
        let body = caller.body(tool, &args, request);
        let request = self.client.post(format!("{}/api/tools/call", self.url)).json(&body);
        let answer = self.send(request.bearer_auth(self.token())).await?;
        let result = answer["result"].clone();
        let spec = catalog::find(tool).unwrap_or_else(|| panic!("{tool} is not served: {answer}"));
        let fits = validate::result(spec, &result);
        assert!(fits.is_ok(), "{tool} answers {result}, but {fits:?}");
        Ok(result)
    }

    /// Reports a hook event, and returns the whole response.
    ///
    /// # Errors
    /// If the request is refused, or its response is lost.
    pub async fn hook(&self, client: &str, input: &Value) -> Result<Value, CallError> {
        let body = json!({"client": client, "input": input});
        let request = self.client.post(format!("{}/api/hook", self.url)).json(&body);
        self.send(request.bearer_auth(self.token())).await
    }

    /// Returns all messages of the global chat, oldest first, by a linearizable read.
    ///
    /// # Errors
    /// If the request is refused, or its response is lost.
    ///
    /// # Panics
    /// When a page is stale or malformed.
    pub async fn history(&self) -> Result<Vec<Value>, CallError> {
        let mut all: Vec<Value> = Vec::new();
        loop {
            let after = all.last().map_or(json!(0), |last| last["id"].clone());
            let who = CallOptions { instance: "history", request: None };
            let args = json!({"afterId": after, "count": 500});
            let page = self.call("read_messages", args, who).await?;
            assert!(page.get("stale").is_none(), "a stale history: {page}");
            let messages = page["messages"].as_array().expect("messages are a list");
            if messages.is_empty() {
                return Ok(all);
            }
            all.extend(messages.iter().cloned());
        }
    }

    /// Sends a request, and returns the body of a successful response.
    ///
    /// # Errors
    /// If the request is refused, or its response is lost.
    ///
    /// # Panics
    /// When the node is in another network namespace.
    pub async fn send(&self, request: reqwest::RequestBuilder) -> Result<Value, CallError> {
        assert!(self.is_reachable, "{} is in another network namespace", self.url);
        let lost = |error: &reqwest::Error| {
            let place = if error.is_connect() { "not connected" } else { "broken off" };
            CallError::Lost(format!("{place}: {}", innermost(error)))
        };
        let response = request.send().await.map_err(|error| lost(&error))?;
        let status = response.status();
        let bytes = response.bytes().await.map_err(|error| lost(&error))?;
        let shown = || Value::String(String::from_utf8_lossy(&bytes).into_owned());
        let body = serde_json::from_slice(&bytes).unwrap_or_else(|_not_json| shown());
        if status.is_success() {
            Ok(body)
        } else {
            Err(CallError::Refused { status: status.as_u16(), body })
        }
    }
}

fn innermost(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
