//! The events that all drivers produce, and helpers for parsing JSON lines.

use std::path::PathBuf;

use nexus_contract::agents::{Outage, Phase, Usage};
use serde_json::Value;

/// The meaning of a line of an agent's output.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The agent named its session.
    Session {
        /// The session's id.
        id: String,
        /// The model, if the agent names it.
        model: Option<String>,
    },
    /// The next part of the current message.
    Delta(String),
    /// The complete current message, including any earlier deltas.
    Message(String),
    /// A complete message that may repeat all earlier messages of the turn.
    Answer(String),
    /// The turn's final message, if that is more than its last [`Self::Message`].
    FinalMessage(String),
    /// The structured result that [`super::Turn::schema`] has asked for.
    Ending(Value),
    /// The background commands that the end of the turn stops.
    StoppedWork(Vec<String>),
    /// The model provider has answered with an unknown error, so the turn is about to fail.
    UnknownApiError,
    /// A tool call started or ended.
    Tool {
        /// The start or the end.
        phase: Phase,
        /// A one-line description.
        text: String,
        /// True for exactly one event of each call.
        counts: bool,
    },
    /// The agent needs an approval, or the answer to a question.
    ApprovalRequested(ApprovalRequest),
    /// The request with this id needs no answer any more.
    ApprovalWithdrawn(String),
    /// An error that does not end the turn.
    Warning(String),
    /// Tokens used since the last such event.
    Usage(Usage),
    /// The model is unavailable, so the turn is about to fail.
    Outage(Outage),
    /// The agent does not have the session to resume, so the turn is about to fail.
    UnknownSession,
    /// The agent can resume no session, so its next turn would start without this one's history.
    CannotResume,
    /// A line that must be sent to the agent.
    Send(String),
    /// The turn ended, with its final text or an error.
    Finished(Result<String, String>),
}

/// A tool call that needs approval, or a question for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApprovalRequest {
    /// The id that the answer must carry.
    pub id: String,
    /// The tool's name.
    pub tool: String,
    /// The tool's input.
    pub input: Value,
    /// The session and its folder, if the request comes from a session other than the turn's.
    pub origin: Option<(String, PathBuf)>,
}

/// The answer to an [`ApprovalRequest`].
#[derive(Debug, Clone, PartialEq)]
pub enum Decision {
    /// Allows the call, with this input.
    Allow(Value),
    /// Denies the call, for this reason.
    Deny(String),
    /// Denies the call, with words of a person that must reach the model.
    DenyWithReason(String),
}

/// Returns the text for people in a structured result.
pub fn summary_of(ending: &Value) -> &str {
    ending.get("summary").or_else(|| ending.get("text")).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the text for people, if a stored message is a structured result. A session file does not
/// record the schema, so a result is recognized by having exactly the fields of one of nexus's
/// schemas, and a choice that this schema offers.
pub fn summary_of_stored(message: &str) -> Option<String> {
    const OUTCOMES: &[&str] = &["done", "partial", "question", "waiting", "gave_up"];
    /// The field that has a choice, its values, and the other fields.
    const SHAPES: [(&str, &[&str], &[&str]); 4] = [
        ("outcome", OUTCOMES, &["summary", "commit_message"]),
        ("outcome", OUTCOMES, &["summary", "subtasks"]),
        ("verdict", &["pass", "request_changes"], &["summary", "comments"]),
        ("action", &["say", "draft", "endorse", "object"], &["text"]),
    ];
    if !message.starts_with('{') {
        return None;
    }
    let ending: Value = serde_json::from_str(message).ok()?;
    let fields = ending.as_object()?;
    let is_result = SHAPES.into_iter().any(|(choice, values, others)| {
        fields.len() == others.len() + 1
            && fields.get(choice).and_then(Value::as_str).is_some_and(|it| values.contains(&it))
            && others.iter().all(|name| fields.contains_key(*name))
    });
    is_result.then(|| summary_of(&ending).trim().to_owned())
}

/// Returns the string at a JSON pointer; empty if there is none.
pub(crate) fn text_at<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the number at a JSON pointer; 0 if there is none.
pub(crate) fn count_at(value: &Value, pointer: &str) -> u64 {
    value.pointer(pointer).and_then(Value::as_u64).unwrap_or_default()
}

/// Joins the text blocks of a message.
pub(crate) fn message_text(line: &Value) -> String {
    let blocks = line.pointer("/message/content").and_then(Value::as_array);
    let texts = blocks.into_iter().flatten().filter(|block| text_at(block, "/type") == "text");
    texts.map(|block| text_at(block, "/text")).collect()
}

/// Describes a tool call by its name and its most informative argument.
pub(crate) fn tool_label(name: &str, arguments: &Value) -> String {
    const DETAIL_KEYS: [&str; 6] = ["command", "path", "file_path", "pattern", "query", "url"];
    let mut details = DETAIL_KEYS.iter().filter_map(|key| arguments.get(key)?.as_str());
    match details.next() {
        Some(detail) => format!("{name}: {}", step_text(detail)),
        None => name.to_owned(),
    }
}

/// Returns the text of a run's step. A text over the limit ends with the number of omitted
/// characters.
pub(crate) fn step_text(text: &str) -> String {
    const CHARACTERS_MAX: usize = 4_000;
    let shown: String = text.chars().take(CHARACTERS_MAX).collect();
    let shown = nexus_rt::terminal::revealed(&shown);
    match text.chars().count().saturating_sub(CHARACTERS_MAX) {
        0 => shown,
        omitted => format!("{shown} [{omitted} more characters not shown]"),
    }
}

/// Parses a `result` line of the `stream-json` format.
pub(crate) fn result(line: &Value) -> Event {
    let subtype = text_at(line, "/subtype");
    let is_error = line.get("is_error").and_then(Value::as_bool).unwrap_or_default();
    if !is_error && (subtype == "success" || subtype.is_empty()) {
        return Event::Finished(Ok(text_at(line, "/result").to_owned()));
    }
    failure(line)
}

/// Parses a failed `result` line, with the most specific reason that it has.
pub(crate) fn failure(line: &Value) -> Event {
    let errors = line.get("errors").and_then(Value::as_array).into_iter().flatten();
    let errors: Vec<_> = errors.filter_map(Value::as_str).collect();
    let reasons = [text_at(line, "/result"), &errors.join("; "), text_at(line, "/subtype")];
    let reason = reasons.into_iter().find(|text| !text.is_empty()).unwrap_or("no reason given");
    Event::Finished(Err(reason.to_owned()))
}
