//! The files and lines of Codex.
//!
//! Its files have had three forms: messages as lines of their own (2025), as items of the model,
//! and as finished items beside those, which then are left out.

mod cost;
mod steps;

use std::collections::BTreeMap;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::LazyLock;

use nexus_contract::agents::{AgentKind, Role};
use serde::Deserialize;
use serde_json::Value;

use super::beside::{Beside, open};
use super::files::{Found, entries_named};
use super::ledger::Ledger;
use super::notes::{Notes, Position, Said};
use super::reader::{Label, Reader};
use super::text::{added_kind, after_elements, is_made_up};
use super::tool_output::ToolOutput;
use super::value::{Content, Word};
use crate::drivers::provider;
use crate::homes::Homes;

/// Under what Codex's extension for editors puts the user's own words.
const REQUEST: &str = "## My request for Codex:";
/// Beginnings of the warnings that Codex gives the model in the user's role.
const WARNINGS: [&str; 2] =
    ["Warning: apply_patch was requested via", "Warning: The maximum number of unified exec"];
/// What Codex says of those that another session has started; the case of letters varies.
const STARTED: &str = "SubAgent";
/// How deep Codex's files lie: in a folder for each year, month and day.
const DATE_FOLDERS: usize = 3;
/// How many characters a UUID has.
const UUID_CHARS: usize = 36;
/// How much is read of the end of Codex's list of names, in which the newest ones stand last.
const NAMES_BYTES_MAX: u64 = 1024 * 1024;

/// What Codex has written down.
pub(crate) struct Written;

impl Reader for Written {
    fn list(&self, homes: &Homes) -> Vec<Found> {
        list(homes, None)
    }

    fn read(&self, notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>> {
        take(notes, object)
    }

    fn tool_output(&self) -> Option<&ToolOutput> {
        static PATTERNS: LazyLock<ToolOutput> = LazyLock::new(|| {
            ToolOutput::new(r#"_call_output""#, r#""payload""#, &[r#""content""#, r#""message""#])
        });
        Some(&PATTERNS)
    }

    fn count(&self, ledger: &mut Ledger, file: &Found) -> std::io::Result<()> {
        ledger.read_on(file, cost::count)
    }

    fn label(&self, beside: &Beside<'_>, file: &Found, notes: &Notes) -> Label {
        let read = || names(&beside.homes.codex.join("session_index.jsonl")).unwrap_or_default();
        let named = beside.names.get_or_init(read).get(&file.id).cloned().unwrap_or_default();
        Label { named, ..Label::noted(notes, "Untitled thread") }
    }

    fn folder(&self, _beside: &Beside<'_>, _file: &Found, noted: &str) -> String {
        noted.to_owned()
    }
}

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Word<'a>,
    #[serde(borrow, default)]
    timestamp: Word<'a>,
    #[serde(borrow)]
    payload: Option<Item<'a>>,
    #[serde(borrow, default)]
    role: Word<'a>,
    #[serde(default)]
    content: Content,
}

#[derive(Deserialize)]
struct Item<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Word<'a>,
    #[serde(borrow, default)]
    role: Word<'a>,
    #[serde(borrow, default)]
    cwd: Word<'a>,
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
    kind: Word<'a>,
    #[serde(default)]
    content: Content,
    #[serde(default)]
    command: Value,
    #[serde(default)]
    changes: Value,
    #[serde(borrow, default)]
    server: Word<'a>,
    #[serde(borrow, default)]
    tool: Word<'a>,
    #[serde(borrow, default)]
    query: Word<'a>,
}

/// Takes notes of a line, and returns what is said in it.
fn take(notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    let value = || serde_json::from_slice::<Value>(object);
    let Some(item) = line.payload else {
        return Ok(match line.kind.text() {
            "message" => message(line.role.text(), &line.content),
            kind if is_call(kind) => steps::called(&value()?).map(Said::step),
            _ => {
                notes.at(line.timestamp.text());
                None
            }
        });
    };
    Ok(match (line.kind.text(), item.kind.text()) {
        // A copy repeats those of the session that it is of.
        ("session_meta", _) if !notes.is_begun => {
            begin(notes, &value()?);
            None
        }
        ("turn_context", _) => {
            // A thread can go on elsewhere, and Codex then counts it to that folder.
            notes.now_in_folder(item.cwd.text());
            None
        }
        ("response_item", "message") if !notes.has_items => {
            message(item.role.text(), &item.content)
        }
        ("response_item", kind) if !notes.has_items && is_call(kind) => {
            value()?.get("payload").and_then(steps::called).map(Said::step)
        }
        ("event_msg", "item_completed") if notes.has_items => {
            item.item.and_then(|item| match item.kind.text() {
                // These hold only what the user has sent.
                "UserMessage" => prompt(&item.content.text),
                "AgentMessage" => message("assistant", &item.content),
                _ => steps::done(&item, &notes.folder).map(Said::step),
            })
        }
        ("event_msg", "user_message") if !notes.has_items => {
            // It repeats the model's item, but only for the user's own messages.
            let line = value()?;
            let text = line.pointer("/payload/message").and_then(Value::as_str).unwrap_or_default();
            Some(without_context(text)).filter(|text| is_only_markup(text)).and_then(prompt)
        }
        ("event_msg", "thread_rolled_back") => {
            item.num_turns.as_u64().map(|turns| Said::empty(Position::Back(turns)))
        }
        ("event_msg", kind) => {
            notes.is_open = match kind {
                "task_started" | "turn_started" => true,
                "task_complete" | "turn_complete" | "turn_aborted" | "error" => false,
                _ => notes.is_open,
            };
            None
        }
        _ => None,
    })
}

/// Returns whether the model calls a tool in an item of this kind.
fn is_call(kind: &str) -> bool {
    kind.ends_with("_call")
}

/// Reads the first line of a file: what it says of its session.
fn begin(notes: &mut Notes, line: &Value) {
    let text = |key: &str| line.pointer(key).and_then(Value::as_str).unwrap_or_default();
    notes.is_begun = true;
    notes.in_folder(text("/payload/cwd"));
    notes.at(text("/payload/timestamp"));
    let source = Some(text("/payload/originator")).filter(|source| !source.is_empty());
    source.unwrap_or(text("/payload/source")).clone_into(&mut notes.source);
    notes.parent = Some(text("/payload/forked_from_id").to_owned()).filter(|id| !id.is_empty());
    notes.endpoint =
        text("/payload/model_provider").strip_prefix(provider::PREFIX).map(str::to_owned);
    notes.has_items = text("/payload/history_mode") == "paginated";
    let is_part = |source: &str| source.eq_ignore_ascii_case(STARTED);
    let kinds = line.pointer("/payload/source").and_then(Value::as_object);
    notes.is_hidden = is_part(text("/payload/thread_source"))
        || kinds.is_some_and(|kinds| kinds.keys().any(|kind| is_part(kind)));
}

fn message(role: &str, content: &Content) -> Option<Said> {
    match role {
        "user" => Some(without_context(&content.text))
            .filter(|text| !is_only_markup(text))
            .and_then(prompt),
        "assistant" => Said::new(Role::Assistant, content.text.trim().to_owned()),
        _ => None,
    }
}

fn prompt(text: &str) -> Option<Said> {
    let own = text.split_once(REQUEST).map_or(text, |(_, own)| own);
    Said::new(Role::User, own.trim().to_owned())
}

/// Removes the context that Codex is known to put before, or in place of, the user's words.
fn without_context(text: &str) -> &str {
    let rest = after_elements(text, |name| name == "image" || added_kind(name).is_some());
    let is_warning = WARNINGS.iter().any(|warning| rest.starts_with(warning));
    if is_warning || is_made_up(rest) || is_made_up(after_elements(rest, |_| true)) {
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
pub(super) fn list(homes: &Homes, thread: Option<&str>) -> Vec<Found> {
    let mut found = Vec::new();
    for (name, depth) in [("sessions", DATE_FOLDERS), ("archived_sessions", 0)] {
        let root = homes.codex.join(name);
        list_below(&root, &root, depth, thread, &mut found);
    }
    found
}

fn list_below(
    root: &Path,
    folder: &Path,
    depth: usize,
    only: Option<&str>,
    found: &mut Vec<Found>,
) {
    let is_other = |name: &str| only.zip(file_ids(name)).is_some_and(|(only, (id, _))| id != only);
    for entry in entries_named(root, folder, |name| !is_other(name)) {
        if entry.metadata.is_dir() && depth > 0 {
            list_below(root, &entry.path, depth - 1, only, found);
        } else if let Some((id, segment)) = file_ids(&entry.name) {
            let file = Found::new(AgentKind::Codex, root, id, "", &entry);
            found.extend(file.map(|file| Found { segment: segment.to_owned(), ..file }));
        }
    }
}

/// Returns the thread id and the [`Found::segment`] in the name of one of Codex's files. A name
/// without a UUID is its own id.
pub(crate) fn file_ids(name: &str) -> Option<(&str, &str)> {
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

/// Reads Codex's list of names: of several for one session, the last one counts.
fn names(path: &Path) -> Option<BTreeMap<String, String>> {
    #[derive(Deserialize)]
    struct Name {
        id: String,
        thread_name: String,
    }
    let mut file = open(path)?;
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
