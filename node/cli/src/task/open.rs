//! `nexus task open`: gives a person the workspace or the session of a task.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, anyhow};
use nexus_agents::repos::{Visits, is_state_folder, is_worktree};
use nexus_contract::board::{Stage, Work};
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
    let Some(Work { started_on: Some(machine), code, owner, .. }) = &task.board else {
        return Err(anyhow!("task {id} has no workspace, because no worker has started it").into());
    };
    let session = owner.as_ref().and_then(|owner| owner.id.split_once(':')).map(|(_, id)| id);
    if args.session {
        let session = session.with_context(|| format!("the agent of task {id} has not started"))?;
        let machine = MachineArgs { on: Some(machine.clone()), ..MachineArgs::here(caller) };
        return attach::run(AttachArgs { session: session.to_owned(), machine }, out).await;
    }
    if task.plan.is_some() {
        return Err(anyhow!("task {id} only plans: open one of its subtasks instead").into());
    }
    let folder = find(&caller.local.folder()?.workspaces(), id);
    let person = caller.person.name();
    if out.is_json() {
        // The node then watches for edits.
        drop(folder.as_deref().map(|folder| Visits::of(folder).open_shell(&person)));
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
    let _open = Visits::of(&folder).open_shell(&person).context("cannot open the workspace")?;
    if task.stage() == Stage::InProgress {
        out.warning("the task is in progress, so its agent may change these files too");
    }
    let effect = match (is_worktree(&folder), task.stage()) {
        (false, _) => "nexus checks and submits your changes",
        (true, Stage::Review) if code.is_some() => "nexus submits your changes",
        (true, _) => "your changes stay here, and are submitted with the agent's next result",
    };
    if !args.command.is_empty() {
        out.note(&format!("If this command changes files, {effect}."));
    }
    let mut words = args.command.into_iter().map(Into::into);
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
    Ok(if status.success() { Exit::Done } else { Exit::Failed })
}

/// Returns this machine's workspace of a task. An earlier cluster may have left an older one.
fn find(workspaces: &Path, task: &str) -> Option<PathBuf> {
    let (entries, prefix) = (std::fs::read_dir(workspaces).ok()?, format!("task-{task}-"));
    let own = entries.flatten().filter(|it| it.file_name().to_string_lossy().starts_with(&prefix));
    let newest = own.max_by_key(|entry| entry.metadata().and_then(|it| it.modified()).ok())?;
    // An offer's folder may have another name than its repository, or no repository at all.
    let mut folders = std::fs::read_dir(newest.path()).ok()?.flatten().map(|entry| entry.path());
    folders
        .find(|it| it.is_dir() && !is_state_folder(it.file_name().unwrap_or_default()))?
        .canonicalize()
        .ok()
}
