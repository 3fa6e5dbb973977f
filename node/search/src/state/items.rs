//! The titles and texts of the things in the replicated state that can be found.

use nexus_contract::search::{Kind, STRATEGY_ID};
use nexus_domain::command::Room;
use nexus_domain::tasks::StepKind;
use nexus_domain::tokens::Scope;
use nexus_domain::{Fault, Read, TaskId, chat, documents, meetings, projects, rooms, tasks};
use nexus_node_format::drafts;
use nexus_node_format::names::shown_name;

/// The steps of a task whose text a person or an agent wrote.
const WRITTEN_STEPS: [StepKind; 8] = [
    StepKind::Commented,
    StepKind::Submitted,
    StepKind::Returned,
    StepKind::Reopened,
    StepKind::Accepted,
    StepKind::Cancelled,
    StepKind::Reviewed,
    StepKind::Waited,
];

/// A place in which nexus, too, writes texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextKind {
    /// The title of a task.
    Title,
    /// The description of a task that comes from a meeting.
    MeetingTask,
    /// A criterion, a comment, or another text that anyone may have written.
    Remark,
    /// The text with which a worker submits a task.
    Submission,
    /// A message of nexus in a room or a meeting.
    Notice,
    /// The summary of a meeting.
    Summary,
}

/// Returns a stored text as its reader sees it. Excerpts are cut from the result.
pub type Translate = fn(TextKind, &str) -> String;

/// The [`Translate`] that changes nothing.
pub fn untranslated(_kind: TextKind, text: &str) -> String {
    text.to_owned()
}

/// A task, a message, a meeting, a document or a project.
pub(super) struct Item {
    pub(super) title: String,
    pub(super) text: String,
    pub(super) author: Option<String>,
    /// The time of the last change, in milliseconds since 1970.
    pub(super) at: u64,
}

/// Returns an item; `None` if it does not exist.
pub(super) fn load(
    state: &dyn Read,
    kind: Kind,
    id: &str,
    place: Option<u64>,
    translate: Translate,
) -> Result<Option<Item>, Fault> {
    match (kind, place) {
        (Kind::Task, _) => id.parse().map_or(Ok(None), |id| task(state, id, translate)),
        (Kind::Chat | Kind::Decision, Some(number)) => message(state, id, number, translate),
        (Kind::Chat, None) => meeting(state, id, translate),
        (Kind::Document, _) if id == STRATEGY_ID => strategy(state),
        (Kind::Document, _) => document(state, id),
        (Kind::Project, _) => project(state, id, translate),
        (Kind::Decision, None) | (Kind::Session, _) => Ok(None),
    }
}

/// Returns whether an agent token sees an item.
pub(super) fn is_visible(
    state: &dyn Read,
    scope: &Scope,
    kind: Kind,
    id: &str,
) -> Result<bool, Fault> {
    match kind {
        Kind::Task => id.parse().map_or(Ok(false), |id| Ok(!scope.hides_task(state, id)?)),
        Kind::Chat | Kind::Decision => scope.sees_room(state, &room(id)),
        Kind::Document | Kind::Project | Kind::Session => Ok(false),
    }
}

/// Returns the room with an id.
pub(super) fn room(id: &str) -> Room {
    if id == rooms::id_of(&Room::Global) { Room::Global } else { Room::Meeting(id.to_owned()) }
}

fn task(state: &dyn Read, id: TaskId, translate: Translate) -> Result<Option<Item>, Fault> {
    let Some(task) = tasks::task(state, id)? else { return Ok(None) };
    let mut texts: Vec<String> = tasks::text(state, id)?.into_iter().collect();
    if let Some(text) = texts.first_mut()
        && task.source_meeting.is_some()
    {
        *text = translate(TextKind::MeetingTask, text);
    }
    let criteria = task.settings().into_iter().flat_map(|work| &work.criteria);
    texts.extend(criteria.chain(&task.error_message).map(|it| translate(TextKind::Remark, it)));
    texts.extend(task.result_uri.clone());
    let has_worker = task
        .workflow
        .as_ref()
        .is_some_and(|work| work.started.is_some() && work.breakdown.is_none());
    for step in tasks::steps(state, id) {
        let step = step?;
        if WRITTEN_STEPS.contains(&step.kind) {
            texts.extend(step.file.clone());
            let is_of_worker = has_worker && step.kind == StepKind::Submitted;
            let kind = if is_of_worker { TextKind::Submission } else { TextKind::Remark };
            texts.push(translate(kind, &tasks::whole_text(state, &step.text)?));
        }
        if let Some(outcome) = step.replaced_outcome() {
            texts.push(translate(TextKind::Remark, &tasks::whole_text(state, outcome)?));
        }
        // An edit has the replaced text, which must no longer be found.
        if step.kind != StepKind::Edited
            && let Some(evidence) = step.evidence.filter(|it| !it.output.is_empty())
        {
            texts.push(translate(TextKind::Remark, &tasks::whole_text(state, &evidence.output)?));
        }
    }
    // A task without a title is described by its metadata.
    if task.title.is_none() {
        texts.extend(task.metadata);
    }
    let title = translate(TextKind::Title, &task.title.unwrap_or_default());
    Ok(Some(Item { title, text: texts.join("\n"), author: None, at: task.updated_at }))
}

fn message(
    state: &dyn Read,
    id: &str,
    number: u64,
    translate: Translate,
) -> Result<Option<Item>, Fault> {
    let next = chat::after(state, &room(id), number.saturating_sub(1), 1)?.pop();
    let Some(message) = next.filter(|message| message.id == number) else { return Ok(None) };
    let meeting = if rooms::is_named(id) { None } else { meetings::meeting(state, id)? };
    let title = meeting.map_or_else(|| id.to_owned(), |meeting| meeting.topic);
    let name = message.sender_name.as_deref().unwrap_or_default();
    let author = Some(shown_name(&message.from, name).to_owned());
    let is_notice = message.from == chat::CLUSTER;
    let text = if is_notice {
        number_drafts(state, id, translate(TextKind::Notice, &message.text))?
    } else {
        message.text
    };
    Ok(Some(Item { title, text, author, at: message.at }))
}

fn meeting(state: &dyn Read, id: &str, translate: Translate) -> Result<Option<Item>, Fault> {
    let Some(meeting) = meetings::meeting(state, id)? else { return Ok(None) };
    let outcome = meeting.outcome().map(|summary| translate(TextKind::Summary, summary));
    let (title, mut text) = if rooms::is_named(id) {
        (meeting.id, format!("{}\n", meeting.topic))
    } else {
        (meeting.topic, String::new())
    };
    text += &number_drafts(state, id, outcome.unwrap_or_default())?;
    Ok(Some(Item { title, text, author: None, at: meeting.ended_at.unwrap_or(meeting.started_at) }))
}

/// Names the drafts in a text of nexus as their meeting's page does.
fn number_drafts(state: &dyn Read, meeting: &str, text: String) -> Result<String, Fault> {
    if !text.contains(" #") {
        return Ok(text);
    }
    Ok(drafts::rename(&drafts::of_meeting(state, meeting)?, &text, &drafts::REFERENCES))
}

fn document(state: &dyn Read, id: &str) -> Result<Option<Item>, Fault> {
    let Some(document) = documents::document(state, id)? else { return Ok(None) };
    let text = documents::content(state, document.body)?;
    Ok(Some(Item { title: document.title, text, author: None, at: document.updated_at }))
}

fn strategy(state: &dyn Read) -> Result<Option<Item>, Fault> {
    let Some(strategy) = documents::strategy(state)? else { return Ok(None) };
    let text = documents::content(state, strategy.body)?;
    Ok(Some(Item { title: "Strategy".to_owned(), text, author: None, at: strategy.updated_at }))
}

fn project(state: &dyn Read, id: &str, translate: Translate) -> Result<Option<Item>, Fault> {
    let Some(project) = projects::project(state, id)? else { return Ok(None) };
    let notes = projects::internal_docs(state, id)?.unwrap_or_default();
    let manifest = project.manifest;
    let [description, notes] =
        [manifest.description, notes].map(|text| translate(TextKind::Remark, &text));
    let text = [description, manifest.tech_stack.join(", "), notes].join("\n");
    Ok(Some(Item { title: manifest.name, text, author: None, at: project.updated_at }))
}
