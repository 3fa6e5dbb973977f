//! `nexus task preview`: runs a task's result, and opens it in the browser.

use std::time::Duration;

use nexus_contract::board::PATH_TASKS;
use nexus_contract::repos::{Preview, PreviewState};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_format::tasks::short_commit;
use nexus_rt::boxed;

use super::approve;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

/// The timeout of a request. Several workers may be asked in turn.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The time between two requests for the state.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const AFTER_HELP: &str = "\
The command comes from .nexus.toml on the target branch, such as: preview = \"npm run dev\"
A preview stops after 15 minutes without use, or when the task gets a new result.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct PreviewArgs {
    /// The task's id
    id: String,
    /// Print the link, and do not open it
    #[arg(long)]
    print: bool,
    /// Stop the preview
    #[arg(long, conflicts_with = "print")]
    stop: bool,
}

#[boxed]
pub(super) async fn run(
    caller: &CallerArgs,
    args: PreviewArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let id = approve::get(caller, &args.id).await?.id;
    let path = format!("{PATH_TASKS}/{id}/preview");
    let node = caller.local.node()?.with_timeout(TIMEOUT);
    if args.stop {
        let stopped: Preview = node.delete(&path).await?;
        if out.is_json() {
            out.value(&stopped);
        } else {
            out.line(&format!("Stopped the preview of task {id}."));
        }
        return Ok(Exit::Done);
    }
    let started = node.post(&path, &serde_json::json!({})).await;
    let mut preview: Preview = started?;
    let mut shown = None;
    while preview.state == PreviewState::Starting {
        if let Some(command) = preview.detail.as_ref().filter(|it| Some(*it) != shown.as_ref()) {
            out.note(&format!("Running `{command}` on {}.", preview.machine));
            shown = Some(command.clone());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        preview = node.get(&path).await?;
    }
    let Preview { machine, url, detail, .. } = &preview;
    let Some(port) = preview.port else {
        let why = detail.as_deref().unwrap_or_default();
        let text = format!("the preview on {machine} has stopped: {why}");
        return Err(ApiError::new(ErrorCode::Conflict, text).into());
    };
    if out.is_json() {
        out.value(&preview);
        return Ok(Exit::Done);
    }
    let commit = short_commit(&preview.commit);
    out.note(&format!("Commit {commit} runs on {machine}, on port {port} of its sandbox:"));
    out.line(url);
    if !args.print && nexus_node_config::has_display() {
        // The link is printed in any case.
        open::that_detached(url).ok();
    }
    Ok(Exit::Done)
}
