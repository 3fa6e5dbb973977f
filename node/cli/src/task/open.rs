//! `nexus task open`: gives a person the workspace or the session of a task.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use nexus_agents::repos::{Visits, is_state_folder, is_worktree};
use nexus_contract::CallerId as _;
use nexus_contract::board::{Stage, Work};
use nexus_contract::tasks::Task;
use serde_json::json;

use crate::attach::{self, AttachArgs};
use crate::machine::MachineArgs;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

/// The interval and the number of polls for the node to notice a shell's edits. It looks every
/// second.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const POLLS_MAX: u32 = 25;

#[derive(Debug, clap::Args)]
pub(super) struct OpenArgs {
    /// The task's id
    id: String,
    /// Talk to its agent instead, on any machine
    #[arg(long, conflicts_with = "command")]
    session: bool,
    /// Run this command instead of a shell. Neither has a sandbox
    #[arg(last = true)]
    command: Vec<String>,
}

pub(super) async fn run(
    caller: &CallerArgs,
    args: OpenArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let task = super::approve::get(caller, &args.id).await?;
    let id = &task.id;
    let Some(Work { started_on: Some(machine), owner, .. }) = &task.board else {
        return Err(anyhow!("task {id} has no workspace, because no worker has started it").into());
    };
    let session =
        owner.as_ref().and_then(|owner| owner.id.caller_kind().conversation()).map(|(_, id)| id);
    if args.session {
        let session = session.with_context(|| format!("the agent of task {id} has not started"))?;
        let machine = MachineArgs { on: Some(machine.clone()), ..MachineArgs::here(caller) };
        return attach::run(AttachArgs { session: session.to_owned(), machine }, out).await;
    }
    if task.plan.is_some() {
        return Err(anyhow!("task {id} only plans: open one of its subtasks instead").into());
    }
    let folder = find(&caller.local.folder()?.workspaces(), id);
    if out.is_json() {
        // The node then watches for edits.
        drop(
            folder
                .as_deref()
                .map(|folder| Visits::of(folder).open_shell(&caller.person.name(&caller.local))),
        );
        out.value(&json!({"machine": machine, "workspace": folder, "session": session}));
        return Ok(Exit::Done);
    }
    let fetch = format!("get its files with `git fetch nexus task/{id}`");
    let folder = match folder {
        _ if matches!(task.stage(), Stage::Done | Stage::Cancelled) => {
            Err(anyhow!("task {id} has ended, and its workspace with it: {fetch}"))
        }
        Some(folder) => Ok(folder),
        None => Err(anyhow!("task {id} is on {machine}: open it there, use --session, or {fetch}")),
    }?;
    Box::pin(open(caller, &task, &folder, args.command, out)).await
}

/// Runs a command, or else a shell, in a task's folder.
async fn open(
    caller: &CallerArgs,
    task: &Task,
    folder: &Path,
    command: Vec<String>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let visits = Visits::of(folder);
    let is_offer = is_worktree(folder);
    let shell = visits
        .open_shell(&caller.person.name(&caller.local))
        .context("cannot open the workspace")?;
    if task.stage() == Stage::InProgress {
        out.warning("the task is in progress, so its agent may change these files too");
    }
    let is_watched = task.stage() == Stage::Review && task.code().is_some();
    let effect = match (is_offer, is_watched) {
        (false, _) => "nexus checks and submits your changes",
        (true, true) => "nexus submits your changes",
        (true, false) => "your changes stay here, and are submitted with the agent's next result",
    };
    if !command.is_empty() {
        out.note(&format!("If this command changes files, {effect}."));
    }
    let mut words = command.into_iter().map(Into::into);
    let program = words.next().unwrap_or_else(|| {
        out.note(&format!(
            "Opening {}\nThis shell has no sandbox, and an agent wrote these files and their git \
             settings.\nWhen you exit, {effect}.",
            folder.display()
        ));
        std::env::var_os("SHELL").unwrap_or_else(|| "/bin/sh".into())
    });
    let status = Command::new(&program).args(words).current_dir(folder).status();
    let status = status.with_context(|| format!("cannot start {}", program.display()))?;
    drop(shell);
    if !status.success() {
        out.note(&format!("{} ended with {status}.", program.display()));
    }
    // No merge follows the approval of an offer's task, so the node must see the edits before it.
    let polls = if is_offer && is_watched { POLLS_MAX } else { 0 };
    let id = &task.id;
    let branch = match stage_afterwards(caller, id, &visits, polls).await {
        Some(Stage::Done) if is_offer => Some("abandoned/…".to_owned()),
        Some(Stage::Cancelled) if is_offer => Some(format!("nexus/task-{id}-…")),
        Some(Stage::Done | Stage::Cancelled) => Some("rescued/…".to_owned()),
        Some(_) | None => None,
    };
    if let Some(branch) = branch {
        out.warning(&format!(
            "task {id} has ended meanwhile, so your latest changes were not submitted. They go \
             to a branch {branch} within a minute"
        ));
    }
    Ok(if status.success() { Exit::Done } else { Exit::Failed })
}

/// Returns the stage of a task. While it is in review, this first polls until the node has
/// looked for the edits of the shell.
async fn stage_afterwards(
    caller: &CallerArgs,
    id: &str,
    visits: &Visits,
    polls: u32,
) -> Option<Stage> {
    let stage = async || super::approve::get(caller, id).await.ok().map(|task| task.stage());
    for _ in 0..polls {
        if !visits.had_shell() || visits.has_shell() || stage().await != Some(Stage::Review) {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    stage().await
}

/// Returns this machine's workspace of a task. An earlier cluster may have left an older one.
pub(super) fn find(workspaces: &Path, task: &str) -> Option<PathBuf> {
    let entries = std::fs::read_dir(workspaces).ok()?;
    let prefix = format!("task-{task}-");
    let own = entries.flatten().filter(|it| it.file_name().to_string_lossy().starts_with(&prefix));
    let newest = own.max_by_key(|entry| entry.metadata().and_then(|it| it.modified()).ok())?;
    // An offer's folder may have another name than its repository, or no repository at all.
    let mut folders = std::fs::read_dir(newest.path()).ok()?.flatten().map(|entry| entry.path());
    folders
        .find(|it| it.is_dir() && !is_state_folder(it.file_name().unwrap_or_default()))?
        .canonicalize()
        .ok()
}
