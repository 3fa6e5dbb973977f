//! Stopping the agent of a running task, and reverting a merged task.

use nexus_contract::board::{Code, Situation};
use nexus_contract::tasks::{GetTask, GetTaskInput, Task};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_tools::work::tasks::parse_task_id;

use super::{conversation, path};
use crate::address::Form;
use crate::agents;
use crate::strings::tasks::page as strings;
use crate::visit::Visit;

/// Returns the id and the machine of the agent that a worker runs for a task. The agent that
/// combines a plan's answers is left out, because stopping it would finish the task.
pub(super) fn running_agent(task: &Task) -> Option<(&str, &str)> {
    let (id, worker) = conversation::agent(task)?;
    let is_running = matches!(task.situation(), Situation::InProgress | Situation::Planning);
    if is_running { worker.map(|machine| (id, machine)) } else { None }
}

/// Returns whether a task has landed a change on its target branch, and no other task reverts it.
pub(super) fn is_merged(task: &Task) -> bool {
    let is_in_place =
        |code: &Code| code.landed.is_some() && code.has_changes() && code.reverted_by.is_none();
    task.situation() == Situation::Done && task.code().is_some_and(is_in_place)
}

/// Stops the agent that the page showed. Its worker then saves the files, and asks for a person.
pub(super) async fn stop(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let shown: Option<u64> = form.number("epoch")?;
    let task = visit.query::<GetTask>(&GetTaskInput { task_id: id.to_owned(), full: None }).await?;
    let is_current = task.board.as_ref().map(|work| work.epoch) == shown;
    let running = if is_current { running_agent(&task) } else { None };
    let Some((agent, machine)) = running else {
        return Err(ApiError::new(ErrorCode::Conflict, strings::stop_is_outdated()));
    };
    if Box::pin(agents::stop_turn(visit, agent, machine)).await? {
        Ok(())
    } else {
        Err(ApiError::new(ErrorCode::Conflict, strings::agent_is_not_running()))
    }
}

/// Queues a task that undoes a merged one, and returns the path of the new task.
pub(super) async fn revert(visit: &Visit<'_>, id: &str) -> Result<String, ApiError> {
    let id = parse_task_id("id", id)?;
    let reverted = visit.node().agents.repos.revert(id, visit.person).await?;
    Ok(path(&reverted.task))
}
