//! Hooks: the reports that a conversation's client sends to its node at each step of a turn.
//!
//! The fields of `input` have the names that agents use in their hook events. Unknown fields and
//! events are ignored, because new versions of the agents add some.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::agents::AgentKind;
use crate::http::{Body, Caller};
use crate::schema;

/// The conversation starts, is resumed, or continues after it was compacted.
pub const SESSION_START: &str = "SessionStart";
/// The user has sent a prompt.
pub const USER_PROMPT_SUBMIT: &str = "UserPromptSubmit";
/// A tool is about to run.
pub const PRE_TOOL_USE: &str = "PreToolUse";
/// A tool has run.
pub const POST_TOOL_USE: &str = "PostToolUse";
/// A tool has run, and its result is an error.
pub const POST_TOOL_USE_FAILURE: &str = "PostToolUseFailure";
/// All tools of a parallel batch have run.
pub const POST_TOOL_BATCH: &str = "PostToolBatch";
/// The turn is about to end.
pub const STOP: &str = "Stop";
/// The turn has ended because the model could not be reached.
pub const STOP_FAILURE: &str = "StopFailure";
/// The user has interrupted the turn.
pub const INTERRUPT: &str = "Interrupt";
/// The conversation ends.
pub const SESSION_END: &str = "SessionEnd";

/// The agents that the JSON values of a caller are named after.
impl Caller {
    /// The agent that a [`Self::Session`] belongs to.
    pub const SESSION_AGENT: AgentKind = AgentKind::Codex;
    /// The agent that a [`crate::http::ToolCall::client_session`] belongs to.
    pub const CLIENT_SESSION_AGENT: AgentKind = AgentKind::Claude;
}

/// One event of a conversation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HookCall {
    /// The agent.
    pub client: AgentKind,
    /// The event that the agent wrote to the hook's standard input.
    pub input: HookInput,
}

/// The event that an agent writes to a hook's standard input. The hook itself adds the fields from
/// `title` on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HookInput {
    /// The name of the event. An unknown event has no effect.
    pub hook_event_name: String,
    /// The agent's session id.
    pub session_id: String,
    /// Its working directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cwd: Option<String>,
    /// True if the turn continues only because a hook blocked its end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_hook_active: Option<bool>,
    /// The id of the tool use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_use_id: Option<String>,
    /// The name of the tool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_name: Option<String>,
    /// The hash that identifies the tool use, in events after the tool has run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_input_hash: Option<String>,
    /// The cause of a session start: `startup`, `resume`, `clear`, `compact` or `fork`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The cause of a session end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The subagent in which the event happened, in the agent's own format. A subagent's events do
    /// not show the state of the conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<Value>,
    /// The title that the user gave the session. Every machine in the cluster sees it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// True if a program wrote the prompt, such as a notice that woke the conversation. Absent if
    /// the hook cannot tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic: Option<bool>,
    /// The id of the session that this one continues, because its user sent it to the background.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continued_session: Option<String>,
    /// True if the agent runs without a user, so that hooks must not keep it from exiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unattended: Option<bool>,
    /// The agent's process, in the format of [`Process`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The file in which the agent records its status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_file: Option<String>,
}

impl Body for HookCall {
    const EXAMPLE: &'static str = "{\"client\": \"claude\", \"input\": \
                                   {\"hook_event_name\": \"Stop\", \"session_id\": ID}}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<HookCall>);
        &SCHEMA
    }
}

/// The node's instructions to a hook.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct HookAnswer {
    /// The output to print, in the client's format; null for none.
    pub output: Option<Value>,
    /// The wait to start afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<WaitKind>,
}

/// The kind of process that waits for a conversation's notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum WaitKind {
    /// A monitor runs as long as the agent does. Its output reaches the model with the next tool
    /// result during a turn, and otherwise starts a new turn.
    Monitor,
    /// A hook blocks the end of a turn, because the conversation is listening.
    Listen,
    /// A hook waits after the end of a turn, and starts the next turn with the notification.
    Idle,
}

/// A long poll for a conversation's notifications. The node responds within [`WAIT_SECONDS`], and
/// the waiter polls again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitCall {
    /// The agent.
    pub client: AgentKind,
    /// The agent's session id. A monitor may know only an earlier one: if `process` has started
    /// another conversation since, the node uses that conversation.
    pub session_id: String,
    /// The kind of waiter.
    pub kind: WaitKind,
    /// A random id of the waiter. When another waiter starts, the node tells this one to exit.
    pub waiter: String,
    /// The agent's process, in the format of [`Process`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The number of the last notification, if it reached the model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shown: Option<u64>,
    /// The number of the last notification, if it did not reach the model. The node responds to
    /// this call at once, and returns the notification again with the next one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<u64>,
}

/// The longest time, in seconds, for which the node holds a [`WaitCall`]: shorter than the idle
/// timeouts of proxies.
pub const WAIT_SECONDS: u64 = 50;

impl Body for WaitCall {
    const EXAMPLE: &'static str = "{\"client\": \"claude\", \"sessionId\": ID, \"kind\": \"idle\", \
                                   \"waiter\": ID}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<WaitCall>);
        &SCHEMA
    }
}

/// The result of a wait. If it has neither `text` nor `ended`, the waiter polls again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WaitAnswer {
    /// The notification, as text for the model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The number of the notification, to be reported with the next call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The reason why there is nothing more to wait for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
}

/// A node's knowledge of its machine's conversations, from their hooks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookStatus {
    /// The conversations from which a hook was received since the node's start, by id.
    pub conversations: Vec<ConversationHookStatus>,
}

/// The hook status of one conversation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConversationHookStatus {
    /// The conversation's id.
    pub id: String,
    /// The agent.
    pub client: AgentKind,
    /// True if a turn is in progress.
    pub is_working: bool,
    /// The kind of waiter for its notifications, if there is one.
    pub waits: Option<WaitKind>,
}

/// A process on this machine. Process ids are reused, and each container has its own, so the
/// identity includes more than the id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// The PID namespace.
    pub namespace: String,
    /// The process id.
    pub id: u32,
    /// The start time, in the operating system's own unit.
    pub start: u64,
}

impl std::fmt::Display for Process {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}/{}/{}", self.namespace, self.id, self.start)
    }
}

impl std::str::FromStr for Process {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let mut parts = text.split('/');
        let (Some(namespace), Some(id), Some(start), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(());
        };
        let number = |_wrong| ();
        Ok(Self {
            namespace: namespace.to_owned(),
            id: id.parse().map_err(number)?,
            start: start.parse().map_err(number)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_round_trips_through_text() {
        let process = Process { namespace: "pid:[4026531836]".into(), id: 7, start: 99 };
        assert_eq!(process.to_string().parse(), Ok(process));
        for wrong in ["", "a/b/c", "a/1", "a/1/2/3", "a/-1/2"] {
            assert_eq!(wrong.parse::<Process>(), Err(()), "{wrong}");
        }
    }
}
