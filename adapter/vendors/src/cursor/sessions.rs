//! The session files of Cursor: `projects/PROJECT/agent-transcripts`, and the CLI's `chats`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use md5::{Digest as _, Md5};
use nexus_contract::agents::Role;
use serde::Deserialize;
use serde_json::Value;

use super::{Cursor, INFO};
use crate::sessions::files::{SessionFile, entries, stat};
use crate::sessions::text::{is_injected, user_text};
use crate::sessions::tools::block_calls;
use crate::sessions::value::{Content, Field};
use crate::sessions::{Label, Lookup, Metadata, Record, SessionReader, ToolLine};

/// The placeholder for removed reasoning.
const REDACTED: &str = "[REDACTED]";

pub(super) struct CursorSessions;

impl SessionReader for CursorSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let root = &home.join(INFO.sessions_folder);
        let mut found = Vec::new();
        let transcripts = "agent-transcripts";
        for project in entries(root, root) {
            let folder = project.path.join(transcripts);
            let Some(folder) = stat(root, folder, transcripts.to_owned()) else { continue };
            found.extend(entries(root, &folder.path).filter_map(|mut file| {
                if file.metadata.is_dir() {
                    let name = format!("{}.jsonl", file.name);
                    file = stat(root, file.path.join(&name), name)?;
                }
                let id = file.name.strip_suffix(".jsonl")?;
                SessionFile::new(&Cursor, root, id, &project.name, &file)
            }));
        }
        found
    }

    fn parse(&self, metadata: &mut Metadata, object: &[u8]) -> serde_json::Result<Option<Record>> {
        parse_line(metadata, object)
    }

    /// Cursor records neither times nor results.
    fn parse_tools(&self, line: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
        let line: Value = serde_json::from_slice(line)?;
        Ok(ToolLine { at: None, events: block_calls(&line, folder) })
    }

    fn label(&self, lookup: &Lookup<'_>, file: &SessionFile, metadata: &Metadata) -> Label {
        let recorded = Label::from_metadata(metadata, "Untitled chat");
        let Some(chat) = chat(lookup, file) else {
            // The CLI cannot resume the editor's chats.
            return Label { source: "ide".to_owned(), resumable: false, ..recorded };
        };
        let created_at = Some(chat.created_at_ms / 1000.0).filter(|at| *at > 0.0);
        Label { user_title: chat.title, source: "cli".to_owned(), created_at, ..recorded }
    }

    fn folder(&self, lookup: &Lookup<'_>, file: &SessionFile, _noted: &str) -> String {
        let stated = chat(lookup, file).map(|chat| chat.cwd).filter(|folder| !folder.is_empty());
        stated.unwrap_or_else(|| lookup.project(file, || trusted(lookup, file)))
    }

    fn records_folder(&self) -> bool {
        false
    }
}

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    role: Field<'a>,
    message: Option<Message>,
}

#[derive(Deserialize)]
struct Message {
    #[serde(default)]
    content: Content,
}

/// Updates the metadata from a line, and returns the line's message.
fn parse_line(metadata: &mut Metadata, object: &[u8]) -> serde_json::Result<Option<Record>> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    if line.kind.text() == "turn_ended" {
        metadata.is_in_turn = false;
    }
    Ok(line.message.and_then(|message| match line.role.text() {
        "user" => {
            let record = Record::new(Role::User, user_text(&message.content.text));
            let record = record.filter(|record| !is_injected(&record.text));
            metadata.is_in_turn |= record.is_some();
            record
        }
        "assistant" => {
            let record = Record::new(Role::Assistant, without_marks(&message.content.text));
            record.map(|record| Record { steps: message.content.steps, ..record })
        }
        _ => None,
    }))
}

fn without_marks(text: &str) -> String {
    let lines = text.lines().filter(|line| *line != REDACTED);
    let lines = lines.map(|line| line.strip_suffix(REDACTED).unwrap_or(line));
    lines.collect::<Vec<_>>().join("\n").trim().to_owned()
}

/// A chat of Cursor's CLI.
struct Chat {
    /// The MD5 of the working directory, which names the chat's parent folder.
    sum: String,
    cwd: String,
    title: String,
    created_at_ms: f64,
}

/// Returns the CLI's record of a chat; `None` if it has none.
///
/// The CLI finds a chat only from the directory with the matching MD5, so that directory wins over
/// the recorded one. If none matches, the recorded one is used: the checksum is undocumented.
fn chat(lookup: &Lookup<'_>, file: &SessionFile) -> Option<Chat> {
    let root = lookup.home.join("chats");
    let places = lookup.locations.get_or_init(|| chats(&root)).get(&file.id)?;
    let mut all: Vec<_> = places.iter().filter_map(|place| read_chat(&root, place)).collect();
    let is_confirmed = |chat: &Chat| checksum(&chat.cwd) == chat.sum;
    if all.len() > 1 || !all.iter().all(is_confirmed) {
        // Resuming an id in another directory creates a second chat; the transcript tells which.
        for folder in trusted(lookup, file).into_iter().chain(lookup.candidates(file)) {
            let sum = checksum(&folder);
            if let Some(at) = all.iter().position(|chat| chat.sum == sum) {
                return Some(Chat { cwd: folder, ..all.swap_remove(at) });
            }
        }
    }
    all.into_iter().max_by_key(is_confirmed)
}

fn read_chat(root: &Path, place: &Path) -> Option<Chat> {
    let chat = Lookup::read_json(root, &place.join("meta.json"));
    // Older chats have only a database.
    let is_known = chat.is_some() || place.join("store.db").exists();
    let field = |name: &str| chat.as_ref()?.get(name);
    let text = |name| field(name).and_then(Value::as_str).unwrap_or_default().to_owned();
    let created_at_ms = field("createdAtMs").and_then(Value::as_f64).unwrap_or_default();
    let sum = place.parent()?.file_name()?.to_string_lossy().into_owned();
    is_known.then(|| Chat { sum, cwd: text("cwd"), title: text("title"), created_at_ms })
}

/// Returns the folder that was trusted under the name of a session's project.
fn trusted(lookup: &Lookup<'_>, file: &SessionFile) -> Option<String> {
    let root = lookup.home.join(INFO.sessions_folder);
    let trusted = Lookup::read_json(&root, &root.join(&file.project).join(".workspace-trusted"))?;
    trusted.get("workspacePath")?.as_str().map(str::to_owned)
}

/// Returns the MD5 of a directory's canonical path, or of the given path if it no longer exists.
fn checksum(folder: &str) -> String {
    let real = fs::canonicalize(folder).unwrap_or_else(|_| folder.into());
    let sum = Md5::digest(real.as_os_str().as_encoded_bytes());
    format!("{:032x}", u128::from_be_bytes(sum.into()))
}

/// Returns the folders of the chats, by id.
fn chats(root: &Path) -> BTreeMap<String, BTreeSet<PathBuf>> {
    let below = |folder: &Path| fs::read_dir(folder).ok().into_iter().flatten().flatten();
    let mut chats = BTreeMap::<_, BTreeSet<_>>::new();
    for chat in below(root).flat_map(|folder| below(&folder.path())) {
        let id = chat.file_name().to_string_lossy().into_owned();
        chats.entry(id).or_default().insert(chat.path());
    }
    chats
}
