//! Applies one action to several tasks, as in `nexus task cancel 6 7 8`.

use nexus_contract::board::{Action, BoardInput, Stage};
use nexus_contract::{ErrorCode, Hint};

use super::{TaskRef, approve, change};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

/// Applies `input` to the task, or to each of several. If all exist, one task's refusal does not
/// stop the others.
pub(super) async fn run(
    caller: &CallerArgs,
    input: BoardInput,
    task: TaskRef,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let mut tasks = task.each()?;
    check_ids(caller, &tasks).await?;
    let has_several = tasks.len() > 1;
    if has_several && input.action == Action::Cancel {
        tasks = running_last(caller, tasks).await;
    }

    let mut refusal = None;
    for TaskRef { id, text } in tasks {
        let text = Some(text.join(" ")).filter(|text| !text.is_empty());
        let own = BoardInput { task_id: Some(id.clone()), text, ..input.clone() };
        match change(caller, &own, out).await {
            Ok(_) => {}
            Err(Failure::Refused(error)) if has_several && is_about_task(error.code) => {
                out.error(&format!("task {id} was not changed: {}", error.describe(|_| None)));
                refusal = refusal.or(Some(error));
            }
            Err(failure) => return Err(failure),
        }
    }

    match refusal {
        Some(error) if out.is_json() => Err(Failure::Refused(error)),
        Some(error) => Ok(Exit::of(error.code)),
        None => Ok(Exit::Done),
    }
}

/// Fails if one of several ids is unknown: it may be a typo, or a number that was meant as text.
pub(super) async fn check_ids(caller: &CallerArgs, tasks: &[TaskRef]) -> Result<(), Failure> {
    if tasks.len() < 2 {
        return Ok(());
    }
    for task in tasks {
        // The action itself reports other failures, or queues its change.
        if let Err(Failure::Refused(error)) = Box::pin(approve::get(caller, &task.id)).await
            && matches!(error.code, ErrorCode::NotFound | ErrorCode::InvalidArguments)
        {
            let hint = "no task was changed: correct the id, and run the command again";
            return Err(error.with_hint(Hint::text(hint)).into());
        }
    }
    Ok(())
}

/// Returns whether a refusal says nothing about the other tasks.
pub(super) fn is_about_task(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::Conflict | ErrorCode::NotFound)
}

/// Puts the tasks in progress last. Their workers would otherwise start the tasks that wait.
async fn running_last(caller: &CallerArgs, tasks: Vec<TaskRef>) -> Vec<TaskRef> {
    let mut sorted = Vec::new();
    let mut running = Vec::new();
    for task in tasks {
        let found = approve::get(caller, &task.id).await;
        if found.is_ok_and(|found| found.stage() == Stage::InProgress) {
            running.push(task);
        } else {
            sorted.push(task);
        }
    }
    sorted.extend(running);
    sorted
}
