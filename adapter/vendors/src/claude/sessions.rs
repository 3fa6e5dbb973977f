//! The files and lines of Claude Code.

mod cost;
pub(super) mod turns;
mod typed;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use nexus_contract::agents::{AgentKind, Role};
use serde::Deserialize;

use super::beside::Beside;
use super::files::{Found, entries, entries_named};
use super::ledger::Ledger;
use super::notes::{Notes, Said};
use super::reader::{Label, Reader};
use super::tool_output::ToolOutput;
use super::value::{Content, Word};
use super::{open, slug};
use crate::homes::Homes;
use turns::Parent;
use typed::Input;

/// Prefix of the file names of subagents.
const SUBAGENT: &str = "agent-";

/// What Claude Code has written down.
pub(crate) struct Written;

impl Reader for Written {
    fn list(&self, homes: &Homes) -> Vec<Found> {
        list(homes, false)
    }

    fn read(&self, notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>> {
        take(notes, object)
    }

    fn tool_output(&self) -> Option<&ToolOutput> {
        static PATTERNS: LazyLock<ToolOutput> = LazyLock::new(|| {
            let refusal = typed::REFUSAL.trim_end();
            let messages = [r#""text""#, r#""tool_use""#, r#""prompt""#, r#""answers""#, refusal];
            ToolOutput::new(r#""type":"tool_result""#, r#""message""#, &messages)
        });
        Some(&PATTERNS)
    }

    fn count(&self, ledger: &mut Ledger, file: &Found) -> std::io::Result<()> {
        ledger.read_on(file, cost::count)?;
        // A session's own file may name the session that it was copied from.
        ledger.part_of.take_if(|_| !file.id.starts_with(SUBAGENT));
        Ok(())
    }

    /// Versions up to 2.0 keep the files of subagents beside those of the sessions.
    fn loose_parts(&self, homes: &Homes) -> Vec<Found> {
        list(homes, true)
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

/// Lists the files in the project folders: those of subagents, or those of sessions.
fn list(homes: &Homes, of_subagents: bool) -> Vec<Found> {
    let (root, mut found) = (&homes.claude.join("projects"), Vec::new());
    let is_wanted =
        |name: &str| name.ends_with(".jsonl") && name.starts_with(SUBAGENT) == of_subagents;
    for project in entries(root, root).filter(|entry| entry.metadata.is_dir()) {
        found.extend(entries_named(root, &project.path, is_wanted).filter_map(|file| {
            let id = file.name.strip_suffix(".jsonl")?;
            Found::new(AgentKind::Claude, root, id, &project.name, &file)
        }));
    }
    found
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Word<'a>,
    #[serde(borrow, default)]
    uuid: Word<'a>,
    #[serde(borrow, default)]
    parent_uuid: Word<'a>,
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
#[serde(rename_all = "camelCase")]
struct Attachment<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Word<'a>,
    #[serde(borrow, default)]
    command_mode: Word<'a>,
    #[serde(borrow, default)]
    is_meta: Word<'a>,
    #[serde(default)]
    prompt: Content,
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
    let mut is_prompt = false;
    let mut said = match (line.kind.text(), &line.message) {
        ("user", Some(message)) if message.content.answers_tool => {
            // The agent goes on with what the tool has answered.
            notes.is_open = true;
            let reply = typed::reply_to_tool(object).and_then(|text| Said::new(Role::User, text));
            reply.or_else(|| user(notes, &line, &message.content))
        }
        ("user", Some(message)) => {
            user(notes, &line, &message.content).inspect(|_| is_prompt = true)
        }
        ("assistant", Some(message)) => assistant(notes, message),
        ("attachment", _) => line.attachment.as_ref().and_then(queued),
        ("custom-title", _) => {
            line.custom_title.text().clone_into(&mut notes.named);
            None
        }
        ("ai-title", _) => {
            line.ai_title.text().clone_into(&mut notes.titled);
            None
        }
        _ => None,
    };
    // The lines that follow a compaction have no parent either.
    let may_be_first = is_prompt || line.kind.text() == "attachment";
    let is_first = may_be_first && matches!(line.parent_uuid, Word::Null);
    let parent = if is_first { Parent::None } else { Parent::Line(line.parent_uuid.text()) };
    let position = notes.turns.add(line.uuid.text(), parent, is_prompt);
    if let Some(said) = said.as_mut().filter(|said| said.role == Role::User) {
        said.position = position;
        notes.writing.clear();
    }
    Ok(said)
}

fn user(notes: &mut Notes, line: &Line<'_>, content: &Content) -> Option<Said> {
    let is_added = [&line.is_meta, &line.is_compact_summary, &line.is_visible_in_transcript_only];
    if is_added.into_iter().any(Word::is_yes) {
        return None;
    }
    let input = Input::parse(&content.text);
    notes.is_open = match input {
        Input::Interruption => false,
        Input::Prompt(_) | Input::Markup(_) => true,
        Input::Local(_) | Input::Injected => notes.is_open,
    };
    input.into_message().inspect(|_| notes.at(line.timestamp.text()))
}

/// Returns what the user has typed, or nexus has told the agent, during a turn.
fn queued(came: &Attachment<'_>) -> Option<Said> {
    let is_typed = came.kind.text() == "queued_command"
        && matches!(came.command_mode.text(), "prompt" | "")
        && !came.is_meta.is_yes();
    let text = &came.prompt.text;
    (is_typed || typed::mail(text).is_some()).then(|| Input::parse(text).into_message())?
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
