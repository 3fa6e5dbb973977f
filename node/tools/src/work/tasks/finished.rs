//! Finished tasks in the order of their finishing times, latest first.
//!
//! This module sorts the newest 500 tasks of a status, together with those that the Inbox's summary
//! lists as done last.

use std::cmp::Reverse;

use nexus_domain::command::tasks::TaskStatus;
use nexus_domain::limits::TASKS_LIST_MAX;
use nexus_domain::tasks::{self, Page, Stage, Task};
use nexus_domain::{Fault, Read, TaskId, visits};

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
    if more && status == TaskStatus::Completed {
        // No person has an empty id, so this summary leaves out nothing.
        tasks.extend(visits::summary(state, "", 0)?.tasks);
    }
    sort(&mut tasks);
    Ok(Recent { tasks, rest_before })
}

/// Returns the `limit` tasks with criteria that were done last, and as many without.
pub(super) fn last_done(state: &dyn Read, limit: usize) -> Result<Page, Fault> {
    let Recent { mut tasks, rest_before } = recent(state, TaskStatus::Completed)?;
    if rest_before.is_some() {
        // Many newer to-dos must not hide all tasks with criteria.
        for task in tasks::in_stage(state, Stage::Done).take(limit) {
            tasks.push(task?);
        }
        sort(&mut tasks);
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

fn sort(tasks: &mut Vec<Task>) {
    tasks.sort_by_key(|task| Reverse((task.finished_tick, task.id)));
    tasks.dedup_by_key(|task| task.id);
}
