//! What stands beside the sessions' files: titles, folders and where they were begun.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nexus_contract::agents::{AgentKind, Session, SessionStatus};
use serde_json::Value;

use super::NewFolder;
use super::files::{Found, within};
use super::scan::Scan;
use super::slug;
use super::talk::TITLE_CHARS;
use super::text::one_line;
use crate::drivers;
use crate::homes::Homes;

/// For how long a session counts as used after something was written.
pub const FRESH: Duration = Duration::from_secs(180);
/// How long a file about a chat or a project is at most.
const ABOUT_BYTES_MAX: u64 = 64 * 1024;

/// What stands beside the files, read when it is asked for, and then kept for one answer.
pub(crate) struct Beside<'a> {
    pub(super) homes: &'a Homes,
    /// The folders of sessions that came from other machines.
    folders: &'a Mutex<BTreeMap<String, NewFolder>>,
    /// The names that Codex's sessions were given.
    pub(super) names: OnceCell<BTreeMap<String, String>>,
    /// The folders of the chats that Cursor's command-line program keeps.
    pub(super) chats: OnceCell<BTreeMap<String, BTreeSet<PathBuf>>>,
    /// The folders of projects of which only a name is known.
    projects: RefCell<BTreeMap<(AgentKind, String), String>>,
    /// All folders that have the name of such a project.
    namesakes: RefCell<BTreeMap<String, Vec<String>>>,
}

impl<'a> Beside<'a> {
    pub(super) fn new(homes: &'a Homes, folders: &'a Mutex<BTreeMap<String, NewFolder>>) -> Self {
        let (names, chats) = (OnceCell::new(), OnceCell::new());
        let (projects, namesakes) = (RefCell::default(), RefCell::default());
        Self { homes, folders, names, chats, projects, namesakes }
    }

    /// Describes a session.
    pub(super) fn session(&self, file: &Found, scan: &Scan, now: SystemTime) -> Session {
        let (notes, talk) = (&scan.notes, &scan.talk);
        let label = drivers::of(file.agent).reader().label(self, file, notes);
        let titles = [&label.named, &notes.titled, &talk.first_user, label.untitled];
        let mut titles = titles.into_iter().map(|title| one_line(title, TITLE_CHARS));
        Session {
            agent: file.agent,
            endpoint: notes.endpoint.clone(),
            id: file.id.clone(),
            title: titles.find(|title| !title.is_empty()).unwrap_or_default(),
            workspace: self.folder(file, &notes.folder),
            created_at: label.created_at.unwrap_or_else(|| seconds(file.created)),
            updated_at: seconds(file.modified),
            messages: talk.messages(),
            last_user: talk.last_user.clone(),
            last_assistant: talk.last_assistant.clone(),
            status: status(notes.is_open, file.modified, now),
            source: label.source,
            resumable: label.resumable,
            run: None,
            parent_id: notes.parent.clone(),
            truncated: scan.is_cut(),
            moved_to: None,
            also_on: Vec::new(),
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
        drivers::of(file.agent).reader().folder(self, file, noted)
    }

    /// Returns the folder of a session's project: as it is stated somewhere, or else by its name.
    pub(super) fn project(&self, file: &Found, stated: impl FnOnce() -> Option<String>) -> String {
        let mut projects = self.projects.borrow_mut();
        let project = projects.entry((file.agent, file.project.clone()));
        let by_name = || slug::folder(&file.project, cfg!(windows), &folders_in);
        project.or_insert_with(|| stated().unwrap_or_else(by_name)).clone()
    }

    /// Returns all folders that have the name of a session's project.
    pub(super) fn namesakes(&self, file: &Found) -> Vec<String> {
        let mut namesakes = self.namesakes.borrow_mut();
        let all = || slug::namesakes(&file.project, &folders_in);
        namesakes.entry(file.project.clone()).or_insert_with(all).clone()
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
pub(super) fn open(path: &Path) -> Option<File> {
    path.is_file().then(|| File::open(path).ok())?
}

/// Reads a small file with one JSON value, unless a link leads out of the root.
pub(super) fn about(root: &Path, path: &Path) -> Option<Value> {
    let mut text = Vec::new();
    open(&within(root, path)?)?.take(ABOUT_BYTES_MAX).read_to_end(&mut text).ok()?;
    serde_json::from_slice(&text).ok()
}

fn folders_in(parent: &str) -> Vec<String> {
    let entries = fs::read_dir(parent).ok().into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.path().is_dir());
    folders.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}
