//! `nexus task approve-start`: lets tasks start, and confirms a plan as proposed or as edited.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, anyhow};
use nexus_contract::board::{Action, BoardInput, Plan, Subtask};
use nexus_contract::http::{Reading, ReadingKind};
use nexus_contract::tasks::Task;
use nexus_node_format::plans::file;
use nexus_vendors::install::quoted;

use super::{TaskRef, approve, change, own_clone, several, text_or_stdin};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

#[derive(Debug, clap::Args)]
pub(super) struct ConfirmArgs {
    #[command(flatten)]
    task: TaskRef,
    /// Edit the proposed plan in $VISUAL or $EDITOR first
    #[arg(long)]
    edit: bool,
    /// Use the plan in this file, written like that of `task show --plan`; `-` reads standard input
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

/// Runs the command.
pub(super) async fn confirm(
    caller: &CallerArgs,
    args: ConfirmArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let tasks = args.task.each()?;
    let has_plan = args.edit || args.from.is_some();
    if has_plan && tasks.len() > 1 {
        return Err(Failure::Usage("--edit and --from change one plan: give one id".to_owned()));
    }
    several::check_ids(caller, &tasks).await?;
    // The confirmation reports a task that cannot be read.
    if let Some(first) = tasks.first()
        && let Ok(task) = approve::get(caller, &first.id).await
        && task.allows(Action::Confirm)
    {
        own_clone::check_task(&caller.local, &task, out).await?;
    }
    for TaskRef { id, text } in tasks {
        let action = Action::Confirm;
        let task_id = Some(id.clone());
        let text = Some(text.join(" "));
        let mut input = BoardInput { action, task_id, text, ..BoardInput::default() };
        if has_plan {
            let text = if let Some(path) = &args.from {
                // The file is based on the revision that the person last read.
                proposed(approve::get(caller, &id).await?)?;
                read(path)?
            } else {
                let plan = proposed(approve::get(caller, &id).await?)?;
                input.revision = Some(plan.revision);
                format!("{}\n{}", file::HELP, file::render(&plan.proposed))
            };
            if args.edit {
                return Box::pin(edit_and_confirm(caller, input, &text, out)).await;
            }
            input.subtasks = Some(parse(&text)?);
            let result = change(caller, &input, out).await;
            if result.is_err() && !file::is_numbered_in_order(&text) {
                out.warning("errors count subtasks from the top of the file, not by their numbers");
            }
            return result;
        }
        change(caller, &input, out).await?;
    }
    Ok(Exit::Done)
}

/// Opens a task's plan in the editor, and confirms the result.
pub(super) async fn edit(caller: &CallerArgs, id: &str, out: &mut Out) -> Result<Exit, Failure> {
    let task = TaskRef { id: id.to_owned(), text: Vec::new() };
    Box::pin(confirm(caller, ConfirmArgs { task, edit: true, from: None }, out)).await
}

/// Prints a proposed plan, as `--from` reads it.
pub(super) async fn print(caller: &CallerArgs, id: &str, out: &mut Out) -> Result<Exit, Failure> {
    let task = approve::get(caller, id).await?;
    let reading = Reading::task(&task);
    out.contents(&file::render(&proposed(task)?.proposed));
    caller.note_printed(vec![reading], out).await;
    Ok(Exit::Done)
}

fn proposed(task: Task) -> Result<Plan, Failure> {
    let id = task.id.clone();
    let plan = if task.has_proposal() { task.plan } else { None };
    Ok(plan
        .with_context(|| format!("task {id} has no proposed plan: see `nexus task show {id}`"))?)
}

/// Opens a plan in the editor, and confirms the result. After any failure, the edits stay on disk.
async fn edit_and_confirm(
    caller: &CallerArgs,
    mut input: BoardInput,
    original: &str,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let id = input.task_id.clone().unwrap_or_default();
    let created = tempfile::Builder::new().prefix("nexus-plan-").suffix(".txt").tempfile();
    let kept = created.and_then(|file| file.keep().map_err(|failed| failed.error));
    let (_, path) = kept.context("cannot create a temporary file for the plan")?;
    fs::write(&path, original).with_context(|| format!("cannot write {}", path.display()))?;
    let result = async {
        run_editor(&path)?;
        let (text, subtasks) = read(&path).and_then(|text| parse(&text).map(|it| (text, it)))?;
        if text != original {
            // The node's errors name subtasks by position, so the file gets those numbers.
            let renumbered = format!("{}\n{}", file::HELP, file::render(&subtasks));
            nexus_rt::write_atomic(&path, renumbered.as_bytes(), 0o600).ok();
        }
        input.subtasks = Some(subtasks);
        change(caller, &input, out).await
    }
    .await;
    let has_no_edits = |text: String| {
        text == original || file::parse(&text).is_ok_and(|subtasks| subtasks.is_empty())
    };
    let is_edited = !read(&path).is_ok_and(has_no_edits);
    if result.is_ok() || !is_edited {
        fs::remove_file(&path).ok();
    } else {
        out.warning(&format!(
            "your edits are saved: continue with `nexus task approve-start {id} --edit --from {}`",
            quoted(&path.display().to_string())
        ));
    }
    // The editor has shown the plan, and `--from` continues with that revision.
    if let Some(revision) = input.revision
        && (result.is_ok() || is_edited)
    {
        caller.note_printed(vec![Reading { kind: ReadingKind::Task, id, revision }], out).await;
    }
    result
}

fn run_editor(path: &Path) -> Result<(), Failure> {
    let mut chosen = ["VISUAL", "EDITOR"].into_iter().filter_map(std::env::var_os);
    let editor = chosen.find(|it| !it.is_empty()).unwrap_or_else(|| "vi".into());
    let editor = editor.to_string_lossy();
    // As in git, the variable may have arguments, such as `code --wait`.
    let script = format!("{editor} \"$1\"");
    let status = Command::new("sh").args(["-c", &script, "sh"]).arg(path).status();
    if status.context("cannot start the editor")?.success() {
        return Ok(());
    }
    Err(anyhow!("the editor `{editor}` failed, so nothing was started: set EDITOR, or use --from")
        .into())
}

fn read(path: &Path) -> Result<String, Failure> {
    if path == Path::new("-") {
        return Ok(text_or_stdin(Some("-".to_owned()))?.unwrap_or_default());
    }
    Ok(fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?)
}

fn parse(text: &str) -> Result<Vec<Subtask>, Failure> {
    let subtasks = file::parse(text).map_err(|why| anyhow!("invalid plan: {why}"))?;
    if subtasks.is_empty() {
        return Err(anyhow!("the plan has no subtasks, so nothing was started").into());
    }
    Ok(subtasks)
}
