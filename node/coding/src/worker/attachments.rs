//! Reads the files that are attached to a task.

use nexus_domain::{Fault, Read, bodies, projects, tasks};
use nexus_node_format::{attachments, to_u64};

/// A file's name, and its content unless it was deleted or exceeds the limits.
pub(super) type Attachment = (String, Option<Vec<u8>>);

/// Returns the attachments of a task.
pub(super) fn of(state: &impl Read, task: u64) -> Result<Vec<Attachment>, Fault> {
    let description = tasks::text(state, task)?.unwrap_or_default();
    let load = |(at, name): (usize, &str)| {
        Ok((name.to_owned(), if at < attachments::COUNT_MAX { read(state, name)? } else { None }))
    };
    attachments::names(&description).enumerate().map(load).collect()
}

fn read(state: &impl Read, name: &str) -> Result<Option<Vec<u8>>, Fault> {
    let body = projects::asset(state, attachments::PROJECT, name)?.map(|asset| asset.body);
    let Some(body) = body.filter(|body| body.size <= attachments::BYTES_MAX) else {
        return Ok(None);
    };
    let mut content = Vec::new();
    while to_u64(content.len()) < body.size {
        let Some(part) = bodies::read(state, body, to_u64(content.len()), body.size)? else {
            return Ok(None);
        };
        content.extend(part);
    }
    Ok(Some(content))
}
