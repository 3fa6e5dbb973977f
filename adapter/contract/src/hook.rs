//! Hooks: the reports that a conversation's client sends to its node at each step of a turn.
//!
//! The fields of `input` have the names that the program itself gives to its hooks. Unknown fields
//! and events are ignored, because new versions of the programs add some.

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
/// All tools have run that the model used at once.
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
    /// The program.
    pub client: AgentKind,
    /// What the program wrote to the hook's standard input.
    pub input: HookInput,
}

/// What a program writes to the standard input of a hook. The fields from `title` on are added by
/// the hook itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HookInput {
    /// The name of the event. An unknown event has no effect.
    pub hook_event_name: String,
    /// The program's id for the conversation.
    pub session_id: String,
    /// Its working directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cwd: Option<String>,
    /// Whether the turn only continues because a hook kept it from ending.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_hook_active: Option<bool>,
    /// The id of the tool use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_use_id: Option<String>,
    /// The name of the tool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_name: Option<String>,
    /// What tells this use of the tool from others, after it has run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_input_hash: Option<String>,
    /// Why the conversation starts: `startup`, `resume`, `clear`, `compact`, `fork`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Why the conversation ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The agent within the conversation in which the event happened, in whatever form the program
    /// names it. What it does says nothing of the conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<Value>,
    /// The title that the user gave the session. Every machine in the cluster sees it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// Whether the prompt was written by a program, such as a notice that woke the conversation.
    /// Absent if the hook cannot tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic: Option<bool>,
    /// The program's id for the session whose conversation goes on in this one, because its user
    /// sent it to the background.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continued_session: Option<String>,
    /// Whether nobody sits in front of the program, which then must be able to end at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unattended: Option<bool>,
    /// The program's process, as [`Process`] writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The file in which the program says what it is doing.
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

/// Why somebody waits for news of a conversation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum WaitKind {
    /// It runs beside the program for as long as that runs, and whatever it prints reaches the
    /// model: during a turn with the next result of a tool, otherwise by a new turn.
    Monitor,
    /// It holds the end of a turn, because the conversation listens.
    Listen,
    /// It begins when a turn has ended, and what it is told opens the next one.
    Idle,
}

/// Waits until there is news for a conversation. The node answers within [`WAIT_SECONDS`], and the
/// waiting program asks again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitCall {
    /// The program.
    pub client: AgentKind,
    /// The program's id for the conversation. A monitor may know only an earlier one: if `process`
    /// has begun another conversation since, that one counts.
    pub session_id: String,
    /// Why it waits.
    pub kind: WaitKind,
    /// A random id of the waiting program. If another one begins to wait, this one is told to end.
    pub waiter: String,
    /// The process of the program that runs the conversation, as [`Process`] writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The number of the last news, if the model was given it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shown: Option<u64>,
    /// The number of the last news, if it could not be given to the model. This call is answered at
    /// once, and the next one brings the news again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<u64>,
}

/// The longest time, in seconds, for which the node holds a [`WaitCall`]: shorter than what proxies
/// and other things in between allow.
pub const WAIT_SECONDS: u64 = 50;

impl Body for WaitCall {
    const EXAMPLE: &'static str = "{\"client\": \"claude\", \"sessionId\": ID, \"kind\": \"idle\", \
                                   \"waiter\": ID}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<WaitCall>);
        &SCHEMA
    }
}

/// The result of a wait. If it has neither news nor an end, the waiter asks again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WaitAnswer {
    /// The news, as text for the model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The number of the news, to be reported with the next call.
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

/// A conversation from which a hook was heard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConversationHookStatus {
    /// Its id.
    pub id: String,
    /// Its program.
    pub client: AgentKind,
    /// Whether a turn is going on.
    pub is_working: bool,
    /// The kind of waiter for its news, if there is one.
    pub waits: Option<WaitKind>,
}

/// A process on this machine. Process ids are reused, and each container has its own, so the
/// identity includes more than the id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// The namespace in which the number counts.
    pub namespace: String,
    /// The number.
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
    fn a_process_is_read_as_it_was_written() {
        let process = Process { namespace: "pid:[4026531836]".into(), id: 7, start: 99 };
        assert_eq!(process.to_string().parse(), Ok(process));
        for wrong in ["", "a/b/c", "a/1", "a/1/2/3", "a/-1/2"] {
            assert_eq!(wrong.parse::<Process>(), Err(()), "{wrong}");
        }
    }
}
