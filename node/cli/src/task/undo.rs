//! `nexus task revert` undoes a landed task, and `nexus task purge` erases any other.

use std::time::Duration;

use nexus_contract::board::PATH_TASKS;
use nexus_contract::repos::{Purged, Reverted};
use nexus_node_config::value;
use nexus_rt::boxed;
use serde::de::DeserializeOwned;

use super::approve;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, percent_encoded, prompt};

/// The timeout of a request. A revert may have to wait for a check workspace.
const TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Debug, clap::Args)]
pub(super) struct RevertArgs {
    /// The id of the task that has landed
    id: String,
    /// Wait until the revert is merged; fail if it comes back from the merge queue
    #[arg(long)]
    wait: bool,
    /// Stop watching after this time, such as 30m; the task continues
    #[arg(long, value_name = "DURATION", value_parser = value::seconds, requires = "wait")]
    timeout: Option<u64>,
}

#[derive(Debug, clap::Args)]
pub(super) struct PurgeArgs {
    /// The task's id
    id: String,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

#[boxed]
pub(super) async fn revert(
    caller: &CallerArgs,
    args: RevertArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let id = approve::get(caller, &args.id).await?.id;
    let reverted: Reverted = post(caller, &id, "revert").await?;
    let new = &reverted.task;
    let mut queued = format!("Task {new} reverts task {id}, and is in the merge queue.");
    if !reverted.files.is_empty() {
        queued += &format!(" It changes {}.", reverted.files.join(", "));
    }
    if args.wait {
        out.note(&queued);
        return Box::pin(approve::wait_for(caller, reverted.task, args.timeout, out)).await;
    }
    if out.is_json() {
        out.value(&reverted);
    } else {
        out.line(&queued);
        out.hint(&format!("`nexus task show {new}` shows its progress"));
    }
    Ok(Exit::Done)
}

#[boxed]
pub(super) async fn purge(
    caller: &CallerArgs,
    args: PurgeArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let id = approve::get(caller, &args.id).await?.id;
    if !args.yes {
        if !prompt::is_interactive(out) {
            let text = format!("purging task {id} cannot be undone: confirm it with --yes");
            return Err(Failure::Usage(text));
        }
        let question =
            format!("Cancel task {id}, and erase its work on all machines? This cannot be undone.");
        if !prompt::confirm(&question, false, out)? {
            out.note("Nothing was erased.");
            return Ok(Exit::Failed);
        }
    }
    let purged: Purged = post(caller, &id, "purge").await?;
    if out.is_json() {
        out.value(&purged);
        return Ok(Exit::Done);
    }
    out.line(&format!(
        "Purged task {id}. Each machine now erases its commits, checkpoints and workspaces."
    ));
    out.line("nexus cannot erase:");
    for place in &purged.not_erased {
        out.line(&format!("  - {place}"));
    }
    for machine in &purged.offline {
        out.warning(&format!("{machine} is offline, and erases its copy when it returns"));
    }
    out.hint("if the work contained a secret, revoke that secret");
    Ok(Exit::Done)
}

pub(super) async fn post<T: DeserializeOwned>(
    caller: &CallerArgs,
    id: &str,
    action: &str,
) -> Result<T, Failure> {
    let path = format!("{PATH_TASKS}/{id}/{action}?by={}", percent_encoded(&caller.by()));
    let node = caller.local.node()?.with_timeout(TIMEOUT);
    Ok(node.post(&path, &serde_json::json!({})).await?)
}
