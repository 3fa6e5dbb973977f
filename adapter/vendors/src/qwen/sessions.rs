//! The session files of Qwen Code: `projects/PROJECT/chats/ID.jsonl`.

use std::path::Path;

use nexus_contract::agents::{Role, Usage};
use nexus_contract::timeline::ToolUse;
use serde::Deserialize;
use serde_json::Value;

use super::{INFO, Qwen};
use crate::sessions::files::{SessionFile, entries, entries_named, stat};
use crate::sessions::text::{NOTICE, user_text};
use crate::sessions::tools::{items, mcp_call, step, text, time_of};
use crate::sessions::turns::Parent;
use crate::sessions::value::Field;
use crate::sessions::{
    Ledger, Metadata, Record, SessionReader, ToolEvent, ToolLine, UsageParser, parts,
};

const CHATS: &str = "chats";
/// The start of the parts that Qwen Code adds to a prompt.
const INJECTED: [&str; 1] = ["<qwen:"];
/// The kind of message that the user sends during a turn.
const MID_TURN: &str = "mid_turn_user_message";
/// The tool through which the model calls the tools that it has searched for.
const BRIDGE: &str = "tool_call";

pub(super) struct QwenSessions;

/// The fields that all lines have. Most lines are tool results and telemetry, and need no more.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    subtype: Field<'a>,
    #[serde(borrow, default)]
    uuid: Field<'a>,
    #[serde(borrow, default)]
    parent_uuid: Field<'a>,
    #[serde(borrow, default)]
    cwd: Field<'a>,
    #[serde(borrow, default)]
    git_branch: Field<'a>,
    #[serde(borrow, default)]
    timestamp: Field<'a>,
}

impl SessionReader for QwenSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let root = &home.join(INFO.sessions_folder);
        let mut found = Vec::new();
        let is_wanted = |name: &str| name.ends_with(".jsonl");
        for project in entries(root, root) {
            let Some(chats) = stat(root, project.path.join(CHATS), String::new()) else { continue };
            found.extend(entries_named(root, &chats.path, is_wanted).filter_map(|file| {
                // Other logs of a session are named `ID.KIND.jsonl`.
                let id = file.name.strip_suffix(".jsonl").filter(|id| !id.contains('.'))?;
                SessionFile::new(&Qwen, root, id, &project.name, &file)
            }));
        }
        found
    }

    fn parse(&self, metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        let header: Header<'_> = serde_json::from_slice(line)?;
        let kind = header.kind.text();
        let subtype = header.subtype.text();
        let mut record = match (kind, subtype) {
            ("user", _) => prompt(metadata, &serde_json::from_slice(line)?),
            ("assistant", _) => answer(metadata, &serde_json::from_slice(line)?),
            ("system", "custom_title") => {
                set_title(metadata, &serde_json::from_slice(line)?);
                None
            }
            _ => None,
        };
        metadata.init_folder(header.cwd.text());
        metadata.update_branch(header.git_branch.text());
        metadata.init_created_at(header.timestamp.text());
        let is_prompt = record.is_some() && kind == "user" && subtype != MID_TURN;
        let is_first = matches!(header.parent_uuid, Field::Null);
        let parent = if is_first { Parent::None } else { Parent::Line(header.parent_uuid.text()) };
        let position = metadata.turns.add(header.uuid.text(), parent, is_prompt);
        if let Some(record) = &mut record {
            record.position = position;
        }
        Ok(record)
    }

    fn parse_tools(&self, line: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
        let line: Value = serde_json::from_slice(line)?;
        let event = |part: &Value| {
            if let Some(call) = part.get("functionCall") {
                let event = ToolEvent::Call(tool_call(call, folder));
                return Some((text(call, "/id").to_owned(), event));
            }
            let response = part.get("functionResponse")?;
            Some((text(response, "/id").to_owned(), ToolEvent::Result(parts::result(response))))
        };
        let events = items(&line, "/message/parts").iter().filter_map(event).collect();
        Ok(ToolLine { at: time_of(&line), events })
    }

    fn usage_parser(&self) -> Option<UsageParser> {
        Some(count)
    }

    fn subagents(&self, file: &SessionFile) -> Vec<SessionFile> {
        file.parts_in(&file.root.join(&file.project).join("subagents").join(&file.id))
    }
}

fn prompt(metadata: &mut Metadata, line: &Value) -> Option<Record> {
    if metadata.parent.is_none() {
        metadata.parent = forked_from(line);
    }
    let sent = parts::text_of(line.pointer("/message/parts"), &INJECTED);
    let typed = text(line, "/systemPayload/displayText");
    let words = match text(line, "/subtype") {
        "" | MID_TURN => user_text(if typed.is_empty() { &sent } else { typed }),
        _ => notice(&sent)?,
    };
    Record::new(Role::User, words).inspect(|_| metadata.is_in_turn = true)
}

/// Returns the notice of nexus in a message that came through the socket.
fn notice(message: &str) -> Option<String> {
    let (_, rest) = message.strip_prefix("<cross_session_message")?.split_once('\n')?;
    let (content, _) = rest.split_once("</cross_session_message>")?;
    content.starts_with(NOTICE).then(|| content.trim_end().replace("&lt;", "<"))
}

fn forked_from(line: &Value) -> Option<String> {
    line.pointer("/forkedFrom/sessionId")?.as_str().map(str::to_owned)
}

fn answer(metadata: &mut Metadata, line: &Value) -> Option<Record> {
    let calls = items(line, "/message/parts").iter().filter_map(|part| part.get("functionCall"));
    let steps: Vec<String> = calls.map(|call| step(&tool_call(call, &metadata.folder))).collect();
    metadata.is_in_turn = !steps.is_empty();
    Record::answer(parts::text_of(line.pointer("/message/parts"), &[]), steps)
}

fn set_title(metadata: &mut Metadata, line: &Value) {
    let is_generated = text(line, "/systemPayload/titleSource") == "auto";
    let title = if is_generated { &mut metadata.generated_title } else { &mut metadata.user_title };
    text(line, "/systemPayload/customTitle").clone_into(title);
}

fn tool_call(call: &Value, folder: &str) -> ToolUse {
    let (name, arguments) = match text(call, "/name") {
        BRIDGE => (text(call, "/args/name"), call.pointer("/args/arguments")),
        name => (name, call.get("args")),
    };
    let arguments = arguments.unwrap_or(&Value::Null);
    match name.strip_prefix("mcp__").and_then(|name| name.split_once("__")) {
        Some((server, tool)) => mcp_call(server, tool, arguments),
        None => parts::built_in_call(name, arguments, folder),
    }
}

/// Records the tokens and the time of a line.
fn count(ledger: &mut Ledger, _file: &SessionFile, line: &[u8]) -> serde_json::Result<()> {
    let header: Header<'_> = serde_json::from_slice(line)?;
    let Some(at) = Ledger::millis(header.timestamp.text()) else { return Ok(()) };
    match header.kind.text() {
        "user" if header.subtype.text() != MID_TURN => ledger.begin_turn(at),
        "assistant" => {
            let line: Value = serde_json::from_slice(line)?;
            if ledger.parent.is_none() {
                ledger.parent = forked_from(&line);
            }
            // A subagent's tool calls are on lines of their own, without counts.
            if let Some(counts) = line.get("usageMetadata") {
                ledger.set_model(text(&line, "/model"));
                ledger.record(header.uuid.text(), at, usage(counts));
            }
        }
        _ => {}
    }
    Ok(())
}

fn usage(counts: &Value) -> Option<Usage> {
    let of = |name: &str| counts.get(name).and_then(Value::as_u64);
    let input_tokens = of("promptTokenCount")?;
    // Only some providers count thoughts among the candidates, but all of them in the total.
    let rest = of("totalTokenCount").unwrap_or(0).saturating_sub(input_tokens);
    Some(Usage {
        input_tokens,
        cached_input_tokens: of("cachedContentTokenCount").unwrap_or(0),
        output_tokens: of("candidatesTokenCount").unwrap_or(0).max(rest),
        session_cost_usd: None,
    })
}
