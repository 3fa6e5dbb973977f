//! Finds the final message and the structured result of a turn of Claude Code.

use serde_json::Value;

use crate::driver::Event;
use crate::driver::events::{message_text, text_at};

/// The tool that `--json-schema` adds.
pub(in crate::claude) const TOOL: &str = "StructuredOutput";
/// The tag of the prompt with which Claude Code asks for a call of that tool.
const REMINDER_TAG: &str = "[structured-output-enforce]";
/// The start of the prompt with which Claude Code continues a message that hit the token limit.
const CONTINUATION: &str = "Output token limit hit";

/// The last message so far. Claude Code's own prompts can split it in two.
#[derive(Debug, Default)]
pub(super) struct LastMessage {
    text: String,
    /// The text between it and the next message, if that continues it.
    separator: Option<&'static str>,
    is_joined: bool,
}

impl LastMessage {
    /// Handles a line of the main agent, and returns the events that precede the end of its turn.
    pub(super) fn on_line(&mut self, line: &Value) -> Option<Event> {
        let text = message_text(line);
        match text_at(line, "/type") {
            "user" if text.starts_with(CONTINUATION) => self.separator = Some(""),
            "user" if text.starts_with(REMINDER_TAG) => self.separator = Some("\n\n"),
            "user" => *self = Self::default(),
            "assistant" if !text.is_empty() => {
                self.is_joined = self.separator.is_some();
                match self.separator.take() {
                    Some(separator) => self.text.extend([separator, &text]),
                    None => self.text = text,
                }
            }
            "result" => {
                let last = std::mem::take(self);
                if let Some(ending) = line.get("structured_output").filter(|it| it.is_object()) {
                    return Some(Event::Ending(ending.clone()));
                }
                return last.is_joined.then(|| Event::FinalMessage(last.text.trim().to_owned()));
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn final_event(lines: &[(&str, &str)]) -> Option<Event> {
        let mut last = LastMessage::default();
        for (kind, text) in lines {
            let content = json!([{"type": "text", "text": text}]);
            last.on_line(&json!({"type": kind, "message": {"content": content}}));
        }
        last.on_line(&json!({"type": "result"}))
    }

    #[test]
    fn message_that_the_token_limit_cut_is_joined_without_a_separator() {
        let lines = [
            ("assistant", "I will look."),
            ("user", ""),
            ("assistant", "src/ca"),
            ("user", "Output token limit hit. Resume directly"),
            ("assistant", "rt.py"),
        ];
        assert_eq!(final_event(&lines), Some(Event::FinalMessage("src/cart.py".to_owned())));
        assert_eq!(final_event(&lines[..3]), None);
    }
}
