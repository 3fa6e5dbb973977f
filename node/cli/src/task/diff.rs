//! `nexus task show --diff` and `--resolution`: stream the diffs of a task.

use std::io::ErrorKind;

use nexus_contract::board::PATH_TASKS;
use nexus_contract::http::Reading;

use super::approve;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, LocalArgs, percent_encoded};

/// The size above which a task's details leave out its resolution.
const RESOLUTION_BYTES_MAX: usize = 64 * 1024;
/// The size above which a review streams the diff, without colours and without a pager.
const REVIEWED_BYTES_MAX: usize = 32 * 1024 * 1024;

fn path(id: &str, is_resolution: bool) -> String {
    let kind = if is_resolution { "resolution" } else { "diff" };
    format!("{PATH_TASKS}/{}/{kind}", percent_encoded(id))
}

/// Returns a task's resolution; `None` if it is large or unavailable.
pub(super) async fn resolution(local: &LocalArgs, id: &str) -> Option<String> {
    load(local, &path(id, true), RESOLUTION_BYTES_MAX).await
}

/// Returns a task's whole diff; `None` if it is very large or unavailable.
pub(super) async fn whole(local: &LocalArgs, id: &str) -> Option<String> {
    load(local, &path(id, false), REVIEWED_BYTES_MAX).await
}

async fn load(local: &LocalArgs, path: &str, bytes_max: usize) -> Option<String> {
    let mut download = local.node().ok()?.download(path).await.ok()?;
    let mut bytes: Vec<u8> = Vec::new();
    while let Some(part) = download.next().await.ok()? {
        bytes.extend_from_slice(&part);
        if bytes.len() > bytes_max {
            return None;
        }
    }
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Like [`print()`], and then counts the task as read.
pub(super) async fn show(
    caller: &CallerArgs,
    id: &str,
    is_resolution: bool,
    out: &mut Out,
) -> Result<Exit, Failure> {
    // First, so that a submission in between makes an approval fail. The diff reports any error.
    let reading = approve::get(caller, id).await.ok().as_ref().map(Reading::task);
    let exit = print(&caller.local, id, is_resolution, out).await?;
    caller.note_printed(Vec::from_iter(reading), out).await;
    Ok(exit)
}

/// Prints the diff or the resolution. Fails if the task has none, or if only a part of it arrives.
pub(super) async fn print(
    local: &LocalArgs,
    id: &str,
    is_resolution: bool,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let path = path(id, is_resolution);
    let mut download = local.node()?.download(&path).await?;
    loop {
        // The cause is in the node's log. The client sees only a broken connection.
        let part = download.next().await.map_err(|_broken| {
            anyhow::anyhow!(
                "the diff of task {id} is incomplete, because its transfer broke off: do not apply \
                 it; run the command again, or see `nexus logs`"
            )
        })?;
        let Some(part) = part else { return Ok(Exit::Done) };
        match out.contents_part(&part) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                out.note_outcome(Err(error));
                return Ok(Exit::Done);
            }
            Err(error) => {
                return Err(anyhow::Error::new(error).context("cannot write the diff").into());
            }
        }
    }
}
