//! Reads a hook event from standard input, and adds the details that the vendor knows.

use std::io::Read;
use std::path::PathBuf;

use nexus_contract::hook::{
    HookInput, INTERRUPT, POST_TOOL_USE, POST_TOOL_USE_FAILURE, SESSION_START, STOP,
    USER_PROMPT_SUBMIT,
};
use nexus_vendors::hooks::{Details, Environment, Hooks, IdentitySource, Translation};
use serde::Deserialize;
use serde::de::{Deserializer, Error, IgnoredAny, SeqAccess, Visitor};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::NOTICE;
use crate::process;

/// Size limit of an event, which includes tool results.
const EVENT_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Bytes of a prompt that are read: enough to recognise one that a program wrote.
const PROMPT_BYTES_MAX: usize = 1024;

/// An event in the client's format, without the fields that nexus does not use.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Event {
    hook_event_name: String,
    session_id: String,
    cwd: Option<String>,
    stop_hook_active: Option<bool>,
    tool_use_id: Option<String>,
    tool_name: Option<String>,
    tool_input: Option<Value>,
    source: Option<String>,
    reason: Option<String>,
    agent_id: Option<Value>,
    transcript_path: Option<PathBuf>,
    prompt: Option<PromptPrefix>,
    /// Set by a plugin whose session has no terminal.
    unattended: Option<Value>,
    /// Set by this program when it passes an event to the waiting process.
    process: Option<String>,
}

/// Reads the event, and adds the client's details; `None` if there is nothing to report.
pub fn read(input: impl Read, hooks: &dyn Hooks, environment: &Environment) -> Option<HookInput> {
    let mut text = Vec::new();
    input.take(EVENT_BYTES_MAX).read_to_end(&mut text).ok()?;
    let mut event: Event = serde_json::from_slice(&text).ok()?;
    if event.session_id.is_empty() || event.hook_event_name.is_empty() {
        return None;
    }
    let translation = hooks.translate_event(environment, &event.hook_event_name, &text);
    match translation {
        Translation::Renamed(name) => name.clone_into(&mut event.hook_event_name),
        Translation::Ignored => return None,
        Translation::Unchanged | Translation::GeneratedPrompt => {}
    }
    let name = event.hook_event_name.as_str();
    let is_prompt = name == USER_PROMPT_SUBMIT;
    let prompt = event.prompt.unwrap_or_default().0;
    let prompt = prompt.trim_start();
    let automatic = is_prompt.then(|| {
        translation == Translation::GeneratedPrompt
            || prompt.starts_with(NOTICE)
            || hooks.is_generated_prompt(prompt)
    });
    // The other events come with every tool call, and the details have not changed by then.
    let details = if [SESSION_START, USER_PROMPT_SUBMIT, STOP, INTERRUPT].contains(&name) {
        let known = || hooks.transcript(environment, &event.session_id);
        hooks.details(environment, event.transcript_path.or_else(known).as_deref())
    } else if hooks.info().identity == IdentitySource::ParentProcess {
        Details { process: environment.parent, ..Details::default() }
    } else {
        Details { process: hooks.host(environment).process, ..Details::default() }
    };
    let has_run = [POST_TOOL_USE, POST_TOOL_USE_FAILURE].contains(&name);
    let is_unattended = details.is_unattended || event.unattended == Some(Value::Bool(true));
    let continued = |source: &str| hooks.continued_session(environment, source, &event.session_id);
    Some(HookInput {
        continued_session: event.source.as_deref().and_then(continued),
        automatic,
        unattended: is_unattended.then_some(true),
        process: event.process.or_else(|| Some(process::find(details.process?)?.to_string())),
        status_file: details.status_file,
        title: details.title,
        hook_event_name: event.hook_event_name,
        session_id: event.session_id,
        cwd: event.cwd,
        stop_hook_active: event.stop_hook_active,
        tool_use_id: event.tool_use_id,
        tool_name: event.tool_name,
        tool_input_hash: if has_run { event.tool_input.as_ref().map(fingerprint) } else { None },
        source: event.source,
        reason: event.reason,
        agent_id: event.agent_id,
    })
}

/// Returns a hash that identifies a tool call by its input.
pub(super) fn fingerprint(input: &Value) -> String {
    let hash = Sha256::digest(input.to_string());
    data_encoding::HEXLOWER.encode(hash.get(..8).unwrap_or_default())
}

/// The start of a prompt, decoded lossily, because JSON can contain an unpaired surrogate.
#[derive(Debug, Default)]
struct PromptPrefix(String);

impl<'de> Deserialize<'de> for PromptPrefix {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(PromptPrefixVisitor)
    }
}

struct PromptPrefixVisitor;

impl<'de> Visitor<'de> for PromptPrefixVisitor {
    type Value = PromptPrefix;

    fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("a text")
    }

    fn visit_bytes<E: Error>(self, text: &[u8]) -> Result<PromptPrefix, E> {
        let beginning = text.get(..PROMPT_BYTES_MAX).unwrap_or(text);
        Ok(PromptPrefix(String::from_utf8_lossy(beginning).into_owned()))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<PromptPrefix, E> {
        self.visit_bytes(text.as_bytes())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<PromptPrefix, A::Error> {
        while parts.next_element::<IgnoredAny>()?.is_some() {}
        Ok(PromptPrefix::default())
    }
}

#[cfg(test)]
mod tests {
    use nexus_contract::agents::AgentKind;

    use super::*;

    fn read_text(client: AgentKind, text: &str) -> Option<HookInput> {
        read(text.as_bytes(), nexus_vendors::hooks_of(client).unwrap(), &Environment::default())
    }

    #[test]
    fn invalid_events_are_ignored() {
        for text in ["", "{", "[]", "7", "{}", r#"{"session_id": "s"}"#, r#"{"session_id": 7}"#] {
            assert_eq!(read_text(AgentKind::Claude, text), None, "{text}");
        }
        assert_eq!(
            read(
                &b"\xff\xfe"[..],
                nexus_vendors::hooks_of(AgentKind::Codex).unwrap(),
                &Environment::default()
            ),
            None
        );
    }

    #[test]
    fn prompts_are_classified_but_not_forwarded() {
        let reported = |client, prompt: &str| {
            let event = r#""hook_event_name": "UserPromptSubmit", "session_id": "s""#;
            let text = format!("{{{event}, \"prompt\": {prompt}}}");
            let input = read_text(client, &text).unwrap_or_else(|| panic!("{prompt}"));
            (input.automatic, input.title)
        };
        use AgentKind::{Claude, Codex};
        let notice = format!("\"{NOTICE} 1 new message\"");
        for (client, prompt, automatic) in [
            (Claude, "\"mend it\"", false),
            (Claude, "\"<task-notification>\\n<event>x</event>\"", true),
            (Claude, "\"half an emoji \\ud83d\"", false),
            (Claude, "null", false),
            (Claude, "[{\"type\": \"text\"}]", false),
            (Claude, &notice, true),
            (Codex, &notice, true),
            (Codex, "\"fix it\"", false),
        ] {
            assert_eq!(reported(client, prompt), (Some(automatic), None), "{prompt}");
        }
    }

    #[test]
    fn events_of_other_agents_are_translated() {
        use AgentKind::{Copilot, Gemini, Qwen};
        let environment = Environment {
            variable: |name| (name == "COPILOT_CLI").then(|| "1".to_owned()),
            parent: Some(std::process::id()),
        };
        let prompt = |is_automatic| Some((USER_PROMPT_SUBMIT, Some(is_automatic)));
        let idle = r#""notification_type": "idle_prompt""#;
        for (client, name, fields, expected) in [
            (Gemini, "BeforeAgent", r#""prompt": "fix the lid""#, prompt(false)),
            (Gemini, "BeforeAgent", r#""prompt": "[nexus] 1 new message""#, prompt(true)),
            (Gemini, "BeforeTool", r#""tool_name": "replace""#, Some(("PreToolUse", None))),
            (Gemini, "AfterAgent", r#""prompt": "fix the lid""#, Some((STOP, None))),
            (
                Qwen,
                USER_PROMPT_SUBMIT,
                r#""prompt": "go", "submitted_prompt": "go""#,
                prompt(false),
            ),
            (Qwen, USER_PROMPT_SUBMIT, r#""prompt": "said another hook""#, prompt(true)),
            (Qwen, USER_PROMPT_SUBMIT, r#""prompt": """#, None),
            (Qwen, "Notification", idle, Some((INTERRUPT, None))),
            (Copilot, STOP, r#""stop_reason": "end_turn""#, Some((STOP, None))),
            (Copilot, STOP, r#""agent_id": "s", "parent_agent_id": "p""#, None),
        ] {
            let text = format!(r#"{{"hook_event_name": "{name}", "session_id": "s", {fields}}}"#);
            let hooks = nexus_vendors::hooks_of(client).unwrap();
            let input = read(text.as_bytes(), hooks, &environment);
            let reported = input.as_ref().map(|it| (it.hook_event_name.as_str(), it.automatic));
            assert_eq!(reported, expected, "{text}");
            assert!(input.is_none_or(|input| input.process.is_some()), "{text}");
        }
    }

    #[test]
    fn generated_thread_names_are_not_reported() {
        let folder = tempfile::tempdir().unwrap();
        let index = r#"{"id":"s","thread_name":"Migrate with password hunter2"}"#;
        std::fs::write(folder.path().join("session_index.jsonl"), index).unwrap();
        let stop = serde_json::json!({
            "hook_event_name": "Stop", "session_id": "s",
            "transcript_path": folder.path().join("rollout.jsonl"),
        });
        assert_eq!(read_text(AgentKind::Codex, &stop.to_string()).unwrap().title, None);
    }

    #[test]
    fn codex_exec_is_reported_as_unattended() {
        let folder = tempfile::tempdir().unwrap();
        let record = folder.path().join("rollout.jsonl");
        let reported = |source: &str| {
            std::fs::write(&record, format!("{{\"payload\":{{\"source\":\"{source}\"}}}}"))
                .unwrap();
            let text = serde_json::json!({
                "hook_event_name": "Stop", "session_id": "s", "transcript_path": record,
            });
            read_text(AgentKind::Codex, &text.to_string()).unwrap().unattended
        };
        assert_eq!((reported("exec"), reported("cli")), (Some(true), None));
    }
}
