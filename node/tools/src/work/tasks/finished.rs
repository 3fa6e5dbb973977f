//! Finished tasks in the order of their finishing times, latest first.
//!
//! The order is that of the index of endings, which the Inbox and Activity use too. It covers the
//! 500 tasks that ended last. Older ones follow by number.

use std::collections::BTreeMap;

use nexus_domain::command::tasks::TaskStatus;
use nexus_domain::endings::{self, Ending, Since};
use nexus_domain::limits::TASKS_LIST_MAX;
use nexus_domain::tasks::{self, Page, Stage, Task};
use nexus_domain::{Fault, Read, TaskId};

/// The recently finished tasks of one status.
#[derive(Default)]
pub(super) struct Recent {
    /// The tasks, latest first.
    pub(super) tasks: Vec<Task>,
    /// The number below which there are further tasks of this status, if there are any.
    pub(super) rest_before: Option<TaskId>,
}

/// Returns the recently finished tasks of a status.
pub(super) fn recent(state: &dyn Read, status: TaskStatus) -> Result<Recent, Fault> {
    let Page { mut tasks, more } = tasks::list(state, Some(status), None, TASKS_LIST_MAX)?;
    let rest_before = if more { tasks.last().map(|task| task.id) } else { None };
    let ending = match status {
        TaskStatus::Completed => Ending::Done,
        TaskStatus::Failed => Ending::Failed,
        TaskStatus::Cancelled => Ending::Cancelled,
        TaskStatus::Pending | TaskStatus::Running => return Ok(Recent { tasks, rest_before }),
    };

    let mut places = BTreeMap::new();
    for id in endings::since(state, ending, Since::time(0)).take(TASKS_LIST_MAX) {
        let id = id?;
        places.insert(id, places.len());
        if rest_before.is_some_and(|oldest| id < oldest) {
            tasks.extend(tasks::task(state, id)?);
        }
    }
    // A task with an open pull request has not ended, and comes first.
    tasks.sort_by_key(|task| {
        Ending::of(task).map(|_| places.get(&task.id).copied().unwrap_or(usize::MAX))
    });
    Ok(Recent { tasks, rest_before })
}

/// Returns the `limit` tasks with criteria that were done last, and as many without.
pub(super) fn last_done(state: &dyn Read, limit: usize) -> Result<Page, Fault> {
    let Recent { mut tasks, rest_before } = recent(state, TaskStatus::Completed)?;
    if rest_before.is_some() {
        // Many newer to-dos must not hide all tasks with criteria.
        for task in tasks::in_stage(state, Stage::Done).take(limit) {
            let task = task?;
            if tasks.iter().all(|listed| listed.id != task.id) {
                tasks.push(task);
            }
        }
    }
    let count = tasks.len();
    let mut with_criteria = 0..limit;
    let mut without = 0..limit;
    tasks.retain(|task| {
        if task.workflow.is_some() {
            with_criteria.next().is_some()
        } else {
            without.next().is_some()
        }
    });
    Ok(Page { more: rest_before.is_some() || tasks.len() < count, tasks })
}
