//! The paths and bodies of the HTTP interface, shared by the node, the MCP server and the command
//! line.
//!
//! A successful tool call returns `{"ok":true,"result":{…}}`. Errors have the same form on every
//! path, that of [`crate::ApiError`]. The other paths return the types given here. Times are in RFC
//! 3339 format, in UTC and with milliseconds. Readers ignore unknown fields.

mod cluster;
mod invites;
mod readings;

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use crate::http::cluster::{
    ClusterView, ConflictView, DifferenceView, DigestPoint, DigestView, IfOffline, KeysRequest,
    LinkView, MemberState, MemberView, OfflineOutcome, OutageView, PauseView, RenameRequest, Role,
    TaskFate, TaskOutcome, TripRequest, WorkView,
};
pub use crate::http::invites::{
    InviteList, InviteRequest, InviteState, InviteView, NewInvite, ReusableView,
};
pub use crate::http::readings::{PrintedReadings, Reading, ReadingKind};
use crate::mail::{Receipt, Unanswered};
use crate::marks::is_false;
use crate::validate::ValueKind;
use crate::{catalog, limits, schema, spelling, validate};

/// `POST` a [`ToolCall`]; returns a [`ToolAnswer`].
pub const PATH_CALL: &str = "/api/tools/call";
/// `POST` an MCP message; returns the response. This is Streamable HTTP without sessions.
pub const PATH_MCP: &str = "/mcp";
/// `POST` a [`crate::hook::HookCall`]; returns a [`crate::hook::HookAnswer`]. `GET` the
/// [`crate::hook::HookStatus`].
pub const PATH_HOOK: &str = "/api/hook";
/// `POST` a [`crate::hook::WaitCall`]; returns a [`crate::hook::WaitAnswer`], at once or when there
/// is a notification.
pub const PATH_WAIT: &str = "/api/wait";
/// `POST` [`PrintedReadings`]; returns [`Done`].
pub const PATH_READINGS: &str = "/api/readings";
/// `GET` the [`ToolList`].
pub const PATH_TOOLS: &str = "/api/tools";
/// `GET` the conversations, for people: a [`crate::conversations::PeersOutput`] without `self`.
/// With `?includeOffline=true` it includes those that went offline recently.
pub const PATH_PEERS: &str = "/api/peers";
/// `GET` the receipts of the direct messages that a conversation has sent, newest first: a
/// [`ReceiptList`]. `?of=SESSION` names the conversation, `message=ID` selects one message,
/// `before=ID` older ones, and `limit=N` the maximum number (1 to 200, default 20).
pub const PATH_RECEIPTS: &str = "/api/receipts";
/// `GET` the [`AgentNodes`], with an agent token.
pub const PATH_NODES: &str = "/api/nodes";
/// `GET` the [`Health`], without a token.
pub const PATH_HEALTH: &str = "/health";
/// `GET`: 200 if a linearizable read has succeeded since the start and, as far as the node knows,
/// there is a leader with a quorum; else 503, with the reason and what to do.
pub const PATH_READY: &str = "/ready";
/// `GET` the [`ClusterView`].
pub const PATH_CLUSTER: &str = "/api/cluster";
/// `GET` the [`DigestView`]. With `?wait=INDEX` it answers once that index is applied.
pub const PATH_DIGEST: &str = "/api/digest";
/// `POST` an [`InviteRequest`]; returns a [`NewInvite`]. `GET` the [`InviteList`]. `DELETE` an
/// invite at `/api/invites/{id}`; returns [`Done`].
pub const PATH_INVITES: &str = "/api/invites";
/// `DELETE` stops listening on the LAN, so that the node listens on loopback only.
pub const PATH_LAN: &str = "/api/lan";
/// `GET` the [`QuotaView`]. `PUT` a [`QuotaRequest`]; returns the new [`QuotaView`].
pub const PATH_QUOTA: &str = "/api/quota";
/// `GET` a backup: a tar archive of all user content. `nexus restore` reads it. With
/// `stateOnly=true`, it lacks the objects of repositories.
pub const PATH_BACKUP: &str = "/api/backup";
/// `POST` a [`KeysRequest`]; returns [`Done`].
pub const PATH_KEYS: &str = "/api/keys";
/// `POST` without a body; returns [`Done`], and the node stops.
pub const PATH_STOP: &str = "/api/node/stop";
/// `DELETE /api/members/{name}`; returns [`Done`]. The first node needs `?force=true`.
pub const PATH_MEMBERS: &str = "/api/members";
/// An asset is at `/api/projects/{id}/assets/{name}`. `PUT` its bytes; returns a [`StoredAsset`].
/// `GET` them. `DELETE` it; returns [`Done`]. Writes name the caller in the query, as
/// `?instanceId=ID`, and can be retried safely with `&requestId=ID`.
pub const PATH_PROJECTS: &str = "/api/projects";
/// The hint for a caller whose file is too long for a call.
pub const STREAMING_HINT: &str = "upload a larger file with PUT /api/projects/{id}/assets/{name}";
/// The header that marks a stale response whose body is not JSON. Its value is `true`.
pub const HEADER_STALE: &str = "nexus-stale";
/// The header that says when such a response was last known to be true; see
/// [`crate::ReadMarks::as_of`].
pub const HEADER_AS_OF: &str = "nexus-as-of";
/// The header that says what a backup lacks: texts separated by zero bytes, in Base64.
pub const HEADER_WARNINGS: &str = "nexus-warnings";
/// `GET` the metrics in the text format of Prometheus.
pub const PATH_METRICS: &str = "/metrics";

/// The conversation that a call claims to come from, in the JSON of n2n-nexus. The node checks it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "client", rename_all_fields = "camelCase")]
pub enum Caller {
    /// Any agent that names only the tool use. A hook tells the node its conversation.
    #[serde(rename = "claude")]
    ToolUse {
        /// The id of the tool use.
        tool_use_id: String,
    },
    /// A session of [`Self::SESSION_AGENT`]. Other agents use [`ToolCall::conversation`].
    #[serde(rename = "codex")]
    Session {
        /// The id of the conversation.
        session_id: String,
    },
}

/// `POST` takes the only vote along on a trip, and `DELETE` ends the trip. Both return [`Done`].
pub const PATH_AWAY: &str = "/api/away";
/// `POST`: removes this machine from its cluster, after it has handed everything over.
pub const PATH_LEAVE: &str = "/api/leave";
/// `POST` a [`RenameRequest`] to rename the answering machine.
pub const PATH_NAME: &str = "/api/name";

/// A call of a tool.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ToolCall {
    /// The tool's name.
    pub tool: String,
    /// The arguments. Null counts as an empty object.
    #[serde(default)]
    pub args: Value,
    /// The id of the MCP client in its working directory, or `cli-USER`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<String>,
    /// True if the user chose the instance id. If not, the node adds its own id, since two machines
    /// may have the same host name.
    #[serde(default, skip_serializing_if = "is_false")]
    pub instance_given: bool,
    /// The conversation, if the client names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<Caller>,
    /// The conversation, as `PROGRAM:ID`, if the client names it and no [`Caller`] fits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation: Option<String>,
    /// The request id. Calls with the same id take effect only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    /// True if the call may be executed without its request id when the caller has used up its ids.
    /// Set if nexus generated the id and no retry depends on it. Never part of a body.
    #[serde(skip)]
    pub request_id_is_optional: bool,
    /// A random id of the calling process. A new process of an agent with hooks gets the messages
    /// again that the old one fetched but may not have shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The caller's working directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cwd: Option<String>,
    /// The MCP client's name for itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_name: Option<String>,
    /// The agent's process that started the MCP server, as [`crate::hook::Process`] writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_process: Option<String>,
    /// The conversation for which Claude Code started the MCP server. It may run another one by
    /// now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_session: Option<String>,
    /// The process of `nexus mcp`, in the form of `clientProcess`. Its instance is online for as
    /// long as it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_process: Option<String>,
    /// True if an MCP client has called the tool, which makes its instance a peer.
    #[serde(default, skip_serializing_if = "is_false")]
    pub from_mcp_client: bool,
    /// The size limit of the result in bytes of JSON. A truncated result says how to get the rest.
    /// Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_bytes_max: Option<u32>,
    /// True if the result of this call did not reach its caller, whose user cancelled it. Nothing
    /// is executed then; the messages that the caller fetched last are delivered again.
    #[serde(default, skip_serializing_if = "is_false")]
    pub undelivered: bool,
    /// True for a `read` whose client may have given up its previous one without a cancellation.
    #[serde(default, skip_serializing_if = "is_false")]
    pub follows_lost_read: bool,
    /// The subagent of the conversation that makes the call, if the client names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subagent: Option<String>,
    /// True if a new task, a comment, a reply, or an approval of a revision that was read may wait
    /// on this machine while no majority is reachable. The result then has only `status`, `message`
    /// and `queuedAction`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub queue: bool,
    /// True if the call neither uses nor changes the revisions that its caller last read, as for a
    /// poll whose result nobody sees.
    #[serde(default, skip_serializing_if = "is_false")]
    pub untracked: bool,
}

/// The body of a request. It is checked against its own schema, so that errors name the field and
/// use the terms of JSON.
pub trait Body: DeserializeOwned + JsonSchema + 'static {
    /// An example of a valid body, for errors.
    const EXAMPLE: &'static str;
    /// The maximum number of bytes.
    const BYTES_MAX: usize = limits::BODY_BYTES_MAX;
    /// The hint in the error for an oversized body.
    const TOO_LARGE_HINT: Option<&'static str> = None;
    /// Alternative field names, as pairs of alias and name.
    const ALIASES: &'static [(&'static str, &'static str)] = &[];
    /// True if unknown fields are refused, so that a misspelt limit is not dropped.
    const IS_STRICT: bool = false;

    /// Returns the schema, which is generated only once.
    fn schema() -> &'static Map<String, Value>;

    /// Checks and parses a body. Unknown fields are ignored, unless it is strict.
    ///
    /// # Errors
    /// Returns a message that names the invalid fields and the expected values.
    fn read(mut body: Value) -> Result<Self, String> {
        let invalid = |problem: &str| format!("{problem}; for example {}", Self::EXAMPLE);
        spelling::apply_aliases(Self::ALIASES, &mut body);
        if Self::IS_STRICT
            && let Some(name) = spelling::unknown(Self::schema(), &body)
        {
            return Err(invalid(&format!("unknown field {name:.64}")));
        }
        validate::check_and_clean(ValueKind::Body, Self::schema(), &mut body, "body")
            .map_err(|error| invalid(&error.to_string()))?;
        // The schema is generated from the same type, so this fails only if schema and serde
        // disagree.
        serde_json::from_value(body).map_err(|_serde_error| invalid("a field is invalid"))
    }
}

impl Body for ToolCall {
    const EXAMPLE: &'static str = "{\"tool\": NAME, \"args\": {…}}";
    const BYTES_MAX: usize = limits::CALL_BYTES_MAX;
    const TOO_LARGE_HINT: Option<&'static str> = Some(STREAMING_HINT);
    /// The names that MCP uses for these fields.
    const ALIASES: &'static [(&'static str, &'static str)] =
        &[("name", "tool"), ("arguments", "args")];

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<ToolCall>);
        &SCHEMA
    }
}

impl Body for PrintedReadings {
    const EXAMPLE: &'static str = "{\"reader\": \"person:ann\", \"readings\": […]}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> =
            LazyLock::new(schema::input::<PrintedReadings>);
        &SCHEMA
    }
}

impl Body for InviteRequest {
    const EXAMPLE: &'static str = "{\"role\": \"voter\", \"ttlSeconds\": 3600}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<InviteRequest>);
        &SCHEMA
    }
}

impl Body for QuotaRequest {
    const EXAMPLE: &'static str = "{\"bytes\": 2147483648}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<QuotaRequest>);
        &SCHEMA
    }
}

/// The response to a successful call.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ToolAnswer {
    /// Always true.
    pub ok: bool,
    /// The tool's result.
    pub result: Map<String, Value>,
}

impl ToolAnswer {
    /// Returns the response with a result.
    pub fn new(result: Map<String, Value>) -> Self {
        Self { ok: true, result }
    }
}

/// The list of tools.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ToolList {
    /// See [`crate::CONTRACT_VERSION`].
    pub contract_version: u32,
    /// The tools, in the same form as in MCP.
    pub tools: Vec<Value>,
}

impl ToolList {
    /// Returns the tools of this program.
    pub fn own() -> Self {
        Self { contract_version: crate::CONTRACT_VERSION, tools: catalog::listed() }
    }
}

/// The delivery state of a direct message, for its sender.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReceiptView {
    /// The id of the message.
    pub message_id: String,
    /// The recipient.
    pub to: String,
    /// The time of sending.
    pub created_at: String,
    /// The delivery state.
    pub state: Receipt,
    /// True if it has been unread for a day in which the reader's machine was awake. The reader can
    /// still read it.
    pub unread: bool,
    /// The message that it answers, if any.
    pub reply_to: Option<String>,
    /// The first message that answers it, if any.
    pub answered_by: Option<String>,
    /// The reason why a question has no answer, once nexus has told its sender. A late reply is
    /// still possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unanswered: Option<Unanswered>,
    /// True if the reader gets it only after its owner's `nexus resume`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// The reason why the message was not sent, or is still queued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The delivery states of the direct messages that a conversation has sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReceiptList {
    /// The receipts, newest first.
    pub receipts: Vec<ReceiptView>,
}

/// The nodes to which the client of an agent token can fail over.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentNodes {
    /// The TLS listeners of all members as `HOST:PORT`, those of the answering node first. Empty if
    /// the token works only on Unix sockets.
    pub addresses: Vec<String>,
    /// The listener of a machine of the token's owner, if the answering node relays to that one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preferred: Option<String>,
}

/// The node's liveness, answered without asking other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// Always true: the node answers, and can read its local state.
    pub ok: bool,
    /// Always `nexus`.
    pub name: String,
    /// The program's version.
    pub version: String,
    /// See [`crate::CONTRACT_VERSION`].
    pub contract_version: u32,
    /// The node's name.
    pub node: String,
    /// The cluster's id.
    pub cluster: String,
    /// True if [`PATH_READY`] answers 200.
    pub ready: bool,
}

/// Sets the limit for the total size of all project files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuotaRequest {
    /// The limit in bytes, 0 to 64 GiB.
    pub bytes: u64,
}

/// The total size of all project files, and its limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuotaView {
    /// The limit in bytes.
    pub bytes: u64,
    /// The bytes in use.
    pub used: u64,
    /// The bytes of uploads in progress.
    pub coming: u64,
    /// True if no majority answered, so that this is what the node last knew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    /// The time at which a stale answer was last known to be current, or a sentence that says why
    /// that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
}

/// The response to the upload of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredAsset {
    /// Always true.
    pub ok: bool,
    /// The project.
    pub project_id: String,
    /// The name under which it is stored. Characters that are unsafe in a path are replaced.
    pub file_name: String,
    /// Its size in bytes.
    pub size: u64,
    /// The SHA-256 of its content, in hex.
    pub sha256: String,
}

/// An acknowledgement in words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Done {
    /// Always true.
    pub ok: bool,
    /// A description of the result.
    pub message: String,
}

impl Done {
    /// Returns an acknowledgement with a message.
    pub fn new(message: impl Into<String>) -> Self {
        Self { ok: true, message: message.into() }
    }
}

/// The file `endpoint.json` in the data folder, by which programs on this machine find the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointFile {
    /// `http://ADDRESS:PORT`.
    pub address: String,
    /// The process id of the node.
    pub pid: u32,
    /// The start time, in milliseconds since 1970.
    pub started_at: u64,
}
