//! A summary of a session for an agent that cannot resume it: the end of its transcript.

use std::time::UNIX_EPOCH;

use nexus_contract::agents::{AgentKind, Role, SessionMessage};
use nexus_rt::secrets::redact;
use nexus_vendors::sessions::text::one_line;

use crate::sessions::{Page, Sessions};

/// Maximum length of a summary. It shares a prompt of 20,000 characters with the task.
const SUMMARY_CHARS_MAX: usize = 4_000;
const MESSAGES_MAX: usize = 100;
const MESSAGE_CHARS_MAX: usize = 600;
const STEP_CHARS_MAX: usize = 160;

/// Returns the last messages and tool calls of a session on this machine, one per line; `None` if
/// the session is missing, or its agent has done nothing yet.
#[must_use]
pub fn summarize(sessions: &Sessions, agent: AgentKind, id: &str) -> Option<String> {
    let page = Page { before: None, limit: MESSAGES_MAX };
    // The time affects only the session's status.
    let messages = sessions.read(agent, id, page, UNIX_EPOCH)?.transcript;
    messages.iter().any(|message| message.role == Role::Assistant).then(|| last_lines(&messages))
}

fn last_lines(messages: &[SessionMessage]) -> String {
    let mut lines = Vec::new();
    for message in messages {
        let speaker = match message.role {
            Role::User => "Prompt",
            Role::Assistant => "Agent",
        };
        let text = one_line(&redact(&message.plain_text()), MESSAGE_CHARS_MAX);
        lines.extend((!text.is_empty()).then(|| format!("{speaker}: {text}")));
        let steps = message.steps.iter().map(|step| one_line(&redact(step), STEP_CHARS_MAX));
        lines.extend(steps.map(|step| format!("Tool call: {step}")));
    }
    let mut chars = 0;
    let too_old = lines.iter().rposition(|line| {
        chars += line.chars().count() + 1;
        chars > SUMMARY_CHARS_MAX
    });
    lines.split_off(too_old.map_or(0, |last| last + 1)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_session_is_cut_to_its_latest_lines() {
        let message = |number: usize| SessionMessage {
            role: Role::Assistant,
            text: format!("step {number}\n{}", "ü".repeat(900)),
            steps: vec![format!("Bash: make {number}")],
        };
        let summary = last_lines(&(0..50).map(message).collect::<Vec<_>>());
        assert!(summary.chars().count() <= SUMMARY_CHARS_MAX);
        assert!(summary.contains("Agent: step 49") && !summary.contains("step 40"), "{summary}");
        assert!(summary.ends_with("Tool call: Bash: make 49"), "{summary}");
    }
}
