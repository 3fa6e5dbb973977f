//! Messages and meetings as Markdown and JSON, for exports.

use std::fmt::Write as _;

use nexus_contract::chat::Category;
use nexus_contract::meetings::Meeting;
use nexus_domain::command::Room;
use nexus_domain::{Fault, Read, chat};
use nexus_node_format::time;
use serde::Serialize;

/// A message of any kind.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExportedMessage {
    /// The number of the message.
    pub id: u64,
    /// The time of sending.
    pub timestamp: String,
    /// The author's id.
    pub from: String,
    /// The author's name at that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender_name: Option<String>,
    /// The recipient of a direct message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The direct message that it answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<u64>,
    /// The kind, as its author gave it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub category: Option<Category>,
    /// The text.
    pub text: String,
}

impl ExportedMessage {
    /// Appends the message to a Markdown transcript.
    fn append_to(&self, text: &mut String) {
        let Self { id, timestamp, from, text: body, .. } = self;
        let name = self.sender_name.as_deref().unwrap_or(from);
        let to = self.to.as_ref().map(|to| format!(" to {to}")).unwrap_or_default();
        let kind = self.category.map(|kind| format!(", {}", json_name(&kind))).unwrap_or_default();
        let body = fenced(body);
        // Writing into a `String` cannot fail.
        write!(text, "**{name}**{to}, #{id}, {timestamp}{kind}\n\n{body}\n\n").ok();
    }
}

/// Puts a text into a code block that it cannot end. It can then neither pose as another message,
/// nor hide the next ones.
pub fn fenced(text: &str) -> String {
    let longest = text.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}\n{text}\n{fence}")
}

/// Returns a title as one line of Markdown without HTML.
pub fn heading(title: &str) -> String {
    title.replace(['\n', '\r'], " ").replace('<', "&lt;")
}

/// Formats messages as Markdown.
pub fn transcript(title: &str, messages: &[ExportedMessage]) -> String {
    let mut text = format!("# {}\n\n", heading(title));
    messages.iter().for_each(|message| message.append_to(&mut text));
    text
}

/// Formats a meeting and its messages as Markdown.
pub fn meeting_transcript(meeting: &Meeting, messages: &[ExportedMessage]) -> String {
    let mut text = transcript(&meeting.topic, messages);
    let ended = meeting.end_time.as_ref().map(|at| format!(" to {at}")).unwrap_or_default();
    let start = &meeting.start_time;
    let participants = meeting.participants.join(", ");
    write!(text, "From {start}{ended}, with {participants}\n\n").ok();
    if let Some(summary) = &meeting.summary {
        write!(text, "## Outcome\n\n{}\n", fenced(summary)).ok();
    }
    text
}

/// Returns all messages of a room.
///
/// # Errors
/// If the local state cannot be read.
pub fn room_messages(state: &dyn Read, room: &Room) -> Result<Vec<ExportedMessage>, Fault> {
    let mut messages = Vec::new();
    let mut last = 0;
    loop {
        let page = chat::after(state, room, last, usize::MAX)?;
        let Some(message) = page.last() else { return Ok(messages) };
        last = message.id;
        messages.extend(page.into_iter().map(|message| ExportedMessage {
            id: message.id,
            timestamp: time::text(message.at),
            from: message.from,
            sender_name: message.sender_name,
            to: None,
            reply_to: None,
            category: super::chat::from_command(message.category),
            text: message.text,
        }));
    }
}

/// Returns the JSON name of an enum value.
pub fn json_name(value: &impl Serialize) -> String {
    let json = serde_json::to_value(value).unwrap_or_default();
    json.as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_end_its_fence() {
        assert_eq!(fenced("---\n**ben** <!--"), "```\n---\n**ben** <!--\n```");
        assert_eq!(fenced("a\n````\nb `c`"), "`````\na\n````\nb `c`\n`````");
        assert_eq!(heading("a\n# b <!--"), "a # b &lt;!--");
    }
}
