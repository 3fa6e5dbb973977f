//! The events that agents write to a hook.
//!
//! The parts are the agent's id, the event, and the content of the transcript. The event can name
//! that file as `$TRANSCRIPT`; an event that names another file is skipped.

use std::path::{Path, PathBuf};

use nexus_adapter::hook::read_event;
use nexus_contract::hook::HookInput;
use nexus_vendors::hooks::Environment;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::input::{join, text};
use crate::sandbox::Sandbox;

const TRANSCRIPT: &str = "$TRANSCRIPT";
const ENVIRONMENT: Environment =
    Environment { variable: |name| (name == "COPILOT_CLI").then(|| "1".to_owned()), parent: None };

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    let [agent, event, transcript] = parts else { return false };
    let Some(hooks) = nexus_vendors::hooks_by_id(&text(agent)) else { return false };
    let sandbox = Sandbox::new();
    let path = sandbox.write("events.jsonl", transcript);
    // Copilot CLI keeps the title beside the transcript.
    sandbox.write("workspace.yaml", transcript);
    let event = match str::from_utf8(event) {
        Ok(event) => event.replace(TRANSCRIPT, &path.to_string_lossy()).into_bytes(),
        Err(_) => event.to_vec(),
    };
    if may_name_other_file(&event, &path) {
        return false;
    }
    if let Ok(output) = serde_json::from_slice(&event) {
        hooks.translate_output(output);
    }
    let Some(input) = read_event(event.as_slice(), hooks, &ENVIRONMENT) else { return false };
    assert!(!input.session_id.is_empty() && !input.hook_event_name.is_empty());
    let sent = serde_json::to_vec(&input).expect("an event can be sent");
    let received: HookInput = serde_json::from_slice(&sent).expect("the node can read the event");
    assert_eq!(serde_json::to_vec(&received).ok(), Some(sent));
    if let Some(fields) = event.strip_prefix(b"{") {
        let newer = [br#"{"field of a newer agent": [{}],"#, fields].concat();
        assert_eq!(read_event(newer.as_slice(), hooks, &ENVIRONMENT), Some(input));
    }
    sandbox.assert_only(&["events.jsonl", "workspace.yaml"]);
    true
}

fn may_name_other_file(event: &[u8], transcript: &Path) -> bool {
    #[derive(Deserialize)]
    struct Event {
        transcript_path: Option<PathBuf>,
    }
    match serde_json::from_slice(event) {
        Ok(Event { transcript_path }) => transcript_path.is_some_and(|path| path != transcript),
        Err(_) => serde_json::from_slice::<IgnoredAny>(event).is_ok(),
    }
}

pub(crate) fn seeds(_root: &Path) -> Vec<Vec<u8>> {
    let title = json!({"type": "custom-title", "customTitle": "Lid"}).to_string();
    let record = json!({"subtype": "custom_title", "systemPayload": {"customTitle": "Lid"}});
    let calls = json!({"toolCalls": [{"name": "invoke_agent", "status": "success"}]}).to_string();
    let seed = |(agent, name, transcript): (&str, &str, &str)| {
        let event = json!({
            "hook_event_name": name, "session_id": "s", "cwd": "/shop", "source": "startup",
            "transcript_path": TRANSCRIPT, "prompt": "fix the lid", "submitted_prompt": "fix it",
            "tool_name": "Bash", "tool_use_id": "t", "tool_input": {"command": "ls"},
            "stop_hook_active": false, "notification_type": "idle_prompt",
        });
        join(&[agent.as_bytes(), event.to_string().as_bytes(), transcript.as_bytes()])
    };
    [
        ("claude", "UserPromptSubmit", title.as_str()),
        ("claude", "PostToolUse", ""),
        ("codex", "SessionStart", r#"{"payload":{"source":"exec"}}"#),
        ("copilot", "Stop", "name: 'Lid'\nuser_named: true\n"),
        ("gemini", "BeforeAgent", ""),
        ("gemini", "BeforeTool", &calls),
        ("qwen", "UserPromptSubmit", &record.to_string()),
        ("qwen", "Notification", ""),
    ]
    .map(seed)
    .into()
}
