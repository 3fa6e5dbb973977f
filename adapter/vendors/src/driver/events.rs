//! What programs say, in one language.

use std::path::PathBuf;

use nexus_contract::agents::{Phase, Usage};
use serde_json::Value;

/// What a line says.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Said {
    /// The program has named its session.
    Session { id: String, model: Option<String> },
    /// The present message goes on.
    Part(String),
    /// The whole of the present message, also of what came in parts.
    Message(String),
    /// A whole message, which may repeat everything that was said before it.
    Answer(String),
    /// The use of a tool; it is counted once, at its begin or its end.
    Tool { phase: Phase, text: String, counts: bool },
    /// The agent wants to do something that somebody has to allow, or asks a question.
    Asks(Wish),
    /// It does not want to know any more.
    Withdraws(String),
    /// Something went wrong, and the turn goes on.
    Trouble(String),
    /// What the turn has cost since it last said so.
    Used(Usage),
    /// The program waits for this line.
    Expects(String),
    /// The turn is over: with a text that may hold what no message said, or with an error.
    Over(Result<String, String>),
}

/// Something that somebody has to allow or to answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wish {
    /// By which the program knows the answer.
    pub(crate) id: String,
    pub(crate) tool: String,
    pub(crate) input: Value,
    /// The session and its folder, if it is not the one that is spoken about.
    pub(crate) place: Option<(String, PathBuf)>,
}

/// What somebody has decided.
#[derive(Debug, Clone, PartialEq)]
pub enum Decision {
    /// The agent may do it, with this input.
    Allow(Value),
    /// It may not, for this reason.
    Deny(String),
}

/// Returns a text at a place in a value; an empty one if there is none.
pub(super) fn text_at<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns a number at a place in a value; 0 if there is none.
pub(super) fn count_at(value: &Value, pointer: &str) -> u64 {
    value.pointer(pointer).and_then(Value::as_u64).unwrap_or_default()
}

/// Returns the text of a message, whose blocks belong together.
pub(super) fn message_text(line: &Value) -> String {
    let blocks = line.pointer("/message/content").and_then(Value::as_array);
    let texts = blocks.into_iter().flatten().filter(|block| text_at(block, "/type") == "text");
    texts.map(|block| text_at(block, "/text")).collect()
}

/// Says what a tool is used for, with the first argument that tells it.
pub(super) fn tool_label(name: &str, arguments: &Value) -> String {
    const TELLING: [&str; 6] = ["command", "path", "file_path", "pattern", "query", "url"];
    let mut details = TELLING.iter().filter_map(|key| arguments.get(key)?.as_str());
    match details.next() {
        Some(detail) => format!("{name}: {}", step_text(detail)),
        None => name.to_owned(),
    }
}

/// Returns the text of a run's step. A text over the limit ends with the number of omitted
/// characters.
pub(super) fn step_text(text: &str) -> String {
    const CHARACTERS_MAX: usize = 4_000;
    let shown: String = text.chars().take(CHARACTERS_MAX).collect();
    let shown = nexus_rt::terminal::revealed(&shown);
    match text.chars().count().saturating_sub(CHARACTERS_MAX) {
        0 => shown,
        omitted => format!("{shown} [{omitted} more characters not shown]"),
    }
}

/// Returns how a turn ended according to a `result` of Claude Code or Cursor.
pub(super) fn result(line: &Value) -> Said {
    let subtype = text_at(line, "/subtype");
    let is_error = line.get("is_error").and_then(Value::as_bool).unwrap_or_default();
    if !is_error && (subtype == "success" || subtype.is_empty()) {
        return Said::Over(Ok(text_at(line, "/result").to_owned()));
    }
    failure(line)
}

/// Returns the end of a turn whose `result` is no success, with the best reason in it.
pub(super) fn failure(line: &Value) -> Said {
    let errors = line.get("errors").and_then(Value::as_array).into_iter().flatten();
    let errors: Vec<_> = errors.filter_map(Value::as_str).collect();
    let reasons = [text_at(line, "/result"), &errors.join("; "), text_at(line, "/subtype")];
    let reason = reasons.into_iter().find(|text| !text.is_empty()).unwrap_or("no reason given");
    Said::Over(Err(reason.to_owned()))
}
