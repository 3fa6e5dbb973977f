//! Approvals: an agent asks for permission or asks its user a question, and anyone who may control
//! the agent can answer from any machine.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::agents::AgentKind;
use crate::http::Body;
use crate::schema;

/// `POST` an [`AskCall`]; returns an [`AskAnswer`], at once or when there is an answer. Only the
/// hooks of clients do that.
pub const PATH_ASK: &str = "/api/ask";
/// `GET` the [`ApprovalList`]. `POST` an [`AnswerRequest`]; returns [`crate::http::Done`].
pub const PATH_APPROVALS: &str = "/api/coding/approvals";
/// `POST` an [`AwayRequest`]; returns [`crate::http::Done`].
pub const PATH_AWAY: &str = "/api/coding/away";

/// The tool with which Claude Code asks its user something.
pub const QUESTION_TOOL: &str = "AskUserQuestion";

/// What a program's hook says while its dialog is on the screen. The node answers within
/// [`crate::hook::WAIT_SECONDS`], and the hook asks again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AskCall {
    /// A random id of this dialog.
    pub id: String,
    /// Whose it is.
    pub agent: AgentKind,
    /// The program's id for the conversation.
    pub session_id: String,
    /// The folder.
    #[serde(default)]
    pub cwd: String,
    /// The tool that it wants to use.
    pub tool: String,
    /// With what.
    #[serde(default)]
    pub input: Value,
    /// What tells this use of the tool from others, as in
    /// [`crate::hook::HookInput::tool_input_hash`].
    #[serde(default)]
    pub input_hash: String,
    /// For how long no key was pressed in its terminal. Only a hook says it for which the dialog
    /// waits; that one is answered within a second.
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
    /// The tool that it wants to use.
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

/// The pending approvals on all machines whose agents the caller may control.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ApprovalList {
    /// The approvals.
    pub approvals: Vec<ApprovalView>,
}

/// An answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AnswerRequest {
    /// What is answered; the beginning of its id is enough.
    pub id: String,
    /// Whether the agent may do it.
    pub allow: bool,
    /// The answers to its questions: what was asked, and what is chosen or said.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub answers: Map<String, Value>,
    /// Who answers, as `person:NAME`; without that, whoever the node belongs to.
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

/// Says whether the user of this machine is away from its keyboard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AwayRequest {
    /// Whether they are.
    pub away: bool,
}

impl Body for AwayRequest {
    const EXAMPLE: &'static str = "{\"away\": true}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<AwayRequest>);
        &SCHEMA
    }
}
