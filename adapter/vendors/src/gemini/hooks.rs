//! The hooks of Gemini CLI. They have their own event names, and nothing starts a turn when idle.

use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::{POST_TOOL_USE, PRE_TOOL_USE, STOP, USER_PROMPT_SUBMIT};
use serde::Deserialize;
use serde_json::{Value, json};

use super::sessions::SCHEDULED;
use crate::hooks::{Details, Environment, HookInfo, Hooks, IdentitySource, Translation};
use crate::sessions::tail;
use crate::sessions::tools::{items, text};

pub(super) const BEFORE_AGENT: &str = "BeforeAgent";
pub(super) const BEFORE_TOOL: &str = "BeforeTool";
pub(super) const AFTER_TOOL: &str = "AfterTool";
pub(super) const AFTER_AGENT: &str = "AfterAgent";
/// The tool that runs a subagent.
const INVOKE_AGENT: &str = "invoke_agent";

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Gemini,
    mcp_client: "gemini-cli",
    identity: IdentitySource::ParentProcess,
    can_be_woken: false,
    needs_waiter: false,
    delays_dialog: false,
    can_end_turn_after_tool: true,
    tracks_processes: true,
    wake_fix: "type a prompt in its terminal; Gemini CLI has no interface for waking it",
};

#[derive(Debug)]
pub(super) struct GeminiHooks;

impl Hooks for GeminiHooks {
    fn info(&self) -> &'static HookInfo {
        &HOOK_INFO
    }

    fn translate_event(&self, _: &Environment, name: &str, event: &[u8]) -> Translation {
        match name {
            BEFORE_AGENT => Translation::Renamed(USER_PROMPT_SUBMIT),
            BEFORE_TOOL => Translation::Renamed(PRE_TOOL_USE),
            // The subagent would get the news, and the session's own model would miss it.
            AFTER_TOOL if is_in_subagent(event) => Translation::Ignored,
            AFTER_TOOL => Translation::Renamed(POST_TOOL_USE),
            AFTER_AGENT => Translation::Renamed(STOP),
            _ => Translation::Unchanged,
        }
    }

    /// Only the denial of a tool differs.
    fn translate_output(&self, output: Value) -> Value {
        if text(&output, "/hookSpecificOutput/permissionDecision") != "deny" {
            return output;
        }
        let reason = text(&output, "/hookSpecificOutput/permissionDecisionReason");
        json!({"decision": "deny", "reason": reason})
    }

    /// After `/clear` or a resume, the history is replaced once the hook has run.
    fn shows_start_context(&self, source: &str) -> bool {
        source == "startup"
    }

    fn has_one_session_per_process(&self) -> bool {
        true
    }

    fn details(&self, environment: &Environment, transcript: Option<&Path>) -> Details {
        // No hook reports Esc, but the transcript does.
        let status_file = transcript.and_then(Path::to_str).map(str::to_owned);
        Details { status_file, ..environment.parent_details() }
    }
}

#[derive(Deserialize)]
struct ToolEvent {
    tool_name: String,
    transcript_path: PathBuf,
}

/// Returns true if a tool ran while the session waits for a subagent. The events of a subagent's
/// tools look like those of the session itself.
fn is_in_subagent(event: &[u8]) -> bool {
    let Ok(event) = serde_json::from_slice::<ToolEvent>(event) else { return false };
    if event.tool_name == INVOKE_AGENT {
        return false;
    }
    let lines = tail::read(&event.transcript_path);
    let answer = tail::lines_with(&lines, "\"toolCalls\"").next().unwrap_or_default();
    let is_running =
        |call: &Value| text(call, "/name") == INVOKE_AGENT && text(call, "/status") == SCHEDULED;
    items(&answer, "/toolCalls").iter().any(is_running)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tools_of_a_subagent_are_not_reported() {
        let transcript = tempfile::NamedTempFile::new().unwrap();
        let after = |tool: &str, waits_for: &str| {
            let calls = json!([{"id": "1", "name": waits_for, "args": {}, "status": "scheduled"}]);
            let answer = json!({"id": "a", "type": "gemini", "content": "", "toolCalls": calls});
            std::fs::write(transcript.path(), format!("{answer}\n{{\"$set\":{{}}}}\n")).unwrap();
            let event = json!({"tool_name": tool, "transcript_path": transcript.path()});
            let event = event.to_string();
            GeminiHooks.translate_event(&Environment::default(), AFTER_TOOL, event.as_bytes())
        };
        assert_eq!(after("read_file", INVOKE_AGENT), Translation::Ignored);
        assert_eq!(after(INVOKE_AGENT, INVOKE_AGENT), Translation::Renamed(POST_TOOL_USE));
        assert_eq!(after("read_file", "read_file"), Translation::Renamed(POST_TOOL_USE));
    }
}
