//! The session files of Claude Code: `projects/PROJECT/ID.jsonl`.

mod input;
mod tools;
mod usage;

use std::path::Path;
use std::sync::LazyLock;

use nexus_contract::agents::Role;
use serde::Deserialize;
use serde_json::Value;

use super::driver::ending;
use super::{Claude, INFO, status};
use crate::driver::summary_of;
use crate::sessions::files::{SessionFile, entries, entries_named};
use crate::sessions::turns::Parent;
use crate::sessions::value::{Content, Field};
use crate::sessions::{
    Lookup, Metadata, OpenSession, Record, SessionReader, ToolLine, ToolOutput, UsageParser, slug,
};
use input::Input;

/// Prefix of the file names of subagents.
const SUBAGENT: &str = "agent-";

pub(super) struct ClaudeSessions;

impl SessionReader for ClaudeSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        list(home, false)
    }

    fn parse(&self, metadata: &mut Metadata, object: &[u8]) -> serde_json::Result<Option<Record>> {
        parse_line(metadata, object)
    }

    fn parse_tools(&self, line: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
        tools::parse(line, folder)
    }

    fn tool_output(&self) -> Option<&ToolOutput> {
        static PATTERNS: LazyLock<ToolOutput> = LazyLock::new(|| {
            let refusal = input::REFUSAL.trim_end();
            let messages = [r#""text""#, r#""tool_use""#, r#""prompt""#, r#""answers""#, refusal];
            ToolOutput::new(r#""type":"tool_result""#, r#""message""#, &messages)
        });
        Some(&PATTERNS)
    }

    fn splits_messages(&self) -> bool {
        true
    }

    fn usage_parser(&self) -> Option<UsageParser> {
        Some(usage::count)
    }

    /// Versions up to 2.0 keep the files of subagents beside those of the sessions.
    fn unlinked_subagents(&self, home: &Path) -> Vec<SessionFile> {
        list(home, true)
    }

    fn subagents(&self, file: &SessionFile) -> Vec<SessionFile> {
        usage::subagents(file)
    }

    /// Claude Code finds a session by its project name, and the lines of a moved session record a
    /// directory of another machine.
    fn folder(&self, lookup: &Lookup<'_>, file: &SessionFile, recorded: &str) -> String {
        if slug::project(recorded) == file.project {
            return recorded.to_owned();
        }
        let folder = lookup.project(file, || None);
        let is_it = slug::project(&folder) == file.project && Path::new(&folder).is_dir();
        if is_it || recorded.is_empty() { folder } else { recorded.to_owned() }
    }

    fn open_sessions(&self, home: &Path) -> Vec<OpenSession> {
        status::open_sessions(home)
    }

    fn is_working(&self, tail: &[u8], session: &str) -> Option<bool> {
        status::is_working(tail, session)
    }
}

/// Lists the files in the project folders: those of subagents, or those of sessions.
fn list(home: &Path, of_subagents: bool) -> Vec<SessionFile> {
    let root = &home.join(INFO.sessions_folder);
    let mut found = Vec::new();
    let is_wanted =
        |name: &str| name.ends_with(".jsonl") && name.starts_with(SUBAGENT) == of_subagents;
    for project in entries(root, root).filter(|entry| entry.metadata.is_dir()) {
        found.extend(entries_named(root, &project.path, is_wanted).filter_map(|file| {
            let id = file.name.strip_suffix(".jsonl")?;
            SessionFile::new(&Claude, root, id, &project.name, &file)
        }));
    }
    found
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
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
    #[serde(borrow, default)]
    custom_title: Field<'a>,
    #[serde(borrow, default)]
    ai_title: Field<'a>,
    #[serde(borrow, default)]
    is_sidechain: Field<'a>,
    #[serde(borrow, default)]
    is_meta: Field<'a>,
    #[serde(borrow, default)]
    is_compact_summary: Field<'a>,
    #[serde(borrow, default)]
    is_visible_in_transcript_only: Field<'a>,
    #[serde(borrow)]
    forked_from: Option<Fork<'a>>,
    #[serde(borrow)]
    message: Option<Message<'a>>,
    #[serde(borrow)]
    attachment: Option<Attachment<'a>>,
}

/// Input that arrived during a turn.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Attachment<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    command_mode: Field<'a>,
    #[serde(borrow, default)]
    is_meta: Field<'a>,
    #[serde(default)]
    prompt: Content,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fork<'a> {
    #[serde(borrow, default)]
    session_id: Field<'a>,
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow, default)]
    id: Field<'a>,
    #[serde(default)]
    content: Content,
}

/// Updates the metadata from a line, and returns the line's message.
fn parse_line(metadata: &mut Metadata, object: &[u8]) -> serde_json::Result<Option<Record>> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    if line.is_sidechain.is_true() {
        return Ok(None);
    }
    metadata.init_folder(line.cwd.text());
    metadata.update_branch(line.git_branch.text());
    if let Some(fork) = line.forked_from.as_ref()
        && metadata.parent.is_none()
    {
        metadata.parent = Some(fork.session_id.text().to_owned()).filter(|id| !id.is_empty());
    }
    let mut is_prompt = false;
    let mut record = match (line.kind.text(), &line.message) {
        ("user", Some(message)) if message.content.has_tool_result => {
            // The turn continues with the tool's result.
            metadata.is_in_turn = true;
            let reply = input::reply_to_tool(object).and_then(|text| Record::new(Role::User, text));
            reply.or_else(|| user(metadata, &line, &message.content))
        }
        ("user", Some(message)) => {
            user(metadata, &line, &message.content).inspect(|_| is_prompt = true)
        }
        ("assistant", Some(message)) => assistant(metadata, message, object),
        ("attachment", _) => line.attachment.as_ref().and_then(queued),
        ("custom-title", _) => {
            line.custom_title.text().clone_into(&mut metadata.user_title);
            None
        }
        ("ai-title", _) => {
            line.ai_title.text().clone_into(&mut metadata.generated_title);
            None
        }
        _ => None,
    };
    // The lines that follow a compaction have no parent either.
    let may_be_first = is_prompt || line.kind.text() == "attachment";
    let is_first = may_be_first && matches!(line.parent_uuid, Field::Null);
    let parent = if is_first { Parent::None } else { Parent::Line(line.parent_uuid.text()) };
    let position = metadata.turns.add(line.uuid.text(), parent, is_prompt);
    if let Some(record) = record.as_mut().filter(|record| record.role == Role::User) {
        record.position = position;
        metadata.message_id.clear();
    }
    Ok(record)
}

fn user(metadata: &mut Metadata, line: &Line<'_>, content: &Content) -> Option<Record> {
    let is_added = [&line.is_meta, &line.is_compact_summary, &line.is_visible_in_transcript_only];
    if is_added.into_iter().any(Field::is_true) {
        return None;
    }
    let input = Input::parse(&content.text);
    metadata.is_in_turn = match input {
        Input::Interruption => false,
        Input::Prompt(_) | Input::Markup(_) => true,
        Input::Local(_) | Input::Injected => metadata.is_in_turn,
    };
    input.into_message().inspect(|_| metadata.init_created_at(line.timestamp.text()))
}

/// Returns a message that the user or nexus sent during a turn.
fn queued(attachment: &Attachment<'_>) -> Option<Record> {
    let is_typed = attachment.kind.text() == "queued_command"
        && matches!(attachment.command_mode.text(), "prompt" | "")
        && !attachment.is_meta.is_true();
    let text = &attachment.prompt.text;
    (is_typed || input::mail(text).is_some()).then(|| Input::parse(text).into_message())?
}

/// Returns the answer in a call that delivers a structured result. A turn ends with that call, so
/// no later message repeats the answer.
fn final_answer(content: &Content, object: &[u8]) -> Option<String> {
    if !content.has_tool_call || !content.text.contains(ending::TOOL) {
        return None;
    }
    let line: Value = serde_json::from_slice(object).ok()?;
    let blocks = line.pointer("/message/content")?.as_array()?;
    let call = blocks.iter().find(|it| it.get("name").is_some_and(|name| name == ending::TOOL))?;
    Some(summary_of(call.get("input")?).trim().to_owned()).filter(|it| !it.is_empty())
}

fn assistant(metadata: &mut Metadata, message: &Message<'_>, object: &[u8]) -> Option<Record> {
    let mut text = message.content.text.trim().to_owned();
    if let Some(answer) = final_answer(&message.content, object) {
        let call = format!("[tool: {}]", ending::TOOL);
        text = text.replacen(&call, &format!("{answer}\n{call}"), 1);
    }
    let mut record = Record::new(Role::Assistant, text)?;
    record.steps.clone_from(&message.content.steps);
    metadata.is_in_turn = message.content.has_tool_call;
    let id = message.id.text();
    record.is_continuation = !id.is_empty() && metadata.message_id == id;
    id.clone_into(&mut metadata.message_id);
    Some(record)
}
