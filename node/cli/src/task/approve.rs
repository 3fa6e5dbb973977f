//! `nexus task approve`: approves a task, and follows it through the merge queue.

use std::time::Duration;

use nexus_contract::board::{Action, Board, BoardInput, BoardOutput, Code, Outcome, Stage};
use nexus_contract::tasks::{GetTask, GetTaskInput, Task};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_node_format::names::shown_name;
use nexus_node_format::tasks::{SHORT_COMMIT_CHARS, short_commit, step_text};
use nexus_node_format::time::local_times;
use nexus_vendors::install::quoted;

use super::{TaskRef, show};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, prompt};

/// The interval at which `--wait` reads the task.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The steps with which a task leaves the merge queue without landing.
const RETURN_STEPS: [&str; 5] =
    ["conflicted", "returned", "check failed", "escalated", "cancelled"];

#[derive(Debug, clap::Args)]
pub(super) struct ApproveArgs {
    #[command(flatten)]
    task: TaskRef,
    /// Fail unless the submitted commit is this one, which you reviewed
    #[arg(long, value_parser = commit_prefix)]
    commit: Option<String>,
    /// Wait until it is merged; fail if it comes back from the merge queue
    #[arg(long)]
    wait: bool,
}

fn commit_prefix(text: &str) -> Result<String, String> {
    if text.len() < SHORT_COMMIT_CHARS || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(format!("give at least {SHORT_COMMIT_CHARS} hex digits of the commit's id"));
    }
    Ok(text.to_ascii_lowercase())
}

/// Runs the command.
pub(super) async fn run(
    caller: &CallerArgs,
    args: ApproveArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let ApproveArgs { task, commit, wait } = args;
    let (tasks, mut exit) = (task.each(), Exit::Done);
    if commit.is_some() && tasks.len() > 1 {
        return Err(Failure::Usage("--commit names one task's commit: give one id".to_owned()));
    }
    for task in tasks {
        let one = ApproveArgs { task, commit: commit.clone(), wait };
        if !matches!(approve(caller, one, out).await?, Exit::Done) {
            exit = Exit::Failed;
        }
    }
    Ok(exit)
}

async fn approve(caller: &CallerArgs, args: ApproveArgs, out: &mut Out) -> Result<Exit, Failure> {
    let ApproveArgs { task: TaskRef { id, text }, commit, wait } = args;
    let epoch = match &commit {
        Some(commit) => Some(epoch_of_commit(&get(caller, &id).await?, commit)?),
        None => None,
    };
    if !passes_warnings(caller, &id, out).await? {
        out.note(&format!("Task {id} was not approved."));
        return Ok(Exit::Failed);
    }
    let of = |action| BoardInput { action, task_id: Some(id.clone()), ..BoardInput::default() };
    let accept = BoardInput { epoch, text: Some(text.join(" ")), ..of(Action::Accept) };
    if !wait {
        return caller.call::<Board>(&accept, out, |done, out| approved(&done, out)).await;
    }
    let (accepted, _) = caller.person.call::<Board>(&caller.local, &accept).await?;
    if let Some(task) = accepted.task.filter(|task| task.stage() == Stage::Merging) {
        out.note(&show::summary(&accepted.message, Some(&task)));
        wait_while_merging(caller, task, out).await?;
    }
    let (found, result) = caller.person.call::<Board>(&caller.local, &of(Action::Show)).await?;
    let is_done = found.task.as_ref().is_some_and(|task| task.stage() == Stage::Done);
    let code = found.task.as_ref().and_then(|task| task.board.as_ref()?.code.as_ref());
    if let Some(code) = code.filter(|code| is_done && code.landed.is_some()) {
        crate::repo::wait_for_push(&code.repository, caller, out).await.inspect_err(|_| {
            out.note(&format!("Task {id} is done, and was merged into the cluster's branch."));
        })?;
    }
    if out.is_json() {
        out.value(&result);
    } else if is_done {
        approved(&found, out);
    } else {
        came_back(&id, &found, out);
    }
    Ok(if is_done { Exit::Done } else { Exit::Failed })
}

/// Prints the warnings about a result, and in a terminal asks whether to approve it all the same.
async fn passes_warnings(caller: &CallerArgs, id: &str, out: &mut Out) -> Result<bool, Failure> {
    // The approval reports a task that cannot be read.
    let task = get(caller, id).await.ok().filter(|task| task.stage() == Stage::Review);
    let Some(code) = task.as_ref().and_then(Task::code) else { return Ok(true) };
    let unfinished = match code.outcome {
        Some(Outcome::Question) => Some("Its agent has asked a question, and has no result."),
        Some(Outcome::GaveUp) => Some("Its agent gave up, and has no result."),
        Some(Outcome::Answer) | None => None,
    };
    let warnings: Vec<_> =
        unfinished.into_iter().chain(code.warnings.iter().map(String::as_str)).collect();
    warnings.iter().for_each(|warning| out.warning(&format!("task {id}: {warning}")));
    if warnings.is_empty() || !prompt::is_interactive(out) {
        return Ok(true);
    }
    prompt::confirm(&format!("Approve task {id}?"), false, out)
}

pub(super) async fn get(caller: &CallerArgs, id: &str) -> Result<Task, Failure> {
    let input = GetTaskInput { task_id: id.to_owned() };
    Ok(caller.person.call::<GetTask>(&caller.local, &input).await?.0)
}

/// Returns the epoch in which a commit is in review. Another commit can be submitted only in a
/// later epoch, so an approval that names this one cannot apply to anything else.
fn epoch_of_commit(task: &Task, wanted: &str) -> Result<u64, ApiError> {
    let (id, work) = (&task.id, task.board.clone().unwrap_or_default());
    let problem = match work.code.and_then(|code| code.commit) {
        _ if task.stage() != Stage::Review => {
            format!("task {id} is not in review: its stage is \"{}\"", task.stage().label())
        }
        Some(commit) if commit.starts_with(wanted) => return Ok(work.epoch),
        Some(commit) => format!("task {id} has the commit {}, not {wanted}", short_commit(&commit)),
        None => format!("task {id} has no commit: leave out --commit"),
    };
    let hint = Hint::text(format!("nothing was approved; see `nexus task show {id}`"));
    Err(ApiError::new(ErrorCode::Conflict, problem).with_hint(hint))
}

/// Waits until a task has left the merge queue, and prints each new reason for waiting.
async fn wait_while_merging(
    caller: &CallerArgs,
    mut task: Task,
    out: &mut Out,
) -> Result<(), Failure> {
    let reason = |task: &Task| task.board.as_ref().and_then(|work| work.waiting.clone());
    while task.stage() == Stage::Merging {
        tokio::time::sleep(POLL_INTERVAL).await;
        let earlier = reason(&task);
        task = get(caller, &task.id).await.inspect_err(|_| {
            out.note("The task is approved, and stays in the merge queue.");
        })?;
        let is_new = task.stage() == Stage::Merging && reason(&task) != earlier;
        if let Some(reason) = reason(&task).filter(|_| is_new) {
            out.note(&local_times(&reason));
        }
    }
    Ok(())
}

/// Prints the state of an approved task, and how to get its code.
fn approved(done: &BoardOutput, out: &mut Out) {
    out.line(&show::summary(&done.message, done.task.as_ref()));
    let Some(task) = &done.task else { return };
    let Some(code) = task.board.as_ref().and_then(|work| work.code.as_ref()) else { return };
    let id = &task.id;
    let hint = match code {
        _ if task.stage() == Stage::Merging => format!("`nexus task show {id}` shows its progress"),
        Code { landed: Some(_), target: Some(target), .. } => {
            format!("to get it, run `git pull nexus {}`", quoted(target))
        }
        _ if code.pull_request.is_some() || !code.has_changes() => return,
        Code { branch: Some(branch), .. } => format!("to get it, run `git fetch nexus {branch}`"),
        Code { .. } => format!("nothing was merged: run `nexus task show {id} --diff | git apply`"),
    };
    out.hint(&hint);
}

/// Prints why a task left the merge queue without landing.
fn came_back(id: &str, found: &BoardOutput, out: &mut Out) {
    let step = found.steps.iter().rfind(|step| RETURN_STEPS.contains(&step.did.as_str()));
    let cause = step
        .map(|step| format!(": {} {}", shown_name(&step.by.id, &step.by.name), step_text(step)));
    out.error(&format!("task {id} did not land{}", cause.unwrap_or_default()));
    out.note(&show::summary(&found.message, found.task.as_ref()));
    out.hint(&format!("`nexus task show {id}` shows the details"));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn task(stage: &str) -> Task {
        let code = json!({"repository": "shop", "commit": "1a2b3c4d5e"});
        let board = json!({
            "stage": stage, "criteria": [], "risk": "low", "epoch": 3, "seconds": 0, "code": code,
        });
        let task = json!({
            "id": "7", "status": "running", "progress": 0, "created_at": "", "created_by": "",
            "updated_at": "", "updated_by": "", "board": board,
        });
        serde_json::from_value(task).unwrap()
    }

    #[test]
    fn only_the_commit_in_review_can_be_approved() {
        assert_eq!(epoch_of_commit(&task("review"), "1a2b3c4").unwrap(), 3);
        let other = epoch_of_commit(&task("review"), "fffffff").unwrap_err().to_string();
        assert!(other.contains("has the commit 1a2b3c4, not fffffff"), "{other}");
        assert!(epoch_of_commit(&task("in_progress"), "1a2b3c4").is_err());
    }

    #[test]
    fn commit_needs_seven_hex_digits() {
        assert_eq!(commit_prefix("1A2B3C4").unwrap(), "1a2b3c4");
        for bad in ["", "1a2b3c", "task/12", "main"] {
            assert!(commit_prefix(bad).is_err(), "{bad}");
        }
    }
}
