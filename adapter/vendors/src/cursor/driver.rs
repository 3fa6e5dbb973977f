//! Cursor: `cursor-agent -p --output-format stream-json --stream-partial-output`.

use std::ffi::OsString;

use nexus_contract::agents::{PermissionMode, Phase};
use serde_json::Value;

use crate::driver::events::{message_text, result, text_at, tool_label};
use crate::driver::{Driver, Event, Protocol, Turn};

/// Cursor accepts any session id, and then answers without that session's history.
#[derive(Debug)]
pub(crate) struct CursorDriver;

impl Driver for CursorDriver {
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString> {
        let mut all = vec!["-p", "--output-format", "stream-json", "--stream-partial-output"];
        // Without this flag it exits in any folder that was not trusted interactively.
        all.push("--trust");
        // Cursor either asks for every command or for none.
        all.extend((turn.permission_mode == PermissionMode::Full).then_some("--force"));
        if turn.permission_mode == PermissionMode::ReadOnly {
            all.extend(["--mode", "ask"]);
        }
        all.extend(turn.session.into_iter().flat_map(|id| ["--resume", id]));
        let model = turn.model_option();
        all.extend(model.as_deref());
        let mut all: Vec<_> = all.into_iter().map(OsString::from).collect();
        all.extend(["--workspace".into(), turn.folder.into(), "--".into(), turn.text.into()]);
        all
    }

    fn protocol(&self, _turn: &Turn<'_>) -> Box<dyn Protocol> {
        Box::new(OutputParser)
    }
}

#[derive(Debug)]
struct OutputParser;

impl Protocol for OutputParser {
    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        read(line)
    }
}

fn read(line: &Value) -> Vec<Event> {
    let events = match text_at(line, "/type") {
        "system" if text_at(line, "/subtype") == "init" => {
            let ids = [text_at(line, "/session_id"), text_at(line, "/chat_id")];
            let id = ids.into_iter().find(|id| !id.is_empty()).unwrap_or_default();
            let model = line.get("model").and_then(Value::as_str).map(str::to_owned);
            Some(Event::Session { id: id.to_owned(), model })
        }
        "assistant" => message(line),
        "tool_call" => tool(line),
        "result" => Some(result(line)),
        _ => None,
    };
    events.into_iter().collect()
}

/// A delta has a timestamp. A repetition of the deltas also has a call id. The final message has
/// neither, and may repeat the whole answer.
fn message(line: &Value) -> Option<Event> {
    let text = message_text(line);
    if text.is_empty() {
        return None;
    }
    Some(match (line.get("timestamp_ms"), line.get("model_call_id")) {
        (Some(_), None) => Event::Delta(text),
        (Some(_), Some(_)) => Event::Message(text),
        (None, _) => Event::Answer(text),
    })
}

fn tool(line: &Value) -> Option<Event> {
    let phase = match text_at(line, "/subtype") {
        "started" => Phase::Started,
        "completed" => Phase::Completed,
        _ => return None,
    };
    let (name, call) =
        line.get("tool_call")?.as_object()?.iter().find(|(_, call)| call.is_object())?;
    let name = name.trim_end_matches("ToolCall").replace('_', " ");
    let text = tool_label(&name, call.get("args").unwrap_or(&Value::Null));
    Some(Event::Tool { phase, text, counts: phase == Phase::Started })
}
