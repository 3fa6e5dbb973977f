//! `nexus task show --diff`: streams the whole diff of a task.

use std::io::ErrorKind;

use nexus_contract::board::PATH_TASKS;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, hint_restart_if_outdated, percent_encoded};

/// Prints the diff. Fails if the task has none, or if only a part of it arrives.
pub(super) async fn print(local: &LocalArgs, id: &str, out: &mut Out) -> Result<Exit, Failure> {
    let path = format!("{PATH_TASKS}/{}/diff", percent_encoded(id));
    let mut download = local.node()?.download(&path).await.map_err(hint_restart_if_outdated)?;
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
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(Exit::Done),
            Err(error) => {
                return Err(anyhow::Error::new(error).context("cannot write the diff").into());
            }
        }
    }
}
