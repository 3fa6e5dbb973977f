//! Tests that read the agents' session formats through the public functions.

mod bookmarks;
mod claude;
mod codex;
mod cursor;
mod damaged;
mod every_reader;
mod fields;
mod lists;
mod other_homes;
mod recorded;
mod timeline;
mod tool_output;
mod typed;
mod usage;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nexus_contract::agents::{AgentKind, Session, SessionMessage, Transcript};
use nexus_vendors::Homes;
use serde_json::{Value, json};

use super::{ListFilter, Page, Sessions};

const ALL: Page = Page { before: None, limit: 400 };

/// A temporary home with session files.
struct Home {
    folder: tempfile::TempDir,
    sessions: Sessions,
}

impl Home {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let sessions = Sessions::new(Homes::find(folder.path(), |_| None));
        Self { folder, sessions }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a file that was modified `age` seconds ago.
    fn write(&self, name: &str, text: impl AsRef<[u8]>, age: u64) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        touch(&path, age);
    }

    fn list(&self) -> Vec<Session> {
        self.sessions.list(&ListFilter { agent: None, workspace: None, limit: 200 }, now())
    }

    /// Returns the only session that is listed.
    fn only(&self) -> Session {
        let mut all = self.list();
        assert_eq!(all.len(), 1, "{all:?}");
        all.remove(0)
    }

    fn ids(&self) -> Vec<String> {
        self.list().into_iter().map(|session| session.id).collect()
    }

    fn read(&self, agent: AgentKind, id: &str) -> Transcript {
        self.sessions.read(agent, id, ALL, now()).unwrap()
    }
}

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_800_000_000)
}

fn touch(path: &Path, age: u64) {
    let file = File::options().append(true).open(path).unwrap();
    file.set_modified(now() - Duration::from_secs(age)).unwrap();
}

fn lines(lines: &[Value]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

fn texts(messages: &[SessionMessage]) -> Vec<&str> {
    messages.iter().map(|message| message.text.as_str()).collect()
}

/// Returns a line in Claude Code's format.
fn claude(kind: &str, content: impl Into<Value>) -> Value {
    json!({"type": kind, "message": {"role": kind, "content": content.into()}})
}

/// Returns a line in Codex's format.
fn codex(kind: &str, payload: &Value) -> Value {
    json!({"timestamp": "2026-03-02T10:00:00.000Z", "type": kind, "payload": payload})
}

/// Returns a message in Codex's format.
fn item(role: &str, text: &str) -> Value {
    let content = json!([{"type": "input_text", "text": text}]);
    codex("response_item", &json!({"type": "message", "role": role, "content": content}))
}

/// Returns a line in Cursor's format.
fn cursor(role: &str, text: &str) -> Value {
    json!({"role": role, "message": {"content": [{"type": "text", "text": text}]}})
}
