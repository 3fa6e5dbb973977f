//! `nexus task open`: gives a person the workspace or the session of a task.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::{Context as _, anyhow};
use nexus_agents::repos::{Visits, is_state_folder, is_worktree};
use nexus_agents::sandbox::remove_folder;
use nexus_contract::CallerId as _;
use nexus_contract::board::{Stage, Work};
use nexus_contract::repos::{OpenedWorkspace, SandboxLaunch};
use nexus_contract::tasks::Task;
use serde_json::json;
use tokio::process::Command;

use crate::attach::{self, AttachArgs};
use crate::machine::MachineArgs;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

/// Starts a shell in a sandbox, which may hide the person's own shell. A sandbox has no controlling
/// terminal, so `script` gives the shell one, for job control and Ctrl-C.
const SANDBOX_SHELL: &str = r#"unset GIT_EDITOR
test -x "$SHELL" || SHELL=/bin/sh
if test -t 0 && command -v script >/dev/null; then exec script -qe /dev/null; fi
exec "$SHELL""#;

#[derive(Debug, clap::Args)]
pub(super) struct OpenArgs {
    /// The task's id
    id: String,
    /// Talk to its agent instead, on any machine
    #[arg(long, conflicts_with = "command")]
    session: bool,
    /// Open your own task outside its sandbox, where even `git status` can run its agent's code
    #[arg(long, conflicts_with = "session")]
    no_sandbox: bool,
    /// Run this command instead of a shell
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
    Box::pin(open(caller, &task, &folder, args, out)).await
}

/// Runs a command, or else a shell, in a task's folder.
async fn open(
    caller: &CallerArgs,
    task: &Task,
    folder: &Path,
    args: OpenArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    if is_worktree(folder) {
        let folder = folder.display();
        return Err(anyhow!("{folder} is a worktree of `task offer`: open it yourself").into());
    }
    let id = &task.id;
    let opened: Option<OpenedWorkspace> = super::undo::post(caller, id, "open").await?;
    let opened = opened.with_context(|| format!("task {id} has no workspace on this machine"))?;
    let _files = opened.sandbox.as_ref().map(|launch| RemoveOnDrop(&launch.folder));
    let sandbox = choose_sandbox(id, &opened, args.no_sandbox)?;

    let shell = Visits::of(&opened.folder)
        .open_shell(&caller.person.name(&caller.local))
        .context("cannot open the workspace")?;
    if task.stage() == Stage::InProgress {
        out.warning("the task is in progress, so its agent may change these files too");
    }
    if args.command.is_empty() {
        let place = if sandbox.is_some() {
            "This shell is in the task's sandbox, where the workspace has the path of your clone."
        } else {
            "This shell has no sandbox, and an agent wrote these files and their git settings."
        };
        out.note(&format!(
            "Opening {}\n{place}\nWhen you exit, nexus checks and submits your changes.",
            opened.folder.display()
        ));
    } else {
        out.note("If this command changes files, nexus checks and submits your changes.");
    }

    let mut words = args.command.into_iter().map(OsString::from);
    let program = words.next();
    let is_shell = program.is_none();
    let program = program.or_else(|| std::env::var_os("SHELL")).unwrap_or_else(|| "/bin/sh".into());
    let mut command = match sandbox {
        Some(launch) => in_sandbox(launch, &program, is_shell),
        None => Command::new(&program),
    };
    command.args(words).current_dir(sandbox.map_or(&opened.folder, |launch| &launch.folder));
    let status = run_to_end(&mut command).await;
    let status = status.with_context(|| format!("cannot start {}", program.display()))?;
    drop(shell);

    if !status.success() {
        out.note(&format!("{} ended with {status}.", program.display()));
    }
    let stage = super::approve::get(caller, id).await.map(|task| task.stage());
    if matches!(stage, Ok(Stage::Done | Stage::Cancelled)) {
        out.warning(&format!(
            "task {id} has ended meanwhile, so your latest changes were not submitted. They go \
             to a branch rescued/… within a minute"
        ));
    }
    Ok(if status.success() { Exit::Done } else { Exit::Failed })
}

/// Returns the sandbox for a person's command; `None` if the command may run on the host.
fn choose_sandbox<'a>(
    id: &str,
    opened: &'a OpenedWorkspace,
    no_sandbox: bool,
) -> anyhow::Result<Option<&'a SandboxLaunch>> {
    if !no_sandbox && opened.sandbox.is_some() {
        return Ok(opened.sandbox.as_ref());
    }

    let diff = format!("read its changes with `nexus task show {id} --diff`");
    if opened.is_for_other_person {
        return Err(anyhow!(
            "task {id} has another person's instructions, so it opens only in the Linux sandbox: \
             {diff}, or get its files with `git fetch nexus task/{id}`"
        ));
    }
    if opened.is_isolated && !no_sandbox {
        return Err(anyhow!(
            "task {id} has no sandbox for a shell, and outside one, even `git status` can run its \
             agent's code: {diff}, or accept that risk with --no-sandbox"
        ));
    }
    Ok(None)
}

/// Returns the command that starts a program in a prepared sandbox.
fn in_sandbox(launch: &SandboxLaunch, program: &OsStr, is_shell: bool) -> Command {
    let mut command = Command::new(&launch.program);
    command.env_clear().args(&launch.arguments).arg("env");
    command.args(std::env::var_os("TERM").map(|name| format!("TERM={}", name.display())));
    if is_shell {
        command.arg(format!("SHELL={}", program.display())).args(["/bin/sh", "-c", SANDBOX_SHELL]);
    } else {
        command.arg(program);
    }
    command
}

/// Runs a command. Ctrl-C reaches it from the terminal, and this process stays to clean up.
async fn run_to_end(command: &mut Command) -> io::Result<ExitStatus> {
    let mut child = command.spawn()?;
    loop {
        tokio::select! {
            status = child.wait() => return status,
            Ok(()) = tokio::signal::ctrl_c() => {}
        }
    }
}

/// Deletes the files of a sandbox, which include the secrets that it gets.
struct RemoveOnDrop<'a>(&'a Path);

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        // The node deletes any remains at its next start.
        remove_folder(self.0).ok();
    }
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
