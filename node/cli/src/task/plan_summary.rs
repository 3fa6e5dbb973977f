//! The plan of a parent task, in `nexus task show` and `nexus task list`.

use nexus_contract::ErrorCode;
use nexus_contract::tasks::Task;
use nexus_node_format::plans::file;

use super::approve;
use crate::Failure;
use crate::person::CallerArgs;

/// Returns a parent's progress, or a subtask's parent.
pub(super) fn note(task: &Task) -> Option<String> {
    if let Some(parent) = &task.parent {
        return Some(format!("subtask of {parent}"));
    }
    let plan = task.plan.as_ref().filter(|plan| !plan.subtasks.is_empty())?;
    let mut text = format!("{} of {} done", plan.done, plan.total);
    text.extend((plan.cancelled > 0).then(|| format!(", {} cancelled", plan.cancelled)));
    Some(text)
}

/// Returns the tokens of a task together with its subtasks.
pub(super) fn tokens(task: &Task) -> Option<String> {
    let work = task.board.as_ref();
    let tokens = task.plan.as_ref().and_then(|plan| plan.tokens).or_else(|| work?.tokens)?;
    let at_least = if work.is_some_and(|work| work.tokens_incomplete) { "at least " } else { "" };
    Some(format!("{at_least}{tokens}"))
}

/// Returns the proposed plan, or a line for each subtask. Empty for a task outside any plan.
pub(super) async fn section(caller: &CallerArgs, task: &Task) -> Result<String, Failure> {
    if let Some(plan) = task.plan.as_ref()
        && task.has_proposal()
    {
        return Ok(format!(
            "{}\nTo start these, run `nexus task approve-start {}`. Add --edit to change them.",
            file::render(&plan.proposed),
            task.id
        ));
    }
    let mut lines = Vec::from_iter(note(task));
    for id in task.plan.as_ref().map(|plan| plan.subtasks.as_slice()).unwrap_or_default() {
        lines.push(match approve::get(caller, id).await {
            Ok(it) => format!("{id:<4}  {:<14}  {}", it.situation().label(), it.display_title()),
            Err(Failure::Refused(error)) if error.code == ErrorCode::NotFound => {
                format!("{id:<4}  deleted")
            }
            Err(failure) => return Err(failure),
        });
    }
    Ok(lines.join("\n"))
}
