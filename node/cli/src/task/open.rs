//! `nexus task open`: gives a person the workspace or the session of a task.

use std::path::{Path, PathBuf};
use std::process::Command;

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
    if is_worktree(folder) {
        let folder = folder.display();
        return Err(anyhow!("{folder} is a worktree of `task offer`: open it yourself").into());
    }
    let shell = Visits::of(folder)
        .open_shell(&caller.person.name(&caller.local))
        .context("cannot open the workspace")?;
    if task.stage() == Stage::InProgress {
        out.warning("the task is in progress, so its agent may change these files too");
    }
    if !command.is_empty() {
        out.note("If this command changes files, nexus checks and submits your changes.");
    }
    let mut words = command.into_iter().map(Into::into);
    let program = words.next().unwrap_or_else(|| {
        out.note(&format!(
            "Opening {}\nThis shell has no sandbox, and an agent wrote these files and their git \
             settings.\nWhen you exit, nexus checks and submits your changes.",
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
    let id = &task.id;
    let stage = super::approve::get(caller, id).await.map(|task| task.stage());
    if matches!(stage, Ok(Stage::Done | Stage::Cancelled)) {
        out.warning(&format!(
            "task {id} has ended meanwhile, so your latest changes were not submitted. They go \
             to a branch rescued/… within a minute"
        ));
    }
    Ok(if status.success() { Exit::Done } else { Exit::Failed })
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
