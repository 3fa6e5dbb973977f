//! The session files of pi: `sessions/--FOLDER--/TIME_ID.jsonl`. After a header, each line is an
//! entry that names its parent, so that one file holds all branches of a session.

use std::path::Path;

use nexus_contract::agents::{Role, Usage};
use nexus_contract::timeline::{FileEdit, ToolKind, ToolStatus, ToolUse};
use serde::Deserialize;
use serde_json::Value;

use super::{INFO, Pi};
use crate::sessions::files::{SessionFile, entries};
use crate::sessions::tools::{
    call, edit_call, items, json_call, mcp_call, relative, result_text, text, time_of,
};
use crate::sessions::turns::Parent;
use crate::sessions::value::{Content, Field};
use crate::sessions::{
    Label, Ledger, Lookup, Metadata, Record, SessionReader, ToolEvent, ToolLine, ToolResult,
    UsageParser,
};

/// The `customType` of the notices that `extension.js` adds.
const NOTICE_TYPE: &str = "nexus";
/// The role of a command that the user ran with `!`.
const SHELL_ROLE: &str = "bashExecution";
/// Precedes the exit code at the end of a failed command's output.
const EXIT_CODE: &str = "Command exited with code ";

pub(super) struct PiSessions;

impl SessionReader for PiSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let root = &home.join(INFO.sessions_folder);
        let mut found = Vec::new();
        for project in entries(root, root).filter(|entry| entry.metadata.is_dir()) {
            found.extend(entries(root, &project.path).filter_map(|file| {
                SessionFile::new(&Pi, root, session_id(&file.name)?, &project.name, &file)
            }));
        }
        found
    }

    fn parse(&self, metadata: &mut Metadata, line: &[u8]) -> serde_json::Result<Option<Record>> {
        let line: Line<'_> = serde_json::from_slice(line)?;
        let mut record = record(metadata, &line);
        let prompt = record.as_mut().filter(|record| record.role == Role::User);
        let is_root = matches!(line.parent_id, Field::Null);
        let parent = if is_root { Parent::None } else { Parent::Line(line.parent_id.text()) };
        let position = metadata.turns.add(line.id.text(), parent, prompt.is_some());
        if let Some(prompt) = prompt {
            prompt.position = position;
            metadata.is_in_turn |= line.message_of(SHELL_ROLE).is_none();
        }
        Ok(record)
    }

    fn parse_tools(&self, line: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
        let line: Value = serde_json::from_slice(line)?;
        let blocks = items(&line, "/message/content").iter();
        let calls = blocks.filter(|block| text(block, "/type") == "toolCall");
        let mut events: Vec<_> = calls
            .map(|block| (text(block, "/id").to_owned(), ToolEvent::Call(tool_use(block, folder))))
            .collect();
        if text(&line, "/message/role") == "toolResult" {
            let id = text(&line, "/message/toolCallId").to_owned();
            events.push((id, ToolEvent::Result(tool_result(&line))));
        }
        Ok(ToolLine { at: time_of(&line), events })
    }

    /// pi can resume a session, but nexus cannot start pi.
    fn label(&self, _lookup: &Lookup<'_>, _file: &SessionFile, metadata: &Metadata) -> Label {
        Label { resumable: false, ..Label::from_metadata(metadata, "Untitled session") }
    }

    fn usage_parser(&self) -> Option<UsageParser> {
        Some(count_usage)
    }
}

/// Returns the id in the name or the path of a session file.
fn session_id(file: &str) -> Option<&str> {
    let name = file.rsplit('/').next()?;
    Some(name.strip_suffix(".jsonl")?.split_once('_')?.1)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    id: Field<'a>,
    #[serde(borrow, default)]
    parent_id: Field<'a>,
    #[serde(borrow, default)]
    timestamp: Field<'a>,
    #[serde(borrow, default)]
    cwd: Field<'a>,
    /// The file of the session that this one was forked from.
    #[serde(borrow, default)]
    parent_session: Field<'a>,
    #[serde(borrow, default)]
    name: Field<'a>,
    #[serde(borrow, default)]
    custom_type: Field<'a>,
    #[serde(borrow, default)]
    display: Field<'a>,
    #[serde(default)]
    content: Content,
    /// The tokens of a request that is no message, such as a compaction.
    #[serde(default)]
    usage: Value,
    #[serde(borrow)]
    message: Option<Message<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Message<'a> {
    #[serde(borrow, default)]
    role: Field<'a>,
    #[serde(borrow, default)]
    stop_reason: Field<'a>,
    #[serde(borrow, default)]
    model: Field<'a>,
    #[serde(borrow, default)]
    command: Field<'a>,
    #[serde(default)]
    content: Content,
    #[serde(default)]
    usage: Value,
}

impl Line<'_> {
    fn message_of(&self, role: &str) -> Option<&Message<'_>> {
        self.message.as_ref().filter(|message| message.role.text() == role)
    }

    /// Returns true for a notice that the user has seen. The introduction is hidden.
    fn is_notice(&self) -> bool {
        self.custom_type.text() == NOTICE_TYPE && self.display.is_true()
    }

    fn forked_from(&self) -> Option<String> {
        session_id(self.parent_session.text()).map(str::to_owned)
    }
}

/// Updates the metadata from a line, and returns the line's message.
fn record(metadata: &mut Metadata, line: &Line<'_>) -> Option<Record> {
    let words = |content: &Content| content.text.trim().to_owned();
    if let Some(prompt) = line.message_of("user") {
        return Record::new(Role::User, words(&prompt.content));
    }
    if let Some(shell) = line.message_of(SHELL_ROLE) {
        return Record::shell_command(shell.command.text());
    }
    if let Some(answer) = line.message_of("assistant") {
        metadata.is_in_turn = answer.stop_reason.text() == "toolUse";
        let record = Record::new(Role::Assistant, words(&answer.content))?;
        return Some(Record { steps: answer.content.steps.clone(), ..record });
    }
    if line.is_notice() {
        let record = Record::new(Role::User, words(&line.content))?;
        return Some(Record { is_poor_title: true, ..record });
    }
    match line.kind.text() {
        "session" => {
            metadata.init_folder(line.cwd.text());
            metadata.init_created_at(line.timestamp.text());
            metadata.parent = line.forked_from();
        }
        "session_info" => line.name.text().clone_into(&mut metadata.user_title),
        _ => {}
    }
    None
}

fn tool_use(block: &Value, folder: &str) -> ToolUse {
    let name = text(block, "/name");
    let input = block.get("arguments").unwrap_or(&Value::Null);
    if let Some((server, tool)) = name.strip_prefix("mcp__").and_then(|it| it.split_once("__")) {
        return mcp_call(server, tool, input);
    }
    let replace = |old: &str, new: &str| FileEdit::Replace {
        path: relative(text(input, "/path"), folder),
        old: old.to_owned(),
        new: new.to_owned(),
    };
    match name {
        "bash" => {
            let command = text(input, "/command");
            call(ToolKind::Command, name, command, command.to_owned())
        }
        "edit" => {
            let pair = |edit: &Value| replace(text(edit, "/oldText"), text(edit, "/newText"));
            edit_call(name, items(input, "/edits").iter().map(pair).collect())
        }
        "write" => edit_call(name, vec![replace("", text(input, "/content"))]),
        "read" => json_call(ToolKind::Read, name, input, folder),
        "grep" | "find" | "ls" => json_call(ToolKind::Search, name, input, folder),
        _ => json_call(ToolKind::Other, name, input, folder),
    }
}

fn tool_result(line: &Value) -> ToolResult {
    let output = result_text(line.pointer("/message/content"));
    if line.pointer("/message/isError") != Some(&Value::Bool(true)) {
        return ToolResult { status: ToolStatus::Succeeded, output, ..ToolResult::default() };
    }
    let exit_code = output.rsplit_once(EXIT_CODE).and_then(|(_, code)| code.trim().parse().ok());
    ToolResult { status: ToolStatus::Failed, exit_code, output, edits: Vec::new() }
}

/// Records the tokens and the time of a line. A fork copies entries with their ids and times.
fn count_usage(ledger: &mut Ledger, _file: &SessionFile, line: &[u8]) -> serde_json::Result<()> {
    let line: Line<'_> = serde_json::from_slice(line)?;
    let Some(at) = Ledger::millis(line.timestamp.text()) else { return Ok(()) };
    let counts = line.message.as_ref().map_or(&line.usage, |message| &message.usage);
    if line.kind.text() == "session" {
        ledger.parent = line.forked_from();
    } else if line.message_of("user").is_some() || line.is_notice() {
        ledger.begin_turn(at);
    } else if counts.is_object() || line.message_of("assistant").is_some() {
        ledger.set_model(line.message.as_ref().map_or("", |message| message.model.text()));
        ledger.record((line.id.text(), at), at, usage(counts));
    }
    Ok(())
}

/// Converts pi's counts, whose `input` leaves out the cached tokens.
fn usage(counts: &Value) -> Option<Usage> {
    let count = |key: &str| counts.get(key).and_then(Value::as_u64);
    let [read, written] = ["cacheRead", "cacheWrite"].map(|key| count(key).unwrap_or_default());
    Some(Usage {
        input_tokens: count("input")?.saturating_add(read).saturating_add(written),
        cached_input_tokens: read,
        output_tokens: count("output")?,
        session_cost_usd: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sessions::Position;

    /// A forked session with a failed command, a notice, and a prompt that abandons the notice.
    const SESSION: &str = include_str!("session.jsonl");

    #[test]
    fn messages_titles_and_branches_are_read() {
        let mut metadata = Metadata::default();
        let parse = |line: &str| PiSessions.parse(&mut metadata, line.as_bytes()).unwrap();
        let records: Vec<Record> = SESSION.lines().filter_map(parse).collect();
        let texts: Vec<&str> = records.iter().map(|record| record.text.as_str()).collect();
        assert_eq!(texts, ["build it", "[tool: bash]", "it fails", "[nexus] 1 message", "again"]);
        assert_eq!(records[1].steps, ["bash: make"]);
        let [first, notice, again] = [0, 3, 4].map(|at| match records[at].position {
            Position::Turn { id, after } => (id, after),
            Position::End | Position::Uncounted | Position::Back(_) => {
                panic!("{:?} starts no turn", records[at])
            }
        });
        assert_eq!((notice.1, again.1), (first.0, first.0));
        assert_eq!((metadata.folder.as_str(), metadata.user_title.as_str()), ("/shop", "Build"));
        assert_eq!((metadata.parent.as_deref(), metadata.is_in_turn), (Some("earlier"), true));
    }

    #[test]
    fn a_command_gets_its_result() {
        let parse = |line: &str| PiSessions.parse_tools(line.as_bytes(), "/shop").unwrap().events;
        let events: Vec<_> = SESSION.lines().flat_map(parse).collect();
        let [(id, ToolEvent::Call(command)), (same, ToolEvent::Result(result))] = &events[..]
        else {
            panic!("{events:?}");
        };
        assert_eq!((id, command.kind, command.input.as_str()), (same, ToolKind::Command, "make"));
        assert_eq!((result.status, result.exit_code), (ToolStatus::Failed, Some(2)));
    }

    #[test]
    fn files_are_listed_by_id_and_their_tokens_counted() {
        let home = tempfile::tempdir().unwrap();
        let project = home.path().join("sessions/--shop--");
        std::fs::create_dir_all(&project).unwrap();
        for name in ["2026-12-26T18-59-25-381Z_my_id.jsonl", "notes.txt"] {
            std::fs::write(project.join(name), SESSION).unwrap();
        }
        let files = PiSessions.list(home.path());
        assert_eq!(files.iter().map(|file| file.id.as_str()).collect::<Vec<_>>(), ["my_id"]);
        let mut ledger = Ledger::default();
        for line in SESSION.lines() {
            count_usage(&mut ledger, &files[0], line.as_bytes()).unwrap();
        }
        let counts = ledger.answers.iter().map(|answer| answer.cost.usage.unwrap());
        let counts = counts.map(|it| (it.input_tokens, it.cached_input_tokens, it.output_tokens));
        assert_eq!(counts.collect::<Vec<_>>(), [(130, 100, 5), (7, 0, 2)]);
    }
}
