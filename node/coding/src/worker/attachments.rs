//! Gives an agent the files that are attached to its task.

use std::path::{Path, PathBuf};
use std::{fs, io};

use nexus_domain::{Fault, Read, TaskId, bodies, projects, tasks};
use nexus_node_format::{attachments, to_u64};
use nexus_raft::Cluster;
use tempfile::TempDir;

use super::attempt::TaskError;

/// A file's name and content.
pub(super) type Attachment = (String, Vec<u8>);

/// Returns the attachments of a task.
pub(super) fn of(cluster: &Cluster, task: TaskId) -> Result<Vec<Attachment>, TaskError> {
    let description = cluster.read_local(|view| tasks::text(view, task))?.unwrap_or_default();
    let load = |(at, name): (usize, &str)| match cluster.read_local(|view| read(view, name))? {
        Some(file) if at < attachments::COUNT_MAX => Ok(file),
        Some(_) | None => Err(TaskError::Permanent(format!(
            "its attachment {name} is gone or over the limit: remove that line with `nexus task \
             edit {task} --text`"
        ))),
    };
    attachments::names(&description).enumerate().map(load).collect()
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

/// As [`write()`], into a new folder of a worktree that git ignores. The folder stays, because the
/// agent may save work in it.
pub(super) fn write_ignored(files: &[Attachment], tree: &Path) -> io::Result<String> {
    let folder = TempDir::with_prefix_in(".attachments-", tree)?.keep();
    let save = |name: &str, content: &[u8]| {
        let path = folder.join(name);
        fs::write(&path, content).map(|()| path)
    };
    save(".gitignore", b"*\n")?;
    write(files, save)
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
