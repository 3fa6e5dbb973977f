//! The session files of Codex, which calls a session a thread and a file a rollout.
//!
//! Files have had three formats: messages as top-level lines (2025), as the model's response items,
//! and as completed items beside those, in which case the response items are ignored.
//!
//! A rewind continues a thread in `rollout-TIME-THREAD_ROLLOUT.jsonl`, and a fork starts a new
//! thread with only its new turns. In both cases the first line has a `history_base`.

mod steps;
mod tools;
mod usage;

use std::collections::BTreeMap;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::LazyLock;

use nexus_contract::agents::Role;
use serde::Deserialize;
use serde_json::Value;

use super::Codex;
use super::endpoints::PROVIDER_PREFIX;
use crate::driver::summary_of_stored;
use crate::sessions::files::{SessionFile, entries_named};
use crate::sessions::lineage::{Reference, first_line};
use crate::sessions::source::open_file;
use crate::sessions::text::{after_elements, context_tag, is_injected};
use crate::sessions::value::{Content, Field};
use crate::sessions::{
    Label, Lookup, Metadata, Position, Record, SessionReader, ToolLine, ToolOutput, UsageParser,
};

/// The heading under which Codex's editor extension puts the user's own text.
const REQUEST: &str = "## My request for Codex:";
/// The desktop app's heading. A user may type these words too, so they count only after context.
const SHORT_REQUEST: &str = "## My request:";
/// Beginnings of the warnings that Codex gives the model in the user's role.
const WARNINGS: [&str; 2] =
    ["Warning: apply_patch was requested via", "Warning: The maximum number of unified exec"];
/// The source of a subagent's thread, in varying case.
const SUBAGENT_SOURCE: &str = "SubAgent";
/// Depth of the session files: one folder each for year, month and day.
const DATE_FOLDERS: usize = 3;
/// Length of a UUID.
const UUID_CHARS: usize = 36;
/// Bytes read from the end of the title index, where the newest titles are.
const NAMES_BYTES_MAX: u64 = 1024 * 1024;

pub(super) struct CodexSessions;

impl SessionReader for CodexSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        list(home, None)
    }

    fn parse(&self, metadata: &mut Metadata, object: &[u8]) -> serde_json::Result<Option<Record>> {
        parse_line(metadata, object)
    }

    fn parse_tools(&self, line: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
        tools::parse(line, folder)
    }

    fn tool_output(&self) -> Option<&ToolOutput> {
        static PATTERNS: LazyLock<ToolOutput> = LazyLock::new(|| {
            ToolOutput::new(r#"_call_output""#, r#""payload""#, &[r#""content""#, r#""message""#])
        });
        Some(&PATTERNS)
    }

    fn has_header(&self) -> bool {
        true
    }

    fn usage_parser(&self) -> Option<UsageParser> {
        Some(usage::count)
    }

    fn label(&self, lookup: &Lookup<'_>, file: &SessionFile, metadata: &Metadata) -> Label {
        let index = lookup.home.join("session_index.jsonl");
        let read = || names(&index, file.other_home.as_deref()).unwrap_or_default();
        let user_title = lookup.titles.get_or_init(read).get(&file.id).cloned().unwrap_or_default();
        Label { user_title, ..Label::from_metadata(metadata, "Untitled thread") }
    }

    fn segments(&self, home: &Path, session: &str) -> Option<Vec<SessionFile>> {
        Some(list(home, Some(session)))
    }

    fn base(&self, file: &SessionFile) -> io::Result<Option<Reference>> {
        history_base(file)
    }

    /// The status file is the rollout itself, and its latest turn event counts.
    fn is_working(&self, tail: &[u8], _session: &str) -> Option<bool> {
        tail.rsplit(|byte| *byte == b'\n').find_map(|line| {
            is_in_turn_after(serde_json::from_slice::<Line<'_>>(line).ok()?.payload?.kind.text())
        })
    }
}

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    timestamp: Field<'a>,
    #[serde(borrow)]
    payload: Option<Item<'a>>,
    #[serde(borrow, default)]
    role: Field<'a>,
    #[serde(default)]
    content: Content,
}

#[derive(Deserialize)]
struct Item<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    role: Field<'a>,
    #[serde(borrow, default)]
    cwd: Field<'a>,
    #[serde(default)]
    content: Content,
    #[serde(borrow)]
    item: Option<Finished<'a>>,
    #[serde(default)]
    num_turns: Value,
}

#[derive(Deserialize)]
struct Finished<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(default)]
    content: Content,
    #[serde(default)]
    command: Value,
    #[serde(borrow, default)]
    source: Field<'a>,
    #[serde(default)]
    changes: Value,
    #[serde(borrow, default)]
    server: Field<'a>,
    #[serde(borrow, default)]
    tool: Field<'a>,
    #[serde(borrow, default)]
    query: Field<'a>,
}

/// Updates the metadata from a line, and returns the line's message.
fn parse_line(metadata: &mut Metadata, object: &[u8]) -> serde_json::Result<Option<Record>> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    let value = || serde_json::from_slice::<Value>(object);
    let Some(item) = line.payload else {
        return Ok(match line.kind.text() {
            "message" => message(line.role.text(), &line.content),
            kind if is_call(kind) => steps::describe_call(&value()?).map(Record::step),
            _ => {
                metadata.init_created_at(line.timestamp.text());
                None
            }
        });
    };
    Ok(match (line.kind.text(), item.kind.text()) {
        // A fork repeats the header lines of its parent.
        ("session_meta", _) if !metadata.has_header => {
            begin(metadata, &value()?);
            None
        }
        ("turn_context", _) => {
            // A thread can resume in another directory, and Codex then lists it there.
            metadata.update_folder(item.cwd.text());
            None
        }
        ("response_item", "message") if !metadata.has_items => {
            message(item.role.text(), &item.content)
        }
        ("response_item", kind) if !metadata.has_items && is_call(kind) => {
            value()?.get("payload").and_then(steps::describe_call).map(Record::step)
        }
        ("event_msg", "item_completed") if metadata.has_items => {
            item.item.and_then(|item| match item.kind.text() {
                // These hold only what the user has sent.
                "UserMessage" => prompt(&item.content.text),
                "AgentMessage" => message("assistant", &item.content),
                "CommandExecution" if item.source.text() == "user_shell" => {
                    shell_command(&steps::command_text(&item.command))
                }
                _ => steps::describe_item(&item, &metadata.folder).map(Record::step),
            })
        }
        ("event_msg", "user_message") if !metadata.has_items => {
            // The event repeats the response item, but only for the user's own messages.
            let line = value()?;
            let text = line.pointer("/payload/message").and_then(Value::as_str).unwrap_or_default();
            Some(without_context(text)).filter(|text| is_only_markup(text)).and_then(prompt)
        }
        ("event_msg", "thread_rolled_back") => {
            item.num_turns.as_u64().map(|turns| Record::empty(Position::Back(turns)))
        }
        ("event_msg", kind) => {
            metadata.is_in_turn = is_in_turn_after(kind).unwrap_or(metadata.is_in_turn);
            None
        }
        _ => None,
    })
}

/// Returns whether a turn is in progress after an event; `None` if the event does not say.
fn is_in_turn_after(event: &str) -> Option<bool> {
    match event {
        "task_started" | "turn_started" => Some(true),
        "task_complete" | "turn_complete" | "turn_aborted" | "error" => Some(false),
        _ => None,
    }
}

/// Reads the `history_base` of a rollout. One in an unknown form is an error: the history would
/// look complete without it.
pub(super) fn history_base(file: &SessionFile) -> io::Result<Option<Reference>> {
    #[derive(Deserialize)]
    struct Line {
        payload: Meta,
    }
    #[derive(Deserialize)]
    struct Meta {
        history_base: Option<Base>,
    }
    #[derive(Deserialize)]
    struct Base {
        thread_id: String,
        end_byte_offset: u64,
    }
    let line = first_line(file)?;
    if !line.ends_with(b"\n") || memchr::memmem::find(&line, b"\"history_base\"").is_none() {
        return Ok(None);
    }
    let line = line.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(&line);
    let base = serde_json::from_slice::<Line>(line)?.payload.history_base;
    Ok(base.map(|base| Reference { file_id: base.thread_id, bytes: base.end_byte_offset }))
}

/// Returns whether the model calls a tool in an item of this kind.
fn is_call(kind: &str) -> bool {
    kind.ends_with("_call")
}

/// Parses the header line of a file.
fn begin(metadata: &mut Metadata, line: &Value) {
    let text = |key: &str| line.pointer(key).and_then(Value::as_str).unwrap_or_default();
    metadata.has_header = true;
    metadata.init_folder(text("/payload/cwd"));
    metadata.update_branch(text("/payload/git/branch"));
    metadata.init_created_at(text("/payload/timestamp"));
    let source = Some(text("/payload/originator")).filter(|source| !source.is_empty());
    source.unwrap_or(text("/payload/source")).clone_into(&mut metadata.source);
    metadata.parent = Some(text("/payload/forked_from_id").to_owned()).filter(|id| !id.is_empty());
    metadata.endpoint =
        text("/payload/model_provider").strip_prefix(PROVIDER_PREFIX).map(str::to_owned);
    metadata.has_items = text("/payload/history_mode") == "paginated";
    let is_subagent = |source: &str| source.eq_ignore_ascii_case(SUBAGENT_SOURCE);
    let kinds = line.pointer("/payload/source").and_then(Value::as_object);
    metadata.is_hidden = is_subagent(text("/payload/thread_source"))
        || kinds.is_some_and(|kinds| kinds.keys().any(|kind| is_subagent(kind)));
}

fn message(role: &str, content: &Content) -> Option<Record> {
    match role {
        "user" if content.text.starts_with("<user_shell_command>") => {
            let (_, rest) = content.text.split_once("<command>")?;
            shell_command(rest.split_once("\n</command>")?.0)
        }
        "user" => Some(without_context(&content.text))
            .filter(|text| !is_only_markup(text))
            .and_then(prompt),
        "assistant" => {
            let text = content.text.trim();
            Record::new(Role::Assistant, summary_of_stored(text).unwrap_or_else(|| text.to_owned()))
        }
        _ => None,
    }
}

fn prompt(text: &str) -> Option<Record> {
    let short = || text.split_once(SHORT_REQUEST).filter(|(before, _)| is_app_context(before));
    let (context, own) = text.split_once(REQUEST).or_else(short).unwrap_or(("", text));
    Record::new(Role::User, own.trim().to_owned()).or_else(|| {
        // Files and comments on a diff can be sent without a request.
        Some(Record { is_poor_title: true, ..Record::new(Role::User, context.trim().to_owned())? })
    })
}

/// Returns whether a text has the form of the desktop app's context: elements, then sections with
/// headings such as `# Files mentioned by the user:`.
fn is_app_context(text: &str) -> bool {
    let first = after_elements(text, |_| true).lines().next();
    first.is_none_or(|line| line.starts_with("# ") && line.ends_with(':'))
}

/// Returns a command that the user ran with `!`. A rollback counts only prompts.
fn shell_command(command: &str) -> Option<Record> {
    Some(Record { position: Position::Uncounted, ..Record::shell_command(command)? })
}

/// Removes the context that Codex is known to put before, or in place of, the user's words.
fn without_context(text: &str) -> &str {
    let rest = after_elements(text, |name| name == "image" || context_tag(name).is_some());
    let is_warning = WARNINGS.iter().any(|warning| rest.starts_with(warning));
    if is_warning || is_injected(rest) || is_injected(after_elements(rest, |_| true)) {
        ""
    } else {
        rest
    }
}

/// Returns whether a text consists of elements. Codex adds new kinds of context in this form.
fn is_only_markup(text: &str) -> bool {
    after_elements(text, |_| true).is_empty()
}

/// Lists the files of all threads, or of one.
pub(super) fn list(home: &Path, thread: Option<&str>) -> Vec<SessionFile> {
    let mut found = Vec::new();
    for (name, depth) in [("sessions", DATE_FOLDERS), ("archived_sessions", 0)] {
        let root = home.join(name);
        list_below(&root, &root, depth, thread, &mut found);
    }
    found
}

fn list_below(
    root: &Path,
    folder: &Path,
    depth: usize,
    only: Option<&str>,
    found: &mut Vec<SessionFile>,
) {
    let is_other = |name: &str| only.zip(file_ids(name)).is_some_and(|(only, (id, _))| id != only);
    for entry in entries_named(root, folder, |name| !is_other(name)) {
        if entry.metadata.is_dir() && depth > 0 {
            list_below(root, &entry.path, depth - 1, only, found);
        } else if let Some((id, segment)) = file_ids(&entry.name) {
            let file = SessionFile::new(&Codex, root, id, "", &entry);
            found.extend(file.map(|file| SessionFile { segment: segment.to_owned(), ..file }));
        }
    }
}

/// Returns the thread id and the [`SessionFile::segment`] in the name of a rollout. A name
/// without a UUID is its own id.
pub(super) fn file_ids(name: &str) -> Option<(&str, &str)> {
    let name = name.strip_suffix(".zst").unwrap_or(name);
    let stem = name.strip_suffix(".jsonl").filter(|stem| stem.starts_with("rollout-"))?;
    let Some((before, last)) = split_uuid(stem) else { return Some((stem, "")) };
    Some(before.strip_suffix('_').and_then(split_uuid).map_or((last, ""), |(_, id)| (id, last)))
}

/// Splits off the UUID with which a text ends.
fn split_uuid(text: &str) -> Option<(&str, &str)> {
    let (before, uuid) = text.split_at_checked(text.len().checked_sub(UUID_CHARS)?)?;
    let is_uuid = uuid.bytes().enumerate().all(|(at, byte)| match at {
        8 | 13 | 18 | 23 => byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    });
    is_uuid.then_some((before, uuid))
}

/// Reads the title index. The last entry for a thread wins.
fn names(path: &Path, other_home: Option<&Path>) -> Option<BTreeMap<String, String>> {
    #[derive(Deserialize)]
    struct Name {
        id: String,
        thread_name: String,
    }
    // Opening a named pipe would block.
    let mut file = path.is_file().then(|| open_file(path, other_home).ok())??;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(NAMES_BYTES_MAX))).ok()?;
    let mut list = Vec::new();
    file.take(NAMES_BYTES_MAX).read_to_end(&mut list).ok()?;
    let names = list.split(|byte| *byte == b'\n').filter_map(|line| {
        let name: Name = serde_json::from_slice(line).ok()?;
        Some((name.id, name.thread_name))
    });
    Some(names.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_turn_event_decides_the_status() {
        let line =
            |kind: &str| format!(r#"{{"type": "event_msg", "payload": {{"type": "{kind}"}}}}"#);
        for (kinds, says) in [
            ("task_started", Some(true)),
            ("task_started token_count", Some(true)),
            ("task_started task_complete", Some(false)),
            ("task_started turn_aborted token_count", Some(false)),
            ("task_complete task_started", Some(true)),
            ("token_count", None),
            ("", None),
        ] {
            let lines: Vec<String> = kinds.split_whitespace().map(line).collect();
            // The tail may cut the first and the last line.
            let text = format!("cut\": 1}}\n{}\n{{\"payload\": {{\"ty", lines.join("\n"));
            assert_eq!(CodexSessions.is_working(text.as_bytes(), "s"), says, "{kinds}");
        }
    }
}
