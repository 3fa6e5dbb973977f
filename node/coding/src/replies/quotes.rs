//! Quotes the messages of a room in a prompt, as untrusted text.

use nexus_domain::chat::Message;
use nexus_domain::people;
use nexus_node_format::names::shown_name;

/// Quotes the newest messages that fit into `total_max` characters, oldest first.
pub(crate) fn newest(messages: &[Message], each_max: usize, total_max: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut length = 0;
    for line in messages.iter().rev().map(|message| quote(message, each_max)) {
        length += line.chars().count() + 1;
        if length > total_max {
            break;
        }
        lines.insert(0, line);
    }
    lines
}

/// Returns a message as one line.
pub(crate) fn quote(message: &Message, chars_max: usize) -> String {
    let name = shown_name(&message.from, message.sender_name.as_deref().unwrap_or_default());
    let kind = if people::is_person(&message.from) { "person" } else { "not a person" };
    format!("#{} {name} ({kind}): {}", message.id, quote_text(&message.text, chars_max))
}

/// Returns a text as a JSON string, which cannot end the quotation, begin another paragraph, or
/// imitate the markup of a client.
pub(crate) fn quote_text(original: &str, chars_max: usize) -> String {
    let mut text = String::new();
    let mut length = 0;
    for (count, letter) in original.chars().enumerate() {
        if length >= chars_max {
            return format!("\"{text}…\" ({} more characters)", original.chars().count() - count);
        }
        let escaped = match letter {
            '"' | '\\' | '\n' | '\t' => letter.escape_default().to_string(),
            '<' => "\\u003c".to_owned(),
            _ if letter.is_control() || letter.is_whitespace() => " ".to_owned(),
            _ => letter.to_string(),
        };
        length += escaped.chars().count();
        text.push_str(&escaped);
    }
    format!("\"{text}\"")
}
