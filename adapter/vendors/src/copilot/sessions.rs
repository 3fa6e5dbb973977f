//! The session files of Copilot CLI: `session-state/ID/events.jsonl`, which has the events of the
//! session's subagents too.

use std::path::Path;

use nexus_contract::agents::{Role, Usage};
use nexus_contract::timeline::{FileEdit, ToolKind, ToolStatus, ToolUse};
use serde::Deserialize;
use serde_json::Value;

use super::workspace::Name;
use super::{Copilot, INFO};
use crate::sessions::files::{SessionFile, entries, stat};
use crate::sessions::tools::{
    call, edit_call, items, json_call, mcp_call, relative, step, text, time_of,
};
use crate::sessions::value::Field;
use crate::sessions::{
    Label, Ledger, Lookup, Metadata, Record, SessionReader, ToolEvent, ToolLine, ToolResult,
    UsageParser, tail,
};

/// The file in a session's folder.
pub(super) const EVENTS: &str = "events.jsonl";
const PROMPT: &str = "user.message";
const ANSWER: &str = "assistant.message";
const TOOL_RESULT: &str = "tool.execution_complete";
/// The event of a command that the user ran with `!`.
const USER_TOOL: &str = "tool.user_requested";
/// The events that end a turn early.
const BREAKS: [&str; 2] = ["abort", "session.error"];

pub(super) struct CopilotSessions;

/// The fields that all events have. Most events are large, and need no more.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    /// The subagent in which the event happened.
    #[serde(borrow, default)]
    agent_id: Field<'a>,
}

impl Header<'_> {
    /// Returns the type of the event; empty for the event of a subagent.
    fn own_kind(&self) -> &str {
        if self.agent_id.text().is_empty() { self.kind.text() } else { "" }
    }
}

impl SessionReader for CopilotSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let root = &home.join(INFO.sessions_folder);
        let sessions = entries(root, root).filter_map(|folder| {
            let file = stat(root, folder.path.join(EVENTS), String::new())?;
            SessionFile::new(&Copilot, root, &folder.name, "", &file)
        });
        sessions.collect()
    }

    fn parse(&self, metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        let header: Header<'_> = serde_json::from_slice(line)?;
        Ok(match header.own_kind() {
            PROMPT => {
                prompt(&serde_json::from_slice(line)?).inspect(|_| metadata.is_in_turn = true)
            }
            ANSWER => answer(metadata, &serde_json::from_slice(line)?),
            USER_TOOL => {
                let line: Value = serde_json::from_slice(line)?;
                Record::shell_command(text(&line, "/data/arguments/command"))
            }
            "session.start" | "session.resume" | "session.context_changed" => {
                set_context(metadata, &serde_json::from_slice(line)?);
                None
            }
            kind => {
                metadata.is_in_turn &= kind != "session.shutdown" && !BREAKS.contains(&kind);
                None
            }
        })
    }

    fn parse_tools(&self, line: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
        let header: Header<'_> = serde_json::from_slice(line)?;
        if ![PROMPT, ANSWER, TOOL_RESULT, USER_TOOL].contains(&header.own_kind()) {
            return Ok(ToolLine::default());
        }
        let line: Value = serde_json::from_slice(line)?;
        let calls = items(&line, "/data/toolRequests").iter().map(|request| {
            (text(request, "/toolCallId").to_owned(), ToolEvent::Call(tool_call(request, folder)))
        });
        let result = (header.own_kind() == TOOL_RESULT).then(|| {
            (text(&line, "/data/toolCallId").to_owned(), ToolEvent::Result(tool_result(&line)))
        });
        Ok(ToolLine { at: time_of(&line), events: calls.chain(result).collect() })
    }

    fn label(&self, _lookup: &Lookup<'_>, file: &SessionFile, metadata: &Metadata) -> Label {
        let name = file.path.parent().and_then(|folder| Name::read(&file.root, folder));
        let user_title = name.map(|name| name.text).unwrap_or_default();
        Label { user_title, ..Label::from_metadata(metadata, "Untitled session") }
    }

    fn usage_parser(&self) -> Option<UsageParser> {
        Some(count)
    }

    fn is_working(&self, contents: &[u8], _session: &str) -> Option<bool> {
        let events = tail::lines_with(contents, "\"type\"");
        events.filter(|event| text(event, "/agentId").is_empty()).find_map(|event| {
            match text(&event, "/type") {
                PROMPT | "assistant.turn_start" => Some(true),
                kind => BREAKS.contains(&kind).then_some(false),
            }
        })
    }
}

fn set_context(metadata: &mut Metadata, line: &Value) {
    let context = line.pointer("/data/context").or_else(|| line.get("data"));
    let context = context.unwrap_or(&Value::Null);
    metadata.update_folder(text(context, "/cwd"));
    metadata.update_branch(text(context, "/branch"));
    metadata.init_created_at(text(line, "/data/startTime"));
}

/// Returns a prompt, unless it is the text of a skill or Copilot CLI's own request to continue.
fn prompt(line: &Value) -> Option<Record> {
    let is_injected = text(line, "/data/source").starts_with("skill-")
        || line.pointer("/data/isAutopilotContinuation") == Some(&Value::Bool(true));
    if is_injected {
        None
    } else {
        Record::new(Role::User, text(line, "/data/content").trim().to_owned())
    }
}

fn answer(metadata: &mut Metadata, line: &Value) -> Option<Record> {
    let requests = items(line, "/data/toolRequests").iter();
    let steps: Vec<String> = requests.map(|it| step(&tool_call(it, &metadata.folder))).collect();
    metadata.is_in_turn = !steps.is_empty();
    Record::answer(text(line, "/data/content").trim().to_owned(), steps)
}

fn tool_call(request: &Value, folder: &str) -> ToolUse {
    let name = text(request, "/name");
    let server = text(request, "/mcpServerName");
    let arguments = request.get("arguments").unwrap_or(&Value::Null);
    let edit = |old: &str, new: &str| {
        let path = relative(text(arguments, "/path"), folder);
        edit_call(name, vec![FileEdit::Replace { path, old: old.to_owned(), new: new.to_owned() }])
    };
    match name {
        _ if !server.is_empty() => mcp_call(server, text(request, "/mcpToolName"), arguments),
        "bash" | "powershell" => {
            let command = text(arguments, "/command");
            call(ToolKind::Command, name, command, command.to_owned())
        }
        "edit" => edit(text(arguments, "/old_str"), text(arguments, "/new_str")),
        "create" => edit("", text(arguments, "/file_text")),
        "view" => json_call(ToolKind::Read, name, arguments, folder),
        "glob" | "grep" | "rg" => json_call(ToolKind::Search, name, arguments, folder),
        _ => json_call(ToolKind::Other, name, arguments, folder),
    }
}

fn tool_result(line: &Value) -> ToolResult {
    let has_run = line.pointer("/data/success") == Some(&Value::Bool(true));
    let output = text(line, if has_run { "/data/result/content" } else { "/data/error/message" });
    let exit_code = line.pointer("/data/shellExecution/exitCode").and_then(Value::as_i64);
    let has_succeeded = has_run && exit_code.is_none_or(|code| code == 0);
    let status = if has_succeeded { ToolStatus::Succeeded } else { ToolStatus::Failed };
    ToolResult { status, exit_code, output: output.to_owned(), edits: Vec::new() }
}

/// Records the tokens and the time of a line. The requests of subagents count too.
fn count(ledger: &mut Ledger, _file: &SessionFile, line: &[u8]) -> serde_json::Result<()> {
    let header: Header<'_> = serde_json::from_slice(line)?;
    let is_prompt = header.own_kind() == PROMPT;
    if !is_prompt && header.kind.text() != "session.usage_record" {
        return Ok(());
    }
    let line: Value = serde_json::from_slice(line)?;
    match Ledger::millis(text(&line, "/timestamp")) {
        Some(at) if is_prompt => ledger.begin_turn(at),
        Some(at) => {
            ledger.set_model(text(&line, "/data/usage/model"));
            ledger.record(text(&line, "/id"), at, usage(&line));
        }
        None => {}
    }
    Ok(())
}

fn usage(line: &Value) -> Option<Usage> {
    let counts = line.pointer("/data/usage")?;
    let of = |name: &str| counts.get(name).and_then(Value::as_u64);
    Some(Usage {
        input_tokens: of("inputTokens")?,
        cached_input_tokens: of("cacheReadTokens").unwrap_or(0),
        output_tokens: of("outputTokens")?,
        session_cost_usd: None,
    })
}
