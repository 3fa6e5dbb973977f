//! The hooks of Qwen Code. A waiter that they spawn wakes an idle session through its socket.

use std::path::Path;

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::{INTERRUPT, Process, USER_PROMPT_SUBMIT};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::INFO;
use super::inbox::Inbox;
use crate::hooks::{Details, Environment, HookInfo, Hooks, IdentitySource, Translation, Wake};
use crate::sessions::tools::text;
use crate::sessions::value::Field;
use crate::sessions::{Lookup, tail};

pub(super) const NOTIFICATION: &str = "Notification";
/// The notification that the terminal waits for input.
pub(super) const IDLE_PROMPT: &str = "idle_prompt";

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Qwen,
    mcp_client: "qwen-cli",
    // The server's `QWEN_CODE_SESSION_ID` is stale after `/clear`.
    identity: IdentitySource::ParentProcess,
    can_be_woken: true,
    needs_waiter: true,
    delays_dialog: false,
    // Qwen Code would show its model the reason in place of the tool's output.
    can_end_turn_after_tool: false,
    tracks_processes: true,
    wake_fix: "type a prompt in its terminal; if that does not help, remove \
               agents.crossSessionMessaging from the settings of Qwen Code, and restart it",
};

#[derive(Debug)]
pub(super) struct QwenHooks;

#[derive(Deserialize)]
struct Event<'a> {
    #[serde(borrow, default)]
    notification_type: Field<'a>,
    #[serde(borrow, default)]
    prompt: Field<'a>,
    /// Present only if the user typed the prompt.
    submitted_prompt: Option<IgnoredAny>,
}

impl Hooks for QwenHooks {
    fn info(&self) -> &'static HookInfo {
        &HOOK_INFO
    }

    /// A prompt event also follows each tool result. If it counted as the user's, it would reset
    /// the limit of automatic turns, and two agents could wake each other forever.
    fn translate_event(&self, _: &Environment, name: &str, event: &[u8]) -> Translation {
        if ![NOTIFICATION, USER_PROMPT_SUBMIT].contains(&name) {
            return Translation::Unchanged;
        }
        let Ok(event) = serde_json::from_slice::<Event<'_>>(event) else {
            return Translation::Unchanged;
        };
        if event.notification_type.text() == IDLE_PROMPT {
            Translation::Renamed(INTERRUPT)
        } else if event.submitted_prompt.is_some() {
            Translation::Unchanged
        } else if event.prompt.text().is_empty() {
            Translation::Ignored
        } else {
            Translation::GeneratedPrompt
        }
    }

    fn has_one_session_per_process(&self) -> bool {
        true
    }

    fn details(&self, environment: &Environment, transcript: Option<&Path>) -> Details {
        let mut details = environment.parent_details();
        let record = environment.parent.and_then(|process| record(environment, process));
        details.is_unattended |=
            record.is_some_and(|it| !["tui", ""].contains(&text(&it, "/kind")));
        details.title = transcript.and_then(user_title);
        details
    }

    fn wake(
        &self,
        environment: &Environment,
        process: Option<&Process>,
        session: &str,
        message: &str,
    ) -> Wake {
        // Qwen Code would silently drop a message for a session that it has left.
        let record = process.and_then(|process| record(environment, process.id));
        let is_open = record.is_none_or(|record| text(&record, "/sessionId") == session);
        match Inbox::of(environment) {
            Some(inbox) if is_open && inbox.send(session, message).is_ok() => Wake::Delivered,
            Some(_) | None => Wake::Failed,
        }
    }

    /// Every turn is followed by an event, so none needs a waiter from its start.
    fn wants_waiter_after(&self, environment: &Environment, event: &str, _session: &str) -> bool {
        event != USER_PROMPT_SUBMIT && Inbox::of(environment).is_some()
    }
}

/// Reads the record that a process with a single session publishes about itself.
fn record(environment: &Environment, process: u32) -> Option<Value> {
    let folder = environment.home(&INFO)?.join("sessions");
    Lookup::read_json(&folder, &folder.join(format!("{process}.json")))
}

/// Returns the title that the user chose. Qwen Code repeats it near the end of the transcript.
fn user_title(transcript: &Path) -> Option<String> {
    let lines = tail::read(transcript);
    let is_title = |line: &Value| text(line, "/subtype") == "custom_title";
    let line = tail::lines_with(&lines, "\"custom_title\"").find(is_title)?;
    let title = text(&line, "/systemPayload/customTitle");
    let is_chosen = text(&line, "/systemPayload/titleSource") == "manual";
    is_chosen.then(|| title.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_titles_that_the_user_chose_are_reported() {
        let transcript = tempfile::NamedTempFile::new().unwrap();
        for (title, source, expected) in
            [("My lid", "manual", Some("My lid")), ("Migrate with password hunter2", "auto", None)]
        {
            let payload = json!({"customTitle": title, "titleSource": source});
            let line =
                json!({"type": "system", "subtype": "custom_title", "systemPayload": payload});
            std::fs::write(transcript.path(), format!("{line}\n{{\"half\": ")).unwrap();
            assert_eq!(user_title(transcript.path()).as_deref(), expected, "{title}");
        }
    }
}
