//! The files and lines of Claude Code.

mod cost;

use std::collections::BTreeMap;
use std::path::Path;

use nexus_contract::agents::{AgentKind, Role};
use serde::Deserialize;

use super::beside::Beside;
use super::files::{Found, entries};
use super::ledger::Ledger;
use super::notes::{Notes, Said};
use super::reader::{Label, Reader};
use super::text::{is_made_up, own_words};
use super::value::{Content, Word};
use super::{open, slug};
use crate::homes::Homes;

/// With what Claude Code notes that its user has stopped it.
const INTERRUPTED: &str = "[Request interrupted by user";
/// How a line of the monitor of nexus begins in what Claude Code makes of it.
const MAIL: &str = "<event>[nexus]";

/// What Claude Code has written down.
pub(crate) struct Written;

impl Reader for Written {
    fn list(&self, homes: &Homes) -> Vec<Found> {
        let (root, mut found) = (&homes.claude.join("projects"), Vec::new());
        for project in entries(root, root).filter(|entry| entry.metadata.is_dir()) {
            found.extend(entries(root, &project.path).filter_map(|file| {
                // Those are of agents that a session has started itself.
                let id = file.name.strip_suffix(".jsonl").filter(|id| !id.starts_with("agent-"))?;
                Found::new(AgentKind::Claude, root, id, &project.name, &file)
            }));
        }
        found
    }

    fn read(&self, notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>> {
        take(notes, object)
    }

    fn count(&self, ledger: &mut Ledger, file: &Found) -> std::io::Result<()> {
        ledger.read_on(file, cost::count)
    }

    fn parts(&self, file: &Found) -> Vec<Found> {
        cost::parts(file)
    }

    fn label(&self, _beside: &Beside<'_>, _file: &Found, notes: &Notes) -> Label {
        Label::noted(notes, "Untitled session")
    }

    /// It looks for a session by the project's name, and the lines of one that was handed over name
    /// a folder of another machine.
    fn folder(&self, beside: &Beside<'_>, file: &Found, noted: &str) -> String {
        if slug::project(noted) == file.project {
            return noted.to_owned();
        }
        let folder = beside.project(file, || None);
        let is_it = slug::project(&folder) == file.project && Path::new(&folder).is_dir();
        if is_it || noted.is_empty() { folder } else { noted.to_owned() }
    }

    fn turns(&self, homes: &Homes) -> BTreeMap<String, bool> {
        open::turns(&homes.claude)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Word<'a>,
    #[serde(borrow, default)]
    cwd: Word<'a>,
    #[serde(borrow, default)]
    timestamp: Word<'a>,
    #[serde(borrow, default)]
    custom_title: Word<'a>,
    #[serde(borrow, default)]
    ai_title: Word<'a>,
    #[serde(borrow, default)]
    is_sidechain: Word<'a>,
    #[serde(borrow, default)]
    is_meta: Word<'a>,
    #[serde(borrow, default)]
    is_compact_summary: Word<'a>,
    #[serde(borrow, default)]
    is_visible_in_transcript_only: Word<'a>,
    #[serde(borrow)]
    forked_from: Option<Fork<'a>>,
    #[serde(borrow)]
    message: Option<Message<'a>>,
    #[serde(borrow)]
    attachment: Option<Attachment<'a>>,
}

/// What came during a turn.
#[derive(Deserialize)]
struct Attachment<'a> {
    #[serde(borrow, default)]
    prompt: Word<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fork<'a> {
    #[serde(borrow, default)]
    session_id: Word<'a>,
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow, default)]
    id: Word<'a>,
    #[serde(default)]
    content: Content,
}

/// Takes notes of a line, and returns what is said in it.
fn take(notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    if line.is_sidechain.is_yes() {
        return Ok(None);
    }
    notes.in_folder(line.cwd.text());
    if let Some(fork) = line.forked_from.as_ref().filter(|_| notes.parent.is_none()) {
        notes.parent = Some(fork.session_id.text().to_owned()).filter(|id| !id.is_empty());
    }
    Ok(match (line.kind.text(), &line.message) {
        ("user", Some(message)) => user(notes, &line, &message.content),
        ("assistant", Some(message)) => assistant(notes, message),
        ("attachment", _) => {
            let text = line.attachment.as_ref().and_then(|came| mail(came.prompt.text()));
            text.and_then(|text| Said::new(Role::User, text)).inspect(|_| notes.writing.clear())
        }
        ("custom-title", _) => {
            line.custom_title.text().clone_into(&mut notes.named);
            None
        }
        ("ai-title", _) => {
            line.ai_title.text().clone_into(&mut notes.titled);
            None
        }
        _ => None,
    })
}

fn user(notes: &mut Notes, line: &Line<'_>, content: &Content) -> Option<Said> {
    // The agent goes on with what the tool has answered.
    notes.is_open |= content.answers_tool;
    let is_added = [&line.is_meta, &line.is_compact_summary, &line.is_visible_in_transcript_only];
    if is_added.into_iter().any(Word::is_yes) {
        return None;
    }
    let text = mail(&content.text).unwrap_or_else(|| own_words(&content.text));
    if text.starts_with(INTERRUPTED) {
        notes.is_open = false;
        return None;
    }
    // What begins like this are commands and their output.
    let is_own = !text.starts_with('<') && !is_made_up(&text);
    let said = Said::new(Role::User, text).filter(|_| is_own)?;
    notes.is_open = true;
    notes.writing.clear();
    notes.at(line.timestamp.text());
    Some(said)
}

/// Returns what nexus has told the agent, such as a direct message, if a text is that.
fn mail(text: &str) -> Option<String> {
    let events = text.strip_prefix("<task-notification>")?;
    let event = events.get(events.find(MAIL)?..)?.strip_prefix("<event>")?;
    let (told, _) = event.split_once("</event>")?;
    Some(told.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
}

fn assistant(notes: &mut Notes, message: &Message<'_>) -> Option<Said> {
    let text = message.content.text.trim().to_owned();
    let mut said = Said::new(Role::Assistant, text)?;
    said.steps.clone_from(&message.content.steps);
    notes.is_open = message.content.asks_tool;
    let id = message.id.text();
    said.goes_on = !id.is_empty() && notes.writing == id;
    id.clone_into(&mut notes.writing);
    Some(said)
}
