//! The session files of Gemini CLI: `tmp/PROJECT/chats/session-TIME-ID.jsonl`.
//!
//! A message is written again, whole, each time it changes: an answer first with its text, then
//! with its scheduled tool calls, then with their results. A timeline parses single lines, so each
//! of these lines yields only the part that it adds.

use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

use nexus_contract::agents::{Role, Usage};
use nexus_contract::timeline::{ToolStatus, ToolUse};
use serde_json::Value;

use super::{Gemini, INFO};
use crate::sessions::files::{Entry, SessionFile, entries, entries_named, stat};
use crate::sessions::text::NOTICE;
use crate::sessions::tools::{items, mcp_call, step, text, time_of};
use crate::sessions::{
    Ledger, Lookup, Metadata, Record, SessionReader, ToolEvent, ToolLine, UsageParser, parts, tail,
};

/// The status of a tool call that has no result yet.
pub(super) const SCHEDULED: &str = "scheduled";
const CHATS: &str = "chats";
/// Size limit of the first line, which has the session's id.
const HEADER_BYTES_MAX: u64 = 16 * 1024;
/// The starts of the parts that Gemini CLI writes in the user's role.
const INJECTED: [&str; 3] = ["<session_context>", "<hook_context>", "<state_snapshot>"];
/// The starts of the notes on a turn that Esc or a hook has ended. No hook reports that end.
const BREAKS: [&str; 2] = ["Request cancelled", "Agent execution stopped"];

pub(super) struct GeminiSessions;

impl SessionReader for GeminiSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let root = &home.join(INFO.sessions_folder);
        let mut found = Vec::new();
        let is_wanted = |name: &str| name.starts_with("session-") && name.ends_with(".jsonl");
        for project in entries(root, root) {
            let Some(chats) = stat(root, project.path.join(CHATS), String::new()) else { continue };
            found.extend(entries_named(root, &chats.path, is_wanted).filter_map(|file| {
                SessionFile::new(&Gemini, root, &session_id(&file)?, &project.name, &file)
            }));
        }
        found
    }

    fn parse(&self, metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        Ok(parse_line(metadata, &serde_json::from_slice(line)?))
    }

    fn parse_tools(&self, line: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
        let line: Value = serde_json::from_slice(line)?;
        let calls = items(&line, "/toolCalls").iter();
        let events = calls.map(|call| (text(call, "/id").to_owned(), tool_event(call, folder)));
        Ok(ToolLine { at: time_of(&line), events: events.collect() })
    }

    fn folder(&self, lookup: &Lookup<'_>, file: &SessionFile, _recorded: &str) -> String {
        // A project's name is only the last part of its path, so nothing can be guessed from it.
        lookup.project(file, || {
            let marker = file.root.join(&file.project).join(".project_root");
            Some(Lookup::read_text(&file.root, &marker).unwrap_or_default().trim().to_owned())
        })
    }

    fn records_folder(&self) -> bool {
        false
    }

    /// A process that loads a session first starts one of its own.
    fn leaves_empty_files(&self) -> bool {
        true
    }

    fn usage_parser(&self) -> Option<UsageParser> {
        Some(count)
    }

    fn subagents(&self, file: &SessionFile) -> Vec<SessionFile> {
        file.parts_in(&file.path.with_file_name(&file.id))
    }

    fn is_working(&self, contents: &[u8], _session: &str) -> Option<bool> {
        // The results of the last tools are written after the note.
        tail::lines_with(contents, "\"type\"").find_map(|line| match text(&line, "/type") {
            "user" => {
                let words = prompt(&line);
                (!words.is_empty() && shell_command(&words).is_none()).then_some(true)
            }
            "gemini" => items(&line, "/toolCalls").is_empty().then_some(true),
            _ => is_break(&line).then_some(false),
        })
    }
}

/// Reads the id from the first line. The file's name has only its first eight characters.
fn session_id(file: &Entry) -> Option<String> {
    let mut header = Vec::new();
    let mut start = BufReader::new(Lookup::open(&file.path)?.take(HEADER_BYTES_MAX));
    start.read_until(b'\n', &mut header).ok()?;
    let header: Value = serde_json::from_slice(&header).ok()?;
    header.get("sessionId")?.as_str().map(str::to_owned)
}

/// Updates the metadata from a line, and returns the line's message.
fn parse_line(metadata: &mut Metadata, line: &Value) -> Option<Record> {
    if let Some(first_removed) = line.get("$rewindTo").and_then(Value::as_str) {
        metadata.message_id.clear();
        return Some(Record::empty(metadata.turns.remove_from(first_removed)));
    }
    if let Some(summary) = line.pointer("/$set/summary").and_then(Value::as_str) {
        summary.clone_into(&mut metadata.generated_title);
    }
    metadata.init_created_at(text(line, "/startTime"));
    match text(line, "/type") {
        "user" => {
            let words = prompt(line);
            let record = shell_command(&words).or_else(|| {
                Record::new(Role::User, words).inspect(|_| metadata.is_in_turn = true)
            })?;
            metadata.message_id.clear();
            metadata.turns.add_prompt(text(line, "/id"));
            Some(record)
        }
        "gemini" => answer(metadata, line),
        _ => {
            metadata.is_in_turn &= !is_break(line);
            None
        }
    }
}

/// Returns true if a line records the early end of a turn.
fn is_break(line: &Value) -> bool {
    let kind = text(line, "/type");
    let note = text(line, "/content");
    kind == "error" || (kind == "info" && BREAKS.iter().any(|start| note.starts_with(start)))
}

/// Returns the words of a message in the user's role; empty if it has only context or results.
fn prompt(line: &Value) -> String {
    let sent = parts::text_of(line.get("content"), &INJECTED);
    // This lacks the contents of mentioned files. After a notice, it repeats an earlier message.
    let typed = parts::text_of(line.get("displayContent"), &INJECTED);
    if typed.is_empty() || sent.is_empty() || sent.starts_with(NOTICE) { sent } else { typed }
}

/// Returns the command in the message that reports a `!` command to the model.
fn shell_command(words: &str) -> Option<Record> {
    let rest = words.strip_prefix("I ran the following shell command:\n```sh\n")?;
    let (command, _) = rest.split_once("\n```\n\nThis produced the following result:")?;
    Record::shell_command(&command.replace(r"\`", "`").replace(r"\\", r"\"))
}

fn answer(metadata: &mut Metadata, line: &Value) -> Option<Record> {
    let id = text(line, "/id");
    let calls = items(line, "/toolCalls");
    metadata.is_in_turn = calls.iter().any(|call| text(call, "/status") != "cancelled");
    if !calls.is_empty() {
        let finished = calls.iter().filter(|call| text(call, "/status") != SCHEDULED);
        let steps = finished.map(|call| step(&tool_call(call, &metadata.folder)));
        return Record::answer(String::new(), steps.collect());
    }
    let record = Record::new(Role::Assistant, parts::text_of(line.get("content"), &[]))?;
    // An answer is also written again when its token counts arrive late.
    let is_repeated = !id.is_empty() && metadata.message_id == id;
    id.clone_into(&mut metadata.message_id);
    (!is_repeated).then_some(record)
}

fn tool_call(call: &Value, folder: &str) -> ToolUse {
    let name = text(call, "/name");
    let arguments = call.get("args").unwrap_or(&Value::Null);
    match name.strip_prefix("mcp_").and_then(|name| name.split_once('_')) {
        Some((server, tool)) => mcp_call(server, tool, arguments),
        None => parts::built_in_call(name, arguments, folder),
    }
}

fn tool_event(call: &Value, folder: &str) -> ToolEvent {
    let mut tool = tool_call(call, folder);
    let status = text(call, "/status");
    if status == SCHEDULED {
        return ToolEvent::Call(tool);
    }
    let response = call.pointer("/result/0/functionResponse").unwrap_or(&Value::Null);
    parts::result(response).apply_to(&mut tool);
    if status != "success" {
        tool.status = ToolStatus::Failed;
    }
    ToolEvent::Completed(tool)
}

/// Records the tokens and the time of a line.
fn count(ledger: &mut Ledger, _file: &SessionFile, line: &[u8]) -> serde_json::Result<()> {
    let line: Value = serde_json::from_slice(line)?;
    let Some(at) = Ledger::millis(text(&line, "/timestamp")) else { return Ok(()) };
    if text(&line, "/type") == "user" && !prompt(&line).is_empty() {
        ledger.begin_turn(at);
    }
    if let Some(tokens) = line.get("tokens").filter(|tokens| tokens.is_object()) {
        let of = |name: &str| tokens.get(name).and_then(Value::as_u64).unwrap_or(0);
        let usage = Usage {
            input_tokens: of("input").saturating_add(of("tool")),
            cached_input_tokens: of("cached"),
            output_tokens: of("output").saturating_add(of("thoughts")),
            session_cost_usd: None,
        };
        ledger.set_model(text(&line, "/model"));
        ledger.record(text(&line, "/id"), at, Some(usage));
    }
    Ok(())
}
