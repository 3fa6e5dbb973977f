//! The tool calls and results in a line of a session file, and the parts that formats share.

use std::path::Path;

use jiff::Timestamp;
use nexus_contract::timeline::{FileEdit, ToolKind, ToolStatus, ToolUse};
use serde_json::Value;

use super::text::one_line;

/// Maximum length of a summary.
const SUMMARY_CHARS: usize = 300;
/// The arguments that describe a call, best first.
const SUMMARY_KEYS: [&str; 8] =
    ["pattern", "query", "file_path", "path", "notebook_path", "url", "description", "action"];
/// The endings of the name under which agents know the MCP server of nexus.
const NEXUS_SERVERS: [&str; 2] = ["n2n-nexus", "n2n_nexus"];

/// The time of a line, and its tool calls and results.
#[derive(Debug, Default, PartialEq)]
pub struct ToolLine {
    /// The time, in seconds since 1970.
    pub at: Option<f64>,
    /// The calls and results, each with the id that links them. An empty id links nothing.
    pub events: Vec<(String, ToolEvent)>,
}

/// The start or the end of a tool call.
#[derive(Debug, PartialEq, Eq)]
pub enum ToolEvent {
    /// A call.
    Call(ToolUse),
    /// The result of an earlier call.
    Result(ToolResult),
    /// A call with its result, which replaces an earlier call with the same id.
    Completed(ToolUse),
}

/// The result of a tool call.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ToolResult {
    pub(crate) status: ToolStatus,
    pub(crate) exit_code: Option<i64>,
    pub(crate) output: String,
    /// The edits as they were applied, if they are more exact than those of the call.
    pub(crate) edits: Vec<FileEdit>,
}

impl ToolResult {
    /// Adds the result to its call.
    pub fn apply_to(self, call: &mut ToolUse) {
        if call.kind == ToolKind::Message {
            // A reply names only a message, and a direct message may name an id.
            let sent: Value = serde_json::from_str(&self.output).unwrap_or_default();
            if let Some(name) = sent.pointer("/to/name").and_then(Value::as_str) {
                call.recipient = one_line(name, SUMMARY_CHARS);
            }
        }
        call.status = self.status;
        call.exit_code = self.exit_code;
        call.output = self.output;
        if !self.edits.is_empty() {
            call.edits = self.edits;
        }
    }
}

/// Returns the string at a JSON pointer; empty if there is none.
pub(crate) fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the items of the list at a JSON pointer.
pub(crate) fn items<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    value.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Returns the time of a line.
pub(crate) fn time_of(line: &Value) -> Option<f64> {
    let time = text(line, "/timestamp").parse::<Timestamp>().ok()?;
    Some(time.as_duration().as_secs_f64())
}

/// Returns the text of a result, which is a string or a list of blocks.
pub(crate) fn result_text(content: Option<&Value>) -> String {
    let Some(content) = content else { return String::new() };
    let blocks = items(content, "").iter().filter_map(|block| block.get("text")?.as_str());
    content.as_str().into_iter().chain(blocks).collect::<Vec<_>>().join("\n")
}

/// Returns a path relative to the session's folder, if it is inside.
pub(crate) fn relative(path: &str, folder: &str) -> String {
    let inside = Path::new(path).strip_prefix(folder).ok().and_then(Path::to_str);
    inside.filter(|rest| !rest.is_empty()).unwrap_or(path).to_owned()
}

/// Returns a call without a result.
pub(crate) fn call(kind: ToolKind, name: &str, summary: &str, input: String) -> ToolUse {
    let name = one_line(name, SUMMARY_CHARS);
    let summary = one_line(summary, SUMMARY_CHARS);
    ToolUse { kind, name, summary, input, ..ToolUse::default() }
}

/// Returns the short description of a call that a transcript shows, such as `bash: make`.
pub(crate) fn step(call: &ToolUse) -> String {
    let ToolUse { name, summary, .. } = call;
    if summary.is_empty() { name.clone() } else { format!("{name}: {summary}") }
}

/// Returns a call that changes files.
pub(crate) fn edit_call(name: &str, edits: Vec<FileEdit>) -> ToolUse {
    let paths = edits.iter().map(|edit| match edit {
        FileEdit::Patch { path, .. } | FileEdit::Replace { path, .. } => path.as_str(),
    });
    let mut paths: Vec<_> = paths.collect();
    paths.dedup();
    let summary = paths.join(", ");
    ToolUse { edits, ..call(ToolKind::Edit, name, &summary, String::new()) }
}

/// Returns a call that is shown with its arguments as JSON.
pub(crate) fn json_call(kind: ToolKind, name: &str, arguments: &Value, folder: &str) -> ToolUse {
    let summary = SUMMARY_KEYS.iter().find_map(|key| arguments.get(*key)?.as_str());
    let is_empty = arguments.is_null() || arguments.as_object().is_some_and(|all| all.is_empty());
    let input = if is_empty { String::new() } else { format!("{arguments:#}") };
    call(kind, name, &relative(summary.unwrap_or_default(), folder), input)
}

/// Returns the call of an MCP tool.
pub(crate) fn mcp_call(server: &str, tool: &str, arguments: &Value) -> ToolUse {
    if !NEXUS_SERVERS.iter().any(|name| server.ends_with(*name)) {
        return json_call(ToolKind::Other, &format!("{server}/{tool}"), arguments, "");
    }
    let (kind, recipient, words) = match tool {
        "send" | "reply" => (ToolKind::Message, "/to", "/text"),
        "send_message" => (ToolKind::Post, "/meetingId", "/message"),
        _ => return json_call(ToolKind::Nexus, tool, arguments, ""),
    };
    let words = text(arguments, words);
    let recipient = one_line(text(arguments, recipient), SUMMARY_CHARS);
    ToolUse { recipient, ..call(kind, tool, words, words.to_owned()) }
}

/// Returns the calls among the blocks of a message, in the format of Claude Code and Cursor.
pub(crate) fn block_calls(line: &Value, folder: &str) -> Vec<(String, ToolEvent)> {
    let blocks = items(line, "/message/content").iter();
    let calls = blocks.filter(|block| text(block, "/type") == "tool_use").map(|block| {
        let input = block.get("input").unwrap_or(&Value::Null);
        let call = block_call(text(block, "/name"), input, folder);
        (text(block, "/id").to_owned(), ToolEvent::Call(call))
    });
    calls.collect()
}

fn block_call(name: &str, input: &Value, folder: &str) -> ToolUse {
    if let Some((server, tool)) = name.strip_prefix("mcp__").and_then(|it| it.split_once("__")) {
        return mcp_call(server, tool, input);
    }
    let first = |keys: [&str; 2]| keys.into_iter().find_map(|key| input.get(key)?.as_str());
    let path = relative(first(["file_path", "path"]).unwrap_or_default(), folder);
    let replace = |old: &str, new: &str| FileEdit::Replace {
        path: path.clone(),
        old: old.to_owned(),
        new: new.to_owned(),
    };
    let pair = |edit: &Value| replace(text(edit, "/old_string"), text(edit, "/new_string"));
    match name {
        "Bash" | "PowerShell" | "Shell" => {
            let command = text(input, "/command");
            call(ToolKind::Command, name, command, command.to_owned())
        }
        "Edit" | "StrReplace" => edit_call(name, vec![pair(input)]),
        "MultiEdit" => edit_call(name, items(input, "/edits").iter().map(pair).collect()),
        "Write" => {
            edit_call(name, vec![replace("", first(["content", "contents"]).unwrap_or_default())])
        }
        "Read" => json_call(ToolKind::Read, name, input, folder),
        "Grep" | "Glob" | "WebSearch" => json_call(ToolKind::Search, name, input, folder),
        _ => json_call(ToolKind::Other, name, input, folder),
    }
}
