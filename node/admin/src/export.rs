//! Exports all user data as plain files: JSON for programs, Markdown for people, and project files
//! unchanged.

pub mod difference;
mod histories;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use nexus_domain::command::Room;
use nexus_domain::{
    Fault, Read, bodies, conversations, documents, events, limits, mail, meetings, projects, tasks,
};
use nexus_node_core::machines::Machines;
use nexus_node_format::{time, to_u64};
use nexus_node_tools::content::documents::entry as document_entry;
use nexus_node_tools::content::projects::{asset_entry, manifest};
use nexus_node_tools::messaging::conversations::profile;
use nexus_node_tools::messaging::transcripts::{
    ExportedMessage, fenced, heading, json_name, meeting_transcript, room_messages, transcript,
};
use nexus_node_tools::work::tasks::BoardView;
use serde::Serialize;
use serde_json::{Value, json};

/// The number of bytes of a file to read at once.
const PART_BYTES: u64 = 1 << 20;
/// The longest parts of a numbered file name, which must fit into 200 bytes with its number.
const STEM_BYTES_MAX: usize = 150;
const EXTENSION_BYTES_MAX: usize = 25;

/// An error during an export.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// A file cannot be written.
    #[error("{} cannot be written", path.display())]
    Write {
        /// The path of the file or folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] Fault),
    /// A value cannot be encoded.
    #[error("{what} cannot be written as JSON")]
    Json {
        /// The value.
        what: String,
        /// The cause.
        source: serde_json::Error,
    },
}

/// The number of exported items of each kind.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExportCounts {
    /// The number of chat messages.
    pub messages: u64,
    /// The number of direct messages.
    pub direct_messages: u64,
    /// The number of meetings.
    pub meetings: u64,
    /// The number of projects.
    pub projects: u64,
    /// The number of project files.
    pub files: u64,
    /// The number of documents.
    pub documents: u64,
    /// The number of tasks.
    pub tasks: u64,
    /// The number of events.
    pub events: u64,
}

const README: &str = "\
# nexus export

- `chat.md`, `chat.json` — the global chat
- `meetings/` — each meeting with its members, decisions and messages
- `direct-messages.md`, `direct-messages.json` — the direct messages of you and your agents
- `projects/ID/` — `project.json`, notes in `notes.md`, files in `files/`, listed in `files.json`
- `documents/`, `documents.json`, `strategy.md` — the documents of the whole cluster
- `revisions/`, `revisions.json` — the earlier texts of the documents and the strategy
- `tasks.md`, `tasks.json` — tasks; `board.json` — their history, with every submission and check
- `decisions.json`, `principles.json`
- `reminders.json` — the pending reminders of you and your agents
- `conversations.json`, `events.json` — the agents, and the event log

All times are in UTC.
";

/// Writes all of a state into a new folder.
///
/// # Errors
/// If the state cannot be read, or a file cannot be written.
pub fn write(state: &dyn Read, folder: &Path) -> Result<ExportCounts, ExportError> {
    let mut counts = ExportCounts::default();
    let mut root = Folder::new(folder)?;
    root.text("README.md", README)?;
    let messages = room_messages(state, &Room::Global)?;
    counts.messages = count(&messages);
    root.text("chat.md", &transcript("Chat", &messages))?;
    root.json("chat.json", &messages)?;
    write_meetings(state, &mut root, &mut counts)?;
    write_mail(state, &mut root, &mut counts)?;
    write_projects(state, &mut root, &mut counts)?;
    write_documents(state, &mut root, &mut counts)?;
    write_tasks(state, &mut root, &mut counts)?;
    root.json("decisions.json", &histories::votes(state)?)?;
    root.json("principles.json", &nexus_node_tools::work::principles::list(state)?)?;
    root.json("reminders.json", &nexus_node_tools::work::reminders::list(state, None)?)?;
    let machines = Machines::load(state)?;
    let mut known = Vec::new();
    let mut last = String::new();
    loop {
        let page = conversations::walk(state, &last, limits::CONVERSATIONS_LIST_MAX)?;
        let Some(row) = page.last() else { break };
        last.clone_from(&row.id);
        known.extend(page.iter().filter_map(|row| profile(row, &machines)));
    }
    root.json("conversations.json", &known)?;
    let event_list: Vec<Value> = events::all(state)
        .map(|row| {
            let row = row?;
            let at = time::text(row.at);
            let actor = row.actor;
            let action = row.action;
            Ok(json!({
                "timestamp": at, "actor": actor, "action": action, "target": row.target,
                "detail": row.detail,
            }))
        })
        .collect::<Result<_, Fault>>()?;
    counts.events = count(&event_list);
    root.json("events.json", &event_list)?;
    Ok(counts)
}

fn count<T>(list: &[T]) -> u64 {
    to_u64(list.len())
}

fn write_meetings(
    state: &dyn Read,
    root: &mut Folder,
    counts: &mut ExportCounts,
) -> Result<(), ExportError> {
    let mut folder = root.folder("meetings")?;
    let machines = Machines::load(state)?;
    for found in meetings::newest(state, None, None)? {
        let found = found?;
        let shown = nexus_node_tools::messaging::meetings::view::meeting(&found, &machines);
        let messages = room_messages(state, &found.meeting.room())?;
        let text = meeting_transcript(&shown, &messages);
        let name = folder.unique_name(&found.meeting.id);
        folder.text(&format!("{name}.md"), &text)?;
        folder.json(&format!("{name}.json"), &json!({"meeting": shown, "messages": messages}))?;
        counts.meetings = counts.meetings.saturating_add(1);
    }
    Ok(())
}

fn write_mail(
    state: &dyn Read,
    root: &mut Folder,
    counts: &mut ExportCounts,
) -> Result<(), ExportError> {
    let mut messages = Vec::new();
    for row in mail::all(state) {
        let (to, envelope, text) = row?;
        if !mail::is_own(state, &to, &envelope)? {
            continue;
        }
        messages.push(ExportedMessage {
            id: envelope.id,
            timestamp: time::text(envelope.at),
            from: envelope.from,
            sender_name: Some(envelope.from_name),
            to: Some(to),
            reply_to: envelope.reply_to,
            category: None,
            text: text.unwrap_or_else(|| {
                "(an earlier version of nexus has deleted this text)".to_owned()
            }),
        });
    }
    messages.sort_by_key(|message| message.id);
    counts.direct_messages = count(&messages);
    root.text("direct-messages.md", &transcript("Direct messages", &messages))?;
    root.json("direct-messages.json", &messages)
}

fn write_projects(
    state: &dyn Read,
    root: &mut Folder,
    counts: &mut ExportCounts,
) -> Result<(), ExportError> {
    let mut folder = root.folder("projects")?;
    for id in projects::ids(state) {
        let id = id?;
        let Some(project) = projects::project(state, &id)? else { continue };
        let name = folder.unique_name(&id);
        let own = folder.folder(&name)?;
        let mut files = own.folder("files")?;
        own.json(
            "project.json",
            &json!({
                "manifest": manifest::from_command(project.manifest),
                "lastUpdated": time::text(project.updated_at), "updatedBy": project.updated_by,
            }),
        )?;
        if let Some(notes) = projects::internal_docs(state, &id)? {
            own.text("notes.md", &notes)?;
        }
        let mut list = Vec::new();
        for asset in projects::assets(state, &id)?.unwrap_or_default() {
            let file = files.body(state, &asset.name, asset.body)?;
            counts.files = counts.files.saturating_add(1);
            list.push(json!({"file": file, "asset": asset_entry(asset)}));
        }
        own.json("files.json", &list)?;
        counts.projects = counts.projects.saturating_add(1);
    }
    Ok(())
}

fn write_documents(
    state: &dyn Read,
    root: &mut Folder,
    counts: &mut ExportCounts,
) -> Result<(), ExportError> {
    let mut folder = root.folder("documents")?;
    let mut earlier = root.folder("revisions")?;
    let mut revisions = histories::write_revisions(state, &mut earlier, None)?;
    let mut list = Vec::new();
    let mut before = None;
    loop {
        let page = documents::list(state, before, limits::DOCUMENTS_LIST_MAX)?;
        let Some(last) = page.last() else { break };
        before = Some(last.order);
        for document in &page {
            let file = format!("{}.md", folder.unique_name(&document.id));
            folder.text(&file, &documents::content(state, document.body)?)?;
            list.push(json!({"file": file, "document": document_entry(document)}));
            revisions.extend(histories::write_revisions(state, &mut earlier, Some(&document.id))?);
        }
    }
    counts.documents = count(&list);
    root.json("documents.json", &list)?;
    root.json("revisions.json", &revisions)?;
    if let Some(strategy) = documents::strategy(state)? {
        root.text("strategy.md", &documents::content(state, strategy.body)?)?;
    }
    Ok(())
}

fn write_tasks(
    state: &dyn Read,
    root: &mut Folder,
    counts: &mut ExportCounts,
) -> Result<(), ExportError> {
    let mut list = Vec::new();
    let mut text = "# Tasks\n\n".to_owned();
    let mut before = None;
    let mut board_list = Vec::new();
    let board = BoardView::at(state, nexus_domain::clock::clock(state)?.at);
    loop {
        let page = tasks::list(state, None, before, limits::TASKS_LIST_MAX)?;
        let converted = nexus_node_tools::work::tasks::to_tasks(&board, &page.tasks)?;
        for (row, mut task) in page.tasks.iter().zip(converted) {
            task.text = tasks::text(state, row.id)?;
            let title = heading(task.title.as_deref().unwrap_or("Untitled"));
            let status = json_name(&task.status);
            let at = &task.updated_at;
            write!(text, "## {title} (task {}, {status}, {at})\n\n", task.id).ok();
            if let Some(what) = &task.text {
                write!(text, "{}\n\n", fenced(what)).ok();
            }
            if let Some(work) = row.settings().filter(|it| it.steps > 0 || !it.criteria.is_empty())
            {
                let standing = nexus_node_tools::work::tasks::view::describe(&task);
                let block = task_block(standing, &work.criteria, work.reason.as_deref());
                write!(text, "{block}\n\n").ok();
            }
            board_list.extend(histories::of_task(state, row)?);
            before = Some(row.id);
            list.push(task);
        }
        if !page.more {
            break;
        }
    }
    counts.tasks = count(&list);
    root.json("board.json", &board_list)?;
    root.text("tasks.md", &text)?;
    root.json("tasks.json", &list)
}

/// Returns a task's state, criteria and reason as one code block. The state and the reason can
/// quote an agent or the output of a check.
fn task_block(mut text: String, criteria: &[String], reason: Option<&str>) -> String {
    if !criteria.is_empty() {
        write!(text, "\n\nAcceptance criteria:\n- {}", criteria.join("\n- ")).ok();
    }
    if let Some(reason) = reason {
        write!(text, "\n\n{reason}").ok();
    }
    fenced(&text)
}

/// Returns the same key for all names that some file system treats as one: those that differ in
/// case, in Unicode form, or in dots and spaces at the end.
fn collision_key(name: &str) -> String {
    let folded = nexus_node_core::names::composed(name).to_uppercase().to_lowercase();
    nexus_node_core::names::composed(folded.trim_end_matches(['.', ' ']))
}

/// A new folder whose file names do not collide on any file system.
struct Folder {
    path: PathBuf,
    names: BTreeSet<String>,
}

impl Folder {
    fn new(path: &Path) -> Result<Self, ExportError> {
        // Not recursive, so an interrupted export cannot recreate its deleted folder.
        let written = fs::create_dir(path);
        written.map_err(|source| ExportError::Write { path: path.into(), source })?;
        Ok(Self { path: path.into(), names: BTreeSet::new() })
    }

    fn folder(&self, name: &str) -> Result<Self, ExportError> {
        Self::new(&self.path.join(name))
    }

    /// Returns an unused, path-safe name for an id.
    fn unique_name(&mut self, id: &str) -> String {
        self.unique_file_name(id, "")
    }

    /// Like [`Self::unique_name`], keeping the extension `end` at the end.
    fn unique_file_name(&mut self, id: &str, end: &str) -> String {
        // Shortened in two parts, so that there is always room for a number.
        let shorten =
            |text: &str, bytes| text.split_at(text.floor_char_boundary(bytes)).0.to_owned();
        let stem = shorten(id, STEM_BYTES_MAX);
        let short_end = shorten(end, EXTENSION_BYTES_MAX);
        let mut name = projects::clean_name(&format!("{id}{end}"));
        let mut number = 1_u64;
        loop {
            if let Some(free) = name.filter(|name| self.names.insert(collision_key(name))) {
                return free;
            }
            number = number.saturating_add(1);
            name = projects::clean_name(&format!("{stem}-{number}{short_end}"));
        }
    }

    fn write(
        &self,
        name: &str,
        write: impl FnOnce(&mut BufWriter<File>) -> Result<(), ExportError>,
    ) -> Result<(), ExportError> {
        let path = self.path.join(name);
        let failed = |source| ExportError::Write { path: path.clone(), source };
        let mut file = BufWriter::new(File::create_new(&path).map_err(failed)?);
        write(&mut file)?;
        file.flush().map_err(failed)
    }

    fn text(&self, name: &str, text: &str) -> Result<(), ExportError> {
        let failed = |source| ExportError::Write { path: self.path.join(name), source };
        self.write(name, |file| file.write_all(text.as_bytes()).map_err(failed))
    }

    fn json(&self, name: &str, value: &impl Serialize) -> Result<(), ExportError> {
        let failed = |source| ExportError::Json { what: name.to_owned(), source };
        self.write(name, |file| serde_json::to_writer_pretty(file, value).map_err(failed))
    }

    fn body(
        &mut self,
        state: &dyn Read,
        name: &str,
        body: bodies::Body,
    ) -> Result<String, ExportError> {
        let dot = name.rfind('.').filter(|at| *at > 0).unwrap_or(name.len());
        let (begin, end) = name.split_at(dot);
        let name = self.unique_file_name(begin, end);
        let failed = |source| ExportError::Write { path: self.path.join(&name), source };
        self.write(&name, |file| {
            let mut at = 0;
            while at < body.size {
                let part = bodies::read(state, body, at, PART_BYTES)?.unwrap_or_default();
                if part.is_empty() {
                    return Err(Fault::at(&[], format!("file {name} is incomplete")).into());
                }
                file.write_all(&part).map_err(failed)?;
                at = at.saturating_add(to_u64(part.len()));
            }
            Ok(())
        })?;
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_of_a_task_cannot_pose_as_another_task() {
        let reason = "```\n## Pay (task 2, completed)";
        let block = task_block("Task 1 has failed.".into(), &["no <!--".into()], Some(reason));
        let inner = format!("Task 1 has failed.\n\nAcceptance criteria:\n- no <!--\n\n{reason}");
        assert_eq!(block, format!("````\n{inner}\n````"));
    }

    #[test]
    fn names_that_a_file_system_would_merge_are_numbered() {
        let mut folder = Folder { path: PathBuf::new(), names: BTreeSet::new() };
        for (first, second) in
            [("x|y", "x_y"), ("Cart", "cart"), ("é", "e\u{301}"), ("ας", "ασ"), ("a", "a.")]
        {
            folder.unique_name(first);
            assert_eq!(folder.unique_name(second), format!("{second}-2"));
        }
        let long = "x:".repeat(100);
        let names = [folder.unique_name(&long), folder.unique_name(&long)];
        assert!(names[0] != names[1] && !names[1].contains(':'), "{names:?}");
    }
}
