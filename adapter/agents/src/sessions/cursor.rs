//! The files and lines of Cursor.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use nexus_contract::agents::{AgentKind, Role};
use serde::Deserialize;
use serde_json::Value;

use super::beside::{Beside, about};
use super::files::{Found, entries, look};
use super::notes::{Notes, Said};
use super::reader::{Label, Reader};
use super::text::own_words;
use super::value::{Content, Word};
use crate::homes::Homes;

/// What Cursor leaves where it has cut out what the agent was thinking.
const CUT_OUT: &str = "[REDACTED]";

/// What Cursor has written down.
pub(crate) struct Written;

impl Reader for Written {
    fn list(&self, homes: &Homes) -> Vec<Found> {
        let (root, mut found) = (&homes.cursor.join("projects"), Vec::new());
        let transcripts = "agent-transcripts";
        for project in entries(root, root) {
            let folder = project.path.join(transcripts);
            let Some(folder) = look(root, folder, transcripts.to_owned()) else { continue };
            found.extend(entries(root, &folder.path).filter_map(|mut file| {
                if file.metadata.is_dir() {
                    let name = format!("{}.jsonl", file.name);
                    file = look(root, file.path.join(&name), name)?;
                }
                let id = file.name.strip_suffix(".jsonl")?;
                Found::new(AgentKind::Cursor, root, id, &project.name, &file)
            }));
        }
        found
    }

    fn read(&self, notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>> {
        take(notes, object)
    }

    fn label(&self, beside: &Beside<'_>, file: &Found, notes: &Notes) -> Label {
        let noted = Label::noted(notes, "Untitled chat");
        let Some(chat) = chat(beside, file) else {
            // Its program does not find the chats of its editor.
            return Label { source: "ide".to_owned(), resumable: false, ..noted };
        };
        let created_at = Some(chat.created_at_ms / 1000.0).filter(|at| *at > 0.0);
        Label { named: chat.title, source: "cli".to_owned(), created_at, ..noted }
    }

    fn folder(&self, beside: &Beside<'_>, file: &Found, _noted: &str) -> String {
        let trusted = || {
            let root = beside.homes.cursor.join("projects");
            let trusted = about(&root, &root.join(&file.project).join(".workspace-trusted"))?;
            trusted.get("workspacePath")?.as_str().map(str::to_owned)
        };
        let stated = chat(beside, file).map(|chat| chat.cwd).filter(|folder| !folder.is_empty());
        stated.unwrap_or_else(|| beside.project(file, trusted))
    }

    fn names_folder(&self) -> bool {
        false
    }
}

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Word<'a>,
    #[serde(borrow, default)]
    role: Word<'a>,
    message: Option<Message>,
}

#[derive(Deserialize)]
struct Message {
    #[serde(default)]
    content: Content,
}

/// Takes notes of a line, and returns what is said in it.
fn take(notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    if line.kind.text() == "turn_ended" {
        notes.is_open = false;
    }
    Ok(line.message.and_then(|message| match line.role.text() {
        "user" => {
            let said = Said::new(Role::User, own_words(&message.content.text));
            notes.is_open |= said.is_some();
            said
        }
        "assistant" => {
            let said = Said::new(Role::Assistant, without_marks(&message.content.text));
            said.map(|said| Said { steps: message.content.steps, ..said })
        }
        _ => None,
    }))
}

fn without_marks(text: &str) -> String {
    let lines = text.lines().filter(|line| *line != CUT_OUT);
    let lines = lines.map(|line| line.strip_suffix(CUT_OUT).unwrap_or(line));
    lines.collect::<Vec<_>>().join("\n").trim().to_owned()
}

/// A chat of Cursor's command-line program.
struct Chat {
    cwd: String,
    title: String,
    created_at_ms: f64,
}

/// Returns what Cursor's command-line program knows of a chat; `None` if it does not know it.
fn chat(beside: &Beside<'_>, file: &Found) -> Option<Chat> {
    let root = beside.homes.cursor.join("chats");
    let folder = beside.chats.get_or_init(|| chats(&root)).get(&file.id)?;
    let chat = about(&root, &folder.join("meta.json"));
    // Older ones have only their database.
    let is_known = chat.is_some() || folder.join("store.db").exists();
    let field = |name: &str| chat.as_ref()?.get(name);
    let text = |name| field(name).and_then(Value::as_str).unwrap_or_default().to_owned();
    let created_at_ms = field("createdAtMs").and_then(Value::as_f64).unwrap_or_default();
    is_known.then(|| Chat { cwd: text("cwd"), title: text("title"), created_at_ms })
}

fn chats(root: &Path) -> BTreeMap<String, PathBuf> {
    let below = |folder: &Path| fs::read_dir(folder).ok().into_iter().flatten().flatten();
    let chats = below(root).flat_map(|folder| below(&folder.path()));
    chats.filter_map(|chat| Some((chat.file_name().into_string().ok()?, chat.path()))).collect()
}
