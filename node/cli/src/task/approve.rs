//! `nexus task approve`: approves tasks, and follows them through the merge queue.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_contract::board::{Action, Board, BoardInput, BoardOutput, Code, Stage, StepKind};
use nexus_contract::tasks::{GetTask, GetTaskInput, Task};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_node_config::value;
use nexus_node_format::names::shown_name;
use nexus_node_format::tasks::{
    SHORT_COMMIT_CHARS, check_text, short_commit, step_text, unapproved_base_warning,
};
use nexus_node_format::time::local_times;
use serde_json::{Map, Value};

use super::several::{check_ids, is_about_task};
use super::{TaskRef, own_clone, show, wait};
use crate::out::Out;
use crate::outbox::QueueArgs;
use crate::person::CallerArgs;
use crate::{Exit, Failure, call, prompt};

/// The interval at which `--wait` reads a queued task, however many it follows.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The steps with which a task leaves the merge queue without landing.
const RETURN_STEPS: [StepKind; 5] = [
    StepKind::Conflicted,
    StepKind::Returned,
    StepKind::CheckFailed,
    StepKind::Escalated,
    StepKind::Cancelled,
];

#[derive(Debug, clap::Args)]
pub(super) struct ApproveArgs {
    #[command(flatten)]
    task: TaskRef,
    /// Fail unless the submitted commit is this one, which you reviewed
    #[arg(long, value_parser = commit_prefix)]
    commit: Option<String>,
    /// Fail unless the task is at this revision [default: the one that you last read]
    #[arg(long, value_name = "N", conflicts_with = "commit")]
    revision: Option<u64>,
    /// Wait until each task is merged or has a pull request; fail if one comes back
    #[arg(long)]
    wait: bool,
    /// Stop watching after this time, such as 30m; the task continues
    #[arg(long, value_name = "DURATION", value_parser = value::seconds, requires = "wait")]
    timeout: Option<u64>,
    #[command(flatten)]
    pub(super) queue: QueueArgs,
}

fn commit_prefix(text: &str) -> Result<String, String> {
    if text.len() < SHORT_COMMIT_CHARS || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(format!("give at least {SHORT_COMMIT_CHARS} hex digits of the commit's id"));
    }
    Ok(text.to_ascii_lowercase())
}

/// An approved task that `--wait` follows.
struct Followed {
    id: String,
    /// The reasons for waiting that were printed. Each retry reports its error again.
    printed: String,
    /// The task as JSON, once it has left the merge queue.
    result: Option<Value>,
}

/// Runs the command. All questions come before the first approval, and all approvals before the
/// wait, so that the merge queue can check the tasks together.
pub(super) async fn run(
    caller: &CallerArgs,
    args: ApproveArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let ApproveArgs { task, commit, revision, wait, timeout, queue: _ } = args;
    let tasks = task.each()?;
    let names_result = commit.is_some() || revision.is_some();
    if names_result && tasks.len() > 1 {
        let what = if commit.is_some() { "commit" } else { "revision" };
        return Err(Failure::Usage(format!("--{what} names one task's {what}: give one id")));
    }
    if let [TaskRef { id, text }] = tasks.as_slice()
        && wait
        && !names_result
        && prompt::is_interactive(out)
        && is_at_work(caller, id).await
    {
        let comment = Some(text.join(" ")).filter(|it| !it.is_empty());
        return Box::pin(wait::follow_to_merge(caller, id, comment, timeout, out)).await;
    }
    check_ids(caller, &tasks).await?;
    let mut wanted = Vec::new();
    let mut exit = Exit::Done;
    for TaskRef { id, text } in tasks {
        if wait && is_queued(caller, &id, commit.as_deref()).await {
            if !text.is_empty() {
                out.warning(&format!("task {id} is already approved: the comment was not added"));
            }
            wanted.push((input(Action::Show, &id), id));
            continue;
        }
        let revision = match &commit {
            Some(commit) => Some(revision_of_commit(&get(caller, &id).await?, commit)?),
            None => revision,
        };
        if passes_warnings(caller, &id, out).await? {
            let text = Some(text.join(" "));
            wanted.push((BoardInput { revision, text, ..input(Action::Accept, &id) }, id));
        } else {
            out.note(&format!("Task {id} was not approved."));
            exit = Exit::Failed;
        }
    }
    let mut followed = Vec::new();
    let mut refusal = None;
    let has_several = wanted.len() > 1;
    let mut hints = BTreeSet::new();
    for (request, id) in wanted {
        match send(caller, &request).await {
            Ok((done, _)) if wait => {
                let queued = done.task.filter(|task| task.stage() == Stage::Merging);
                if let Some(task) = &queued {
                    out.note(&show::summary(&done.message, Some(task)));
                }
                let printed = queued.and_then(|task| task.board?.waiting).unwrap_or_default();
                followed.push(Followed { id, printed, result: None });
            }
            Ok((_, result)) if out.is_json() => out.value(&result),
            Ok((done, result)) => {
                hints.extend(approved(caller, &done, out).await);
                call::show_marks(&result, out);
            }
            Err(Failure::Refused(error)) if has_several && is_about_task(error.code) => {
                out.error(&format!("task {id} was not approved: {}", error.describe(|_| None)));
                refusal = refusal.or(Some(error));
            }
            Err(Failure::Refused(error)) if error.code == ErrorCode::NoQuorum => {
                return Err(with_queueing_hint(caller, &id, *error).await.into());
            }
            Err(Failure::Refused(error))
                if error.code == ErrorCode::Conflict && is_at_work(caller, &id).await =>
            {
                let hint = format!("`nexus task wait {id}` follows it until its review");
                return Err(error.with_hint(Hint::text(hint)).into());
            }
            Err(failure) => return Err(failure),
        }
    }
    hints.iter().for_each(|hint| out.hint(hint));
    let are_done = follow(caller, followed, timeout, out).await.inspect_err(|_| {
        out.note("Approved tasks stay in the merge queue.");
    })?;
    match refusal {
        Some(error) if out.is_json() => Err(Failure::Refused(error)),
        Some(error) => Ok(Exit::of(error.code)),
        None => Ok(if are_done { exit } else { Exit::Failed }),
    }
}

/// Sends an approval, or reads a task that is already approved and whose details are not printed.
async fn send(
    caller: &CallerArgs,
    request: &BoardInput,
) -> Result<(BoardOutput, Map<String, Value>), Failure> {
    if request.action == Action::Show {
        return caller.person.peek::<Board>(&caller.local, request).await;
    }
    caller.person.call::<Board>(&caller.local, request).await
}

/// Adds the command that queues an approval of the commit that this machine knows.
async fn with_queueing_hint(caller: &CallerArgs, id: &str, error: ApiError) -> ApiError {
    let task = get(caller, id).await.ok().filter(|task| task.stage() == Stage::Review);
    let Some(commit) = task.as_ref().and_then(|task| task.code()?.commit.as_deref()) else {
        return error;
    };
    let command = format!("nexus task approve {id} --commit {} --queue", short_commit(commit));
    error.with_hint(Hint::text(format!("to approve this commit on return, run `{command}`")))
}

/// Returns whether a task is on its way to a review.
async fn is_at_work(caller: &CallerArgs, id: &str) -> bool {
    let stage = get(caller, id).await.ok().and_then(|task| task.board.and(Some(task.stage)));
    matches!(stage, Some(Stage::Waiting | Stage::Ready | Stage::InProgress))
}

/// Returns whether a task is already in the merge queue, with this commit if one is given.
async fn is_queued(caller: &CallerArgs, id: &str, commit: Option<&str>) -> bool {
    let Ok(task) = get(caller, id).await else { return false };
    let queued = task.code().and_then(|code| code.commit.as_deref()).unwrap_or_default();
    task.stage() == Stage::Merging && commit.is_none_or(|wanted| queued.starts_with(wanted))
}

/// Follows one approved task through the merge queue, and prints the outcome.
pub(super) async fn wait_for(
    caller: &CallerArgs,
    id: String,
    timeout_seconds: Option<u64>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let task = Followed { id, printed: String::new(), result: None };
    let is_done = follow(caller, vec![task], timeout_seconds, out).await?;
    Ok(if is_done { Exit::Done } else { Exit::Failed })
}

fn input(action: Action, id: &str) -> BoardInput {
    BoardInput { action, task_id: Some(id.to_owned()), ..BoardInput::default() }
}

/// Prints the warnings about a result, and in a terminal asks whether to approve it all the same.
async fn passes_warnings(caller: &CallerArgs, id: &str, out: &mut Out) -> Result<bool, Failure> {
    // The approval reports a task that cannot be read.
    let task = get(caller, id).await.ok().filter(|task| task.stage() == Stage::Review);
    let Some(code) = task.as_ref().and_then(Task::code) else { return Ok(true) };
    let mut warnings = code.warnings.clone();
    // Either this command approves those tasks first, or the node refuses this one.
    warnings.retain(|it| code.approve_after.iter().all(|id| unapproved_base_warning(id) != *it));
    let check = code.check.as_ref().filter(|check| Some(&check.commit) == code.commit.as_ref());
    if check.is_some_and(|check| !check.passed) {
        warnings.push("Its check has failed.".to_owned());
    }
    warnings.iter().for_each(|warning| out.warning(&format!("task {id}: {warning}")));
    if warnings.is_empty() || !prompt::is_interactive(out) {
        return Ok(true);
    }
    prompt::confirm(&format!("Approve task {id}?"), false, out)
}

/// Returns a task, without counting it as read.
pub(super) async fn get(caller: &CallerArgs, id: &str) -> Result<Task, Failure> {
    let input = GetTaskInput { task_id: id.to_owned(), full: None };
    Ok(caller.person.peek::<GetTask>(&caller.local, &input).await?.0)
}

/// Returns the revision in which a commit is in review.
fn revision_of_commit(task: &Task, wanted: &str) -> Result<u64, ApiError> {
    let id = &task.id;
    let work = task.board.clone().unwrap_or_default();
    let problem = match work.code.and_then(|code| code.commit) {
        _ if task.stage() != Stage::Review && !task.allows(Action::Accept) => {
            format!("task {id} is not in review: its stage is \"{}\"", task.situation().label())
        }
        Some(commit) if commit.starts_with(wanted) => return Ok(task.revision),
        Some(commit) => format!("task {id} has the commit {}, not {wanted}", short_commit(&commit)),
        None => format!("task {id} has no commit: leave out --commit"),
    };
    let hint = Hint::text(format!("nothing was approved; see `nexus task show {id}`"));
    Err(ApiError::new(ErrorCode::Conflict, problem).with_hint(hint))
}

/// Waits until the tasks have left the merge queue, and prints each outcome and each new reason for
/// waiting. Returns whether all are done.
async fn follow(
    caller: &CallerArgs,
    mut tasks: Vec<Followed>,
    timeout_seconds: Option<u64>,
    out: &mut Out,
) -> Result<bool, Failure> {
    let deadline = wait::Deadline::after(timeout_seconds);
    let has_several = tasks.len() > 1;
    let mut are_done = true;
    let mut hints = BTreeSet::new();
    loop {
        for Followed { id, printed, result } in &mut tasks {
            if result.is_some() {
                continue;
            }
            let task = get(caller, id).await?;
            if task.stage() == Stage::Merging {
                let current = task.board.and_then(|work| work.waiting);
                if let Some(text) = current.and_then(|reason| new_lines(printed, &reason)) {
                    let label = if has_several { format!("Task {id}: ") } else { String::new() };
                    out.note(&format!("{label}{}", local_times(&text)));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            let request = input(Action::Show, id);
            let (found, json) = caller.person.peek::<Board>(&caller.local, &request).await?;
            let is_done = found.task.as_ref().is_some_and(|task| task.stage() == Stage::Done);
            match (out.is_json(), is_done) {
                (true, _) => {}
                (false, true) => hints.extend(approved(caller, &found, out).await),
                (false, false) => came_back(id, &found, out),
            }
            are_done &= is_done;
            *result = Some(Value::Object(json));
        }
        let Some(queued) = tasks.iter().find(|task| task.result.is_none()) else { break };
        deadline.check(&queued.id, ErrorCode::Conflict)?;
    }
    hints.iter().for_each(|hint| out.hint(hint));
    if out.is_json() {
        // Programs get the results in the order of the ids.
        tasks.iter().for_each(|task| out.value(&task.result));
    }
    Ok(are_done)
}

/// Returns the lines of a reason that are not in `printed`, and adds them to it.
fn new_lines(printed: &mut String, reason: &str) -> Option<String> {
    let is_new = |line: &&str| !line.is_empty() && !printed.lines().any(|old| old == *line);
    let text = reason.lines().filter(is_new).collect::<Vec<_>>().join("\n");
    if text.is_empty() {
        return None;
    }
    printed.push('\n');
    printed.push_str(&text);
    Some(text)
}

/// Prints the state of an approved task, and returns the hint on how to get its code.
pub(super) async fn approved(
    caller: &CallerArgs,
    done: &BoardOutput,
    out: &mut Out,
) -> Option<String> {
    out.paragraph(&show::summary(&done.message, done.task.as_ref()), 0);
    let task = done.task.as_ref()?;
    let id = &task.id;
    let code = task.code()?;
    Some(match code {
        _ if task.stage() == Stage::Merging => format!("`nexus task show {id}` shows its progress"),
        Code { landed: Some(_), target: Some(target), repository, .. } => {
            own_clone::update_hint(&caller.local, repository, target).await
        }
        _ if code.pull_request.is_some() || !code.has_changes() => return None,
        Code { branch: Some(branch), .. } => format!("to get it, run `git fetch nexus {branch}`"),
        Code { .. } => format!("nothing was merged: run `nexus task show {id} --diff | git apply`"),
    })
}

/// Prints why a task left the merge queue without landing.
fn came_back(id: &str, found: &BoardOutput, out: &mut Out) {
    let step = found.steps.iter().rfind(|step| RETURN_STEPS.contains(&step.did));
    let code = found.task.as_ref().and_then(Task::code);
    let red_check = code.and_then(|code| code.check.as_ref()).filter(|check| {
        check.red_base.is_some() && step.is_some_and(|step| step.did == StepKind::CheckFailed)
    });
    let cause = if let Some(check) = red_check {
        // The step's text is an instruction for the agent.
        Some(format!(" yet: `{}` {}", check.command, check_text(check)))
    } else if found.task.as_ref().is_some_and(|task| task.stage() == Stage::Escalated) {
        // The summary has the reason.
        None
    } else {
        step.map(|step| format!(": {} {}", shown_name(&step.by.id, &step.by.name), step_text(step)))
    };
    out.error(&format!("task {id} did not land{}", cause.unwrap_or_default()));
    out.note(&show::summary(&found.message, found.task.as_ref()));
    if red_check.is_some() && code.is_some_and(|code| code.approved_commit.is_some()) {
        out.note(
            "The approval is kept. If the same change is submitted again, the task lands by \
             itself once the check passes.",
        );
    }
    out.hint(&format!("`nexus task show {id}` shows the details"));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn task(stage: &str) -> Task {
        let code = json!({"repository": "shop", "commit": "1a2b3c4d5e"});
        let board = json!({
            "criteria": [], "risk": "low", "epoch": 1, "seconds": 0, "code": code,
        });
        let task = json!({
            "id": "7", "status": "running", "progress": 0, "created_at": "", "created_by": "",
            "updated_at": "", "updated_by": "", "board": board, "stage": stage, "revision": 3,
        });
        serde_json::from_value(task).unwrap()
    }

    #[test]
    fn only_the_commit_in_review_can_be_approved() {
        assert_eq!(revision_of_commit(&task("review"), "1a2b3c4").unwrap(), 3);
        let other = revision_of_commit(&task("review"), "fffffff").unwrap_err().to_string();
        assert!(other.contains("has the commit 1a2b3c4, not fffffff"), "{other}");
        assert!(revision_of_commit(&task("in_progress"), "1a2b3c4").is_err());
    }

    #[test]
    fn retried_error_is_printed_once() {
        let mut printed = String::new();
        assert_eq!(new_lines(&mut printed, "desk\nfatal").unwrap(), "desk\nfatal");
        assert_eq!(new_lines(&mut printed, "lap\nfatal").unwrap(), "lap");
        assert_eq!(new_lines(&mut printed, "desk\nfatal"), None);
    }

    #[test]
    fn commit_needs_seven_hex_digits() {
        assert_eq!(commit_prefix("1A2B3C4").unwrap(), "1a2b3c4");
        for bad in ["", "1a2b3c", "task/12", "main"] {
            assert!(commit_prefix(bad).is_err(), "{bad}");
        }
    }
}
