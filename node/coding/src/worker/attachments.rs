//! Gives an agent the files that are attached to its task.

use std::path::PathBuf;

use nexus_contract::CallerId as _;
use nexus_domain::{Fault, Read, TaskId, bodies, projects, tasks};
use nexus_node_format::{attachments, to_u64};
use nexus_raft::Cluster;

use super::attempt::TaskError;

/// The file with the feedback that a prompt has shortened.
const FEEDBACK_FILE: &str = "unshortened-feedback.txt";

/// A file's name and content.
pub(super) type Attachment = (String, Vec<u8>);

/// Returns the attachments of a task's description, of people's messages, and of its parent, and
/// any feedback that is too long for the prompt.
pub(super) fn of(cluster: &Cluster, task: TaskId) -> Result<Vec<Attachment>, TaskError> {
    let description = cluster.read_local(|view| tasks::text(view, task))?.unwrap_or_default();
    let load = |(at, name): (usize, &str)| match cluster.read_local(|view| read(view, name))? {
        Some(file) if at < attachments::COUNT_MAX => Ok(file),
        Some(_) | None => Err(TaskError::Permanent(format!(
            "its attachment {name} is gone or over the limit: remove that line with `nexus task \
             edit {task} --text`"
        ))),
    };
    let mut files: Vec<Attachment> =
        attachments::names(&description).enumerate().map(load).collect::<Result<_, _>>()?;
    let inherited = cluster.read_local(|view| in_parent(view, task))?;
    for name in cluster.read_local(|view| in_messages(view, task))?.into_iter().chain(inherited) {
        // These texts cannot be edited, so a deleted file must not block the task.
        let file = cluster.read_local(|view| read(view, &name))?;
        let file = file.filter(|file| files.iter().all(|known| known.0 != file.0));
        files.extend(file);
    }
    files.extend(cluster.read_local(|view| whole_brief(view, task))?);
    Ok(files)
}

/// Returns a task's brief as a file, if the prompt lacks the middle of a check's output or of other
/// feedback. An agent searches a file more easily than it pages through a tool's result.
fn whole_brief(state: &dyn Read, id: TaskId) -> Result<Option<Attachment>, Fault> {
    let Some(task) = tasks::task(state, id)? else { return Ok(None) };
    let Some(work) = &task.workflow else { return Ok(None) };
    let brief = tasks::brief(state, &task, work)?;
    let whole = tasks::whole_text(state, &brief)?;
    Ok((whole != brief).then(|| (FEEDBACK_FILE.to_owned(), whole.into_bytes())))
}

/// Returns the names of the files in the description and notes of a subtask's parent.
fn in_parent(state: &dyn Read, task: TaskId) -> Result<Vec<String>, Fault> {
    let work = tasks::task(state, task)?.and_then(|task| task.workflow).unwrap_or_default();
    let Some(parent) = work.parent else { return Ok(Vec::new()) };
    let description = tasks::text(state, parent)?.unwrap_or_default();
    let notes = tasks::plan_notes(state, &work)?;
    let noted = notes.iter().rev().flat_map(|note| attachments::names(&note.text));
    let described = attachments::names(&description).take(attachments::COUNT_MAX);
    Ok(described.chain(noted.take(attachments::COUNT_MAX)).map(str::to_owned).collect())
}

/// Returns the names of the latest files that people attached to comments and replies.
fn in_messages(state: &dyn Read, task: TaskId) -> Result<Vec<String>, Fault> {
    let mut names: Vec<String> = Vec::new();
    for step in tasks::steps(state, task) {
        let step = step?;
        if !step.by.caller_kind().is_person() {
            continue;
        }
        for name in attachments::names(&step.text) {
            if names.len() < attachments::COUNT_MAX && names.iter().all(|known| known != name) {
                names.push(name.to_owned());
            }
        }
    }
    Ok(names)
}

/// Saves each file, and returns the paragraph that names their paths.
pub(super) fn write<E>(
    files: &[Attachment],
    save: impl Fn(&str, &[u8]) -> Result<PathBuf, E>,
) -> Result<String, E> {
    let mut paragraph = "Read or view the task's attachments:".to_owned();
    for (name, content) in files {
        paragraph += &format!("\n- {}", save(name, content)?.display());
    }
    Ok(paragraph)
}

/// Reads a file. It gets its stored name, because the name in a description may be a path.
fn read(state: &dyn Read, name: &str) -> Result<Option<Attachment>, Fault> {
    let asset = projects::asset(state, attachments::PROJECT, name)?;
    let Some(projects::Asset { name, body, .. }) =
        asset.filter(|it| it.body.size <= attachments::BYTES_MAX)
    else {
        return Ok(None);
    };
    let mut content = Vec::new();
    while to_u64(content.len()) < body.size {
        let Some(part) = bodies::read(state, body, to_u64(content.len()), body.size)? else {
            return Ok(None);
        };
        content.extend(part);
    }
    Ok(Some((name, content)))
}
