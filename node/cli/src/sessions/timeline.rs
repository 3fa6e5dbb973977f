//! Prints a session with the results of its tool calls.

use nexus_contract::agents::Session;
use nexus_contract::coding::PATH_SESSIONS;
use nexus_contract::timeline::{Content, Entry, Timeline, ToolKind, ToolStatus, ToolUse};

use crate::Failure;
use crate::machine::MachineArgs;
use crate::out::Out;

/// The number of characters that are printed of a command's output.
const OUTPUT_CHARS_MAX: usize = 400;

/// Fetches the entries from the message with the index `first` on.
pub(super) async fn read(
    machine: &MachineArgs,
    session: &Session,
    first: u32,
) -> Result<Vec<Entry>, Failure> {
    let path = format!("{PATH_SESSIONS}/{}/{}/timeline", session.agent.id(), session.id);
    let mut entries = Vec::new();
    let mut before = None::<String>;
    loop {
        let mut query = vec![("device", session.device.as_deref().unwrap_or_default())];
        query.extend(before.as_deref().map(|before| ("before", before)));
        let page: Timeline = machine.local.node()?.get(&machine.path(&path, &query)).await?;
        let is_enough = page.entries.first().is_some_and(|entry| entry.place < first);
        entries.splice(..0, page.entries.into_iter().filter(|entry| entry.place >= first));
        before = if is_enough { None } else { page.earlier.map(|position| position.to_string()) };
        if before.is_none() {
            return Ok(entries);
        }
    }
}

/// Prints entries, each message under the name of its speaker.
pub(super) fn show(entries: &[Entry], session: &Session, out: &mut Out) {
    let mut last = None;
    for entry in entries {
        let (speaker, text) = match &entry.content {
            Content::User(text) => ("You", text.clone()),
            Content::Notice(text) => ("nexus", text.clone()),
            Content::Agent(text) => (session.agent.name(), text.clone()),
            Content::Tool(call) => (session.agent.name(), describe(call)),
        };
        if last.replace((speaker, entry.place)) != Some((speaker, entry.place)) {
            out.line(&format!("{speaker}:"));
        }
        text.lines().for_each(|line| out.line(&format!("  {line}")));
    }
}

fn describe(call: &ToolUse) -> String {
    let has_failed = call.status == ToolStatus::Failed;
    let outcome = match call.exit_code {
        _ if !has_failed => String::new(),
        Some(code) => format!(" (failed with exit code {code})"),
        None => " (failed)".to_owned(),
    };
    let separator = if call.summary.is_empty() { "" } else { ": " };
    let mut lines = vec![format!("> {}{separator}{}{outcome}", call.name, call.summary)];
    if has_failed || call.kind == ToolKind::Command {
        let source = "Open this call in the web UI to see more.";
        let output = nexus_text::shorten(call.output.trim_end(), OUTPUT_CHARS_MAX, source);
        lines.extend(output.lines().map(|line| format!("    {line}")));
    }
    lines.join("\n")
}
