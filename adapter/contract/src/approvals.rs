//! Approvals: an agent asks for permission or asks its user a question, and anyone who may control
//! the agent can answer from any machine.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::agents::AgentKind;
use crate::http::Body;
use crate::marks::is_false;
use crate::schema;

/// `POST` an [`AskCall`]; returns an [`AskAnswer`], at once or when there is an answer. Only hooks
/// use this path.
pub const PATH_ASK: &str = "/api/ask";
/// `GET` the [`ApprovalList`]. `POST` an [`AnswerRequest`]; returns [`crate::http::Done`].
pub const PATH_APPROVALS: &str = "/api/coding/approvals";
/// `POST` an [`AwayRequest`]; returns [`crate::http::Done`].
pub const PATH_AWAY: &str = "/api/coding/away";

/// The tool with which Claude Code asks its user a question.
pub const QUESTION_TOOL: &str = "AskUserQuestion";

/// The tool of an approval with which nexus itself asks to let an agent answer a colleague. Its
/// input has a `question`, the `effect` of a yes, and the colleague's `message`.
pub const ACTION_TOOL: &str = "nexus_action";
/// The start of such an approval's session id. The name of the agent follows.
pub const ACTION_SESSION: &str = "action-";

/// A hook's long poll for the answer to an open permission dialog. The node responds within
/// [`crate::hook::WAIT_SECONDS`], and the hook polls again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AskCall {
    /// A random id of this dialog.
    pub id: String,
    /// The agent that shows the dialog.
    pub agent: AgentKind,
    /// The agent's session id.
    pub session_id: String,
    /// The folder.
    #[serde(default)]
    pub cwd: String,
    /// The tool that needs approval.
    pub tool: String,
    /// The tool's input.
    #[serde(default)]
    pub input: Value,
    /// The hash that identifies this tool use, as in [`crate::hook::HookInput::tool_input_hash`].
    #[serde(default)]
    pub input_hash: String,
    /// The time since the last key press in the agent's terminal. Only a hook that delays the
    /// dialog sends it, and gets a response within a second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_seconds: Option<u64>,
}

impl Body for AskCall {
    const EXAMPLE: &'static str = "{\"id\": ID, \"agent\": \"claude\", \"sessionId\": ID, \
                                   \"tool\": \"Bash\", \"input\": {…}}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<AskCall>);
        &SCHEMA
    }
}

/// The outcome of a dialog.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AskAnswer {
    /// The output to print, in the client's format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Value>,
    /// True if there is nothing more to wait for.
    pub ended: bool,
    /// True if the output is a denial with a reason that a person wrote.
    #[serde(default, skip_serializing_if = "is_false")]
    pub explained: bool,
}

/// An agent's pending request for approval.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ApprovalView {
    /// Its id.
    pub id: String,
    /// The machine.
    pub device: String,
    /// The requesting agent.
    pub agent: String,
    /// The session.
    pub session_id: String,
    /// The name under which the agent can be messaged, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The tool that needs approval.
    pub tool: String,
    /// The time of the request.
    pub asked_at: String,
    /// The folder, if the agent's machine provides it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub workspace: String,
    /// The tool's input; null if the agent's machine does not provide it.
    #[serde(default)]
    pub input: Value,
}

impl ApprovalView {
    /// Returns the name of the agent, if nexus itself asks to let it answer a colleague.
    #[must_use]
    pub fn agent_of_action(&self) -> Option<&str> {
        if self.tool == ACTION_TOOL { self.session_id.strip_prefix(ACTION_SESSION) } else { None }
    }
}

/// The pending approvals on all machines whose agents the caller may control.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ApprovalList {
    /// The approvals.
    pub approvals: Vec<ApprovalView>,
}

/// A request to approve or deny a pending approval.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AnswerRequest {
    /// The approval's id, or a prefix of it.
    pub id: String,
    /// True to approve, false to deny.
    pub allow: bool,
    /// The answers to the agent's questions, keyed by question.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub answers: Map<String, Value>,
    /// With an approval: also approve the same call, or edits of the same files, for the rest of
    /// the agent's session.
    #[serde(default, skip_serializing_if = "is_false")]
    pub for_session: bool,
    /// With a denial: the reason, which the agent reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = crate::limits::REMARK_CHARS_MAX))]
    pub reason: Option<String>,
    /// The answering person, as `person:NAME`. Default: the node's owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for AnswerRequest {
    const EXAMPLE: &'static str = "{\"id\": ID, \"allow\": true}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<AnswerRequest>);
        &SCHEMA
    }
}

/// A request to mark this machine's user as away or present.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AwayRequest {
    /// True if the user is away from the keyboard.
    pub away: bool,
}

impl Body for AwayRequest {
    const EXAMPLE: &'static str = "{\"away\": true}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<AwayRequest>);
        &SCHEMA
    }
}
