//! The hooks of Copilot CLI. Only an experimental extension could start a turn when it is idle.

use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;
use serde::Deserialize;
use serde_json::Value;

use super::INFO;
use super::sessions::EVENTS;
use super::workspace::Name;
use crate::hooks::{Details, Environment, HookInfo, Hooks, IdentitySource, Translation};
use crate::sessions::files::is_id;

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Copilot,
    mcp_client: "copilot-cli",
    // One process can have several sessions, each with its own MCP server.
    identity: IdentitySource::Variable("COPILOT_AGENT_SESSION_ID"),
    can_be_woken: false,
    needs_waiter: false,
    delays_dialog: false,
    can_end_turn_after_tool: false,
    tracks_processes: true,
    wake_fix: "type a prompt in its terminal; Copilot CLI has no stable interface for waking it",
};

#[derive(Debug)]
pub(super) struct CopilotHooks;

#[derive(Deserialize)]
struct Event {
    parent_agent_id: Option<String>,
}

impl Hooks for CopilotHooks {
    fn info(&self) -> &'static HookInfo {
        &HOOK_INFO
    }

    /// Ignores subagents, whose own session ids would be listed as agents, and editors that load
    /// the same file of hooks.
    fn translate_event(&self, environment: &Environment, _name: &str, event: &[u8]) -> Translation {
        let is_cli = (environment.variable)("COPILOT_CLI").is_some();
        let parent = serde_json::from_slice::<Event>(event).ok().and_then(|it| it.parent_agent_id);
        if is_cli && parent.is_none() { Translation::Unchanged } else { Translation::Ignored }
    }

    /// The model gets `additionalContext` only from the top level.
    fn translate_output(&self, mut output: Value) -> Value {
        if let Some(context) = output.pointer("/hookSpecificOutput/additionalContext").cloned()
            && let Some(fields) = output.as_object_mut()
        {
            fields.remove("hookSpecificOutput");
            fields.insert("additionalContext".to_owned(), context);
        }
        output
    }

    fn transcript(&self, environment: &Environment, session: &str) -> Option<PathBuf> {
        let home = environment.home(&INFO)?;
        if !is_id(session) {
            return None;
        }
        Some(home.join(INFO.sessions_folder).join(session).join(EVENTS))
    }

    fn details(&self, environment: &Environment, transcript: Option<&Path>) -> Details {
        let name = transcript.and_then(Path::parent).and_then(|folder| Name::read(folder, folder));
        Details {
            title: name.filter(|name| name.is_chosen).map(|name| name.text),
            // No hook reports an interrupt or an API error, but the transcript does.
            status_file: transcript.and_then(Path::to_str).map(str::to_owned),
            ..environment.parent_details()
        }
    }
}
