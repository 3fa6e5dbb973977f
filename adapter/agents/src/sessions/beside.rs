//! What stands beside the sessions' files: titles, folders and where they were begun.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nexus_contract::agents::{AgentKind, Session, SessionStatus};
use serde::Deserialize;
use serde_json::Value;

use super::NewFolder;
use super::files::{Found, within};
use super::scan::Scan;
use super::slug;
use super::talk::TITLE_CHARS;
use super::text::one_line;
use crate::homes::Homes;

/// For how long a session counts as used after something was written.
const FRESH: Duration = Duration::from_secs(180);
/// How much is read of the end of Codex's list of names, in which the newest ones stand last.
const NAMES_BYTES_MAX: u64 = 1024 * 1024;
/// How long a file about a chat or a project is at most.
const ABOUT_BYTES_MAX: u64 = 64 * 1024;

/// What stands beside the files, read when it is asked for, and then kept for one answer.
pub(super) struct Beside<'a> {
    homes: &'a Homes,
    /// The folders of sessions that came from other machines.
    folders: &'a Mutex<BTreeMap<String, NewFolder>>,
    /// The names that Codex's sessions were given.
    names: OnceCell<BTreeMap<String, String>>,
    /// The folders of the chats that Cursor's command-line program keeps.
    chats: OnceCell<BTreeMap<String, PathBuf>>,
    /// The folders of projects of which only a name is known.
    projects: RefCell<BTreeMap<(AgentKind, String), String>>,
}

/// A chat of Cursor's command-line program.
struct Chat {
    cwd: String,
    title: String,
    created_at_ms: f64,
}

impl<'a> Beside<'a> {
    pub(super) fn new(homes: &'a Homes, folders: &'a Mutex<BTreeMap<String, NewFolder>>) -> Self {
        let (names, chats) = (OnceCell::new(), OnceCell::new());
        Self { homes, folders, names, chats, projects: RefCell::default() }
    }

    /// Describes a session.
    pub(super) fn session(&self, file: &Found, scan: &Scan, now: SystemTime) -> Session {
        let (notes, talk) = (&scan.notes, &scan.talk);
        let chat = self.chat(file);
        let (named, untitled) = match file.agent {
            AgentKind::Claude => (notes.named.as_str(), "Untitled session"),
            AgentKind::Codex => (self.name(&file.id), "Untitled thread"),
            AgentKind::Cursor => (chat.as_ref().map_or("", |chat| &chat.title), "Untitled chat"),
        };
        let titles = [named, &notes.titled, &talk.first_user, untitled];
        let mut titles = titles.into_iter().map(|title| one_line(title, TITLE_CHARS));
        let source = match (file.agent, &chat) {
            (AgentKind::Cursor, Some(_)) => "cli",
            (AgentKind::Cursor, None) => "ide",
            (AgentKind::Claude | AgentKind::Codex, _) => &notes.source,
        };
        let began = chat.as_ref().map(|chat| chat.created_at_ms / 1000.0).filter(|at| *at > 0.0);
        Session {
            agent: file.agent,
            id: file.id.clone(),
            title: titles.find(|title| !title.is_empty()).unwrap_or_default(),
            workspace: self.folder(file, &notes.folder),
            created_at: began.or(notes.created_at).unwrap_or_else(|| seconds(file.created)),
            updated_at: seconds(file.modified),
            messages: talk.messages(),
            last_user: talk.last_user.clone(),
            last_assistant: talk.last_assistant.clone(),
            status: status(notes.is_open, file.modified, now),
            source: source.to_owned(),
            // Cursor's program does not find the chats of its editor.
            resumable: file.agent != AgentKind::Cursor || chat.is_some(),
            run: None,
            parent_id: notes.parent.clone(),
            truncated: scan.is_cut,
            moved_to: None,
            device: None,
            open: false,
        }
    }

    /// Returns the folder that a session is about, given the one that its lines name.
    pub(super) fn folder(&self, file: &Found, noted: &str) -> String {
        let new = nexus_rt::lock(self.folders).get(&file.id).cloned();
        if let Some(new) = new.filter(|new| new.stated == noted) {
            return new.folder;
        }
        let chat = self.chat(file).map(|chat| chat.cwd).unwrap_or_default();
        match [noted, &chat].into_iter().find(|folder| !folder.is_empty()) {
            Some(folder) if file.agent == AgentKind::Claude => self.moved(file, folder),
            Some(folder) => folder.to_owned(),
            None if file.project.is_empty() => String::new(),
            None => self.project(file),
        }
    }

    /// Returns where a session of Claude Code goes on: its program looks by the project's name.
    ///
    /// The lines of one that was handed over name a folder of another machine.
    fn moved(&self, file: &Found, noted: &str) -> String {
        if slug::project(noted) != file.project {
            let folder = self.project(file);
            if slug::project(&folder) == file.project && Path::new(&folder).is_dir() {
                return folder;
            }
        }
        noted.to_owned()
    }

    fn project(&self, file: &Found) -> String {
        let mut projects = self.projects.borrow_mut();
        let project = projects.entry((file.agent, file.project.clone()));
        let find = || {
            let root = self.homes.cursor.join("projects");
            let trusted = about(&root, &root.join(&file.project).join(".workspace-trusted"));
            let path = trusted.as_ref().and_then(|about| about.get("workspacePath")?.as_str());
            path.filter(|_| file.agent == AgentKind::Cursor).map_or_else(
                || slug::folder(&file.project, cfg!(windows), &folders_in),
                str::to_owned,
            )
        };
        project.or_insert_with(find).clone()
    }

    fn name(&self, id: &str) -> &str {
        let names = self.names.get_or_init(|| {
            names(&self.homes.codex.join("session_index.jsonl")).unwrap_or_default()
        });
        names.get(id).map_or("", String::as_str)
    }

    /// Returns what Cursor's command-line program knows of a chat; `None` if it does not know it.
    fn chat(&self, file: &Found) -> Option<Chat> {
        if file.agent != AgentKind::Cursor {
            return None;
        }
        let root = self.homes.cursor.join("chats");
        let folder = self.chats.get_or_init(|| chats(&root)).get(&file.id)?;
        let chat = about(&root, &folder.join("meta.json"));
        // Older ones have only their database.
        let is_known = chat.is_some() || folder.join("store.db").exists();
        let field = |name: &str| chat.as_ref()?.get(name);
        let text = |name| field(name).and_then(Value::as_str).unwrap_or_default().to_owned();
        let created_at_ms = field("createdAtMs").and_then(Value::as_f64).unwrap_or_default();
        is_known.then(|| Chat { cwd: text("cwd"), title: text("title"), created_at_ms })
    }
}

/// Says what happens in a session, by whether a turn is open and when something was written.
fn status(is_open: bool, modified: SystemTime, now: SystemTime) -> SessionStatus {
    // A clock that was set back makes the file look new.
    let is_old = now.duration_since(modified).is_ok_and(|age| age >= FRESH);
    match (is_old, is_open) {
        (true, _) => SessionStatus::Idle,
        (false, true) => SessionStatus::Running,
        (false, false) => SessionStatus::Active,
    }
}

fn seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// Opens nothing but a plain file: a named pipe would wait for a writer.
fn open(path: &Path) -> Option<File> {
    path.is_file().then(|| File::open(path).ok())?
}

/// Reads a small file with one JSON value, unless a link leads out of the root.
fn about(root: &Path, path: &Path) -> Option<Value> {
    let mut text = Vec::new();
    open(&within(root, path)?)?.take(ABOUT_BYTES_MAX).read_to_end(&mut text).ok()?;
    serde_json::from_slice(&text).ok()
}

fn folders_in(parent: &str) -> Vec<String> {
    let entries = fs::read_dir(parent).ok().into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.path().is_dir());
    folders.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

fn chats(root: &Path) -> BTreeMap<String, PathBuf> {
    let below = |folder: &Path| fs::read_dir(folder).ok().into_iter().flatten().flatten();
    let chats = below(root).flat_map(|folder| below(&folder.path()));
    chats.filter_map(|chat| Some((chat.file_name().into_string().ok()?, chat.path()))).collect()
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
