//! The files and lines of Cursor.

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
use crate::sessions::value::{Content, Field};
use crate::sessions::{Label, Lookup, Metadata, Record, SessionReader};

/// What Cursor leaves where it has cut out what the agent was thinking.
const REDACTED: &str = "[REDACTED]";

pub(super) struct CursorSessions;

impl SessionReader for CursorSessions {
    fn list(&self, home: &Path) -> Vec<SessionFile> {
        let (root, mut found) = (&home.join(INFO.sessions_folder), Vec::new());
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

    fn label(&self, lookup: &Lookup<'_>, file: &SessionFile, metadata: &Metadata) -> Label {
        let recorded = Label::from_metadata(metadata, "Untitled chat");
        let Some(chat) = chat(lookup, file) else {
            // Its program does not find the chats of its editor.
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

/// Takes notes of a line, and returns what is said in it.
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

/// A chat of Cursor's command-line program.
struct Chat {
    /// The checksum of its folder, under which it is kept.
    sum: String,
    cwd: String,
    title: String,
    created_at_ms: f64,
}

/// Returns what Cursor's command-line program knows of a chat; `None` if it does not know it.
///
/// The program finds a chat only from the folder that has its checksum, so that one wins over what
/// is stated. If none has it, the chat stays as it is stated: nobody has promised that checksum.
fn chat(lookup: &Lookup<'_>, file: &SessionFile) -> Option<Chat> {
    let root = lookup.home.join("chats");
    let places = lookup.locations.get_or_init(|| chats(&root)).get(&file.id)?;
    let mut all: Vec<_> = places.iter().filter_map(|place| read_chat(&root, place)).collect();
    let is_confirmed = |chat: &Chat| checksum(&chat.cwd) == chat.sum;
    if all.len() > 1 || !all.iter().all(is_confirmed) {
        // Asked for an id in another folder, it begins a second chat: the transcript tells which.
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
    // Older ones have only their database.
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

/// Returns the MD5 sum of a folder's real path; of one that is gone, of the path as it is given.
fn checksum(folder: &str) -> String {
    let real = fs::canonicalize(folder).unwrap_or_else(|_| folder.into());
    let sum = Md5::digest(real.as_os_str().as_encoded_bytes());
    format!("{:032x}", u128::from_be_bytes(sum.into()))
}

/// Returns where the chats of each id are kept.
fn chats(root: &Path) -> BTreeMap<String, BTreeSet<PathBuf>> {
    let below = |folder: &Path| fs::read_dir(folder).ok().into_iter().flatten().flatten();
    let mut chats = BTreeMap::<_, BTreeSet<_>>::new();
    for chat in below(root).flat_map(|folder| below(&folder.path())) {
        let id = chat.file_name().to_string_lossy().into_owned();
        chats.entry(id).or_default().insert(chat.path());
    }
    chats
}
